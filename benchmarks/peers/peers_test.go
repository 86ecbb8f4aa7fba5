package peers

import (
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/app/chart"
	"github.com/aaravsoft/leasehold/internal/testkit/plot"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
)

var pictures = flag.String("pictures", "", "write the charts into this directory")

const (
	ttl    = 3 * time.Second
	rounds = 5                // repetitions of each timing-dependent measurement; the worst is reported
	told   = 30 * time.Second // a holder that is not notified within this time counts as never notified
)

// each calls f for all peers, each with a server of its own.
func each(b *testing.B, f func(b *testing.B, p peer, s server)) {
	for _, p := range peers() {
		b.Run(p.name, func(b *testing.B) { f(b, p, p.start(b)) })
	}
}

// table prints a table with a row for each peer.
func table(b *testing.B, head []string, rows map[string][]string) {
	var lines [][]string
	for _, p := range peers() {
		if cells := rows[p.name]; cells != nil {
			lines = append(lines, append([]string{p.name}, cells...))
		}
	}
	printTable(b, append([]string{""}, head...), lines)
}

// printTable prints a table in Markdown, for pasting into the documentation.
func printTable(b *testing.B, head []string, rows [][]string) {
	fmt.Printf("\n| %s |\n%s|\n", strings.Join(head, " | "), strings.Repeat("|---", len(head)))
	for _, cells := range rows {
		fmt.Printf("| %s |\n", strings.Join(cells, " | "))
	}
	fmt.Println()
	b.ReportMetric(0, "ns/op")
}

func draw(b *testing.B, name string, picture chart.Rows) {
	if *pictures == "" {
		return
	}
	f, err := os.Create(filepath.Join(*pictures, name+".svg"))
	require.NoError(b, err)
	defer f.Close()
	require.NoError(b, picture.Write(f))
}

func seconds(d time.Duration) string { return chart.Seconds(d.Seconds()) }

// fault is what happens to a holder, or to its server, while others wait.
type fault struct {
	name   string
	happen func(b *testing.B, s server, holders []*worker, wires []*proxy.Proxy)
	crash  bool // it needs a server that can be killed
	after  bool // the fault suspends the work too, so the overlap counts from when it resumes
}

var faults = []fault{
	{name: "the holder's connection goes silent", happen: func(_ *testing.B, _ server, _ []*worker, wires []*proxy.Proxy) {
		for _, w := range wires {
			w.Hold()
		}
	}},
	{name: "the holder's connection is cut", happen: func(_ *testing.B, _ server, _ []*worker, wires []*proxy.Proxy) {
		for _, w := range wires {
			w.Cut()
		}
	}},
	{name: "the server crashes and starts again", crash: true, happen: func(_ *testing.B, s server, _ []*worker, _ []*proxy.Proxy) { s.crash() }},
	{name: "the holder is suspended for two TTLs", after: true, happen: func(b *testing.B, _ server, holders []*worker, _ []*proxy.Proxy) {
		for _, h := range holders {
			require.NoError(b, h.cmd.Process.Signal(syscall.SIGSTOP))
		}
		time.Sleep(2 * ttl)
		for _, h := range holders {
			require.NoError(b, h.cmd.Process.Signal(syscall.SIGCONT))
		}
	}},
}

// BenchmarkOverhold measures how long a holder keeps working after the next holder has acquired the lock.
func BenchmarkOverhold(b *testing.B) {
	rows := map[string][]string{}
	picture := chart.Rows{
		Title:    "Two holders: for how long the old one works on beside the next",
		Subtitle: fmt.Sprintf("The worst of %d rounds, with leases of %s. A green bar ends before the next holder begins.", rounds, seconds(ttl)),
		Axis:     plot.LinearAxis, Format: chart.Seconds,
	}
	bars := map[string]map[string]chart.Row{}
	each(b, func(b *testing.B, p peer, s server) {
		for _, f := range faults {
			if s.crash == nil && f.crash {
				rows[p.name] = append(rows[p.name], "–")
				continue
			}
			text, bar := overhold(b, p, s, f)
			rows[p.name] = append(rows[p.name], text)
			if bars[f.name] == nil {
				bars[f.name] = map[string]chart.Row{}
			}
			bar.Label, bar.Text = p.name, text
			bars[f.name][p.name] = bar
		}
	})
	var head []string
	for _, f := range faults {
		head = append(head, f.name)
		picture.Rows = append(picture.Rows, chart.Row{Label: "When " + f.name})
		for _, p := range peers() {
			if bar, ok := bars[f.name][p.name]; ok {
				picture.Rows = append(picture.Rows, bar)
			}
		}
	}
	table(b, head, rows)
	draw(b, "peers-overhold", picture)
}

