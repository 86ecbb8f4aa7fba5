package servererr

import "context"

type schemaRequestKey struct{}

// WithSchemaRequest returns a context which says that a person has asked for the lock table. With it, EnsureSchema creates
// a table that a publication will include, and calls warn to say what the subscribers need.
func WithSchemaRequest(ctx context.Context, warn func(text string)) context.Context {
	return context.WithValue(ctx, schemaRequestKey{}, warn)
}

// SchemaRequest returns the function that was passed to [WithSchemaRequest], if ctx has one.
func SchemaRequest(ctx context.Context) (warn func(text string), requested bool) {
	warn, requested = ctx.Value(schemaRequestKey{}).(func(string))
	return warn, requested
}
