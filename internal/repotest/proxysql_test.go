package repotest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	sqlComment   = regexp.MustCompile(`(?m)^--.*\n`)
	otherComment = regexp.MustCompile(`(?s)/\*(M!|\+).*?\*/`)
	commentMark  = regexp.MustCompile(`/\*!\d*|\*/`)
	userVariable = regexp.MustCompile(`[^@]@\w`)
	lockingRead  = regexp.MustCompile(`LOCK IN SHARE MODE|FOR SHARE|FOR UPDATE`)
)

// digest returns the text with which ProxySQL compares a rule. It has the contents of MySQL's executable comments, but no
// other comments. ProxySQL also replaces the literals, which does not matter here.
func digest(request string) string {
	request = sqlComment.ReplaceAllString(request, "")
	request = otherComment.ReplaceAllString(request, " ")
	request = commentMark.ReplaceAllString(request, " ")
	return strings.Join(strings.Fields(request), " ")
}

// A rule with multiplex = 2 lets ProxySQL share the connection of a session although a request has an @. That is right for a
// fence, but a batch that sets user variables must keep its connection. With apply = 1, no later rule can cache a fence.
func TestRuleForProxySQLMatchesEachFenceAndNoBatch(t *testing.T) {
	rule := regexp.MustCompile("(?i)" + excerpt(t, read(t, "docs/mysql.md"), `VALUES \(3, 1, '(.*)', 2, 1\);`))
	before, rest, found := strings.Cut(read(t, "store/mysql/statements.sql"), "-- Fences, which run on the application's connection\n")
	require.True(t, found)
	fences, after, found := strings.Cut(rest, "-- Connecting and setting up\n")
	require.True(t, found)

	matched := 0
	for statement := range strings.SplitSeq(fences, ";\n") {
		if lockingRead.MatchString(statement) || strings.Contains(statement, "read_only") {
			assert.Regexp(t, rule, digest(statement))
			matched++
		}
	}
	assert.Equal(t, 8, matched, "seven locking reads, and the question whether the server is read-only")

	batches := 0
	for batch := range strings.SplitSeq(before+after, "\n\n") {
		if text := digest(batch); userVariable.MatchString(text) {
			assert.NotRegexp(t, rule, text)
			batches++
		}
	}
	assert.Positive(t, batches)
}
