package repotest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// release is an entry of the changelog.
type release struct {
	version string // such as 0.11.0
	date    string // such as 2026-12-31
	commit  string
}

var (
	releaseHeading = regexp.MustCompile(`(?m)^## (\d\S*)\n\n(?:(\d{4}-\d\d-\d\d), commit (\w+))?`)
	requirement    = regexp.MustCompile(`(?m)^\s*` + regexp.QuoteMeta(module) + ` (v\S+)`)
	pseudoVersion  = regexp.MustCompile(`(\d{8})\d{6}-(\w{12})$`)
)

// isIn reports whether a module version certainly contains the release. Another commit of the release's day may be older
// or newer, and a shallow clone has no history to ask.
func (r release) isIn(version string) bool {
	parts := pseudoVersion.FindStringSubmatch(version)
	if parts == nil {
		return version == "v"+r.version
	}
	day, commit := parts[1], parts[2]
	later := day > strings.ReplaceAll(r.date, "-", "")
	return later || strings.HasPrefix(commit, r.commit)
}

// Users do not see the replace line in the go.mod of otelleasehold. If they get that module first, its requirement
// decides which library they run.
func TestOtelleaseholdRequiresTheLastRelease(t *testing.T) {
	heading := releaseHeading.FindStringSubmatch(read(t, "CHANGELOG.md"))
	require.NotNil(t, heading)
	last := release{version: heading[1], date: heading[2], commit: heading[3]}
	require.NotEmpty(t, last.commit, "the changelog must give the date and the commit of %s", last.version)

	required := requirement.FindStringSubmatch(read(t, "otelleasehold/go.mod"))
	require.NotNil(t, required)
	assert.True(t, last.isIn(required[1]),
		"%s may be older than %s, and on the day of a release, only the release's own commit counts: run tools/release/pin %s",
		required[1], last.version, last.commit)
}

func TestVersionsThatContainARelease(t *testing.T) {
	r := release{version: "0.11.0", date: "2026-12-31", commit: "12b5b32b"}
	for version, want := range map[string]bool{
		"v0.11.0":                            true,
		"v0.0.0-20261231055604-12b5b32b31d8": true,
		"v0.0.0-20270101000000-aaaaaaaaaaaa": true,
		"v0.0.0-20261231000000-aaaaaaaaaaaa": false,
		"v0.0.0-20261226013213-be9077f3cfc8": false,
		"v0.10.0":                            false,
	} {
		assert.Equal(t, want, r.isIn(version), version)
	}
}
