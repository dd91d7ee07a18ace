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
func (w WaitReasons) OfTask(t *record.Task, token *record.Token, now int64) string {
	r := w.blockersFor(token)
	if t.State == record.Running && max(now, w.state.Clock)-t.Started >= notableWait {
		if first := r.inTheWayOnWorker(t); len(first) > 0 {
			return r.describeBusy(w.state.workers.Get(t.Worker), first[0])
		}
	}
	if behind := r.describeAhead(t); behind != "" {
		return w.describer.WaitsFor(&t.Placing) + behind
	}
	return ""
}

// OfRound describes the other work for which the round of a loop waits, or returns "". A loop
// without tasks waits for nothing, and neither does one that has just made progress. token and now
// are as in OfTask.
func (w WaitReasons) OfRound(id string, token *record.Token, now int64) string {
	x := w.state.steps.Get(id)
	// x.Released counts the loop's live tasks that wait for no other task, and x.Active is the time
	// of its last event.
	if x == nil || !x.IsLoop() || x.Released == 0 || max(now, w.state.Clock)-x.Active < notableWait {
		return ""
	}
	r := w.blockersFor(token)
	tasks := slices.DeleteFunc(w.state.nextTasksOf(x), token.Hides)
	cause := cmp.Or(r.describeWorkers(x, tasks), r.describeNamespaceQueues(x), r.describeQueued(tasks))
	if cause == "" {
		return ""
	}
	return fmt.Sprintf("round %d waits for %s", x.Round, cause)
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

// workerSlots is the ordinary slots of a worker, or those of a pool.
type workerSlots struct {
	worker *record.Worker
	pool   placement.Pool
}

func (w WaitReasons) blockersFor(token *record.Token) *blockers {
	return &blockers{WaitReasons: w, token: token, occupants: map[workerSlots][]*record.Task{}}
}

// describeWorkers describes a worker that has a task of a loop, but is silent or runs only other
// work.
func (r *blockers) describeWorkers(x *loops.Step, tasks []*record.Task) string {
	isOwn := func(t *record.Task) bool { return r.state.steps.StepOf(t) == x }
	for _, t := range tasks {
		if t.State == record.Running && r.isSilent(t) {
			return "worker " + t.Worker + ", which is silent"
		}
		if first := r.inTheWayOnWorker(t); len(first) > 0 && !slices.ContainsFunc(first, isOwn) {
			return r.describeBusy(r.state.workers.Get(t.Worker), first[0])
		}
	}
	return ""
}

// describeNamespaceQueues describes a namespace of the group in which a task of the loop stands
// behind other work.
func (r *blockers) describeNamespaceQueues(x *loops.Step) string {
	isOwn := func(t *record.Task) bool { return r.state.steps.StepOf(t) == x }
	for _, name := range x.Group {
		first := r.state.Head(name)
		if first == nil || isOwn(first) || !slices.ContainsFunc(r.state.namespaces.Get(name).Tasks, isOwn) {
			continue
		}
		if first.State == record.Running && !r.token.Hides(first) {
			return fmt.Sprintf("namespace %s, where %s runs on worker %s", name, r.nameOf(first), first.Worker)
		}
		return fmt.Sprintf("namespace %s, where %s is first", name, r.nameOf(first))
	}
	return ""
}

// describeQueued describes why a loop has no task on any worker. The status reports stuck tasks by
// their queue, and a rate is a wait that the user has asked for.
func (r *blockers) describeQueued(tasks []*record.Task) string {
	if slices.ContainsFunc(tasks, func(t *record.Task) bool { return t.State == record.Running }) {
		return ""
	}
	for _, t := range tasks {
		switch reason := r.Of(t); {
		case reason.Stuck, !t.Placing.IsCandidate(): // the status reports it, or it is not its turn yet
		case reason.Code == waiting.Busy:
			return r.describeServers(t) + r.describeAhead(t)
		case reason.Limited && !t.Placing.HasRate():
			return r.describer.WaitsFor(&t.Placing)
		}
	}
	return ""
}

// describeServers names a busy worker for which a queued task waits. A token with patterns does not
// see the workers of other tasks.
func (r *blockers) describeServers(t *record.Task) string {
	servers := r.state.placement.Servers(&t.Placing)
	for _, server := range servers {
		w := server.Owner.(*record.Worker)
		running := r.occupantsOf(workerSlots{w, t.Placing.Pool()})
		switch {
		case len(running) == 0: // this worker is not busy
		case r.token.HasPatterns():
			return "a worker, such as one that runs " + r.nameOf(running[0])
		case len(servers) == 1:
			return r.describeBusy(w, running[0])
		default:
			return fmt.Sprintf("one of %d workers, such as %s, which runs %s", len(servers), w.ID, r.nameOf(running[0]))
		}
	}
	return r.describer.WaitsFor(&t.Placing)
}

func (r *blockers) describeBusy(w *record.Worker, running *record.Task) string {
	return "worker " + w.ID + ", which runs " + r.nameOf(running)
}

// inTheWayOnWorker returns the tasks that run on the worker of an assigned task, if these leave it
// no slot or resources.
func (r *blockers) inTheWayOnWorker(t *record.Task) []*record.Task {
	if t.State != record.Running || !r.beginsSeries(t) || r.isSilent(t) {
		return nil
	}
	running := r.occupantsOf(workerSlots{r.state.workers.Get(t.Worker), t.Placing.Pool()})
	if slices.Contains(running, t) {
		return nil
	}
	return running
}

// isSilent reports whether the farm waits for the silent worker of an assigned task. That is the
// only case in which WaitsFor has a text for a running task.
func (r *blockers) isSilent(t *record.Task) bool { return r.state.WaitsFor(t) != "" }

// beginsSeries reports whether an assigned task needs a slot. It does not if it follows an earlier
// task of its namespace, or an earlier transaction, in the slot of that task.
func (r *blockers) beginsSeries(t *record.Task) bool {
	return t.Predecessor() == nil && (t.Home() == "" || r.state.Head(t.Home()) == t)
}

// occupantsOf returns the assigned tasks that have a slot and their resources, the oldest first.
func (r *blockers) occupantsOf(at workerSlots) []*record.Task {
	if running, known := r.occupants[at]; known {
		return running
	}
	var running []*record.Task
	var used resources.Sum
	w := at.worker
	for _, t := range w.AssignedTasks() {
		if t.Placing.Pool() != at.pool || !r.beginsSeries(t) {
			continue
		}
		asked := t.Requirement().Amounts
		hasResources := len(running) == 0 || !at.pool.IsOrdinary() || used.Fits(w.Offer.Amounts, int(w.Slots), asked)
		if len(running) < w.Place.SlotsIn(at.pool) && hasResources {
			running = append(running, t)
			used.Add(asked)
		}
	}
	r.occupants[at] = running
	return running
}

// describeAhead names the queued work that a task cannot pass while it waits for a busy worker. The
// result is a clause for the end of its reason, such as "; it is behind job night, which has a
// higher priority". It is "" if the task gets its turn anyway, or if it only waits for earlier
// single tasks, which is the ordinary case.
func (r *blockers) describeAhead(t *record.Task) string {
	if !t.Placing.IsCandidate() || r.Of(t).Code != waiting.Busy {
		return ""
	}
	if kept := r.describeKept(t); kept != "" {
		return kept
	}
	var ahead []*record.Task
	for _, other := range r.state.placement.Ahead(&t.Placing) {
		ahead = append(ahead, other.Owner.(*record.Task))
	}
	if len(ahead) > 0 && ahead[0].Priority > t.Priority {
		return "; it is behind " + r.nameOf(ahead[0]) + ", which has a higher priority"
	}
	switch job := t.EarlierJobOfItsToken(ahead); {
	case job != nil && t.By == "":
		return "; it is behind " + r.nameOf(job) + ", which only a higher --priority passes"
	case job != nil:
		return "; it is behind " + r.nameOf(job) + " of the same token, which only a higher --priority passes"
	}
	for i, other := range ahead {
		// A single task belongs to no job or loop. It can stand behind a job of its token.
		waitsForJob := other.IsSingle() && other.EarlierJobOfItsToken(ahead[:i]) != nil
		if t.Placing.MustFollow(&other.Placing) || (waitsForJob && t.Placing.SharesLimit(&other.Placing)) {
			return "; it is behind " + r.nameOf(other) + ", which has the same key, limit or counted resource"
		}
	}
	return ""
}

// describeKept is like describeAhead, but names a loop that keeps the slots which a task could use.
// It names a loop with a higher priority even while these slots are busy, because the task would
// not get them afterwards either. It names another loop only if the worker has a free slot.
func (r *blockers) describeKept(t *record.Task) string {
	if !r.state.placement.KeepsSlots() || !t.Placing.Pool().IsOrdinary() {
		return ""
	}
	for _, server := range r.state.placement.Servers(&t.Placing) {
		x := r.state.slotReservations.LoopInTheWay(server.Owner.(*record.Worker), t)
		if x == nil {
			continue
		}
		name := "loop " + x.ID
		if r.anonymous || !loops.SeesStep(r.token, x) {
			name = "another loop"
		}
		switch {
		case x.SlotReservation.Priority > t.Priority:
			return "; " + name + " has a higher priority, and keeps its slots between rounds"
		case server.HasFreeSlot():
			return "; " + name + " keeps the free slots for its next round"
		}
	}
	return ""
}

// nameOf names the job, loop or task to which a live task belongs, or only its kind if the reader
// may not see it.
func (r *blockers) nameOf(t *record.Task) string {
	j, x := r.state.jobs.FindOpen(t.Job), r.state.steps.StepOf(t)
	kind, id, isVisible := "task", t.ID, !r.token.Hides(t)
	switch {
	case j != nil:
		kind, id, isVisible = "job", j.ID, r.token == nil || r.token.CoversJob(j).Code == record.OK
	case x != nil && x.IsLoop():
		kind, id, isVisible = "loop", x.ID, loops.SeesStep(r.token, x)
	}
	if r.anonymous || !isVisible {
		return "another " + kind
	}
	return kind + " " + id
}
