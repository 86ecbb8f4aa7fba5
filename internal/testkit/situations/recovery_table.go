package situations

import (
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// Cell is one case of the recovery suite. See [Fleet.Recover].
type Cell struct {
	fault     fault
	length    time.Duration
	roundTrip time.Duration
	traffic   traffic
	Pool      Pool
}

// String returns a name for the cell's subtest.
func (c Cell) String() string {
	pool := "default"
	switch {
	case c.Pool.Borrowed && c.Pool.MaxConns > 0:
		pool = fmt.Sprint("borrowed", c.Pool.MaxConns)
	case c.Pool.Borrowed:
		pool = "borrowed"
	case c.Pool.MaxConns > 0:
		pool = fmt.Sprint("max", c.Pool.MaxConns)
	}
	return fmt.Sprintf("%s,%v,%v,%s,%s", c.fault, c.length, c.roundTrip, c.traffic.name, pool)
}

// The lengths of a fault, and the round trips to the server.
const (
	short      = 2 * time.Second
	survivable = 10 * time.Second // according to the manual, by a lock with the default TTL
	long       = 30 * time.Second

	near     = 2 * time.Millisecond
	far      = 60 * time.Millisecond
	slowdown = 40 * time.Millisecond // what a slow server adds
)

var (
	defaultPool  = Pool{}
	minimumPool  = Pool{MaxConns: 10} // the smallest that the manual recommends
	smallPool    = Pool{MaxConns: 4}
	borrowedPool = Pool{Borrowed: true}
)

// Table returns the cells for fake time. Unless the tests run at their full size, it has only those of [Selection].
func Table() []Cell {
	cells := []Cell{
		{networkStall, short, near, starter, defaultPool},
		{refuse, long, near, hoarder, defaultPool},
	}
	outages := []fault{commitStall, networkStall, drop, refuse, freeze, failover, proxiedFailover}
	for _, pool := range []Pool{defaultPool, smallPool, borrowedPool} {
		add := func(f fault, length time.Duration) {
			cells = append(cells,
				Cell{f, length, near, quiet, pool},
				Cell{f, length, far, quiet, pool},
				Cell{f, length, near, holder, pool},
				Cell{f, length, far, holder, pool},
				Cell{f, length, far, reader, pool}, // reads from a near server have no backlog
			)
		}
		for _, f := range outages {
			add(f, short)
			add(f, long)
			cells = append(cells, Cell{f, survivable, near, quiet, pool})
		}
		add(slowServer, short)
	}
	for _, f := range outages {
		cells = append(cells, Cell{f, short, far, quiet, minimumPool}, Cell{f, survivable, far, quiet, minimumPool})
	}
	return pace.ExhaustiveOrQuick(cells, Selection())
}

// Selection returns a cell for each way in which a store is known to be able to fail. These also run on real servers.
func Selection() []Cell {
	return []Cell{
		{commitStall, long, near, quiet, defaultPool},
		{networkStall, short, far, reader, defaultPool},
		{failover, short, near, quiet, defaultPool},
		{refuse, long, near, hoarder, defaultPool},
		{networkStall, short, near, starter, defaultPool},
		{drop, short, near, holder, smallPool},
		{drop, short, far, reader, borrowedPool},
	}
}

// DefaultPgxPool returns a failover for a borrowed pool with pgxpool's defaults on up to four cores. The keepalives of
// that pool are too rare to notice anything, as if it were behind a proxy.
func DefaultPgxPool() Cell {
	return Cell{proxiedFailover, 7 * time.Second, near, quiet, Pool{Borrowed: true, MaxConns: 4}}
}

// recoveryLimit returns how soon after the fault all calls must work. The godoc of package leasehold names each
// exception.
func (c Cell) recoveryLimit() time.Duration {
	silent := c.fault == drop || c.fault == refuse || c.fault == freeze
	oneConnection := c.traffic == holder && c.roundTrip == near  // its calls do not overlap before the fault
	severalDead := silent && !oneConnection && c.length == short // they time out during a longer fault
	loginsHang := c.fault == freeze && c.length == long          // this too is a failover behind a proxy
	manyExpired := c.traffic == holder && c.length == long && c.roundTrip == far
	switch {
	case c.Pool.Borrowed && loginsHang: // the logins of that pool have no timeout
		return 30 * time.Second
	case c.Pool.Borrowed && c.fault == proxiedFailover && c.length < long: // its driver waits 5 s more for a cancellation
		return 30 * time.Second
	case c.fault == proxiedFailover, loginsHang:
		return 20 * time.Second
	case c.Pool == smallPool && (severalDead || manyExpired):
		return 20 * time.Second
	}
	return 10 * time.Second
}

// keepsLocks reports whether held locks must survive the fault.
func (c Cell) keepsLocks() bool {
	return c.length <= survivable
}

type fault string

const (
	commitStall     fault = "commits"          // commits hang, and everything else works
	networkStall    fault = "network"          // all data arrives only after the fault
	drop            fault = "drop"             // the connections die silently, and new ones wait for the fault to end
	refuse          fault = "refuse"           // the connections die silently, and new ones are refused
	freeze          fault = "freeze"           // the connections die silently, and so do new ones
	failover        fault = "failover"         // commits hang, and at the end the connections die silently
	proxiedFailover fault = "proxied-failover" // the same behind a proxy, where keepalives notice nothing
	slowServer      fault = "slow"             // responses take longer for good, but the server has enough capacity
)

// inject begins the fault of a cell.
func (f Fleet) inject(c Cell) (end func()) {
	switch c.fault {
	case commitStall:
		return f.StallCommits()
	case networkStall:
		return f.Proxy.Hold()
	case drop:
		f.Proxy.Forget()
		return f.Proxy.Hold()
	case refuse:
		f.Proxy.RefuseNew()
		f.Proxy.Forget()
		return f.Proxy.Accept
	case freeze:
		f.Proxy.Freeze()
		return f.Proxy.Accept
	case failover, proxiedFailover:
		resume := f.StallCommits()
		return func() {
			f.Proxy.Forget()
			resume()
			if c.fault == failover {
				time.AfterFunc(f.KeepAlive, f.Proxy.CutForgotten)
			}
		}
	case slowServer:
		f.Proxy.Delay(c.roundTrip/2, c.roundTrip/2+slowdown)
	}
	return func() {}
}
