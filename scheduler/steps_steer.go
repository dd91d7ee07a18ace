package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// Users steer a loop that runs: they set a parameter, scatter new data, or run a step in its group. From
// the level steeredLoops on, such work runs between two rounds. It waits as a latecomer while a round runs,
// and the loop then pauses until all that has waited is done:
//
//	                 other work waits at the end of a round
//	unsteered ──▶ inRound ◀───────────────────────────────▶ pausing
//	                ▲ │       that work and its messages have ended
//	                │ ▼  no task of the round can run
//	           standingStill
//
// A change of the group must be complete before the pause, so that a client which dies changes nothing,
// and stops nothing. A step is complete when all members have their parts. The sets of a group depend
// on a rendezvous, which their client commits after the last of them. Work that a client submits during
// a pause waits for the next one, so the loop gains a round between any two pauses.
//
// A round stands if it has failed, or if its tasks wait in farm.Wait or behind other work. Only other
// work can then let it continue, so the gate is open.
//
//	namespace_shown.go      readers see the group after a whole round
//	steps_steer_pause.go    the pause
//	steps_steer_history.go  the journal records the changes

// steerPhase is a state in the figure above.
type steerPhase uint64

const (
	unsteered steerPhase = iota // the loop has ended or stopped, or its round has begun at a lower level
	inRound
	pausing
	standingStill
)

// steering has the stored facts about other work in the group of a loop. It is zero in the phase unsteered.
type steering struct {
	phase     steerPhase
	hasCopies bool  // members can have records with shownPrefix
	isMixed   bool  // other work has changed a member while the present round stood
	opensAt   int64 // log time from which a round that waits for other namespaces stands still, or 0

	pause   loopPause
	changes []groupChange // that the journal lacks so far

	busyAt int // the position at which findLine begins; no result depends on it
}

func (g *steering) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendBool(wire.AppendUint(b, uint64(g.phase)), g.hasCopies), g.isMixed)
	b = g.pause.append(wire.AppendInt(b, g.opensAt))
	b = wire.AppendUint(b, uint64(len(g.changes)))
	for i := range g.changes {
		b = g.changes[i].append(b)
	}
	return b
}

func readSteering(r *wire.Reader) steering {
	g := steering{phase: steerPhase(r.Uint()), hasCopies: r.Bool(), isMixed: r.Bool(), opensAt: r.Int(), pause: readLoopPause(r)}
	for range r.Count() {
		g.changes = append(g.changes, readGroupChange(r))
	}
	return g
}

// isPausing reports whether a loop waits for other work between two rounds.
func (x *stepRecord) isPausing() bool { return x.steering.phase == pausing }

// isSteerable reports whether a loop runs, and orders other work in its group. x can be nil.
func (x *stepRecord) isSteerable() bool {
	return x != nil && x.steering.phase != unsteered && !(x.steering.phase == standingStill && x.needsRepair())
}

// postponesSteering reports whether other work must wait for further rounds. A loop that catches up repeats
// rounds that its user has seen, and a change there would alter the past.
func (x *stepRecord) postponesSteering() bool { return x.steering.phase == inRound && x.isCatchingUp() }

// showsWholeRounds reports whether the readers of a loop's group see the end of a round. In a round that
// stands, they must see the work with which they try to make it continue.
func (x *stepRecord) showsWholeRounds() bool {
	return x.isSteerable() && !(x.steering.phase == standingStill && x.steering.isMixed)
}

// groupGate decides when other work can enter the groups of loops. Its only record is a part of the loop's.
type groupGate struct {
	steps      *stepStore
	namespaces *namespaceStore
	latecomers *latecomers
	blocked    *blockedTasks
	live       *liveList
}

// addSteered lists the group of a loop that orders other work.
func (l *stepStore) addSteered(x *stepRecord) {
	for _, name := range x.group {
		l.steered[name] = x
	}
}

// steer lets a loop order the other work in its group, if its members show a whole round. A second loop in
// the same namespaces has no such rounds.
func (g *groupGate) steer(x *stepRecord, level uint64) {
	isWhole := x.round == x.done || x.stretch.canBeLost()
	if level < steeredLoops || x.steering.phase != unsteered || !isWhole {
		return
	}
	if !slices.ContainsFunc(x.group, func(name string) bool { return g.steps.steered[name] != nil }) {
		x.steering.phase = inRound
		g.steps.addSteered(x)
	}
}

// release ends the steering of a loop that has ended or stopped, or that is undone or removed.
func (g *groupGate) release(x *stepRecord, at moment) {
	if x.steering.phase == unsteered {
		return
	}
	g.showPresent(x, at)
	x.steering = steering{}
	for _, name := range x.group {
		delete(g.steps.steered, name)
	}
	g.offerTurns(x)
}

