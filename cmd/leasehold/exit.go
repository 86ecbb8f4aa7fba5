package main

import (
	"errors"
	"fmt"
	"net"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/internal/app/drivers"
	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// The CLI's own exit codes, most of which follow sysexits.h. Any other exit code is that of the command.
const (
	codeNoMatch       = 1  // the lock or the job is not in the state that the subcommand expects
	codeUsage         = 64 // EX_USAGE
	codeUnavailable   = 69 // EX_UNAVAILABLE
	codeSystem        = 71 // EX_OSERR
	codeHeld          = 75 // EX_TEMPFAIL
	codeMisconfigured = 78 // EX_CONFIG
	codeLost          = 79 // sysexits.h ends at 78
	codeMaxHold       = 80
	codeInterrupted   = 130 // as shells report SIGINT
)

// exitError is an error with an exit code. If its text is empty, no message is printed.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }

func (e *exitError) Unwrap() error { return e.err }

// exitWith returns an error that only sets the exit code.
func exitWith(code int) error { return &exitError{code, errors.New("")} }

func failf(code int, format string, args ...any) error {
	return &exitError{code, fmt.Errorf(format, args...)}
}

func usagef(format string, args ...any) error { return failf(codeUsage, format, args...) }

// codeOf returns the exit code for the error of a subcommand.
func codeOf(err error) int {
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.code
	}
	if _, ok := errors.AsType[*address.Error](err); ok {
		return codeMisconfigured
	}

	switch {
	case errors.Is(err, store.ErrNotFound):
		return codeNoMatch
	case errors.Is(err, store.ErrHeld):
		return codeHeld
	case errors.Is(err, store.ErrLost):
		return codeLost
	case errors.Is(err, store.ErrUnavailable):
		return codeUnavailable
	case errors.Is(err, store.ErrMisconfigured):
		return codeMisconfigured
	}

	return codeUsage // bad input, and errors from parsing the command line
}

// brief returns a short message for an error, which says what is wrong and what to do. It leaves out the prefixes that
// each layer has added to the error; run --verbose and doctor show those.
func (a *app) brief(err error) string {
	if blocked, ok := errors.AsType[*servererr.BlockedError](err); ok {
		return blocked.Error()
	}

	said, login := reported(err)
	if down, ok := errors.AsType[*store.UnavailableError](err); ok && errors.Is(down, mutex.ErrNotConfirmed) {
		return down.Err.Error() + `; "leasehold doctor" checks each replica`
	}

	if wrong, ok := errors.AsType[*store.MisconfiguredError](err); ok {
		if errors.Is(err, mutex.ErrNotConfirmed) && wrong.Err != nil {
			return err.Error() // it names the replica whose connection or statement has failed
		}

		text := wrong.Remedy
		if said != "" {
			text += " (" + said + ")"
		} else if wrong.Err != nil {
			text += " (" + wrong.Err.Error() + ")"
		}
		if hint := a.address.LoginHint(); login && hint != "" {
			text += "; " + hint
		}

		return text
	}
	if errors.Is(err, store.ErrUnavailable) && said != "" {
		if advice, ok := errors.AsType[*servererr.AdviceError](err); ok {
			said += " (" + advice.Remedy + ")"
		}
		return "the store is not available: " + said
	}

	return err.Error()
}

// reported returns the message of the database server or the network in err, or "". login is true if the server
// rejected the login.
func reported(err error) (said string, login bool) {
	said, login = drivers.Said(err)
	if said != "" {
		return said, login
	}
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		return e.Error(), false
	}

	if e, ok := errors.AsType[*net.OpError](err); ok {
		return e.Error(), false
	}
	return "", false
}
