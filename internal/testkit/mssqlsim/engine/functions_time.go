package engine

import (
	"time"

	"github.com/sqlc-dev/teesql/ast"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
)

var timeFunctions = map[string]function{
	"SYSDATETIMEOFFSET": {0, 0, func(*compiler, []operand) (operand, error) {
		return operand{typ: value.TypeDateTimeOffset, eval: func(e *env) (any, error) { return e.now, nil }}, nil
	}},
	"SYSUTCDATETIME": {0, 0, func(*compiler, []operand) (operand, error) {
		return operand{typ: value.TypeDateTime2, eval: func(e *env) (any, error) { return e.now.UTC(), nil }}, nil
	}},
}

// dateAdd compiles DATEADD. Its first argument is a datepart, not an expression.
func (c *compiler) dateAdd(nodes []ast.ScalarExpression, s *scope) (operand, error) {
	if len(nodes) != 3 {
		return operand{}, sqlerr.New(174, "The dateadd function requires 3 argument(s).").With(15, 1).Ends(sqlerr.EndsCompilation)
	}
	milliseconds := map[string]int64{"millisecond": 1, "second": 1000}
	datepart, ok := nodes[0].(*ast.IdentifierLiteral)
	if !ok || milliseconds[rows.Fold(datepart.Value)] == 0 {
		return operand{}, sqlerr.Unsupported("DATEADD of anything but seconds and milliseconds")
	}
	unit := milliseconds[rows.Fold(datepart.Value)]
	number, err := c.scalar(nodes[1], s)
	if err != nil {
		return number, err
	}
	if number, err = c.implicit(number, value.TypeInt); err != nil { // a bigint that does not fit into an int is an error
		return number, err
	}
	moment, err := c.scalar(nodes[2], s)
	if err != nil {
		return moment, err
	}
	if !moment.typ.IsTime() {
		return moment, sqlerr.Unsupported("DATEADD to a %s", moment.typ)
	}
	return operand{typ: moment.typ, refs: number.refs | moment.refs, eval: func(e *env) (any, error) {
		n, err := number.eval(e)
		if err != nil || n == nil {
			return nil, err
		}
		v, err := moment.eval(e)
		if err != nil || v == nil {
			return nil, err
		}
		count := n.(int64) * unit
		sum := v.(time.Time).Add(time.Duration(count) * time.Millisecond)
		if moment.typ.Kind == value.DateTime { // the result has the type of the argument
			sum = value.RoundDateTime(sum)
		}
		return sum, nil
	}}, nil
}
