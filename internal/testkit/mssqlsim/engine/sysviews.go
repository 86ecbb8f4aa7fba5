package engine

import (
	"strings"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
)

// systemView compiles a view of the schema sys, with the columns that the simulator supports.
func (c *compiler) systemView(s *source, name string) error {
	views := map[string]struct {
		columns string
		list    func(*env, *rows.Catalog) []rows.Row
	}{
		"tables":           {"name:s object_id:i", listTables},
		"columns":          {"object_id:i name:s column_id:i user_type_id:i max_length:i scale:i collation_name:s is_nullable:b is_identity:b is_computed:b default_object_id:i generated_always_type:i", listColumns},
		"types":            {"name:s user_type_id:i", listTypes},
		"indexes":          {"object_id:i name:s index_id:i type_desc:s is_unique:b is_primary_key:b is_disabled:b has_filter:b", listIndexes},
		"index_columns":    {"object_id:i index_id:i column_id:i key_ordinal:i is_included_column:b", listIndexColumns},
		"triggers":         {"name:s parent_id:i is_disabled:b is_instead_of_trigger:b", listTriggers},
		"databases":        {"name:s collation_name:s compatibility_level:i is_read_committed_snapshot_on:b delayed_durability_desc:s snapshot_isolation_state_desc:s replica_id:s", listDatabases},
		"dm_exec_sessions": {"session_id:i transaction_isolation_level:i login_name:s program_name:s host_name:s status:s is_user_process:b", listSessions},
		"dm_tran_locks":    {"request_session_id:i resource_type:s resource_database_id:i resource_associated_entity_id:i request_mode:s request_status:s", listLocks},
	}
	view, known := views[rows.Fold(name)]
	if !known {
		return sqlerr.Unsupported("the view sys.%s", name)
	}
	// Names are compared under the database's collation, which is also the catalog's.
	types := map[string]value.Type{"s": value.TypeSysname, "i": value.TypeInt, "b": value.TypeBit}
	for column := range strings.FieldsSeq(view.columns) {
		name, typ, _ := strings.Cut(column, ":")
		s.columns = append(s.columns, rows.Column{Name: name, Type: types[typ], Nullable: true, Collation: c.session.node.collation})
	}
	s.fixed = true
	s.list = func(e *env) ([]rows.Row, error) {
		if rows.Fold(name) == "dm_tran_locks" && !e.session.who.owner {
			return nil, sqlerr.New(300, "VIEW SERVER STATE permission was denied on object 'server', database 'master'.")
		}
		if err := e.waitForDDL(); err != nil {
			return nil, err
		}
		catalog, _ := e.session.catalog()
		return view.list(e, catalog), nil
	}
	return nil
}

// visible returns the tables that the session's user may see.
func visible(e *env, catalog *rows.Catalog) (tables []*rows.Table) {
	for _, t := range catalog.Tables {
		if e.session.who.sees(catalog, t) {
			tables = append(tables, t)
		}
	}
	return tables
}

func listTables(e *env, catalog *rows.Catalog) (list []rows.Row) {
	for _, t := range visible(e, catalog) {
		list = append(list, rows.Row{t.Name, int64(t.ID)})
	}
	return list
}

// typeIDs has SQL Server's numbers of its types, with the length in sys.columns.
var typeIDs = map[value.Kind]struct{ id, length int64 }{
	value.Bit: {104, 1}, value.Int: {56, 4}, value.BigInt: {127, 8}, value.NVarChar: {231, 0}, value.VarChar: {167, 0},
	value.RowVersion: {189, 8}, value.DateTimeOffset: {43, 10}, value.DateTime2: {42, 8},
}

func listTypes(*env, *rows.Catalog) (list []rows.Row) {
	for kind, t := range typeIDs {
		list = append(list, rows.Row{value.Type{Kind: kind}.Name(), t.id})
	}
	return append(list, rows.Row{"sysname", int64(256)})
}

