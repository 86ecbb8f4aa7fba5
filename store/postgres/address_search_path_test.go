package postgres

import (
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// assertNeedsTable checks whether Open and New refuse a connection string, and that each remedy makes them accept it.
func assertNeedsTable(t *testing.T, want bool, text string) {
	t.Helper()
	db, err := pgxpool.New(t.Context(), text) // it does not connect
	require.NoError(t, err, text)
	defer db.Close()

	for _, open := range []func(Config) (*Store, error){
		func(cfg Config) (*Store, error) { return Open(text, cfg) },
		func(cfg Config) (*Store, error) { return New(db, cfg) },
	} {
		for _, cfg := range []Config{{}, {Schema: "leasehold"}, {Schema: "globex"}, {Table: "leases"}} {
			s, err := open(cfg)
			if want && cfg.Schema == "" && cfg.Table == "" {
				assert.ErrorIs(t, err, store.ErrInvalid, text)
				assert.ErrorContains(t, err, "search_path", text)
				continue
			}
			require.NoError(t, err, text)
			assert.Empty(t, s.Advice(), text)
			require.NoError(t, s.Close())
		}
	}
}

func TestSearchPathOfATenantNeedsATable(t *testing.T) {
	ownEnvironment(t)
	for path, separates := range map[string]bool{
		"globex":                  true,
		"globex, public":          true,
		"public,extensions":       true,
		"leasehold,globex":        true,
		`"Public"`:                true,
		`"$user"`:                 true,
		`"$user", public, globex`: true,

		"":                          false,
		`""`:                        false,
		"public":                    false,
		"PUBLIC":                    false,
		"leasehold, public":         false,
		`"$user", public`:           false,
		"pg_catalog,public,pg_temp": false,
	} {
		const server = "postgres://db/orders?"
		option := strings.ReplaceAll(path, " ", `\ `)
		assertNeedsTable(t, separates, server+"search_path="+url.PathEscape(path))
		assertNeedsTable(t, separates, server+"options=-c%20search_path%3D"+url.PathEscape(option))
	}
}

func TestSearchPathIsFoundWhereTheServerReadsIt(t *testing.T) {
	ownEnvironment(t)
	useServices(t, "[path]\nsearch_path=globex\n[options]\noptions=-csearch_path=globex\n")
	for parameters, separates := range map[string]bool{
		"Search_Path=globex":                                    true,
		"options='-c jit=off -cSEARCH_PATH=globex'":             true,
		"options=--search-path=globex":                          true,
		"options='-c search_path=public -c search_path=globex'": true,
		"service=path":                                          true,
		"service=options":                                       true,

		"options='-c search_path=globex -c search_path=public'": false,
		"search_path=public options='-c search_path=globex'":    false,
		"options='-c app.search_path=globex'":                   false,
		"application_name=search_path":                          false,
	} {
		assertNeedsTable(t, separates, "host=db dbname=orders "+parameters)
	}

	t.Setenv("PGOPTIONS", "-c search_path=globex")
	assertNeedsTable(t, true, "postgres://db/orders")
	assertNeedsTable(t, false, "postgres://db/orders?options=-cjit%3Doff")
}
