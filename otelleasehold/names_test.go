package otelleasehold_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/otelleasehold"
	"github.com/aaravsoft/leasehold/store"
)

// Users' queries and alerts contain these names. A unit is part of a series' name in Prometheus.
func TestAttributesAndUnitsKeepTheirNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, otelleasehold.WithClass(otelleasehold.Match("a/*")), otelleasehold.WithNamesInSpans())
		g, err := r.Lock(t.Context(), "a/1")
		require.NoError(t, err)
		inspector, _ := store.As[store.Inspector](r.store)
		_, err = inspector.Break(t.Context(), g.Name(), g.Owner())
		require.NoError(t, err)
		<-g.Context().Done()
		require.ErrorIs(t, g.Unlock(), mutex.ErrLost)
		assert.Subset(t, r.collect(), series{"losses{reason=broken}": 1})
		assert.Contains(t, r.collect(), "hold.duration{error.type=lost,class=a/*}")

		spans := map[string][]attribute.KeyValue{}
		for _, span := range r.spans.Ended() {
			spans[span.Name()] = span.Attributes()
		}
		lock := []attribute.KeyValue{attribute.String("leasehold.class", "a/*"), attribute.String("leasehold.name", "a/1")}
		assert.Subset(t, spans["leasehold.hold"], lock)
		assert.Subset(t, spans["leasehold.wait"], append(lock, attribute.String("leasehold.result", "acquired")))

		var collected metricdata.ResourceMetrics
		require.NoError(t, r.reader.Collect(t.Context(), &collected))
		assert.Equal(t, "github.com/aaravsoft/leasehold/otelleasehold", collected.ScopeMetrics[0].Scope.Name)

		units := map[string]string{}
		for _, m := range collected.ScopeMetrics[0].Metrics {
			units[m.Name] = m.Unit
		}
		assert.Subset(t, units, map[string]string{
			"leasehold.wait.duration":   "s",
			"leasehold.hold.duration":   "s",
			"leasehold.waiters":         "{caller}",
			"leasehold.locks":           "{lock}",
			"leasehold.losses":          "{lock}",
			"leasehold.breaker.changes": "{change}",
			"leasehold.failures":        "{request}",
			"leasehold.overloads":       "{caller}",
		})
	})
}

func TestSpanOfARefusalNamesItsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		g, err := r.Lock(t.Context(), "job")
		require.NoError(t, err)
		defer g.Unlock()
		_, err = r.TryLock(t.Context(), "job")
		require.ErrorIs(t, err, mutex.ErrHeld)

		spans := r.spans.Ended()
		require.Len(t, spans, 2)
		assert.Contains(t, spans[1].Attributes(), attribute.String("leasehold.result", "refused"))
	})
}
