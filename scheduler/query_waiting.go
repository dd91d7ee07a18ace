package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/work/resources"
	"farm/internal/work/source"
	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// WaitsFor describes for people why a queued task waits, or that the worker of a running one is
// silent. It returns "" for other tasks. There can be more reasons than the one that it returns.
func (s *State) WaitsFor(t *record.Task) string {
	n := cmp.Or(t.BehindIn(), s.namespaces.Get(t.Home()))
	switch {
	case t.State == record.Running:
		return describeAwaitedAttempt(s.workers.Get(t.Worker), t, s.steps.StoreIntervalOf(t))
	case t.State != record.Queued:
		return ""
	case s.pause.on:
		return awaitedUnpause + ": " + waiting.Unpause
	case t.Blocked():
		return s.describeBlocked(t)
	case t.Granted():
		return "the commit of its client, for which it holds its namespaces"
	case t.IsBuffered():
		return s.steps.DescribeBuffered(t)
	case t.IsDeferredTask():
		return s.deferredTasks.DescribeDeferredTask(t)
	case t.Awaiting && t.Source() == source.Reply:
		return "the answer to its request, task " + t.Binding().Request
	case t.Awaiting && s.pipelines.StageOf(t) != nil:
		return s.pipelines.DescribeWait(t)
	case t.Awaiting:
		return describeAwaited(t.Awaits())
	case t.InBackoff(s.due()):
		return t.DescribeBackoff()
	case t.NotBefore > s.due():
		return "its start time"
	case s.full != "" && t.Kind == record.Run:
		return "free disk space: " + s.full
	case n != nil && len(n.Tasks) > 0 && n.Tasks[0].ID != t.ID && n.Tasks[0].IsTransaction():
		return "its turn in namespace " + n.Name + ", where transaction " + n.Tasks[0].ID + " is first" + n.DescribePause(t, s.placement)
	case n != nil && len(n.Tasks) > 0 && n.Tasks[0].ID != t.ID:
		return "its turn in namespace " + n.Name + n.DescribePause(t, s.placement)
	case !t.Placing.Joined() && s.pending.Remains():
		return "its turn, after a change of many other tasks"
	case !t.Placing.Joined():
		return ""
	}
	unnamed := blockers{WaitReasons: s.WaitReasons(), anonymous: true}
	reason := unnamed.describer.WaitsFor(&t.Placing) + unnamed.describeAhead(t)
	if t.Resumable(t.Worker, t.Incarnation, t.Attempt) && t.Options.Resumable.Blamed && s.workers.Get(t.Worker) == nil {
		reason += "; its attempt continues if the lost worker " + t.Worker + " returns first"
	}
	return reason
}

// WaitReasons finds the reasons of many tasks cheaply. It is valid until the state changes.
type WaitReasons struct {
	state     *State
	describer placement.Describer
}

// WaitReasons returns a WaitReasons for the present state.
func (s *State) WaitReasons() WaitReasons { return WaitReasons{s, s.placement.Describer()} }

// Of returns the reason of a task. It has a case for each case of WaitsFor.
func (w WaitReasons) Of(t *record.Task) record.WaitReason {
	r := w.withoutPause(t)
	if w.state.pause.on && t.State == record.Queued { // the other fields say how its queue counts the task
		r.Code, r.Text, r.Remedy, r.Stuck = waiting.FarmPaused, awaitedUnpause, waiting.Unpause, true
	}
	return r
}

func (w WaitReasons) withoutPause(t *record.Task) record.WaitReason {
	s := w.state
	n := cmp.Or(t.BehindIn(), s.namespaces.Get(t.Home()))
	switch {
	case t.State != record.Queued:
		return record.WaitReason{}
	case t.Blocked() && t.IsDelayed(): // it needs no person, however long it waits
		return record.WaitReason{Code: waiting.Condition, Text: "a change of a namespace, or the end of its waiting time", Delayed: true}
	case t.Blocked() && s.findCycle(t, shortCycleSteps) != nil:
		return record.WaitReason{Code: waiting.Deadlock, Text: "each other (farm.Wait)", Remedy: "cancel one of these tasks", Blocked: true, Delayed: true, Stuck: true}
	case t.Blocked():
		return record.WaitReason{Code: waiting.Condition, Text: "a change of a namespace (farm.Wait)", Blocked: true, Delayed: true}
	case t.Awaiting && t.IsOfStage():
		return record.WaitReason{Code: waiting.EarlierJob, Text: s.pipelines.DescribeJobWait(t), Delayed: true}
	case t.Awaiting:
		return record.WaitReason{Code: waiting.Dependency, Text: "other tasks", Delayed: true}
	case t.InBackoff(s.due()) && t.MemoryWait.AwaitsRepairs():
		return record.WaitReason{Code: waiting.Failures, Text: record.AwaitedRepairs, Remedy: waiting.Repair, Delayed: true, Stuck: true}
	case t.InBackoff(s.due()) && t.HasMemoryWait():
		return record.WaitReason{Code: waiting.NodeMemory, Text: record.AwaitedMemory, Remedy: waiting.FreeMemory, Delayed: true, Stuck: true}
	case t.InBackoff(s.due()):
		return record.WaitReason{Code: waiting.Backoff, Text: "its next attempt, after a failure", Delayed: true}
	case t.NotBefore > s.due():
		return record.WaitReason{Code: waiting.StartTime, Text: "its start time", Delayed: true}
	case s.full != "" && t.Kind == record.Run:
		return record.WaitReason{Code: waiting.Disk, Text: "free disk space", Remedy: `enlarge the disks, or see what jobs store with "farm job list"`, Stuck: true}
	case !t.Placing.Joined(), n != nil && len(n.Tasks) > 0 && n.Tasks[0] != t:
		return record.WaitReason{Code: waiting.Turn, Text: "its turn in its namespace"}
	}
	reason := w.ofPlacement(&t.Placing, t.Options.QueueName(), t.Job)
	if reason.Code == waiting.Draining && t.NeedsOwnAllocation() { // the client of these workers starts further ones
		return record.WaitReason{Code: waiting.Busy, Text: "an allocation of its own"}
	}
	if reason.Code == waiting.Token && t.IsOfStage() { // see mayReceiveInputs
		reason.Remedy += ", and to the earlier jobs whose results it gets"
	}
	return reason
}

