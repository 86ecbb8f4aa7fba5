//go:build !linux

package dial

import (
	"net"
	"syscall"
	"time"
)

func control(string, string, syscall.RawConn) error { return nil }

// setDeadAfter does nothing, so the kernel gives up an idle connection after DeadAfter too. A connection that lived
// longer would be used after a failover, because sinceLastHeard cannot tell that it is dead.
func setDeadAfter(*net.TCPConn, time.Duration) {}

func sinceLastHeard(*net.TCPConn) time.Duration { return 0 }
