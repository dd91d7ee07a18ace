package monitor

import (
	"net"
	"net/http"
	"sync"

	dto "github.com/prometheus/client_model/go"
)

// maxScrapers is the number of Prometheus servers whose last scrape a node remembers.
const maxScrapers = 16

// scrapers lets each counter of a queue begin at 0. Prometheus computes a rise from two samples, so it
// would miss the events that create the counters: the first ones of a queue, and the first after an election.
type scrapers struct {
	mu     sync.Mutex
	queues map[string]map[string]bool // queues with counters in the last scrape, by host
}

// startAtZero changes the counters of the queues that are new to a Prometheus server. Its next scrape has
// their values. Other clients always get the values.
func (s *scrapers) startAtZero(q *http.Request, families []*dto.MetricFamily) {
	host, _, err := net.SplitHostPort(q.RemoteAddr)
	if err != nil || q.Header.Get("X-Prometheus-Scrape-Timeout-Seconds") == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before, now := s.queues[host], map[string]bool{}
	for _, family := range families {
		for _, m := range family.Metric {
			for _, label := range m.Label {
				if m.Counter == nil || label.GetName() != "queue" {
					continue
				}
				// In the first scrape, the events can be of any age.
				now[label.GetValue()] = true
				if before != nil && !before[label.GetValue()] {
					m.Counter.Value = new(0.0)
				}
			}
		}
	}
	if s.queues == nil || before == nil && len(s.queues) == maxScrapers {
		s.queues = map[string]map[string]bool{}
	}
	s.queues[host] = now
}
