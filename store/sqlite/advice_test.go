package sqlite

import (
	"context"
	"database/sql"
	"regexp"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var advisedParameters = regexp.MustCompile(`_txlock=\S+`)

// driverErrors returns the errors that tell an application to use the store's driver.
func driverErrors(t *testing.T) map[string]error {
	t.Helper()
	errs := map[string]error{}
	_, errs["another program's file"] = Open(database(`CREATE TABLE customers (id INTEGER)`)(t))
	_, errs["a damaged file"] = Open(damagedFile(t))

	s := openStore(t, newPath(t), systemClock())
	lease := grant(t, s, claim("job", time.Hour))
	errs["another database"] = s.Fence(t.Context(), begin(t, application(t, newPath(t))), lease)

	if runtime.GOOS != "windows" { // Windows accepts a second copy
		s.library = []string{"another build"}
		errs["another copy of SQLite"] = s.Fence(t.Context(), begin(t, application(t, s.path)), lease)
	}
	return errs
}

// This test takes the parameters from the printed advice, and applies them to the application's own pool.
func TestAdviceToSwitchDriversKeepsTheFormatOfTimes(t *testing.T) {
	t.Parallel()
	const storedByMattn = "2027-03-01 00:00:00+01:00"
	day := time.Date(2027, 3, 1, 0, 0, 0, 0, time.FixedZone("CET", 3600))

	for cause, advice := range driverErrors(t) {
		t.Run(cause, func(t *testing.T) {
			require.ErrorContains(t, advice, "modernc.org/sqlite")
			s := openStore(t, newPath(t), systemClock())
			db := connect(t, s.path+"?"+advisedParameters.FindString(advice.Error()))
			_, err := db.ExecContext(t.Context(), "CREATE TABLE bookings (day datetime UNIQUE)")
			require.NoError(t, err)
			_, err = db.ExecContext(t.Context(), "INSERT INTO bookings VALUES (?)", storedByMattn)
			require.NoError(t, err)

			book := func(day time.Time) error {
				return newClient(t, s).DoTx(t.Context(), db, "bookings", func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, "INSERT INTO bookings VALUES (?)", day)
					return err
				})
			}
			require.ErrorContains(t, book(day), "UNIQUE", "that day is already booked")
			require.NoError(t, book(day.AddDate(0, 0, 1)))
		})
	}
}
