package job

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/base/text/present"
	"farm/internal/work/warning"
	"farm/tasks"
)

// This file compares the workers of a job, and tells the user how to finish a job that a broken
// machine has spoiled.

// Thresholds from which one worker counts as worse than another.
const (
	enoughAttempts = 3           // fewer attempts are too small a sample
	reliableRatio  = 10          // least results for each failure of a reliable worker
	slowFactor     = 2           // least ratio of their mean times
	slowMargin     = time.Second // least difference of their mean times
)

// maxSummaryLines is the number of workers in the summary at the end of a job.
const maxSummaryLines = 10

// summaryTimeout limits the requests for that summary.
const summaryTimeout = 5 * time.Second

// workerText describes what a worker has done for a job.
func workerText(w tasks.JobWorker) string {
	line := fmt.Sprintf("%s: %d %s done", w.ID, w.Done, present.Noun(int(w.Done), "input"))
	if w.Done > 0 {
		line += ", on average in " + warning.RoughDuration(w.Mean)
	}
	if w.Failures > 0 {
		line += fmt.Sprintf(", %d failed %s", w.Failures, present.Noun(int(w.Failures), "attempt"))
	}
	if w.Rests { // a cooldown after failures
		line += "; it rests, and gets only a probe now and then"
	}
	return line
}

// isWorse reports whether a worker has clearly done worse than another one.
func isWorse(w, other tasks.JobWorker) bool {
	onlyFails := w.Failures > 0 && w.Done == 0 && other.Done > 0
	mostlyFails := w.Failures >= max(w.Done, enoughAttempts) && other.Done >= max(reliableRatio*other.Failures, enoughAttempts)
	isSlow := other.Done >= enoughAttempts && w.Mean >= max(slowFactor*other.Mean, other.Mean+slowMargin)
	return onlyFails || mostlyFails || isSlow
}

// summaryLines returns a line for each worker, first for those that have done worse than another.
// It returns nil if none has.
func summaryLines(workers []tasks.JobWorker) []string {
	var worse, others []string
	for _, w := range workers {
		if slices.ContainsFunc(workers, func(o tasks.JobWorker) bool { return isWorse(w, o) }) {
			worse = append(worse, workerText(w))
		} else {
			others = append(others, workerText(w))
		}
	}
	if len(worse) == 0 {
		return nil
	}
	return append(worse, others...)
}

// onOneMachine reports whether all workers belong to nodes with the same host, as in "farm dev".
func onOneMachine(workers []tasks.JobWorker, status *tasks.Status) bool {
	hostOfNode, hostOfWorker := map[string]string{}, map[string]string{}
	for _, n := range status.Nodes {
		hostOfNode[n.ID], _, _ = net.SplitHostPort(n.API) // a bad address has no host
	}
	for _, w := range status.Workers {
		hostOfWorker[w.ID] = hostOfNode[w.Node]
	}
	host := hostOfWorker[workers[0].ID]
	return host != "" && !slices.ContainsFunc(workers, func(w tasks.JobWorker) bool { return hostOfWorker[w.ID] != host })
}

// finishAdvice returns the advice on how to finish a job with more retries. The advice depends on
// the command that prints it, and comes from adviceToRepeat or adviceToRetry.
type finishAdvice func(j *tasks.Job, retries int) string

// adviceToRepeat is the finishAdvice of the command that has started the job. A repetition of that
// command runs failed inputs again only in a job that has been cancelled.
func adviceToRepeat(j *tasks.Job, retries int) string {
	if j.State == "cancelled" || j.Stopped != "" || j.Incomplete != "" {
		return fmt.Sprintf(`repeat the command with "--id %s --retries %d" among its flags`, j.ID, retries)
	}
	return fmt.Sprintf(`%s and repeat the command with "--id %s" among its flags`, adviceToRetry(j, retries), j.ID)
}

// adviceToRetry is the finishAdvice of the verbs of "farm job".
func adviceToRetry(j *tasks.Job, retries int) string {
	if j.Incomplete != "" {
		return adviceToRepeat(j, retries)
	}
	return fmt.Sprintf(`use "farm job retry --retries %d %s"`, retries, j.ID)
}

// suspectsText names the workers on which a job has only failed, and the remedy. It returns "" if
// there are none.
func suspectsText(j *tasks.Job, advise finishAdvice) string {
	workers, retries := j.Suspects()
	if len(workers) == 0 {
		return ""
	}
	who, cause := "worker "+workers[0], "that machine is"
	if len(workers) > 1 {
		who, cause = "the workers "+shortenText(strings.Join(workers, ", ")), "these machines are"
	}
	return fmt.Sprintf("job %s has had only failures on %s; if %s the cause, %s to finish the job elsewhere", j.ID, who, cause, advise(j, retries))
}

// tellOfWorkers prints a summary at the end of a job if some workers have done clearly worse than
// others. If inputs have failed only because of one machine, it says how to finish the job.
func (a *actions) tellOfWorkers(ctx context.Context, conn *connect.Connection, id string, advise finishAdvice) {
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	job, err := conn.InspectJob(ctx, id)
	if err != nil { // the summary is only an addition
		return
	}
	a.tellOfExtraWork(job)
	lines := summaryLines(job.Workers())
	suspects := suspectsText(job, advise)
	if len(lines) == 0 && suspects == "" {
		return
	}
	if status, err := conn.Status(ctx); err == nil && onOneMachine(job.Workers(), status) {
		return // no machine can be worse than another
	}
	for _, line := range lines[:min(len(lines), maxSummaryLines)] {
		a.io.Message("worker %s", line)
	}
	if len(lines) > maxSummaryLines {
		a.io.Message(`"farm job show %s" has all %d workers`, id, len(lines))
	}
	if suspects != "" {
		a.io.Message("%s", suspects)
	}
}

// showWorkers adds the stragglers and the workers of a job to "farm job show".
func showWorkers(j *tasks.Job, line func(name string, v any)) {
	for _, s := range j.Stragglers() {
		line("straggler", s)
	}
	if late := j.Stragglers(); len(late) > 0 {
		line("advice", late[0].Remedy())
	}
	if workers := j.Workers(); len(workers) > 1 {
		for _, w := range workers {
			line("worker", workerText(w))
		}
	}
	line("advice", suspectsText(j, adviceToRetry))
}
