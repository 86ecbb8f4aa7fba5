package tds

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// port keeps a port of 127.0.0.1 for a server, even while the server refuses connections. Otherwise another listener or
// a client could take the port. A client that is assigned the same local port that it dials would connect to itself.
type port struct {
	addr netip.AddrPort
	file *os.File // a socket that is bound to the port, but never listens
}

// share allows several sockets of this user to be bound to one port.
func share(fd int) error {
	return os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
}

// reserve finds a free port.
func reserve() (*port, error) {
	syscall.ForkLock.RLock() // no child process gets the socket
	defer syscall.ForkLock.RUnlock()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	unix.CloseOnExec(fd)
	p := &port{file: os.NewFile(uintptr(fd), "port")}
	local := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	err = errors.Join(share(fd), os.NewSyscallError("bind", unix.Bind(fd, &unix.SockaddrInet4{Addr: local.As4()})))
	if err == nil {
		var name unix.Sockaddr
		if name, err = unix.Getsockname(fd); err == nil {
			p.addr = netip.AddrPortFrom(local, uint16(name.(*unix.SockaddrInet4).Port))
			return p, nil
		}
	}
	p.release()
	return nil, err
}

// listen accepts connections at the port.
func (p *port) listen() (net.Listener, error) {
	config := net.ListenConfig{Control: func(_, _ string, conn syscall.RawConn) error {
		var shared error
		err := conn.Control(func(fd uintptr) { shared = share(int(fd)) })
		return errors.Join(err, shared)
	}}
	return config.Listen(context.Background(), "tcp", p.addr.String())
}

func (p *port) release() { _ = p.file.Close() }
