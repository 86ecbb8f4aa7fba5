package mssql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/microsoft/go-mssqldb/msdsn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/store"
)

// addresses lists connection strings with their expected destinations. A string without a destination must be rejected.
// The field says holds part of the expected error or warning.
var addresses = []struct{ text, to, says string }{
	{"sqlserver://app:S3cret@db:1433?database=orders", "app@db:1433/orders", ""},
	{"sqlserver://app@db", "app@db/", ""},
	{"sqlserver://app@db:1433/?Database=orders&Encrypt=true", "app@db:1433/orders", ""},
	{"sqlserver://app@db/SQLEXPRESS?database=orders", `app@db\SQLEXPRESS/orders`, ""},
	{"sqlserver://[::1]:1433?database=my+orders", "@[::1]:1433/my orders", ""},
	{"sqlserver://CORP%5Capp:S3cret@db?database=orders", `CORP\app@db/orders`, ""},
	{"sqlserver://app@tenant:S3cret@x;y@db?database=orders", "app@tenant@db/orders", ""},
	{"sqlserver://db:1433?user id=app@tenant&password=S3cret", "app@tenant@db:1433/", ""},
	{"sqlserver://db?port=14330&database=orders&", "@db:14330/orders", ""},
	{"sqlserver://db?database=orders&app+name=a%3Bdatabase%3Db", "@db/orders", ""},
	{"sqlserver://db?database=orders\n", "@db/orders", ""},
	{"\ufeff sqlserver://db?database=orders\r\n", "@db/orders", ""},
	{"Server=tcp:db,1433;Initial Catalog=orders;User ID=app;Password=S3cret;Encrypt=True;", "app@db:1433/orders", ""},
	{`Data Source=db\SQLEXPRESS,1433;Uid=app;Pwd="S3cret;database=x"`, "app@db:1433/", ""},
	{"server=db;\n database=orders;\r\n", "@db/orders", ""},
	{"server=.;database=orders", "@localhost/orders", ""},
	{"odbc:server=db;database=orders;password={S3cret;x}", "@db/orders", ""},

	// Strings for ADO.NET.
	{"Server=db;Persist Security Info=False;Password=S3cret;MultipleActiveResultSets=True;Max Pool Size=9;Enlist=false", "@db/", ""},
	{"Server=db, 1433;Integrated Security=False", "@db:1433/", ""},
	{"Server=db;User ID=app;Trusted_Connection=True", "app@db/", "ignores Integrated Security"},
	{"Server=db;App Name='shop'", "@db/", `single quotes as a part of the parameter "app name"`},
	{`Server=db;App Name="'shop'"`, "@db/", ""},
	{"sqlserver://db?app+name='shop'", "@db/", ""},
	{"Server=db;Password='S3cret'", "@db/", ""},
	{"Server=db;Password='a;S3cret'", "@db/", "special characters"},
	{`Server=db;Password="'S3cret'"`, "@db/", ""},
	{"Server=db;Password=S3cret's", "@db/", ""},
	{"Server=db;PWD={S3cret}", "@db/", ""},
	{"Server=db;PWD={S3cret", "@db/", ""},
	{"Server=db;PWD={a;S3cret}", "@db/", "special characters"},
	{`Server=db;PWD="{S3cret}"`, "@db/", ""},
	{"Server=db;Authentication=SqlPassword", "@db/", ""},
	{"Server=db;Authentication='sql password'", "@db/", ""},
	{"sqlserver://db?FedAuth=Sql+Password", "@db/", ""},
	{"odbc:server=db;fedauth=SqlPassword;", "@db/", ""},
	{"Server=db;Authentication=SqlPasswords", "", "azuread"},
	{"Server=db;Failover Partner=other,1433;Encrypt=disable", "@db/", "failoverport=PORT"},
	{`Server=db;Failover Partner=other\SQL;Encrypt=disable`, "@db/", "failoverport=PORT"},

	// Parts without an effect.
	{"sqlserver://db:1433/orders?database=orders", "@db:1433/orders", "the path is not used"},
	{"sqlserver://db?database=orders&databaseName=orders", "@db/orders", `"databasename" is not used`},
	{"sqlserver://db?database=", "@db/", "default database"},
	{"sqlserver://db?database=orders&loginTimeout=30", "@db/orders", `"logintimeout" is not used`},
	{"sqlserver://app:S3cret@db?color=red", "app@db/", `"color" is not used`},
	{"sqlserver://db?connection_timeout=5", "@db/", `spell it "connection timeout"`},
	{"sqlserver://db?database=orders&driver=ODBC+Driver+18", "@db/orders", `"driver"`},
	{"sqlserver://db?database=orders&schema=DBO", "@db/orders", `"schema" is not used`},
	{"sqlserver://db?uid=app&pwd=S3cret", "@db/", "write user id=NAME"},
	{"sqlserver://db?sslmode=disable", "@db/", `"sslmode" is not used`},
	{"sqlserver://db?ssl=true", "@db/", `"ssl" is not used`},
	{"sqlserver://db?encrypt=strict&ssl=true", "@db/", `"ssl" is not used`},
	{"sqlserver://db?portNumber=1433", "@db/", `"portnumber" is not used`},
	{"sqlserver://db?database=orders&app+name=a;b", "@db/orders", `"app name" has a ;`},
	{"sqlserver://db?database=orders&app+name=100%", "@db/orders", "%25"},
	{"sqlserver://db?database=orders&app+name=C#", "@db/orders", "%23"},
	{"sqlserver://db?tlsmin=TLS1.2", "@db/", "tlsmin=1.2"},
	{"sqlserver://db?encrypt=disable&certificate=ca.pem", "@db/", `"certificate" is not used`},
	{"sqlserver://db?applicationintent=read-only", "@db/", "ReadOnly"},
	{"sqlserver://db?password=a&S3cret=b", "@db/", "after the password"},
	{"Server=db;Password=a;S3cret;Encrypt=False", "@db/", "after the password"},
	{"Server=db;Password=S3cret;Database=orders;Color=red", "@db/orders", `"color"`},
	{"Driver={ODBC Driver 18 for SQL Server};Server=db;Database=orders", "@db/orders", `"driver"`},

	// The driver would go elsewhere.
	{"sqlserver://app:S3cret@db:1433/orders", "", "path beside a port"},
	{"sqlserver://db/orders?port=1433", "", "path beside a port"},
	{"sqlserver://db?databaseName=orders", "", `"databasename": remove it, and write database=NAME`},
	{"sqlserver://db?Initial+Catalog=orders", "", `"initial catalog"`},
	{"sqlserver://db?database=orders&schema=tenant", "", "--schema"},
	{"sqlserver://db?dbname=orders", "", `"dbname"`},
	{"sqlserver://db?database=app&db=orders", "", `"db"`},
	{"sqlserver://db?databse=orders", "", `"databse"`},
	{"sqlserver://db?encrypt=true& database=orders", "", `spell it "database"`},
	{"sqlserver://db??database=orders", "", `spell it "database"`},
	{"sqlserver://db?orders", "", "no = and no value"},
	{"sqlserver://db?log=1&database:orders", "", "database"},
	{"sqlserver://db?database%3Dorders", "", "no = and no value"},
	{"sqlserver://db?instanceName=SQLEXPRESS", "", "HOST/INSTANCE"},
	{"sqlserver://db?portNumber=14330", "", "HOST:PORT"},
	{"sqlserver://db?host=other", "", `"host"`},
	{"sqlserver://db?odbc_connect=PWD%3DS3cret", "", `"odbc_connect"`},
	{"sqlserver://db?database=orders;encrypt=true", "", "separate parameters with &"},
	{"sqlserver://db?database=orders;", "", "separate parameters with &"},
	{"sqlserver://db?log=1&amp;database=orders", "", "separate parameters with &"},
	{"sqlserver://db?app+name=x;databaseName=orders", "", "separate parameters with &"},
	{"sqlserver://db?app+name=x?database=orders", "", "separate parameters with &"},
	{"sqlserver://db?database=100%", "", "%25"},
	{"sqlserver://db?app+name=C#&database=orders", "", "%23"},
	{"sqlserver://db#?database=orders", "", "%23"},
	{"sqlserver://db?database=a&Database=b", "", "repeats"},
	{"server=db;databaseName=orders", "", `"databasename"`},
	{"server=db;AttachDbFilename=orders.mdf", "", `"attachdbfilename"`},
	{"\ufeffdatabase=orders;server=db", "", "byte order mark"},
	{`server=db;app name=5";database=orders`, "", "separate parameters with ;"},
	{"server=db database=orders password=S3cret", "", "separate parameters with ;"},
	{"odbc:server=db;Initial Catalog=orders", "", `"initial catalog"`},
	{"database=orders", "", "names no server"},

	// A shell or systemd has cut the string at a space.
	{"Server=db;Initial", "", "cut it at a space"},
	{"Server=db;Database=orders;Server", "", "cut it at a space"},
	{"Server=db;Password=a;S3cret\r\n", "", "cut it at a space"},
	{"odbc:server=db;user", "", "cut it at a space"},
	{"Server=db;Database=orders; ", "@db/orders", ""},
	{"Server=db;Application Name=", "@db/", ""},
	{`Server=db;Password="a;S3cret" `, "@db/", ""},

	// The encryption would be lost.
	{"sqlserver://localhost?sslmode=require", "", "encrypt=true"},
	{"sqlserver://localhost?ssl=true", "", "encrypt=true"},
	{"sqlserver://localhost?encrpyt=true", "", "encrypt=true"},
	{"server=localhost;Use Encryption for Data=true", "", "encrypt=true"},

	// Other forms, and mistakes.
	{"jdbc:sqlserver://db:1433;databaseName=orders;password=S3cret", "", "JDBC"},
	{"sqlserver://db:1433;database=orders;password=S3cret", "", "must follow a ?"},
	{"sqlserver://db:1433;database=orders;password=a@S3cret", "", "must follow a ?"},
	{"mssql+pyodbc://app:S3cret@db/orders", "", "SQLAlchemy"},
	{"mssql://app:S3cret@db/orders", "", "wrong scheme"},
	{"SqlServer://app:S3cret@db", "", "capital"},
	{`"sqlserver://app:S3cret@db"`, "", "quotes"},
	{"DATABASE_URL=sqlserver://app:S3cret@db", "", "name of a variable"},
	{"${DATABASE_URL}", "", "not its value"},
	{"sqlserver://${HOST}?database=orders", "", "placeholder"},
	{`sqlserver://app@db\SQLEXPRESS`, "", "HOST/INSTANCE"},
	{"sqlserver://app@db%5CSQLEXPRESS", "", "HOST/INSTANCE"},
	{"sqlserver://app@tcp:db,1433", "", "without tcp: or a comma"},
	{"server=db:1433", "", "port=PORT"},
	{`sqlserver://CORP\app:S3cret@db`, "", "%5C"},
	{"sqlserver://app:1/S3cret@db", "", "@ after the host"},
	{"sqlserver://app:1?S3cret=x@db", "", "@ after the host"},
	{"sqlserver://app:1#S3cret@db", "", "%23"},
	{"sqlserver://app:S3cret", "", "@HOST is missing"},
	{"sqlserver://db?password=a&S3cret", "", "%26"},
	{"sqlserver://db\n?database=orders", "", "line end"},
	{"sqlserver://db?encrypt=S3cret", "", "invalid encrypt"},
	{"sqlserver://db?encrypt=true&certificate=missing.pem", "", "missing.pem"},
}

