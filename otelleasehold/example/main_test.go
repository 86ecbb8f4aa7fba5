package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/aaravsoft/leasehold/store/memory"
)

func request(ctx context.Context, s *service, method, target string) string {
	response := httptest.NewRecorder()
	s.ServeHTTP(response, httptest.NewRequestWithContext(ctx, method, target, nil))
	return response.Body.String()
}

// tree draws the spans below a parent, with their durations.
func tree(spans []sdktrace.ReadWriteSpan, parent trace.SpanID, indent string) string {
	var text strings.Builder
	for _, span := range spans {
		if span.Parent().SpanID() == parent {
			fmt.Fprintln(&text, indent+span.Name(), span.EndTime().Sub(span.StartTime()).Round(time.Second))
			text.WriteString(tree(spans, span.SpanContext().SpanID(), indent+"  "))
		}
	}
	return text.String()
}

func TestTraceShowsWaitHoldAndWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spans := tracetest.NewSpanRecorder()
		s, err := newService(memory.New(), sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)), 3*time.Second)
		require.NoError(t, err)
		go request(t.Context(), s, http.MethodPost, "/settle/42")
		time.Sleep(time.Second)
		assert.Equal(t, "settled\n", request(t.Context(), s, http.MethodPost, "/settle/042"), "another spelling of the ID")
		require.NoError(t, s.locks.Close(t.Context()))
		assert.Equal(t, `POST /settle/{invoice} 3s
  leasehold.wait 0s
  leasehold.hold 3s
    charge 3s
POST /settle/{invoice} 5s
  leasehold.wait 2s
  leasehold.hold 3s
    charge 3s
`, tree(spans.Started(), trace.SpanID{}, ""))
	})
}
