package monitor

import (
	"fmt"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/sync/semaphore"

	"farm/scheduler/record"
)

// MaxScrapes is the number of requests for metrics that a node answers at the same time.
const MaxScrapes = 4

// Metrics are the Prometheus metrics of one node.
type Metrics struct {
	registry  *prometheus.Registry
	tasks     *taskCounters
	calls     *callCounters
	reads     *readCounters
	loops     *loopCounters
	logWrites prometheus.Histogram
	scrapers  *scrapers
}

// NewMetrics returns the metrics of a node. Each scrape calls the given function, which adds the
// values that are read at that moment.
func NewMetrics(collect func(Scrape)) *Metrics {
	registry := prometheus.NewRegistry()
	m := &Metrics{
		registry: registry,
		tasks:    newTaskCounters(registry),
		calls:    newCallCounters(registry),
		reads:    newReadCounters(registry),
		loops:    newLoopCounters(registry),
		logWrites: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "farm_raft_fsync_seconds", Help: "Time to write and sync a batch of log entries.",
			Buckets: []float64{.00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 5},
		}),
		scrapers: &scrapers{},
	}
	registry.MustRegister(m.logWrites, scrapeFunc(collect),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Handler returns the handler for /metrics. It checks no token.
func (m *Metrics) Handler() http.Handler {
	running := semaphore.NewWeighted(MaxScrapes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !running.TryAcquire(1) {
			http.Error(w, fmt.Sprintf("%d requests for metrics are running, which is the limit", MaxScrapes), http.StatusServiceUnavailable)
			return
		}
		defer running.Release(1)
		gather := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
			families, err := m.registry.Gather()
			m.scrapers.startAtZero(r, families)
			return families, err
		})
		promhttp.HandlerFor(gather, promhttp.HandlerOpts{}).ServeHTTP(w, r)
	})
}

// LogWritten records the time of a write to the log. m can be nil.
func (m *Metrics) LogWritten(took time.Duration) {
	if m != nil {
		m.logWrites.Observe(took.Seconds())
	}
}

// scrapeFunc is a collector without fixed descriptions, because its metrics depend on the
// leadership.
type scrapeFunc func(Scrape)

func (scrapeFunc) Describe(chan<- *prometheus.Desc)       {}
func (f scrapeFunc) Collect(out chan<- prometheus.Metric) { f(Scrape{out}) }

// Scrape receives the metrics for one request. Its methods can block, so the caller must hold no
// lock. Labels are pairs of a name and a value.
type Scrape struct{ out chan<- prometheus.Metric }

// Gauge adds a metric that can rise and fall.
func (s Scrape) Gauge(name, help string, value float64, labels ...string) {
	s.add(prometheus.GaugeValue, name, help, value, labels)
}

// Flag adds a gauge that is 1 or 0.
func (s Scrape) Flag(name, help string, on bool, labels ...string) {
	value := 0.0
	if on {
		value = 1
	}
	s.Gauge(name, help, value, labels...)
}

// Counter adds a metric that only rises.
func (s Scrape) Counter(name, help string, value uint64) {
	s.add(prometheus.CounterValue, name, help, float64(value), nil)
}

// Limits adds the usage of limits. The label "kind" says whether the farm refuses new work at a
// limit, or lets old records expire.
func (s Scrape) Limits(limits ...record.LimitUsage) {
	for _, limit := range limits {
		kind := "refuses"
		if limit.Expires {
			kind = "expires"
		}
		s.Gauge("farm_limit_used", "Usage of a limit.", float64(limit.Used), "limit", limit.Name, "kind", kind)
		s.Gauge("farm_limit_max", "Value of a limit.", float64(limit.Max), "limit", limit.Name, "kind", kind)
	}
}

func (s Scrape) add(kind prometheus.ValueType, name, help string, value float64, pairs []string) {
	labels := prometheus.Labels{}
	for i := 0; i < len(pairs); i += 2 {
		labels[pairs[i]] = pairs[i+1]
	}
	desc := prometheus.NewDesc(name, help, nil, labels)
	m, err := prometheus.NewConstMetric(desc, kind, value)
	if err != nil {
		m = prometheus.NewInvalidMetric(desc, err)
	}
	s.out <- m
}
