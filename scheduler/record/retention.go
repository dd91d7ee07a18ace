package record

// A finished task stays for a retention period, and then expires. Package
// scheduler/internal/retention has these rules. This file has the facts about tasks that those
// rules share with other packages.

// Parked reports whether a task has failed, and awaits a retry or a removal. Three kinds of
// failures are not parked: those that a retry of their job or a removal has handled, those that a
// waiting sender has got as its answer, and inputs that a pipeline has skipped.
func (t *Task) Parked() bool {
	hasFailed := t.State == Failed && t.Kind == Run
	return hasFailed && t.Handling == Unhandled && !t.Answered() && !t.OnlySkipped()
}

// ExpiredFailures counts the failed tasks of one token and queue that have expired early, because
// they had a short retention period of their own (Timing.Keep).
type ExpiredFailures struct {
	By, Queue string
	Count     uint64
	Task      string // the last one that was removed
	Ended     int64  // log time of the newest failure
}

// RetentionAfterJob is the time for which the tasks of a job remain after its end, even if their
// Retention is over. It does not apply to tasks with a retention period of their own.
const RetentionAfterJob = 3 * 24 * 3600 * Second
