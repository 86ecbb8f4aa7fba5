package mysql_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// failGrants makes the first grants fail with an error number, after they have written their row. A counter of the server
// counts them, because a rollback does not touch it.
func (h *home) failGrants(times, number int) {
	h.ask(fmt.Sprintf(`CREATE TABLE failed (n INT AUTO_INCREMENT PRIMARY KEY);
	CREATE TRIGGER fail BEFORE INSERT ON leasehold_leases_tokens FOR EACH ROW BEGIN
		INSERT INTO failed VALUES ();
		IF LAST_INSERT_ID() <= %d THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = %d; END IF;
	END`, times, number))
}

// countFailures reads the counter of failGrants.
const countFailures = `SET @a = 0 /*!80000 , information_schema_stats_expiry = 0 */;
	SELECT auto_increment - 1 FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = 'failed'`

func requireBusy(t testing.TB, err error) {
	t.Helper()
	unavailable, ok := errors.AsType[*store.UnavailableError](err)
	require.True(t, ok && unavailable.Busy, "%v", err)
}

func TestHalfOfABatchIsNeverCommittedAndItsConnectionStays(t *testing.T) {
	h := newHome(t)
	user, address := h.user("")
	s := h.openAt(address, mysql.Config{MaxConns: 1})
	held, _ := h.grant(s, "held")
	h.ask("ALTER USER " + user + " ACCOUNT LOCK")

	backup := h.begin("LOCK TABLES leasehold_leases_tokens READ")
	_, err := s.Acquire(t.Context(), claim("half"))
	requireBusy(t, err)
	require.NotErrorIs(t, err, store.ErrUnclear)
	_, err = backup.ExecContext(t.Context(), "UNLOCK TABLES")
	require.NoError(t, err)

	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{held})), "no new login is possible")
	require.Equal(t, "held", h.ask("SELECT name FROM leasehold_leases"))
}

func TestServerRollsBackForAClientThatIsPausedAfterAnError(t *testing.T) {
	h := newHome(t)
	s, link := h.remote(mysql.Config{MaxConns: 1})
	require.NoError(t, s.EnsureSchema(t.Context()))
	h.failGrants(1, 1205)
	link.Delay(0, time.Hour)
	var paused sync.WaitGroup
	defer paused.Wait()
	defer s.Close()
	paused.Go(func() { _, _ = s.Acquire(t.Context(), claim("job")) })
	h.await(countFailures)
	h.begin("SET innodb_lock_wait_timeout = 10", // less than the time after which the client gives up
		"INSERT INTO leasehold_leases VALUES ('job', 'other', NOW(), NOW(), NOW(), NULL)")
}

func TestDeadlockIsRetriedAFewTimes(t *testing.T) {
	h := newHome(t)
	h.failGrants(7, 1213)
	s := h.open()
	_, err := s.Acquire(t.Context(), claim("job"))
	requireBusy(t, err)
	require.Equal(t, "4", h.ask(countFailures))
	h.grant(s, "job")
}

func TestUnknownErrorIsUnclearAndNotRetried(t *testing.T) {
	h := newHome(t)
	h.failGrants(2, 1180) // during the commit
	_, err := h.open().Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrUnclear)
	require.Equal(t, "1", h.ask(countFailures))
}

func TestLostResponseIsUnclearAndNotRetried(t *testing.T) {
	h := newHome(t)
	s, link := h.remote(mysql.Config{MaxConns: 1})
	require.NoError(t, s.EnsureSchema(t.Context()))
	link.LoseResponse()
	_, err := s.Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrUnclear)
	require.ErrorContains(t, err, "invalid connection: ", "with its cause")
}

func TestIdleConnectionThatTheServerHasClosedCostsNoCall(t *testing.T) {
	h := newHome(t)
	user, address := h.user("")
	s := h.openAt(address, mysql.Config{})
	require.NoError(t, s.EnsureSchema(t.Context()))
	h.killSessionsOf(user)
	h.grant(s, "job")
}

