package main

import (
	"cmp"
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/job"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/measure"
	"github.com/aaravsoft/leasehold/internal/app/drivers"
	"github.com/aaravsoft/leasehold/mutex/tune"
)

type benchFlags struct {
	json     bool
	svg      string
	duration time.Duration
	goals    tune.Goals
}

func (a *app) newBench() *cobra.Command {
	f := benchFlags{duration: 20 * time.Second, goals: tune.Goals{Outage: 10 * time.Second, Takeover: -1}}
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure the database, and recommend settings",
		Long: `Measure the latency of each operation, the time to pass a lock to a waiter, and
the throughput of a contended lock. Then recommend a TTL, a renewal interval and
a margin, each with its reason and its worst case. A connection limit is
recommended only if the default is too low.

bench uses temporary lock names, and removes them even if you interrupt it. It
keeps the database busy, so avoid times when other work must not slow down.
Apart from that, run it under the usual load, because the recommendations are
based on the slowest responses.

The first example asks for locks that survive failovers of 30 s, and the second
for a takeover within 15 s of a crash.`,
		Example: `  leasehold bench --outage 30s
  leasehold bench --takeover 15s --outage 5s
  leasehold bench --json | jq .recommended.ttl_seconds`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.goals.Outage = max(f.goals.Outage, 1) // package tune would replace zero with its default
			f.goals.Takeover = max(f.goals.Takeover, 0)
			return a.bench(cmd.Context(), f)
		},
	}

	flags := cmd.Flags()
	flags.Var((*duration)(&f.goals.Outage), "outage", "locks must survive a database outage of `TIME`")
	flags.Var((*duration)(&f.goals.Takeover), "takeover",
		"a crashed holder may block others for at most `TIME` (default: what --outage requires)")
	flags.Var((*duration)(&f.goals.Stop), "stop", "the work needs `TIME` to stop when the lock is lost")
	flags.Var((*duration)(&f.goals.Skew), "skew", "the clocks of the database's nodes differ by up to `TIME`")
	flags.IntVar(&f.goals.Held, "held", 500, "one process holds `COUNT` locks at once")
	flags.IntVar(&f.goals.Rate, "rate", 10, "one process acquires `COUNT` locks per second")
	flags.Var((*duration)(&f.duration), "duration", "measure for `TIME`")
	flags.BoolVar(&f.json, "json", false, "print one JSON object")
	flags.StringVar(&f.svg, "svg", "", "draw the latencies into `FILE`")
	return cmd
}

func (a *app) bench(ctx context.Context, f benchFlags) error {
	if f.duration < time.Second {
		return usagef("--duration is %v; it must be at least 1s", f.duration)
	}
	if _, err := tune.Recommend(tune.Measured{}, f.goals); err != nil {
		return &exitError{codeUsage, err} // the goals are impossible even with the fastest store
	}

	st, err := a.open(ctx, address.Existing)
	if err != nil {
		return err
	}
	defer st.Close()

	if f.svg != "" { // check that the file can be written before the measurement starts
		if err := checkWritable(f.svg); err != nil {
			return output(err)
		}
	}

	measuring, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()

	// A second ^C exits without waiting for the cleanup.
	context.AfterFunc(measuring, func() { time.AfterFunc(job.SameInterrupt, stop) })

	m, err := measure.Run(measuring, st, f.duration, a.notices.Tell)
	if measuring.Err() != nil {
		return &exitError{codeInterrupted, cmp.Or(err, exitWith(codeInterrupted))}
	}
	if err != nil {
		return err
	}

	advice, contradiction := tune.Recommend(m.Slowest(), f.goals)
	if a.address.IsFile() { // the SQLite store has no connection pool
		advice.Connections = 0
		advice.Reasons = slices.DeleteFunc(advice.Reasons, func(r tune.Reason) bool { return r.Setting == "connections" })
	}

	report := measure.Report{Measurement: m, Store: a.address.Name(), Advice: advice, RunTTL: runTTL(advice, f.goals)}
	if f.json {
		err = output(report.WriteJSON(a.stdout))
	} else {
		err = a.printf("%s", report.Text(a.terminal().Width()))
	}
	if f.svg != "" && err == nil {
		err = output(report.WriteSVG(f.svg))
	}

	if caveat := report.Caveat(); caveat != "" {
		a.notices.Tell("%s", caveat)
	}

	a.adviseOnFailovers(ctx, st)
	return cmp.Or(err, contradiction)
}

// checkWritable returns an error if a file cannot be opened for writing.
func checkWritable(path string) error {
	_, statErr := os.Stat(path)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_ = file.Close()

	if statErr != nil { // do not leave an empty file if the measurement is interrupted
		_ = os.Remove(path)
	}
	return nil
}

// adviseOnFailovers repeats doctor's advice about the failovers of SQL Server and Azure SQL, which no measurement shows.
func (a *app) adviseOnFailovers(ctx context.Context, st address.Store) {
	if a.address.IsFile() || a.address.Server() != drivers.SQLServer {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	for _, f := range st.DiagnoseReadOnly(ctx) {
		aboutFailover := f.Check == "failover" || f.Check == "replicas"
		if aboutFailover && f.Remedy != "" {
			a.notices.Tell("%s: %s; %s", f.Check, f.Found, f.Remedy)
		}
	}
}

// runTTL returns a --ttl with which the run subcommand meets the goals, or zero if there is none. It differs from the
// library's TTL, because run leaves its command time to stop, and always uses a tenth of the TTL as its margin.
func runTTL(advice tune.Advice, goals tune.Goals) time.Duration {
	ttl := job.TTLLike(advice.Config.TTL)
	takeover := advice.Takeover - advice.Config.TTL + ttl

	ttlTooLong := ttl > 24*time.Hour
	marginTooSmall := ttl/10 < advice.Config.Margin
	takeoverTooSlow := goals.Takeover > 0 && takeover > goals.Takeover
	if ttlTooLong || marginTooSmall || takeoverTooSlow {
		return 0
	}
	return ttl
}
