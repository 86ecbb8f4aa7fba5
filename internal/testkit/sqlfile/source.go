package sqlfile

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// literal is a string literal with SQL in a package's source code.
type literal struct {
	position token.Position
	value    string
}

var (
	beginsStatement = regexp.MustCompile(`^[\s;]*(ALTER|BEGIN|COMMIT|CREATE|DECLARE|DELETE|DO|DROP|EXEC|EXECUTE|GRANT|INSERT|LISTEN|LOCK|` +
		`PRAGMA|PREPARE|RELEASE|ROLLBACK|SAVEPOINT|SELECT|SET|SHOW|START|UPDATE|WITH)([\s;]|$)`)
	placeholder = regexp.MustCompile(`\{[^{}]*\}|%(\[\d\])?[.\d]*[a-z]`)
)

// readLiterals finds the SQL of a package, without its tests. A literal counts if it begins like a statement, or if it
// is part of a constant, variable or function whose name ends with "SQL".
func readLiterals(dir fs.FS) (found []literal, _ error) {
	names, err := fs.Glob(dir, "*.go")
	if err != nil {
		return nil, err
	}
	positions := token.NewFileSet()
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := fs.ReadFile(dir, name)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.PreorderStack(file, nil, func(node ast.Node, parents []ast.Node) bool {
			if l, ok := node.(*ast.BasicLit); ok && l.Kind == token.STRING {
				value, _ := strconv.Unquote(l.Value) // the parser has accepted it
				if beginsStatement.MatchString(value) || slices.ContainsFunc(parents, declaresSQL) {
					found = append(found, literal{positions.Position(l.Pos()), value})
				}
			}
			return true
		})
	}
	return found, nil
}

func declaresSQL(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.ValueSpec:
		return strings.HasSuffix(node.Names[0].Name, "SQL")
	case *ast.FuncDecl:
		return strings.HasSuffix(node.Name.Name, "SQL")
	}
	return false
}

// missing returns the literals that sql does not contain. It ignores white space, and a placeholder matches anything.
func missing(literals []literal, sql string) []literal {
	compact := func(s string) string { return strings.Join(strings.Fields(s), "") }
	sql = compact(sql)
	return slices.DeleteFunc(slices.Clone(literals), func(l literal) (found bool) {
		rest := sql
		for _, part := range placeholder.Split(l.value, -1) {
			if _, rest, found = strings.Cut(rest, compact(part)); !found {
				return false
			}
		}
		return true
	})
}