func TestClaimThatIsRefusedByATriggerDoesNotFailTheOthers(t *testing.T) {
	h := newHome(t)
	h.ask(`CREATE TRIGGER picky BEFORE INSERT ON leasehold_leases FOR EACH ROW BEGIN
		IF NEW.name = '7' THEN SIGNAL SQLSTATE '45000'; END IF;
	END`)
	s := h.open()
	var all sync.WaitGroup
	for i := range 40 { // they share statements, since they wait for the first login
		all.Go(func() {
			if _, err := s.Acquire(t.Context(), claim(fmt.Sprint(i))); i == 7 {
				assert.ErrorIs(t, err, store.ErrMisconfigured)
			} else {
				assert.NoError(t, err)
			}
		})
	}
	all.Wait()
}

func TestWrongSetupSaysWhatToDo(t *testing.T) {
	for remedy, change := range map[string]string{
		"check user and password": "ALTER USER {user} IDENTIFIED BY 'other'",
		"ACCOUNT UNLOCK":          "ALTER USER {user} ACCOUNT LOCK",
		"password has expired":    "ALTER USER {user} PASSWORD EXPIRE",
		"no permission in it":     "REVOKE ALL PRIVILEGES, GRANT OPTION FROM {user}",
		"lacks a permission":      "REVOKE DELETE ON leasehold_leases_tokens FROM {user}",
		"schema --apply":          "DROP TABLE leasehold_leases_tokens",
		"run EnsureSchema":        "ALTER TABLE leasehold_leases DROP COLUMN renewed",
	} {
		t.Run(remedy, func(t *testing.T) {
			h := newHome(t)
			user, address := h.user("S3cret")
			h.ask(strings.ReplaceAll(change, "{user}", user))
			_, err := h.openAt(strings.Replace(address, "@", ":S3cret@", 1), mysql.Config{}).Acquire(t.Context(), claim("job"))
			require.ErrorIs(t, err, store.ErrMisconfigured)
			require.ErrorContains(t, err, remedy)
			require.NotContains(t, err.Error(), "S3cret")
		})
	}
}

func TestAccountWithoutItsPluginIsRefusedAtOnce(t *testing.T) {
	h := newHome(t)
	user, address := h.user("")
	change := "mysql.user SET plugin = 'mysql_no_login'"
	if mysqltest.MariaDB() {
		change = "mysql.global_priv SET priv = JSON_SET(priv, '$.plugin', 'ed25519')"
	}
	h.ask("UPDATE " + change + " WHERE user = '" + user + "'; FLUSH PRIVILEGES")
	_, err := h.openAt(address, mysql.Config{}).Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrMisconfigured)
	require.ErrorContains(t, err, "IDENTIFIED WITH")
}

func TestPasswordChangesWhileALockIsHeld(t *testing.T) {
	h := newHome(t)
	user, address := h.user("first")
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("first\n"), 0o600))
	s := h.openAt(address, mysql.Config{PasswordFile: file, MaxConns: 1})
	held, _ := h.grant(s, "job")
	renew := func() error { return one(s.Renew(t.Context(), []store.Claim{held})) }

	h.ask("ALTER USER " + user + " IDENTIFIED BY 'second'")
	require.NoError(t, renew(), "the connection stays")
	require.NoError(t, os.WriteFile(file, []byte("second\n"), 0o600))
	h.killSessionsOf(user)
	require.NoError(t, renew())
}

// killSessionsOf closes the connections of a user from the server's side.
func (h *home) killSessionsOf(user string) {
	h.Helper()
	// MySQL 8.0 sometimes keeps listing a session long after KILL has closed its socket.
	live := "FROM information_schema.processlist WHERE user = '" + user + "' AND command <> 'Killed'"
	ids := strings.Fields(h.ask("SELECT id " + live))
	require.NotEmpty(h, ids)
	for _, id := range ids {
		h.ask("KILL " + id)
		h.await("SELECT COUNT(*) = 0 " + live + " AND id = " + id)
	}
}

func TestCloseEndsACallThatGetsNoResponse(t *testing.T) {
	h := newHome(t)
	s := h.unhurried()
	held, _ := h.grant(s, "job")
	h.lock("job")
	outcome := later(func() error { return one(s.Renew(context.WithoutCancel(t.Context()), []store.Claim{held})) })
	h.awaitWaiters(1)
	require.NoError(t, s.Close())
	require.ErrorIs(t, <-outcome, store.ErrUnclear)
	_, err := s.Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrInvalid)
}
