package repotest

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pkg.go.dev shows an example as a complete program if its file declares everything that it uses.
func TestExampleProgramsImportNothingInternal(t *testing.T) {
	t.Parallel()
	var examples []*doc.Example
	for _, p := range packages(t) {
		if isPublic(p.name()) {
			examples = append(examples, examplesIn(t, p.name())...)
		}
	}
	require.NotEmpty(t, examples)

	for _, example := range examples {
		if example.Play == nil {
			continue
		}
		for node := range ast.Preorder(example.Play) {
			if imported, ok := node.(*ast.ImportSpec); ok {
				assert.NotContains(t, imported.Path.Value, "/internal/", "Example%s", example.Name)
			}
		}
	}
}

func examplesIn(t *testing.T, dir string) (examples []*doc.Example) {
	names, err := filepath.Glob(filepath.Join(root, dir, "*_test.go"))
	require.NoError(t, err)
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		require.NoError(t, err)
		examples = append(examples, doc.Examples(file)...)
	}
	return examples
}
