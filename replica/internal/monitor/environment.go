package monitor

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// The SDK reads most OTEL_* variables itself. This file reads those that decide whether and which
// tasks are traced, and the sizes with which the SDK would end the process.

const (
	otlpPrefix      = "OTEL_EXPORTER_OTLP_"
	defaultEndpoint = "http://localhost:4318"
	// maxQueueSetting is the greatest number of spans in a queue or a batch that a variable can
	// set.
	maxQueueSetting = 1 << 20
)

// inherited has the settings from the environment that the SDK does not apply itself.
type inherited struct {
	exactEndpoint bool // the endpoint gets no path
	ignoreParents bool // TraceConfig.Sample also applies to tasks whose submitter has a trace
}

func (c *TraceConfig) encrypted() bool {
	return strings.HasPrefix(strings.ToLower(c.Endpoint), "https:")
}

// AdoptEnvironment applies OpenTelemetry's variables. c.Endpoint overrides them if it is set, and
// c.Sample does so if keepSample is true. The variables may be meant for other programs, so an
// invalid one is no error. AdoptEnvironment silences the SDK for the whole process, because the
// complaints of the SDK can contain a secret value.
func (c *TraceConfig) AdoptEnvironment(keepSample bool, log *slog.Logger) {
	e := environment{log}
	if c.Endpoint == "" {
		c.Endpoint = e.endpoint()
		c.env.exactEndpoint = c.Endpoint != ""
	}
	if c.Endpoint == "" {
		return
	}
	if sample, ignoreParents, set := e.sampler(); set && !keepSample {
		c.Sample, c.env.ignoreParents = sample, ignoreParents
	}
	otel.SetLogger(logr.Discard())
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(error) {})) // loggingExporter reports lost spans
}

// batching returns the size of the queue of spans, and the options of the SDK that empty it. It
// checks the variables itself, because the SDK would accept negative numbers. That also protects a
// program that does not call AdoptEnvironment.
func (e environment) batching() (queue int, options []sdktrace.BatchSpanProcessorOption) {
	number := func(name string, least, most, otherwise int) int {
		if n, err := strconv.Atoi(e.read(wholeNumber(least, most), name)); err == nil {
			return n
		}
		return otherwise
	}
	queue = number("OTEL_BSP_MAX_QUEUE_SIZE", 1, maxQueueSetting, MaxQueuedSpans)
	batch := number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 1, maxQueueSetting, sdktrace.DefaultMaxExportBatchSize)
	delay := max(1, number("OTEL_BSP_SCHEDULE_DELAY", 0, math.MaxInt32, sdktrace.DefaultScheduleDelay)) // 0 would keep a processor busy
	return queue, []sdktrace.BatchSpanProcessorOption{sdktrace.WithMaxQueueSize(queue), sdktrace.WithMaxExportBatchSize(min(batch, queue)),
		sdktrace.WithBatchTimeout(time.Duration(delay) * time.Millisecond)}
}

// otlpNames returns the variables of a setting of the exporter, the stronger one first.
func otlpNames(setting string) []string {
	return []string{otlpPrefix + "TRACES_" + setting, otlpPrefix + setting}
}

// environment reads variables, and logs their mistakes.
type environment struct{ log *slog.Logger }

// parser returns the valid part of a value in its usual spelling, and an error for the rest.
type parser func(value string) (string, error)

// read returns the value of the first of the variables that has a valid one, or "".
func (e environment) read(parse parser, names ...string) string {
	for _, name := range names {
		value := strings.TrimSpace(os.Getenv(name))
		if value == "" {
			continue
		}
		value, err := parse(value)
		if err != nil {
			e.log.Warn("this node ignores an invalid setting for traces", "variable", name, "because", err)
		}
		if value != "" {
			return value
		}
	}
	return ""
}

