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

// This file has two progress lines. mapProgress is for the command that submits a job, and counts
// the inputs itself. jobProgress is for the commands that return to a job, and shows what the farm
// reports.

// mapProgress produces the progress line of a map.
type mapProgress struct {
	conn    *connect.Connection
	run     *tasks.MapRun
	watch   *jobWatch
	total   int64 // number of inputs, 0 if unknown
	begun   time.Time
	endText string // text for the time after the last input
}

func (p *mapProgress) line() string {
	submitted, done := p.run.Progress()
	transfers := p.conn.Transfers()
	if done == 0 && transfers.Sent < transfers.ToSend {
		return work.SendingLine(transfers)
	}
	return progressLine(p.watch.last.Load(), done, submitted, p.total, time.Since(p.begun), p.endText) + work.TransferText(transfers)
}

// progressLine describes the progress of a map. job can be nil, and total is 0 if it is unknown.
func progressLine(job *tasks.Job, done, submitted, total int64, elapsed time.Duration, endText string) string {
	if total == 0 {
		return fmt.Sprintf("%d of %d read so far  %s", done, submitted, speedText(job, 0, done, elapsed))
	}
	line := console.Bar(done, total)
	if done == total {
		return line + "  " + endText
	}
	return line + "  " + speedText(job, total-done, done, elapsed)
}

// speedText describes how fast a job works, and how long it needs for the inputs that are left;
// left is 0 if their number is unknown. job can be nil. If the farm does not know the rate of the
// job, speedText computes it from the inputs that this command has seen finish.
func speedText(job *tasks.Job, left, done int64, elapsed time.Duration) string {
	switch {
	case job == nil: // the farm has not answered yet
		return observedSpeedText(left, done, elapsed)
	case job.Waiting.Cause == string(waiting.EarlierJob): // that job sets the pace
		return view.WaitsText(job)
	case job.Waiting.Tasks > 0 && job.Running == 0:
		return "waiting (" + job.Waiting.Cause + ")"
	// TimeFor is 0 if left is unknown, or if the rate allows no estimate of the remaining time.
	case job.Rate > 0 && job.TimeFor(uint64(left)) > 0:
		return console.PerSecond(job.Rate) + "  " + console.TimeLeft(left, job.Rate)
	case len(job.Stragglers()) > 0 && left > 0:
		oldest := job.Stragglers()[0]
		return fmt.Sprintf("a straggler on %s (%v)", oldest.Worker, oldest.Age.Round(time.Second))
	case job.Rate > 0:
		return console.PerSecond(job.Rate)
	}
	return observedSpeedText(left, done, elapsed)
}

// observedSpeedText is speedText for the rate that this command has observed.
func observedSpeedText(left, done int64, elapsed time.Duration) string {
	rate := float64(done) / max(elapsed, time.Millisecond).Seconds()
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
	job := p.watch.last.Load()
	if job == nil {
		return ""
	}
	if p.first == nil {
		p.first = job
	}
	return jobLine(p.first, job, time.Since(p.begun))
}

// workCounts returns the finished and the total amount of a job's work. It counts inputs, or
// tasks and their folds if the farm does not count the inputs.
func workCounts(job *tasks.Job) (done, total int64) {
	if job.Inputs > 0 {
		return int64(job.Done), int64(job.Inputs)
	}
	total = int64(job.Total + job.Folds)
	if job.Folds > 0 {
		// Each task that has not failed gets one fold task.
		total = int64(2*job.Total - min(job.Failed, job.Total))
	}
	return int64(job.Succeeded + job.Failed + job.Folded + job.FoldFailed), total
}

// jobLine describes the progress of a job. first is the state of the job when the command began to
// watch it, and elapsed is the time since then.
func jobLine(first, job *tasks.Job, elapsed time.Duration) string {
	done, total := workCounts(job)
	before, _ := workCounts(first)
	if job.State == "open" { // inputs still arrive, so the total is unknown
		what := "tasks"
		if job.Inputs > 0 {
			what = "inputs"
		}
		return fmt.Sprintf("%d %s done, waiting for the end of the input  %s", done, what, speedText(job, 0, done-before, elapsed))
	}
	left := max(total-done-int64(job.Skipped), 0)
	line := console.Bar(done, total) + "  " + speedText(job, left, max(done-before, 0), elapsed)
	if job.Inputs > 0 && job.Folds > 0 {
		line += fmt.Sprintf("  %d/%d tasks folded", job.Folded, job.Folds)
	}
	for _, missing := range view.MissingTexts(job) {
		line += "  " + missing
	}
	return line
}
