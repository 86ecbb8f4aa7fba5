package mysql_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"net/url"
	"os"
	"regexp"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/store/mysql"
)

var tlsSetting = regexp.MustCompile(`\b(tls|ssl-mode)=\w+`)

// This test takes a setting from the printed advice, and applies it to the application's own pool.
func TestAdviceOnTLSLetsTheApplicationWrite(t *testing.T) {
	t.Parallel()
	h, cert, roots := startWithTLS(t)
	h.ask("CREATE TABLE payments (id int)")
	dsn := mysqltest.DSN(h.server.Address(), h.database)

	// A diagnosis gives no advice on TLS for a server on this machine.
	driver.RegisterDialContext("faraway", func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", h.server.Address())
	})
	diagnosis := finding(t, h.openAt("admin@faraway(db.invalid:3306)/"+h.database, mysql.Config{}), "encryption")

	_, misspelled := mysql.Open(dsn+"?ssl=please", mysql.Config{})
	require.Error(t, misspelled)

	// MariaDB 10.11 refuses an unencrypted login as it does a wrong password, so a trigger raises the error of other servers.
	h.ask("CREATE TRIGGER insecure BEFORE INSERT ON leasehold_leases FOR EACH ROW SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 3159")
	_, refusal := h.open().Acquire(t.Context(), claim("job"))
	require.Error(t, refusal)
	h.ask("DROP TRIGGER insecure; SET GLOBAL require_secure_transport = ON")

	texts := map[string]string{
		"the diagnosis":                  diagnosis.Remedy,
		"the error for a wrong spelling": misspelled.Error(),
		"the server's refusal":           refusal.Error(),
	}
	for _, path := range []string{"../../docs/mysql.md", "doc.go", "store.go", "example_test.go"} {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		texts[path] = string(text)
	}

	for source, text := range texts {
		t.Run(source, func(t *testing.T) {
			settings := tlsSetting.FindAllString(text, -1)
			require.NotEmpty(t, settings, text)
			for _, setting := range settings {
				// The test cannot add its certificate to the system's, so it tells both pools about it in another way.
				s, err := mysql.Open(dsn+"?"+setting+"&ssl-ca="+url.QueryEscape(cert), mysql.Config{})
				require.NoError(t, err, setting)
				require.NoError(t, errors.Join(s.EnsureSchema(t.Context()), s.Close()), setting)

				login, err := driver.ParseDSN(dsn + "?" + setting)
				require.NoError(t, err, setting)
				if login.TLS != nil {
					login.TLS.RootCAs = roots
				}
				connector, err := driver.NewConnector(login)
				require.NoError(t, err, setting)
				db := sql.OpenDB(connector)
				_, err = db.ExecContext(t.Context(), "INSERT INTO payments VALUES (1)")
				require.NoError(t, errors.Join(err, db.Close()), setting)
			}
		})
	}
}
