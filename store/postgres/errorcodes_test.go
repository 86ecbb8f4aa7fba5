package postgres

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
)

// refusingServer returns the error of a connection that a server rejects with this error. It resets an attempt with TLS.
func refusingServer(t *testing.T, sslmode string, refusal *pgproto3.ErrorResponse) error {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer listener.Close()
	serving.Go(func() {
		for {
			conn, err := listener.AcceptTCP()
			if err != nil {
				return
			}
			server := pgproto3.NewBackend(conn, conn)
			hello, _ := server.ReceiveStartupMessage()
			if _, wantsTLS := hello.(*pgproto3.SSLRequest); wantsTLS {
				_ = conn.SetLinger(0)
			} else {
				server.Send(refusal)
				_ = server.Flush()
			}
			conn.Close()
		}
	})
	_, err = pgconn.Connect(t.Context(), "postgres://user@"+listener.Addr().String()+"/db?sslmode="+sslmode)
	require.Error(t, err)
	return err
}

func TestMeaningOfARefusedLogin(t *testing.T) {
	for response, want := range map[string]servererr.Kind{
		"28000 LDAP authentication failed":                      servererr.Refusal,
		"28P01 password authentication failed":                  servererr.Refusal,
		"08P01 SASL authentication failed":                      servererr.Refusal,
		"08P01 no such database: db":                            servererr.Refusal,
		"3D000 database does not exist":                         servererr.Refusal,
		"42501 permission denied for database":                  servererr.Refusal,
		"55000 database is not currently accepting connections": servererr.Either,
		"42501 permission denied to set parameter":              servererr.Configuration,
		"42602 invalid configuration parameter name":            servererr.Configuration,
		"55P02 parameter ssl cannot be changed now":             servererr.Configuration,
		"08P01 unsupported startup parameter":                   servererr.Configuration,
		"08P01 no more connections allowed":                     servererr.Outage,
		"53300 too many connections":                            servererr.Outage,
		"57P03 the database system is starting up":              servererr.Outage,
	} {
		code, text, _ := strings.Cut(response, " ")
		err := refusingServer(t, "disable", &pgproto3.ErrorResponse{Severity: "FATAL", Code: code, Message: text})
		assert.Equal(t, want, meaningOf(err).Kind, response)
	}
}

func TestRefusalAfterAResetIsAnOutage(t *testing.T) {
	err := refusingServer(t, "prefer", &pgproto3.ErrorResponse{Severity: "FATAL", Code: "28000"})
	const onWindows = syscall.Errno(10054)
	reset, _ := errors.AsType[syscall.Errno](err)
	require.Contains(t, []syscall.Errno{syscall.ECONNRESET, onWindows}, reset, err)
	require.Equal(t, "28000", code(err))
	assert.Equal(t, servererr.Outage, meaningOf(err).Kind, err)
}

func TestUntrustedCertificateMeansTheSameOnLinuxAndMacOS(t *testing.T) {
	for _, cause := range []error{
		x509.UnknownAuthorityError{},
		x509.CertificateInvalidError{Reason: x509.Expired},
		&tls.CertificateVerificationError{Err: x509.SystemRootsError{}},
		errors.New("x509: “db” certificate is not trusted"),
		errors.New("x509: “db” certificate is not standards compliant"),
	} {
		assert.Equal(t, wrongTLS, meaningOf(fmt.Errorf("tls error: %w", cause)), cause)
	}

	interrupted := fmt.Errorf("failed to connect to `user=app database=certificates`: tls error: %w", io.EOF)
	assert.Equal(t, servererr.Outage, meaningOf(interrupted).Kind)
}

func TestMeaningOfAFailedStatement(t *testing.T) {
	for want, codes := range map[servererr.Kind]string{
		servererr.Contention:    "40001 40P01 55P03 23505",
		servererr.Outage:        "08006 08007 40003 53200 57014 57P01 58030 XX000 ZZ999",
		servererr.Either:        "25006 53100 54000",
		servererr.Configuration: "42P01 42501 42703 22001 2200H 23502 23514 27000 2F005 44000 55000 P0001 XX002",
	} {
		for code := range strings.FieldsSeq(codes) {
			reported := &pgconn.PgError{Code: code, SeverityUnlocalized: "ERROR"}
			assert.Equal(t, want, meaningOf(reported).Kind, code)
			err := new(pool).classify(t.Context(), "acquire", true, reported)
			assert.Equal(t, want == servererr.Configuration, errors.Is(err, store.ErrMisconfigured), code)
			assert.Equal(t, code == "08006" || code == "08007" || code == "40003", errors.Is(err, store.ErrUnclear), code)
		}
	}
}

func TestOnlyAMissingPrivilegeIsADenial(t *testing.T) {
	hidden := &pgconn.PgError{Code: "42501"}
	assert.Same(t, hidden, denialIn(fmt.Errorf("with a remedy: %w", hidden)))
	assert.NoError(t, denialIn(&pgconn.PgError{Code: "55P03"}))
}
