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

// queueRow is a queue in the table of the overview.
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

// Backlog returns the number of queued tasks whose start time has come, in all queues.
func (d *overviewData) Backlog() uint64 { return d.Summary.Tasks.Queued - d.Sleeping() }

// sparkline is a small bar chart in a viewBox of 120 by 20.
type sparkline struct {
	Path  string // the attribute d of an SVG path
	Total int    // sum of all bars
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
	const width, height, minBar = 120, 20, 2
	var path strings.Builder
	for i, n := range counts {
		s.Total += n
		if n > 0 {
			x := 1 + width*i/len(counts)
			bar := max(height*n/slices.Max(counts), minBar)
			// In an SVG path, this draws a vertical line up from the bottom.
			fmt.Fprintf(&path, "M%d %dv-%d", x, height, bar)
		}
	}
	s.Path = path.String()
	return s
}

func overviewPage(ctx context.Context, v *visit) (*screen, error) {
	health, err := v.health(ctx)
	if err != nil {
		return nil, err
	}
	data := &overviewData{Health: health, Workers: notableWorkers(health.Workers, overviewWorkers)}
	s := &screen{Title: "Overview", Command: "farm status", Every: normalRefresh, Data: data}
	if health.Leaderless {
		return s, nil
	}
	if data.Jobs, data.MoreJobs, err = unfinishedJobs(ctx, v); err != nil {
		return nil, err
	}
	loops, err := unfinishedLoops(ctx, v)
	if err != nil {
		return nil, err
	}
	data.Loops = loops[:min(len(loops), PageRows)]
	data.Summary, err = cached(ctx, v.account, "overview", shortTTL, v.client.Overview)
	if err != nil {
		return nil, err
	}
	queues := make([]queueRow, len(data.Summary.Queues))
	for i := range queues {
		queues[i] = queueRow{&data.Summary.Queues[i]}
	}
	// In a long list, the queues with the most waiting and failed (Parked) tasks come first. A
	// short list keeps its order, which is easier to read.
	if len(queues) > PageRows {
		slices.SortStableFunc(queues, func(a, b queueRow) int { return cmp.Compare(b.Backlog()+b.Parked, a.Backlog()+a.Parked) })
	}
	data.Queues, err = paginate(v, "./", queues)
	return s, err
}
