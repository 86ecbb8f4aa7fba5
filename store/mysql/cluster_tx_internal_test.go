package mysql

import (
	"context"
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/store"
)

func TestInvisibleGrantSuggestsAFormerPrimaryInEveryCluster(t *testing.T) {
	for c, cause := range map[cluster]string{
		onePrimary:       "former primary",
		galera:           "wsrep_sync_wait=1",
		severalPrimaries: "group_replication_consistency='BEFORE'",
	} {
		for _, beganAfterGrant := range []bool{true, false} {
			err := new(Store).notVisible(c, "job", &dialect.Notes{BeganAfterGrant: beganAfterGrant})
			assert.ErrorIs(t, err, store.ErrInvalid)
			assert.ErrorContains(t, err, cause)
			assert.True(t, isReadOnly(err), "DoTx must close its connection after: %v", err)
		}
	}
}

// The transaction's database fails every statement, so a check that returns nil has sent none.
func TestOnlyAMultiPrimaryClusterSkipsTheCheckOfItsServer(t *testing.T) {
	for c, checked := range map[cluster]bool{noCluster: true, onePrimary: true, severalPrimaries: false, galera: false} {
		s := &Store{seen: new(seenCluster)}
		s.seen.note(c)
		err := s.checkServer(t.Context(), emptydb.Begin(t))
		assert.Equal(t, checked, err != nil, "cluster %d: %v", c, err)
	}
}

func TestOnlyAnUnknownErrorSuggestsAnotherDriver(t *testing.T) {
	unknown := errors.New("unrecognized token")
	assert.True(t, isForeign(t.Context(), unknown))
	for _, err := range []error{nil, &mysql.MySQLError{Number: 1047}, mysql.ErrInvalidConn} {
		assert.False(t, isForeign(t.Context(), err), err)
	}

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	assert.False(t, isForeign(canceled, unknown))
}
