package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/server"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// Replicas implements [store.Confirmer].
func (s *Store) Replicas() int { return len(s.server.Replicas()) }

// Confirm implements [store.Confirmer]. For each lease, it returns the earliest expiry that the nodes in
// [Config.Replicas] show for the lease's name and owner. A replica shows only what it has applied. If a node does not
// respond, nothing is confirmed.
func (s *Store) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	return s.server.Confirm(ctx, leases)
}

// node is a [server.Node].
type node struct {
	*sqlpool.Pool
	readExpiries batchText // expiriesSQL
}

// ReadExpiries implements [server.Node].
func (n node) ReadExpiries(ctx context.Context, leases []store.Lease, grants bool) (server.Expiries, error) {
	claims := make([]entry, len(leases))
	for i, lease := range leases {
		claims[i].name = lease.Name
	}

	q := newRequest(claims)
	seen := server.Expiries{Expires: make([]time.Time, len(leases))}
	query := sqlpool.Call{Op: "confirm", Priority: sqlpool.ToConfirm(grants), SQL: q.with(n.readExpiries)}
	err := n.Query(ctx, query, func() {}, func(rows *sql.Rows) error {
		var packed sql.RawBytes
		if err := rows.Scan(&seen.Server, &seen.Replica, &packed); err != nil {
			return err
		}

		results, err := q.unpack(packed, time.Time{})
		for i, r := range results {
			if r.row.Owner == leases[i].Owner {
				seen.Expires[i] = r.row.Expires
			}
		}
		return err
	})
	return seen, err
}

const describeSQL = `SELECT ` + nodeName + `,
	NOT ` + writable + `,
	UTC_TIMESTAMP(6),
	VERSION(),
	DATABASE(),
	CURRENT_USER(),
	@@global.innodb_flush_log_at_trx_commit,
	IF(@@global.log_bin, @@global.sync_binlog, 1)`

// Describe implements [server.Node].
func (n node) Describe(ctx context.Context) (d server.Description, err error) {
	var version, database, user string
	var flushLog, syncBinlog int
	query := sqlpool.Call{Op: "first query", SQL: describeSQL, Cancel: true}
	err = n.Query(ctx, query, func() {}, func(rows *sql.Rows) error {
		return rows.Scan(&d.Name, &d.Replica, (*clock)(&d.Now), &version, &database, &user, &flushLog, &syncBinlog)
	})

	d.Durability = durability(flushLog, syncBinlog)
	product := "MySQL"
	if number, _, found := strings.Cut(version, "-MariaDB"); found {
		product = "MariaDB"
		version = number
	}

	d.Connection = store.Finding{
		Check: "connection",
		Found: fmt.Sprintf("%s %s, database %s as %s", product, version, database, user),
	}

	if d.Replica {
		d.Connection.Found += "; the server is read-only"
		d.Connection.Remedy = "connect to the primary, or list all nodes: mysql://USER@A,B,C/DATABASE"
		d.Connection.Problem = true
	}
	return d, err
}

// Identify implements [server.Primary.Identify].
func (n node) Identify(ctx context.Context) (id server.Identity, err error) {
	err = n.Use(ctx, "identify the server", func(conn *sql.Conn) error {
		return conn.Raw(func(raw any) error {
			c := raw.(*connection)
			id.Node = c.node
			return c.readMembership(ctx, &id.Node)
		})
	})
	return id, err
}
