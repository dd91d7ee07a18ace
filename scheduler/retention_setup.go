package scheduler

import (
	"strings"

	"farm/internal/work/group"
	"farm/internal/work/source"
)

// A script that starts again skips its setup, because the tasks with those IDs exist. But a task
// stays for a week, and a loop for months. On the ninth day the setup would reset the variables of a
// loop that then continues.
//
// So from the level restartedScripts on, a named task of a client moves to the setupShelf instead of
// expiring, if a later loop has marked its namespace. It must not outlast that loop either: the
// script would skip the setup, and run all rounds again on their own results. For the same reason, a
// loop with a generated ID keeps no setup: its script begins a new loop each time.

// keepsSetup returns the time until which a due entry stays on the setupShelf, or 0. It is then due
// again, because its loop can have continued or ended meanwhile.
func (r *retentionStore) keepsSetup(l *listed, at moment) (until int64) {
	if at.level < restartedScripts || !r.steps.hasMarks() || !l.mayBeSetup() {
		return 0
	}
	t := r.task(l.id)
	if !t.isSetup() || r.shelves.total(setupShelf).exceeds(r.limits.class) {
		return 0
	}
	for _, m := range r.steps.marksIn(t.Namespace) {
		if m.opened > t.Order && !group.IsGenerated(m.id) {
			until = max(until, min(r.steps.expiryOf(m.id), at.now+Retention))
		}
	}
	if until <= at.now {
		return 0
	}
	return until
}

// mayBeSetup rules out most tasks without reading them. No script submits a generated ID again.
func (l *listed) mayBeSetup() bool {
	isClientsID := !strings.Contains(l.id, "/") && !group.IsGenerated(l.id)
	return l.isTask() && !l.isResult() && isClientsID
}

// isSetup reports whether a finished task must stay, so that its script does not run it again. That
// includes a set that has failed as outdated: a repeated request needs it to find the later try that
// has succeeded. A task with a short --keep is no setup, because its user wants it to expire.
func (t *TaskRecord) isSetup() bool {
	hasRun := t.State == Succeeded || t.Outdated()
	isOfClient := t.Source() == source.Client || t.Source() == source.Call
	keep := t.timing().Keep
	hasShortKeep := keep != 0 && keep < Retention
	return hasRun && isOfClient && t.Namespace != "" && !hasShortKeep
}
