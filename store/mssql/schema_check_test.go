package mssql_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// tableColumns are the columns of a correct table, in order.
var tableColumns = []string{
	"LeaseName NVARCHAR(200) NOT NULL", "OwnerInstanceId NVARCHAR(128) NOT NULL", "AcquiredAtUtc DATETIMEOFFSET(7) NOT NULL",
	"RenewedAtUtc DATETIMEOFFSET(7) NOT NULL", "ExpiresAtUtc DATETIMEOFFSET(7) NOT NULL", "Metadata NVARCHAR(1024) NULL", "[RowVersion] ROWVERSION NOT NULL",
}

const tableKey = "CONSTRAINT PK_Leases PRIMARY KEY (LeaseName)"

// variant starts a server whose table has changed, missing ("") or additional columns.
func variant(t *testing.T, key string, columns map[string]string, more ...string) *mssqlsim.Server {
	t.Helper()
	var list []string
	for _, column := range tableColumns {
		name := strings.Trim(strings.Fields(column)[0], "[]")
		if other, ok := columns[name]; ok {
			column = other
		}
		if column != "" {
			list = append(list, column)
		}
	}
	list = append(list, more...)
	if key != "" {
		list = append(list, key)
	}
	sim := server(t)
	exec(t, database(t, sim), "EXEC (N'CREATE SCHEMA lease'); EXEC (N'CREATE TABLE lease.Leases ("+strings.Join(list, ", ")+")');")
	return sim
}

