package monitor

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// readCounters counts the reads of deployed objects, with the labels and the limit of callCounters.
type readCounters struct {
	reads   *prometheus.CounterVec
	runTime *prometheus.HistogramVec

	mu      sync.Mutex
	usedAt  map[deployedMethod]time.Time // the last read of each method with series of its own
	sweptAt time.Time                    // time of the last search for idle methods
}

func newReadCounters(registry *prometheus.Registry) *readCounters {
	reads := prometheus.CounterOpts{Name: "farm_reads_total", Help: "Reads of deployed objects that have ended: succeeded, error, failed, not-found, refused, timeout or abandoned."}
	run := prometheus.HistogramOpts{Name: "farm_read_run_seconds", Help: "Time of a read of a deployed object, as its worker has measured it.", Buckets: taskBuckets}
	c := &readCounters{
		reads:   prometheus.NewCounterVec(reads, []string{"deployment", "method", "result"}),
		runTime: prometheus.NewHistogramVec(run, []string{"deployment", "method"}),
		usedAt:  map[deployedMethod]time.Time{},
	}
	registry.MustRegister(c.reads, c.runTime)
	c.reads.WithLabelValues(overflowLabel, overflowLabel, "succeeded") // so the metrics exist before the first read
	c.runTime.WithLabelValues(overflowLabel, overflowLabel)
	return c
}

// ReadEnded counts a read of a deployed object. took is 0 unless the method has run. m can be nil.
func (m *Metrics) ReadEnded(pattern, method, result string, took time.Duration) {
	if m == nil {
		return
	}
	key := m.reads.labelsOf(deployedMethod{pattern, method}, time.Now())
	m.reads.reads.WithLabelValues(key.pattern, key.name, result).Inc()
	if took > 0 {
		m.reads.runTime.WithLabelValues(key.pattern, key.name).Observe(took.Seconds())
	}
}

// labelsOf returns the labels under which a method counts: its own, or overflowLabel if too many
// other methods have series.
func (c *readCounters) labelsOf(key deployedMethod, now time.Time) deployedMethod {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.usedAt) == maxCountedMethods && now.Sub(c.sweptAt) > sweepEvery {
		c.removeIdle(now)
	}
	if _, known := c.usedAt[key]; !known && len(c.usedAt) == maxCountedMethods {
		return deployedMethod{overflowLabel, overflowLabel}
	}
	c.usedAt[key] = now
	return key
}

// removeIdle removes the series of the methods that have had no read for maxIdleTime.
func (c *readCounters) removeIdle(now time.Time) {
	c.sweptAt = now
	for key, used := range c.usedAt {
		if now.Sub(used) >= time.Duration(maxIdleTime) {
			labels := prometheus.Labels{"deployment": key.pattern, "method": key.name}
			c.reads.DeletePartialMatch(labels)
			c.runTime.DeletePartialMatch(labels)
			delete(c.usedAt, key)
		}
	}
}
