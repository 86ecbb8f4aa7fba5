package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

const (
	arrivalsFor = 2400 * time.Millisecond // the length of a round
	arrivalRate = 60                      // requests per second from all processes together, if they arrive at random
	arrivalWork = 5 * time.Millisecond
	arrivalWait = 500 * time.Millisecond // a request that has no lock after this time is refused
	burstEvery  = arrivalWait + 100*time.Millisecond
)

// A traffic describes when requests for one name arrive.
type traffic struct {
	name      string
	processes int
	bursts    bool // all processes get their requests at the same moments
}

// arrivals returns the times of one process's requests in a round.
func (t traffic) arrivals(start time.Time, random *rand.Rand) (times []time.Time) {
	meanGap := time.Second * time.Duration(t.processes) / arrivalRate
	var offset time.Duration
	for {
		if t.bursts {
			offset += burstEvery
		} else {
			offset += time.Duration(random.ExpFloat64() * float64(meanGap))
		}
		if offset > arrivalsFor {
			return times
		}
		times = append(times, start.Add(offset))
	}
}

// BenchmarkArrivals measures how long requests wait for one name if they arrive at several processes, at random or in
// bursts. Unlike callers that lock in a loop, such requests show whether a lock lies free while its waiters pause.
func BenchmarkArrivals(b *testing.B) {
	rivals := []peer{
		{"leasehold", "leasehold", startPostgres},
		{"Advisory lock", "pg_advisory_lock", startPostgres},
		{"rueidislock", "rueidislock", startRedis},
		{"redsync", "redsync", startRedis},
		{"redsync, retrying every 5 ms", "redsync-5ms", startRedis},
	}

	head := []string{"mean wait, p99, refusals"}
	var rows [][]string
	for _, p := range rivals {
		rows = append(rows, []string{p.name})
	}

	for _, t := range []traffic{
		{name: "5 processes, at random", processes: 5},
		{name: "5 at once", processes: 5, bursts: true},
		{name: "20 at once", processes: 20, bursts: true},
	} {
		b.Run(t.name, func(b *testing.B) {
			head = append(head, t.name)
			for i, outcomes := range t.compare(b, rivals) {
				rows[i] = append(rows[i], summarize(outcomes))
			}
		})
	}
	printTable(b, head, rows)
}

// An outcome is what a worker reports about one request.
type outcome struct {
	Waited  time.Duration
	Refused bool
}

// compare returns the outcomes of each peer. The peers take turns, and all get the same arrivals.
func (t traffic) compare(b *testing.B, rivals []peer) [][]outcome {
	workers := make([][]*worker, len(rivals))
	for i, p := range rivals {
		s := p.start(b)
		for range t.processes {
			workers[i] = append(workers[i], p.worker(b, s, s.address, 10*ttl))
		}
	}

	outcomes := make([][]outcome, len(rivals))
	for turn := range uint64(turns) {
		for i := range rivals {
			// One burst opens the connections, which an idle client may have closed.
			sendArrivals(b, workers[i], func() []time.Time { return []time.Time{time.Now()} })

			random := rand.New(rand.NewPCG(turn, 0))
			start := time.Now()
			round := sendArrivals(b, workers[i], func() []time.Time { return t.arrivals(start, random) })
			outcomes[i] = append(outcomes[i], round...)
		}
	}
	return outcomes
}

// sendArrivals sends each worker the times of its requests, and collects their outcomes.
func sendArrivals(b *testing.B, workers []*worker, arrivals func() []time.Time) (all []outcome) {
	for _, w := range workers {
		times, err := json.Marshal(arrivals())
		require.NoError(b, err)
		w.send("serve %s", times)
	}

	for _, w := range workers {
		var outcomes []outcome
		require.NoError(b, json.Unmarshal([]byte(w.must(served).text), &outcomes))
		all = append(all, outcomes...)
	}
	return all
}

// summarize formats the mean wait, its 99th percentile and the share of refusals. The waits include refused requests.
func summarize(outcomes []outcome) string {
	var waits []float64
	var sum, refused float64
	for _, o := range outcomes {
		wait := 1000 * o.Waited.Seconds()
		waits = append(waits, wait)
		sum += wait
		if o.Refused {
			refused++
		}
	}

	slices.Sort(waits)
	n := float64(len(waits))
	return fmt.Sprintf("%.0f ms, %.0f ms, %.1f%%", sum/n, waits[len(waits)*99/100], 100*refused/n)
}

// serveArrivals runs in a worker. It takes the times of requests, and returns their outcomes, both as JSON.
func serveArrivals(take lock, encoded string) (string, error) {
	var times []time.Time
	if err := json.Unmarshal([]byte(encoded), &times); err != nil {
		return "", err
	}

	outcomes := make([]outcome, len(times))
	var requests errgroup.Group
	for i, at := range times {
		time.Sleep(time.Until(at))
		requests.Go(func() (err error) {
			outcomes[i], err = serveArrival(take, at)
			return err
		})
	}
	if err := requests.Wait(); err != nil {
		return "", err
	}

	report, err := json.Marshal(outcomes)
	return string(report), err
}

func serveArrival(take lock, arrived time.Time) (outcome, error) {
	ctx, cancel := context.WithDeadline(context.Background(), arrived.Add(arrivalWait))
	defer cancel()

	_, unlock, err := take(ctx, "invoice")
	waited := time.Since(arrived)
	switch {
	case err == nil:
		time.Sleep(arrivalWork)
		return outcome{Waited: waited}, unlock()
	case waited >= arrivalWait:
		return outcome{Waited: waited, Refused: true}, nil
	default:
		return outcome{}, err
	}
}