// generatedTypes has the numbers of sys.columns for GENERATED ALWAYS. The simulator does not fill such columns.
var generatedTypes = map[string]int64{"RowStart": 1, "RowEnd": 2}

func listColumns(e *env, catalog *rows.Catalog) (list []rows.Row) {
	for _, t := range visible(e, catalog) {
		for i, column := range t.Columns {
			id := typeIDs[column.Type.Kind].id
			length := typeIDs[column.Type.Kind].length
			switch {
			case column.Type.Size == value.Max:
				length = -1
			case column.Type.Kind == value.NVarChar:
				length = int64(2 * column.Type.Size)
			case column.Type.IsString():
				length = int64(column.Type.Size)
			}
			var collation any
			if column.Type.IsString() {
				collation = column.Collation.Name
			}
			list = append(list, rows.Row{int64(t.ID), column.Name, int64(i + 1), id, length, int64(column.Type.Scale),
				collation, column.Nullable, false, false, int64(0), generatedTypes[column.Generated]})
		}
	}
	return list
}

func listIndexes(e *env, catalog *rows.Catalog) (list []rows.Row) {
	for _, t := range visible(e, catalog) {
		if len(t.Key) == 0 {
			list = append(list, rows.Row{int64(t.ID), nil, int64(0), "HEAP", false, false, false, false})
		}
		for _, index := range t.Indexes {
			description := "NONCLUSTERED"
			if index.Clustered {
				description = "CLUSTERED"
			}
			list = append(list, rows.Row{int64(t.ID), index.Name, int64(index.ID), description, index.Unique, index.Primary, false, false})
		}
	}
	return list
}

func listIndexColumns(e *env, catalog *rows.Catalog) (list []rows.Row) {
	for _, t := range visible(e, catalog) {
		for _, index := range t.Indexes {
			for i, place := range index.Columns {
				list = append(list, rows.Row{int64(t.ID), int64(index.ID), int64(place + 1), int64(i + 1), false})
			}
		}
	}
	return list
}

func listTriggers(e *env, catalog *rows.Catalog) (list []rows.Row) {
	for _, t := range visible(e, catalog) {
		for _, trigger := range t.Triggers {
			list = append(list, rows.Row{trigger.Name, int64(t.ID), false, trigger.Instead})
		}
	}
	return list
}

// listSessions lists only the current session, because seeing the others requires administrator rights.
func listSessions(e *env, _ *rows.Catalog) []rows.Row {
	level := map[Isolation]int64{ReadCommitted: 2, Serializable: 4, Snapshot: 5}[e.session.isolation]
	list := []rows.Row{{int64(e.session.id), level, e.session.who.name, nil, nil, "running", true}}
	for _, other := range e.session.node.Sessions() {
		if other != e.session && e.session.who.owner {
			list = append(list, rows.Row{int64(other.id), nil, other.who.name, nil, nil, nil, true})
		}
	}
	return list
}

// databaseID is DB_ID() of the only database.
const databaseID = int64(5)

// listLocks shows only the intent locks of the sessions that have changed rows of a table.
func listLocks(e *env, catalog *rows.Catalog) (list []rows.Row) {
	for _, session := range e.session.node.Sessions() {
		for _, t := range catalog.Tables {
			if session.locks.Excludes(rowLock(t, "").Space) {
				list = append(list, rows.Row{int64(session.id), "OBJECT", databaseID, int64(t.ID), "IX", "GRANT"})
			}
		}
	}
	return list
}

func listDatabases(e *env, _ *rows.Catalog) []rows.Row {
	n := e.session.node
	var replica any
	if n.inGroup {
		replica = n.name // a uniqueidentifier on a real server
	}
	return []rows.Row{{n.database, n.collation.Name, n.compatibilityLevel(), n.rcsi.Load(), n.delayedDurability(), "OFF", replica}}
}
