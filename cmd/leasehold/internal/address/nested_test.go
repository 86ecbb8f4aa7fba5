package address

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/environ"
)

// nest opens the store of each call under the previous one, without connecting. It returns the result of the last call.
func nest(t *testing.T, exported string, calls ...string) (s *Settings, err error) {
	t.Helper()
	env := environ.List{StoreVar + "=" + exported}
	for _, call := range calls {
		require.NoError(t, err, "an outer call has failed")
		flags := new(pflag.FlagSet)
		s = New(flags, env, func(string, ...any) {})
		require.NoError(t, flags.Parse(strings.Fields(call)))

		var st Store
		st, err = s.Open(t.Context(), Existing)
		if err == nil {
			require.NoError(t, st.Close())
			env = s.Environ()
			assert.NotContains(t, strings.Join(env, " "), "S3cret")
		}
	}
	return s, err
}

func clearLibpq(t *testing.T) {
	for _, name := range []string{"PGHOST", "PGPORT", "PGDATABASE", "PGUSER", "PGSERVICE"} {
		t.Setenv(name, "")
	}
}

func TestNestedCallDoesNotChangeItsStore(t *testing.T) {
	clearLibpq(t)
	for _, test := range []struct {
		exported, flag string
		same           bool
	}{
		{"postgres://app:S3cret@db/orders", "postgresql://admin@DB:5432/orders?sslmode=require", true},
		{"postgres://app@a,b:5433/orders", "postgres://app@b:5433,a:5432?dbname=orders", true},
		{"postgres://app@a,b:5433/orders", "postgres://app@/orders?host=a,b&port=5432,5433", true},
		{"postgres://app@%2Frun/orders", "postgres://app@/orders?host=/run", true},
		{"postgres://app@db", "postgres://admin@db/app", true},
		{"mysql://app@db/orders", "mariadb://admin@db:3306/orders?tls=true", true},
		{"Server=tcp:db,1433;Database=orders;Uid=app;Pwd=S3cret", "sqlserver://admin@db?database=orders", true},
		{`Server=db\ONE;Database=orders`, "sqlserver://db/one?database=orders", true},
		{"sqlserver://db:1433/one?database=orders", "sqlserver://db?database=orders", true},
		{"", "postgres://app@db/orders", true},

		{"postgres://app@db/orders", "postgres://app@db/billing", false},
		{"postgres://app@db/orders", "postgres://app@db:5433/orders", false},
		{"postgres://app@db/orders", "postgres://app@other/orders", false},
		{"postgres://app@db:3306/orders", "mysql://app@db/orders", false},
		{"postgres://app@db", "postgres://admin@db", false},
		{"postgres://app@/orders?host=/a", "postgres://app@/orders?host=/A", false},
		{"postgres://app@/orders?service=a", "postgres://app@db/orders", false},
		{"mysql://app@/orders?socket=/a", "mysql://app@/orders?socket=/b", false},
		{"sqlserver://app@db", "sqlserver://admin@db", false},
		{"sqlserver://db?database=orders", "sqlserver://db?database=billing", false},
		{"sqlserver://db/one?database=orders", "sqlserver://db?database=orders", false},
		{"sqlserver://app@db", "sqlserver://app@db?database=app", false},
		{"sqlite://orders", "postgres://app@db/orders", false},
		{"host=db password=S3cret", "postgres://app@db/orders", false},
		{"Server=db;Database=orders,Uid=app,Pwd=S3cret", "postgres://app@db/orders", false},
		{"postgres://app:1/S3cret@db/orders", "postgres://app@db/orders", false},
	} {
		call := "--store " + test.flag
		for _, calls := range [][]string{{call, ""}, {call, call, ""}} {
			_, err := nest(t, test.exported, calls...)
			if test.same {
				assert.NoError(t, err, "%+v", test)
			} else {
				assert.ErrorContains(t, err, "must name its store", "%+v", test)
			}
		}
	}
}

func TestPlaceFollowsTheVariablesOfLibpq(t *testing.T) {
	clearLibpq(t)
	t.Setenv("PGHOST", "db")
	t.Setenv("PGPORT", "5433")
	t.Setenv("PGDATABASE", "orders")
	assert.Equal(t, placeOf("postgres://db:5433/orders"), placeOf("postgres://app@"))
	assert.NotEqual(t, placeOf("postgres://db:5432/orders"), placeOf("postgres://db/orders"))
	assert.Equal(t, placeOf("mysql://db:3306/orders"), placeOf("mysql://db/orders"))
}