func overhold(b *testing.B, p peer, s server, f fault) (text string, bar chart.Row) {
	var holders, others []*worker
	var wires []*proxy.Proxy
	for range rounds {
		wire := newProxy(b, s.address)
		wires = append(wires, wire)
		holders = append(holders, p.worker(b, s, wire.Address(), ttl))
		others = append(others, p.worker(b, s, s.address, ttl))
	}
	for i := range rounds {
		name := fmt.Sprintf("%s-%d", strings.ReplaceAll(f.name, " ", "-"), i)
		holders[i].lock(name)
		others[i].send("lock %s", name)
		time.Sleep(300 * time.Millisecond) // stagger the rounds across the renewal interval
	}
	time.Sleep(ttl)
	f.happen(b, s, holders, wires)
	happened := time.Now()

	overlaps := make([]time.Duration, rounds)
	kept := make([]bool, rounds)
	var all sync.WaitGroup
	for i := range rounds {
		all.Go(func() {
			entered, taken := others[i].hear(locked, 3*ttl)
			if kept[i] = !taken; kept[i] {
				overlaps[i] = math.MinInt64
				return
			}
			from := entered.at
			if f.after && from.Before(happened) {
				from = happened
			}
			end, heard := holders[i].hear(ended, told)
			if overlaps[i] = end.at.Sub(from); !heard {
				overlaps[i] = told
			}
		})
	}
	all.Wait()
	for _, w := range slices.Concat(holders, others) {
		w.kill()
	}
	worst := slices.Max(overlaps)
	switch {
	case !slices.Contains(kept, false):
		return "keeps its lock", chart.Row{Color: chart.Green}
	case worst >= told:
		return "is never told", chart.Row{Color: chart.Red, To: told.Seconds()}
	case max(worst, -worst) < 100*time.Millisecond: // within the scheduling noise of a busy machine
		return "stops at once", chart.Row{Color: chart.Green}
	case worst < 0:
		return "stops " + seconds(-worst) + " before", chart.Row{Color: chart.Green, To: worst.Seconds()}
	}
	return seconds(worst), chart.Row{Color: chart.Red, To: worst.Seconds()}
}

// BenchmarkTakeover measures how long a lock stays unavailable after its holder has been killed.
func BenchmarkTakeover(b *testing.B) {
	rows := map[string][]string{}
	each(b, func(b *testing.B, p peer, s server) {
		var took []time.Duration
		var holders, others []*worker
		for i := range rounds {
			holders = append(holders, p.worker(b, s, s.address, ttl))
			others = append(others, p.worker(b, s, s.address, ttl))
			holders[i].lock(fmt.Sprint("takeover-", i))
			others[i].send("lock takeover-%d", i)
			time.Sleep(170 * time.Millisecond)
		}
		time.Sleep(ttl)
		for i, h := range holders {
			killed := time.Now()
			h.kill()
			took = append(took, others[i].must(locked).at.Sub(killed))
		}
		slices.Sort(took)
		rows[p.name] = []string{seconds(took[0]), seconds(took[len(took)-1]), fmt.Sprintf("%.2f", took[len(took)-1].Seconds()/ttl.Seconds())}
	})
	table(b, []string{"shortest", "longest", "longest, in TTLs"}, rows)
}

