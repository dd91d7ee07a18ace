package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/work/resources"
	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/placement"
)

// A task can wait for other work in two places. It is queued while all its workers are busy. Or it is
// assigned, and waits on the worker that holds its namespace. The state calls such a task running,
// because workers report no starts. But a worker starts its tasks in the order of their assignment,
// so the state shows which of them have the slots.
//
// These queries name the other work, as far as a token may see it. They store nothing.

// notableWait is the time from which a round or an assigned task is said to wait. Shorter waits are
// ordinary turns.
const notableWait = 3 * second

// rivals describes the work in the way of tasks. It is valid until the state changes.
type rivals struct {
	WaitReasons
	token     *Token // nil sees everything
	anonymous bool   // the reader is unknown, so no work has a name
	occupants map[workerSlots][]*TaskRecord
}

// workerSlots is the ordinary slots of a worker, or those of a pool.
type workerSlots struct {
	worker *Worker
	pool   placement.Pool
}

func (w WaitReasons) rivalsFor(token *Token) *rivals {
	return &rivals{WaitReasons: w, token: token, occupants: map[workerSlots][]*TaskRecord{}}
}

// OfTask is like State.WaitsFor, but names the work in the way as far as a token sees it. It returns ""
// if it has nothing to add. The token can be nil. now is the log time, or 0 if that is unknown.
func (w WaitReasons) OfTask(t *TaskRecord, token *Token, now int64) string {
	r := w.rivalsFor(token)
	if t.State == Running && max(now, w.state.Clock)-t.Started >= notableWait {
		if first := r.inTheWayOnWorker(t); len(first) > 0 {
			return r.describeBusy(w.state.workers.get(t.Worker), first[0])
		}
	}
	if behind := r.describeAhead(t); behind != "" {
		return w.describer.WaitsFor(&t.placing) + behind
	}
	return ""
}

// OfRound describes the other work for which the round of a loop waits, or returns "". A loop without
// tasks waits for nothing, and neither does one that has just made progress. token and now are as in OfTask.
func (w WaitReasons) OfRound(id string, token *Token, now int64) string {
	x := w.state.steps.open[id]
	if x == nil || !x.isLoop() || x.admitted == 0 || max(now, w.state.Clock)-x.active < notableWait {
		return ""
	}
	r := w.rivalsFor(token)
	tasks := slices.DeleteFunc(w.state.nextTasksOf(x), token.hides)
	cause := cmp.Or(r.describeHolders(x, tasks), r.describeLines(x), r.describeQueued(tasks))
	if cause == "" {
		return ""
	}
	return fmt.Sprintf("round %d waits for %s", x.round, cause)
}

// describeHolders describes a worker that has a task of a loop, but is silent or runs only other work.
func (r *rivals) describeHolders(x *stepRecord, tasks []*TaskRecord) string {
	isOwn := func(t *TaskRecord) bool { return r.state.steps.of(t) == x }
	for _, t := range tasks {
		if t.State == Running && r.isSilent(t) {
			return "worker " + t.Worker + ", which is silent"
		}
		if first := r.inTheWayOnWorker(t); len(first) > 0 && !slices.ContainsFunc(first, isOwn) {
			return r.describeBusy(r.state.workers.get(t.Worker), first[0])
		}
	}
	return ""
}

// describeLines describes a namespace of the group in which a task of the loop stands behind other work.
func (r *rivals) describeLines(x *stepRecord) string {
	isOwn := func(t *TaskRecord) bool { return r.state.steps.of(t) == x }
	for _, name := range x.group {
		first := r.state.Head(name)
		if first == nil || isOwn(first) || !slices.ContainsFunc(r.state.namespaces.get(name).tasks, isOwn) {
			continue
		}
		if first.State == Running && !r.token.hides(first) {
			return fmt.Sprintf("namespace %s, where %s runs on worker %s", name, r.nameOf(first), first.Worker)
		}
		return fmt.Sprintf("namespace %s, where %s is first", name, r.nameOf(first))
	}
	return ""
}

