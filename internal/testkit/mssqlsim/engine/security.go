package engine

import (
	"slices"
	"strings"
	"sync"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
)

// principals are the logins of a node. Until one is added, every name and password is accepted and has all permissions.
type principals struct {
	mu     sync.Mutex
	logins map[string]principal
}

type principal struct {
	name, password string
	owner          bool
	blind          bool // it is denied VIEW DEFINITION
}

// AddOwner adds a login with all permissions in the database.
func (p *principals) AddOwner(name, password string) {
	p.add(principal{name: name, password: password, owner: true})
}

// AddUser adds a login that has only the permissions that it is granted.
func (p *principals) AddUser(name, password string) { p.add(principal{name: name, password: password}) }

// AddBlindUser is like AddUser, for a login that is denied VIEW DEFINITION. The catalog shows it no table, but it can use
// the permissions that it is granted.
func (p *principals) AddBlindUser(name, password string) {
	p.add(principal{name: name, password: password, blind: true})
}

func (p *principals) add(one principal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.logins == nil {
		p.logins = map[string]principal{}
	}
	p.logins[rows.Fold(one.name)] = one
}

// authenticate returns the principal of a login, or false.
func (p *principals) authenticate(name, password string) (principal, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.logins == nil {
		return principal{name: "dbo", owner: true}, true
	}
	one, ok := p.logins[rows.Fold(name)]
	return one, ok && one.password == password
}

// known returns the name of a principal of the database.
func (p *principals) known(name string) (string, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	one, ok := p.logins[rows.Fold(name)]
	return one.name, ok
}

// may reports whether a principal has a permission on the database (""), a "schema", or a "schema.table". A permission
// on the database or the schema includes the table.
func (who principal) may(catalog *rows.Catalog, permission, on string) bool {
	on = rows.Fold(on)
	schema, _, _ := strings.Cut(on, ".")
	return who.owner || slices.ContainsFunc(catalog.Grants, func(g rows.Grant) bool {
		return strings.EqualFold(g.Principal, who.name) && g.Permission == permission && (g.On == "" || g.On == schema || g.On == on)
	})
}

// sees reports whether the catalog shows a table to the principal: only if it has some permission on it, and is not blind.
func (who principal) sees(catalog *rows.Catalog, t *rows.Table) bool {
	if who.owner {
		return true
	}
	if who.blind {
		return false
	}
	permissions := []string{"SELECT", "INSERT", "UPDATE", "DELETE", "ALTER", "REFERENCES", "VIEW DEFINITION"}
	return slices.ContainsFunc(permissions, func(p string) bool { return who.may(catalog, p, t.FullName()) })
}

// need is a permission that a statement needs on a table.
type need struct {
	permission string
	table      *rows.Table
}

func (f *frame) check(needs []need) error {
	if f.session.who.owner {
		return nil
	}
	catalog, _ := f.session.catalog()
	for _, n := range needs {
		if !f.session.who.may(catalog, n.permission, n.table.FullName()) {
			return sqlerr.Denied(n.permission, n.table.Name, f.session.node.database, n.table.Schema)
		}
	}
	return nil
}
