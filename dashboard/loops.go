package dashboard

import (
	"context"
	"fmt"
	"html/template"
	"math"
	"strings"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

const (
	// loopTexts is the number of tasks whose output the page of a loop shows.
	loopTexts = 200
	// maxLoopFailures is the number of failed tasks on that page.
	maxLoopFailures = 10
	// logarithmicSpan is the ratio of the largest value to the smallest from which a chart shows
	// logarithms. A residual would otherwise lie on the axis after a few rounds.
	logarithmicSpan = 1000
	// The widths of the two charts of a loop, in pixels. A phone would shrink the texts of the wide chart too far.
	wideChart, narrowChart = 720, 320
)

type loopData struct {
	*tasks.Loop
	Chart, NarrowChart template.HTML // empty unless the value is a number
	rate               float64       // rounds per second; 0 if it is unknown
	Output             string
	Failures           []loopFailure
}

type loopFailure struct{ Namespace, Error string }

// Run returns the number of rounds that have run, whether they are stored or not.
func (d *loopData) Run() int { return max(d.Done, d.RunningRound-1) }

// loopRate is a rate in the unit that suits it.
type loopRate struct{ Number, Unit string }

// Rate returns the rate of the rounds, or nil if it is unknown.
func (d *loopData) Rate() *loopRate {
	switch {
	case d.rate == 0:
		return nil
	case d.rate < 0.1:
		return &loopRate{shortNumber(d.rate * time.Minute.Seconds()), "rounds/min"}
	}
	return &loopRate{shortNumber(d.rate), "rounds/s"}
}

// Remaining returns the time for the other rounds, or 0 if it is unknown.
func (d *loopData) Remaining() time.Duration {
	left := float64(d.Rounds - d.Run())
	if d.Stopping || left >= d.rate*present.MaxTimeLeft.Seconds() {
		return 0
	}
	return time.Duration(left / d.rate * float64(time.Second))
}

// Group returns the first namespaces.
func (d *loopData) Group() []string { return d.Namespaces[:min(len(d.Namespaces), maxNamespaces)] }

func loopPage(ctx context.Context, v *visit) (*screen, error) {
	l, err := v.client.Loop(ctx, strings.TrimSpace(v.arg("id")))
	if err != nil {
		return nil, err
	}
	d := &loopData{Loop: l}
	d.rate = v.paces.rate(d, time.Now())
	for _, failed := range l.Failed[:min(len(l.Failed), maxLoopFailures)] {
		d.Failures = append(d.Failures, loopFailure{failed.Namespace, clip(failed.Err.Error(), maxMessage)})
	}
	err = together(func() error {
		series, err := v.client.LoopValues(ctx, l.ID)
		d.Chart, d.NarrowChart = chartOfRounds(series, wideChart), chartOfRounds(series, narrowChart)
		return err
	}, func() (err error) {
		d.Output, err = outputOfLoop(ctx, v.client, l.ID)
		return err
	})
	s := &screen{Title: "Loop " + l.ID, Command: command("task show", l.ID), Data: d, template: "loop"}
	if l.State != tasks.Succeeded {
		s.Every = normalPace
	}
	return s, err
}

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
	for t, err := range c.LoopOutput(ctx, id, tasks.LoopOutputOptions{Last: loopTexts}) {
		if err != nil {
			return "", err
		}
		prefix := strings.TrimSuffix(fmt.Sprintf("round %d, %s", t.Round, t.Namespace), ", ")
		if t.Note {
			prefix = "farm"
		}
		for line := range strings.Lines(t.Text) {
			fmt.Fprintf(&b, "%s: %s\n", prefix, clip(strings.TrimSuffix(line, "\n"), maxMessage))
		}
	}
	output := b.String()
	if len(output) > maxText {
		_, output, _ = strings.Cut(output[len(output)-maxText:], "\n")
	}
	return strings.ToValidUTF8(output, "\uFFFD"), nil
}

func stopLoop(ctx context.Context, v *visit) (next, done string, err error) {
	_, err = v.client.StopLoop(ctx, v.arg("id"))
	return address("loop", "id", v.arg("id")), "The loop stops after its present round.", err
}

func retryLoop(ctx context.Context, v *visit) (next, done string, err error) {
	_, err = v.client.RetryLoop(ctx, v.arg("id"))
	return address("loop", "id", v.arg("id")), "The loop continues.", err
}
