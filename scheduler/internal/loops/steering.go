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
// A round stands if it has failed, or if its tasks wait in farm.Wait or behind other work. Only
// other work can then let it continue, so the gate is open.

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
	phase     steerPhase
	hasCopies bool  // members can keep copies of their earlier items for readers
	isMixed   bool  // other work has changed a member while the present round stood
	opensAt   int64 // log time from which a round that waits for other namespaces stands still, or 0

	pause   loopPause
	changes []groupChange // that the loop history lacks so far

	busyAt int // the position at which anyQueueHas begins; no result depends on it
}

// steerPhase tells whether other work can enter the group of a loop now.
type steerPhase uint64

const (
	unsteered steerPhase = iota // the loop has ended or stopped, or its round has begun at a lower level
	inRound
	pausing
	standingStill
)

// NewGroupGate returns the gate for the loops in a store.
func NewGroupGate(steps *Store, namespaces *namespaces.Store, deferred *DeferredTasks, blocked *active.BlockedTasks, live *active.OrderedTasks) GroupGate {
	return GroupGate{steps: steps, namespaces: namespaces, deferred: deferred, blocked: blocked, live: live}
}

// Review follows each advance of a step. isSettled means that no work of the step is left for a
// later entry.
func (g *GroupGate) Review(x *Step, isSettled bool, at record.Moment) {
	switch {
	case !x.IsLoop():
		standsStill := func(loop *Step) bool { return loop.steering.phase == standingStill }
		// A plain step has got all its parts, and some are deferred. They may now enter the group
		// of a loop that stands still.
		if x.lateParts > 0 && !x.awaitsParts() && slices.ContainsFunc(g.steps.loops, standsStill) {
			g.offerTurns(x)
		}
	case x.Ending, x.Undone, g.steps.open[x.ID] != x, x.HasSucceeded(), x.IsStopped():
		g.Release(x, at)
	case x.steering.phase == unsteered:
		g.steer(x, at.Level)
	case x.IsPausing():
	case !isSettled:
		g.closeIfRunning(x)
	case x.Round == x.Done:
		g.showPresent(x, at)
		g.reviewRound(x, at.Now)
	default:
		g.steps.flushChanges(x, at.Level)
		g.reviewRound(x, at.Now)
	}
}

// steer lets a loop order the other work in its group, if its members show a whole round. A second
// loop in the same namespaces has no such rounds.
func (g *GroupGate) steer(x *Step, level uint64) {
	isWhole := x.Round == x.Done || x.StoreInterval.CanBeLost()
	if level < since.SteeredLoops || x.steering.phase != unsteered || !isWhole {
		return
	}
	if !slices.ContainsFunc(x.Group, func(name string) bool { return g.steps.steered[name] != nil }) {
		x.steering.phase = inRound
		g.steps.addSteered(x)
	}
}

// addSteered lists the group of a loop that orders other work.
func (l *Store) addSteered(x *Step) {
	for _, name := range x.Group {
		l.steered[name] = x
	}
}

// closeIfRunning closes the gate of a round that has continued. Only a settled loop can tell that
// its round stands.
func (g *GroupGate) closeIfRunning(x *Step) {
	if x.steering.phase != standingStill {
		return
	}
	if g.anyQueueHas(x, func(t *record.Task) bool { return g.steps.StepOf(t) == x }) {
		x.steering.phase, x.steering.opensAt = inRound, 0
	}
}

// reviewRound opens the gate if a round stands, and closes it otherwise.
//
// A round that waits for a namespace outside its group will probably continue without a change of
// the group. Nobody can be sure of that, so the gate opens after ClientGracePeriod.
func (g *GroupGate) reviewRound(x *Step, now int64) {
	h := &x.steering
	stands, awaitsOutside := g.judgeRound(x)
	switch {
	case !stands || !awaitsOutside || x.NeedsRepair():
		h.opensAt = 0
	case h.opensAt == 0:
		h.opensAt = now + record.ClientGracePeriod
	}
	switch opens := stands && h.opensAt <= now; {
	case !opens:
		h.phase = inRound
	case h.phase != standingStill:
		h.phase = standingStill
		g.offerTurns(x)
	}
}

