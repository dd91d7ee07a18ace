package monitor

import (
	"compress/gzip"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"pgregory.net/rapid"

	_ "farm/internal/testutil/seeds"
	"farm/scheduler/record"
)

// setOnly replaces the OTEL_* variables until the test ends. The names in settings lack the prefix,
// and X_ stands for EXPORTER_OTLP_.
func setOnly(t interface{ Cleanup(func()) }, settings ...string) {
	saved := os.Environ()
	t.Cleanup(func() {
		os.Clearenv()
		for _, entry := range saved {
			name, value, _ := strings.Cut(entry, "=")
			os.Setenv(name, value)
		}
	})
	for _, entry := range saved {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "OTEL_") {
			os.Unsetenv(name)
		}
	}
	for _, entry := range settings {
		name, value, _ := strings.Cut(entry, "=")
		os.Setenv(strings.Replace("OTEL_"+name, "OTEL_X_", otlpPrefix, 1), value)
	}
}

func TestEndpointFromVariables(t *testing.T) {
	const base, complete = "X_ENDPOINT=http://c ", "http://c/v1/traces"
	for _, c := range []struct {
		variables, want string
		warns           bool
	}{
		{"", "", false},
		{"X_PROTOCOL=grpc X_HEADERS=wrong TRACES_SAMPLER=xray", "", false},
		{base, complete, false},
		{"X_ENDPOINT=HTTP://c/otlp/?a=b", "http://c/otlp/v1/traces?a=b", false},
		{"X_ENDPOINT=c:4317", "", true},
		{base + "X_TRACES_ENDPOINT=", complete, false},
		{base + "X_TRACES_ENDPOINT=http://d/spans", "http://d/spans", false},
		{base + "X_TRACES_ENDPOINT=http://d", "http://d/", false},
		{base + "SDK_DISABLED=True", "", false},
		{base + "SDK_DISABLED=1", complete, true},
		{base + "TRACES_EXPORTER=NONE", "", false},
		{base + "TRACES_EXPORTER=zipkin", "", true},
		{base + "TRACES_EXPORTER=console,otlp", complete, false},
		{base + "TRACES_EXPORTER=unheard", complete, true},
		{"TRACES_EXPORTER=otlp", "http://localhost:4318/v1/traces", false},
		{base + "X_PROTOCOL=GRPC", "", true},
		{base + "X_PROTOCOL=grpc X_TRACES_PROTOCOL=http/protobuf", complete, false},
		{base + "X_PROTOCOL=http/json", complete, false},
	} {
		setOnly(t, strings.Fields(c.variables)...)
		var log strings.Builder
		var config TraceConfig
		config.AdoptEnvironment(false, slog.New(slog.NewTextHandler(&log, nil)))
		if err := config.Validate(); err != nil || config.Endpoint != c.want || c.warns != (log.Len() > 0) {
			t.Errorf("%s: %q, %v, log: %s", c.variables, config.Endpoint, err, &log)
		}
	}
}

// export sends the span of one task to a server, and returns the log. With adopt, it does so as
// "farm node", and otherwise as an embedded node.
func export(t *testing.T, endpoint string, adopt bool) (string, error) {
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, nil))
	c := TraceConfig{Endpoint: endpoint, Sample: 1}
	if adopt {
		c.AdoptEnvironment(false, log)
	}
	if err := c.Validate(); err != nil {
		return "", err
	}
	tracer, err := NewTracer(c, "n1", "", func() int64 { return 0 }, log)
	if err != nil {
		return "", err
	}
	defer tracer.Close()
	o := newObserved(t)
	o.observer.Tracer = tracer
	o.apply(0, submit("a", "q", atOnce))
	err = tracer.provider.ForceFlush(t.Context())
	return out.String(), err
}

func TestVariablesReachTheCollector(t *testing.T) {
	seen := make(chan string, 16)
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var request []byte
		if body, err := gzip.NewReader(r.Body); err == nil {
			request, _ = io.ReadAll(body) // after an error, the test misses the attributes
		}
		seen <- fmt.Sprintf("path=%s key=%s general=%s. %q", r.URL.Path, r.Header.Get("Key"), r.Header.Get("General"), request)
	}))
	defer server.Close()
	roots := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	setOnly(t, "X_TRACES_ENDPOINT="+server.URL, "X_CERTIFICATE="+roots, "X_INSECURE=true", "X_COMPRESSION=GZIP", "X_TIMEOUT=0", "BSP_EXPORT_TIMEOUT=0",
		"X_HEADERS=general=1", "X_TRACES_HEADERS=wrong: entry, key = a%2Cb", "SERVICE_NAME=chosen", "RESOURCE_ATTRIBUTES=zone=far%20west,")
	log, err := export(t, "", true)
	if err != nil || len(seen) == 0 {
		t.Fatalf("%v, log: %s", err, log)
	}
	got := <-seen
	for _, want := range []string{"path=/ key=a,b general=.", "chosen", "far west"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in %s", want, got)
		}
	}
}

