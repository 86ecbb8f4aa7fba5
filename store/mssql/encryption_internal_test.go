package mssql

import (
	"os"
	"testing"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/microsoft/go-mssqldb/msdsn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/secret"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/dial"
)

// useCertificate changes to a directory with the file ca.pem. The driver examines its content only when it connects.
func useCertificate(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("ca.pem", []byte("-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n"), 0o600))
}

func TestEncryptionIsTheDefaultExceptOnALoopbackHost(t *testing.T) {
	useCertificate(t)
	type protection struct{ encrypted, verified bool }
	for want, texts := range map[protection][]string{
		{encrypted: true, verified: true}: {
			"sqlserver://db",
			"sqlserver://db/SQLEXPRESS?database=orders",
			"sqlserver://192.0.2.1:1433",
			"sqlserver://[2001:db8::1]:1433",
			"sqlserver://localhost.example.com",
			"sqlserver://127.0.0.1.example.com",
			"sqlserver://db?fedauth=ActiveDirectoryDefault",
			"sqlserver://db?sslmode=disable",
			"Data Source=tcp:db, 1433;",
			`Server=db;Password=lone"quote`,
			`Server=db;Password="a;encrypt=disable"`,
			"odbc:server=db;password={a}",
			"sqlserver://localhost?certificate=ca.pem",
			"sqlserver://localhost?serverCertificate=ca.pem",
			"Server=localhost;Host Name In Certificate=db",
			"sqlserver://localhost?encrypt=strict",
		},
		{encrypted: true}: {
			"sqlserver://db?TrustServerCertificate=true",
			"Server=db;Trust Server Certificate=yes",
			"Server=localhost;Failover Partner=db;TrustServerCertificate=True",
		},
		{verified: true}: {"sqlserver://db?Encrypt=false", "odbc:server=db;ENCRYPT=optional"},
		{}: {
			"sqlserver://db?encrypt=disable",
			"sqlserver://LocalHost/SQLEXPRESS",
			"sqlserver://127.8.0.1:1433",
			"sqlserver://[::1]",
			"sqlserver://[::ffff:127.0.0.1]:1433",
			`Server=.\SQLEXPRESS`,
			"Server=(local)",
			"Server=tcp:::1,1433",
			"odbc:server=localhost;failoverpartner=127.0.0.2",
		},
	} {
		for _, text := range texts {
			// Config.Connector gets the same string as the driver, and shows what a login with Entra ID would use.
			var used msdsn.Config
			s, err := Open(text, Config{Connector: func(text string) (_ *mssqldb.Connector, err error) {
				used, err = msdsn.Parse(text)
				return mssqldb.NewConnectorConfig(used), err
			}})
			require.NoError(t, err, text)
			require.NoError(t, s.Close())

			got := protection{(&address{config: used}).encrypted(), dial.Verifies(used.TLSConfig)}
			assert.Equal(t, want, got, text)
		}
	}
}

func TestFailoverPartnerNeedsANameForItsCertificate(t *testing.T) {
	useCertificate(t)
	for text, refused := range map[string]bool{
		"Server=a;Failover Partner=b":                        true,
		"Server=a;Failover Partner=b;Encrypt=True":           true,
		"Server=a;Failover Partner=b;Encrypt=False":          true,
		"Server=a;Failover Partner=b;HostNameInCertificate=": true,
		"Server=localhost;Failover Partner=b":                true,
		"sqlserver://a?failoverpartner=b&encrypt=strict":     true,
		"odbc:server=a;failoverpartner=b;certificate=ca.pem": true,

		"Server=a;Failover Partner=b;HostNameInCertificate=both":               false,
		"Server=a;Failover Partner=b;Encrypt=True;TrustServerCertificate=True": false,
		"Server=a;Failover Partner=b;ServerCertificate=ca.pem":                 false,
		"Server=a;Failover Partner=b;Encrypt=disable":                          false,
		"Server=a;Failover Partner=A;FailoverPort=1434":                        false,
		"Server=a;Failover Partner=":                                           false,
	} {
		at, message := said(t, text)
		assert.Equal(t, refused, at == nil, text)
		if refused {
			assert.Contains(t, message, "hostNameInCertificate", text)
		} else {
			assert.Empty(t, message, text)
		}
	}
}

func TestReplicaOnALoopbackHostDoesNotGetAProtectedPassword(t *testing.T) {
	shared := secret.Fixed("S3cret")
	for _, test := range []struct {
		primary, replica string
		password         secret.Source
		refused          bool
	}{
		{"Server=db", "Server=localhost", shared, true},
		{"Server=db;Encrypt=False", "Server=localhost", shared, true},
		{"Server=db;TrustServerCertificate=True", "Server=localhost", shared, true},
		{"Server=db;Pwd=S3cret", "Server=localhost;Pwd=S3cret", nil, true},

		{"Server=db", "Server=other", shared, false},
		{"Server=db", "Server=localhost;Encrypt=True", shared, false},
		{"Server=db", "Server=localhost;Encrypt=disable", shared, false},
		{"Server=db", "Server=localhost;Pwd=own", shared, false},
		{"Server=db", "Server=localhost", nil, false},
		{"Server=db;Encrypt=disable", "Server=localhost", shared, false},
		{"Server=localhost", "Server=localhost,1434", shared, false},
	} {
		s, err := Open(test.primary, Config{Replicas: []string{test.replica}, Password: test.password})
		if test.refused {
			assert.ErrorIs(t, err, store.ErrInvalid, "%+v", test)
			assert.ErrorContains(t, err, "encrypt=true", "%+v", test)
			continue
		}
		require.NoError(t, err, "%+v", test)
		require.NoError(t, s.Close())
	}
}