// judgeRound reports whether no task of a loop can run, and whether one of them waits for work
// outside the group.
func (g *GroupGate) judgeRound(x *Step) (stands, awaitsOutside bool) {
	willBegin := x.Round == x.Done && !x.NeedsRepair()
	willCreate := willBegin || x.ResumeFrom != 0 || (x.LacksParts() && x.Refusal == "")
	mayWait := x.Released == 0 || !g.blocked.IsEmpty() || len(g.deferred.byNamespace) > 0
	isOwn := func(t *record.Task) bool { return g.steps.StepOf(t) == x }
	if x.StoreInterval.Phase != Closed || willCreate || !mayWait || g.anyQueueHas(x, isOwn) {
		return false, false
	}
	isOutside := func(name string) bool { return !x.Has(name) }
	for t := range g.live.All() {
		switch {
		case !isOwn(t):
		case t.Blocked():
			awaitsOutside = awaitsOutside || t.IsDelayed() || slices.ContainsFunc(t.Namespaces(), isOutside)
		// A task is Awaiting while it waits for other tasks or for its step. Any other task can
		// run.
		case !t.Awaiting:
			return false, false
		default:
			awaitsOutside = awaitsOutside || (!t.IsBuffered() && len(t.Awaits()) > 0)
		}
	}
	return true, awaitsOutside
}

// anyQueueHas reports whether the queue of some member has a selected task. Each event of a loop
// can ask, so the search begins where the last one has succeeded.
func (g *GroupGate) anyQueueHas(x *Step, selects func(*record.Task) bool) bool {
	for i := range x.Group {
		position := (x.steering.busyAt + i) % len(x.Group)
		if n := g.namespaces.Get(x.Group[position]); n != nil && slices.ContainsFunc(n.Tasks, selects) {
			x.steering.busyAt = position
			return true
		}
	}
	return false
}

// nextReview returns the log time at which a loop must look at the other work in its group, or 0.
func (x *Step) nextReview(now int64) int64 {
	switch {
	case x.IsPausing():
		return now + pauseReview
	case x.steering.opensAt > now:
		return x.steering.opensAt
	}
	return 0
}

// Release ends the steering of a loop that has ended or stopped, or that is undone or removed.
func (g *GroupGate) Release(x *Step, at record.Moment) {
	if x.steering.phase == unsteered {
		return
	}
	g.showPresent(x, at)
	x.steering = steering{}
	for _, name := range x.Group {
		delete(g.steps.steered, name)
	}
	g.offerTurns(x)
}

// showPresent follows the end of a round or a pause. It drops the copies for readers, who then see
// the present items, and moves the collected changes to the history.
func (g *GroupGate) showPresent(x *Step, at record.Moment) {
	if x.steering.hasCopies {
		for _, name := range x.Group {
			g.namespaces.DropReaderCopies(name)
		}
	}
	x.steering.hasCopies, x.steering.isMixed = false, false
	g.steps.flushChanges(x, at.Level)
}

// offerTurns lets the deferred tasks in a group ask for their turn.
func (g *GroupGate) offerTurns(x *Step) {
	if len(g.deferred.byNamespace) == 0 {
		return
	}
	for _, name := range x.Group {
		g.deferred.MarkChanged(name)
	}
}

// FollowWake closes the gate of a loop whose blocked task runs again.
func (l *Store) FollowWake(t *record.Task, now int64) {
	if x := l.StepOf(t); x != nil && x.steering.phase != unsteered {
		l.Changed(x, now)
	}
}

// roundBefore returns the loop whose round keeps a task out of its namespace queues, or nil.
func (l *Store) roundBefore(t *record.Task) *Step {
	x := l.loopAround(t)
	switch {
	case x == nil, x.IsPausing() && x.admits(t):
		return nil
	case x.steering.phase != standingStill:
		return x
	case t.IsPart() && l.StepOf(t).awaitsParts() && !x.NeedsRepair(): // the first part could close the gate before the others
		return x
	}
	return nil
}

// loopAround returns the loop whose rounds a task must not interrupt, or nil. The tasks of other
// loops and the transactions that change two groups have none, because two loops need never pause
// at the same time.
func (l *Store) loopAround(t *record.Task) (loop *Step) {
	// Fold tasks, which have a FoldOf, do not wait for a round either.
	if k := t.Link(); len(l.steered) == 0 || t.FoldOf != "" || (k != nil && k.InLoop) {
		return nil
	}
	for _, name := range t.OrderedNamespaces() {
		switch x := l.steered[name]; {
		case loop == nil:
			loop = x
		case x != nil && x != loop:
			return nil
		}
	}
	return loop
}