// BenchmarkHandOver measures the time from an Unlock to the Lock of another process that waits.
func BenchmarkHandOver(b *testing.B) {
	holds := []struct {
		hold  time.Duration
		times int
	}{{20 * time.Millisecond, 60}, {time.Second, 9}, {5 * time.Second, 4}}
	rows := map[string][]string{}
	picture := chart.Rows{
		Title:    "Hand-over: from an Unlock to the Lock of a process that waits",
		Subtitle: "From the median to the longest", Axis: chart.LogAxis, Format: chart.Seconds,
	}
	bars := map[time.Duration][]chart.Row{}
	each(b, func(b *testing.B, p peer, s server) {
		for _, h := range holds {
			took := handOver(b, p, s, h.hold, h.times)
			half, most := took[len(took)/2], took[len(took)-1]
			text := seconds(half) + " · " + seconds(most)
			rows[p.name] = append(rows[p.name], text)
			color := chart.Blue
			if strings.HasPrefix(p.name, "leasehold") {
				color = chart.Green
			}
			bars[h.hold] = append(bars[h.hold], chart.Row{Label: "  " + p.name, From: half.Seconds(), To: most.Seconds(), Color: color, Text: text})
		}
	})
	var head []string
	for _, h := range holds {
		head = append(head, fmt.Sprintf("held for %s: median · longest", seconds(h.hold)))
		picture.Rows = append(append(picture.Rows, chart.Row{Label: "After " + seconds(h.hold)}), bars[h.hold]...)
	}
	table(b, head, rows)
	draw(b, "peers-hand-over", picture)
}

func handOver(b *testing.B, p peer, s server, hold time.Duration, times int) (took []time.Duration) {
	name := "hand-over-" + hold.String()
	holder, other := p.worker(b, s, s.address, 10*ttl), p.worker(b, s, s.address, 10*ttl)
	holder.lock(name)
	for range times {
		other.send("lock %s", name)
		time.Sleep(hold)
		holder.send("unlock")
		released := holder.must(unlocked).at
		took = append(took, other.must(locked).at.Sub(released))
		holder, other = other, holder
	}
	holder.kill()
	other.kill()
	slices.Sort(took)
	return took
}

// BenchmarkLostReply lets the server execute a renewal, and then cuts the connection before the response arrives.
func BenchmarkLostReply(b *testing.B) {
	rows := map[string][]string{}
	each(b, func(b *testing.B, p peer, s server) {
		wire := newProxy(b, s.address)
		holder, other := p.worker(b, s, wire.Address(), ttl), p.worker(b, s, s.address, ttl)
		holder.lock("lost-reply")
		time.Sleep(ttl / 4)
		wire.LoseResponse()
		began := time.Now()
		end, stopped := holder.hear(ended, 3*ttl)
		text := "keeps the lock"
		if stopped {
			text = fmt.Sprintf("the work is ended after %s", seconds(end.at.Sub(began)))
		}
		if wire.Hits() == 0 {
			text = "sends no renewals"
		}
		other.send("lock lost-reply")
		if _, taken := other.hear(locked, ttl/2); taken && !stopped {
			text = "loses the lock, and is not told"
		}
		rows[p.name] = []string{text}
	})
	table(b, []string{"a renewal's response is lost"}, rows)
}

// BenchmarkWork measures the cost of one lock, as the client's round trips and the server's work. Depending on the
// server, that work is counted in commands, write transactions or log entries.
func BenchmarkWork(b *testing.B) {
	const locks, intervals = 20, 4
	rows := map[string][]string{}
	each(b, func(b *testing.B, p peer, s server) {
		wire := newProxy(b, s.address)
		w := p.worker(b, s, wire.Address(), ttl)
		work := func() int { return 0 }
		if s.work != nil {
			work = s.work
		}
		idle := work()
		idle = work() - idle // reading the counter also counts as work
		measure := func(do func()) (trips, operations float64, took time.Duration) {
			before, sent, began := work(), wire.RoundTrips(), time.Now()
			do()
			trips = float64(wire.RoundTrips() - sent)
			operations = float64(work() - before - idle)
			return trips, operations, time.Since(began)
		}
		trips, operations, _ := measure(func() {
			for i := range locks {
				w.lock(fmt.Sprint("work-", i))
				w.send("unlock")
				w.must(unlocked)
			}
		})
		w.lock("held")
		heldTrips, heldOperations, took := measure(func() { time.Sleep(intervals * ttl) })
		heldOperations *= ttl.Seconds() / took.Seconds()
		cells := []string{chart.Number(trips / locks), chart.Number(operations / locks), chart.Number(heldTrips / intervals), chart.Number(heldOperations)}
		if s.work == nil {
			cells[1], cells[3] = "–", "–"
		}
		rows[p.name] = cells
	})
	table(b, []string{"round trips: Lock and Unlock", "work of the server", "round trips: held for one TTL", "work of the server"}, rows)
}
