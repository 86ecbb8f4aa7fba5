package engine

import (
	"errors"

	"github.com/sqlc-dev/teesql/ast"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
)

// condition compiles the condition of an IF or WHILE. It counts as a statement: it has its own "now", and sets
// @@ROWCOUNT to 0.
func (c *compiler) condition(node ast.Statement, predicate ast.BooleanExpression) (func(*frame) (bool, error), error) {
	place, ok := predicate.(fragmented)
	if !ok || !place.Frag().HasSpan() {
		place, _ = node.(fragmented)
	}
	l, err := c.leaf(place.Frag(), func(c *compiler, l *leaf) error {
		test, err := c.predicate(predicate, nil)
		if err != nil {
			return err
		}
		slots := c.slots
		l.body = func(f *frame) error {
			truth, err := test.eval(f.env(slots))
			f.session.rowCount = 0
			f.condition = truth == isTrue
			return err
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return func(f *frame) (bool, error) {
		f.condition = false // stays false after an error that does not end the batch
		_, err := l.run(f)
		return f.condition, err
	}, nil
}

func (c *compiler) ifElse(n *ast.IfStatement) (step, error) {
	test, err := c.condition(n, n.Predicate)
	if err != nil {
		return nil, err
	}
	branches := [2]step{1: func(*frame) (flow, error) { return goOn, nil }}
	if branches[0], err = c.list([]ast.Statement{n.ThenStatement}); err != nil {
		return nil, err
	}
	if n.ElseStatement != nil {
		if branches[1], err = c.list([]ast.Statement{n.ElseStatement}); err != nil {
			return nil, err
		}
	}
	return func(f *frame) (flow, error) {
		truth, err := test(f)
		switch {
		case err != nil:
			return goOn, err
		case truth:
			return branches[0](f)
		default:
			return branches[1](f)
		}
	}, nil
}

func (c *compiler) while(n *ast.WhileStatement) (step, error) {
	test, err := c.condition(n, n.Predicate)
	if err != nil {
		return nil, err
	}
	loop, err := c.list([]ast.Statement{n.Statement})
	if err != nil {
		return nil, err
	}
	return func(f *frame) (flow, error) {
		for {
			if f.ctx.Err() != nil {
				return goOn, contextError(f.ctx)
			}
			truth, err := test(f)
			if err != nil || !truth {
				return goOn, err
			}
			if how, err := loop(f); err != nil || how == breakLoop {
				return goOn, err
			}
		}
	}, nil
}

func (c *compiler) tryCatch(n *ast.TryCatchStatement) (step, error) {
	try, err := c.list(statements(n.TryStatements))
	if err != nil {
		return nil, err
	}
	c.catches++
	catch, err := c.list(statements(n.CatchStatements))
	c.catches--
	if err != nil {
		return nil, err
	}
	return func(f *frame) (flow, error) {
		f.try++
		how, err := try(f)
		f.try--
		var e *sqlerr.Error
		if !errors.As(err, &e) || e.Scope >= sqlerr.EndsCompilation {
			return how, err
		}
		f.caught = append(f.caught, e)
		how, err = catch(f)
		f.caught = f.caught[:len(f.caught)-1]
		return how, err
	}, nil
}

// throw compiles THROW. It ends the batch unless a TRY catches it. Without arguments it throws the caught error again.
func (c *compiler) throw(n *ast.ThrowStatement) (body, error) {
	if n.ErrorNumber == nil {
		if c.catches == 0 {
			return nil, sqlerr.ThrowOutsideCatch()
		}
		return func(f *frame) error {
			e := *f.caught[len(f.caught)-1]
			return e.Ends(sqlerr.EndsBatch)
		}, nil
	}
	var parts [3]operand
	for i, node := range []ast.ScalarExpression{n.ErrorNumber, n.Message, n.State} {
		part, err := c.scalar(node, nil)
		if err != nil {
			return nil, err
		}
		typ := value.TypeInt
		if i == 1 {
			typ = value.NVarCharOf(2048)
		}
		if parts[i], err = c.implicit(part, typ); err != nil {
			return nil, err
		}
	}
	return func(f *frame) error {
		var v [3]any
		for i, part := range parts {
			var err error
			if v[i], err = part.eval(f.env(0)); err != nil {
				return err
			}
		}
		number, _ := v[0].(int64)
		text, _ := v[1].(string)
		state, _ := v[2].(int64)
		if number < 50000 {
			return sqlerr.New(35100, "Error number %d in the THROW statement is outside the valid range. Specify an error number in the valid range of 50000 to 2147483647.", number).With(16, 10)
		}
		e := sqlerr.New(int32(number), "%s", text).With(16, uint8(state))
		return e.Ends(sqlerr.EndsBatch)
	}, nil
}

func (c *compiler) declareTable(n *ast.DeclareTableVariableStatement) (step, error) {
	name := n.Body.VariableName.Value
	table, err := c.tableDefinition(n.Body.Definition, "", name)
	if err != nil {
		return nil, err
	}
	key := rows.Fold(name)
	_, scalar := c.symbols.scalars[key]
	_, twice := c.symbols.tables[key]
	if scalar || twice {
		return nil, sqlerr.New(134, "The variable name '%s' has already been declared.", name).With(15, 2).Ends(sqlerr.EndsCompilation)
	}
	c.symbols.tables[key] = tableVariable{len(c.symbols.tables), table}
	return func(*frame) (flow, error) { return goOn, nil }, nil
}

func (c *compiler) declareVariables(n *ast.DeclareVariableStatement) (body, error) {
	type initial struct {
		variable
		from operand
	}
	types := make([]value.Type, len(n.Declarations))
	from := make([]*operand, len(n.Declarations))
	for i, d := range n.Declarations { // initial values cannot use variables of the same DECLARE
		var err error
		if types[i], err = c.dataType(d.DataType); err != nil {
			return nil, err
		}
		if d.Value == nil {
			continue
		}
		o, err := c.scalar(d.Value, nil)
		if err != nil {
			return nil, err
		}
		if o, err = c.implicit(o, types[i]); err != nil {
			return nil, err
		}
		from[i] = &o
	}
	var initials []initial
	for i, d := range n.Declarations {
		name := d.VariableName.Value
		if err := c.declare(name, types[i]); err != nil {
			return nil, err
		}
		if from[i] != nil {
			initials = append(initials, initial{c.symbols.scalars[rows.Fold(name)], *from[i]})
		}
	}
	slots := c.slots
	return func(f *frame) error {
		for _, one := range initials {
			v, err := one.from.eval(f.env(slots))
			if err != nil {
				return err
			}
			f.vars[one.slot] = v
			f.session.rowCount = 1
		}
		return nil
	}, nil
}

func (c *compiler) setVariable(n *ast.SetVariableStatement) (body, error) {
	v, err := c.variable(n.Variable.Name)
	if err != nil {
		return nil, err
	}
	from, err := c.scalar(n.Expression, nil)
	if err != nil {
		return nil, err
	}
	if from, err = c.implicit(from, v.typ); err != nil {
		return nil, err
	}
	slots := c.slots
	return func(f *frame) error {
		value, err := from.eval(f.env(slots))
		if err != nil {
			return err
		}
		f.vars[v.slot] = value
		f.session.rowCount = 1
		return nil
	}, nil
}

func (c *compiler) setSwitch(n *ast.PredicateSetStatement) body {
	return func(f *frame) error {
		switch n.Options {
		case "NoCount":
			f.session.noCount = n.IsOn
		case "ImplicitTransactions":
			f.session.implicit = n.IsOn
		default:
			f.session.xactAbort = n.IsOn
		}
		f.session.rowCount = 0
		return nil
	}
}

// opening opens a transaction before a change if IMPLICIT_TRANSACTIONS is on and none is open. Unlike on a real server,
// a read opens none.
func opening(change body) body {
	return func(f *frame) error {
		if s := f.session; s.implicit && s.tx == nil {
			s.begin()
			f.sink.Transaction(TransactionBegun)
		}
		return change(f)
	}
}

func (c *compiler) transaction(node ast.Statement) body {
	return func(f *frame) error {
		s := f.session
		open := s.tx != nil
		switch node.(type) {
		case *ast.BeginTransactionStatement:
			if s.implicit && !open {
				s.begin() // the first COMMIT then commits nothing
			}
			s.begin()
			if !open {
				f.sink.Transaction(TransactionBegun)
			}
		case *ast.CommitTransactionStatement:
			err := s.commitStatement(f.ctx, f.leaf.text)
			if open && s.tx == nil {
				f.sink.Transaction(TransactionCommitted)
			}
			if err != nil {
				return err
			}
		default:
			if !open {
				return sqlerr.NoTransaction("ROLLBACK")
			}
			s.rollbackAnnounced(f.sink)
		}
		s.rowCount = 0
		return nil
	}
}
