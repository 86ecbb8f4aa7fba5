package sqlite

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDiagnose(t *testing.T) {
	path := filepath.Join(t.TempDir(), "leases.db")
	s, err := Open(path)
	require.NoError(t, err)
	defer s.Close()
	found := s.Diagnose(t.Context())
	require.GreaterOrEqual(t, len(found), 2)
	for _, f := range found {
		assert.NotEmpty(t, f.Found)
		assert.False(t, f.Problem, "%+v", f)
	}

	for _, f := range (disk{fileSystem: fileSystem{"FUSE", unknown}, free: 1 << 20}).findings() {
		assert.NotEmpty(t, f.Remedy, "%+v", f)
	}

	if openFilesStay {
		return
	}
	require.NoError(t, os.Rename(path, path+".away"))
	found = s.Diagnose(t.Context())
	require.Len(t, found, 2)
	assert.Contains(t, found[1].Found, "not tried")
	assert.True(t, found[0].Problem)
	assert.NotEmpty(t, found[0].Remedy)
	assert.NoFileExists(t, path)
}

func TestDiagnoseNamesATriggerThatRefusesRows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "leases.db")
	s, err := Open(path)
	require.NoError(t, err)
	defer s.Close()
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec(`CREATE TRIGGER refuses BEFORE INSERT ON leases BEGIN SELECT RAISE(ABORT, 'not today'); END`)
	require.NoError(t, err)
	found := s.Diagnose(t.Context())
	assert.True(t, found[len(found)-1].Problem)
	assert.Contains(t, found[len(found)-1].Found, "not today")
}
