package loops

import (
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Users steer a loop that runs: they set a parameter, scatter new data, or run a step in its group.
// From the level SteeredLoops on, such work runs between two rounds. It waits as a deferred task
// while a round runs, and the loop then pauses until all that has waited is done:
//
//	                 other work waits at the end of a round
//	unsteered ──▶ inRound ◀───────────────────────────────▶ pausing
//	                ▲ │       that work and its messages have ended
//	                │ ▼  no task of the round can run
//	           standingStill
//
// A change of the group must be complete before the pause, so that a client which dies changes
// nothing, and stops nothing. A step is complete when all members have their parts. The sets of a
// group, which are the tasks that set a variable in its members, all depend on one further task.
// Their client commits that task after it has submitted the last set. Work that a client submits
// during a pause waits for the next one, so the loop gains a round between any two pauses.
//
// A round stands still if it has failed, or if its tasks wait in farm.Wait or behind other work.
// Only other work can then let it continue, so the gate is open. This file has the gate during a
// round, and what readers see meanwhile. steering_pause.go has the pause. This gate is unrelated to
// the gates at which buffered messages wait.

// GroupGate decides when other work can enter the groups of loops. Its only record is a part of the
// loop's.
type GroupGate struct {
	steps      *Store
	namespaces *namespaces.Store
	deferred   *DeferredTasks
	blocked    *active.BlockedTasks
	live       *active.OrderedTasks
}

// steering has the stored facts about other work in the group of a loop. It is zero in the phase
// unsteered.
type steering struct {
	phase           steerPhase
	hasReaderCopies bool  // members may have copies of their earlier items for readers
	hasOtherChanges bool  // other work has changed a member while the present round stood still
	opensAt         int64 // log time from which a round that waits for other namespaces stands still, or 0

	pause   loopPause
	changes []groupChange // the changes by other work that the loop history lacks so far

	searchStart int // the position at which anyQueueHas begins; no result depends on it
}

// steerPhase tells whether other work can enter the group of a loop now.
type steerPhase uint64

const (
	unsteered     steerPhase = iota // the loop has ended or stopped, or its round has begun at a lower level
	inRound                         // other work waits
	pausing                         // the work that has waited runs between two rounds
	standingStill                   // no task of the round can run, so other work enters
)

// NewGroupGate returns the gate for the loops in a store.
func NewGroupGate(steps *Store, nsStore *namespaces.Store, deferred *DeferredTasks, blocked *active.BlockedTasks, live *active.OrderedTasks) GroupGate {
	return GroupGate{steps: steps, namespaces: nsStore, deferred: deferred, blocked: blocked, live: live}
}

// Review updates the gate after each advance of a step. isSettled means that no work of the step is
// left for a later entry.
func (g *GroupGate) Review(step *Step, isSettled bool, at record.Moment) {
	if !step.IsLoop() {
		g.reviewPlainStep(step)
		return
	}
	switch {
	case step.Ending, step.Undone, !g.steps.IsOpen(step), step.HasSucceeded(), step.IsStopped():
		g.Release(step, at)
	case step.steering.phase == unsteered:
		g.beginSteering(step, at.Level)
	case step.IsPausing():
		return // BetweenRounds ends the pause
	case !isSettled:
		g.closeIfRunning(step)
	case step.Round == step.Done: // the members show a whole round
		g.publishChanges(step, at)
		g.openOrClose(step, at.Now)
	default:
		g.steps.flushChanges(step, at.Level)
		g.openOrClose(step, at.Now)
	}
}

// reviewPlainStep wakes the deferred parts of a plain step that has got all its parts. They may now
// enter the group of a loop that stands still.
func (g *GroupGate) reviewPlainStep(step *Step) {
	standsStill := func(loop *Step) bool { return loop.steering.phase == standingStill }
	if step.deferredParts > 0 && !step.awaitsParts() && slices.ContainsFunc(g.steps.loops, standsStill) {
		g.wakeDeferredTasks(step)
	}
}

// beginSteering gives a loop its gate, if its members show a whole round. A namespace has only one
// gate, so a second loop in the same namespaces stays unsteered.
func (g *GroupGate) beginSteering(loop *Step, level uint64) {
	showsWholeRound := loop.Round == loop.Done || loop.StoreInterval.CanBeLost()
	if level < since.SteeredLoops || loop.steering.phase != unsteered || !showsWholeRound {
		return
	}
	hasGate := func(name string) bool { return g.steps.steeredByMember[name] != nil }
	if !slices.ContainsFunc(loop.Group, hasGate) {
		loop.steering.phase = inRound
		g.steps.indexSteered(loop)
	}
}

// indexSteered adds the members of a loop with a gate to steeredByMember.
func (s *Store) indexSteered(loop *Step) {
	for _, name := range loop.Group {
		s.steeredByMember[name] = loop
	}
}

// closeIfRunning closes the gate of a round that has continued. Only a settled loop can tell that
// its round stands still.
func (g *GroupGate) closeIfRunning(loop *Step) {
	if loop.steering.phase != standingStill {
		return
	}
	if g.anyQueueHas(loop, func(task *record.Task) bool { return g.steps.StepOf(task) == loop }) {
		loop.steering.phase, loop.steering.opensAt = inRound, 0
	}
}

// openOrClose opens the gate if a round stands still, and closes the gate otherwise.
//
// A round that waits for a namespace outside its group will probably continue without a change of
// the group. Nobody can be sure of that, so the gate opens after ClientGracePeriod.
func (g *GroupGate) openOrClose(loop *Step, now int64) {
	steering := &loop.steering
	standsStill, awaitsOutside := g.checkStandstill(loop)
	needsGracePeriod := standsStill && awaitsOutside && !loop.NeedsRepair()
	if !needsGracePeriod {
		steering.opensAt = 0
	} else if steering.opensAt == 0 {
		steering.opensAt = now + record.ClientGracePeriod
	}
	if !standsStill || steering.opensAt > now {
		steering.phase = inRound
		return
	}
	if steering.phase != standingStill {
		steering.phase = standingStill
		g.wakeDeferredTasks(loop)
	}
}

// checkStandstill reports whether no task of a loop can run, and whether one of them waits for work
// outside the group.
func (g *GroupGate) checkStandstill(loop *Step) (standsStill, awaitsOutside bool) {
	// Cheap checks come first, because the search below visits all live tasks.
	willBeginRound := loop.Round == loop.Done && !loop.NeedsRepair()
	willCreateTasks := willBeginRound || loop.ResumeFrom != 0 || (loop.LacksParts() && loop.Refusal == "")
	// A released task can be held up only in farm.Wait, or as a deferred task.
	allMayWait := loop.Released == 0 || !g.blocked.IsEmpty() || len(g.deferred.byNamespace) > 0
	isOfLoop := func(task *record.Task) bool { return g.steps.StepOf(task) == loop }
	if loop.StoreInterval.Phase != Closed || willCreateTasks || !allMayWait || g.anyQueueHas(loop, isOfLoop) {
		return false, false
	}
	isOutside := func(name string) bool { return !loop.Has(name) }
	for task := range g.live.All() {
		if !isOfLoop(task) {
			continue
		}
		switch {
		case task.Blocked(): // it waits in farm.Wait
			awaitsOutside = awaitsOutside || task.IsDelayed() || slices.ContainsFunc(task.Namespaces(), isOutside)
		case task.Awaiting: // it waits for other tasks, or for its step
			awaitsOutside = awaitsOutside || (!task.IsBuffered() && len(task.Awaits()) > 0)
		default: // it can run
			return false, false
		}
	}
	return true, awaitsOutside
}

// anyQueueHas reports whether the queue of some member has a selected task. Each event of a loop
// can ask, so the search begins where the last one has succeeded.
func (g *GroupGate) anyQueueHas(loop *Step, selects func(*record.Task) bool) bool {
	for i := range loop.Group {
		position := (loop.steering.searchStart + i) % len(loop.Group)
		if ns := g.namespaces.Get(loop.Group[position]); ns != nil && slices.ContainsFunc(ns.Tasks, selects) {
			loop.steering.searchStart = position
			return true
		}
	}
	return false
}

// nextGateReview returns the log time at which a loop must look at the other work in its group, or
// 0.
func (s *Step) nextGateReview(now int64) int64 {
	switch {
	case s.IsPausing():
		return now + pauseReview
	case s.steering.opensAt > now:
		return s.steering.opensAt
	}
	return 0
}

// Release ends the steering of a loop that has ended or stopped, or that is undone or removed.
func (g *GroupGate) Release(loop *Step, at record.Moment) {
	if loop.steering.phase == unsteered {
		return
	}
	g.publishChanges(loop, at)
	loop.steering = steering{}
	for _, name := range loop.Group {
		delete(g.steps.steeredByMember, name)
	}
	g.wakeDeferredTasks(loop)
}

// publishChanges is called at the end of a round or a pause. It drops the copies for readers, who
// then see the present items, and moves the collected changes to the history.
func (g *GroupGate) publishChanges(loop *Step, at record.Moment) {
	if loop.steering.hasReaderCopies {
		for _, name := range loop.Group {
			g.namespaces.DropReaderCopies(name)
		}
	}
	loop.steering.hasReaderCopies, loop.steering.hasOtherChanges = false, false
	g.steps.flushChanges(loop, at.Level)
}

// wakeDeferredTasks lets the deferred tasks in a group ask for their turn.
func (g *GroupGate) wakeDeferredTasks(loop *Step) {
	if len(g.deferred.byNamespace) == 0 {
		return
	}
	for _, name := range loop.Group {
		g.deferred.MarkChanged(name)
	}
}

// OnTaskWoken makes the loop of a task pending when that task returns from farm.Wait. Review then
// closes the gate.
func (s *Store) OnTaskWoken(task *record.Task, now int64) {
	if loop := s.StepOf(task); loop != nil && loop.steering.phase != unsteered {
		s.Changed(loop, now)
	}
}

// roundBlocking returns the loop whose round keeps a task out of its namespace queues, or nil.
func (s *Store) roundBlocking(task *record.Task) *Step {
	loop := s.steeringLoopOf(task)
	switch {
	case loop == nil:
		return nil
	case loop.IsPausing() && loop.pauseAdmits(task):
		return nil
	case loop.steering.phase != standingStill:
		return loop
	case task.IsPart() && s.StepOf(task).awaitsParts() && !loop.NeedsRepair():
		// The gate is open, but a plain step waits until it has all its parts. Its first part could
		// otherwise let the round continue, and so close the gate before the other parts.
		return loop
	}
	return nil
}

// steeringLoopOf returns the loop whose rounds a task must not interrupt, or nil. It returns nil
// for fold tasks. It also returns nil for the tasks of loops, and for a transaction that changes
// the groups of two loops, because the moment at which two loops both pause might never come.
func (s *Store) steeringLoopOf(task *record.Task) (loop *Step) {
	if len(s.steeredByMember) == 0 {
		return nil
	}
	isFold := task.FoldOf != ""
	isOfLoop := task.Link() != nil && task.Link().InLoop
	if isFold || isOfLoop {
		return nil
	}
	for _, name := range task.OrderedNamespaces() {
		switch other := s.steeredByMember[name]; {
		case loop == nil:
			loop = other
		case other != nil && other != loop:
			return nil
		}
	}
	return loop
}

// mayPass reports whether a task can enter its namespace queue ahead of an earlier deferred task.
// The deferred tasks at the gate of a loop wait for its round or its pause, so the tasks of that
// round or pause pass them. Only the messages of one sender keep their order, unless the earlier
// message has a delay or a start time.
func (s *Store) mayPass(task, earlier *record.Task) bool {
	loop := s.roundBlocking(earlier)
	if loop == nil || (loop != s.StepOf(task) && loop != s.steeringLoopOf(task)) {
		return false
	}
	sender := task.SendingNamespace()
	return sender == "" || sender != earlier.SendingNamespace() || earlier.StartsLate()
}

// ReplacementAllowed refuses a task that would restore or remove a member of a running loop.
func (s *Store) ReplacementAllowed(submit *record.Submit) record.Result {
	if submit.Kind != record.Restore && submit.Kind != record.Drop {
		return record.Result{Code: record.OK}
	}
	if loop := s.steeredByMember[submit.Namespace]; loop.IsSteerable() {
		return record.RefuseReplacement(loop.ID, submit.Namespace)
	}
	return record.Result{Code: record.OK}
}

// BeforeChange is called before each change of a namespace. In the group of a steering loop, it
// copies the earlier items for readers if necessary, and records the changes of other work.
func (g *GroupGate) BeforeChange(ns *record.Namespace, task *record.Task, delta *record.Delta, at record.Moment) {
	loop := g.steps.steeredByMember[ns.Name]
	if loop == nil {
		return
	}
	// Readers see a round, and a single change of the whole group, only when it is complete.
	if !loop.IsPausing() || loop.steering.pause.isOneChange {
		g.namespaces.CopyForReaders(ns, delta)
		loop.steering.hasReaderCopies = true
	}
	if g.steps.StepOf(task) != loop {
		loop.steering.hasOtherChanges = loop.steering.hasOtherChanges || loop.steering.phase == standingStill
		g.steps.recordChange(loop, ns.Name, task, delta, at.Level)
	}
	g.steps.Changed(loop, loop.Active) // makes the loop pending, but keeps the time of its last event
}

// BeforeRemoval is BeforeChange for a task that is about to remove a namespace.
func (g *GroupGate) BeforeRemoval(ns *record.Namespace, task *record.Task, at record.Moment) {
	if g.steps.steeredByMember[ns.Name] != nil {
		g.BeforeChange(ns, task, g.namespaces.RemovalOf(ns), at)
	}
}

// SteeringLoop returns the loop that decides when other work runs in a namespace, or nil.
func (s *Store) SteeringLoop(namespace string) *Step { return s.steeredByMember[namespace] }

// SteersNothing reports whether it is certain that no loop orders the other work in its group. The
// zero Store does not know the loops, so it reports false.
func (s *Store) SteersNothing() bool { return s.open != nil && len(s.steeredByMember) == 0 }

// IsPausing reports whether a loop waits for other work between two rounds.
func (s *Step) IsPausing() bool { return s.steering.phase == pausing }

// IsSteerable reports whether a loop runs, and orders other work in its group. s can be nil.
func (s *Step) IsSteerable() bool {
	if s == nil || s.steering.phase == unsteered {
		return false
	}
	awaitsRepair := s.steering.phase == standingStill && s.NeedsRepair()
	return !awaitsRepair
}

// postponesSteering reports whether other work must wait for further rounds. A loop that catches up
// repeats rounds that its user has seen, and a change there would alter the past.
func (s *Step) postponesSteering() bool { return s.steering.phase == inRound && s.isCatchingUp() }

// ShowsWholeRounds reports whether the readers of a loop's group see the end of a round. In a round
// that stands still, they must see the work with which they try to make the round continue.
func (s *Step) ShowsWholeRounds() bool {
	return s.IsSteerable() && !(s.steering.phase == standingStill && s.steering.hasOtherChanges)
}

// HidesTasks reports whether the readers of a steering loop's group see no effect of the unfinished
// tasks there.
func (s *Step) HidesTasks() bool {
	return s.ShowsWholeRounds() && (!s.IsPausing() || s.steering.pause.isOneChange)
}

// Exposes reports whether readers see the present content of a namespace in spite of its copies. A
// transaction that holds the namespace could otherwise never commit.
func (g *GroupGate) Exposes(name string) bool {
	// Granted means that a transaction has reserved the namespace, and holds it now.
	if first := g.namespaces.Head(name); first != nil && first.Granted() {
		return true
	}
	loop := g.steps.steeredByMember[name]
	return loop != nil && !loop.ShowsWholeRounds()
}

// DescribeGroups completes the moment at which a scan of namespaces begins. It adds the members of
// running loops whose readers see the present content, and the members that a round has removed.
func (g *GroupGate) DescribeGroups(moment *record.ScanMoment) {
	for name := range g.steps.steeredByMember { // sorted below
		if g.Exposes(name) {
			moment.Exposed[name] = true
		}
		if !g.namespaces.GetOrEmpty(name).Exists() { // it stays for readers until its round ends
			moment.Removed = append(moment.Removed, name)
		}
	}
	slices.Sort(moment.Removed)
}