// EnsureSchema must report each difference from the expected table, and nothing else.
func TestEnsureSchemaReportsDifferences(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		key     string
		columns map[string]string
		more    string
		said    string
	}{
		"a column is missing":         {columns: map[string]string{"Metadata": ""}, said: "column Metadata is missing"},
		"the row version is missing":  {columns: map[string]string{"RowVersion": ""}, said: "column RowVersion is missing"},
		"another type":                {columns: map[string]string{"OwnerInstanceId": "OwnerInstanceId INT NOT NULL"}, said: "OwnerInstanceId is of type int, not nvarchar"},
		"varchar":                     {columns: map[string]string{"Metadata": "Metadata VARCHAR(1024) NULL"}, said: "Metadata is of type varchar, not nvarchar"},
		"a time without an offset":    {columns: map[string]string{"ExpiresAtUtc": "ExpiresAtUtc DATETIME2(7) NOT NULL"}, said: "ExpiresAtUtc is of type datetime2, not datetimeoffset"},
		"a coarse time":               {columns: map[string]string{"RenewedAtUtc": "RenewedAtUtc DATETIMEOFFSET(0) NOT NULL"}, said: "RenewedAtUtc has 0 fractional digits, not 7"},
		"a bigint as the row version": {columns: map[string]string{"RowVersion": "[RowVersion] BIGINT NULL"}, said: "RowVersion is of type bigint, not timestamp"},
		"a short owner":               {columns: map[string]string{"OwnerInstanceId": "OwnerInstanceId NVARCHAR(127) NOT NULL"}, said: "OwnerInstanceId holds 127 characters, not 128"},
		"a short name":                {columns: map[string]string{"LeaseName": "LeaseName NVARCHAR(199) NOT NULL"}, said: "LeaseName holds 199 characters, not 200"},
		"metadata is required":        {columns: map[string]string{"Metadata": "Metadata NVARCHAR(1024) NOT NULL"}, said: "Metadata must allow NULL"},
		"another required column":     {more: "Tenant INT NOT NULL", said: `further column "Tenant" must allow NULL or have a default`},
		"no key":                      {key: "-", said: "LeaseName alone must be the primary key"},
		"a key on another column":     {key: "CONSTRAINT PK_Leases PRIMARY KEY (OwnerInstanceId)", said: "LeaseName alone must be the primary key"},
		"a key on two columns":        {key: "CONSTRAINT PK_Leases PRIMARY KEY (LeaseName, OwnerInstanceId)", said: "LeaseName alone must be the primary key"},
	} {
		t.Run(name, func(t *testing.T) {
			key := map[string]string{"": tableKey, "-": ""}
			use, ok := key[test.key]
			if !ok {
				use = test.key
			}
			var more []string
			if test.more != "" {
				more = append(more, test.more)
			}
			sim := variant(t, use, test.columns, more...)
			onlyThis(t, sim, test.said)
		})
	}

	bubble(t, "further columns with the names that statements use are no difference", func(t *testing.T) {
		s := ready(t, variant(t, tableKey, nil, "Ordinal INT NULL", "Name INT NULL", "Owner INT NULL", "TTL INT NULL", "Done INT NULL"))
		a, b := claim("a", time.Minute), claim("b", time.Minute)
		grant(t, s, a)
		grant(t, s, b)
		renewAndRelease(t, s, a, b)
	})
	bubble(t, "a trigger that replaces a statement", func(t *testing.T) {
		sim := server(t)
		ready(t, sim)
		exec(t, database(t, sim), "EXEC (N'CREATE TRIGGER lease.Keep ON lease.Leases INSTEAD OF DELETE AS BEGIN SELECT 1; END');")
		onlyThis(t, sim, `trigger "Keep" replaces a statement`)
	})
	bubble(t, "a compatibility level without OPENJSON, with and without a table", func(t *testing.T) {
		sim := server(t)
		sim.Node.SetCompatibilityLevel(120)
		st := open(t, sim)
		err := st.EnsureSchema(t.Context())
		oneClass(t, store.ErrMisconfigured, err)
		assert.ErrorContains(t, err, "level of the database is 120")
		_, err = st.Get(t.Context(), "job")
		assert.Contains(t, numbers(err), int32(208), "EnsureSchema has not created the table")
		sim.Node.SetCompatibilityLevel(130)
		require.NoError(t, st.EnsureSchema(t.Context()))
		sim.Node.SetCompatibilityLevel(110)
		onlyThis(t, sim, "level of the database is 110")
	})
	bubble(t, "delayed durability", func(t *testing.T) {
		sim := server(t)
		ready(t, sim)
		for _, fine := range []string{"DISABLED", "ALLOWED"} {
			sim.Node.SetDelayedDurability(fine)
			require.NoError(t, open(t, sim).EnsureSchema(t.Context()), fine)
		}
		sim.Node.SetDelayedDurability("FORCED")
		onlyThis(t, sim, "DELAYED_DURABILITY = FORCED")
	})
}

// onlyThis requires that EnsureSchema reports one difference, and changes nothing.
func onlyThis(t *testing.T, sim *mssqlsim.Server, difference string) {
	t.Helper()
	before := catalog(t, sim)
	err := open(t, sim).EnsureSchema(t.Context())
	oneClass(t, store.ErrMisconfigured, err)
	require.ErrorContains(t, err, difference)
	_, list, found := strings.Cut(err.Error(), "cannot keep leases: ")
	require.True(t, found)
	list, _, found = strings.Cut(list, "; the script of Schema")
	require.True(t, found)
	assert.NotContains(t, list, "; ", "more than one difference")
	assert.Equal(t, before, catalog(t, sim))
}

