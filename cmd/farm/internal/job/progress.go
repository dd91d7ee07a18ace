package job

import (
	"context"
	"fmt"
	"time"

	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/work"
	"farm/tasks"
)

// mapProgress produces the progress line of a map.
type mapProgress struct {
	conn  *connect.Connection
	run   *tasks.MapRun
	total int64 // number of inputs, 0 if unknown
	begun time.Time
	end   string // text for the time after the last input
}

func (p *mapProgress) line() string {
	submitted, done := p.run.Progress()
	moved := p.conn.Transfers()
	if done == 0 && moved.Sent < moved.ToSend {
		return work.SendingLine(moved)
	}
	return progressLine(done, submitted, p.total, time.Since(p.begun), p.end) + work.TransferText(moved)
}

// progressLine describes the progress of a map. total is 0 if it is unknown.
func progressLine(done, submitted, total int64, passed time.Duration, end string) string {
	rate := float64(done) / max(passed.Seconds(), 0.001)
	if total == 0 {
		return fmt.Sprintf("%d of %d read so far  %s", done, submitted, console.PerSecond(rate))
	}
	line := console.Bar(done, total)
	if done == total {
		return line + "  " + end
	}
	line += "  " + console.PerSecond(rate)
	if done > 0 {
		line += "  " + console.TimeLeft(total-done, rate)
	}
	return line
}

// jobProgress produces the progress line of a job.
type jobProgress struct {
	ctx   context.Context
	conn  *connect.Connection
	id    string
	begun time.Time
	first *tasks.Job // the job at the first request; only later progress counts for the rate
	last  string
	asked time.Time
}

// jobAskEvery is the interval between two requests for the progress of a job.
const jobAskEvery = time.Second

func (p *jobProgress) line() string {
	if time.Since(p.asked) < jobAskEvery {
		return p.last
	}
	p.asked = time.Now()
	ctx, cancel := context.WithTimeout(p.ctx, jobAskEvery)
	defer cancel()
	j, err := p.conn.Job(ctx, p.id)
	if err != nil { // keep the last line and try again later
		return p.last
	}
	if p.first == nil {
		p.first = j
	}
	p.last = jobLine(p.first, j, time.Since(p.begun))
	return p.last
}

// jobCount returns the finished and the total amount of a job's work. It counts inputs, or
// tasks and their folds if the farm does not count the inputs.
func jobCount(j *tasks.Job) (done, all int64) {
	if j.Inputs > 0 {
		return int64(j.Done), int64(j.Inputs)
	}
	all = int64(j.Total + j.Folds)
	if j.Folds > 0 {
		all = int64(2*j.Total - min(j.Failed, j.Total))
	}
	return int64(j.Succeeded + j.Failed + j.Folded + j.FoldFailed), all
}

// jobLine describes the progress of a job. The rate covers the time that has passed since
// first.
func jobLine(first, j *tasks.Job, passed time.Duration) string {
	done, all := jobCount(j)
	before, _ := jobCount(first)
	if j.State == "open" {
		what := "tasks"
		if j.Inputs > 0 {
			what = "inputs"
		}
		return fmt.Sprintf("%d %s done, waiting for the end of the input  %s", done, what, console.PerSecond(float64(done-before)/max(passed.Seconds(), 0.001)))
	}
	line := console.Bar(done, all)
	rate := float64(done-before) / max(passed.Seconds(), 0.001)
	line += "  " + console.PerSecond(rate)
	if done > before && done < all {
		line += "  " + console.TimeLeft(all-done, rate)
	}
	if j.Inputs > 0 && j.Folds > 0 {
		line += fmt.Sprintf("  %d/%d tasks folded", j.Folded, j.Folds)
	}
	if f := failedTasks(j); f > 0 {
		line += fmt.Sprintf("  %d failed", f)
	}
	if n := j.Cancelled + j.FoldCancelled; n > 0 {
		line += fmt.Sprintf("  %d cancelled", n)
	}
	return line
}