// showPresent follows the end of a round or a pause.
func (g *groupGate) showPresent(x *stepRecord, at moment) {
	if x.steering.hasCopies {
		for _, name := range x.group {
			g.namespaces.showPresent(name)
		}
	}
	x.steering.hasCopies, x.steering.isMixed = false, false
	g.steps.journalChanges(x, at.level)
}

// offerTurns lets the latecomers in a group ask for their turn.
func (g *groupGate) offerTurns(x *stepRecord) {
	if len(g.latecomers.byLine) == 0 {
		return
	}
	for _, name := range x.group {
		g.latecomers.markChanged(name)
	}
}

// loopAround returns the loop whose rounds a task must not interrupt, or nil. The tasks of other loops and
// the transactions that change two groups have none, because two loops need never pause at the same time.
func (l *stepStore) loopAround(t *TaskRecord) (loop *stepRecord) {
	if k := t.link(); len(l.steered) == 0 || t.FoldOf != "" || (k != nil && k.inLoop) {
		return nil
	}
	for _, name := range t.orderedLines() {
		switch x := l.steered[name]; {
		case loop == nil:
			loop = x
		case x != nil && x != loop:
			return nil
		}
	}
	return loop
}

// roundBefore returns the loop whose round keeps a task out of its lines, or nil.
func (l *stepStore) roundBefore(t *TaskRecord) *stepRecord {
	x := l.loopAround(t)
	switch {
	case x == nil, x.isPausing() && x.admits(t):
		return nil
	case x.steering.phase != standingStill:
		return x
	case t.isPart() && l.of(t).awaitsParts() && !x.needsRepair(): // the first part could close the gate before the others
		return x
	}
	return nil
}

// awaitsParts reports whether the client of a plain step is still submitting its parts.
func (x *stepRecord) awaitsParts() bool { return x.expected > 0 && !x.sealed }

// mayPass reports whether a task can enter its line ahead of an earlier latecomer. The latecomers at the
// gate of a loop wait for its round or its pause, so the tasks of that round or pause pass them. Only the
// messages of one sender always keep their order.
func (l *stepStore) mayPass(t, earlier *TaskRecord) bool {
	x := l.roundBefore(earlier)
	if x == nil || (x != l.of(t) && x != l.loopAround(t)) {
		return false
	}
	sender := t.sendingNamespace()
	return sender == "" || sender != earlier.sendingNamespace() || earlier.startsLate()
}

// exposes reports whether readers see the present content of a namespace in spite of its copies. A
// transaction that holds the namespace could otherwise never commit.
func (g *groupGate) exposes(name string) bool {
	if first := g.namespaces.head(name); first != nil && first.Granted() {
		return true
	}
	x := g.steps.steered[name]
	return x != nil && !x.showsWholeRounds()
}

// followChange precedes each change of a namespace.
func (g *groupGate) followChange(n *NamespaceRecord, t *TaskRecord, c *Delta, at moment) {
	x := g.steps.steered[n.Name]
	if x == nil {
		return
	}
	if !x.isPausing() || x.steering.pause.isOneChange {
		g.namespaces.keepShown(n, c)
		x.steering.hasCopies = true
	}
	if g.steps.of(t) != x {
		x.steering.isMixed = x.steering.isMixed || x.steering.phase == standingStill
		g.steps.recordChange(x, n.Name, t, c, at.level)
	}
	g.steps.changed(x, x.active)
}

// followRemoval is followChange for a task that is about to remove a namespace.
func (g *groupGate) followRemoval(n *NamespaceRecord, t *TaskRecord, at moment) {
	if g.steps.steered[n.Name] != nil {
		g.followChange(n, t, g.namespaces.removalOf(n), at)
	}
}

// followWake closes the gate of a loop whose blocked task runs again.
func (l *stepStore) followWake(t *TaskRecord, now int64) {
	if x := l.of(t); x != nil && x.steering.phase != unsteered {
		l.changed(x, now)
	}
}

// review follows each advance of a step. isSettled means that no work of the step is left for a later entry.
func (g *groupGate) review(x *stepRecord, isSettled bool, at moment) {
	switch {
	case !x.isLoop():
		standsStill := func(loop *stepRecord) bool { return loop.steering.phase == standingStill }
		if x.lateParts > 0 && !x.awaitsParts() && slices.ContainsFunc(g.steps.loops, standsStill) {
			g.offerTurns(x)
		}
	case x.ending, x.undone, g.steps.open[x.id] != x, x.hasSucceeded(), x.isStopped():
		g.release(x, at)
	case x.steering.phase == unsteered:
		g.steer(x, at.level)
	case x.isPausing():
	case !isSettled:
		g.closeIfRunning(x)
	case x.round == x.done:
		g.showPresent(x, at)
		g.reviewRound(x, at.now)
	default:
		g.steps.journalChanges(x, at.level)
		g.reviewRound(x, at.now)
	}
}

