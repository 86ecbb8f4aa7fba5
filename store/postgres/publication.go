package postgres

import "context"

// feedsSubscribers is true if the server can have a subscriber. A test server often cannot, although the application's
// migrations have given it a publication. PostgreSQL 19 raises effective_wal_level as soon as it has a logical replication
// slot, even if wal_level is replica. Earlier versions lack that setting.
const feedsSubscribers = `coalesce(current_setting('effective_wal_level', true), current_setting('wal_level')) = 'logical'
	AND current_setting('max_wal_senders') <> '0'`

// These queries find a publication that would include the table $1, whose schema is $2. They find none if the table exists,
// because then only its sequence is missing, or another session has just created it.
const (
	publishesAllSQL = `SELECT pubname::text
FROM pg_publication
WHERE puballtables
	AND to_regclass($1) IS NULL
	AND ` + feedsSubscribers + `
ORDER BY 1`

	publishesSchemaSQL = `SELECT p.pubname::text
FROM pg_publication AS p
JOIN pg_publication_namespace AS pn
	ON pn.pnpubid = p.oid
JOIN pg_namespace AS n
	ON n.oid = pn.pnnspid
WHERE n.nspname = $2
	AND to_regclass($1) IS NULL
	AND ` + feedsSubscribers + `
ORDER BY 1`
)

// publication implements [server.Primary.Publication]. It ignores a query that the server refuses, because an administrator
// may have revoked access to these catalogs, and pg_publication_namespace is new in PostgreSQL 15.
func (s *Store) publication(ctx context.Context) (string, error) {
	const op = "look for publications"
	names, err := s.texts(ctx, op, publishesAllSQL, s.table.String())
	if err == nil && len(names) == 0 {
		names, err = s.texts(ctx, op, publishesSchemaSQL, s.table.String(), s.table.schema)
	}

	switch {
	case refusesFact(err):
		return "", nil
	case err != nil || len(names) == 0:
		return "", err
	}
	return names[0], nil
}
