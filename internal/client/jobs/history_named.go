package jobs

import (
	"context"
	"strings"

	"github.com/aaravsoft/leasehold/store"
)

// Depending on the store, one request lists between smallPage and largePage rows.
const (
	smallPage = 100
	largePage = store.MaxBatch
)

// fewNames is a number of names that are always cheap to look up one by one.
const fewNames = 20

// ReadNamed is like [ReadAll], but only for the jobs with the given names. Finding their records takes at most a few
// requests for each name, however many other jobs there are.
func ReadNamed(ctx context.Context, st store.Inspector, names []string) ([]History, error) {
	if len(names) == 0 {
		return nil, nil
	}

	byName, err := scanRecords(ctx, st, names)
	if err != nil {
		return nil, err
	}
	return settleAll(ctx, st, byName)
}

// scanRecords returns the records of the named jobs. Most locks are not jobs, so a scan usually needs only one request for
// all names. But it also meets the records of other jobs, so it gives up after [scanLimit] rows.
func scanRecords(ctx context.Context, st store.Inspector, names []string) (map[string][]Run, error) {
	wanted := map[string]bool{}
	for _, name := range names {
		wanted[name] = true
	}

	byName := map[string][]Run{}
	scanned := 0
	for row, err := range st.List(ctx, rowsOfAll(names)) {
		if err != nil {
			return nil, err
		}

		scanned++
		if scanned == scanLimit(len(names)) {
			return lookUpRecords(ctx, st, names)
		}
		if r, ok := parse(row); ok && wanted[r.Name] {
			byName[r.Name] = append(byName[r.Name], r)
		}
	}
	return byName, nil
}

// scanLimit returns the number of rows after which a scan gives way to lookups, which is one page for each name. For many
// names, it assumes large pages. Otherwise, the lookups could cost many times as much as the whole scan.
func scanLimit(names int) int {
	if names <= fewNames {
		return names * smallPage
	}
	return names * largePage
}

// lookUpRecords returns the records of the named jobs, with a request for each.
func lookUpRecords(ctx context.Context, st store.Inspector, names []string) (map[string][]Run, error) {
	byName := map[string][]Run{}
	for _, name := range names {
		runs, err := recordsOf(ctx, st, name)
		if err != nil {
			return nil, err
		}
		byName[name] = runs
	}
	return byName, nil
}

// rowsOfAll returns the longest prefix that the rows of all the named jobs have in common.
func rowsOfAll(names []string) string {
	prefix := rowsOf(names[0])
	for _, name := range names[1:] {
		for !strings.HasPrefix(rowsOf(name), prefix) {
			prefix = cut(prefix, len(prefix)-1)
		}
	}
	return prefix
}
