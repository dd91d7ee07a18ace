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
	warnEvery      = time.Minute     // between two warnings about failed exports
	tracesPath     = "/v1/traces"
)

// TraceConfig configures the export of spans.
type TraceConfig struct {
	// Endpoint is the URL of a collector for OTLP over HTTP. Without a path, it gets /v1/traces.
	// Empty turns tracing off.
	Endpoint string
	// Sample is the share of the tasks without a trace that begin one, from 0 to 1.
	Sample float64

	env envSettings // set by AdoptEnvironment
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

// parseEndpoint checks the URL of a collector. Its errors do not quote the URL, which can contain
// an API key.
func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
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
	queueSize     int              // spans that can wait for the collector
	logTime       func() int64
	abort         context.CancelFunc // ends all exports
}

// NewTracer returns the tracer of a node, or nil if cfg has no endpoint. Close it after use.
func NewTracer(cfg TraceConfig, node, version string, logTime func() int64, log *slog.Logger) (*Tracer, error) {
	if cfg.Endpoint == "" {
		return nil, nil
	}
	identity := resource.WithAttributes(attribute.String("service.name", "farm"),
		attribute.String("service.instance.id", node), attribute.String("service.version", version))
	service, err := resource.New(context.Background(), identity, resource.WithFromEnv())
	if err != nil { // the variable may be meant for other programs, so it must not stop a node
		log.Warn("traces lack a part of OTEL_RESOURCE_ATTRIBUTES", "because", err)
	}
	if strings.Contains(cfg.Endpoint, "?") { // the log must not show the query, which often has a key
		log.Warn("this node sends traces without the query of their endpoint: put keys into OTEL_EXPORTER_OTLP_HEADERS")
	}
	options := []otlptracehttp.Option{otlptracehttp.WithEndpointURL(cfg.Endpoint)}
	if !cfg.encrypted() { // the SDK refuses http:// if the environment has a certificate
		options = append(options, otlptracehttp.WithTLSClientConfig(nil))
	}
	exporter, err := otlptracehttp.New(context.Background(), options...)
	if err != nil {
		return nil, fmt.Errorf("traces: %w", err)
	}
	queueSize, batching := environment{log}.batching()
	running, abort := context.WithCancel(context.Background())
	logged := &loggingExporter{SpanExporter: exporter, running: running, log: log, redact: newRedactor(cfg.Endpoint)}
	provider := sdktrace.NewTracerProvider(
		sdktrace.WithResource(service),
		sdktrace.WithIDGenerator(givenIDs{}),
		sdktrace.WithSampler(sdktrace.AlwaysSample()), // the Tracer starts only spans that it has sampled
		sdktrace.WithBatcher(logged, batching...))
	return &Tracer{
		provider:      provider,
		spans:         provider.Tracer("farm"),
		sampler:       sdktrace.TraceIDRatioBased(cfg.Sample),
		ignoreParents: cfg.env.ignoreParents,
		queueSize:     queueSize,
		logTime:       logTime,
		abort:         abort,
	}, nil
}

// Close exports the last spans, if the collector takes them soon.
func (t *Tracer) Close() {
	if t == nil {
		return
	}
	defer t.abort()
	timeout := time.AfterFunc(flushTimeout, t.abort)
	defer timeout.Stop()
	_ = t.provider.Shutdown(context.Background()) // loggingExporter logs the errors
}

// loggingExporter writes errors to the log of the node. The SDK would print them in another format.
type loggingExporter struct {
	sdktrace.SpanExporter
	running  context.Context // ends when Tracer.abort is called
	log      *slog.Logger
	redact   func(error) string // returns the text of an error without secrets
	warnedAt time.Time
}

func (e *loggingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(e.running, cancel)
	defer stop()
	if err := e.SpanExporter.ExportSpans(ctx, spans); err != nil && time.Since(e.warnedAt) > warnEvery {
		e.warnedAt = time.Now()
		e.log.Warn("cannot export traces, so some are lost", "error", e.redact(err))
	}
	return nil
}

// givenIDs makes the SDK use the IDs that the context has under the key givenIDs{}. The IDs of
// spans are hashes, which spanOf computes.
type givenIDs struct{}

func (g givenIDs) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	span := ctx.Value(g).(trace.SpanContext)
	return span.TraceID(), span.SpanID()
}

func (g givenIDs) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	_, id := g.NewIDs(ctx)
	return id
}
