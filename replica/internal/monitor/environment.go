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

// The OpenTelemetry SDK reads most OTEL_* variables itself. This file reads those that decide
// whether and which tasks are traced, and the sizes of its queue and batches, of which a bad value
// would crash the SDK.

const (
	otlpPrefix      = "OTEL_EXPORTER_OTLP_"
	defaultEndpoint = "http://localhost:4318"
	// maxQueueSetting is the greatest number of spans in a queue or a batch that a variable can
	// set.
	maxQueueSetting = 1 << 20
)

// envSettings has the settings from the environment that the SDK does not apply itself.
type envSettings struct {
	exactEndpoint bool // Validate must not add a path to the endpoint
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
	env := environment{log}
	if c.Endpoint == "" {
		c.Endpoint = env.endpoint()
		c.env.exactEndpoint = c.Endpoint != ""
	}
	if c.Endpoint == "" {
		return
	}
	if sample, ignoreParents, isSet := env.sampler(); isSet && !keepSample {
		c.Sample = sample
		c.env.ignoreParents = ignoreParents
	}
	otel.SetLogger(logr.Discard())
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(error) {})) // loggingExporter reports lost spans
}

// otlpNames returns the variables of a setting of the exporter, in the order of their precedence.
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
	tracesURL := e.read(anyText, otlpPrefix+"TRACES_ENDPOINT")
	baseURL := e.read(anyText, otlpPrefix+"ENDPOINT") // for all signals, so it lacks the path of traces
	exporters := strings.Fields(e.read(parseExporters, "OTEL_TRACES_EXPORTER"))
	wantsOTLP := slices.Contains(exporters, "otlp")
	if tracesURL == "" && baseURL == "" && !wantsOTLP {
		return "" // no variable asks for traces
	}
	isDisabled := e.read(oneOf("true", "false"), "OTEL_SDK_DISABLED") == "true"
	if isDisabled || slices.Contains(exporters, "none") {
		return ""
	}
	protocol := e.read(oneOf("http/protobuf", "http/json", "grpc"), otlpNames("PROTOCOL")...)
	u, err := parseEndpoint(cmp.Or(tracesURL, baseURL, defaultEndpoint))
	wantsOtherExporter := len(exporters) > 0 && !wantsOTLP
	if wantsOtherExporter || protocol == "grpc" {
		err = errors.New("the variables choose another exporter or protocol than OTLP over HTTP")
	}
	if err != nil {
		e.log.Warn("this node ignores the OTLP endpoint in its environment, and sends no traces", "because", err)
		return ""
	}
	if tracesURL == "" {
		u.Path = strings.TrimSuffix(u.Path, "/") + tracesPath
	}
	u.Path = cmp.Or(u.Path, "/")
	return u.String()
}

// sampler returns the share of traces that the variables choose, whether the choice ignores the
// parents of spans, and whether there is a choice.
func (e environment) sampler() (share float64, ignoreParents, isSet bool) {
	samplers := oneOf("always_on", "always_off", "traceidratio",
		"parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio")
	name := e.read(samplers, "OTEL_TRACES_SAMPLER")
	root, parentBased := strings.CutPrefix(name, "parentbased_")
	switch root {
	case "always_on":
		share = 1
	case "traceidratio":
		ratio := cmp.Or(e.read(parseShare, "OTEL_TRACES_SAMPLER_ARG"), "1")
		share, _ = strconv.ParseFloat(ratio, 64) // parseShare has checked it
	}
	return share, !parentBased, name != ""
}

// batching returns the size of the queue of spans, and the options of the SDK that empty it. It
// checks the variables itself, because the SDK would accept negative numbers. That also protects a
// program that does not call AdoptEnvironment.
func (e environment) batching() (queueSize int, options []sdktrace.BatchSpanProcessorOption) {
	number := func(name string, least, most, fallback int) int {
		if n, err := strconv.Atoi(e.read(wholeNumber(least, most), name)); err == nil {
			return n
		}
		return fallback
	}
	queueSize = number("OTEL_BSP_MAX_QUEUE_SIZE", 1, maxQueueSetting, MaxQueuedSpans)
	batchSize := number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 1, maxQueueSetting, sdktrace.DefaultMaxExportBatchSize)
	delayMillis := number("OTEL_BSP_SCHEDULE_DELAY", 0, math.MaxInt32, sdktrace.DefaultScheduleDelay)
	delayMillis = max(delayMillis, 1) // 0 would keep a processor busy
	return queueSize, []sdktrace.BatchSpanProcessorOption{
		sdktrace.WithMaxQueueSize(queueSize),
		sdktrace.WithMaxExportBatchSize(min(batchSize, queueSize)),
		sdktrace.WithBatchTimeout(time.Duration(delayMillis) * time.Millisecond),
	}
}

// oneOf returns a parser that accepts the given words in any case.
func oneOf(known ...string) parser {
	return func(value string) (string, error) {
		value = strings.ToLower(value)
		if !slices.Contains(known, value) {
			return "", fmt.Errorf("it is none of %s", strings.Join(known, ", "))
		}
		return value, nil
	}
}

// wholeNumber returns a parser that accepts the integers of a range, including its ends.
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

// parseExporters reads a list with commas. It returns the known names, separated by spaces, and an
// error for the first unknown one.
func parseExporters(value string) (names string, firstErr error) {
	parseName := oneOf("otlp", "none", "zipkin", "console", "logging", "otlp/stdout")
	var known []string
	for entry := range strings.SplitSeq(value, ",") {
		name, err := parseName(strings.TrimSpace(entry))
		known = append(known, name)
		firstErr = cmp.Or(firstErr, err)
	}
	return strings.TrimSpace(strings.Join(known, " ")), firstErr
}

// newRedactor returns a function that removes secrets from the error of an export. The path of an
// endpoint can be an API key, and the answer of a collector can repeat the headers in any spelling.
func newRedactor(endpoint string) func(error) string {
	var replacements []string // pairs of an old and a new text
	if u, err := url.Parse(endpoint); err == nil && len(u.Path) > 1 && u.Path != tracesPath {
		replacements = append(replacements, u.EscapedPath(), "/...", u.Path, "/...")
	}
	hasHeaders := slices.ContainsFunc(otlpNames("HEADERS"), func(name string) bool { return os.Getenv(name) != "" })
	pathReplacer := strings.NewReplacer(replacements...)
	return func(err error) string {
		text := pathReplacer.Replace(err.Error())
		if match := collectorText.FindStringIndex(text); match != nil && hasHeaders {
			return text[:match[1]] + "(left out, because it can repeat the headers)"
		}
		return text
	}
}

// collectorText matches the place in an error of the SDK at which the collector's own words begin.
var collectorText = regexp.MustCompile(`body: |partial success: `)
