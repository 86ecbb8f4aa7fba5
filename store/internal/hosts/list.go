package hosts

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// For how long the result of a scan is used without asking the other hosts again.
const (
	scanEvery = time.Minute

	// scanStopgapEvery applies while the chosen host cannot commit. Such a host still responds to reads, so they
	// never become overdue, and nothing else would start a scan for a better host.
	scanStopgapEvery = 2 * time.Second
)

// Dial opens a network connection.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Session is a connection that a scan has opened to one host.
type Session struct {
	Node Node

	// Commit commits a change that leaves nothing behind, and Read only shows that the server responds. Both must return
	// when ctx is canceled. They are never called for a Node with a Refusal.
	Commit func(ctx context.Context) error
	Read   func(ctx context.Context) error

	Close func()
}

// Config tells a [List] how to reach the hosts.
type Config struct {
	Names []string // in the order of the connection string
	Dial  Dial

	// Open connects to a host, given by its index in Names. It must use dial, and must return when ctx is canceled.
	Open func(ctx context.Context, host int, dial Dial) (Session, error)

	// Meaning classifies the errors of Open and Commit.
	Meaning func(error) servererr.Meaning
}

// List chooses one of the hosts of a connection string. It is safe for concurrent use.
type List struct {
	config Config
	writes atomic.Bool // see AllowCommits

	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	goroutines sync.WaitGroup

	mu      sync.Mutex
	memory  memory
	current int       // the host that was chosen last, or noHost
	inUse   Node      // what that host reported then
	route   *Route    // the route to that host; nil while no host may be used
	doubted bool      // see [situation.doubted]
	split   bool      // a scan has found a split brain, and no host has been chosen since
	scanned time.Time // when the current host was last compared with the others
	choice  *choice   // what the calls of Choose wait for; nil if none waits
	scan    *scan     // nil while none runs
}

// choice is the result of a scan for the calls of [List.Choose].
type choice struct {
	waiters int
	done    chan struct{} // closed when route or err is set
	route   *Route
	err     error
}

// New returns a List. It does not connect yet.
func New(config Config) *List {
	l := &List{config: config, current: noHost, doubted: true}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Close ends the scan that is running, and waits for it. It leaves the store's own connections open.
func (l *List) Close() {
	l.mu.Lock()
	l.cancel() // with mu held, so that no scan starts after this
	l.mu.Unlock()
	l.goroutines.Wait()
}

// Scanning reports whether a scan is still waiting for a host. Tests use it to let a store settle.
func (l *List) Scanning() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.scan != nil
}

// AllowCommits lets scans make test commits. A store calls it before a write, and before a read that leads to one, so that
// a program that only reads never writes. It does nothing on a nil List.
func (l *List) AllowCommits() {
	if l != nil {
		l.writes.Store(true)
	}
}

// Choose returns the host for a new connection. It never waits for a routine scan. The store must pass what the connection
// finds to [Route.Admit], and must call [List.Doubt] if the connection fails.
func (l *List) Choose(ctx context.Context) (*Route, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	stopgapExpired := !l.inUse.mayCommit() && l.scanIsDue()
	if !l.doubted && !stopgapExpired {
		return l.route, nil
	}
	return l.awaitScan(ctx)
}

// awaitScan starts a scan unless one is running, and returns its result. It is called with mu held, and releases mu
// while it waits.
func (l *List) awaitScan(ctx context.Context) (*Route, error) {
	if l.choice == nil {
		l.choice = &choice{done: make(chan struct{})}
	}
	c := l.choice
	c.waiters++
	l.startScan()

	l.mu.Unlock()
	var err error
	select {
	case <-c.done:
	case <-ctx.Done():
		err = ctx.Err()
	case <-l.ctx.Done():
		err = errClosed
	case <-time.After(limits.Silence):
		err = fmt.Errorf("found no usable host within %v", limits.Silence)
	}
	l.mu.Lock()

	if l.choice != c {
		return c.route, c.err
	}

	c.waiters--
	if c.waiters == 0 {
		l.choice = nil
	}
	if l.scan != nil {
		if reasons := l.reasons(l.scan.situation()); reasons != nil {
			err = fmt.Errorf("%w: %s", err, joinReasons(reasons).Error())
		}
	}
	return nil, err
}

// Doubt reports that a connection to the chosen host has failed. The next call of Choose asks all hosts again. Connections
// that are already open stay in use, because a server that refuses new ones may still be the primary.
func (l *List) Doubt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.doubted = true
}

// The methods below are called with mu held.

func (l *List) scanIsDue() bool {
	if !l.inUse.mayCommit() {
		return time.Since(l.scanned) >= scanStopgapEvery
	}
	return time.Since(l.scanned) >= scanEvery
}

// use makes a host the current one. It closes the connections to the previous server, if that was a different one.
func (l *List) use(host int, n Node) {
	otherServer := host != l.current || n.IsForeign(l.inUse)
	if l.route != nil && otherServer {
		l.leave(&movedError{from: l.config.Names[l.current], to: l.config.Names[host]})
	}
	if l.route == nil {
		l.route = newRoute(l, host)
	}

	l.memory.remember(host, n)
	l.current = host
	l.inUse = n
	l.doubted = false
	l.split = false
	l.conclude(nil)
}

// leave closes all connections to the current host.
func (l *List) leave(why error) {
	if l.route != nil {
		l.route.end(why)
	}
	l.route = nil
	l.doubted = true
}

// conclude ends the wait of the calls of Choose. They get err only if the current host is in doubt.
func (l *List) conclude(err error) {
	l.scanned = time.Now()
	c := l.choice
	if c == nil {
		return
	}

	if l.doubted {
		c.err = err
	} else {
		c.route = l.route
	}
	l.choice = nil
	close(c.done)
}