// endpoint returns the complete URL for traces, or "" if the variables ask for none.
func (e environment) endpoint() string {
	own, base := e.read(anyText, otlpPrefix+"TRACES_ENDPOINT"), e.read(anyText, otlpPrefix+"ENDPOINT")
	exporters := strings.Fields(e.read(parseExporters, "OTEL_TRACES_EXPORTER"))
	otlp := slices.Contains(exporters, "otlp")
	// No variable asks for traces, or one of them turns traces off.
	if own == "" && base == "" && !otlp || e.read(oneOf("true", "false"), "OTEL_SDK_DISABLED") == "true" || slices.Contains(exporters, "none") {
		return ""
	}
	protocol := e.read(oneOf("http/protobuf", "http/json", "grpc"), otlpNames("PROTOCOL")...)
	u, err := parseEndpoint(cmp.Or(own, base, defaultEndpoint))
	if len(exporters) > 0 && !otlp || protocol == "grpc" {
		err = errors.New("the variables choose another exporter or protocol than OTLP over HTTP")
	}
	if err != nil {
		e.log.Warn("this node ignores the OTLP endpoint in its environment, and sends no traces", "because", err)
		return ""
	}
	if own == "" {
		u.Path = strings.TrimSuffix(u.Path, "/") + tracesPath
	}
	u.Path = cmp.Or(u.Path, "/")
	return u.String()
}

// sampler returns the share of traces that the variables choose, whether the choice ignores the
// parents of spans, and whether there is a choice.
func (e environment) sampler() (share float64, ignoreParents, set bool) {
	name := e.read(oneOf("always_on", "always_off", "traceidratio", "parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio"), "OTEL_TRACES_SAMPLER")
	root, parentBased := strings.CutPrefix(name, "parentbased_")
	switch root {
	case "always_on":
		share = 1
	case "traceidratio":
		share, _ = strconv.ParseFloat(cmp.Or(e.read(parseShare, "OTEL_TRACES_SAMPLER_ARG"), "1"), 64) // read has checked it
	}
	return share, !parentBased, name != ""
}

func oneOf(known ...string) parser {
	return func(value string) (string, error) {
		value = strings.ToLower(value)
		if !slices.Contains(known, value) {
			return "", fmt.Errorf("it is none of %s", strings.Join(known, ", "))
		}
		return value, nil
	}
}

func wholeNumber(least, most int) parser {
	return func(value string) (string, error) {
		n, err := strconv.Atoi(value)
		if err != nil || n < least || n > most {
			return "", fmt.Errorf("it is not a whole number from %d to %d", least, most)
		}
		return strconv.Itoa(n), nil
	}
}

func parseShare(value string) (string, error) {
	if share, err := strconv.ParseFloat(value, 64); err == nil && share >= 0 && share <= 1 {
		return value, nil
	}
	return "", errors.New("it is not a number from 0 to 1")
}

func anyText(value string) (string, error) { return value, nil }

// parseExporters returns the known names in a list, separated by spaces.
func parseExporters(value string) (_ string, err error) {
	var known []string
	for entry := range strings.SplitSeq(value, ",") {
		name, unknown := oneOf("otlp", "none", "zipkin", "console", "logging", "otlp/stdout")(strings.TrimSpace(entry))
		known, err = append(known, name), cmp.Or(err, unknown)
	}
	return strings.TrimSpace(strings.Join(known, " ")), err
}

// newConcealer returns a function that removes secrets from the error of an export. The path of an
// endpoint can be a key, and the answer of a collector can repeat the headers in any spelling.
func newConcealer(endpoint string) func(error) string {
	var pairs []string
	if u, err := url.Parse(endpoint); err == nil && len(u.Path) > 1 && u.Path != tracesPath {
		pairs = append(pairs, u.EscapedPath(), "/...", u.Path, "/...")
	}
	hasHeaders := slices.ContainsFunc(otlpNames("HEADERS"), func(name string) bool { return os.Getenv(name) != "" })
	paths := strings.NewReplacer(pairs...)
	return func(err error) string {
		text := paths.Replace(err.Error())
		if at := collectorText.FindStringIndex(text); at != nil && hasHeaders {
			return text[:at[1]] + "(left out, because it can repeat the headers)"
		}
		return text
	}
}

// collectorText matches the place in an error of the SDK at which the collector's own words begin.
var collectorText = regexp.MustCompile(`body: |partial success: `)
