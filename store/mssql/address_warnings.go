package mssql

import (
	"cmp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
)

// noteEmptyDatabase looks for a parameter for the database that has no value. The likely cause is an unset variable.
func (a *address) noteEmptyDatabase() {
	if name, given := a.config.Parameters[msdsn.Database]; !given || name != "" {
		return
	}

	a.whyNoNewTable = dsn.EmptyDatabase
	a.warnings.Add(dsn.Warning(
		`the parameter "database" is empty, so the login's default database is used`,
		"name the database",
	))
}

// warnOfUnusedValues adds a warning for each parameter that the driver knows, but ignores in this combination or with
// this value.
func (a *address) warnOfUnusedValues(isURL bool) {
	c := a.config
	if isURL && c.Port != 0 && c.Instance != "" {
		a.warnings.Add(dsn.Warning("the path is not used, because there is a port", "remove it"))
	}

	skipsVerification := c.TLSConfig == nil || c.TrustServerCertificate
	if c.Parameters[msdsn.Certificate] != "" && skipsVerification {
		a.warnings.Add(dsn.Warning(
			`the parameter "certificate" is not used`,
			"write encrypt=true, without TrustServerCertificate",
		))
	}
	if version := c.Parameters[msdsn.TLSMin]; version != "" && msdsn.TLSVersionFromString(version) == 0 {
		a.warnings.Add(dsn.Warning(`the parameter "tlsmin" is not used`, "write tlsmin=1.2 or tlsmin=1.3"))
	}

	intent := c.Parameters[msdsn.ApplicationIntent]
	if intent != "" && !c.ReadOnlyIntent && !strings.EqualFold(intent, "ReadWrite") {
		a.warnings.Add(dsn.Warning(
			`the parameter "applicationintent" is not used`,
			"its values are ReadOnly and ReadWrite",
		))
	}
}

// warnOfDifferences adds a warning for each parameter that means something else to the driver than to ADO.NET.
func (a *address) warnOfDifferences(params []dsn.Param) {
	c := a.config
	for _, p := range params {
		// For the password, see [address.passwordHint].
		if p.Key != msdsn.Password && dsnSyntax.Reads(p.Key) && a.opensWith("'", p.Value) {
			a.warnings.Add(dsn.Warning(
				"unlike ADO.NET, the driver keeps single quotes as a part of the parameter "+strconv.Quote(p.Key),
				"put the value in double quotes",
			))
		}
	}

	integrated := cmp.Or(
		c.Parameters["integrated security"],
		c.Parameters["integratedsecurity"],
		c.Parameters["trusted_connection"],
	)

	usesWindowsAccount := runtime.GOOS == "windows" && c.User == ""
	usesAccount := usesWindowsAccount || c.Parameters["authenticator"] != ""
	if slices.Contains([]string{"true", "yes", "sspi"}, strings.ToLower(integrated)) && !usesAccount {
		a.warnings.Add(dsn.Warning("unlike ADO.NET, the driver ignores Integrated Security and Trusted_Connection",
			"on Windows, name no user; elsewhere, write authenticator=krb5, or give a user and a password"))
	}

	if !isIP(c.FailOverPartner) && strings.ContainsAny(c.FailOverPartner, `:,\`) {
		a.warnings.Add(dsn.Warning(
			"unlike ADO.NET, the driver takes all of Failover Partner for the name of a host, "+
				"so it never reaches the partner",
			"write failoverpartner=HOST and failoverport=PORT",
		))
	}
}
