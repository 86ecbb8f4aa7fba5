package otelleasehold

import (
	"slices"
	"strings"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
)

// An Option configures [NewTracer].
type Option interface{ apply(*config) }

type optionFunc func(*config)

func (f optionFunc) apply(c *config) { f(c) }

type config struct {
	tracerProvider trace.TracerProvider
	meterProvider  metric.MeterProvider
	classOf        func(name string) string
	namesInSpans   bool
}

// WithTracerProvider sets the provider that creates the spans. If the option is omitted or provider is nil, the global
// provider is used.
func WithTracerProvider(provider trace.TracerProvider) Option {
	return optionFunc(func(c *config) { c.tracerProvider = provider })
}

// WithMeterProvider sets the provider that records the metrics. If the option is omitted or provider is nil, the global
// provider is used.
func WithMeterProvider(provider metric.MeterProvider) Option {
	return optionFunc(func(c *config) { c.meterProvider = provider })
}

// WithClass groups lock names into classes, which are reported in the attribute leasehold.class. If classOf returns "",
// the attribute is omitted. Every class creates its own time series, so classOf must map all names to a few values, as
// [Match] does. It must be safe for concurrent use.
//
// For a set, such as a semaphore, classOf receives the label of the set. If it returns "" or "other" for the label, the
// hold gets the class of the name that was acquired.
func WithClass(classOf func(name string) string) Option {
	return optionFunc(func(c *config) { c.classOf = classOf })
}

const otherClass = "other"

// Match returns a function for [WithClass] that maps a name to the first pattern that matches it, or to "other" if none
// does. A pattern is either a complete name, or a prefix followed by an asterisk, such as "settle/*".
func Match(patterns ...string) func(name string) string {
	patterns = slices.Clone(patterns)
	return func(name string) string {
		for _, pattern := range patterns {
			prefix, star := strings.CutSuffix(pattern, "*")
			prefixMatches := star && strings.HasPrefix(name, prefix)
			if prefixMatches || name == pattern {
				return pattern
			}
		}
		return otherClass
	}
}

// WithNamesInSpans adds the attributes leasehold.name and leasehold.owner to spans, as well as error messages, which
// contain the same information. They are omitted by default, because lock names often identify customers. Metrics never
// include them.
func WithNamesInSpans() Option {
	return optionFunc(func(c *config) { c.namesInSpans = true })
}
