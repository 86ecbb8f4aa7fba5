package otelleasehold_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/leader"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/otelleasehold"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// rig is a client whose spans and metrics are recorded.
type rig struct {
	*mutex.Client
	t      *testing.T
	store  *faultstore.Store
	spans  *tracetest.SpanRecorder
	reader *metric.ManualReader
}

func newRig(t *testing.T, options ...otelleasehold.Option) *rig {
	return newRigWith(t, memory.New(), func(tracer mutex.Tracer) mutex.Tracer { return tracer }, options...)
}

// newRigWith gives the client a store, and a user's tracer that wraps the package's.
func newRigWith(t *testing.T, st store.Store, wrap func(mutex.Tracer) mutex.Tracer, options ...otelleasehold.Option) *rig {
	r := &rig{t: t, store: faultstore.Wrap(st), spans: tracetest.NewSpanRecorder(), reader: metric.NewManualReader()}
	tracer, err := otelleasehold.NewTracer(append(options,
		otelleasehold.WithTracerProvider(trace.NewTracerProvider(trace.WithSpanProcessor(r.spans))),
		otelleasehold.WithMeterProvider(metric.NewMeterProvider(metric.WithReader(r.reader))))...)
	require.NoError(t, err)
	r.Client, err = mutex.New(r.store, mutex.Config{Tracer: wrap(tracer)})
	require.NoError(t, err)
	t.Cleanup(func() {
		r.store.Clear()
		r.Close(context.Background())
	})
	return r
}

func (r *rig) outage() {
	r.store.Add(faultstore.Fault{Ops: faultstore.All, Fail: &store.UnavailableError{}})
}

// series has the values of counters, and the sums of histograms, by name and attributes without "leasehold.".
type series map[string]float64

func (r *rig) collect() series {
	synctest.Wait()
	var collected metricdata.ResourceMetrics
	require.NoError(r.t, r.reader.Collect(r.t.Context(), &collected))
	require.Equal(r.t, otelleasehold.ScopeName, collected.ScopeMetrics[0].Scope.Name)
	all := series{}
	for _, m := range collected.ScopeMetrics[0].Metrics {
		add := func(set attribute.Set, value float64) {
			all[strings.ReplaceAll(m.Name+"{"+set.Encoded(attribute.DefaultEncoder())+"}", "leasehold.", "")] = value
		}
		switch data := m.Data.(type) {
		case metricdata.Sum[int64]:
			for _, p := range data.DataPoints {
				add(p.Attributes, float64(p.Value))
			}
		case metricdata.Histogram[float64]:
			for _, p := range data.DataPoints {
				add(p.Attributes, p.Sum)
			}
		}
	}
	return all
}

func TestWaitsAndHoldsAreMeasuredByClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, otelleasehold.WithClass(otelleasehold.Match("a/*")))
		g, err := r.Lock(t.Context(), "a/1")
		require.NoError(t, err)
		go r.Lock(t.Context(), "a/1", mutex.WithWait(2*time.Second))
		assert.Subset(t, r.collect(), series{"waiters{class=a/*}": 1, "locks{class=a/*,state=held}": 1})
		time.Sleep(3 * time.Second)
		require.NoError(t, g.Unlock())
		assert.Subset(t, r.collect(), series{
			"waiters{class=a/*}": 0, "locks{class=a/*,state=held}": 0, "hold.duration{class=a/*}": 3,
			"wait.duration{class=a/*,result=acquired}": 0, "wait.duration{class=a/*,result=refused}": 2,
		})
		require.Len(t, r.spans.Ended(), 3)
		for _, span := range r.spans.Ended() {
			assert.Equal(t, codes.Unset, span.Status().Code, "a refusal is no failure")
		}
	})
}

type hourly struct{}

func (hourly) Next(t time.Time) time.Time { return t.Truncate(time.Hour).Add(time.Hour) }

func TestScheduledJobIsMeasuredAsOneLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, otelleasehold.WithClass(func(name string) string { return name }))
		g, err := r.Lock(t.Context(), "report", mutex.WithSchedule(hourly{}))
		require.NoError(t, err)
		assert.Subset(t, r.collect(), series{"locks{class=report,state=held}": 1})
		require.NoError(t, g.Unlock())
		_, err = r.Lock(t.Context(), "report", mutex.WithSchedule(hourly{}))
		require.ErrorIs(t, err, mutex.ErrHeld)

		measured := r.collect()
		assert.Contains(t, measured, "wait.duration{class=report,result=refused}")
		for name := range measured {
			assert.NotContains(t, name, "@")
		}
		assert.Len(t, r.spans.Ended(), 3)
	})
}

func TestSetHasTheClassOfItsLabel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, otelleasehold.WithClass(otelleasehold.Match("exports", "tenants")))
		for _, set := range []*mutex.Set{r.Counted("exports", 5), r.Any("tenants", "a", "b", "c")} {
			for range 3 {
				g, err := set.Lock(t.Context())
				require.NoError(t, err)
				defer g.Unlock()
			}
		}
		assert.Subset(t, r.collect(), series{"locks{class=exports,state=held}": 3, "locks{class=tenants,state=held}": 3})
	})
}

func TestTicksOfALeaderAreTracesOfTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		ctx, stop := context.WithCancel(t.Context())
		require.NoError(t, leader.Run(ctx, r.Client, "job", func(ctx context.Context) error {
			assert.False(t, oteltrace.SpanContextFromContext(ctx).IsValid(), "the span of a tick would have a parent")
			assert.Subset(t, r.collect(), series{"locks{state=held}": 1})
			stop()
			return nil
		}))
		assert.Subset(t, r.collect(), series{"locks{state=held}": 0})
		assert.Len(t, r.spans.Ended(), 2)
	})
}

