package guard

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A Conn that is closed just after Raw has checked it looks like the zero Conn: not marked as done, and without a
// connection of the driver.
func TestDiscardSurvivesAConnectionThatHasJustClosed(t *testing.T) {
	assert.NotPanics(t, (&sqlTx{conn: new(sql.Conn)}).discard)
}
