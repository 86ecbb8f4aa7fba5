package job

import (
	"slices"
	"strconv"
	"strings"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/environ"
)

// sessionsVar has one line, "SESSION OWNER", for each enclosing run. SESSION is the ID of that run's process session.
const sessionsVar = "LEASEHOLD_SESSIONS"

// withSession adds this process's session to the environment of a command that runs under the lock of owner.
func withSession(env environ.List, owner string) environ.List {
	outer, _ := env.Lookup(sessionsVar)
	return env.With(sessionsVar, strings.TrimPrefix(outer+"\n"+strconv.Itoa(sessionID())+" "+owner, "\n"))
}

// Enclosure describes how this process relates to the run that holds a lock.
type Enclosure int

// The relations between a process and a run.
const (
	Outside Enclosure = iota // the run did not start this process
	Inside                   // the process is part of the run's command, so the lock is not released before it ends
	Daemon                   // the command started the process in a session of its own, so it may outlive the run
)

// EnclosureIn returns how this process, whose environment is env, relates to the run with the given owner ID. If env lacks
// the session of that run, the process counts as inside.
func EnclosureIn(env environ.List, owner string) Enclosure {
	if !slices.Contains(EnclosingOwners(env), owner) {
		return Outside
	}
	sessions, _ := env.Lookup(sessionsVar)
	for line := range strings.SplitSeq(sessions, "\n") {
		if session, of, _ := strings.Cut(line, " "); of == owner && session != strconv.Itoa(sessionID()) {
			return Daemon
		}
	}
	return Inside
}