// mayPass reports whether a task can enter its namespace queue ahead of an earlier deferred task.
// The deferred tasks at the gate of a loop wait for its round or its pause, so the tasks of that
// round or pause pass them. Only the messages of one sender always keep their order.
func (l *Store) mayPass(t, earlier *record.Task) bool {
	x := l.roundBefore(earlier)
	if x == nil || (x != l.StepOf(t) && x != l.loopAround(t)) {
		return false
	}
	sender := t.SendingNamespace()
	return sender == "" || sender != earlier.SendingNamespace() || earlier.StartsLate()
}

// ReplacementAllowed refuses a task that would restore or remove a member of a running loop.
func (l *Store) ReplacementAllowed(c *record.Submit) record.Result {
	if c.Kind != record.Restore && c.Kind != record.Drop {
		return record.Result{Code: record.OK}
	}
	if x := l.steered[c.Namespace]; x.IsSteerable() {
		return record.RefuseReplacement(x.ID, c.Namespace)
	}
	return record.Result{Code: record.OK}
}

// FollowChange precedes each change of a namespace. In the group of a steering loop, it copies the
// earlier items for readers if necessary, and records the changes of other work.
func (g *GroupGate) FollowChange(n *record.Namespace, t *record.Task, c *record.Delta, at record.Moment) {
	x := g.steps.steered[n.Name]
	if x == nil {
		return
	}
	if !x.IsPausing() || x.steering.pause.isOneChange {
		g.namespaces.CopyForReaders(n, c)
		x.steering.hasCopies = true
	}
	if g.steps.StepOf(t) != x {
		x.steering.isMixed = x.steering.isMixed || x.steering.phase == standingStill
		g.steps.recordChange(x, n.Name, t, c, at.Level)
	}
	g.steps.Changed(x, x.Active)
}

// FollowRemoval is FollowChange for a task that is about to remove a namespace.
func (g *GroupGate) FollowRemoval(n *record.Namespace, t *record.Task, at record.Moment) {
	if g.steps.steered[n.Name] != nil {
		g.FollowChange(n, t, g.namespaces.RemovalOf(n), at)
	}
}

// SteeringLoop returns the loop that decides when other work runs in a namespace, or nil.
func (l *Store) SteeringLoop(namespace string) *Step { return l.steered[namespace] }

// SteersNothing reports whether it is certain that no loop orders the other work in its group. The
// zero Store does not know the loops, so it reports false.
func (l *Store) SteersNothing() bool { return l.open != nil && len(l.steered) == 0 }

// IsPausing reports whether a loop waits for other work between two rounds.
func (x *Step) IsPausing() bool { return x.steering.phase == pausing }

// IsSteerable reports whether a loop runs, and orders other work in its group. x can be nil.
func (x *Step) IsSteerable() bool {
	return x != nil && x.steering.phase != unsteered && !(x.steering.phase == standingStill && x.NeedsRepair())
}

// postponesSteering reports whether other work must wait for further rounds. A loop that catches up
// repeats rounds that its user has seen, and a change there would alter the past.
func (x *Step) postponesSteering() bool { return x.steering.phase == inRound && x.isCatchingUp() }

// ShowsWholeRounds reports whether the readers of a loop's group see the end of a round. In a round
// that stands, they must see the work with which they try to make it continue.
func (x *Step) ShowsWholeRounds() bool {
	return x.IsSteerable() && !(x.steering.phase == standingStill && x.steering.isMixed)
}

// HidesTasks reports whether the readers of a steering loop's group see no effect of the unfinished
// tasks there.
func (x *Step) HidesTasks() bool {
	return x.ShowsWholeRounds() && (!x.IsPausing() || x.steering.pause.isOneChange)
}

// Exposes reports whether readers see the present content of a namespace in spite of its copies. A
// transaction that holds the namespace could otherwise never commit.
func (g *GroupGate) Exposes(name string) bool {
	// Granted means that a transaction has reserved the namespace, and holds it now.
	if first := g.namespaces.Head(name); first != nil && first.Granted() {
		return true
	}
	x := g.steps.steered[name]
	return x != nil && !x.ShowsWholeRounds()
}

// DescribeGroups adds to the moment of a scan how its readers see the groups of the running loops.
func (g *GroupGate) DescribeGroups(m *record.ScanMoment) {
	for name := range g.steps.steered { // sorted below
		if g.Exposes(name) {
			m.Exposed[name] = true
		}
		if !g.namespaces.GetOrEmpty(name).Exists() { // it stays for readers until its round ends
			m.Removed = append(m.Removed, name)
		}
	}
	slices.Sort(m.Removed)
}
