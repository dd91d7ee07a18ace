package tasks

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/taskopts"
)

// When is the condition on the tasks in Task.After.
type When string

// Values of Task.AfterWhen. When the condition can no longer become true, the dependent task fails
// with a TaskError of kind "dependency".
const (
	AllSucceeded When = "all"      // each task has succeeded; the default
	AnySucceeded When = "any"      // at least one task has succeeded
	AllFinished  When = "finished" // each task has ended, with any outcome
)

// Defaults of Task.Backoff and Task.BackoffMax.
const (
	DefaultBackoff    = taskopts.DefaultBackoff
	DefaultBackoffMax = taskopts.DefaultBackoffMax
)

// readTimes copies the times and dependencies of a task.
func (i *Info) readTimes(t *api.Task) {
	i.NotBefore, i.Deadline, i.Keep = unixTime(t.GetNotBefore()), unixTime(t.GetDeadline()), time.Duration(t.GetKeep())
	i.After, i.AfterWhen, i.Awaits = t.GetAfter(), When(t.GetAfterWhen()), t.GetAwaits()
}