// Tables with harmless differences must be accepted, and must work.
func TestEnsureSchemaAcceptsHarmlessDifferences(t *testing.T) {
	t.Parallel()
	for name, columns := range map[string]map[string]string{
		"as the .NET package creates it": {},
		"longer columns":                 {"LeaseName": "LeaseName NVARCHAR(400) NOT NULL", "OwnerInstanceId": "OwnerInstanceId NVARCHAR(256) NOT NULL"},
		"metadata of any length":         {"Metadata": "Metadata NVARCHAR(MAX) NULL"},
		"names in other letter cases":    {"LeaseName": "leasename NVARCHAR(200) NOT NULL", "ExpiresAtUtc": "EXPIRESATUTC DATETIMEOFFSET(7) NOT NULL"},
		"a binary collation":             {"LeaseName": "LeaseName NVARCHAR(200) COLLATE Latin1_General_100_BIN2 NOT NULL"},
	} {
		t.Run(name, func(t *testing.T) {
			sim := variant(t, tableKey, columns, "Note NVARCHAR(10) NULL")
			db := database(t, sim)
			exec(t, db, "CREATE INDEX IX_Owner ON lease.Leases (OwnerInstanceId)")
			exec(t, db, "CREATE TABLE dbo.Audit (N INT NOT NULL)")
			exec(t, db, "EXEC (N'CREATE TRIGGER lease.Audit ON lease.Leases AFTER DELETE AS BEGIN INSERT INTO dbo.Audit (N) VALUES (1); END');")
			before := catalog(t, sim)
			st := open(t, sim)
			require.NoError(t, st.EnsureSchema(t.Context()))
			assert.Equal(t, before, catalog(t, sim))
			c, d := claim("job", time.Hour), claim("other", time.Hour)
			c.Metadata = "a note"
			assert.Equal(t, "a note", grant(t, st, c).Metadata)
			grant(t, st, d)
			renewAndRelease(t, st, c, d)
		})
	}
}

// TestCreation creates the table under different circumstances.
func TestCreation(t *testing.T) {
	t.Parallel()
	bubble(t, "ten calls at once, repeatedly on an empty database", func(t *testing.T) {
		sim := server(t)
		db := database(t, sim)
		var stores []*mssql.Store
		for range 10 {
			stores = append(stores, open(t, sim))
		}
		for round := range pace.UsualOrShort(20, 3) {
			var wait sync.WaitGroup
			for _, st := range stores {
				wait.Go(func() { assert.NoError(t, st.EnsureSchema(t.Context()), "round %d", round) })
			}
			wait.Wait()
			assert.Len(t, catalog(t, sim), 7+2, "seven columns, and an index of one column for the key and one for the expiries")
			exec(t, db, "DROP TABLE lease.Leases")
		}
	})
	bubble(t, "the table is missing, and the login may not create it", func(t *testing.T) {
		const password = "Pass-w0rd"
		sim := server(t)
		sim.Node.AddOwner(mssqlsim.User, mssqlsim.Password)
		sim.Node.AddUser("app", password)
		st, err := mssql.OpenSim(sim.DSNFor("app", password), mssql.Config{})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, st.Close()) })
		err = st.EnsureSchema(t.Context())
		oneClass(t, store.ErrMisconfigured, err)
		assert.ErrorContains(t, err, "CREATE TABLE")
		assert.Contains(t, fmt.Sprint(numbers(err)), "262", "the server's reason is 262 or 2760")
		require.NoError(t, open(t, sim).EnsureSchema(t.Context()))
		script, err := mssql.Grants(mssql.Config{}, "app")
		require.NoError(t, err)
		exec(t, database(t, sim), script)
		require.NoError(t, st.EnsureSchema(t.Context()), "the permissions of Grants are enough if the table exists")
	})
	bubble(t, "another session has been creating the table for long", func(t *testing.T) {
		sim := server(t)
		other, err := database(t, sim).BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = other.ExecContext(t.Context(), `DECLARE @r INT, @unused INT = @p1; EXEC @r = sp_getapplock @Resource = N'leasehold schema', @LockMode = N'Exclusive',
			@LockOwner = N'Transaction', @LockTimeout = 0;`, 0)
		require.NoError(t, err)
		gate := make(chan error, 1)
		st := open(t, sim)
		go func() { gate <- st.EnsureSchema(t.Context()) }()
		require.Eventually(t, func() bool { _, waiting := sim.Node.Locks(); return waiting == 1 }, 5*time.Second, time.Millisecond)
		require.NoError(t, other.Rollback())
		require.NoError(t, <-gate, "EnsureSchema waits for the other session")
	})
}
