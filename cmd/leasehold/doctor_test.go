package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

func TestDoctorNamesABlankInThePassword(t *testing.T) {
	t.Parallel()
	sim, _ := onServer(t)
	sim.Node.AddUser("app", secret)
	code, out, _ := inProcess(t, []string{storeVar + "=" + sim.DSNFor("app", secret+" ")}, "doctor", "--json")
	assert.Equal(t, codeMisconfigured, code)
	assert.Contains(t, out, "begins or ends with a blank")
}

func TestDoctorTakesAConnectionStringOfADONET(t *testing.T) {
	t.Parallel()
	sim, _ := onServer(t)
	sim.Node.AddOwner("app", secret) // so that it refuses any other password
	address := fmt.Sprintf("Server=tcp:%s;Initial Catalog=%s;Persist Security Info=False;User ID=app;MultipleActiveResultSets=False;Password=",
		strings.Replace(sim.Wire.Addr().String(), ":", ",", 1), sim.Node.Database())
	code, out, errs := inProcess(t, []string{storeVar + "=" + address + secret}, "doctor", "--read-only")
	assert.Zero(t, code, out+errs)
	assert.NotRegexp(t, "address|Azure's", out+errs)

	_, out, errs = inProcess(t, nil, "list", "--store", address+"'"+secret+"'")
	assert.Contains(t, errs, "single quotes")
	assert.Contains(t, errs, "can see the password")
	assert.NotContains(t, out+errs, secret)
}

func TestDoctorAndBenchAdviseOnAzure(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	s := site{dsn: simtest.Run(t, mssqlsim.Options{Node: engine.Config{Azure: true}}).DSN()}
	s.withTable(t)
	for _, args := range [][]string{{"doctor", "--json", "--read-only"}, {"bench", "--duration", "1s"}} {
		_, out, errs := s.tool(t, args...)
		assert.Contains(t, out+errs, "a TTL of 90s")
		assert.Contains(t, out+errs, "failover group")
	}
}

// The test is not parallel, because the runtime counts the certificates of the whole process.
func TestDoctorWarnsOfACertificateThatOnlyTheCLIAccepts(t *testing.T) {
	for _, negative := range []bool{true, false} {
		sim := simtest.Run(t, mssqlsim.Options{Wire: tds.Options{NegativeSerial: negative}})
		dsn := func(parameters string) string {
			return sim.Wire.DSN(mssqlsim.User, mssqlsim.Password, "database="+sim.Node.Database()+parameters)
		}
		site{dsn: dsn("&encrypt=disable")}.withTable(t)

		code, out, errs := site{dsn: dsn("")}.tool(t, "doctor", "--read-only") // only the login is encrypted

		assert.Zero(t, code, out+errs)
		assert.Equal(t, negative, strings.Contains(out, "x509negativeserial=1"), out)
	}
}
