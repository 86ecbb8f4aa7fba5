package mssql_test

import (
	"runtime/debug"
	"testing"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	pace.Overlap()
	debug.SetGCPercent(400) // the simulator makes much garbage, and keeps little
	m.Run()
}
