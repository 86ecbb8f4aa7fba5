package secret

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func save(t *testing.T, path, text string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	t.Run("the forms in which people save a password", func(t *testing.T) {
		for text, want := range map[string]string{
			"pä":                                "pä",
			"pä\r":                              "pä",
			"\npä\r\n\r\n \n\t":                 "pä",
			"\ufeffpä\r\n":                      "pä",
			"\xff\xfep\x00\xe4\x00\r\x00\n\x00": "pä",
			"\xfe\xff\x00p\x00\xe4":             "pä",
			" 'p' \n":                           " 'p' ",
			"p\xe4\n":                           "p\xe4",
			strings.Repeat("t", maxSize):        strings.Repeat("t", maxSize),
		} {
			got, err := Read(t.Context(), save(t, path, text))
			require.NoError(t, err)
			assert.Equal(t, want, got)
		}
	})
	t.Run("a file that holds no password", func(t *testing.T) {
		for text, says := range map[string]string{
			"": "is empty", "\ufeff\r\n\n": "is empty", "p\x00w\x00": "save it as UTF-8", strings.Repeat("t", maxSize+1): "more than 64 KiB",
		} {
			_, err := Read(t.Context(), save(t, path, text))
			assert.ErrorContains(t, err, says)
		}
	})
}

func TestFileFollowsChangesAndBridgesGaps(t *testing.T) {
	path := save(t, filepath.Join(t.TempDir(), "password"), "first")
	source, err := File(t.Context(), path)
	require.NoError(t, err)
	for _, change := range []func(){
		func() { save(t, path, "second") },
		func() { save(t, path, "") },
		func() { require.NoError(t, os.Remove(path)) },
	} {
		change()
		got, err := source(t.Context())
		require.NoError(t, err)
		assert.Equal(t, "second", got)
	}
}

func TestWrongConfigIsInvalid(t *testing.T) {
	for says, source := range map[string]Source{"cannot read": nil, "not both": Fixed("a")} {
		err := Resolve(&source, new("missing"))
		require.ErrorIs(t, err, store.ErrInvalid)
		assert.ErrorContains(t, err, says)
	}
}

func TestPanicBecomesAnError(t *testing.T) {
	_, err := Ask(t.Context(), func(context.Context) (string, error) { panic("no vault") })
	assert.ErrorContains(t, err, "no vault")
}

func TestOddityNamesWhatSlippedIn(t *testing.T) {
	for says, password := range map[string]string{"line end": "a\r", "blank": "a ", "quotes": `"a"`, "mark": "\ufeffa", "UTF-8": "\xe4"} {
		assert.Contains(t, Oddity(password), says)
	}
	assert.Empty(t, Oddity("it's ä"))
}
