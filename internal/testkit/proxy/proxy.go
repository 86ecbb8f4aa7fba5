// Package proxy simulates a faulty network. It is a TCP proxy on the loopback interface, which a test puts between its
// client and its server.
package proxy

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Proxy forwards connections to one server. It can delay or hold back data, lose a response, reset connections and
// refuse new ones.
type Proxy struct {
	listener net.Listener
	dial     func() (net.Conn, error) // connects to the server
	closed   chan struct{}
	all      sync.WaitGroup

	hits, roundTrips atomic.Int64
	attempts         atomic.Int64
	loseResponse     atomic.Bool

	mu      sync.Mutex
	open    map[net.Conn]bool // true: it was dropped silently
	refuses bool
	frozen  bool             // new connections are dropped silently
	held    chan struct{}    // nil: data passes; closed when it passes again
	delay   [2]time.Duration // for each direction
}

type direction int

const (
	toServer direction = iota
	toClient
)

// New starts a proxy in front of a server's address.
func New(server string) (*Proxy, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return Serve(listener, func() (net.Conn, error) { return net.Dial("tcp", server) }), nil
}

// Serve is like [New] for any network, such as one that works in fake time.
func Serve(listener net.Listener, dial func() (net.Conn, error)) *Proxy {
	p := &Proxy{listener: listener, dial: dial, closed: make(chan struct{}), open: map[net.Conn]bool{}}
	p.all.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			p.all.Go(func() { p.serve(client) })
		}
	})
	return p
}

// Address returns the address for clients.
func (p *Proxy) Address() string { return p.listener.Addr().String() }

// Hits returns the number of connections and pieces of data that faults have affected.
func (p *Proxy) Hits() int { return int(p.hits.Load()) }

// RoundTrips returns the number of requests that the server has responded to.
func (p *Proxy) RoundTrips() int { return int(p.roundTrips.Load()) }

// Attempts returns how often clients have tried to connect.
func (p *Proxy) Attempts() int { return int(p.attempts.Load()) }

// Hold holds back all data, and even the closing of connections, until release is called.
func (p *Proxy) Hold() (release func()) {
	held := make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = held
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.held = nil
		close(held)
	}
}

// Delay delays each piece of data from now on.
func (p *Proxy) Delay(requests, responses time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay[toServer], p.delay[toClient] = requests, responses
}

// LoseResponse lets the next request reach the server, and then closes the connection instead of delivering the response.
func (p *Proxy) LoseResponse() { p.loseResponse.Store(true) }

// Cut resets all connections. Clients can connect again at once.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.open {
		p.reset(c)
	}
}

// CutForgotten resets the connections that were dropped silently, as a client's TCP keepalives would.
func (p *Proxy) CutForgotten() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c, forgotten := range p.open {
		if forgotten {
			p.reset(c)
		}
	}
}

func (p *Proxy) reset(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
	p.hits.Add(1)
}

// Forget discards all data on the present connections without closing them, as a NAT gateway does after a restart.
// New connections work.
func (p *Proxy) Forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.open {
		p.open[c] = true
	}
}

// Freeze is like Forget, but also drops the connections that are opened until Accept is called.
func (p *Proxy) Freeze() {
	p.mu.Lock()
	p.frozen = true
	p.mu.Unlock()
	p.Forget()
}

func (p *Proxy) hasForgotten(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open[c]
}

// Refuse resets all connections, and refuses new ones until Accept is called.
func (p *Proxy) Refuse() {
	p.RefuseNew()
	p.Cut()
}

// RefuseNew is like Refuse, but leaves the present connections alone.
func (p *Proxy) RefuseNew() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuses = true
}

// Accept makes new connections work again after Refuse, RefuseNew or Freeze.
func (p *Proxy) Accept() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuses = false
	p.frozen = false
}

// Close ends all connections, and waits for the proxy's goroutines. Call it once.
func (p *Proxy) Close() {
	_ = p.listener.Close()
	p.Refuse()
	close(p.closed)
	p.all.Wait()
}

func (p *Proxy) serve(client net.Conn) {
	p.attempts.Add(1)
	defer p.drop(client)
	if !p.keep(client) {
		p.travel(toClient) // fake time would stand still if a client could retry without any delay
		return
	}
	server, err := p.dial()
	if err != nil {
		return
	}
	defer p.drop(server)
	if !p.keep(server) {
		return
	}
	var asked, losing atomic.Bool
	p.all.Go(func() {
		p.pump(server, client, toServer, func() bool {
			asked.Store(true)
			if p.loseResponse.CompareAndSwap(true, false) {
				losing.Store(true)
				p.hits.Add(1)
			}
			return true
		})
	})
	p.pump(client, server, toClient, func() bool {
		if asked.Swap(false) {
			p.roundTrips.Add(1)
		}
		return !losing.Load()
	})
}

// keep registers a connection, unless the proxy refuses it.
func (p *Proxy) keep(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refuses {
		p.hits.Add(1)
		return false
	}
	p.open[c] = p.frozen
	return true
}

func (p *Proxy) drop(c net.Conn) {
	_ = c.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, c)
}

// pump moves data one way while pass allows it. Then it closes both ends.
func (p *Proxy) pump(to, from net.Conn, d direction, pass func() bool) {
	defer to.Close()
	defer from.Close()
	piece := make([]byte, 64<<10)
	for {
		n, err := from.Read(piece)
		p.travel(d)
		if err != nil || !pass() {
			return
		}
		if p.hasForgotten(from) {
			p.hits.Add(1)
			continue
		}
		if _, err := to.Write(piece[:n]); err != nil {
			return
		}
	}
}

// travel waits for as long as the faults delay a piece of data.
func (p *Proxy) travel(d direction) {
	p.mu.Lock()
	held, delay := p.held, p.delay[d]
	p.mu.Unlock()
	if held != nil || delay > 0 {
		p.hits.Add(1)
	}
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-p.closed:
		}
	}
	if held != nil {
		select {
		case <-held:
		case <-p.closed:
		}
	}
}
