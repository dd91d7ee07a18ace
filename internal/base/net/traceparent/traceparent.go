// Package traceparent converts between OpenTelemetry's span contexts and version 00 of the W3C
// header traceparent, which farm's API carries. It uses only OpenTelemetry's API, and no SDK.
package traceparent

import (
	"context"
	"strconv"

	"go.opentelemetry.io/otel/trace"
)

// Format returns the header for a span, or "" if the span is not valid.
func Format(s trace.SpanContext) string {
	if !s.IsValid() {
		return ""
	}
	return "00-" + s.TraceID().String() + "-" + s.SpanID().String() + "-" + s.TraceFlags().String()
}

// Parse returns the span in a header. The span is not valid if the header is empty or malformed.
func Parse(header string) trace.SpanContext {
	const spanAt, flagsAt, size = 36, 53, 55
	if len(header) != size || header[:3] != "00-" || header[spanAt-1] != '-' || header[flagsAt-1] != '-' {
		return trace.SpanContext{}
	}
	traceID, badTrace := trace.TraceIDFromHex(header[3 : spanAt-1])
	spanID, badSpan := trace.SpanIDFromHex(header[spanAt : flagsAt-1])
	flags, badFlags := strconv.ParseUint(header[flagsAt:], 16, 8)
	if badTrace != nil || badSpan != nil || badFlags != nil {
		return trace.SpanContext{}
	}
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: traceID, SpanID: spanID, TraceFlags: trace.TraceFlags(flags), Remote: true})
}

// From returns the header for the span in ctx, or "" if there is none.
func From(ctx context.Context) string { return Format(trace.SpanContextFromContext(ctx)) }

// Into returns a context with the span in a header. Without a valid header it returns ctx.
func Into(ctx context.Context, header string) context.Context {
	if s := Parse(header); s.IsValid() {
		return trace.ContextWithRemoteSpanContext(ctx, s)
	}
	return ctx
}
