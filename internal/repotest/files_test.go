package repotest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// root is the top directory of the repository.
const root = "../.."

// read returns the text of a file, given its path from the root.
func read(t *testing.T, file string) string {
	text, err := os.ReadFile(filepath.Join(root, file))
	require.NoError(t, err)
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

// excerpt returns the first group of the pattern's first match.
func excerpt(t *testing.T, text, pattern string) string {
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	require.NotNil(t, found, "nothing matches %s in:\n%s", pattern, text)
	return found[1]
}

// pages returns the Markdown files in the root, in the directories directly below it and in the examples, as paths from the root.
func pages(t *testing.T) []string {
	var all []string
	for _, pattern := range []string{"*.md", "*/*.md", "examples/*/*.md"} {
		found, err := fs.Glob(os.DirFS(root), pattern)
		require.NoError(t, err)
		require.NotEmpty(t, found)
		all = append(all, found...)
	}
	return all
}
