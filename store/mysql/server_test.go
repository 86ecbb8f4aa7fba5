package mysql_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/dial"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// These tests change their servers, so each starts its own.

func TestDefaultsOfTheServerChangeNothing(t *testing.T) {
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t))
	h.ask(`SET GLOBAL autocommit = 0, GLOBAL completion_type = 'RELEASE', GLOBAL sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', GLOBAL sql_safe_updates = 1,
		GLOBAL sql_select_limit = 1, GLOBAL group_concat_max_len = 4, GLOBAL time_zone = '+09:00', GLOBAL auto_increment_increment = 7;
		SET GLOBAL TRANSACTION ISOLATION LEVEL SERIALIZABLE`)
	s := h.openAt(h.url()+"&clientFoundRows=true&parseTime=true&loc=Asia%2FTokyo&charset=latin1&multiStatements=false", mysql.Config{})
	require.Empty(t, s.Advice())
	require.NoError(t, s.EnsureSchema(t.Context()))
	a, first := h.grant(s, "🔒")
	b, _ := h.grant(s, "🔑")
	require.WithinDuration(t, time.Now(), first.Acquired, time.Hour)
	_, err := s.Acquire(t.Context(), claim("🔒"))
	require.ErrorIs(t, err, store.ErrHeld)
	var listed int
	for _, err := range s.List(t.Context(), "") {
		require.NoError(t, err)
		listed++
	}
	require.Equal(t, 2, listed)
	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{a, b})))
	require.NoError(t, one(s.Release(t.Context(), []store.Claim{a, b})))
	require.Equal(t, "0", h.ask("SELECT COUNT(*) FROM leasehold_leases"))

	t.Log("a server that becomes read-only is refused, even to a user who may write")
	held, _ := h.grant(s, "job")
	h.ask("SET GLOBAL read_only = ON")
	_, acquired := s.Acquire(t.Context(), claim("other"))
	_, read := s.Get(t.Context(), "job")
	for _, err := range []error{acquired, read, one(s.Renew(t.Context(), []store.Claim{held})), s.EnsureSchema(t.Context())} {
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.NotErrorIs(t, err, store.ErrUnclear)
		require.ErrorContains(t, err, "the server is read-only")
	}
	require.True(t, finding(t, s, "connection").Problem)
	reader := h.openAt(h.url()+"&allow-replica=true", mysql.Config{})
	require.Empty(t, reader.Advice())
	row, err := reader.Get(t.Context(), "job")
	require.NoError(t, err)
	require.Equal(t, held.Owner, row.Owner)
	_, err = reader.Acquire(t.Context(), claim("other"))
	require.ErrorContains(t, err, "the server is read-only")

	t.Log("a replica does not respond to a poll, although that only reads")
	poll := claim("job")
	poll.Waits = true
	poll.Waited = time.Second
	_, err = reader.Acquire(t.Context(), poll)
	require.ErrorContains(t, err, "the server is read-only")

	h.ask("SET GLOBAL read_only = OFF")
	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{held})))

	t.Log("a login that the server ends is a wrong configuration")
	_, address := h.user("")
	h.ask("SET GLOBAL init_connect = 'DO missing()'")
	_, err = h.openAt(address, mysql.Config{}).Acquire(t.Context(), claim("other"))
	require.ErrorIs(t, err, store.ErrMisconfigured)
	require.ErrorContains(t, err, "correct it")
	h.ask("SET GLOBAL init_connect = ''")

	t.Log("doctor reports what can lose commits")
	require.Equal(t, "innodb_flush_log_at_trx_commit is 2, sync_binlog is 0", finding(t, s, "durability").Found)
	h.ask("SET GLOBAL innodb_flush_log_at_trx_commit = 1, GLOBAL sync_binlog = 1, GLOBAL binlog_format = 'STATEMENT', GLOBAL max_allowed_packet = 1048576")
	s = h.open()
	require.Empty(t, finding(t, s, "durability").Remedy)
	weak := mysqltest.Shared(t)
	_, err = weak.Ask(t.Context(), "CREATE DATABASE "+h.database)
	require.NoError(t, err)
	withReplicas := h.openAt(h.url(), mysql.Config{Replicas: []string{h.url(), mysqltest.URL(weak.Address(), h.database)}})
	require.NoError(t, h.openAt(mysqltest.URL(weak.Address(), h.database), mysql.Config{}).EnsureSchema(t.Context()))
	var weakNodes []string
	for _, f := range withReplicas.Diagnose(t.Context()) {
		if strings.Contains(f.Remedy, "innodb_flush_log_at_trx_commit = 1") {
			weakNodes = append(weakNodes, f.Check)
		}
	}
	require.Equal(t, []string{"replica " + weak.Address()}, weakNodes)
	require.NotEmpty(t, finding(t, s, "requests").Remedy)
	require.True(t, finding(t, s, "binary log").Problem)
	_, err = s.Acquire(t.Context(), claim("other"))
	require.ErrorIs(t, err, store.ErrMisconfigured)
	require.ErrorContains(t, err, "binlog_format")
}

