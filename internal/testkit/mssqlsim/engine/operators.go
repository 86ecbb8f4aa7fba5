package engine

import (
	"strconv"

	"github.com/sqlc-dev/teesql/ast"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
)

func (c *compiler) literal(node ast.ScalarExpression) (operand, error) {
	switch n := node.(type) {
	case *ast.IntegerLiteral:
		v, err := strconv.ParseInt(n.Value, 10, 32)
		if err != nil {
			return operand{}, sqlerr.Unsupported("the number %s, which does not fit into an int", n.Value)
		}
		return constant(value.TypeInt, v), nil
	case *ast.StringLiteral:
		o := constant(value.NVarCharOf(value.Units(n.Value)), n.Value)
		o.label = c.stringLabel()
		return o, nil
	default:
		return constant(value.Type{}, nil), nil // NULL
	}
}

func (c *compiler) unary(n *ast.UnaryExpression, s *scope) (operand, error) {
	if v, ok := integerLiteral(n); ok {
		return constant(value.TypeInt, v), nil
	}
	o, err := c.scalar(n.Expression, s)
	if err != nil {
		return o, err
	}
	return c.binary("Subtract", constant(value.TypeInt, int64(0)), o)
}

// binary compiles +, -, / and % of integers.
func (c *compiler) binary(operator string, left, right operand) (operand, error) {
	if !value.Common(left.typ, right.typ).IsNumber() {
		return operand{}, sqlerr.Unsupported("%s of anything but integers", operator)
	}
	typ, err := c.unify(&left, &right)
	if err != nil {
		return operand{}, err
	}
	return operand{typ: typ, refs: left.refs | right.refs, eval: func(e *env) (any, error) {
		a, err := left.eval(e)
		if err != nil || a == nil {
			return nil, err
		}
		b, err := right.eval(e)
		if err != nil || b == nil {
			return nil, err
		}
		x, y := a.(int64), b.(int64)
		switch {
		case operator == "Add":
			x += y
		case operator == "Subtract":
			x -= y
		case y == 0:
			return nil, sqlerr.New(8134, "Divide by zero error encountered.")
		case operator == "Divide":
			x /= y
		default:
			x %= y
		}
		return value.Convert(x, value.TypeBigInt, typ)
	}}, nil
}

// global compiles @@ROWCOUNT and similar variables.
func (c *compiler) global(n *ast.GlobalVariableExpression) (operand, error) {
	integer := func(typ value.Type, of func(*env) int64) (operand, error) {
		return operand{typ: typ, eval: func(e *env) (any, error) { return of(e), nil }}, nil
	}
	switch rows.Fold(n.Name) {
	case "@@rowcount":
		return integer(value.TypeInt, func(e *env) int64 { return e.session.rowCount })
	case "@@max_connections":
		return integer(value.TypeInt, func(*env) int64 { return 32767 })
	case "@@spid":
		return integer(value.TypeInt, func(e *env) int64 { return int64(e.session.id) })
	case "@@trancount":
		return integer(value.TypeInt, func(e *env) int64 { return int64(e.session.depth()) })
	}
	return operand{}, sqlerr.Unsupported("%s", n.Name)
}

// text returns an operand of type sysname.
func (c *compiler) text(of func(*env) any) operand {
	return operand{typ: value.TypeSysname, label: c.stringLabel(), eval: func(e *env) (any, error) { return of(e), nil }}
}