// describeQueued describes why a loop has no task on any worker. The status reports stuck tasks by
// their queue, and a rate is a wait that the user has asked for.
func (r *rivals) describeQueued(tasks []*TaskRecord) string {
	if slices.ContainsFunc(tasks, func(t *TaskRecord) bool { return t.State == Running }) {
		return ""
	}
	for _, t := range tasks {
		switch reason := r.Of(t); {
		case reason.Stuck, !t.placing.IsCandidate():
		case reason.Code == waiting.Busy:
			return r.describeServers(t) + r.describeAhead(t)
		case reason.Limited && !t.placing.HasRate():
			return r.describer.WaitsFor(&t.placing)
		}
	}
	return ""
}

// describeServers names a busy worker for which a queued task waits. A token with patterns does not
// see the workers of other tasks.
func (r *rivals) describeServers(t *TaskRecord) string {
	servers := r.state.placement.Servers(&t.placing)
	for _, server := range servers {
		w := server.Owner.(*Worker)
		running := r.occupantsOf(workerSlots{w, t.placing.Pool()})
		switch {
		case len(running) == 0:
		case r.token.hasPatterns():
			return "a worker, such as one that runs " + r.nameOf(running[0])
		case len(servers) == 1:
			return r.describeBusy(w, running[0])
		default:
			return fmt.Sprintf("one of %d workers, such as %s, which runs %s", len(servers), w.ID, r.nameOf(running[0]))
		}
	}
	return r.describer.WaitsFor(&t.placing)
}

func (r *rivals) describeBusy(w *Worker, running *TaskRecord) string {
	return "worker " + w.ID + ", which runs " + r.nameOf(running)
}

// inTheWayOnWorker returns the tasks that run on the worker of an assigned task, if these leave no room for it.
func (r *rivals) inTheWayOnWorker(t *TaskRecord) []*TaskRecord {
	if t.State != Running || !r.beginsSeries(t) || r.isSilent(t) {
		return nil
	}
	running := r.occupantsOf(workerSlots{r.state.workers.get(t.Worker), t.placing.Pool()})
	if slices.Contains(running, t) {
		return nil
	}
	return running
}

// isSilent reports whether the farm waits for the silent worker of an assigned task.
func (r *rivals) isSilent(t *TaskRecord) bool { return r.state.WaitsFor(t) != "" }

// beginsSeries reports whether an assigned task needs a slot. The others follow it in that slot.
func (r *rivals) beginsSeries(t *TaskRecord) bool {
	return t.Predecessor() == nil && (t.Home() == "" || r.state.Head(t.Home()) == t)
}

// occupantsOf returns the assigned tasks that have a slot and their resources, the oldest first.
func (r *rivals) occupantsOf(at workerSlots) []*TaskRecord {
	if running, known := r.occupants[at]; known {
		return running
	}
	var running []*TaskRecord
	var used resources.Sum
	w := at.worker
	for _, t := range w.assigned() {
		if t.placing.Pool() != at.pool || !r.beginsSeries(t) {
			continue
		}
		asked := t.requirement().Amounts
		hasResources := len(running) == 0 || !at.pool.IsOrdinary() || used.Fits(w.Offer.Amounts, int(w.Slots), asked)
		if len(running) < w.place.SlotsIn(at.pool) && hasResources {
			running = append(running, t)
			used.Add(asked)
		}
	}
	r.occupants[at] = running
	return running
}

