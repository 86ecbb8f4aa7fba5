package mutex

import (
	"context"
	"sync"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// tickReader combines the reads of tick rows, so that the jobs of a thousand tenants need a few statements instead of a
// thousand. One read is in flight at a time. The names that arrive meanwhile share the next one.
type tickReader struct {
	turn chan struct{} // holds a value while a read is in flight

	mu   sync.Mutex
	next *tickRead // the read that still accepts names, or nil
}

// tickRead is one request for the rows of several ticks.
type tickRead struct {
	names []string
	rows  []store.Lease // valid when done is closed; nil if the read has failed
	done  chan struct{}
}

// readTick returns the row of a tick. It returns the zero Lease if there is none, or if the read fails or takes too long.
func (c *Client) readTick(ctx context.Context, name string) store.Lease {
	if c.isRequesting(name) {
		return store.Lease{} // the row may come from a request that this client has given up, and is about to be deleted
	}

	read, position := c.joinTickRead(name)
	select {
	case <-read.done:
	case <-ctx.Done():
		return store.Lease{}
	}

	if read.rows == nil {
		return store.Lease{}
	}
	return read.rows[position]
}

// isRequesting reports whether the client is acquiring a name, or is cleaning up after an attempt to do so.
func (c *Client) isRequesting(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.queues[name]
	return q != nil && q.tracker != nil
}

// joinTickRead adds a name to the next read, and starts that read if it is new.
func (c *Client) joinTickRead(name string) (_ *tickRead, position int) {
	r := &c.ticks
	r.mu.Lock()
	defer r.mu.Unlock()

	read := r.next
	if read == nil || len(read.names) == store.MaxBatch {
		read = &tickRead{done: make(chan struct{})}
		r.next = read
		c.tasks.start(func() { c.sendTickRead(read) })
	}

	read.names = append(read.names, name)
	return read, len(read.names) - 1
}

// sendTickRead waits for its turn, and reads the rows. It gives up after [maxGrace], because the starts can do without
// the read. Their next request then reports what is wrong with the store.
func (c *Client) sendTickRead(read *tickRead) {
	defer close(read.done)
	ctx, cancel := context.WithTimeout(c.open, maxGrace)
	defer cancel()

	r := &c.ticks
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
	}

	r.mu.Lock()
	if r.next == read {
		r.next = nil
	}
	r.mu.Unlock()
	if ctx.Err() != nil {
		return
	}

	send := func() (err error) {
		read.rows, err = c.probes.PrimaryRows(ctx, limits.Read, read.names)
		return err
	}
	if c.breaker != nil {
		_ = c.breaker.Read(ctx, send)
	} else {
		_ = send()
	}
}
