package otelleasehold

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// ScopeName is the instrumentation scope of the spans and metrics.
const ScopeName = "github.com/aaravsoft/leasehold/otelleasehold"

// NewTracer returns a tracer for [mutex.Config.Tracer]. Several clients may share it. NewTracer fails only if the meter
// provider rejects an instrument.
//
// Set the global providers before you call NewTracer, so that the counters start at zero. At shutdown, close the client
// before the providers, so that the last spans are exported.
func NewTracer(options ...Option) (mutex.Tracer, error) {
	var c config
	for _, o := range options {
		o.apply(&c)
	}

	m, err := newMetrics(cmp.Or(c.meterProvider, otel.GetMeterProvider()).Meter(ScopeName))
	if err != nil {
		return nil, fmt.Errorf("otelleasehold: %w", err)
	}

	return &tracer{
		config:  c,
		metrics: m,
		spans:   cmp.Or(c.tracerProvider, otel.GetTracerProvider()).Tracer(ScopeName),
	}, nil
}

type tracer struct {
	config
	metrics
	spans trace.Tracer
}

var _ mutex.WaitTracer = (*tracer)(nil)

// A stage is the state of one wait or one hold. The context carries it from the method that starts the stage to the
// method that ends it.
//
// A user's tracer may embed this one and skip any call, so the context may contain no stage, or the stage of an outer
// lock. Comparing the owner detects the second case.
type stage struct {
	owner   string // the owner ID of the lock, or "" while the caller is waiting
	span    trace.Span
	class   []attribute.KeyValue // empty, or leasehold.class
	standby bool                 // the caller has mutex.WithStandby
	state   string               // the state of a hold; needs no mutex, because changes are reported one at a time
}

// with returns the attributes of a measurement.
func (s *stage) with(more ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributes(append(more, s.class...)...)
}

func (t *tracer) class(name string) []attribute.KeyValue {
	if t.classOf != nil {
		if class := t.classOf(name); class != "" {
			return []attribute.KeyValue{keyClass.String(class)}
		}
	}
	return nil
}

// stageKey is the key of a stage in a context.
type stageKey struct {
	tracer *tracer
	span   string
}

const (
	waitSpan = "leasehold.wait"
	holdSpan = "leasehold.hold"
)

func (t *tracer) start(ctx context.Context, s *stage, spanName, name string) context.Context {
	_, s.span = t.spans.Start(ctx, spanName, trace.WithAttributes(s.class...))
	if t.namesInSpans {
		s.span.SetAttributes(keyName.String(name))
	}
	return context.WithValue(ctx, stageKey{t, spanName}, s)
}

// stage returns the wait or the hold with this owner, or nil.
func (t *tracer) stage(ctx context.Context, spanName, owner string) *stage {
	if s, ok := ctx.Value(stageKey{t, spanName}).(*stage); ok && s.owner == owner {
		return s
	}
	return nil
}

// fail sets the status of a span, and returns its error.type.
func (t *tracer) fail(span trace.Span, err error) attribute.KeyValue {
	description := ""
	if t.namesInSpans {
		description = err.Error()
	}
	span.SetStatus(codes.Error, description)
	return keyErrorType.String(errorType(err))
}

// WaitStart does not make its span the current one, so that the hold becomes a sibling of the wait and not its child.
func (t *tracer) WaitStart(ctx context.Context, name string) context.Context {
	return t.startWait(ctx, &stage{class: t.class(name)}, name)
}

func (t *tracer) StandbyStart(ctx context.Context, name string) context.Context {
	return t.startWait(ctx, &stage{class: t.class(name), standby: true}, name)
}

func (t *tracer) startWait(ctx context.Context, wait *stage, name string) context.Context {
	ctx = t.start(ctx, wait, waitSpan, name)
	t.countWaiter(ctx, wait, 1)
	return ctx
}