func (w WaitReasons) ofPlacement(t *placement.Task, queue, job string) record.WaitReason {
	switch w.state.placement.Obstacle(t) {
	case placement.JobHeld:
		remedy := `continue with "farm job wait ` + job + `", or remove it with "farm job remove --cancel ` + job + `"`
		return record.WaitReason{Code: waiting.Held, Text: "the user, because the command of the job has ended", Remedy: remedy, Limited: true, Stuck: true}
	case placement.Paused:
		remedy := `continue with "farm queue resume ` + queue + `"`
		return record.WaitReason{Code: waiting.Paused, Text: "its queue, which is paused", Remedy: remedy, Limited: true, Stuck: true}
	case placement.KeyLimit:
		return record.WaitReason{Code: waiting.KeyLimit, Text: "a limit of its key", Limited: true}
	case placement.QueueLimit:
		return record.WaitReason{Code: waiting.QueueLimit, Text: "a limit of its queue", Limited: true}
	case placement.JobAtLimit:
		return record.WaitReason{Code: waiting.JobLimit, Text: "the limit of its job (-j)", Limited: true}
	}
	r := w.describer.Shortage(t)
	return record.WaitReason{Code: r.Code, Text: r.Text, Remedy: r.Remedy, Stuck: !t.Served()}
}

// A task can wait for other work in two places. It is queued while all its workers are busy. Or it
// is assigned, and waits on the worker that holds its namespace. The state calls such a task
// running, because workers report no starts. But a worker starts its tasks in the order of their
// assignment, so the state shows which of them have the slots.
//
// These queries name the other work, as far as a token may see it. They store nothing.

// notableWait is the time from which a round or an assigned task is said to wait. Shorter waits are
// ordinary turns.
const notableWait = 3 * record.Second

// blockers describes the work in the way of tasks. It is valid until the state changes.
type blockers struct {
	WaitReasons
	token     *record.Token // nil sees everything
	anonymous bool          // the reader is unknown, so no work has a name
	occupants map[workerSlots][]*record.Task
}

// workerSlots is the ordinary slots of a worker, or those of a pool.
type workerSlots struct {
	worker *record.Worker
	pool   placement.Pool
}

func (w WaitReasons) blockersFor(token *record.Token) *blockers {
	return &blockers{WaitReasons: w, token: token, occupants: map[workerSlots][]*record.Task{}}
}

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
	if x == nil || !x.IsLoop() || x.Released == 0 || max(now, w.state.Clock)-x.Active < notableWait {
		return ""
	}
	r := w.blockersFor(token)
	tasks := slices.DeleteFunc(w.state.nextTasksOf(x), token.Hides)
	cause := cmp.Or(r.describeHolders(x, tasks), r.describeLines(x), r.describeQueued(tasks))
	if cause == "" {
		return ""
	}
	return fmt.Sprintf("round %d waits for %s", x.Round, cause)
}

// describeHolders describes a worker that has a task of a loop, but is silent or runs only other
// work.
func (r *blockers) describeHolders(x *loops.Step, tasks []*record.Task) string {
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

// describeLines describes a namespace of the group in which a task of the loop stands behind other
// work.
func (r *blockers) describeLines(x *loops.Step) string {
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
		case reason.Stuck, !t.Placing.IsCandidate():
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
		case len(running) == 0:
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

// inTheWayOnWorker returns the tasks that run on the worker of an assigned task, if these leave no
// room for it.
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

// isSilent reports whether the farm waits for the silent worker of an assigned task.
func (r *blockers) isSilent(t *record.Task) bool { return r.state.WaitsFor(t) != "" }

// beginsSeries reports whether an assigned task needs a slot. The others follow it in that slot.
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
