package mysql_test

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// finding returns the result of one check of DiagnoseReadOnly.
func finding(t *testing.T, s *mysql.Store, check string) store.Finding {
	t.Helper()
	list := s.DiagnoseReadOnly(t.Context())
	i := slices.IndexFunc(list, func(f store.Finding) bool { return f.Check == check })
	require.GreaterOrEqual(t, i, 0, "no check %q in %+v", check, list)
	return list[i]
}

func TestManyProcessesCreateATableWithAnOddNameInAnotherDatabase(t *testing.T) {
	h := newHome(t)
	cfg := mysql.Config{Schema: h.server.Database(t), Table: "{now}; ttl `'ä?\\"}
	var all sync.WaitGroup
	for range 4 {
		s := h.openAt(h.url(), cfg)
		all.Go(func() { assert.NoError(t, s.EnsureSchema(t.Context())) })
	}
	all.Wait()
	h.grant(h.openAt(h.url(), cfg), "job")
}

func TestExistingTableWithAnOddNameWorksInAnotherDatabase(t *testing.T) {
	h := newHome(t)
	cfg := mysql.Config{Schema: h.server.Database(t), Table: "{now}; c.ttl `'ä?\\"}
	user, address := h.user("")
	admin := h.openAt(h.url(), cfg)
	require.NoError(t, admin.Create(t.Context()))
	require.NoError(t, admin.Grant(t.Context(), "'"+user+"'@'%'"))
	require.ErrorContains(t, admin.Grant(t.Context(), "mistyped"), "no such account")

	s := h.openAt(address, cfg)
	require.NoError(t, s.EnsureSchema(t.Context()), "it needs no permission to create")
	_, grant := h.grant(s, "job")
	require.NoError(t, s.Fence(t.Context(), h.begin(), grant))
	for _, f := range s.Diagnose(t.Context()) {
		require.False(t, f.Problem, "%+v", f)
	}
	require.Empty(t, h.ask("SELECT name FROM leasehold_leases"))
}

func TestEnsureSchemaListsAllThatIsWrong(t *testing.T) {
	h := newHome(t)
	s := h.open()
	h.ask("ALTER TABLE leasehold_leases ADD ttl INT, ADD i INT NOT NULL DEFAULT 0, ADD KEY (owner)")
	require.NoError(t, s.EnsureSchema(t.Context()), "such additions are harmless")
	h.grant(s, "job")

	h.ask(`ALTER TABLE leasehold_leases MODIFY name VARCHAR(200) NOT NULL, MODIFY expires TIMESTAMP(6) NULL, ADD tenant INT NOT NULL, ADD UNIQUE (owner);
		ALTER TABLE leasehold_leases_tokens ENGINE = MyISAM`)
	err := s.EnsureSchema(t.Context())
	require.ErrorIs(t, err, store.ErrMisconfigured)
	for _, wrong := range []string{
		"lacks the column name varbinary(600) NOT NULL", "lacks the column expires datetime(6)", "must not have the column tenant",
		"must not have the unique key (owner)", "leasehold_leases_tokens lacks the engine InnoDB",
	} {
		require.ErrorContains(t, err, wrong)
	}
}

func TestDiagnoseNamesMissingPermissions(t *testing.T) {
	h := newHome(t)
	user, address := h.user("")
	h.ask("REVOKE UPDATE, INSERT ON leasehold_leases FROM " + user + "; REVOKE DELETE ON leasehold_leases_tokens FROM " + user)
	f := finding(t, h.openAt(address, mysql.Config{}), "permissions")
	require.True(t, f.Problem)
	require.Contains(t, f.Found, "lacks INSERT, UPDATE, DELETE of the tokens on")
}

func TestInvalidNamesAreRefused(t *testing.T) {
	for _, cfg := range []mysql.Config{{Table: strings.Repeat("x", 58)}, {Table: "a "}, {Table: "🔒"}, {Schema: "a\nb"}, {Schema: "\xff"}} {
		_, err := mysql.Schema(cfg)
		require.ErrorIs(t, err, store.ErrInvalid, "%+v", cfg)
	}
	for _, user := range []string{"", "app@", "@host", "a\nb"} {
		_, err := mysql.Grants(mysql.Config{}, user)
		require.ErrorIs(t, err, store.ErrInvalid, user)
	}
}
