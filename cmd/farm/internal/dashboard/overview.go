package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"farm/tasks"
)

// overviewWorkers is the number of workers on the overview.
const overviewWorkers = 12

type overviewData struct {
	Health   *clusterHealth
	Workers  []tasks.WorkerStatus
	Summary  *tasks.Overview
	Queues   paged[queueRow]
	Jobs     []jobRow // the newest unfinished ones
	MoreJobs bool
	Loops    []loopRow // the first unfinished ones
}

type queueRow struct{ *tasks.QueueActivity }

// Backlog returns the number of queued tasks whose start time has come.
func (q queueRow) Backlog() int { return q.Queued - q.Sleeping }

// Sleeping returns the number of tasks that wait for their start time.
func (d *overviewData) Sleeping() (n uint64) {
	for i := range d.Summary.Queues {
		n += uint64(d.Summary.Queues[i].Sleeping)
	}
	return n
}

// Backlog returns the number of all other queued tasks.
func (d *overviewData) Backlog() uint64 { return d.Summary.Tasks.Queued - d.Sleeping() }

// sparkline is a small bar chart in a viewBox of 120 by 20.
type sparkline struct {
	Path  string
	Total int
}

// Throughput returns the chart of succeeded tasks.
func (q queueRow) Throughput() sparkline { return newSparkline(q.Succeeded) }

// Failures returns the chart of failed attempts, including those that were retried.
func (q queueRow) Failures() sparkline {
	all := slices.Clone(q.Failed)
	for i := range min(len(all), len(q.Retried)) {
		all[i] += q.Retried[i]
	}
	return newSparkline(all)
}

func newSparkline(counts []int) (s sparkline) {
	var path strings.Builder
	for i, n := range counts {
		s.Total += n
		if n > 0 {
			// In an SVG path, this draws a vertical line up from the bottom.
			fmt.Fprintf(&path, "M%d 20v-%d", 1+120*i/len(counts), max(20*n/slices.Max(counts), 2))
		}
	}
	s.Path = path.String()
	return s
}

func overviewPage(ctx context.Context, v *visit) (*screen, error) {
	h, err := v.health(ctx)
	if err != nil {
		return nil, err
	}
	d := &overviewData{Health: h, Workers: notableWorkers(h.Workers, overviewWorkers)}
	s := &screen{Title: "Overview", Command: "farm status", Every: normalPace, Data: d}
	if h.Leaderless {
		return s, nil
	}
	if d.Jobs, d.MoreJobs, err = unfinishedJobs(ctx, v); err != nil {
		return nil, err
	}
	loops, err := unfinishedLoops(ctx, v)
	if err != nil {
		return nil, err
	}
	d.Loops = loops[:min(len(loops), PageRows)]
	d.Summary, err = cached(ctx, v.account, "overview", briefly, v.client.Overview)
	if err != nil {
		return nil, err
	}
	queues := make([]queueRow, len(d.Summary.Queues))
	for i := range queues {
		queues[i] = queueRow{&d.Summary.Queues[i]}
	}
	if len(queues) > PageRows { // a short list keeps its order, which is easier to read
		slices.SortStableFunc(queues, func(a, b queueRow) int { return cmp.Compare(b.Backlog()+b.Parked, a.Backlog()+a.Parked) })
	}
	d.Queues, err = pageOf(v, "./", queues)
	return s, err
}
