package secret

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
)

func TestByteOrderMarksOfPEMFilesAreDropped(t *testing.T) {
	const block = "-----BEGIN CERTIFICATE-----\r\nAA==\r\n-----END CERTIFICATE-----\r\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(block + block)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "ca.pem")
	for _, text := range []string{"\ufeff" + block + block, block + "\ufeff" + block, wide} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		read, err := ReadPEM(file)
		require.NoError(t, err)
		assert.Equal(t, block+block, string(read))

		plain := CopyPEM(file)
		read, err = os.ReadFile(plain)
		require.NoError(t, err)
		assert.Equal(t, block+block, string(read))
		assert.Empty(t, CopyPEM(plain), "a file without a mark needs no copy")
		require.NoError(t, os.Remove(plain))
	}
	assert.Empty(t, CopyPEM(file+".missing"))
}