func leadsTo(c msdsn.Config) string {
	return fmt.Sprintf("%s@%s/%s", c.User, &address{config: c}, c.Database)
}

// said returns the destination of a string, and all that the store says about it.
func said(t *testing.T, text string) (at *address, message string) {
	t.Helper()
	at, err := parseAddress(text, Config{})
	if err != nil {
		require.ErrorIs(t, err, store.ErrInvalid)
		require.ErrorContains(t, err, dsnSyntax.Form)
		return nil, err.Error()
	}
	return at, at.warnings.Advice()
}

func TestAddressLeadsWhereItSaysOrIsRefused(t *testing.T) {
	t.Parallel()
	for i, want := range addresses {
		t.Run(fmt.Sprint("row ", i+1), func(t *testing.T) {
			at, message := said(t, want.text)
			to := ""
			if at != nil {
				to = leadsTo(at.config)
			}
			assert.Equal(t, want.to, to, "%q: %s", want.text, message)
			assert.Contains(t, message, want.says, "%q", want.text)
			assert.Equal(t, want.says == "", message == "", "%q: %s", want.text, message)
			assert.NotContains(t, strings.ToLower(message), "s3cret", "%q", want.text)
		})
	}
}

func TestReplicasAreCheckedAndEachWarningComesOnce(t *testing.T) {
	t.Parallel()
	_, err := Open("sqlserver://db", Config{Replicas: []string{"sqlserver://a", "sqlserver://b:1433/orders"}})
	require.ErrorContains(t, err, "replica 2: invalid")
	s, err := Open("sqlserver://db?color=red", Config{Replicas: []string{"sqlserver://a?color=red&size=2"}})
	require.NoError(t, err)
	defer s.Close()
	assert.Equal(t, 1, strings.Count(s.Advice(), "color"))
	assert.Equal(t, 1, strings.Count(s.Advice(), "size"))
}