func (t *tracer) countWaiter(ctx context.Context, wait *stage, n int64) {
	t.waiters.Add(ctx, n, wait.with())
	if wait.standby {
		t.standbys.Add(ctx, n, wait.with())
	}
}

func (t *tracer) AttemptFailed(e mutex.Event) {
	t.failures.Add(context.Background(), 1, metric.WithAttributes(keyErrorType.String(errorType(e.Err))))
}

func (t *tracer) WaitEnd(ctx context.Context, e mutex.Event) {
	wait := t.stage(ctx, waitSpan, "")
	if wait == nil {
		return
	}

	var outcome []attribute.KeyValue
	switch {
	case e.Err == nil:
		wait.owner = e.Owner
		outcome = append(outcome, keyResult.String("acquired"))
	case errors.Is(e.Err, mutex.ErrHeld):
		outcome = append(outcome, keyResult.String("refused"))
	default:
		failure := t.fail(wait.span, e.Err)
		outcome = append(outcome, keyResult.String("failed"), failure)
	}

	if errors.Is(e.Err, mutex.ErrOverloaded) {
		t.overloads.Add(ctx, 1)
	}

	t.countWaiter(ctx, wait, -1)
	t.waitDuration.Record(ctx, e.Waited.Seconds(), wait.with(outcome...))
	wait.span.SetAttributes(outcome...)
	wait.span.End()
}

func (t *tracer) HoldStart(ctx context.Context, e mutex.Event) context.Context {
	wait := cmp.Or(t.stage(ctx, waitSpan, e.Owner), &stage{})
	hold := &stage{owner: e.Owner, class: wait.class, state: "held"}

	// The label of a set has no class, but the acquired name may have one.
	if len(wait.class) == 0 || wait.class[0] == keyClass.String(otherClass) {
		if class := t.class(e.Name); class != nil {
			hold.class = class
		}
	}

	ctx = t.start(ctx, hold, holdSpan, e.Name)
	if t.namesInSpans {
		hold.span.SetAttributes(keyOwner.String(e.Owner))
	}

	t.count(ctx, hold, 1)
	if wait.standby {
		// A standby may hold its lock for weeks. As one trace, all its work would share a single sampling decision, and the
		// parent span would be exported last.
		return ctx
	}
	return trace.ContextWithSpan(ctx, hold.span)
}

func (t *tracer) HoldChange(ctx context.Context, e mutex.HoldEvent) {
	hold := t.stage(ctx, holdSpan, e.Owner)
	if hold == nil {
		return
	}

	t.count(ctx, hold, -1)
	switch {
	case e.AtRisk:
		hold.state = "at_risk"
	case e.Draining:
		hold.state = "draining"
	default:
		hold.state = "held"
	}

	t.count(ctx, hold, 1)
	hold.span.AddEvent("leasehold."+hold.state, trace.WithTimestamp(e.At))
}

func (t *tracer) HoldEnd(ctx context.Context, e mutex.HoldEvent) {
	hold := t.stage(ctx, holdSpan, e.Owner)
	if hold == nil {
		return
	}

	var outcome []attribute.KeyValue
	if e.Err != nil {
		failure := t.fail(hold.span, e.Err)
		outcome = append(outcome, failure)
	}
	if e.Reason != 0 {
		reason := keyReason.String(e.Reason.String())
		t.losses.Add(ctx, 1, metric.WithAttributes(reason))
		hold.span.SetAttributes(reason)
	}

	t.count(ctx, hold, -1)
	t.holdDuration.Record(ctx, e.Held.Seconds(), hold.with(outcome...))
	hold.span.SetAttributes(outcome...)
	hold.span.End(trace.WithTimestamp(e.At))
}

func (t *tracer) count(ctx context.Context, hold *stage, n int64) {
	t.locks.Add(ctx, n, hold.with(keyState.String(hold.state)))
}

func (t *tracer) BreakerChange(s breaker.State) {
	t.breakerChanges.Add(context.Background(), 1, metric.WithAttributes(keyBreaker.String(s.Phase.String())))
}
