package drivers

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/microsoft/go-mssqldb/msdsn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

func TestAsURLLeadsToTheSameDatabase(t *testing.T) {
	destination := func(address string) []any {
		c, err := msdsn.Parse(address)
		require.NoError(t, err)
		return []any{c.Host, c.Port, c.Instance, c.Database, c.User, c.Password, c.Encryption, c.ReadOnlyIntent, c.Parameters["fedauth"]}
	}
	for _, address := range []string{
		`Server=tcp:db,1433;Initial Catalog=my orders;User ID=CORP\app;Password="a;b&c@/ %";Encrypt=True;Pooling=true;`,
		`Data Source=.\SQLEXPRESS;Database=orders`,
		"Database=orders;\nApplication Intent=ReadOnly;\nAddress=(local)",
		"Server=::1,1433;Authentication=Sql Password",
		"odbc:server=db;password={a;b}",
	} {
		u, err := SQLServer.ParseURL(AsURL(address))
		require.NoError(t, err, address)
		assert.Equal(t, destination(address), destination(u.String()))
	}
	for _, other := range []string{"host=db dbname=orders", "sqlite:a;server=b", "app:a;server=b@tcp(db)/orders", "job"} {
		assert.Equal(t, other, AsURL(other))
	}
}

// mockEntra stands in for Microsoft Entra ID. It is also the credential's transport, which sends nothing elsewhere.
type mockEntra struct{ *httptest.Server }

func (m mockEntra) Do(r *http.Request) (*http.Response, error) {
	if r.URL.Host != m.Listener.Addr().String() {
		return nil, fmt.Errorf("%s is not the mock", r.URL.Host)
	}
	return m.Client().Do(r)
}

func TestEntraThatIsDownIsAnOutage(t *testing.T) {
	const noResponse = 0
	t.Setenv("AZURE_REGIONAL_AUTHORITY_NAME", "") // the detection of a region would bypass the transport
	t.Setenv("MSAL_FORCE_REGION", "")
	config, err := msdsn.Parse(simtest.Run(t, mssqlsim.Options{}).DSN())
	require.NoError(t, err)
	for status, want := range map[int]error{
		noResponse: store.ErrUnavailable, http.StatusServiceUnavailable: store.ErrUnavailable, http.StatusUnauthorized: store.ErrMisconfigured,
	} {
		entra := mockEntra{httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case status == noResponse:
				panic(http.ErrAbortHandler)
			case r.Method == http.MethodGet:
				const endpoints = `{"authorization_endpoint":"URL/authorize","token_endpoint":"URL/token","issuer":"URL/v2.0"}`
				_, _ = io.WriteString(w, strings.ReplaceAll(endpoints, "URL", "https://"+r.Host+"/tenant"))
			default:
				http.Error(w, `{"error_description":"AADSTS0"}`, status)
			}
		}))}
		t.Cleanup(entra.Close)
		options := azidentity.ClientSecretCredentialOptions{DisableInstanceDiscovery: true}
		options.Cloud.ActiveDirectoryAuthorityHost, options.Transport, options.Retry.MaxRetries = entra.URL, entra, -1
		credential, err := azidentity.NewClientSecretCredential("tenant", "client", "secret", &options)
		require.NoError(t, err)
		connector, err := mssqldb.NewSecurityTokenConnector(config, func(ctx context.Context) (string, error) {
			token, err := credential.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{"database/.default"}})
			return token.Token, err
		})
		require.NoError(t, err)
		st, err := mssql.OpenConnector(connector, mssql.Config{})
		require.NoError(t, err)
		_, err = st.Get(t.Context(), "job")
		assert.ErrorIs(t, err, want, status)
		assert.ErrorContains(t, err, entra.URL)
		require.NoError(t, st.Close())
	}
}
