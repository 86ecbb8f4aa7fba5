package otelleasehold

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/breaker"
)

const (
	keyClass     attribute.Key = "leasehold.class"
	keyName      attribute.Key = "leasehold.name"
	keyOwner     attribute.Key = "leasehold.owner"
	keyResult    attribute.Key = "leasehold.result"
	keyState     attribute.Key = "leasehold.state"
	keyReason    attribute.Key = "leasehold.reason"
	keyBreaker   attribute.Key = "leasehold.breaker.state"
	keyErrorType attribute.Key = "error.type"
)

// buckets are the histogram boundaries in seconds. They range from one round trip to a job that takes an hour.
var buckets = metric.WithExplicitBucketBoundaries(
	0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3600,
)

type metrics struct {
	waitDuration   metric.Float64Histogram
	holdDuration   metric.Float64Histogram
	waiters        metric.Int64UpDownCounter
	standbys       metric.Int64UpDownCounter
	locks          metric.Int64UpDownCounter
	losses         metric.Int64Counter
	breakerChanges metric.Int64Counter
	failures       metric.Int64Counter
	overloads      metric.Int64Counter
}

func newMetrics(meter metric.Meter) (m metrics, err error) {
	var errs [9]error
	m.waitDuration, errs[0] = meter.Float64Histogram("leasehold.wait.duration", metric.WithUnit("s"), buckets,
		metric.WithDescription("Time from the call of Lock until it returns."))
	m.holdDuration, errs[1] = meter.Float64Histogram("leasehold.hold.duration", metric.WithUnit("s"), buckets,
		metric.WithDescription("Time from the grant of a lock until its release or loss."))
	m.waiters, errs[2] = meter.Int64UpDownCounter("leasehold.waiters", metric.WithUnit("{caller}"),
		metric.WithDescription("Callers that wait for a lock."))
	m.locks, errs[3] = meter.Int64UpDownCounter("leasehold.locks", metric.WithUnit("{lock}"),
		metric.WithDescription("Locks that this process holds, by state."))
	m.losses, errs[4] = meter.Int64Counter("leasehold.losses", metric.WithUnit("{lock}"),
		metric.WithDescription("Locks that were lost before Unlock, by reason."))
	m.breakerChanges, errs[5] = meter.Int64Counter("leasehold.breaker.changes", metric.WithUnit("{change}"),
		metric.WithDescription("Changes of the circuit breaker around the store, by new state."))
	m.standbys, errs[6] = meter.Int64UpDownCounter("leasehold.standbys", metric.WithUnit("{caller}"),
		metric.WithDescription("Waiting callers that may wait for days, such as candidates for leader."))
	m.failures, errs[7] = meter.Int64Counter("leasehold.failures", metric.WithUnit("{request}"),
		metric.WithDescription("Requests for a lock that have failed because of the store or its replicas."))
	m.overloads, errs[8] = meter.Int64Counter("leasehold.overloads", metric.WithUnit("{caller}"),
		metric.WithDescription("Callers that were rejected because the store is overloaded."))
	if err := errors.Join(errs[:]...); err != nil {
		return metrics{}, err
	}

	// Initialize every counter to zero. A time series that first appears with the value 1 shows no increase, so an alert
	// would miss the first loss. This is also why the counters have no class: the classes are not known in advance.
	for reason := mutex.Unconfirmed; reason <= mutex.Abandoned; reason++ {
		m.losses.Add(context.Background(), 0, metric.WithAttributes(keyReason.String(reason.String())))
	}

	for phase := breaker.Closed; phase <= breaker.HalfOpen; phase++ {
		m.breakerChanges.Add(context.Background(), 0, metric.WithAttributes(keyBreaker.String(phase.String())))
	}

	for _, class := range []error{mutex.ErrUnavailable, mutex.ErrMisconfigured} {
		m.failures.Add(context.Background(), 0, metric.WithAttributes(keyErrorType.String(errorType(class))))
	}

	m.overloads.Add(context.Background(), 0)
	return m, nil
}

// errorTypes maps errors to the values of error.type. The first match wins, so the classes come before the errors of a
// context, which the same error may match too.
var errorTypes = []struct {
	err  error
	name string
}{
	{mutex.ErrLost, "lost"},
	{mutex.ErrClosed, "closed"},
	{mutex.ErrUnavailable, "unavailable"},
	{mutex.ErrMisconfigured, "misconfigured"},
	{mutex.ErrInvalid, "invalid"},
	{context.DeadlineExceeded, "timeout"},
	{context.Canceled, "canceled"},
}

func errorType(err error) string {
	for _, t := range errorTypes {
		if errors.Is(err, t.err) {
			return t.name
		}
	}
	return "_OTHER"
}
