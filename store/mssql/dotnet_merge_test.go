package mssql_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sqlc-dev/teesql/ast"
	"github.com/sqlc-dev/teesql/parser"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// dotnetMerge is the acquisition of the .NET package, written from the description in its README. It returns no row if
// another owner holds the name.
const dotnetMerge = `DELETE FROM {table} WHERE ExpiresAtUtc <= SYSDATETIMEOFFSET();
MERGE {table} WITH (UPDLOCK, HOLDLOCK, ROWLOCK) AS l
USING (SELECT @p1 AS LeaseName) AS c ON l.LeaseName = c.LeaseName
WHEN MATCHED AND (l.ExpiresAtUtc <= SYSDATETIMEOFFSET() OR l.OwnerInstanceId = @p2) THEN
	UPDATE SET OwnerInstanceId = @p2, AcquiredAtUtc = SYSDATETIMEOFFSET(), RenewedAtUtc = SYSDATETIMEOFFSET(),
		ExpiresAtUtc = DATEADD(second, 30, SYSDATETIMEOFFSET())
WHEN NOT MATCHED THEN
	INSERT (LeaseName, OwnerInstanceId, AcquiredAtUtc, RenewedAtUtc, ExpiresAtUtc)
	VALUES (@p1, @p2, SYSDATETIMEOFFSET(), SYSDATETIMEOFFSET(), DATEADD(second, 30, SYSDATETIMEOFFSET()))
OUTPUT inserted.OwnerInstanceId, inserted.ExpiresAtUtc, inserted.[RowVersion];`

// acquireAsDotNet tries to take a lease as the .NET package does.
func (s *site) acquireAsDotNet(ctx context.Context, c store.Claim) (got bool, err error) {
	if !s.hasMerge {
		err = s.db.QueryRowContext(ctx, s.sql(dotnetAcquire), c.Name, c.Owner).Scan(&got)
		return got, err
	}

	var owner string
	err = s.db.QueryRowContext(ctx, s.sql(dotnetMerge), c.Name, c.Owner).Scan(&owner, new(time.Time), new([]byte))
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil && owner == c.Owner, err
}

// dotnetInTurns passes a name back and forth between both kinds of client. Unlike their race, it accepts no error.
func (s *site) dotnetInTurns(t *testing.T) {
	t.Log("the server has MERGE:", s.hasMerge)
	st := s.open(t, s.cfg)
	mssql.StopSweeps(st) // a sweep could deadlock with that of the package
	ours := claim("in turns", time.Hour)
	theirs := claim(ours.Name, 30*time.Second)
	theyAcquire := func() bool {
		got, err := s.acquireAsDotNet(t.Context(), theirs)
		require.NoError(t, err)
		return got
	}

	grant(t, st, ours)
	require.False(t, theyAcquire())
	require.NoError(t, release(t, st, ours).Err)

	require.True(t, theyAcquire())
	require.True(t, theyAcquire(), "the owner can acquire its lease again")
	_, err := st.Acquire(t.Context(), ours)
	require.ErrorIs(t, err, store.ErrHeld)

	exec(t, s.db, s.sql(dotnetRelease), theirs.Name, theirs.Owner)
	grant(t, st, ours)
	require.NoError(t, release(t, st, ours).Err)
}

// The simulator cannot run MERGE, so without a real server only the syntax is checked.
func TestMergeOfDotNetParses(t *testing.T) {
	s := site{cfg: mssql.Config{Schema: "lease", Table: "Leases"}}
	// The parser wrongly rejects hints before the alias of a target.
	text := strings.Replace(s.sql(dotnetMerge), " WITH (UPDLOCK, HOLDLOCK, ROWLOCK)", "", 1)

	script, err := parser.Parse(t.Context(), strings.NewReader(text))
	require.NoError(t, err)
	statements := script.Batches[0].Statements
	require.Len(t, statements, 2)

	merge := statements[1].(*ast.MergeStatement).MergeSpecification
	require.Len(t, merge.ActionClauses, 2)
	require.Len(t, merge.OutputClause.SelectColumns, 3)
}
