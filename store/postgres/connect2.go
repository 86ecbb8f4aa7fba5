package postgres

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// The pools of pgxpool.New2 and stdlib.OpenDB2 log in through pgx.Connect2. It has its own type of error, and leaves
// pgconn.Config empty, because it parses the connection string at each login. This file hides those differences. The
// store itself does not use these constructors, because pgx may still change them.

// loginSettings returns the hosts, the TLS settings and the effect of target_session_attrs. They are empty if they are
// unknown, so they are good only for diagnostics.
func loginSettings(c *pgx.ConnConfig) *pgconn.Config {
	if c.Connect2Options == nil {
		return &c.Config
	}

	// No password is needed here, and reading it from a named pipe could block.
	parsed, err := pgconn.ParseConfig(withParam(c.ConnString(), "passfile", os.DevNull))
	if err != nil {
		return &c.Config
	}
	return parsed
}

// handlesNotifications reports whether the application has set OnNotification.
func handlesNotifications(c *pgx.ConnConfig) bool {
	if c.Connect2Options != nil {
		return c.Connect2Options.OnNotification != nil
	}
	return c.OnNotification != nil
}

// fromLogin reports whether err comes from a connection attempt.
func fromLogin(err error) bool {
	return errors.As(err, new(*pgconn.ConnectError)) || errors.As(err, new(*pgconn.ConnectionError))
}

// In these phases of a login, Connect2 finds the mistakes for which the other constructors refuse to create a pool.
const (
	parsingSettings     = "input"
	loadingCertificates = "tls-config"
)

// failedIn reports whether a login through Connect2 has found a mistake in the given phase. A network error or a timeout
// is no such mistake. For example, a TLSProvider may be unable to reach its vault.
func failedIn(phase string, err error) bool {
	return slices.ContainsFunc(attemptsOf(err), func(attempt error) bool {
		failed, ok := errors.AsType[*pgconn.ConnectionError](attempt)
		unreachable := errors.As(attempt, new(*net.OpError)) || errors.As(attempt, new(*url.Error))
		interrupted := isAny(attempt, context.DeadlineExceeded, context.Canceled)
		return ok && failed.Phase == phase && !unreachable && !interrupted
	})
}

// addressOf returns the server's address from the error of one connection attempt. Except with Connect2, the driver
// states it only as the first word of the message.
func addressOf(attempt error) string {
	if failed, ok := errors.AsType[*pgconn.ConnectionError](attempt); ok {
		return failed.Info.Address
	}
	address, _, _ := strings.Cut(attempt.Error(), " ")
	return address
}
