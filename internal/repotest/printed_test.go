package repotest

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
)

// TestPrintedSamples runs the tests in testdata/printed on the text that the manual prints. They share one program
// without a database driver, because linking takes most of the time.
func TestPrintedSamples(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t) // it needs a compiler
	printed := strings.NewReplacer(
		"WORKER", samplesBelow(t, "docs/recipes.md", "Partitions")[0],
		"SHUTDOWN", samplesBelow(t, "docs/using.md", "Shutdown")[0],
		"TOKEN", samplesBelow(t, "docs/recipes.md", "Refreshing a shared token")[0],
		"ALERT", samplesBelow(t, "docs/jobs.md", "Alert on a missed run")[0],
		"README", settleIn(t, read(t, "README.md")),
		"TUTORIAL", settleIn(t, read(t, tutorialPage)),
		"GODOC", settleIn(t, uncommented(t, "mutex/client_default.go")),
		"MANUAL_MIDDLEWARE", middlewareIn(t, read(t, "docs/using.md")),
		"PACKAGE_MIDDLEWARE", middlewareIn(t, uncommented(t, "mutex/mutexhttp/middleware.go")),
	).Replace(printedSamples + printedShutdown)

	out := testPrinted(t, ".", printed, "worker_test.go", "handler_test.go", "token_test.go", "alert_test.go")
	require.Contains(t, out, "--- PASS: TestAlert")
	require.Contains(t, out, "--- PASS: TestWorker")
	require.Contains(t, out, "--- PASS: TestHandler")
	require.Contains(t, out, "--- PASS: TestToken")
}

// TestPrintedIntegrations is like TestPrintedSamples, for the samples that need a scheduler or a router.
func TestPrintedIntegrations(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t) // it needs a compiler
	schedulers := samples(t, "examples/schedulers.md")
	printed := strings.NewReplacer(
		"TASK", schedulers[0],
		"ROBFIG", schedulers[1],
		"GOCRON", schedulers[2],
		"VENDOR", samplesBelow(t, "docs/recipes.md", "Semaphore")[1],
		"SHUTDOWN", samplesBelow(t, "docs/using.md", "Shutdown")[0],
		"WITHDRAW", samples(t, "examples/integrations/README.md")[0],
	).Replace(printedIntegrations + printedShutdown)

	out := testPrinted(t, "examples/integrations", printed, "schedulers_test.go", "vendor_test.go", "shutdown_test.go", "echo_test.go")
	require.Contains(t, out, "--- PASS: TestVendor")
	require.Contains(t, out, "--- PASS: TestShutdown")
	require.Contains(t, out, "--- PASS: TestSchedulers")
	require.Contains(t, out, "--- PASS: TestEcho")
}

// TestPrintedTransactions is like TestPrintedSamples, for the samples that need a database.
func TestPrintedTransactions(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t) // it links two drivers
	nested := samplesBelow(t, "docs/transactions.md", "Methods that call each other")
	printed := strings.NewReplacer(
		"DSN", strconv.Quote(pgtest.Start(t).DSN()),
		"BILLING", samplesBelow(t, "docs/jobs.md", "Bill each tenant")[0],
		"INTX", nested[0],
		"SEPARATELY", nested[1],
		"OUTBOX", samplesBelow(t, "docs/recipes.md", "Stopping gracefully")[0],
		"WORKERS", samplesBelow(t, "docs/using.md", "Workers under one guard")[0],
		"SETTLE", patient.Replace(settleIn(t, read(t, "docs/postgresql.md"))),
	).Replace(printedTransactions)

	out := testPrinted(t, ".", printed, "billing_test.go", "postgres_test.go", "outbox_test.go", "workers_test.go", "pgx_test.go")
	require.Contains(t, out, "--- PASS: TestWorkers")
	require.Contains(t, out, "--- PASS: TestBilling")
	require.Contains(t, out, "--- PASS: TestAuditRow")
	require.Contains(t, out, "--- PASS: TestOutbox")
	require.Contains(t, out, "--- PASS: TestPgxHandler")
}

