package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// metricsTimeout limits the time in which all nodes must send their metrics.
const metricsTimeout = 30 * time.Second

// allocations is a number of objects on the heap of Go programs, and their size.
type allocations struct{ objects, bytes float64 }

func (a allocations) minus(b allocations) allocations {
	return allocations{objects: a.objects - b.objects, bytes: a.bytes - b.bytes}
}

// nodeMetrics reads the counters of the Go runtime from the metrics of the nodes.
type nodeMetrics struct {
	addrs []string // of the HTTP listeners
	token string   // empty for an open farm
}

// start returns a function that tells what the nodes have allocated since the call of start.
//
// The nodes allocate thousands of objects to send their metrics, which would distort a short run.
// start therefore reads the metrics twice, and the result excludes the difference.
func (m nodeMetrics) start(ctx context.Context) (since func() (allocations, error)) {
	first, err := m.read(ctx)
	var second allocations
	if err == nil {
		second, err = m.read(ctx)
	}
	return func() (allocations, error) {
		if err != nil {
			return allocations{}, err
		}
		last, err := m.read(ctx)
		if err != nil {
			return allocations{}, err
		}
		costOfRead := second.minus(first)
		used := last.minus(second).minus(costOfRead)
		return allocations{objects: max(used.objects, 0), bytes: max(used.bytes, 0)}, nil
	}
}

// read returns what all nodes have allocated since they started.
func (m nodeMetrics) read(ctx context.Context) (sum allocations, err error) {
	ctx, cancel := context.WithTimeout(ctx, metricsTimeout)
	defer cancel()
	for _, addr := range m.addrs {
		a, err := m.readNode(ctx, addr)
		if err != nil {
			return sum, fmt.Errorf("the metrics at %s: %w", addr, err)
		}
		sum.objects += a.objects
		sum.bytes += a.bytes
	}
	return sum, nil
}

func (m nodeMetrics) readNode(ctx context.Context, addr string) (allocations, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return allocations{}, err
	}
	if m.token != "" {
		req.Header.Set("Authorization", "Bearer "+m.token)
	}
	// This transport uses no proxy. Compression would cost the node a megabyte, but not at each
	// request, which would distort the difference.
	resp, err := (&http.Transport{DisableKeepAlives: true, DisableCompression: true}).RoundTrip(req)
	if err != nil {
		return allocations{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return allocations{}, fmt.Errorf("the node answers %s", resp.Status)
	}
	return parseAllocations(resp.Body)
}

// parseAllocations reads metrics in the text format of Prometheus.
func parseAllocations(metrics io.Reader) (a allocations, err error) {
	wanted := map[string]*float64{"go_memstats_mallocs_total": &a.objects, "go_memstats_alloc_bytes_total": &a.bytes}
	lines := bufio.NewScanner(metrics)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if into := wanted[name]; into != nil {
			if *into, err = strconv.ParseFloat(value, 64); err != nil {
				return a, err
			}
			delete(wanted, name)
		}
	}
	if err := lines.Err(); err != nil {
		return a, err
	}
	if len(wanted) > 0 {
		return a, errors.New("the counters of the Go runtime are missing")
	}
	return a, nil
}
