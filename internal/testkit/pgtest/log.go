package pgtest

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// WatchLog returns a function that counts how often the server has logged a text since the call of WatchLog.
func (s *Server) WatchLog(t testing.TB, text string) (count func() int) {
	total := func() int {
		log, err := os.ReadFile(s.data + ".log")
		require.NoError(t, err)
		return strings.Count(string(log), text)
	}

	before := total()
	return func() int { return total() - before }
}