func TestProtocolAndQueryOfTheEndpoint(t *testing.T) {
	seen := make(chan string, 16)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		seen <- r.RequestURI + " " + r.Header.Get("Content-Type")
	}))
	defer server.Close()
	setOnly(t, "X_ENDPOINT="+server.URL+"?key=secret", "X_PROTOCOL=http/json")
	log, err := export(t, "", true)
	if err != nil || len(seen) == 0 {
		t.Fatalf("%v, log: %s", err, log)
	}
	if got := <-seen; got != "/v1/traces application/json" {
		t.Errorf("the collector got %s", got)
	}
	if !strings.Contains(log, "OTEL_EXPORTER_OTLP_HEADERS") || strings.Contains(log, "secret") {
		t.Errorf("log: %s", log)
	}
}

func TestSamplerFromVariables(t *testing.T) {
	for _, c := range []struct {
		variables  string
		keepSample bool
		want       string // whether tasks are traced that have no parent, a sampled one, and another one
	}{
		{"", false, "true true false"},
		{"TRACES_SAMPLER=always_on", false, "true true true"},
		{"TRACES_SAMPLER=Always_Off", false, "false false false"},
		{"TRACES_SAMPLER=always_off", true, "true true false"},
		{"TRACES_SAMPLER=parentbased_always_off", false, "false true false"},
		{"TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=0", false, "false false false"},
		{"TRACES_SAMPLER=parentbased_traceidratio TRACES_SAMPLER_ARG=0", false, "false true false"},
		{"TRACES_SAMPLER=parentbased_traceidratio TRACES_SAMPLER_ARG=-1", false, "true true false"},
		{"TRACES_SAMPLER=xray TRACES_SAMPLER_ARG=0", false, "true true false"},
	} {
		setOnly(t, strings.Fields(c.variables)...)
		log, config := slog.New(slog.DiscardHandler), TraceConfig{Endpoint: "http://unused.invalid", Sample: 1}
		config.AdoptEnvironment(c.keepSample, log)
		tracer, err := NewTracer(config, "n1", "", nil, log)
		if err != nil {
			t.Fatal(err)
		}
		traced := func(parent string) bool {
			return tracer.origin(nil, &record.Task{ID: "a", Options: &record.TaskOptions{Trace: parent}}).IsSampled()
		}
		const parent = "00-11111111111111111111111111111111-2222222222222222-"
		if got := fmt.Sprint(traced(""), traced(parent+"01"), traced(parent+"00")); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
		tracer.Close()
	}
}

// No value of a variable stops a node or reaches the log, even if the collector repeats it.
func TestAnyValuesOfVariables(t *testing.T) {
	const secret = "s3cr3t"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, fmt.Sprint("refused ", r.Header), http.StatusUnauthorized)
	}))
	defer server.Close()
	var printed strings.Builder // the SDK's default handler of errors uses package log
	defer log.SetOutput(log.Writer())
	log.SetOutput(&printed)
	names := strings.Fields(`X_HEADERS X_TRACES_HEADERS X_COMPRESSION X_CERTIFICATE X_CLIENT_CERTIFICATE X_CLIENT_KEY X_INSECURE X_PROTOCOL X_ENDPOINT
		BSP_MAX_QUEUE_SIZE BSP_MAX_EXPORT_BATCH_SIZE BSP_SCHEDULE_DELAY RESOURCE_ATTRIBUTES SERVICE_NAME TRACES_SAMPLER TRACES_SAMPLER_ARG
		SPAN_ATTRIBUTE_COUNT_LIMIT ATTRIBUTE_VALUE_LENGTH_LIMIT SPAN_LINK_COUNT_LIMIT SDK_DISABLED TRACES_EXPORTER`)
	pieces := rapid.SampledFrom([]string{secret, "key=" + secret, "Authorization: Bearer ", "=", ",", " ", "%", "%0a", "%ff", "\xff", "\n", "-1", "0", "2147483647"})
	rapid.Check(t, func(r *rapid.T) {
		var settings []string
		for _, name := range rapid.SliceOfN(rapid.SampledFrom(names), 1, 6).Draw(r, "names") {
			settings = append(settings, name+"="+strings.Join(rapid.SliceOfN(pieces, 1, 4).Draw(r, name), ""))
		}
		setOnly(r, settings...)
		otel.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(&printed, &slog.HandlerOptions{Level: slog.LevelError})))
		logged, err := export(t, server.URL+"/"+secret, true)
		if err != nil || strings.Contains(logged, secret) || !strings.Contains(logged, "cannot export traces") || printed.Len() > 0 {
			r.Fatalf("%q: %v, the SDK says %q, log: %s", settings, err, &printed, logged)
		}
	})
}

func TestVariablesDoNotStopEmbeddedNodes(t *testing.T) {
	server, other := httptest.NewServer(http.NotFoundHandler()), httptest.NewTLSServer(nil)
	defer server.Close()
	defer other.Close()
	roots := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	setOnly(t, "X_CERTIFICATE="+roots, "BSP_MAX_QUEUE_SIZE=-1", "BSP_MAX_EXPORT_BATCH_SIZE=-1")
	before := os.Environ()
	if log, err := export(t, server.URL, false); err != nil || !strings.Contains(log, "404 Not Found") || !slices.Equal(before, os.Environ()) {
		t.Errorf("%v, log: %s", err, log)
	}
}
