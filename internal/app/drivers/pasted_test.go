package drivers

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/microsoft/go-mssqldb/azuread"
	"github.com/microsoft/go-mssqldb/msdsn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// firstError returns the error of the first call on a store.
func firstError(t *testing.T, address string) error {
	t.Helper()
	st, err := Open(address, Config{})
	require.NoError(t, err)
	defer st.Close()

	_, err = st.Get(t.Context(), "job")
	return err
}

func TestLoginsOfPastedStrings(t *testing.T) {
	sim := simtest.Run(t, mssqlsim.Options{})
	sim.Node.AddOwner("app", "S3cret")
	sim.Node.AddOwner("braced", "{S3cret}")
	c, err := msdsn.Parse(sim.DSN())
	require.NoError(t, err)
	server := fmt.Sprintf("Server=%s,%d;Database=%s;Encrypt=disable;", c.Host, c.Port, c.Database)

	st, err := Open(server+"UID=app;PWD=S3cret", Config{})
	require.NoError(t, err)
	defer st.Close()
	require.NoError(t, st.(Server).EnsureSchema(t.Context()))

	for _, method := range []string{"SqlPassword", " sqlpassword ", "SQL PASSWORD", `"SqlPassword"`, "'Sql Password'"} {
		address := server + "Authentication=" + method + ";UID=app;PWD=S3cret"
		assert.ErrorIs(t, firstError(t, address), store.ErrNotFound, method)
		assert.ErrorIs(t, firstError(t, AsURL(address)), store.ErrNotFound, method)

		withConnector, err := mssql.Open(address, mssql.Config{Connector: azuread.NewConnector})
		require.NoError(t, err, method)
		require.NoError(t, withConnector.Close())
	}

	err = firstError(t, server+"UID=app;PWD={S3cret}")
	require.ErrorIs(t, err, store.ErrMisconfigured)
	assert.ErrorContains(t, err, "braces")
	assert.NotContains(t, err.Error(), "S3cret")
	assert.ErrorContains(t, firstError(t, server+"UID=app;PWD={S3;cret}"), "braces")
	assert.ErrorContains(t, firstError(t, server+"UID=app;PWD='S3cret'"), "single quotes")
	for _, address := range []string{
		server + "UID=app;PWD=wrong",
		server + `UID=app;PWD="{S3cret}"`,
		server + "UID=braced;PWD={S3cret};Database=missing",
		fmt.Sprintf("odbc:server=%s;port=%d;encrypt=disable;user id=app;password={{S3cret}", c.Host, c.Port),
		AsURL(server + "UID=app;PWD={S3cret}"),
	} {
		assert.NotRegexp(t, "quotes|Npgsql|expired;", firstError(t, address).Error(), address)
	}
	assert.ErrorIs(t, firstError(t, server+"UID=braced;PWD={S3cret}"), store.ErrNotFound)
}

func TestNpgsqlStringIsExplained(t *testing.T) {
	u, err := url.Parse(pgtest.Shared(t))
	require.NoError(t, err)
	address := fmt.Sprintf("Server=%s;Port=%s;Database=orders;User Id=app;Password=S3cret", u.Hostname(), u.Port())

	err = firstError(t, address)
	assert.ErrorIs(t, err, store.ErrUnavailable)
	assert.Regexp(t, "SQL Server.*Npgsql.*postgres://", err)
	assert.ErrorAs(t, err, new(*servererr.AdviceError), "the CLI shows no other hints")
	assert.NotRegexp(t, "Npgsql", firstError(t, AsURL(address)), "a URL says which server it means")
}