func TestDiagnoseAdvisesAgainstSystemDatabases(t *testing.T) {
	t.Parallel()
	assert.Contains(t, adviseOnDatabase("master"), "database=NAME")
	assert.Empty(t, adviseOnDatabase("orders"))
}

// FuzzAddressIsNeverRedirected compares with the driver alone, which is what other programs use. The CLI passes a URL
// on in the form in which package dsn formats it.
func FuzzAddressIsNeverRedirected(f *testing.F) {
	for _, a := range addresses {
		f.Add(a.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.TrimRight(text, " ") // the server ignores trailing spaces in a name
		at, _ := said(t, text)
		old, err := msdsn.Parse(text)
		if at == nil || err != nil || dsnSyntax.IsURL(text) && text != dsn.Trim(text) {
			return
		}
		forms := []string{at.text}
		if u, err := dsnSyntax.ParseURL(text); err == nil {
			forms = append(forms, u.String())
		}
		for _, form := range forms {
			now, err := msdsn.Parse(form)
			require.NoError(t, err)
			assert.Equal(t, leadsTo(old), leadsTo(now))
			assert.Equal(t, old.Password, now.Password)
			if old.Parameters[msdsn.Encrypt] != "" {
				assert.Equal(t, old.Encryption, now.Encryption)
			}
		}
	})
}

// FuzzPasswordIsNeverShown puts special characters around a password, and does not encode them.
func FuzzPasswordIsNeverShown(f *testing.F) {
	const special = "@/?#%&;=:\\ '\"{}[],.+1\n"
	for _, before := range special {
		f.Add("1"+string(before), "=")
		f.Add("@1"+string(before), string(before))
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		if strings.Trim(before+after, special) != "" {
			return
		}
		for _, form := range []string{
			"sqlserver://app:%s@db:1433?database=orders", "sqlserver://db?password=%s&database=orders",
			"server=db;password=%s;database=orders", "odbc:password=%s;server=db",
		} {
			at, message := said(t, fmt.Sprintf(form, before+"s3cret"+after))
			if at != nil {
				message += leadsTo(at.config) // errors of the network and the server show it
			}
			assert.NotContains(t, message, "s3cret", form)
		}
	})
}
