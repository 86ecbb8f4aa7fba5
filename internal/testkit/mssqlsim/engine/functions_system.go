package engine

import (
	"strings"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/locks"
)

var systemFunctions = map[string]function{
	"DB_NAME":            {0, 0, named(func(e *env) any { return e.session.node.database })},
	"DB_ID":              {0, 0, currentDatabase},
	"SUSER_SNAME":        {0, 0, named(func(e *env) any { return e.session.who.name })},
	"SCHEMA_ID":          {1, 1, schemaID},
	"OBJECT_ID":          {1, 2, objectID},
	"HAS_PERMS_BY_NAME":  {3, 3, hasPermission},
	"DATABASEPROPERTYEX": {2, 2, databaseProperty},
	"SERVERPROPERTY":     {1, 1, serverProperty},
	"ERROR_NUMBER":       {0, 0, errorNumber},
}

func named(of func(*env) any) func(*compiler, []operand) (operand, error) {
	return func(c *compiler, _ []operand) (operand, error) { return c.text(of), nil }
}

func currentDatabase(*compiler, []operand) (operand, error) {
	return operand{typ: value.TypeInt, eval: func(*env) (any, error) { return databaseID, nil }}, nil
}

// errorNumber compiles ERROR_NUMBER: the error of the innermost CATCH, or NULL outside of one.
func errorNumber(*compiler, []operand) (operand, error) {
	return operand{typ: value.TypeInt, eval: func(e *env) (any, error) {
		if len(e.caught) == 0 {
			return nil, nil
		}
		return int64(e.caught[len(e.caught)-1].Number), nil
	}}, nil
}

func schemaID(c *compiler, args []operand) (operand, error) {
	arg, err := c.implicit(args[0], value.TypeSysname)
	return onValue(value.TypeInt, arg, func(e *env, v any) (any, error) {
		if err := e.waitForDDL(); err != nil {
			return nil, err
		}
		catalog, _ := e.session.catalog()
		name, ok := catalog.Schema(v.(string))
		if !ok {
			return nil, nil
		}
		return int64(catalog.Schemas[name]), nil
	}), err
}

// objectID compiles OBJECT_ID of a table. It is NULL if the table does not exist or the user has no permission on it.
// It waits for a session that is creating or dropping the table.
func objectID(c *compiler, args []operand) (operand, error) {
	arg, err := c.implicit(args[0], value.TypeNVarCharMax)
	if err != nil {
		return arg, err
	}
	kind := constant(value.TypeSysname, "U")
	if len(args) == 2 {
		if kind, err = c.implicit(args[1], value.TypeSysname); err != nil {
			return kind, err
		}
	}
	return onValue(value.TypeInt, arg, func(e *env, v any) (any, error) {
		k, err := kind.eval(e)
		if err != nil {
			return nil, err
		}
		if k != nil && !sameName(k.(string), "U") {
			return nil, sqlerr.Unsupported("OBJECT_ID of anything but a table")
		}
		schema, name, ok := split(v.(string))
		if !ok {
			return nil, nil
		}
		if err := e.lock(e.statementLocks(), objectLock(schema, name), locks.Shared, e.session.lockTimeout); err != nil {
			return nil, err
		}
		catalog, _ := e.session.catalog()
		t := catalog.Table(schema, name)
		if t == nil || !e.session.who.sees(catalog, t) {
			return nil, nil
		}
		return int64(t.ID), nil
	}), err
}

// hasPermission compiles HAS_PERMS_BY_NAME of a table. It is NULL if the table does not exist or the user has no
// permission on it.
func hasPermission(c *compiler, args []operand) (operand, error) {
	o, err := properties(c, args, func(e *env, names []string) (any, error) {
		if names[1] != "object" {
			return nil, sqlerr.Unsupported("HAS_PERMS_BY_NAME of the class %s", names[1])
		}
		schema, name, ok := split(names[0])
		if !ok {
			return nil, nil
		}
		catalog, _ := e.session.catalog()
		t := catalog.Table(schema, name)
		if t == nil || !e.session.who.sees(catalog, t) {
			return nil, nil
		}
		if e.session.who.may(catalog, strings.ToUpper(names[2]), t.FullName()) {
			return int64(1), nil
		}
		return int64(0), nil
	})
	o.typ = value.TypeInt
	return o, err
}

// properties compiles a function whose arguments are names of properties.
func properties(c *compiler, args []operand, of func(e *env, names []string) (any, error)) (operand, error) {
	for i := range args {
		arg, err := c.implicit(args[i], value.TypeNVarCharMax)
		if err != nil {
			return arg, err
		}
		args[i] = arg
	}
	return operand{eval: func(e *env) (any, error) {
		names := make([]string, len(args))
		for i, arg := range args {
			v, err := arg.eval(e)
			if err != nil || v == nil {
				return nil, err
			}
			names[i] = rows.Fold(v.(string))
		}
		return of(e, names)
	}}, nil
}

// databaseProperty compiles DATABASEPROPERTYEX. The result is an nvarchar here, and a sql_variant on a real server.
func databaseProperty(c *compiler, args []operand) (operand, error) {
	o, err := properties(c, args, func(e *env, names []string) (any, error) {
		if names[0] != rows.Fold(e.session.node.database) {
			return nil, nil
		}
		switch names[1] {
		case "updateability":
			if e.session.node.State() == Online {
				return "READ_WRITE", nil
			}
			return "READ_ONLY", nil
		case "status":
			return "ONLINE", nil
		case "collation":
			return e.session.node.collation.Name, nil
		}
		return nil, sqlerr.Unsupported("the database property %s", names[1])
	})
	o.typ, o.label = value.TypeSysname, c.stringLabel()
	return o, err
}

// serverProperty compiles SERVERPROPERTY, also as an nvarchar. Properties that SQL Server does not know are NULL.
func serverProperty(c *compiler, args []operand) (operand, error) {
	o, err := properties(c, args, func(e *env, names []string) (any, error) {
		switch names[0] {
		case "babelfish":
			if e.session.node.babelfish {
				return "1", nil
			}
			return nil, nil
		case "productversion":
			return "16.0.4135.4", nil
		case "productmajorversion":
			return "16", nil
		case "engineedition":
			if e.session.node.azure {
				return "5", nil
			}
			return "3", nil
		case "edition":
			return "Developer Edition (64-bit)", nil
		case "servername":
			return e.session.node.name, nil
		case "collation":
			return e.session.node.collation.Name, nil
		}
		return nil, sqlerr.Unsupported("the server property %s", names[0])
	})
	o.typ, o.label = value.TypeSysname, c.stringLabel()
	return o, err
}
