package server

import (
	"context"
	"fmt"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
)

// Logical replication does not copy a new table's definition. If a publication includes the table, its first row stops each
// subscriber that lacks the table, and so ends the replication of the application's tables too.

// afterCreation has the steps that make a subscriber receive the locks. Their order is that of docs/postgresql.md.
const afterCreation = "; grant the subscription's role USAGE on the schema and SELECT on the table; " +
	"then run ALTER SUBSCRIPTION ... REFRESH PUBLICATION on each subscriber"

// whyNoNewTable explains why a missing table must not be created, and what to do instead. It returns "" if it may be created.
//
// The publisher cannot see whether its subscribers have the table, so it takes a person to create a published one.
func (p *Primary) whyNoNewTable(ctx context.Context) (string, error) {
	if p.WhyNoNewTable != "" || p.Publication == nil {
		return p.WhyNoNewTable, nil
	}

	name, err := p.Publication(ctx)
	if err != nil || name == "" {
		return "", err
	}

	advice := fmt.Sprintf("the publication %q includes new tables, so the first lock would stop each subscriber that lacks %s: "+
		"keep a subscriber's own locks in another schema; "+
		"run leasehold schema --apply, or the script of Schema, on each PostgreSQL subscriber", name, p.Table)
	if warn, requested := servererr.SchemaRequest(ctx); requested {
		warn(advice + ", if there is one" + afterCreation)
		return "", nil
	}
	return advice + ", and then on this database" + afterCreation, nil
}