// testPrinted runs files of testdata/printed on the declarations, with the dependencies of the module in moduleDir.
func testPrinted(t *testing.T, moduleDir, declarations string, tests ...string) string {
	dir := t.TempDir()
	args := []string{"test", "-v", "-vet=off", "-ldflags=-s", "-timeout=1m", write(t, dir, "printed.go", withImports(t, declarations))}
	for _, name := range tests {
		args = append(args, write(t, dir, name, read(t, "internal/repotest/testdata/printed/"+name)))
	}
	return output(t, filepath.Join(root, moduleDir), "go", args...)
}

// printedSamples declares the samples under the names that the tests in testdata/printed use.
const printedSamples = `
func worker(ctx context.Context, locks *mutex.Client, names []string, consume func(context.Context, string) error) error {
	WORKER
}

TOKEN

func alert(ctx context.Context, locks *mutex.Client, schedule mutex.Schedule) {
	ALERT
}

var handlers = map[string]http.HandlerFunc{
	"readme":   README,
	"tutorial": TUTORIAL,
	"godoc":    GODOC,
}

var middlewares = map[string]func(*mutex.Client) func(http.Handler) http.Handler{
	"manual": func(locks *mutex.Client) func(http.Handler) http.Handler { return MANUAL_MIDDLEWARE },
	"godoc":  func(locks *mutex.Client) func(http.Handler) http.Handler { return PACKAGE_MIDDLEWARE },
}
`

const printedIntegrations = `
var schedulers = map[string]func(context.Context, *mutex.Client, func(context.Context) error) error{
	"robfig": func(ctx context.Context, locks *mutex.Client, report func(context.Context) error) error {
		TASK
		ROBFIG
	},
	"gocron": func(ctx context.Context, locks *mutex.Client, report func(context.Context) error) error {
		TASK
		GOCRON
	},
}

func limited(ctx context.Context, locks *mutex.Client, callVendor func(context.Context) error) error {
	VENDOR
	return err
}

WITHDRAW
`

// printedShutdown declares runService, which returns when the process would exit. absent stands in for a scheduler or a leader.
const printedShutdown = `
func runService(ctx context.Context, locks *mutex.Client, server interface{ Shutdown(context.Context) error },
	runScheduler, runLeader func(context.Context) error) error {
	SHUTDOWN
}

func absent(context.Context) error { return nil }
`

const printedTransactions = `
const dsn = DSN

func billing(ctx context.Context, locks *mutex.Client, hourly mutex.Schedule) (bool, error) {
	BILLING
	return ran, err
}

INTX

func separately(ctx context.Context, locks *mutex.Client, audit func(context.Context) error) error {
	SEPARATELY
	return err
}

func outbox(ctx context.Context, locks *mutex.Client, sendBatch func(context.Context, *sql.Tx) error) error {
	OUTBOX
	return err
}

func reserveAll(locks *mutex.Client, guard *mutex.Guard, items []string, reserve func(context.Context, *sql.Tx, string) error) error {
	WORKERS
}

var settle = SETTLE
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

// samplesBelow returns the Go code blocks that follow a heading of a page.
func samplesBelow(t *testing.T, page, heading string) []string {
	_, rest, _ := strings.Cut(read(t, page), "## "+heading)
	blocks := goBlocks(rest)
	require.NotEmpty(t, blocks, "%s has no sample below %q", page, heading)
	return blocks
}

// uncommented returns a Go file in which the code blocks of comments begin at the left margin.
func uncommented(t *testing.T, file string) string {
	return strings.ReplaceAll(read(t, file), "\n//\t", "\n")
}

var middlewareCall = regexp.MustCompile(`(?ms)^perAccount := (.*?^\}\))`)

// middlewareIn returns the call of mutexhttp.Middleware in text.
func middlewareIn(t *testing.T, text string) string {
	found := middlewareCall.FindStringSubmatch(text)
	require.NotNil(t, found, "the middleware has moved")
	return found[1]
}

var settleFunction = regexp.MustCompile(`(?ms)^func settle(\(.*?^\})`)

// settleIn returns the handler in text as a function literal.
func settleIn(t *testing.T, text string) string {
	found := settleFunction.FindStringSubmatch(text)
	require.NotNil(t, found, "the function settle has moved")
	return "func" + found[1]
}
