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

// scrapers remembers what each Prometheus server has seen, so that each counter of a queue or
// method can begin at 0. Prometheus computes a rise from two samples, so it would miss the events
// that create the counters: the first ones of a queue, and the first after an election.
type scrapers struct {
	mu       sync.Mutex
	subjects map[string]map[string]bool // by host: the queues and methods with counters in its last scrape
}

// startAtZero reports 0 for the counters of the queues and methods that are new to a Prometheus
// server. Its next scrape has their values. Other clients always get the values.
func (s *scrapers) startAtZero(req *http.Request, families []*dto.MetricFamily) {
	host, _, err := net.SplitHostPort(req.RemoteAddr)
	// Only Prometheus sends this header.
	if err != nil || req.Header.Get("X-Prometheus-Scrape-Timeout-Seconds") == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.subjects[host]
	// A server's first scrape gets the true values, because the events can be of any age.
	isFirstScrape := previous == nil
	present := map[string]bool{}
	for _, family := range families {
		for _, metric := range family.Metric {
			subject := subjectOf(metric)
			if metric.Counter == nil || subject == "" {
				continue
			}
			present[subject] = true
			if !isFirstScrape && !previous[subject] {
				metric.Counter.Value = new(0.0)
			}
		}
	}
	exceedsLimit := isFirstScrape && len(s.subjects) == maxScrapers
	if s.subjects == nil || exceedsLimit { // beyond the limit, the node forgets all servers
		s.subjects = map[string]map[string]bool{}
	}
	s.subjects[host] = present
}

// subjectOf returns a key for the queue or the deployed method of a series, or "".
func subjectOf(metric *dto.Metric) string {
	var values []string
	for _, label := range metric.Label {
		if name := label.GetName(); name == "queue" || name == "deployment" || name == "method" {
			values = append(values, label.GetValue())
		}
	}
	return strings.Join(values, " ")
}
