package mssql

import (
	"context"
	"crypto/x509"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// engineError returns an error as the driver reports it. Its number is the last one.
func engineError(numbers ...int32) error {
	var e mssqldb.Error
	for _, n := range numbers {
		e.All = append(e.All, mssqldb.Error{Number: n})
		e.Number = n
	}
	return fmt.Errorf("mssql: %w", e)
}

var classes = []error{store.ErrHeld, store.ErrLost, store.ErrUnavailable, store.ErrInvalid, store.ErrMisconfigured, store.ErrNotFound}

// classOf returns the class of an error. It must be the only one.
func classOf(t *testing.T, err error) error {
	t.Helper()
	var is []error
	for _, class := range classes {
		if errors.Is(err, class) {
			is = append(is, class)
		}
	}
	require.Len(t, is, 1, "%v", err)
	return is[0]
}

// TestConnectionErrors checks errors that do not come from the server. errorcodes_test.go checks the others.
func TestConnectionErrors(t *testing.T) {
	names := table{"lease", "Leases"}
	lost := &net.OpError{Op: "read", Err: errors.New("connection reset")}
	for name, err := range map[string]error{
		"network":         lost,
		"end of file":     io.EOF,
		"bad connection":  driver.ErrBadConn,
		"stream":          mssqldb.StreamError{InnerError: io.EOF},
		"severe error":    mssqldb.ServerError{},
		"no rows came":    sqlpool.ErrNoResult,
		"TLS was cut":     &handshakeError{lost},
		"anything":        errors.New("what"),
		"an unknown host": &net.DNSError{Err: "no such host", IsNotFound: true},
	} {
		t.Run(name, func(t *testing.T) {
			for _, sent := range []bool{false, true} {
				got := classify(t.Context(), "renew", sent, false, names, err)
				assert.Equal(t, store.ErrUnavailable, classOf(t, got))
				assert.Equal(t, sent, errors.Is(got, store.ErrUnclear))
				assert.ErrorContains(t, got, err.Error())
				assert.NotErrorIs(t, got, context.Canceled)
			}
		})
	}
	t.Run("a certificate", func(t *testing.T) {
		got := classify(t.Context(), "renew", false, false, names, &handshakeError{x509.UnknownAuthorityError{}})
		assert.Equal(t, store.ErrMisconfigured, classOf(t, got))
		assert.ErrorContains(t, got, "certificate")
	})
	t.Run("the end of the context takes precedence", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for _, err := range []error{lost, engineError(208), mssqldb.StreamError{InnerError: io.EOF}, ctx.Err()} {
			got := classify(ctx, "acquire", true, false, names, err)
			assert.Equal(t, store.ErrUnavailable, classOf(t, got))
			assert.ErrorIs(t, got, context.Canceled)
			assert.ErrorIs(t, got, store.ErrUnclear)
		}
	})
}

// classify returns the error of a call with its class, as the pool does.
func classify(ctx context.Context, op string, sent, mayBeOutage bool, t table, err error) error {
	return meaningOf(err).Classify(ctx, servererr.Failure{Op: op, Table: t.String(), Unclear: sent, MayBeOutage: mayBeOutage, Err: err})
}

func TestNetworkErrorInTheHandshakeIsAnOutage(t *testing.T) {
	for cause, want := range map[string]servererr.Meaning{
		"cannot read handshake packet: EOF":                    handshakeCut,
		"cannot send handshake packet: write tcp: broken pipe": handshakeCut,
		"EOF":                                handshakeCut,
		"unexpected EOF":                     handshakeCut,
		"read tcp: connection reset by peer": handshakeCut,
		"cannot read handshake packet: read tcp: i/o timeout": {},
	} {
		err := errors.New("TLS Handshake failed: " + cause)
		assert.True(t, refusedInOutage(err), cause)
		assert.Equal(t, want, meaningOf(err), cause)
	}

	strict := fmt.Errorf("TLS Handshake failed: %w", &net.OpError{Op: "write", Err: io.ErrClosedPipe})
	assert.Equal(t, handshakeCut, meaningOf(strict))
	assert.Zero(t, meaningOf(io.EOF), "the remedy is only for the handshake")
}

func TestOnlyAnInternalErrorAmongTheServersAlertsIsAnOutage(t *testing.T) {
	for text, outage := range map[string]bool{"internal error": true, "bad certificate": false, "protocol version not supported": false} {
		alert := &net.OpError{Op: "remote error", Err: errors.New("tls: " + text)}
		strict := fmt.Errorf("TLS Handshake failed: %w", alert)
		for _, err := range []error{strict, errors.New(strict.Error())} {
			assert.Equal(t, outage, refusedInOutage(err), text)
			assert.Equal(t, outage, meaningOf(err).MayBeOutage(), text)
		}
	}
}
