package monitor

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// readCounters counts the reads of deployed objects, with the labels and the limit of callCounters.
type readCounters struct {
	reads *prometheus.CounterVec
	run   *prometheus.HistogramVec

	mu    sync.Mutex
	used  map[deployedMethod]time.Time // the last read of each method with series of its own
	swept time.Time                    // of the last search for idle methods
}

func newReadCounters(r *prometheus.Registry) *readCounters {
	reads := prometheus.CounterOpts{Name: "farm_reads_total", Help: "Reads of deployed objects that have ended: succeeded, error, failed, not-found, refused, timeout or abandoned."}
	run := prometheus.HistogramOpts{Name: "farm_read_run_seconds", Help: "Time of a read of a deployed object, as its worker has measured it.", Buckets: taskBuckets}
	c := &readCounters{
		reads: prometheus.NewCounterVec(reads, []string{"deployment", "method", "result"}),
		run:   prometheus.NewHistogramVec(run, []string{"deployment", "method"}),
		used:  map[deployedMethod]time.Time{},
	}
	r.MustRegister(c.reads, c.run)
	c.reads.WithLabelValues(otherQueues, otherQueues, "succeeded") // so the metrics exist before the first read
	c.run.WithLabelValues(otherQueues, otherQueues)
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
		m.reads.run.WithLabelValues(key.pattern, key.name).Observe(took.Seconds())
	}
}

// labelsOf returns the labels under which a method counts.
func (c *readCounters) labelsOf(key deployedMethod, now time.Time) deployedMethod {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.used) == maxCountedMethods && now.Sub(c.swept) > time.Minute {
		c.removeIdle(now)
	}
	if _, known := c.used[key]; !known && len(c.used) == maxCountedMethods {
		return deployedMethod{otherQueues, otherQueues}
	}
	c.used[key] = now
	return key
}

func (c *readCounters) removeIdle(now time.Time) {
	c.swept = now
	for key, used := range c.used {
		if now.Sub(used) >= time.Duration(queueIdleTime) {
			labels := prometheus.Labels{"deployment": key.pattern, "method": key.name}
			c.reads.DeletePartialMatch(labels)
			c.run.DeletePartialMatch(labels)
			delete(c.used, key)
		}
	}
}
