package job

import (
	"fmt"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/work/warning/waiting"
	"farm/tasks"
)

// mapProgress produces the progress line of a map.
type mapProgress struct {
	conn  *connect.Connection
	run   *tasks.MapRun
	watch *jobWatch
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
	return progressLine(p.watch.last.Load(), done, submitted, p.total, time.Since(p.begun), p.end) + work.TransferText(moved)
}

// progressLine describes the progress of a map. j can be nil, and total is 0 if it is unknown.
func progressLine(j *tasks.Job, done, submitted, total int64, passed time.Duration, end string) string {
	if total == 0 {
		return fmt.Sprintf("%d of %d read so far  %s", done, submitted, speedText(j, 0, done, passed))
	}
	line := console.Bar(done, total)
	if done == total {
		return line + "  " + end
	}
	return line + "  " + speedText(j, total-done, done, passed)
}

// speedText describes how fast a job works, and how long it needs for the remaining inputs, whose
// number is left (0 if unknown). j can be nil. If the farm does not know the rate of the job,
// speedText uses the inputs that this command has seen finish, divided by the time that has passed.
func speedText(j *tasks.Job, left, done int64, passed time.Duration) string {
	switch {
	case j == nil: // the farm has not answered yet
	case j.Waiting.Cause == string(waiting.EarlierJob): // that job sets the pace
		return view.WaitsText(j)
	case j.Waiting.Tasks > 0 && j.Running == 0:
		return "waiting (" + j.Waiting.Cause + ")"
	case j.Rate > 0 && j.TimeFor(uint64(left)) > 0:
		return console.PerSecond(j.Rate) + "  " + console.TimeLeft(left, j.Rate)
	case len(j.Stragglers()) > 0 && left > 0:
		oldest := j.Stragglers()[0]
		return fmt.Sprintf("a straggler on %s (%v)", oldest.Worker, oldest.Age.Round(time.Second))
	case j.Rate > 0:
		return console.PerSecond(j.Rate)
	}
	rate := float64(done) / max(passed.Seconds(), 0.001)
	if done == 0 || left == 0 {
		return console.PerSecond(rate)
	}
	return console.PerSecond(rate) + "  " + console.TimeLeft(left, rate)
}

// jobProgress produces the progress line of a job.
type jobProgress struct {
	watch *jobWatch
	begun time.Time
	first *tasks.Job // the first answer; only later progress counts for the rate of this command
}

func (p *jobProgress) line() string {
	j := p.watch.last.Load()
	if j == nil {
		return ""
	}
	if p.first == nil {
		p.first = j
	}
	return jobLine(p.first, j, time.Since(p.begun))
}

// jobCount returns the finished and the total amount of a job's work. It counts inputs, or
// tasks and their folds if the farm does not count the inputs.
func jobCount(j *tasks.Job) (done, all int64) {
	if j.Inputs > 0 {
		return int64(j.Done), int64(j.Inputs)
	}
	all = int64(j.Total + j.Folds)
	if j.Folds > 0 {
		// Each task that has not failed gets one fold task.
		all = int64(2*j.Total - min(j.Failed, j.Total))
	}
	return int64(j.Succeeded + j.Failed + j.Folded + j.FoldFailed), all
}

// jobLine describes the progress of a job. first is the state of the job when the command began to
// watch it, and passed is the time since then.
func jobLine(first, j *tasks.Job, passed time.Duration) string {
	done, all := jobCount(j)
	before, _ := jobCount(first)
	if j.State == "open" { // inputs still arrive, so the total is unknown
		what := "tasks"
		if j.Inputs > 0 {
			what = "inputs"
		}
		return fmt.Sprintf("%d %s done, waiting for the end of the input  %s", done, what, speedText(j, 0, done-before, passed))
	}
	line := console.Bar(done, all) + "  " + speedText(j, max(all-done-int64(j.Skipped), 0), max(done-before, 0), passed)
	if j.Inputs > 0 && j.Folds > 0 {
		line += fmt.Sprintf("  %d/%d tasks folded", j.Folded, j.Folds)
	}
	for _, missing := range view.MissingTexts(j) {
		line += "  " + missing
	}
	return line
}