func TestFailuresShowWhileAStandbyKeepsWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		assert.Subset(t, r.collect(), series{"failures{error.type=unavailable}": 0, "failures{error.type=misconfigured}": 0})
		require.NoError(t, r.Do(t.Context(), "job", func(context.Context) error { return nil }))
		r.store.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 3, Fail: &store.MisconfiguredError{}})
		r.store.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 2, Fail: &store.UnavailableError{}})
		go r.Counted("job", 3).Do(t.Context(), func(context.Context) error { return nil }, mutex.WithStandby())
		assert.Subset(t, r.collect(), series{"waiters{}": 1, "standbys{}": 1})
		time.Sleep(time.Minute)
		assert.Subset(t, r.collect(), series{
			"waiters{}": 0, "standbys{}": 0, "failures{error.type=misconfigured}": 3, "failures{error.type=unavailable}": 2,
		})
	})
}

// slow is a store that grants 500 locks per second.
type slow struct {
	store.Store
	worker chan struct{}
}

func (s slow) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	s.worker <- struct{}{}
	time.Sleep(2 * time.Millisecond)
	<-s.worker
	return s.Store.Acquire(ctx, c)
}

func TestCallersThatAreRejectedAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRigWith(t, slow{memory.New(), make(chan struct{}, 1)}, func(tracer mutex.Tracer) mutex.Tracer { return tracer })
		assert.Subset(t, r.collect(), series{"overloads{}": 0})
		var shed atomic.Int64
		var callers sync.WaitGroup
		for i := range 2500 {
			callers.Go(func() {
				if err := r.Do(t.Context(), strconv.Itoa(i), context.Cause, mutex.WithWait(time.Millisecond)); errors.Is(err, mutex.ErrOverloaded) {
					shed.Add(1)
				}
			})
		}
		callers.Wait()
		time.Sleep(time.Minute) // the store works off the requests of callers who have left
		require.Positive(t, shed.Load())
		got := r.collect()
		assert.Equal(t, shed.Load(), int64(got["overloads{}"]))
		assert.Contains(t, got, "wait.duration{error.type=unavailable,result=failed}")
		assert.NotContains(t, fmt.Sprint(got), "overloaded", "error.type keeps its values")
	})
}

func TestLockIsCountedInOneStateAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		ctx, cancel := context.WithCancel(t.Context())
		g, err := r.Lock(ctx, "job")
		require.NoError(t, err)
		r.outage()
		time.Sleep(13 * time.Second)
		assert.Subset(t, r.collect(), series{"locks{state=held}": 0, "locks{state=at_risk}": 1})
		r.store.Clear()
		time.Sleep(10 * time.Second)
		assert.Subset(t, r.collect(), series{"locks{state=held}": 1, "locks{state=at_risk}": 0})
		cancel()
		assert.Subset(t, r.collect(), series{"locks{state=held}": 0, "locks{state=draining}": 1})
		require.NoError(t, g.Unlock())
		assert.Subset(t, r.collect(), series{"locks{state=held}": 0, "locks{state=draining}": 0})
		var events []string
		for _, e := range r.spans.Ended()[1].Events() {
			events = append(events, e.Name)
		}
		assert.Equal(t, []string{"leasehold.at_risk", "leasehold.held", "leasehold.draining"}, events)
	})
}

func TestOutageIsReportedWithNamesOnlyOnRequest(t *testing.T) {
	for names, options := range map[bool][]otelleasehold.Option{false: nil, true: {otelleasehold.WithNamesInSpans()}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, options...)
			assert.Subset(t, r.collect(), series{"losses{reason=unconfirmed}": 0, "breaker.changes{breaker.state=open}": 0})
			g, err := r.Lock(t.Context(), "customer/1")
			require.NoError(t, err)
			defer g.Unlock()
			r.outage()
			_, err = r.Lock(t.Context(), "customer/2", mutex.WithWait(time.Minute))
			require.ErrorIs(t, err, mutex.ErrUnavailable)

			got := r.collect()
			assert.Subset(t, got, series{
				"losses{reason=unconfirmed}": 1, "locks{state=at_risk}": 0, "waiters{}": 0,
				"hold.duration{error.type=lost}": 27, "wait.duration{error.type=unavailable,result=failed}": 60,
			})
			assert.Positive(t, got["breaker.changes{breaker.state=open}"])
			assert.NotContains(t, fmt.Sprint(got), "customer")
			for i, errorType := range []string{"lost", "unavailable"} {
				span := tracetest.SpanStubFromReadOnlySpan(r.spans.Ended()[1+i])
				assert.Equal(t, codes.Error, span.Status.Code)
				assert.Contains(t, span.Attributes, attribute.String("error.type", errorType))
				exported, err := json.Marshal(span)
				require.NoError(t, err)
				assert.Equal(t, names, bytes.Contains(exported, []byte("customer")))
			}
		})
	}
}

func TestNestedLocksEndTheirOwnSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, otelleasehold.WithClass(otelleasehold.Match("outer", "inner")))
		require.NoError(t, r.Do(t.Context(), "outer", func(ctx context.Context) error {
			return r.Do(ctx, "inner", func(context.Context) error { return nil })
		}))
		assert.Subset(t, r.collect(), series{"locks{class=outer,state=held}": 0, "locks{class=inner,state=held}": 0})
		spans := r.spans.Ended()
		require.Len(t, spans, 4)
		assert.Equal(t, spans[3].SpanContext(), spans[2].Parent())
	})
}
