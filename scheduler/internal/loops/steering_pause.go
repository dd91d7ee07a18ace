package loops

import (
	"math"
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A loop pauses between two rounds for the other work that waits at its gate (see steering.go).
// BetweenRounds begins and ends such a pause.
//
// A pause lasts as long as its work is in the queues of the members, because the next parts would
// wait there anyway. For anything else it waits only SteerGracePeriod after the last event: for the
// messages of a step that have left the group or wait in farm.Wait, and for an outdated set. A set
// is a task that sets a variable. It is outdated if the leader has planned it for an older version
// of its namespace, and must plan it again.
//
// A running loop usually puts off its pause while a client is still submitting the parts of a step.
// A loop that starts or continues must not do that, because its group has been open, and deferred
// tasks enter in portions. Suppose that an earlier step has reached two of three members when the
// user continues a stopped loop. The next round would then come before the third part. So from the
// level WholeChanges on, such a loop waits until the incomplete step is complete or abandoned, and
// then pauses.

// loopPause describes the work for which a loop waits between two rounds. It is zero without a
// pause.
type loopPause struct {
	lastOrder    uint64   // Counters.Order at its beginning
	began        int64    // log time
	lastEvent    int64    // log time of its last event
	isOneChange  bool     // all its work is one change of the group, which readers see only when it is complete
	awaitedSteps []string // the sorted IDs of the plain steps that it awaits
	outdatedSets []byte   // by position, the number of sets that the leader plans again; can be nil
}

const (
	// SteerGracePeriod is the time for which a loop waits for a sign of life from a change of its
	// group.
	SteerGracePeriod = record.ReservationLease
	// pauseReview is the time after which a pause looks at its work without an event.
	pauseReview = record.Second
)

// BetweenRounds is called at the end of a round, and after each event of a pause. It reports
// whether the next round can begin, and returns the tasks that must be cancelled. order is
// Counters.Order. hasPendingDependents means that a task has ended, and that a later entry has yet
// to release some of the tasks that depend on it.
func (g *GroupGate) BetweenRounds(loop *Step, order uint64, hasPendingDependents bool, at record.Moment) (continues bool, abandoned []*record.Task) {
	steering := &loop.steering
	// A loop that has had no gate, or that already waits for its pause, does not put that pause off.
	awaitsClients := at.Level >= since.WholeChanges && (steering.phase == unsteered || steering.phase == pausing)
	g.beginSteering(loop, at.Level)
	if steering.phase == unsteered {
		return true, nil
	}
	// Without a lastOrder, the loop has only waited for pending dependents or for clients so far.
	if hasPauseBegun := steering.phase == pausing && steering.pause.lastOrder != 0; hasPauseBegun {
		if g.pauseHasWork(loop, at.Now) {
			return false, nil
		}
		g.publishChanges(loop, at)
		steering.phase = inRound
		steering.pause = loopPause{}
		return true, nil
	}

	// A round has ended. See whether any work needs a pause.
	g.publishChanges(loop, at)
	steering.phase = inRound
	steering.opensAt = 0
	if loop.postponesSteering() {
		return true, nil
	}
	work := g.findWaitingWork(loop, at.Now)
	switch {
	case len(work.abandoned) > 0: // the loop looks again when they are gone
		for _, task := range work.abandoned {
			g.steps.prepareCancellation(task, loop)
		}
		if awaitsClients {
			steering.phase = pausing
		}
		g.steps.Changed(loop, at.Now)
		return false, work.abandoned
	case work.isIncomplete && awaitsClients:
		steering.phase = pausing
		return false, nil
	case len(work.changes) == 0 || work.isIncomplete:
		return true, nil
	case hasPendingDependents: // some members can still lack their sets
		steering.phase = pausing
		return false, nil
	}
	slices.Sort(work.steps)
	steering.phase = pausing
	steering.pause = loopPause{
		lastOrder:    order,
		began:        at.Now,
		lastEvent:    at.Now,
		isOneChange:  len(work.changes) == 1 && work.isOfGroup,
		awaitedSteps: work.steps,
	}
	g.wakeDeferredTasks(loop)
	g.steps.Changed(loop, at.Now)
	return false, nil
}

// waitingWork describes the other work in a group at the end of a round.
type waitingWork struct {
	changes      map[string]bool // the IDs from changeOf
	isOfGroup    bool            // one of the changes can have several tasks
	steps        []string        // the IDs of the plain steps among the changes
	isIncomplete bool            // the client of a step is still submitting its parts
	abandoned    []*record.Task  // the parts of steps whose other parts will not come
}

// findWaitingWork finds the work that waits at the gate of a loop, and the steps that are under way
// in its group.
func (g *GroupGate) findWaitingWork(loop *Step, now int64) (work waitingWork) {
	// lacksParts tells for each step so far whether some member of the loop still expects its part.
	lacksParts := map[*Step]bool{}
	addStep := func(step *Step) {
		if _, isKnown := lacksParts[step]; !isKnown {
			isInLoop := func(position int) bool { return loop.Has(step.Group[position]) }
			lacksParts[step] = slices.ContainsFunc(step.PositionsWith(partExpected), isInLoop)
			work.steps = append(work.steps, step.ID)
		}
	}
	addTask := func(task *record.Task) {
		if work.changes == nil {
			work.changes = map[string]bool{}
		}
		id, isOfGroup := changeOf(task)
		work.changes[id] = true
		work.isOfGroup = work.isOfGroup || isOfGroup
		if step := g.steps.StepOf(task); step != nil {
			addStep(step)
		}
	}
	for _, name := range loop.Group {
		for _, task := range g.deferred.byNamespace[name] {
			if g.steps.steeringLoopOf(task) != loop {
				continue
			}
			addTask(task)
			step := g.steps.StepOf(task)
			if !task.IsPart() || !lacksParts[step] {
				continue
			}
			if hasClientLeft := step.Sealed || step.Active+SteerGracePeriod <= now; hasClientLeft {
				work.abandoned = append(work.abandoned, task)
			} else {
				work.isIncomplete = true
			}
		}
		// A step with tasks in the namespace queue is under way already.
		if ns := g.namespaces.Get(name); ns != nil {
			for _, task := range ns.Tasks {
				if task.Link() != nil && g.steps.steeringLoopOf(task) == loop {
					addTask(task)
				}
			}
		}
	}
	return work
}

// changeOf returns an ID that all tasks of one change have in common, and reports whether that
// change can have several tasks.
func changeOf(task *record.Task) (id string, isOfGroup bool) {
	switch after := task.Timing().After; {
	case task.Link() != nil:
		return task.Link().ID, true
	case task.IsSet() && len(after) > 0:
		// The sets of one group all depend on the same task.
		return after[0], true
	}
	return task.ID, false
}

// prepareCancellation marks a part whose step will never reach all members of a loop. If the user
// repeats the command of the step, the part runs again.
func (s *Store) prepareCancellation(task *record.Task, loop *Step) {
	if task.Cancelling { // a transaction is listed once for each of its namespaces
		return
	}
	s.StepOf(task).Interrupted = true
	task.Cancelling = true
	task.AddRemark("the step has not reached all namespaces of loop %s, so it has run in none of them", loop.ID)
}

// pauseAdmits reports whether a task can run in the present pause of a loop: if it was submitted
// before the pause, is a subtask, belongs to an awaited step, or replaces an outdated set.
func (s *Step) pauseAdmits(task *record.Task) bool {
	pause := &s.steering.pause
	return task.Order <= pause.lastOrder || task.Parent != "" || pause.awaitsStepOf(task) || s.replacesOutdated(task)
}

// awaitsStepOf reports whether a task belongs to one of the steps of a pause.
func (p *loopPause) awaitsStepOf(task *record.Task) bool {
	if task.Link() == nil {
		return false
	}
	_, found := slices.BinarySearch(p.awaitedSteps, task.Link().ID)
	return found
}

// replacesOutdated reports whether a task can be the next try of a set. A set that removes a
// variable or changes its type fits only one version of its namespace, so the first try has always
// come too late if the round has changed that namespace.
func (s *Step) replacesOutdated(task *record.Task) bool {
	position, inGroup := s.Positions[task.Namespace]
	outdated := s.steering.pause.outdatedSets
	return outdated != nil && inGroup && task.IsSet() && outdated[position] != 0
}

// OnTaskEnded tells the pausing loops about the end of a task, which is a sign of life from the work
// that they await.
func (s *Store) OnTaskEnded(task *record.Task, now int64) {
	if len(s.steeredByMember) == 0 || (task.Link() != nil && task.Link().InLoop) {
		return
	}
	// A task of an awaited step counts wherever it has run.
	if task.Link() != nil {
		for _, loop := range s.loops {
			if loop.steering.pause.awaitsStepOf(task) {
				loop.steering.pause.lastEvent = now
				s.Changed(loop, now)
			}
		}
	}
	// Any other task counts if a client has submitted it, and it has run in the group.
	loop := s.steeringLoopOf(task)
	if loop == nil || !loop.IsPausing() || task.Parent != "" || task.Started == 0 {
		return
	}
	loop.countOutdatedSet(task)
	loop.steering.pause.lastEvent = now
	s.Changed(loop, now)
}

// countOutdatedSet updates the number of sets whose next try the pause of a loop awaits, after a
// task has ended.
func (s *Step) countOutdatedSet(task *record.Task) {
	pause := &s.steering.pause
	position := s.Positions[task.Namespace]
	if isNextTry := s.replacesOutdated(task) && task.Submitted >= pause.began; isNextTry {
		if !task.Outdated() { // otherwise a further try follows
			pause.outdatedSets[position]--
		}
		return
	}
	if !task.IsSet() || !task.Outdated() {
		return
	}
	if pause.outdatedSets == nil {
		pause.outdatedSets = make([]byte, len(s.Group))
	}
	if pause.outdatedSets[position] < math.MaxUint8 {
		pause.outdatedSets[position]++
	}
}

// pauseHasWork reports whether the pause of a loop must go on.
func (g *GroupGate) pauseHasWork(loop *Step, now int64) bool {
	pause := &loop.steering.pause
	// The messages of single tasks do not count, because they can follow each other for ever.
	isAwaited := func(task *record.Task) bool {
		return g.steps.steeringLoopOf(task) == loop && (task.Parent == "" || pause.awaitsStepOf(task))
	}
	if g.anyQueueHas(loop, isAwaited) {
		return true
	}
	if pause.lastEvent+SteerGracePeriod <= now {
		return false
	}
	isLive := func(id string) bool {
		step := g.steps.open[id]
		return step != nil && step.Live > 0
	}
	hasDeferredTask := func(name string) bool {
		list := g.deferred.byNamespace[name]
		return len(list) > 0 && list[0].Order <= pause.lastOrder && g.steps.steeringLoopOf(list[0]) == loop
	}
	awaitsSet := len(pause.outdatedSets) > 0 && slices.Max(pause.outdatedSets) > 0
	return awaitsSet || slices.ContainsFunc(pause.awaitedSteps, isLive) || slices.ContainsFunc(loop.Group, hasDeferredTask)
}
