package server

import (
	"fmt"

	"github.com/aaravsoft/leasehold/store"
)

// Connections counts the connections of a server.
type Connections struct {
	Limit   int // zero if it is unknown
	Used    int
	Setting string // the setting that Limit comes from
	Own     int    // the connections of leasehold in all processes
	Counted string // how those were recognized
}

// Finding describes the connections. It advises if less than a tenth of them is free.
func (c Connections) Finding() store.Finding {
	f := store.Finding{Check: "connections", Found: fmt.Sprintf("%d are in use", c.Used)}
	if c.Limit > 0 {
		free := max(0, c.Limit-c.Used)
		f.Found = fmt.Sprintf("%d of %d are free (%s)", free, c.Limit, c.Setting)
		if 10*free < c.Limit {
			f.Remedy = "raise that limit, or lower the application's pool sizes and Config.MaxConns: " +
				"a process that cannot connect gets no lock"
		}
	}

	f.Found += fmt.Sprintf("; leasehold uses %d, counting %s", c.Own, c.Counted)
	return f
}

// UncountedConnections returns the finding for a server that does not reveal its connections. Locks work nevertheless.
func UncountedConnections(reason string) store.Finding {
	return store.Finding{Check: "connections", Found: "not counted: " + reason}
}
