package monitor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

const (
	// MaxQueuedSpans is the default number of spans that can wait for the collector. Further ones
	// are dropped.
	MaxQueuedSpans = 16_384
	flushTimeout   = 2 * time.Second // for the last spans of a node that stops
	complainEvery  = time.Minute
	tracesPath     = "/v1/traces"
)

// TraceConfig configures the export of spans.
type TraceConfig struct {
	// Endpoint is the URL of a collector for OTLP over HTTP. Without a path, it gets /v1/traces.
	// Empty turns tracing off.
	Endpoint string
	// Sample is the share of the tasks without a trace that begin one, from 0 to 1.
	Sample float64

	env inherited // set by AdoptEnvironment
}

// Validate completes the endpoint, and returns an error if a setting is invalid.
func (c *TraceConfig) Validate() error {
	if !(c.Sample >= 0 && c.Sample <= 1) { // also refuses NaN
		return fmt.Errorf("the share of traced tasks must be from 0 to 1, not %v", c.Sample)
	}
	if c.Endpoint == "" {
		return nil
	}
	u, err := parseEndpoint(c.Endpoint)
	if err != nil {
		return err
	}
	if (u.Path == "" || u.Path == "/") && !c.env.exactEndpoint {
		u.Path = tracesPath
	}
	c.Endpoint = u.String()
	return nil
}

// parseEndpoint returns an error without the text, which can contain a key.
func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the endpoint for traces must be a URL such as http://localhost:4318")
	}
	if u.User != nil {
		return nil, errors.New("the endpoint for traces must contain no user: set OTEL_EXPORTER_OTLP_HEADERS")
	}
	return u, nil
}

// Tracer exports the spans of tasks. A nil Tracer means that tracing is off.
type Tracer struct {
	provider      *sdktrace.TracerProvider
	spans         trace.Tracer
	sampler       sdktrace.Sampler // for tasks without a trace
	ignoreParents bool             // sampler also decides on the other tasks
	queue         int              // spans that can wait for the collector
	logTime       func() int64
	abort         context.CancelFunc // ends all exports
}

// NewTracer returns the tracer of a node, or nil if c has no endpoint. Close it after use.
func NewTracer(c TraceConfig, node, version string, logTime func() int64, log *slog.Logger) (*Tracer, error) {
	if c.Endpoint == "" {
		return nil, nil
	}
	service, err := resource.New(context.Background(), resource.WithAttributes(attribute.String("service.name", "farm"),
		attribute.String("service.instance.id", node), attribute.String("service.version", version)), resource.WithFromEnv())
	if err != nil { // the variable may be meant for other programs, so it must not stop a node
		log.Warn("traces lack a part of OTEL_RESOURCE_ATTRIBUTES", "because", err)
	}
	if strings.Contains(c.Endpoint, "?") { // the log must not show the query, which often has a key
		log.Warn("this node sends traces without the query of their endpoint: put keys into OTEL_EXPORTER_OTLP_HEADERS")
	}
	options := []otlptracehttp.Option{otlptracehttp.WithEndpointURL(c.Endpoint)}
	if !c.encrypted() { // the SDK refuses http:// if the environment has a certificate
		options = append(options, otlptracehttp.WithTLSClientConfig(nil))
	}
	exporter, err := otlptracehttp.New(context.Background(), options...)
	if err != nil {
		return nil, fmt.Errorf("traces: %w", err)
	}
	queue, batching := environment{log}.batching()
	running, abort := context.WithCancel(context.Background())
	p := sdktrace.NewTracerProvider(sdktrace.WithResource(service), sdktrace.WithIDGenerator(givenIDs{}), sdktrace.WithSampler(sdktrace.AlwaysSample()),
		sdktrace.WithBatcher(&loggingExporter{SpanExporter: exporter, running: running, log: log, conceal: newConcealer(c.Endpoint)}, batching...))
	return &Tracer{p, p.Tracer("farm"), sdktrace.TraceIDRatioBased(c.Sample), c.env.ignoreParents, queue, logTime, abort}, nil
}

// Close exports the last spans, if the collector takes them soon.
func (t *Tracer) Close() {
	if t == nil {
		return
	}
	defer t.abort()
	defer time.AfterFunc(flushTimeout, t.abort).Stop()
	_ = t.provider.Shutdown(context.Background()) // loggingExporter logs the errors
}

// loggingExporter writes errors to the log of the node. The SDK would print them in another format.
type loggingExporter struct {
	sdktrace.SpanExporter
	running    context.Context
	log        *slog.Logger
	conceal    func(error) string
	complained time.Time
}

func (e *loggingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.running, cancel)() // ends the export when Tracer.abort is called
	if err := e.SpanExporter.ExportSpans(ctx, spans); err != nil && time.Since(e.complained) > complainEvery {
		e.complained = time.Now()
		e.log.Warn("cannot export traces, so some are lost", "error", e.conceal(err))
	}
	return nil
}

// givenIDs makes the SDK use the IDs that the context has under the key givenIDs{}.
type givenIDs struct{}

func (g givenIDs) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	s := ctx.Value(g).(trace.SpanContext)
	return s.TraceID(), s.SpanID()
}

func (g givenIDs) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	_, id := g.NewIDs(ctx)
	return id
}
