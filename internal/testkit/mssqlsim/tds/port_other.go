//go:build !linux

package tds

import (
	"net"
	"net/netip"
)

// port is a port of 127.0.0.1. On systems other than Linux, another process may take it while the server refuses
// connections. A bound socket cannot reserve the port on macOS, because clients would time out instead of being refused.
type port struct{ addr netip.AddrPort }

func reserve() (*port, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return &port{netip.MustParseAddrPort(l.Addr().String())}, l.Close()
}

func (p *port) listen() (net.Listener, error) { return net.Listen("tcp", p.addr.String()) }

func (p *port) release() {}
