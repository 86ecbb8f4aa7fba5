package mysql

import (
	"context"
	"database/sql/driver"
	"strings"
	"sync"
)

// StopSweeps keeps a Store from starting sweeps.
func (s *Store) StopSweeps() { s.sweeper.Stop() }

// OpenStepwise is like OpenRewriting, but the Store sends each batch in parts. It calls pause before each statement on
// the table of leases, and does not wait for locked rows.
func OpenStepwise(address string, rewrite func(text string) string, pause func()) (*Store, error) {
	turn := new(sync.Mutex)
	return open(address, Config{}, func(to connector) driver.Connector { return stepper{rewriter{to, rewrite}, pause, turn} })
}

type stepper struct {
	rewriter
	pause func()

	// turn lets one session send at a time. A Release of several claims can use two sessions, and the second one would
	// otherwise lock rows while the test believes that the call has paused.
	turn *sync.Mutex
}

func (s stepper) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := s.rewriter.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return stepping{conn.(rewriting), s.pause, s.turn}, nil
}

type stepping struct {
	rewriting
	pause func()
	turn  *sync.Mutex
}

// divisible removes MariaDB's compound statements, which MySQL ignores too, and the timeout for a frozen client.
var divisible = strings.NewReplacer(
	beginBlock, "",
	endBlock, "",
	"/*M! IF @chosen IS NOT NULL THEN */", "",
	"/*M! END IF; */", "",
	"wait_timeout = 1;", idleTimeout+";",
	forUpdate+";", forUpdate+"NOWAIT;",
)

// inCompany makes a list in which no claim is chosen behave as if it had a further claim that is.
var inCompany = strings.NewReplacer(
	manyClaims.numbers, "IFNULL("+manyClaims.numbers+", '999')",
	"@chosen, @rows", "NULLIF(@chosen, '999'), @rows",
)

func (s stepping) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	s.turn.Lock()
	defer s.turn.Unlock()

	text = inCompany.Replace(divisible.Replace(text))
	part := ""
	for statement := range strings.SplitAfterSeq(text, ";") {
		if strings.Contains(statement, "`leasehold_leases`") {
			if err := s.send(ctx, part); err != nil {
				return nil, err
			}
			part = ""
			s.pause()
		}
		part += statement
	}
	return s.rewriting.QueryContext(ctx, part, args)
}

func (s stepping) send(ctx context.Context, part string) error {
	rows, err := s.rewriting.QueryContext(ctx, part, nil)
	if err != nil {
		return err
	}
	return rows.Close()
}
