package monitor

import (
	"net"
	"net/http"
	"strings"
	"sync"

	dto "github.com/prometheus/client_model/go"
)

// maxScrapers is the number of Prometheus servers whose last scrape a node remembers.
const maxScrapers = 16

// scrapers lets each counter of a queue or method begin at 0. Prometheus computes a rise from two
// samples, so it would miss the events that create the counters: the first ones of a queue, and the
// first after an election.
type scrapers struct {
	mu     sync.Mutex
	queues map[string]map[string]bool // queues and methods with counters in the last scrape, by host
}

// startAtZero reports 0 for the counters of the queues and methods that are new to a Prometheus
// server. Its next scrape has their values. Other clients always get the values.
func (s *scrapers) startAtZero(q *http.Request, families []*dto.MetricFamily) {
	host, _, err := net.SplitHostPort(q.RemoteAddr)
	// Only Prometheus sends this header.
	if err != nil || q.Header.Get("X-Prometheus-Scrape-Timeout-Seconds") == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before, now := s.queues[host], map[string]bool{}
	for _, family := range families {
		for _, m := range family.Metric {
			subject := subjectOf(m)
			if m.Counter == nil || subject == "" {
				continue
			}
			// before is nil at a server's first scrape. That scrape gets the true values, because
			// the events can be of any age.
			now[subject] = true
			if before != nil && !before[subject] {
				m.Counter.Value = new(0.0)
			}
		}
	}
	if s.queues == nil || before == nil && len(s.queues) == maxScrapers {
		s.queues = map[string]map[string]bool{}
	}
	s.queues[host] = now
}

// subjectOf returns a key for the queue or the deployed method of a series, or "".
func subjectOf(m *dto.Metric) string {
	var values []string
	for _, label := range m.Label {
		if name := label.GetName(); name == "queue" || name == "deployment" || name == "method" {
			values = append(values, label.GetValue())
		}
	}
	return strings.Join(values, " ")
}
