package mysql

import (
	"context"
	"database/sql/driver"

	"github.com/aaravsoft/leasehold/internal/dsn/mysqldsn"
)

// OpenRewriting is like Open, but the Store sends what rewrite makes of each text.
func OpenRewriting(address string, cfg Config, rewrite func(text string) string) (*Store, error) {
	return open(address, cfg, func(at *mysqldsn.Address) driver.Connector { return rewriter{connector{at}, rewrite} })
}

// UseLists makes a Store send a single claim like many, in a list.
func (s *Store) UseLists() {
	texts := []*text{&s.renewals, &s.lockedRenewal, &s.get}
	for _, w := range []*write{s.inserts, s.turns, s.takeovers, s.passes, s.nexts, s.laters, s.releases, s.finishes} {
		texts = append(texts, &w.skipping, &w.waiting)
	}
	for _, t := range texts {
		t.one = `@claims = NULL;
		SET @claims = JSON_ARRAY(JSON_ARRAY(HEX(@name), IF(@place = CONCAT('leasehold/next/', @name), '', HEX(@place)),
			 HEX(@owner), HEX(@other), HEX(@note), @ttl, @waited)), ` + t.many
	}
}

type rewriter struct {
	connector
	rewrite func(string) string
}

func (r rewriter) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := r.connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return rewriting{conn.(*connection), r.rewrite}, nil
}

type rewriting struct {
	*connection
	rewrite func(string) string
}

func (r rewriting) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	return r.connection.QueryContext(ctx, r.rewrite(text), args)
}
