package repotest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

const tutorialPage = "docs/getting-started.md"

// tutorial holds the files that the tutorial asks its reader to save.
type tutorial struct{ database, main, settle, settleTest, postgres string }

func readTutorial(t *testing.T) tutorial {
	files := samples(t, tutorialPage)
	require.Len(t, files, 5)
	return tutorial{files[0], files[1], files[2], files[3], files[4]}
}

var (
	replacementRow = regexp.MustCompile(`(?m)^\| (.*) \| (.*) \| (.*) \|$`)
	codeSpan       = regexp.MustCompile("`(.*)`")
)

// replacements reads the table of the tutorial's last step. It returns what turns the code for PostgreSQL into that for
// the store.
func replacements(t *testing.T, store string) *strings.Replacer {
	column := map[string]int{"postgres": 1, "mysql": 2, "mssql": 3}[store]
	var pairs []string
	for _, row := range replacementRow.FindAllStringSubmatch(read(t, tutorialPage), -1) {
		from := codeSpan.FindStringSubmatch(row[1])
		to := codeSpan.FindStringSubmatch(row[column])
		switch {
		case to == nil: // the heading, or "the same"
		case from[1] == "id": // only after an SQL statement
			pairs = append(pairs, `", id`, `", `+to[1])
		default:
			pairs = append(pairs, from[1], to[1])
		}
	}
	require.NotEmpty(t, pairs, "the table of replacements has moved")

	if store != "postgres" {
		pairs = append(pairs, `_ "github.com/jackc/pgx/v5/stdlib"`, "")
	}
	return strings.NewReplacer(pairs...)
}

// tutorialOn returns the files after the reader has switched to the store.
func tutorialOn(t *testing.T, store string) tutorial {
	changes := replacements(t, store)
	files := readTutorial(t)
	files.database = changes.Replace(files.postgres)
	files.main = changes.Replace(files.main)
	files.settle = changes.Replace(files.settle)
	return files
}

// save writes the files of the service into dir, and returns their paths.
func (files tutorial) save(t *testing.T, dir string) []string {
	return []string{
		write(t, dir, "database.go", files.database),
		write(t, dir, "main.go", files.main),
		write(t, dir, "settle.go", files.settle),
	}
}

func TestTutorialPassesItsOwnTest(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	t.Run("sqlite", readTutorial(t).runOwnTest)
	for store := range sampleServers {
		t.Run(store, tutorialOn(t, store).runOwnTest)
	}
}

// runOwnTest runs the tutorial's test, which uses SQLite whichever database the service uses.
func (files tutorial) runOwnTest(t *testing.T) {
	dir := t.TempDir()
	args := []string{"test", "-v", "-vet=off", "-ldflags=-s", write(t, dir, "settle_test.go", files.settleTest)}

	out := output(t, root, "go", append(args, files.save(t, dir)...)...)
	require.Contains(t, out, "--- PASS: TestSettle")
}

// twoRequests replaces the tutorial's ListenAndServe. It sends two requests at once, and prints the responses.
const twoRequests = `package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"
)

func twoRequests() {
	began := time.Now()
	var both sync.WaitGroup
	for range 2 {
		both.Go(func() {
			response := httptest.NewRecorder()
			http.DefaultServeMux.ServeHTTP(response, httptest.NewRequest("POST", "/invoices/42", nil))
			fmt.Print(response.Body)
		})
	}
	both.Wait()
	fmt.Print("one after the other: ", time.Since(began) >= 2*time.Second)
}
`

// serve runs the tutorial's service, and checks that it pays an invoice once.
func (files tutorial) serve(t *testing.T, args ...string) {
	const listen = "check(http.ListenAndServe(os.Args[1], nil))"
	require.Contains(t, files.main, listen)
	files.main = strings.Replace(files.main, listen, "twoRequests(); stop()", 1)
	files.settle = patient.Replace(files.settle)
	dir := t.TempDir()
	program := build(t, dir, append(files.save(t, dir), write(t, dir, "two.go", twoRequests))...)

	out := output(t, dir, program, args...)
	require.ElementsMatch(t, []string{"paid", "already paid", "one after the other: true"}, strings.Split(out, "\n"))
}

// TestTutorialService runs the tutorial's service on every database, with the replacements that the tutorial lists.
func TestTutorialService(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t) // it links four programs
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		readTutorial(t).serve(t)
	})
	for store, server := range sampleServers {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			files := tutorialOn(t, store)
			files.database = strings.ReplaceAll(files.database, `os.Getenv("DATABASE_URL")`, "os.Args[1]")

			files.serve(t, server.start(t))
		})
	}
}
