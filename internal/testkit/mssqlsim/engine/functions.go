package engine

import (
	"strings"

	"github.com/sqlc-dev/teesql/ast"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
)

// function is a built-in function whose arguments are plain expressions.
type function struct {
	least, most int
	compile     func(c *compiler, args []operand) (operand, error)
}

// builtin finds a function by its name.
func builtin(name string) (function, bool) {
	for _, group := range []map[string]function{stringFunctions, timeFunctions, systemFunctions} {
		if f, ok := group[name]; ok {
			return f, true
		}
	}
	return function{}, false
}

func (c *compiler) call(name string, nodes []ast.ScalarExpression, s *scope) (operand, error) {
	name = strings.ToUpper(name)
	if name == "DATEADD" {
		return c.dateAdd(nodes, s)
	}
	f, ok := builtin(name)
	if !ok {
		return operand{}, sqlerr.Unsupported("the function %s", name)
	}
	if len(nodes) < f.least || len(nodes) > f.most {
		return operand{}, sqlerr.New(174, "The %s function requires %d argument(s).", strings.ToLower(name), f.least).With(15, 1).Ends(sqlerr.EndsCompilation)
	}
	args := make([]operand, len(nodes))
	var refs slots
	for i, node := range nodes {
		var err error
		if args[i], err = c.scalar(node, s); err != nil {
			return args[i], err
		}
		refs |= args[i].refs
	}
	result, err := f.compile(c, args)
	result.refs = refs
	result.name = ""
	return result, err
}

// onValue returns a function of one argument that is NULL if the argument is NULL.
func onValue(typ value.Type, arg operand, f func(e *env, v any) (any, error)) operand {
	return operand{typ: typ, eval: func(e *env) (any, error) {
		v, err := arg.eval(e)
		if err != nil || v == nil {
			return nil, err
		}
		return f(e, v)
	}}
}

var stringFunctions = map[string]function{
	"DATALENGTH": {1, 1, dataLength},
	"CHARINDEX":  {2, 2, charIndex},
	"NCHAR":      {1, 1, nChar},
	"REPLACE":    {3, 3, replace},
}

// dataLength compiles DATALENGTH of a string.
func dataLength(_ *compiler, args []operand) (operand, error) {
	if args[0].typ.Kind != value.NVarChar {
		return operand{}, sqlerr.Unsupported("DATALENGTH of %s", args[0].typ)
	}
	return onValue(value.TypeBigInt, args[0], func(_ *env, v any) (any, error) { return int64(2 * value.Units(v.(string))), nil }), nil
}

// charIndex compiles CHARINDEX: the position of a text in another one, in UTF-16 units from 1, or 0. The collation must
// be binary.
func charIndex(_ *compiler, args []operand) (operand, error) {
	l, err := labels("charindex", &args[0], &args[1])
	if err != nil || !args[0].typ.IsString() || !args[1].typ.IsString() || !strings.HasSuffix(l.collation.Name, "_BIN2") {
		return operand{}, sqlerr.Unsupported("this CHARINDEX")
	}
	return onValue(value.TypeBigInt, args[1], func(e *env, v any) (any, error) {
		part, err := args[0].eval(e)
		if err != nil || part == nil {
			return nil, err
		}
		before, _, found := strings.Cut(v.(string), part.(string))
		if !found || part == "" {
			return int64(0), nil
		}
		return int64(value.Units(before) + 1), nil
	}), nil
}

// nChar compiles NCHAR of a code point below the surrogates, which is the same in every collation.
func nChar(c *compiler, args []operand) (operand, error) {
	result := onValue(value.Type{Kind: value.NVarChar, Size: 1}, args[0], func(_ *env, v any) (any, error) {
		code, ok := v.(int64)
		if !ok || code < 0 || code >= 0xD800 {
			return nil, sqlerr.Unsupported("NCHAR(%v)", v)
		}
		return string(rune(code)), nil
	})
	result.label = label{rank: coercible, collation: c.session.node.collation}
	return result, nil
}

// replace compiles REPLACE. The collation must be binary.
func replace(_ *compiler, args []operand) (operand, error) {
	l, err := labels("replace", &args[0], &args[1])
	allStrings := args[0].typ.IsString() && args[1].typ.IsString() && args[2].typ.IsString()
	if err != nil || !allStrings || !strings.HasSuffix(l.collation.Name, "_BIN2") {
		return operand{}, sqlerr.Unsupported("this REPLACE")
	}

	result := onValue(value.Type{Kind: value.NVarChar, Size: 4000}, args[0], func(e *env, v any) (any, error) {
		pattern, err := args[1].eval(e)
		if err != nil || pattern == nil {
			return nil, err
		}
		replacement, err := args[2].eval(e)
		if err != nil || replacement == nil {
			return nil, err
		}
		if pattern == "" {
			return v, nil
		}
		return strings.ReplaceAll(v.(string), pattern.(string), replacement.(string)), nil
	})
	result.label = l
	return result, nil
}

// split reads a name of one or two parts, as in OBJECT_ID.
func split(name string) (schema, base string, ok bool) {
	var parts []string
	rest := strings.TrimSpace(name)
	for {
		var part string
		if strings.HasPrefix(rest, "[") {
			end := strings.Index(strings.ReplaceAll(rest, "]]", "\x00\x00"), "]")
			if end < 0 {
				return "", "", false
			}
			part, rest = strings.ReplaceAll(rest[1:end], "]]", "]"), rest[end+1:]
		} else {
			end := strings.IndexByte(rest, '.')
			if end < 0 {
				end = len(rest)
			}
			part, rest = rest[:end], rest[end:]
		}
		parts = append(parts, part)
		if rest == "" {
			break
		}
		if rest[0] != '.' {
			return "", "", false
		}
		rest = rest[1:]
	}
	switch len(parts) {
	case 1:
		return "dbo", parts[0], true
	case 2:
		return parts[0], parts[1], true
	}
	return "", "", false
}

// sameName compares names of catalog objects.
func sameName(a, b string) bool { return rows.Fold(a) == rows.Fold(b) }
