// Package traceparent converts between OpenTelemetry's span contexts and the W3C
// header traceparent, which farm's API carries. It uses only OpenTelemetry's API, and no SDK.
package traceparent

import (
	"context"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

const headerName = "traceparent"

// Format returns the header for a span, or "" if the span is not valid.
func Format(s trace.SpanContext) string {
	if !s.IsValid() { // most tasks have no trace, and allocate nothing here
		return ""
	}
	headers := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(trace.ContextWithSpanContext(context.Background(), s), headers)
	return headers[headerName]
}

// Parse returns the span in a header. The span is not valid if the header is empty or malformed.
func Parse(header string) trace.SpanContext {
	return trace.SpanContextFromContext(Into(context.Background(), header))
}

// From returns the header for the span in ctx, or "" if there is none.
func From(ctx context.Context) string { return Format(trace.SpanContextFromContext(ctx)) }

// Into returns a context with the span in a header. Without a valid header it returns ctx.
func Into(ctx context.Context, header string) context.Context {
	if header == "" {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{headerName: header})
}
