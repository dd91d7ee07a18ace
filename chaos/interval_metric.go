package chaos

import (
	"context"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"sync"

	"farm/tasks"
)

// This file reads the metrics of the nodes, to prove that a loop of intervals.go uses the fast
// path.

// fastPathSeries matches the metric that counts the rounds on the fast path. These run in the
// memory of the leader, without tasks in the log.
var fastPathSeries = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^farm_loop_rounds_total\{via="memory"\} (\S+)$`)
})

// awaitFastPath waits until a further round has run in the memory of the leader. Without this
// check, the scenarios would also pass if all rounds were tasks.
func (s *storeIntervalRun) awaitFastPath(ctx context.Context) error {
	last := map[*node]float64{} // the count falls when a node restarts
	return s.await(ctx, "runs rounds in the memory of the leader", func(*tasks.Loop) bool {
		for _, n := range s.harness.cluster.running() {
			count, hasAnswered := s.harness.cluster.fastPathRounds(ctx, n)
			if !hasAnswered {
				continue
			}
			if before, isKnown := last[n]; isKnown && count > before {
				return true
			}
			last[n] = count
		}
		return false
	})
}

// fastPathRounds returns the value of fastPathSeries on a node, and reports whether the node has
// answered.
func (c *cluster) fastPathRounds(ctx context.Context, n *node) (float64, bool) {
	match := fastPathSeries().FindSubmatch(c.metrics(ctx, n))
	if match == nil {
		return 0, false
	}
	count, err := strconv.ParseFloat(string(match[1]), 64)
	return count, err == nil
}

// metrics returns the metrics of a node, or nil if it does not answer.
func (c *cluster) metrics(ctx context.Context, n *node) []byte {
	log, _ := os.ReadFile(c.logPath(n)) // a missing log has no address
	// Each start logs an HTTP address, and the last one is valid.
	starts := httpAddressPattern().FindAllSubmatch(log, -1)
	if len(starts) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	address := string(starts[len(starts)-1][1])
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return nil
	}
	request.Header.Set("Authorization", "Bearer "+c.token.Text())
	request.Close = true
	r, err := (&http.Client{Transport: &http.Transport{}}).Do(request) // without a proxy
	if err != nil {
		return nil
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return nil
	}
	return text
}