func TestTokensGrowAfterACrashAndAFailover(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t))
	replica := h.server.Replica(t, "")
	var last uint64
	grows := func(server *mysqltest.Server, clock, when string) {
		s := h.closing(mysql.OpenRewriting(mysqltest.URL(server.Address(), h.database), mysql.Config{}, func(text string) string {
			return "SET timestamp = DEFAULT; SET timestamp = UNIX_TIMESTAMP() " + clock + ";" + text
		}))
		_, lease := h.grant(s, when)
		require.Greater(t, lease.Token, last, when)
		last = lease.Token
	}
	grows(h.server, "", "at first")
	h.ask("TRUNCATE leasehold_leases_tokens")
	grows(h.server, "+ 1", "without the counter")
	grows(h.server, "- 3600", "with the clock set back")

	require.Contains(t, finding(t, h.open(), "replicas").Found, "another server replicates this one")
	require.NoError(t, replica.CatchUp(t.Context(), h.server))
	onReplica := &home{t, replica, h.database}
	onReplica.ask("SET GLOBAL read_only = OFF")
	require.Contains(t, finding(t, onReplica.open(), "role").Remedy, "set read_only")

	require.NoError(t, replica.Promote(t.Context()))
	before := last
	require.NoError(t, h.server.Kill())
	require.NoError(t, h.server.Up())
	grows(h.server, "- 3600", "after a crash")
	lost := last
	last = before
	grows(replica, "- 3600", "after a failover")
	last = lost
	grows(replica, "+ 2", "after a failover that lost a grant")
}

func TestServerThatIsNotSafeIsRefusedAtTheLogin(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	options, want := []string{"--version=8.0.11-TiDB-v8.5.0"}, "it is TiDB"
	class := store.ErrMisconfigured
	if !mysqltest.MariaDB() { // a member that runs without its group would grant locks of its own
		options, want, class = []string{"--plugin-load-add=group_replication.so", "--group-replication-start-on-boot=OFF",
			"--group-replication-single-primary-mode=OFF", "--group-replication-group-name=8a94f357-aab4-11df-86ab-c80aa9429562"}, "majority", store.ErrUnavailable
	}
	server := mysqltest.Start(t, options...)
	_, err := homeOn(t, server).open().Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, class)
	require.ErrorContains(t, err, want)
}

// startWithTLS starts a server that has a certificate. It returns the file of that certificate, and a pool that trusts it.
func startWithTLS(t *testing.T) (h *home, cert string, roots *x509.CertPool) {
	t.Helper()
	web := httptest.NewTLSServer(nil) // for its certificate, which is valid for 127.0.0.1
	web.Close()
	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	dir := t.TempDir()
	write := func(name, kind string, der []byte) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return path
	}
	cert = write("cert.pem", "CERTIFICATE", web.Certificate().Raw)
	h = homeOn(t, mysqltest.Start(t, "--ssl-cert="+cert, "--ssl-key="+write("key.pem", "PRIVATE KEY", key)))

	roots = x509.NewCertPool()
	roots.AddCert(web.Certificate())
	return h, cert, roots
}

func TestEncryptionIsAsTheAddressSays(t *testing.T) {
	t.Parallel()
	h, cert, roots := startWithTLS(t)
	require.NoError(t, driver.RegisterTLSConfig("Own", &tls.Config{RootCAs: roots}))
	driver.RegisterDialContext("tunnel", func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", h.server.Address())
	})
	direct, ca := fmt.Sprintf("mysql://admin@%s/%s?", h.server.Address(), h.database), "&ssl-ca="+url.QueryEscape(cert)
	otherName := "admin@tunnel(db.invalid:3306)/" + h.database + "?"
	const encrypted, failed = "requests are encrypted", "the encrypted connection failed"
	for address, want := range map[string]string{
		direct:                                  encrypted,
		direct + "ssl-mode=DISABLED":            "the connection stays on this machine",
		direct + "sslMode=VERIFY_IDENTITY" + ca: encrypted,
		direct + "tls=Own":                      encrypted,
		direct + "tls=true":                     failed,
		direct + "verifyServerCertificate=true": failed,
		otherName + "tls=false":                 "requests are not encrypted",
		otherName + "useSSL=true":               encrypted + ", but the server's certificate is not checked",
		otherName + "ssl-mode=VERIFY_CA" + ca:   encrypted,
		otherName + "tls=true" + ca:             failed,
		otherName + "tls=Own":                   failed,
		"mysql://admin@/" + h.database + "?tls=false&socket=" + h.server.Socket(): "the connection stays on this machine",
	} {
		s := h.openAt(address, mysql.Config{})
		if want != failed {
			require.Equal(t, want, finding(t, s, "encryption").Found, address)
			require.Empty(t, s.Advice(), address)
			continue
		}
		err := s.EnsureSchema(t.Context())
		require.ErrorIs(t, err, store.ErrMisconfigured, address)
		require.ErrorContains(t, err, failed, address)
	}

	if mysqltest.MariaDB() { // MySQL generates its own certificate
		plain := homeOn(t, mysqltest.Start(t, "--skip-ssl"))
		require.ErrorContains(t, plain.openAt(strings.Replace(plain.url(), "DISABLED", "REQUIRED", 1), mysql.Config{}).EnsureSchema(t.Context()), failed)
	}
}

func TestServerEndsAnUnusedSessionWithinMinutes(t *testing.T) {
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t))
	for global, want := range map[string]time.Duration{"DEFAULT": 5 * time.Minute, "240": 4 * time.Minute} {
		require.Greater(t, want, dial.MaxIdle+limits.Silence, "the pool must ping its session in time")
		h.ask("SET GLOBAL wait_timeout = " + global)
		s := h.openAt(h.url(), mysql.Config{MaxConns: 1})
		check := func(when string) {
			timeout, err := s.WaitTimeout(t.Context())
			require.NoError(t, err)
			require.Equal(t, want, timeout, when)
		}

		check("after the login")
		h.grant(s, global)
		check("after a write")
	}
}
