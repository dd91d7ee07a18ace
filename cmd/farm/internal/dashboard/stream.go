package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"farm/tasks"
)

const (
	// MaxBars is the number of attempts in the task stream. It prefers running, failed and long
	// ones.
	MaxBars = 500

	maxIdleLanes   = 16 // rows of a worker up to which the task stream shows unused slots
	maxIdleWorkers = 20 // workers up to which it shows them
	slowestBars    = 10 // rows of the table below it
	barColours     = 5  // colours for kinds of work; the stylesheet defines them
	laneHeight     = 22 // pixels
	minBarPercent  = 0.15
	axisIntervals  = 4
	shortestWindow = 10 * time.Millisecond
)

var streamWindows = []string{"30s", "2m", "10m", "1h"}

type streamData struct {
	Filter         filterForm
	Window         string
	Windows        []string
	Start, End     time.Time
	Axis           []string // distances from Start
	Workers        []workerLanes
	Legend         []streamBar
	Slowest        []streamBar
	Shown, Omitted int
	Forgotten      bool // the node no longer knows all attempts of this time
}

// workerLanes has one row for each slot of a worker.
type workerLanes struct {
	ID     string
	Height int // pixels
	Bars   []streamBar
}

type streamBar struct {
	tasks.AttemptSpan
	Work, Class string // kind of work, and its colour
	Took        time.Duration
	X, Width    string // percentages
	Y           int    // pixels
}

// Tip returns the text that appears under the pointer.
func (b streamBar) Tip() string {
	return fmt.Sprintf("%s: %s, %s", b.Task, b.Outcome, duration(b.Took))
}

func streamPage(ctx context.Context, v *visit) (*screen, error) {
	form := filterForm{"job": v.arg("job"), "queue": v.arg("queue"), "worker": v.arg("worker")}
	f := tasks.AttemptFilter{Job: form["job"], Queue: form["queue"], Worker: form["worker"], Limit: MaxBars}
	window := v.arg("window")
	if window == "" && f.Job == "" {
		window = "2m"
	} else if window == "all" {
		window = ""
	}
	var err error
	if f.Window, err = time.ParseDuration(cmp.Or(window, "0")); err != nil || f.Window < 0 {
		return nil, fmt.Errorf("%w: the window %.40q is not a duration such as 2m", tasks.ErrInvalid, window)
	}
	d, err := cached(ctx, v.account, address(form.At("stream"), "window", window), briefly, func(ctx context.Context) (*streamData, error) {
		h, err := v.health(ctx)
		if err != nil {
			return nil, err
		}
		line, err := v.client.Attempts(ctx, f)
		if err != nil {
			return nil, err
		}
		d := layOutStream(line, f.Window, h.Workers)
		d.Filter, d.Window, d.Windows = form, window, streamWindows
		return d, nil
	})
	return &screen{Title: "Task stream", Command: command("task list", form.With("since", window).flags()...), Every: normalPace, Data: d}, err
}

// layOutStream places attempts on an axis that reaches from the first start to the last end.
func layOutStream(line *tasks.Timeline, window time.Duration, workers []tasks.WorkerStatus) *streamData {
	d := &streamData{Shown: len(line.Attempts), Omitted: line.Omitted}
	if d.Shown == 0 {
		return d
	}
	bars := make([]streamBar, d.Shown)
	for i, a := range line.Attempts {
		a.Ended = cmp.Or(a.Ended, line.Time)
		bars[i] = streamBar{AttemptSpan: a, Work: workOf(a), Took: a.Ended.Sub(a.Started)}
	}
	d.Start = bars[0].Started
	d.End = slices.MaxFunc(bars, func(a, b streamBar) int { return a.Ended.Compare(b.Ended) }).Ended
	if edge := line.Time.Add(-window); window > 0 && d.Start.Before(edge) {
		d.Start = edge
	}
	d.Forgotten = line.Complete.After(d.Start) // the node knows all attempts only since Complete
	span := max(d.End.Sub(d.Start), shortestWindow)
	for i := range axisIntervals {
		d.Axis = append(d.Axis, duration(span*time.Duration(i+1)/axisIntervals))
	}
	d.Legend = colourBars(bars)
	percent := func(t time.Time) float64 { return max(100*float64(t.Sub(d.Start))/float64(span), 0) }
	byWorker, slots := map[string][]streamBar{}, map[string]int{}
	for _, b := range bars {
		left := min(percent(b.Started), 100-minBarPercent)
		b.X, b.Width = fmt.Sprintf("%.2f%%", left), fmt.Sprintf("%.2f%%", max(percent(b.Ended)-left, minBarPercent))
		byWorker[b.Worker] = append(byWorker[b.Worker], b)
	}
	for _, w := range workers {
		slots[w.ID] = w.Slots
	}
	for _, id := range slices.Sorted(maps.Keys(byWorker)) {
		d.Workers = append(d.Workers, packLanes(id, slots[id], byWorker[id], len(byWorker) <= maxIdleWorkers))
	}
	slices.SortStableFunc(bars, func(a, b streamBar) int { return cmp.Compare(b.Took, a.Took) })
	d.Slowest = bars[:min(len(bars), slowestBars)]
	return d
}

func workOf(a tasks.AttemptSpan) string {
	switch {
	case a.Handler != "":
		return a.Handler
	case a.Job != "":
		return "job " + a.Job
	}
	return "other tasks"
}

// colourBars gives each kind of work a colour, and returns the legend.
func colourBars(bars []streamBar) (legend []streamBar) {
	classes := map[string]string{}
	for _, b := range bars {
		classes[b.Work] = "other"
	}
	for i, work := range slices.Sorted(maps.Keys(classes)) {
		if i == barColours {
			legend = append(legend, streamBar{Work: "others", Class: "other"})
			break
		}
		classes[work] = fmt.Sprint("work", i)
		legend = append(legend, streamBar{Work: work, Class: classes[work]})
	}
	for i, b := range bars {
		switch b.Outcome {
		case "failed", "lost":
			bars[i].Class = "failed"
		case "blocked", "rerun":
			bars[i].Class = "void"
		default:
			bars[i].Class = classes[b.Work]
		}
	}
	if slices.ContainsFunc(bars, func(b streamBar) bool { return b.Class == "void" }) {
		legend = append(legend, streamBar{Work: "blocked or rerun, without effect", Class: "void"})
	}
	return legend
}

// packLanes puts each bar into the first free row, because farm does not record the slot of an
// attempt. bars are sorted by start. slots is 0 for a worker that has left. idle adds rows for
// unused slots.
func packLanes(id string, slots int, bars []streamBar, idle bool) workerLanes {
	var ends []time.Time
	for i, b := range bars {
		lane := slices.IndexFunc(ends, func(end time.Time) bool { return !end.After(b.Started) })
		switch {
		case lane >= 0: // a free row
		case slots == 0 || len(ends) < slots:
			lane, ends = len(ends), append(ends, b.Ended)
		default: // all slots seem busy, because the times are not exact; take the row that ends first
			lane = slices.Index(ends, slices.MinFunc(ends, time.Time.Compare))
		}
		if b.Ended.After(ends[lane]) {
			ends[lane] = b.Ended
		}
		bars[i].Y = lane * laneHeight
	}
	if !idle {
		return workerLanes{id, laneHeight * len(ends), bars}
	}
	return workerLanes{id, laneHeight * max(len(ends), min(slots, maxIdleLanes)), bars}
}
