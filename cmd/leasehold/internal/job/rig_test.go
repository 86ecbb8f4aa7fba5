//go:build linux || darwin || windows

package job

import (
	"context"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// rig runs a job in fake time, with a store in memory and simulated processes.
type rig struct {
	*runner
	t      *testing.T
	rows   *memory.Store
	faults *faultstore.Store
	group  fakeGroup
	said   strings.Builder
	took   time.Duration
}

type closableStore struct{ *faultstore.Store }

func (closableStore) Close() error { return nil }

func withRig(t *testing.T, name string, test func(*testing.T, *rig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &rig{t: t, rows: memory.New()}
			r.faults = faultstore.Wrap(r.rows)
			r.group.events = make(chan procgroup.Event, 2)
			r.runner = newRunner(Job{Name: "job", Command: []string{"work"}, Wait: -1, History: -1, TTL: 30 * time.Second, Grace: 10 * time.Second}, Host{
				Open:    func(context.Context) (Store, error) { return closableStore{r.faults}, nil },
				Environ: func() []string { return nil },
				Notices: display.NewNotices(&r.said),
				Explain: error.Error,
				Blocker: func(_ context.Context, _ store.Store, _ string, err error) error { return err },
			})
			r.startGroup = func() (group, error) { return &r.group, nil }
			test(t, r)
		})
	})
}

// runWith runs the job. The first process is the command.
func (r *rig) runWith(processes ...*fakeProcess) error {
	r.group.processes = processes
	began := time.Now()
	err := r.run()
	r.took = time.Since(began)
	r.Notices.Flush()
	return err
}

func (r *rig) signalAfter(d time.Duration, sig syscall.Signal) {
	time.AfterFunc(d, func() { r.signals <- sig })
}

// nest puts the job inside another run.
func (r *rig) nest() {
	r.Environ = func() []string { return []string{heldVar + "=web1/aaaaaaaaaaaaaaaa"} }
}

// hold gives the lock to another owner.
func (r *rig) hold(owner string, ttl time.Duration) {
	_, err := r.rows.Acquire(r.t.Context(), store.Claim{Name: r.Name, Owner: owner, TTL: ttl})
	require.NoError(r.t, err)
}

func (r *rig) isHeld() bool {
	row, err := r.rows.Get(r.t.Context(), r.Name)
	return err == nil && row.Left > 0
}

// breakLock does what an operator does.
func (r *rig) breakLock() {
	row, err := r.rows.Get(r.t.Context(), r.Name)
	require.NoError(r.t, err)
	_, err = r.rows.Break(r.t.Context(), r.Name, row.Owner)
	require.NoError(r.t, err)
}

// fakeProcess ends after its time, or by a signal.
type fakeProcess struct {
	procgroup.Process
	runs   time.Duration
	code   int
	deaf   bool // only SIGKILL ends it
	hidden bool // the process table does not show it
	trap   bool // it starts at the first SIGTERM, which it does not receive

	ended bool
	by    syscall.Signal
	terms int // how many SIGTERMs it has received
}

// fakeGroup has no supervisor, so the job alone must end its processes in time.
type fakeGroup struct {
	mu        sync.Mutex
	processes []*fakeProcess
	events    chan procgroup.Event
}

func (g *fakeGroup) Deadline(time.Duration) error   { return nil }
func (g *fakeGroup) Events() <-chan procgroup.Event { return g.events }
func (g *fakeGroup) Kill()                          { _ = g.Signal(syscall.SIGKILL) }
func (g *fakeGroup) Disown()                        { g.events <- procgroup.Event{Kind: procgroup.Gone} }
func (g *fakeGroup) Close()                         {}

func (g *fakeGroup) Exec(_, _ []string) error {
	for _, p := range g.processes {
		time.AfterFunc(p.runs, func() { g.end(p, 0) })
	}
	return nil
}

func (g *fakeGroup) Processes() (living []procgroup.Process) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.processes {
		if !p.ended && !p.hidden && !p.trap {
			living = append(living, p.Process)
		}
	}
	return living
}

func (g *fakeGroup) Signal(sig syscall.Signal) error {
	for _, p := range g.processes {
		g.deliver(p, sig)
	}
	return nil
}

func (g *fakeGroup) EndLeftovers(sig syscall.Signal) {
	for _, p := range g.processes {
		if !p.Daemon {
			g.deliver(p, sig)
		}
	}
}

func (g *fakeGroup) deliver(p *fakeProcess, sig syscall.Signal) {
	if sig == syscall.SIGTERM && !g.receivesTerm(p) {
		return
	}
	obeys := !p.deaf && (sig == syscall.SIGTERM || sig == syscall.SIGINT && !p.Daemon)
	if !p.Foreign && (obeys || sig == syscall.SIGKILL) {
		g.end(p, sig)
	}
}

// receivesTerm counts a SIGTERM for p, unless p does not exist yet.
func (g *fakeGroup) receivesTerm(p *fakeProcess) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.trap {
		p.trap = false
		return false
	}
	p.terms++
	return true
}

func (g *fakeGroup) end(p *fakeProcess, sig syscall.Signal) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.ended {
		return
	}
	p.ended, p.by = true, sig
	if sig != 0 {
		p.code = 128 + int(sig)
	}
	if p == g.processes[0] {
		g.events <- procgroup.Event{Kind: procgroup.Exited, Code: p.code, Signal: sig}
	}
	if !slices.ContainsFunc(g.processes, func(p *fakeProcess) bool { return !p.ended }) {
		g.events <- procgroup.Event{Kind: procgroup.Gone}
	}
}
