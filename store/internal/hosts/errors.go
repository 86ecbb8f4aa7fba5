package hosts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
)

// SplitBrainRemedy says what to do about two independent primaries. It takes no side, because no client can know which
// of them the operator wants: a failover and a promotion by mistake look the same.
const SplitBrainRemedy = "decide which server is the primary, then stop the other one, make it rejoin the cluster, " +
	"or remove it from the connection string"

var (
	errClosed    = errors.New("the store is closed")
	errSilent    = errors.New("no response")
	errHangs     = errors.New("the server does not commit")
	errMinority  = errors.New("split brain: the server is separate from the majority of its cluster")
	errNoStandby = errors.New("the server has too few synchronous standbys to commit")
)

// movedError is the error of a call that the store has ended by moving to another host.
type movedError struct {
	from string
	to   string
}

func (e *movedError) Error() string {
	return fmt.Sprintf("the store has moved from %s to %s", e.from, e.to)
}

// Retry calls f, and calls it once more if the store has ended the first call by moving to another host. Repeating f must
// be harmless, because the first call may have been applied.
func Retry[T any](f func() (T, error)) (T, error) {
	result, err := f()
	return RetryIfMoved(result, err, f)
}

// RetryIfMoved is like [Retry], for a caller that has already made the first call itself.
func RetryIfMoved[T any](result T, first error, f func() (T, error)) (T, error) {
	if _, moved := errors.AsType[*movedError](first); !moved {
		return result, first
	}

	result, err := f()
	if second, ok := errors.AsType[*store.UnavailableError](err); ok && errors.Is(first, store.ErrUnclear) {
		unclear := *second // callers of a batched statement may share the original
		unclear.Unclear = true
		return result, &unclear
	}
	return result, err
}

// errSplitBrain returns the error for hosts that are independent primaries.
func (l *List) errSplitBrain(s *situation, hosts []int) error {
	var primaries []string
	for _, host := range hosts {
		name := l.config.Names[host]
		if facts := s.reports[host].node.String(); facts != "" {
			name += " (" + facts + ")"
		}
		primaries = append(primaries, name)
	}

	effect := "so no lock is granted or renewed"
	needsQuorum := func(host int) bool { return s.reports[host].node.Quorum == NeedsQuorum }
	if !l.writes.Load() && slices.ContainsFunc(hosts, needsQuorum) {
		effect = "and a program that only reads cannot test which of them can commit"
	}

	return &servererr.AdviceError{
		Err:    fmt.Errorf("split brain: %s are independent primaries, %s", strings.Join(primaries, " and "), effect),
		Remedy: SplitBrainRemedy,
	}
}

// relevance orders the reasons why hosts are unusable. The first reason decides the class of the error.
type relevance int

const (
	misconfigured relevance = iota // for example a wrong password, which no other host would accept either
	distrusted                     // the host accepts writes, so the user will wonder why it is not used
	unreachable                    // the host may be the primary
	readOnly
)

// reason says why one host is unusable.
type reason struct {
	relevance relevance
	err       error
}

// reasons returns why each host that was asked is unusable, the most relevant reason first.
func (l *List) reasons(s *situation) (all []reason) {
	for host, r := range s.reports {
		if r.stage != unasked {
			why := l.reason(s, host)
			why.err = fmt.Errorf("%s: %w", l.config.Names[host], why.err)
			all = append(all, why)
		}
	}
	slices.SortStableFunc(all, func(a, b reason) int { return cmp.Compare(a.relevance, b.relevance) })
	return all
}

func (l *List) reason(s *situation, host int) reason {
	r := s.reports[host]
	switch {
	case r.stage == failed && l.config.Meaning(r.err).Kind != servererr.Outage:
		return reason{misconfigured, r.err}
	case r.stage == failed:
		return reason{unreachable, r.err}
	case !r.hasNode():
		return reason{unreachable, errSilent}
	case r.node.Role == Replica && r.node.Refusal != nil:
		return reason{readOnly, r.node.Refusal}
	case r.node.Refusal != nil:
		return reason{distrusted, r.node.Refusal}
	case s.isOutvoted(host):
		return reason{distrusted, errMinority}
	case r.node.Quorum == LacksQuorum:
		return reason{distrusted, errNoStandby}
	case !s.mayFollow(host):
		return reason{distrusted, l.memory.errWaiting(r.node)}
	}
	return reason{distrusted, errHangs}
}

// joinReasons returns one error that names all reasons, but wraps only the first.
func joinReasons(all []reason) error {
	err := all[0].err
	for _, other := range all[1:] {
		err = fmt.Errorf("%w; %s", err, other.err.Error())
	}
	return err
}
