package dashboard

import (
	"context"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

const (
	// loopOutputTasks is the number of tasks whose output the page of a loop shows.
	loopOutputTasks = 200
	// maxLoopFailures is the number of failed tasks on that page.
	maxLoopFailures = 10
	// logarithmicSpan is the ratio of the largest value to the smallest from which a chart shows
	// logarithms. A residual would otherwise lie on the axis after a few rounds.
	logarithmicSpan = 1000
	// The widths of the two charts of a loop, in pixels. A phone would shrink the texts of the wide
	// chart too far.
	wideChart, narrowChart = 720, 320
)

// loopData is the data for the page of one loop.
type loopData struct {
	loopRow
	Chart, NarrowChart template.HTML // empty unless the value is a number
	rate               float64       // rounds per second; 0 if it is unknown
	Output             string
	Failures           []loopFailure
	GoneTask           string // the removed task of the loop for which the user has asked, or empty
}

// loopRow is a loop in a list.
type loopRow struct{ *tasks.Loop }

// Look returns the state for a badge. A cancelled loop shows as "stopped", because it can continue.
func (l loopRow) Look() string {
	switch {
	case l.State == tasks.Cancelled:
		return "stopped"
	case l.Stopping:
		return "stopping"
	}
	return string(l.State)
}

// Run returns the number of rounds that have run, whether they are stored or not.
func (l loopRow) Run() int { return max(l.Done, l.RunningRound-1) }

// unfinishedLoops returns the loops that run, have failed or are stopped, the oldest first.
func unfinishedLoops(ctx context.Context, v *visit) ([]loopRow, error) {
	loops, err := cached(ctx, v.account, "loops", shortTTL, v.client.Loops)
	return loopRows(loops), err
}

func loopRows(loops []*tasks.Loop) []loopRow {
	rows := make([]loopRow, len(loops))
	for i, l := range loops {
		rows[i] = loopRow{l}
	}
	return rows
}

// loopsPage lists the unfinished loops, and then the finished ones, the most recent first.
func loopsPage(ctx context.Context, v *visit) (*screen, error) {
	rows, err := unfinishedLoops(ctx, v)
	if err != nil {
		return nil, err
	}
	loops, err := cached(ctx, v.account, "finished loops", shortTTL, v.client.FinishedLoops)
	if err != nil {
		return nil, err
	}
	isListed := func(l loopRow) bool { // the two answers are from different moments
		return slices.ContainsFunc(rows, func(other loopRow) bool { return other.ID == l.ID })
	}
	finished := slices.DeleteFunc(loopRows(loops), isListed)
	slices.SortStableFunc(finished, func(a, b loopRow) int { return b.Changed.Compare(a.Changed) })
	list, err := paginate(v, "loops", append(rows, finished...))
	return &screen{Title: "Loops", Command: "farm status", Every: normalRefresh, Data: list}, err
}

type loopFailure struct{ Namespace, Error string }

// loopRate is a rate in the unit that suits it.
type loopRate struct{ Number, Unit string }

// Rate returns the rate of the rounds, or nil if it is unknown.
func (d *loopData) Rate() *loopRate {
	switch {
	case d.rate == 0:
		return nil
	case d.rate < 0.1: // a round takes more than ten seconds
		return &loopRate{shortNumber(d.rate * time.Minute.Seconds()), "rounds/min"}
	}
	return &loopRate{shortNumber(d.rate), "rounds/s"}
}

// Remaining returns the estimated time for the remaining rounds, or 0 if it is unknown or too long.
func (d *loopData) Remaining() time.Duration {
	left := float64(d.Rounds - d.Run())
	if d.Stopping || left >= d.rate*present.MaxTimeLeft.Seconds() { // also true for the rate 0
		return 0
	}
	return time.Duration(left / d.rate * float64(time.Second))
}

// Group returns the first namespaces.
func (d *loopData) Group() []string { return d.Namespaces[:min(len(d.Namespaces), maxNamespaces)] }

// loopPage shows the loop with an ID. It also takes the ID of one of the loop's tasks, which has
// the form "LOOP/…". Such a task may be gone, because a loop keeps only the tasks of its newest
// round.
func loopPage(ctx context.Context, v *visit) (*screen, error) {
	id := strings.TrimSpace(v.arg("id"))
	loopID, _, isTask := strings.Cut(id, "/")
	loop, err := v.client.Loop(ctx, loopID)
	if err != nil {
		return nil, err
	}
	data := &loopData{loopRow: loopRow{loop}}
	if isTask {
		data.GoneTask = clip(id, maxLine)
	}
	data.rate = v.rateMeters.rate(data, time.Now())
	for _, failed := range loop.Failed[:min(len(loop.Failed), maxLoopFailures)] {
		data.Failures = append(data.Failures, loopFailure{Namespace: failed.Namespace, Error: clip(failed.Err.Error(), maxMessage)})
	}
	err = loadInParallel(func() error {
		series, err := v.client.LoopValues(ctx, loop.ID)
		data.Chart, data.NarrowChart = chartOfRounds(series, wideChart), chartOfRounds(series, narrowChart)
		return err
	}, func() (err error) {
		data.Output, err = outputOfLoop(ctx, v.client, loop.ID)
		return err
	})
	s := &screen{Title: "Loop " + loop.ID, Command: command("task show", loop.ID), Data: data, template: "loop"}
	if loop.State != tasks.Succeeded {
		s.Every = normalRefresh
	}
	return s, err
}

// chartOfRounds draws the value of each round as an SVG chart. width is in pixels.
func chartOfRounds(values []tasks.LoopValue, width int) template.HTML {
	if len(values) == 0 {
		return ""
	}
	var series present.Series
	low, high := math.Inf(1), math.Inf(-1)
	for _, point := range values {
		series.X, series.Y = append(series.X, float64(point.Round)), append(series.Y, point.Value)
		low, high = min(low, point.Value), max(high, point.Value)
	}
	label := "value"
	if low > 0 && high/low >= logarithmicSpan {
		label = "log₁₀ of the value"
		for i, y := range series.Y {
			series.Y[i] = math.Log10(y)
		}
	}
	c := present.Chart{Series: []present.Series{series}, XLabel: "round", YLabel: label, Width: width, Height: 260}
	svg, _ := c.SVG() // one series with equal lengths is valid
	return template.HTML(svg)
}

// outputOfLoop returns the last lines of a loop's output.
func outputOfLoop(ctx context.Context, c *tasks.Client, id string) (string, error) {
	var b strings.Builder
	for t, err := range c.LoopOutput(ctx, id, tasks.LoopOutputOptions{Last: loopOutputTasks}) {
		if err != nil {
			return "", err
		}
		prefix := strings.TrimSuffix(fmt.Sprintf("round %d, %s", t.Round, t.Namespace), ", ")
		if t.Note { // a text of farm, and not of the user's code
			prefix = "farm"
		}
		for line := range strings.Lines(t.Text) {
			fmt.Fprintf(&b, "%s: %s\n", prefix, clip(strings.TrimSuffix(line, "\n"), maxMessage))
		}
	}
	output := b.String()
	if len(output) > maxText { // keep the end, without its incomplete first line
		_, output, _ = strings.Cut(output[len(output)-maxText:], "\n")
	}
	return strings.ToValidUTF8(output, "\uFFFD"), nil
}

// stopLoop stops a loop after its present round. It leaves a loop alone that is already stopping,
// because a second request would cancel that round. The page was then out of date, or has sent the
// form twice.
func stopLoop(ctx context.Context, v *visit) (next, message string, err error) {
	l, err := v.client.Loop(ctx, v.arg("id"))
	if err == nil && !l.Stopping {
		_, err = v.client.StopLoop(ctx, l.ID)
	}
	return address("loop", "id", v.arg("id")), "The loop begins no further round.", err
}

// cancelRound stops a stopping loop a second time, which cancels its present round.
func cancelRound(ctx context.Context, v *visit) (next, message string, err error) {
	message = "The loop gives up its present round."
	_, err = v.client.StopLoop(withWarnings(ctx, &message), v.arg("id"))
	return address("loop", "id", v.arg("id")), message, err
}

func retryLoop(ctx context.Context, v *visit) (next, message string, err error) {
	_, err = v.client.RetryLoop(ctx, v.arg("id"))
	return address("loop", "id", v.arg("id")), "The loop continues.", err
}
