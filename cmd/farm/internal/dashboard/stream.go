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

// The task stream is a chart of recent attempts. Each attempt is a bar on a time axis, in a lane (a
// row) of its worker. The window is the length of time that the chart covers.

const (
	// MaxBars is the number of attempts in the task stream. It prefers running, failed and long
	// ones.
	MaxBars = 500

	maxIdleLanes   = 16   // rows of a worker up to which the task stream shows unused slots
	maxIdleWorkers = 20   // workers up to which it shows unused slots
	slowestBars    = 10   // rows of the table of the slowest attempts
	barColours     = 5    // colours for kinds of work; the stylesheet defines them
	laneHeight     = 22   // pixels
	minBarPercent  = 0.15 // least width of a bar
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
	filter := tasks.AttemptFilter{Job: form["job"], Queue: form["queue"], Worker: form["worker"], Limit: MaxBars}
	// By default, the stream of a job has no limit of time. Below, an empty window means that.
	window := v.arg("window")
	if window == "" && filter.Job == "" {
		window = "2m"
	} else if window == "all" {
		window = ""
	}
	var err error
	if filter.Window, err = time.ParseDuration(cmp.Or(window, "0")); err != nil || filter.Window < 0 {
		return nil, fmt.Errorf("%w: the window %.40q is not a duration such as 2m", tasks.ErrInvalid, window)
	}
	d, err := cached(ctx, v.account, address(form.At("stream"), "window", window), shortTTL, func(ctx context.Context) (*streamData, error) {
		health, err := v.health(ctx)
		if err != nil {
			return nil, err
		}
		timeline, err := v.client.Attempts(ctx, filter)
		if err != nil {
			return nil, err
		}
		d := layOutStream(timeline, filter.Window, health.Workers)
		d.Filter, d.Window, d.Windows = form, window, streamWindows
		return d, nil
	})
	return &screen{Title: "Task stream", Command: command("task list", form.With("since", window).flags()...), Every: normalRefresh, Data: d}, err
}

// layOutStream places attempts on an axis that reaches from the first start to the last end. A
// window above 0 cuts off the beginning.
func layOutStream(timeline *tasks.Timeline, window time.Duration, workers []tasks.WorkerStatus) *streamData {
	data := &streamData{Shown: len(timeline.Attempts), Omitted: timeline.Omitted}
	if data.Shown == 0 {
		return data
	}
	bars := make([]streamBar, data.Shown)
	for i, a := range timeline.Attempts {
		a.Ended = cmp.Or(a.Ended, timeline.Time) // a running attempt reaches to the present
		bars[i] = streamBar{AttemptSpan: a, Work: workOf(a), Took: a.Ended.Sub(a.Started)}
	}
	data.Start = bars[0].Started
	data.End = slices.MaxFunc(bars, func(a, b streamBar) int { return a.Ended.Compare(b.Ended) }).Ended
	if edge := timeline.Time.Add(-window); window > 0 && data.Start.Before(edge) {
		data.Start = edge
	}
	data.Forgotten = timeline.Complete.After(data.Start) // the node knows all attempts only since Complete
	span := max(data.End.Sub(data.Start), shortestWindow)
	for i := range axisIntervals {
		data.Axis = append(data.Axis, duration(span*time.Duration(i+1)/axisIntervals))
	}
	data.Legend = colourBars(bars)
	percent := func(t time.Time) float64 { return max(100*float64(t.Sub(data.Start))/float64(span), 0) }
	byWorker := map[string][]streamBar{}
	for _, b := range bars {
		left := min(percent(b.Started), 100-minBarPercent)
		b.X, b.Width = fmt.Sprintf("%.2f%%", left), fmt.Sprintf("%.2f%%", max(percent(b.Ended)-left, minBarPercent))
		byWorker[b.Worker] = append(byWorker[b.Worker], b)
	}
	slots := map[string]int{}
	for _, w := range workers {
		slots[w.ID] = w.Slots
	}
	showIdle := len(byWorker) <= maxIdleWorkers
	for _, id := range slices.Sorted(maps.Keys(byWorker)) {
		data.Workers = append(data.Workers, packLanes(id, slots[id], byWorker[id], showIdle))
	}
	slices.SortStableFunc(bars, func(a, b streamBar) int { return cmp.Compare(b.Took, a.Took) })
	data.Slowest = bars[:min(len(bars), slowestBars)]
	return data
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

// colourBars sets the CSS class of each bar, and returns the legend. The first barColours kinds of
// work get colours of their own. Attempts that have failed or had no effect have fixed colours.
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
// attempt. bars are sorted by start. slots is 0 for a worker that has left. showIdle adds rows for
// unused slots.
func packLanes(id string, slots int, bars []streamBar, showIdle bool) workerLanes {
	var laneEnds []time.Time
	for i, b := range bars {
		lane := slices.IndexFunc(laneEnds, func(end time.Time) bool { return !end.After(b.Started) })
		if lane < 0 { // no row is free
			if slots == 0 || len(laneEnds) < slots {
				lane = len(laneEnds)
				laneEnds = append(laneEnds, b.Ended)
			} else { // all slots seem busy, because the times are not exact; take the row that ends first
				lane = slices.Index(laneEnds, slices.MinFunc(laneEnds, time.Time.Compare))
			}
		}
		if b.Ended.After(laneEnds[lane]) {
			laneEnds[lane] = b.Ended
		}
		bars[i].Y = lane * laneHeight
	}
	lanes := len(laneEnds)
	if showIdle {
		lanes = max(lanes, min(slots, maxIdleLanes))
	}
	return workerLanes{ID: id, Height: laneHeight * lanes, Bars: bars}
}