func TestNestedCallDoesNotChangeItsTable(t *testing.T) {
	clearLibpq(t)
	for target, defaults := range map[string]string{
		"postgres://app@db/orders":       "--schema leasehold --table leases",
		"mysql://app@db/orders":          "--schema orders --table leasehold_leases",
		"sqlserver://db?database=orders": "--schema lease --table Leases",
	} {
		defaultSchema, defaultTable, _ := strings.Cut(defaults, " --table ")
		for _, test := range []struct {
			outer, inner string
			refused      bool
		}{
			{"--table t", "", true},
			{"--schema s", "", true},
			{"--schema s --table t", "--table t", true},
			{"--schema s --table t", "--schema s", true},
			{"--schema s --table " + defaultTable, "--table " + defaultTable, true},
			{defaultSchema + " --table t", defaultSchema, true},

			{"", "", false},
			{defaults, "", false},
			{"--table t", "--table t", false},
			{"--schema s", "--schema s", false},
			{"--schema s --table t", "--schema s --table t", false},
			{"--schema s --table t", "--table=", false},
			{"--schema s", "--table=", false},
			{"--table t", "--schema=", false},
			{"--schema s --table t", "--schema other", false},
			{"--table t", "--store " + target, false},
		} {
			_, err := nest(t, target, test.outer, test.inner)
			if test.refused {
				assert.ErrorContains(t, err, "repeat them", "%s: %+v", target, test)
			} else {
				assert.NoError(t, err, "%s: %+v", target, test)
			}
		}
	}
}

func TestNestedCallNeedsNoFlagForASearchPathThatItsRunHasSettled(t *testing.T) {
	clearLibpq(t)
	const target = "postgres://app@db/orders?search_path=globex"
	for _, test := range []struct {
		calls []string
		want  string // the schema and the table of the last call
	}{
		{[]string{"--schema leasehold", ""}, "leasehold."},
		{[]string{"--table leases", "", ""}, "leasehold."},
		{[]string{"--schema globex", "--table="}, "leasehold."},
		{[]string{"--schema globex", "--schema globex"}, "globex."},
		{[]string{"--table t", "--table t"}, ".t"},
	} {
		s, err := nest(t, target, test.calls...)
		require.NoError(t, err, test.calls)
		assert.Equal(t, test.want, s.Config().Schema+"."+s.Config().Table, test.calls)
	}

	_, err := nest(t, target, "--schema globex", "")
	require.ErrorContains(t, err, "repeat them")
	_, err = nest(t, target, "--schema leasehold", "--store postgres://app@db/billing?search_path=globex")
	require.ErrorContains(t, err, "search_path", "the run says nothing about another store")
}

func TestNestedCallKeepsTheReplicas(t *testing.T) {
	clearLibpq(t)
	const (
		target   = "postgres://app:S3cret@db/orders"
		outer    = "--replica postgres://a --replica postgres://reader@b"
		other    = "--store postgres://app@db/billing"
		sameHere = "--store postgres://admin@db:5432/orders"
	)
	inherited := []string{"postgres://a", "postgres://reader@b"}

	for name, test := range map[string]struct{ calls, want []string }{
		"directly":              {[]string{outer, ""}, inherited},
		"two levels down":       {[]string{outer, "", ""}, inherited},
		"with another login":    {[]string{outer, sameHere}, inherited},
		"through another store": {[]string{outer, other, sameHere}, inherited},
		"in another store":      {[]string{outer, other}, nil},
		"with its own":          {[]string{outer, "--replica postgres://c", ""}, []string{"postgres://c"}},
	} {
		s, err := nest(t, target, test.calls...)
		require.NoError(t, err, name)
		assert.Equal(t, test.want, s.Config().Replicas, name)
	}
}

func TestNestedCallSendsNoOtherPasswordToAReplica(t *testing.T) {
	clearLibpq(t)
	const target, outer = "postgres://app@db/orders", "--replica postgres://reader:S3cret@b"

	s, err := nest(t, target, outer, "")
	require.ErrorContains(t, err, "repeat --replica")

	st, err := s.Open(t.Context(), ReadOnly)
	require.NoError(t, err, "a call that only reads needs no replicas")
	require.NoError(t, st.Close())
	assert.Empty(t, s.Config().Replicas)

	_, err = nest(t, target, outer, outer)
	require.NoError(t, err)
}
