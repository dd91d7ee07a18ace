package record

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/placement"
)

// The types and methods in this file give answers to queries. The state stores none of them.

// LimitUsage is the usage of a limit that fills up over time. For a limit of each queue or
// namespace, it is the usage of the fullest one.
type LimitUsage struct {
	Name      string
	Used, Max uint64
	Expires   bool   // at the limit, the farm removes old objects instead of refusing new ones
	Object    string // the fullest queue, or the fullest namespace if it uses more than half of the limit; or empty
}

// Usage returns the usage of a limit at which the farm refuses client calls.
func Usage[N int | int64 | uint64](name string, used, limit N) LimitUsage {
	return LimitUsage{Name: name, Used: uint64(used), Max: uint64(limit)}
}

// Add records the usage of a queue or namespace, if it is the fullest one so far. Among equals, the
// first name wins.
func (l *LimitUsage) Add(object string, used uint64) {
	if used > l.Used || (used == l.Used && object < l.Object) {
		l.Object, l.Used = object, used
	}
}

// RealRetention tells how long finished tasks without their own retention period really stay,
// although limits can displace them early. Each time is in nanoseconds and at most Retention. All
// tasks of the class that have ended within that time have escaped these limits.
type RealRetention struct {
	Tasks  int64 // succeeded and cancelled tasks that belong to no job
	Jobs   int64 // jobs, and their succeeded and cancelled tasks
	Failed int64 // failed tasks: the shortest time of all queues
	// Queues has the queues whose failed tasks stay for less than Retention, by name.
	Queues []QueueRetention
}

// QueueRetention is the time for which the failed tasks of a queue really stay.
type QueueRetention struct {
	// Queue is empty for a group of queues that share one limit, because too many other queues have
	// failed tasks.
	Queue  string
	Failed int64
}

// LostAttempt is an attempt that had begun when its worker was lost.
type LostAttempt struct {
	Task           *Task
	Number         uint32
	Worker         string
	Started, Ended int64 // log time
}

// AssignedTasks returns the tasks of the worker in the order of their assignment.
func (w *Worker) AssignedTasks() []*Task {
	tasks := slices.Clone(w.Tasks)
	slices.SortFunc(tasks, func(a, b *Task) int { return cmp.Compare(a.Seq, b.Seq) })
	return tasks
}

// ServesHandlers reports whether the worker runs handlers instead of cells.
func (w *Worker) ServesHandlers() bool { return w.Place.HasHandlers() }

// WaitReason is the reason why a task waits. Unlike the result of State.WaitsFor, it has no details
// that differ from task to task, so it can name a group of tasks.
type WaitReason struct {
	Text   string // empty if the task is not queued
	Code   waiting.Cause
	Remedy string
	Stuck  bool // the task does not start until somebody acts
	// Delayed and Limited report whether the task counts in the field of QueueInfo with that name.
	Delayed, Limited bool
	Blocked          bool // the task waits for the condition of farm.Wait
}

// WaitingSince returns the log time at which a task began to wait for its next or current attempt.
// The records do not contain that time. So after Load it can be too early, for example by the time
// for which the task has waited for its dependencies.
func (t *Task) WaitingSince() int64 { return max(t.Ready, t.Submitted, t.NotBefore) }

// DescribeBackoff tells people what a task waits for between two attempts.
func (t *Task) DescribeBackoff() string {
	switch {
	case t.MemoryWait.AwaitsRepairs():
		return AwaitedRepairs
	case t.HasMemoryWait():
		return AwaitedMemory
	}
	return "its next attempt, after a failure"
}

// DescribePause returns the end of the reason why a task waits in the namespace queue, if the next
// task to start is another one whose queue is paused. Otherwise it returns "".
func (n *Namespace) DescribePause(task *Task, p *placement.Placement) string {
	for _, next := range n.Tasks[n.Running:] {
		if next.State == Running { // a running transaction, which n.Running does not count
			continue
		}
		if next.ID != task.ID && next.Placing.Joined() && p.Obstacle(&next.Placing) == placement.Paused {
			return ", behind task " + next.ID + " of queue " + next.Options.QueueName() + ", which is paused"
		}
		break // only the next task to start matters
	}
	return ""
}

// EarlierJobOfItsToken returns the first of the given tasks that belongs to another job of the
// task's token, and that the task must follow. It returns nil if there is none.
func (t *Task) EarlierJobOfItsToken(earlier []*Task) *Task {
	for _, other := range earlier {
		isOfOtherJob := other.Job != "" && other.Job != t.Job && other.By == t.By
		// Different keys of a queue take turns, so neither task has to follow the other.
		keysTakeTurns := t.Placing.HasKey() && other.Placing.HasKey() && other.Options.Key != t.Options.Key
		stagesTakeTurns := t.Job != "" && (t.IsOfStage() || other.IsOfStage()) // their inputs keep their places
		if isOfOtherJob && !keysTakeTurns && !stagesTakeTurns && !t.hasTurnsOfLoop() {
			return other
		}
	}
	return nil
}

// IsSingle reports whether the task takes its turn as part of neither a job nor a loop.
func (t *Task) IsSingle() bool { return t.Job == "" && !t.hasTurnsOfLoop() }

// hasTurnsOfLoop reports whether the placement lets the task take turns as a part of its loop.
func (t *Task) hasTurnsOfLoop() bool { return t.Placing.Turns().Role == placement.OfLoop }

// SomeOf lists names for people, as in "a, b, c, d and 3 more". The conjunction must include its
// spaces.
func SomeOf(names []string, conjunction string) string {
	const maxNamed = 4
	switch n := len(names); {
	case n == 1:
		return names[0]
	case n <= maxNamed:
		return strings.Join(names[:n-1], ", ") + conjunction + names[n-1]
	}
	return fmt.Sprintf("%s%s%d more", strings.Join(names[:maxNamed], ", "), conjunction, len(names)-maxNamed)
}
