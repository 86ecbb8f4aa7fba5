package repotest

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// usersOf says which public packages may depend on a driver, besides package leasehold, which links them all.
var usersOf = map[string][]string{
	"github.com/microsoft/go-mssqldb": {"store/mssql"},
	"github.com/jackc/pgx":            {"store/postgres", "mutex/mutexpgx"},
	"github.com/go-sql-driver/mysql":  {"store/mysql"},
	"modernc.org/sqlite":              {"store/sqlite"},

	"github.com/microsoft/go-mssqldb/azuread": nil, // it brings Azure's SDK
}

// A service links and downloads only the driver of its store. Test files count too, because `go mod tidy` records the
// dependencies of the tests of every package that a program links. A test that needs another driver belongs in
// internal/integration.
func TestPackagesNeedOnlyTheirOwnDriver(t *testing.T) {
	byPath := map[string]pkg{}
	for _, p := range packages(t) {
		byPath[p.ImportPath] = p
	}
	for _, p := range byPath {
		if !isPublic(p.name()) || p.name() == "" {
			continue
		}
		t.Run(p.name(), func(t *testing.T) {
			needed := neededBy(p, byPath)
			for driver, users := range usersOf {
				var chain string
				for path := range needed {
					if within(path, []string{driver}) {
						chain = needed[path]
					}
				}
				if slices.Contains(users, p.name()) {
					assert.NotEmpty(t, chain, "the package no longer needs %s", driver)
				} else {
					assert.Empty(t, chain, "the package's users would download %s", driver)
				}
			}
		})
	}
}

// neededBy returns the packages that p links, and those that their tests link, each with a chain of imports that leads
// to it. It does not look into other modules.
func neededBy(p pkg, byPath map[string]pkg) map[string]string {
	chains := map[string]string{}
	var visit func(chain string, paths ...string)
	visit = func(chain string, paths ...string) {
		for _, path := range paths {
			if chains[path] == "" {
				chains[path] = chain + " -> " + path
				visit(chains[path], byPath[path].Imports...)
			}
		}
	}
	visit("program", p.ImportPath)
	for path, chain := range maps.Clone(chains) {
		visit(chain+" (test)", slices.Concat(byPath[path].TestImports, byPath[path].XTestImports)...)
	}
	return chains
}

// isPublic reports whether users import a package of this module.
func isPublic(name string) bool {
	return !strings.Contains(name, "internal") && !within(name, []string{"cmd", "examples", "benchmarks", "chaos_test", "compat_test"})
}
