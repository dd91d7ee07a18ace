package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/work/resources"
	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// A task can wait for other work in two ways. It is queued while all its workers are busy. Or it is
// assigned, and waits on the worker that holds its namespace. The state calls such a task running,
// because workers report no starts. But a worker starts its tasks in the order of their assignment,
// so the state shows which of them have the slots.
//
// These queries name the other work, as far as a token may see it. They store nothing.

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

// notableWait is the time from which a round or an assigned task is said to wait. Shorter waits are
// ordinary turns.
const notableWait = 3 * record.Second

// blockers describes the work in the way of tasks. It is valid until the state changes.
type blockers struct {
	WaitReasons
	token     *record.Token                  // nil sees everything
	anonymous bool                           // the reader is unknown, so no work has a name
	occupants map[workerSlots][]*record.Task // cache of occupantsOf
}

// workerSlots is the ordinary slots of a worker, or those of a pool: the separate slots that the
// calls of a deployment have on each worker.
type workerSlots struct {
	worker *record.Worker
	pool   placement.Pool
}

func (w WaitReasons) blockersFor(token *record.Token) *blockers {
	return &blockers{WaitReasons: w, token: token, occupants: map[workerSlots][]*record.Task{}}
}

// describeWorkers describes a worker that has a task of a loop, but is silent or runs only other
// work.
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

func (b *blockers) describeBusy(worker *record.Worker, running *record.Task) string {
	return "worker " + worker.ID + ", which runs " + b.nameOf(running)
}

// inTheWayOnWorker returns the tasks that run on the worker of an assigned task, if these leave it
// no slot or resources.
func (b *blockers) inTheWayOnWorker(task *record.Task) []*record.Task {
	if task.State != record.Running || !b.needsOwnSlot(task) || b.isSilent(task) {
		return nil
	}
	running := b.occupantsOf(workerSlots{b.state.workers.Get(task.Worker), task.Placing.Pool()})
	if slices.Contains(running, task) {
		return nil
	}
	return running
}

// isSilent reports whether the farm waits for the silent worker of an assigned task. That is the
// only case in which WaitsFor has a text for a running task.
func (b *blockers) isSilent(task *record.Task) bool { return b.state.WaitsFor(task) != "" }

// needsOwnSlot reports whether an assigned task needs a slot. It does not if it follows an earlier
// task of its namespace, or an earlier transaction, in the slot of that task.
func (b *blockers) needsOwnSlot(task *record.Task) bool {
	return task.Predecessor() == nil && (task.Home() == "" || b.state.Head(task.Home()) == task)
}

// occupantsOf returns the assigned tasks that have a slot and their resources, the oldest first.
func (b *blockers) occupantsOf(slots workerSlots) []*record.Task {
	if running, known := b.occupants[slots]; known {
		return running
	}
	var running []*record.Task
	var used resources.Sum
	worker := slots.worker
	for _, task := range worker.AssignedTasks() {
		if task.Placing.Pool() != slots.pool || !b.needsOwnSlot(task) {
			continue
		}
		// The worker starts its tasks in this order, as far as slots and resources are left.
		asked := task.Requirement().Amounts
		hasResources := len(running) == 0 || !slots.pool.IsOrdinary() || used.Fits(worker.Offer.Amounts, int(worker.Slots), asked)
		if len(running) < worker.Place.SlotsIn(slots.pool) && hasResources {
			running = append(running, task)
			used.Add(asked)
		}
	}
	b.occupants[slots] = running
	return running
}

// describeAhead names the queued work that a task cannot pass while it waits for a busy worker. The
// result is a clause for the end of its reason, such as "; it is behind job night, which has a
// higher priority". It is "" if the task gets its turn anyway, or if it only waits for earlier
// single tasks, which is the ordinary case.
func (b *blockers) describeAhead(task *record.Task) string {
	if !task.Placing.IsCandidate() || b.Of(task).Code != waiting.Busy {
		return ""
	}
	if kept := b.describeKeptSlots(task); kept != "" {
		return kept
	}
	var ahead []*record.Task
	for _, other := range b.state.placement.Ahead(&task.Placing) {
		ahead = append(ahead, other.Owner.(*record.Task))
	}
	if len(ahead) > 0 && ahead[0].Priority > task.Priority {
		return "; it is behind " + b.nameOf(ahead[0]) + ", which has a higher priority"
	}
	ofJob := task.EarlierJobOfItsToken(ahead) // a task of that job, or nil
	switch {
	case ofJob != nil && task.By == "":
		return "; it is behind " + b.nameOf(ofJob) + ", which only a higher --priority passes"
	case ofJob != nil:
		return "; it is behind " + b.nameOf(ofJob) + " of the same token, which only a higher --priority passes"
	}
	for i, other := range ahead {
		// A single task, which belongs to no job or loop, usually starts soon, and is not named. But
		// if it waits for a job of its token, it holds up the later tasks under its limit that long.
		otherWaitsForJob := other.IsSingle() && other.EarlierJobOfItsToken(ahead[:i]) != nil
		if task.Placing.MustFollow(&other.Placing) || (otherWaitsForJob && task.Placing.SharesLimit(&other.Placing)) {
			return "; it is behind " + b.nameOf(other) + ", which has the same key, limit or counted resource"
		}
	}
	return ""
}

// describeKeptSlots is like describeAhead, but names a loop that keeps the slots which a task could
// use. It names a loop with a higher priority even while these slots are busy, because the task
// would not get them afterwards either. It names another loop only if the worker has a free slot.
func (b *blockers) describeKeptSlots(task *record.Task) string {
	if !b.state.placement.KeepsSlots() || !task.Placing.Pool().IsOrdinary() {
		return ""
	}
	for _, server := range b.state.placement.Servers(&task.Placing) {
		step := b.state.slotReservations.LoopInTheWay(server.Owner.(*record.Worker), task)
		if step == nil {
			continue
		}
		name := "loop " + step.ID
		if b.anonymous || !loops.SeesStep(b.token, step) {
			name = "another loop"
		}
		switch {
		case step.SlotReservation.Priority > task.Priority:
			return "; " + name + " has a higher priority, and keeps its slots between rounds"
		case server.HasFreeSlot():
			return "; " + name + " keeps the free slots for its next round"
		}
	}
	return ""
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
