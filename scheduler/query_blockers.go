package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A user whose task or loop does not advance wants to know which other work is in the way. These
// queries name that work, the blockers, as in "round 7 waits for worker w1, which runs job night".
// Work that the reader's token may not see is only "another job". The queries store nothing.
//
// A task can wait for other work in two places:
//
//   - It is assigned, and waits on its worker for a slot. See query_blockers_assigned.go.
//   - It is queued behind other work, while all its workers are busy. See query_blockers_queued.go.
//
// This file has the two queries, the search among the tasks of a loop, and the names of blockers.

// notableWait is the time from which a round or an assigned task is said to wait. Shorter waits are
// ordinary turns.
const notableWait = 3 * record.Second

// OfTask is like State.WaitsFor, but names the work in the way as far as a token sees it. It
// returns "" if it has nothing to add. The token can be nil. now is the log time, or 0 if that is
// unknown.
func (w WaitReasons) OfTask(task *record.Task, token *record.Token, now int64) string {
	finder := w.blockersFor(token)
	hasWaitedLong := max(now, w.state.Clock)-task.Started >= notableWait
	if task.State == record.Running && hasWaitedLong {
		if occupants := finder.inTheWayOnWorker(task); len(occupants) > 0 {
			return finder.describeBusy(w.state.workers.Get(task.Worker), occupants[0])
		}
	}
	if behind := finder.describeAhead(task); behind != "" {
		return w.describer.WaitsFor(&task.Placing) + behind
	}
	return ""
}

// OfRound describes the other work for which the round of a loop waits, or returns "". A loop
// without tasks waits for nothing, and neither does one that has just made progress. token and now
// are as in OfTask.
func (w WaitReasons) OfRound(id string, token *record.Token, now int64) string {
	step := w.state.steps.Get(id)
	if step == nil || !step.IsLoop() {
		return ""
	}
	// Released counts the loop's live tasks that wait for no other task, and Active is the time of
	// its last event.
	if step.Released == 0 || max(now, w.state.Clock)-step.Active < notableWait {
		return ""
	}
	finder := w.blockersFor(token)
	tasks := slices.DeleteFunc(w.state.nextTasksOf(step), token.Hides)
	cause := cmp.Or(finder.describeWorkers(step, tasks), finder.describeNamespaceQueues(step), finder.describeQueued(tasks))
	if cause == "" {
		return ""
	}
	return fmt.Sprintf("round %d waits for %s", step.Round, cause)
}

// blockers describes the work in the way of tasks. It is valid until the state changes.
type blockers struct {
	WaitReasons
	token     *record.Token                  // nil sees everything
	anonymous bool                           // no work is named; State.WaitsFor sets it, as it has no reader
	occupants map[workerSlots][]*record.Task // cache of occupantsOf
}

func (w WaitReasons) blockersFor(token *record.Token) *blockers {
	return &blockers{WaitReasons: w, token: token, occupants: map[workerSlots][]*record.Task{}}
}

// describeWorkers describes a worker that has a task of a loop, but is silent or runs only other
// work. tasks are the next tasks of the loop.
func (b *blockers) describeWorkers(step *loops.Step, tasks []*record.Task) string {
	isOfLoop := func(t *record.Task) bool { return b.state.steps.StepOf(t) == step }
	for _, task := range tasks {
		if task.State == record.Running && b.isSilent(task) {
			return "worker " + task.Worker + ", which is silent"
		}
		if occupants := b.inTheWayOnWorker(task); len(occupants) > 0 && !slices.ContainsFunc(occupants, isOfLoop) {
			return b.describeBusy(b.state.workers.Get(task.Worker), occupants[0])
		}
	}
	return ""
}

// describeNamespaceQueues describes a namespace of the group in which a task of the loop stands
// behind other work.
func (b *blockers) describeNamespaceQueues(step *loops.Step) string {
	isOfLoop := func(t *record.Task) bool { return b.state.steps.StepOf(t) == step }
	for _, name := range step.Group {
		first := b.state.Head(name)
		if first == nil || isOfLoop(first) || !slices.ContainsFunc(b.state.namespaces.Get(name).Tasks, isOfLoop) {
			continue
		}
		if first.State == record.Running && !b.token.Hides(first) {
			return fmt.Sprintf("namespace %s, where %s runs on worker %s", name, b.nameOf(first), first.Worker)
		}
		return fmt.Sprintf("namespace %s, where %s is first", name, b.nameOf(first))
	}
	return ""
}

// describeQueued describes why none of a loop's next tasks is on a worker. It leaves out two kinds
// of task: those that are stuck, which "farm status" reports by their queue, and those under a rate
// limit, which the user has asked for.
func (b *blockers) describeQueued(tasks []*record.Task) string {
	if slices.ContainsFunc(tasks, func(t *record.Task) bool { return t.State == record.Running }) {
		return ""
	}
	for _, task := range tasks {
		reason := b.Of(task)
		if reason.Stuck || !task.Placing.IsCandidate() {
			continue
		}
		switch {
		case reason.Code == waiting.Busy:
			return b.describeBusyWorkers(task) + b.describeAhead(task)
		case reason.Limited && !task.Placing.HasRate():
			return b.describer.WaitsFor(&task.Placing)
		}
	}
	return ""
}

// describeBusyWorkers names a busy worker for which a queued task waits. A token with patterns does
// not see the workers of other tasks.
func (b *blockers) describeBusyWorkers(task *record.Task) string {
	servers := b.state.placement.Servers(&task.Placing) // the workers that have what the task needs
	for _, server := range servers {
		worker := server.Owner.(*record.Worker)
		running := b.occupantsOf(workerSlots{worker, task.Placing.Pool()})
		if len(running) == 0 {
			continue
		}
		switch {
		case b.token.HasPatterns():
			return "a worker, such as one that runs " + b.nameOf(running[0])
		case len(servers) == 1:
			return b.describeBusy(worker, running[0])
		default:
			return fmt.Sprintf("one of %d workers, such as %s, which runs %s", len(servers), worker.ID, b.nameOf(running[0]))
		}
	}
	return b.describer.WaitsFor(&task.Placing)
}

// describeBusy names a worker and the work of one of its occupants.
func (b *blockers) describeBusy(worker *record.Worker, running *record.Task) string {
	return "worker " + worker.ID + ", which runs " + b.nameOf(running)
}

// nameOf names the job, loop or task to which a live task belongs, or only its kind if the reader
// may not see it.
func (b *blockers) nameOf(task *record.Task) string {
	job, step := b.state.jobs.FindOpen(task.Job), b.state.steps.StepOf(task)
	var kind, id string
	var isVisible bool
	switch {
	case job != nil:
		kind, id = "job", job.ID
		isVisible = b.token == nil || b.token.CoversJob(job).Code == record.OK
	case step != nil && step.IsLoop():
		kind, id = "loop", step.ID
		isVisible = loops.SeesStep(b.token, step)
	default:
		kind, id = "task", task.ID
		isVisible = !b.token.Hides(task)
	}
	if b.anonymous || !isVisible {
		return "another " + kind
	}
	return kind + " " + id
}
