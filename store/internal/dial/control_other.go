//go:build !linux

package dial

import (
	"net"
	"syscall"
	"time"
)

func control(string, string, syscall.RawConn) error { return nil }

func setDeadAfter(conn *net.TCPConn, d time.Duration) {
	// A system that cannot change the number of keepalives keeps its default.
	_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable:   true,
		Idle:     keepAliveIdle,
		Interval: keepAliveInterval,
		Count:    int((d - keepAliveIdle) / keepAliveInterval),
	})
}
