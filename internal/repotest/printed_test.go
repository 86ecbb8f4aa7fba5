package repotest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// TestSamplesHandleALostLock runs the tests in testdata/printed on the text that the manual prints. They share one
// program without a database driver, because linking takes most of the time.
func TestSamplesHandleALostLock(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t) // it needs a compiler
	godoc := strings.ReplaceAll(read(t, "mutex/client_default.go"), "\n//\t", "\n")
	printed := strings.NewReplacer(
		"WORKER", partitionWorker(t),
		"README", settleIn(t, read(t, "README.md")),
		"TUTORIAL", settleIn(t, read(t, tutorialPage)),
		"GODOC", settleIn(t, godoc),
	).Replace(printedSamples)

	dir := t.TempDir()
	args := []string{"test", "-v", "-vet=off", "-ldflags=-s", "-timeout=1m", write(t, dir, "printed.go", withImports(t, printed))}
	for _, name := range []string{"worker_test.go", "handler_test.go"} {
		args = append(args, write(t, dir, name, read(t, "internal/repotest/testdata/printed/"+name)))
	}

	out := output(t, root, "go", args...)
	require.Contains(t, out, "--- PASS: TestWorker")
	require.Contains(t, out, "--- PASS: TestHandler")
}

// printedSamples declares the samples under the names that the tests in testdata/printed use.
const printedSamples = `
func worker(ctx context.Context, locks *mutex.Client, names []string, consume func(context.Context, string) error) error {
	WORKER
}

var handlers = map[string]http.HandlerFunc{
	"readme":   README,
	"tutorial": TUTORIAL,
	"godoc":    GODOC,
}
`

// withImports makes a file of the declarations.
func withImports(t *testing.T, declarations string) string {
	known := knownPackages(t)
	lines := []string{"package printed"}
	for _, name := range undeclared(declarations) {
		if imported, ok := known[name]; ok {
			lines = append(lines, `import "`+imported+`"`)
		}
	}
	return strings.Join(append(lines, declarations), "\n")
}

// partitionWorker returns the statements of the recipe for partitions.
func partitionWorker(t *testing.T) string {
	_, section, _ := strings.Cut(read(t, "docs/recipes.md"), "\n## Partitions")
	found := goBlock.FindStringSubmatch(section)
	require.NotNil(t, found, "the recipe for partitions has moved")
	return found[1]
}

var settleFunction = regexp.MustCompile(`(?ms)^func settle(\(.*?^\})`)

// settleIn returns the handler in text as a function literal.
func settleIn(t *testing.T, text string) string {
	found := settleFunction.FindStringSubmatch(text)
	require.NotNil(t, found, "the function settle has moved")
	return "func" + found[1]
}