// closeIfRunning closes the gate of a round that has continued. Only a settled loop can tell that its round stands.
func (g *groupGate) closeIfRunning(x *stepRecord) {
	if x.steering.phase != standingStill {
		return
	}
	if g.findLine(x, func(t *TaskRecord) bool { return g.steps.of(t) == x }) {
		x.steering.phase, x.steering.opensAt = inRound, 0
	}
}

// reviewRound opens the gate if a round stands, and closes it otherwise.
//
// A round that waits for a namespace outside its group will probably continue without a change of the
// group. Nobody can be sure of that, so the gate opens after clientPatience.
func (g *groupGate) reviewRound(x *stepRecord, now int64) {
	h := &x.steering
	stands, awaitsOutside := g.judgeRound(x)
	switch {
	case !stands || !awaitsOutside || x.needsRepair():
		h.opensAt = 0
	case h.opensAt == 0:
		h.opensAt = now + clientPatience
	}
	switch opens := stands && h.opensAt <= now; {
	case !opens:
		h.phase = inRound
	case h.phase != standingStill:
		h.phase = standingStill
		g.offerTurns(x)
	}
}

// judgeRound reports whether no task of a loop can run, and whether one of them waits for work outside the group.
func (g *groupGate) judgeRound(x *stepRecord) (stands, awaitsOutside bool) {
	willBegin := x.round == x.done && !x.needsRepair()
	willCreate := willBegin || x.resumeFrom != 0 || (x.lacksParts() && x.refusal == "")
	mayWait := x.admitted == 0 || len(g.blocked.byNamespace)+len(g.latecomers.byLine) > 0
	isOwn := func(t *TaskRecord) bool { return g.steps.of(t) == x }
	if x.stretch.phase != closed || willCreate || !mayWait || g.findLine(x, isOwn) {
		return false, false
	}
	isOutside := func(name string) bool { return !x.has(name) }
	for _, e := range g.live.entries {
		switch t := e.task; {
		case !isOwn(t):
		case t.Blocked():
			awaitsOutside = awaitsOutside || t.isDelayed() || slices.ContainsFunc(t.Namespaces(), isOutside)
		case !t.awaiting:
			return false, false
		default:
			awaitsOutside = awaitsOutside || (!t.isWithheld() && len(t.Awaits()) > 0)
		}
	}
	return true, awaitsOutside
}

// findLine reports whether the line of some member has a selected task. Each event of a loop can ask, so the
// search begins where the last one has succeeded.
func (g *groupGate) findLine(x *stepRecord, selects func(*TaskRecord) bool) bool {
	for i := range x.group {
		position := (x.steering.busyAt + i) % len(x.group)
		if n := g.namespaces.get(x.group[position]); n != nil && slices.ContainsFunc(n.tasks, selects) {
			x.steering.busyAt = position
			return true
		}
	}
	return false
}

// nextReview returns the log time at which a loop must look at the other work in its group, or 0.
func (x *stepRecord) nextReview(now int64) int64 {
	switch {
	case x.isPausing():
		return now + pauseReview
	case x.steering.opensAt > now:
		return x.steering.opensAt
	}
	return 0
}

// replacementAllowed refuses a task that would restore or remove a member of a running loop.
func (l *stepStore) replacementAllowed(c *Submit) Result {
	if c.Kind != Restore && c.Kind != Drop {
		return Result{Code: OK}
	}
	if x := l.steered[c.Namespace]; x.isSteerable() {
		return RefuseReplacement(x.id, c.Namespace)
	}
	return Result{Code: OK}
}

// RefuseReplacement returns the answer to a command that would take a member of a running loop to another time.
func RefuseReplacement(loop, name string) Result {
	return refuse(Conflict, `loop %s runs in namespace %s, which would no longer fit its rounds: `+
		`first stop the loop with "farm task cancel %[1]s", and wait for it with "farm task wait %[1]s"`, loop, name)
}

// Membership describes a namespace in the group of a running loop that orders the other work there.
type Membership struct {
	Loop        string // empty if there is no such loop
	WholeRounds bool   // AfterRounds shows the end of a round
	HidesTasks  bool   // it also shows no effect of the unfinished tasks

	isExposed bool // see groupGate.exposes
}

// Membership returns the role of a namespace in a running loop.
func (s *State) Membership(name string) Membership {
	x := s.steps.steered[name]
	m := Membership{isExposed: s.gate.exposes(name)}
	if x.isSteerable() {
		m.Loop, m.WholeRounds = x.id, x.showsWholeRounds()
		m.HidesTasks = m.WholeRounds && (!x.isPausing() || x.steering.pause.isOneChange)
	}
	return m
}
