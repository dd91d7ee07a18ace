package monitor

import (
	"cmp"
	"crypto/tls"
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
	"unicode"
	"unicode/utf8"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"farm/internal/credential"
)

// The SDK reads most OTEL_* variables itself. It prints invalid values, which can be secret, and
// some of them end the process. So this file leaves it only variables that are valid.

const (
	otlpPrefix      = "OTEL_EXPORTER_OTLP_"
	defaultEndpoint = "http://localhost:4318"
	// maxQueueSetting is the greatest number of spans in a queue or a batch that a variable can set.
	maxQueueSetting = 1 << 20
)

// inherited has the settings from the environment that the SDK does not apply itself.
type inherited struct {
	exactEndpoint bool // the endpoint gets no path
	ignoreParents bool // TraceConfig.Sample also applies to tasks whose submitter has a trace
	tls           *tls.Config
}

func (c *TraceConfig) encrypted() bool {
	return strings.HasPrefix(strings.ToLower(c.Endpoint), "https:")
}

// AdoptEnvironment applies OpenTelemetry's variables. Endpoint overrides them if it is set, and
// Sample if keepSample is true. The variables may be meant for other programs, so an invalid one
// only causes a warning, which never contains its value. AdoptEnvironment changes the environment
// of the process, so call it only once.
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
	if c.encrypted() {
		c.env.tls = e.tls()
	}
	unset("OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG")
	for _, name := range []string{"ENDPOINT", "INSECURE", "CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"} {
		unset(otlpNames(name)...)
	}
	for _, v := range sdkVariables {
		for _, name := range v.names {
			_ = os.Setenv(name, e.read(v.parse, name)) // an empty value means the default
		}
	}
}

// batching returns the size of the queue of spans, and the options of the SDK that empty it. The SDK
// would use negative numbers, also in a program that does not call AdoptEnvironment.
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

// sdkVariables are the variables that the SDK applies.
var sdkVariables = []struct {
	parse parser
	names []string
}{
	{parseHeaders, otlpNames("HEADERS")},
	{oneOf("gzip", "none"), otlpNames("COMPRESSION")},
	{wholeNumber(0, math.MaxInt32), append(otlpNames("TIMEOUT"), "OTEL_BSP_EXPORT_TIMEOUT",
		"OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT", "OTEL_ATTRIBUTE_COUNT_LIMIT", "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT", "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT",
		"OTEL_SPAN_EVENT_COUNT_LIMIT", "OTEL_SPAN_LINK_COUNT_LIMIT", "OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT", "OTEL_LINK_ATTRIBUTE_COUNT_LIMIT")},
	{parseAttributes, []string{"OTEL_RESOURCE_ATTRIBUTES"}},
	{parseText, []string{"OTEL_SERVICE_NAME"}},
}

// otlpNames returns the variables of a setting of the exporter, the stronger one first.
func otlpNames(setting string) []string {
	return []string{otlpPrefix + "TRACES_" + setting, otlpPrefix + setting}
}

func unset(names ...string) {
	for _, name := range names {
		_ = os.Unsetenv(name) // cannot fail on Unix
	}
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
	own, base := e.read(parseText, otlpPrefix+"TRACES_ENDPOINT"), e.read(parseText, otlpPrefix+"ENDPOINT")
	exporters := strings.Fields(e.read(parseExporters, "OTEL_TRACES_EXPORTER"))
	otlp := slices.Contains(exporters, "otlp")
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

// tls returns the settings for HTTPS, or nil if the defaults apply.
func (e environment) tls() *tls.Config {
	var c tls.Config
	e.read(func(path string) (_ string, err error) {
		if c.RootCAs, err = credential.ReadRoots(path); err != nil {
			return "", errors.New("it does not name a readable PEM file with certificates")
		}
		return path, nil
	}, otlpNames("CERTIFICATE")...)
	e.read(func(path string) (string, error) {
		pair, err := credential.ReadKeyPair(path, e.read(parseText, otlpNames("CLIENT_KEY")...))
		if err != nil { // the error would repeat a key that takes the place of a file's name
			return "", errors.New("it and " + otlpPrefix + "CLIENT_KEY do not name readable PEM files with a certificate and its key")
		}
		c.Certificates = []tls.Certificate{*pair}
		return path, nil
	}, otlpNames("CLIENT_CERTIFICATE")...)
	if c.RootCAs == nil && c.Certificates == nil {
		return nil
	}
	return &c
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

func parseText(value string) (string, error) {
	if !utf8.ValidString(value) {
		return "", errors.New("it is not UTF-8")
	}
	return value, nil
}

// parseExporters returns the known names in a list, separated by spaces.
func parseExporters(value string) (_ string, err error) {
	var known []string
	for entry := range strings.SplitSeq(value, ",") {
		name, unknown := oneOf("otlp", "none", "zipkin", "console", "logging", "otlp/stdout")(strings.TrimSpace(entry))
		known, err = append(known, name), cmp.Or(err, unknown)
	}
	return strings.TrimSpace(strings.Join(known, " ")), err
}

// parsePair splits an entry of the form name=value, and decodes the value.
func parsePair(entry string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(entry, "=")
	value, err := url.PathUnescape(value)
	name = strings.TrimSpace(name)
	return name, strings.TrimSpace(value), ok && err == nil && name != ""
}

var headerName = regexp.MustCompile("^[-!#$%&'*+.^_`|~0-9A-Za-z]+$")

// parseHeaders keeps the valid entries of a list. It encodes them again, because the SDK would not trim an encoded line break.
func parseHeaders(list string) (_ string, err error) {
	var valid []string
	for i, entry := range strings.Split(list, ",") {
		if name, value, ok := parsePair(entry); ok && headerName.MatchString(name) && !strings.ContainsFunc(value, unicode.IsControl) {
			valid = append(valid, name+"="+url.PathEscape(value))
		} else if strings.TrimSpace(entry) != "" && err == nil {
			err = fmt.Errorf("entry %d does not have the form name=value, with %%25 for a percent sign", i+1)
		}
	}
	return strings.Join(valid, ","), err
}

// parseAttributes refuses a whole list because of one invalid entry, as the specification asks.
func parseAttributes(list string) (string, error) {
	var valid []string
	for i, entry := range strings.Split(list, ",") {
		if name, value, ok := parsePair(entry); ok && utf8.ValidString(name) && utf8.ValidString(value) {
			valid = append(valid, entry)
		} else if strings.TrimSpace(entry) != "" {
			return "", fmt.Errorf("entry %d does not have the form name=value, in UTF-8 and with %%25 for a percent sign", i+1)
		}
	}
	return strings.Join(valid, ","), nil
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