// describeAhead names the queued work that a task cannot pass while it waits for a busy worker. The
// result is a clause for the end of its reason, such as "; it is behind job night, which has a higher
// priority". It is "" if the task gets its turn anyway, or if it only waits for earlier single tasks,
// which is the ordinary case.
func (r *rivals) describeAhead(t *TaskRecord) string {
	if !t.placing.IsCandidate() || r.Of(t).Code != waiting.Busy {
		return ""
	}
	if kept := r.describeKept(t); kept != "" {
		return kept
	}
	var ahead []*TaskRecord
	for _, other := range r.state.placement.Ahead(&t.placing) {
		ahead = append(ahead, other.Owner.(*TaskRecord))
	}
	if len(ahead) > 0 && ahead[0].Priority > t.Priority {
		return "; it is behind " + r.nameOf(ahead[0]) + ", which has a higher priority"
	}
	switch job := t.earlierJobOfItsToken(ahead); {
	case job != nil && t.By == "":
		return "; it is behind " + r.nameOf(job) + ", which only a higher --priority passes"
	case job != nil:
		return "; it is behind " + r.nameOf(job) + " of the same token, which only a higher --priority passes"
	}
	for i, other := range ahead {
		waitsForJob := other.isSingle() && other.earlierJobOfItsToken(ahead[:i]) != nil
		if t.placing.MustFollow(&other.placing) || (waitsForJob && t.placing.SharesLimit(&other.placing)) {
			return "; it is behind " + r.nameOf(other) + ", which has the same key, limit or counted resource"
		}
	}
	return ""
}

// describeKept is like describeAhead, but names a loop that keeps the slots which a task could use. It
// names a loop with a higher priority even while these slots are busy, because the task would not get
// them afterwards either. It names another loop only if the worker has a free slot.
func (r *rivals) describeKept(t *TaskRecord) string {
	if !r.state.placement.KeepsSlots() || !t.placing.Pool().IsOrdinary() {
		return ""
	}
	for _, server := range r.state.placement.Servers(&t.placing) {
		x := r.state.footholds.loopInTheWay(server.Owner.(*Worker), t)
		if x == nil {
			continue
		}
		name := "loop " + x.id
		if r.anonymous || !r.token.seesStep(x) {
			name = "another loop"
		}
		switch {
		case x.foothold.priority > t.Priority:
			return "; " + name + " has a higher priority, and keeps its slots between rounds"
		case server.HasFreeSlot():
			return "; " + name + " keeps the free slots for its next round"
		}
	}
	return ""
}

func (t *TaskRecord) hasTurnsOfLoop() bool { return t.placing.Turns().Role == placement.OfLoop }
func (t *TaskRecord) isSingle() bool       { return t.Job == "" && !t.hasTurnsOfLoop() }

// earlierJobOfItsToken returns the first of the given tasks that belongs to another job of the task's
// token, and that the task must follow. It returns nil if there is none.
func (t *TaskRecord) earlierJobOfItsToken(earlier []*TaskRecord) *TaskRecord {
	for _, other := range earlier {
		isOfOtherJob := other.Job != "" && other.Job != t.Job && other.By == t.By
		keysTakeTurns := t.placing.HasKey() && other.placing.HasKey() && other.Options.Key != t.Options.Key
		stagesTakeTurns := t.Job != "" && (t.IsOfStage() || other.IsOfStage()) // their inputs keep their places
		if isOfOtherJob && !keysTakeTurns && !stagesTakeTurns && !t.hasTurnsOfLoop() {
			return other
		}
	}
	return nil
}

// nameOf names the job, loop or task to which a live task belongs, or only its kind if the reader may not see it.
func (r *rivals) nameOf(t *TaskRecord) string {
	j, x := r.state.jobs.open[t.Job], r.state.steps.of(t)
	kind, id, isVisible := "task", t.ID, !r.token.hides(t)
	switch {
	case j != nil:
		kind, id, isVisible = "job", j.ID, r.token == nil || r.token.CoversJob(j).Code == OK
	case x != nil && x.isLoop():
		kind, id, isVisible = "loop", x.id, r.token.seesStep(x)
	}
	if r.anonymous || !isVisible {
		return "another " + kind
	}
	return kind + " " + id
}
