package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/store"
)

func (a *app) newDoctor() *cobra.Command {
	var asJSON, readOnly bool
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check the database, and explain how to fix any problems",
		Long: `Check everything that locks depend on: the connection, encryption, permissions,
the table, server settings, free connections, latency, and any replicas. Each
line that needs attention says what to do.

Then try everything that locks need, from a grant to a fenced transaction, and
check the results. This uses scratch names that begin with leasehold-doctor/, so
it does not affect your locks. Their rows are removed, or expire after about 30
seconds if doctor is killed. doctor writes nothing if it has found a problem,
such as a split brain, or if the server could be a replica.

The exit code is 78 if there is a problem, and otherwise 0. If doctor has not
tried the locks, or has run out of time, the exit code can still be 0, but the
last line says that locks were not tried or are not proven.`,
		Example: `  leasehold doctor --store 'sqlserver://app@db?database=app&encrypt=true'
  leasehold doctor --json | jq -r 'select(.state != "ok") | .remedy'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.doctor(cmd.Context(), asJSON, readOnly) },
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object per line")
	// Writing is the default, because the exit code promises that locks work, and only a write proves that.
	cmd.Flags().BoolVar(&readOnly, "read-only", false, "skip the checks that write scratch rows")
	return cmd
}

// doctorTimeout is the deadline for Diagnose, which stops its trial after 40% of it, that is, after two minutes.
const doctorTimeout = 5 * time.Minute

// unprovenCheck is the check with which a diagnosis ends if its trial is incomplete. See [store.Diagnoser].
const unprovenCheck = "locks"

func (a *app) doctor(ctx context.Context, asJSON, readOnly bool) error {
	certificates := watchCertificates()
	findings, err := a.examine(ctx, readOnly)
	if err != nil {
		return err
	}

	findings = slices.Insert(findings, 1, certificates()...) // after the finding about the connection
	failed := slices.ContainsFunc(findings, func(f store.Finding) bool { return f.Problem })
	incomplete := findings[len(findings)-1].Check == unprovenCheck

	switch {
	case asJSON:
		err = a.printJSON(findings, display.NewFindingRow)
	case readOnly && !failed:
		err = a.printf("%s\nResult: no problem was found; locks were not tried.\n", a.terminal().Findings(findings))
	case failed || incomplete:
		err = a.printf("%s\nResult: locks are not proven to work.\n", a.terminal().Findings(findings))
	default:
		err = a.printf("%s", a.terminal().Findings(findings))
	}

	if err == nil && failed {
		return exitWith(codeMisconfigured)
	}
	return err
}

// examine checks the store. If the store cannot be opened, that is a finding too. Only a mistake in the CLI's own flags
// or variables is returned as an error.
func (a *app) examine(ctx context.Context, readOnly bool) ([]store.Finding, error) {
	st, err := a.address.Open(ctx, address.Existing) // a.open would print the warnings, which doctor lists as findings
	if errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrMisconfigured) {
		return []store.Finding{store.FailedCheck("store", err)}, nil
	}
	if err != nil {
		return nil, err
	}
	defer st.Close()

	ctx, cancel := context.WithTimeout(ctx, doctorTimeout)
	defer cancel()

	var findings []store.Finding
	if readOnly {
		// The finding has no remedy, because a probe may raise an alert for any advice.
		findings = append(st.DiagnoseReadOnly(ctx), store.Finding{
			Check: unprovenCheck,
			Found: "locks are not proven: they were not tried, because of --read-only",
		})
	} else {
		findings = st.Diagnose(ctx)
	}

	for i, f := range findings {
		hint := a.address.LoginHint()
		if f.Problem && hint != "" && strings.Contains(f.Remedy, "password") {
			findings[i].Remedy += "; " + hint
		}
	}
	return findings, nil
}
