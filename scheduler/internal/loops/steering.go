package loops

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"farm/internal/base/wire"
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
// group depend on a rendezvous, which their client commits after the last of them. Work that a
// client submits during a pause waits for the next one, so the loop gains a round between any two
// pauses.
//
// A round stands if it has failed, or if its tasks wait in farm.Wait or behind other work. Only
// other work can then let it continue, so the gate is open.
//
//	namespaces/holder.go      readers see the group after a whole round
//	steering.go    the pause
//	steering.go  the loop history records the changes

// steerPhase is a state in the figure above.
type steerPhase uint64

const (
	unsteered steerPhase = iota // the loop has ended or stopped, or its round has begun at a lower level
	inRound
	pausing
	standingStill
)

// steering has the stored facts about other work in the group of a loop. It is zero in the phase
// unsteered.
type steering struct {
	phase     steerPhase
	hasCopies bool  // members can have records with ShownPrefix
	isMixed   bool  // other work has changed a member while the present round stood
	opensAt   int64 // log time from which a round that waits for other namespaces stands still, or 0

	pause   loopPause
	changes []groupChange // that the loop history lacks so far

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

// GroupGate decides when other work can enter the groups of loops. Its only record is a part of the
// loop's.
type GroupGate struct {
	steps      *Store
	namespaces *namespaces.Store
	deferred   *DeferredTasks
	blocked    *active.BlockedTasks
	live       *active.OrderedTasks
}

// addSteered lists the group of a loop that orders other work.
func (l *Store) addSteered(x *Step) {
	for _, name := range x.Group {
		l.steered[name] = x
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

// showPresent follows the end of a round or a pause.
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

// loopAround returns the loop whose rounds a task must not interrupt, or nil. The tasks of other
// loops and the transactions that change two groups have none, because two loops need never pause
// at the same time.
func (l *Store) loopAround(t *record.Task) (loop *Step) {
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

// RoundBefore returns the loop whose round keeps a task out of its namespace queues, or nil.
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

// awaitsParts reports whether the client of a plain step is still submitting its parts.
func (x *Step) awaitsParts() bool { return x.expected > 0 && !x.Sealed }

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

// Exposes reports whether readers see the present content of a namespace in spite of its copies. A
// transaction that holds the namespace could otherwise never commit.
func (g *GroupGate) Exposes(name string) bool {
	if first := g.namespaces.Head(name); first != nil && first.Granted() {
		return true
	}
	x := g.steps.steered[name]
	return x != nil && !x.ShowsWholeRounds()
}

// FollowChange precedes each change of a namespace.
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

// FollowRemoval is followChange for a task that is about to remove a namespace.
func (g *GroupGate) FollowRemoval(n *record.Namespace, t *record.Task, at record.Moment) {
	if g.steps.steered[n.Name] != nil {
		g.FollowChange(n, t, g.namespaces.RemovalOf(n), at)
	}
}

// FollowWake closes the gate of a loop whose blocked task runs again.
func (l *Store) FollowWake(t *record.Task, now int64) {
	if x := l.StepOf(t); x != nil && x.steering.phase != unsteered {
		l.Changed(x, now)
	}
}

// Review follows each advance of a step. isSettled means that no work of the step is left for a
// later entry.
func (g *GroupGate) Review(x *Step, isSettled bool, at record.Moment) {
	switch {
	case !x.IsLoop():
		standsStill := func(loop *Step) bool { return loop.steering.phase == standingStill }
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
		case !t.Awaiting:
			return false, false
		default:
			awaitsOutside = awaitsOutside || (!t.IsBuffered() && len(t.Awaits()) > 0)
		}
	}
	return true, awaitsOutside
}

// findLine reports whether the queue of some member has a selected task. Each event of a loop can
// ask, so the search begins where the last one has succeeded.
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

// A pause lasts as long as its work is in the queues of the members, because the next parts would
// wait there anyway. For anything else it waits only SteerGracePeriod after the last event: for the
// messages of a step that have left the group or wait in farm.Wait, and for a set that the leader
// must plan again.

const (
	// SteerGracePeriod is the time for which a loop waits for a sign of life from a change of its
	// group.
	SteerGracePeriod = record.ReservationLease
	// pauseReview is the time after which a pause looks at its work without an event.
	pauseReview = record.Second
)

// loopPause describes the work for which a loop waits between two rounds. It is zero without a
// pause.
type loopPause struct {
	upTo        uint64   // Counters.Order at its beginning
	began       int64    // log time
	active      int64    // log time of its last event
	isOneChange bool     // all its work is one change of the group, which readers see only when it is complete
	steps       []string // the plain steps that it awaits, sorted
	outdated    []byte   // by position, the sets that the leader plans again; can be nil
}

func (p *loopPause) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendInt(wire.AppendInt(wire.AppendUint(b, p.upTo), p.began), p.active), p.isOneChange)
	return wire.AppendBytes(record.AppendStrings(b, p.steps), p.outdated)
}

func readLoopPause(r *wire.Reader) loopPause {
	p := loopPause{upTo: r.Uint(), began: r.Int(), active: r.Int(), isOneChange: r.Bool(), steps: record.ReadStrings(r)}
	p.outdated = append(p.outdated, r.Bytes()...)
	return p
}

// awaitsStepOf reports whether a task belongs to one of the steps of a pause.
func (p *loopPause) awaitsStepOf(t *record.Task) bool {
	if t.Link() == nil {
		return false
	}
	_, found := slices.BinarySearch(p.steps, t.Link().ID)
	return found
}

// admits reports whether a task can run in the present pause of a loop.
func (x *Step) admits(t *record.Task) bool {
	p := &x.steering.pause
	return t.Order <= p.upTo || t.Parent != "" || p.awaitsStepOf(t) || x.replacesOutdated(t)
}

// replacesOutdated reports whether a task can be the next try of a set. A removal or a new type
// fits only one version of its namespace, so the first try has always come too late if the round
// has changed that namespace.
func (x *Step) replacesOutdated(t *record.Task) bool {
	position, inGroup := x.Positions[t.Namespace]
	outdated := x.steering.pause.outdated
	return outdated != nil && inGroup && t.IsSet() && outdated[position] != 0
}

// FollowEnd tells the pausing loops about the end of a task.
func (l *Store) FollowEnd(t *record.Task, now int64) {
	if len(l.steered) == 0 || (t.Link() != nil && t.Link().InLoop) {
		return
	}
	if t.Link() != nil {
		for _, x := range l.loops {
			if x.steering.pause.awaitsStepOf(t) {
				x.steering.pause.active = now
				l.Changed(x, now)
			}
		}
	}
	x := l.loopAround(t)
	if x == nil || !x.IsPausing() || t.Parent != "" || t.Started == 0 {
		return
	}
	p := &x.steering.pause
	isNextTry := x.replacesOutdated(t) && t.Submitted >= p.began
	switch {
	case isNextTry && t.Outdated():
	case isNextTry:
		p.outdated[x.Positions[t.Namespace]]--
	case t.IsSet() && t.Outdated():
		if p.outdated == nil {
			p.outdated = make([]byte, len(x.Group))
		}
		count := &p.outdated[x.Positions[t.Namespace]]
		*count = min(*count, math.MaxUint8-1) + 1
	}
	p.active = now
	l.Changed(x, now)
}

// BetweenRounds follows the end of a round, and each event of a pause. It reports whether the next
// round can begin, and returns the tasks that must be cancelled. order is Counters.Order.
// isInforming means that a later entry will release the further tasks that depend on one which has
// ended.
func (g *GroupGate) BetweenRounds(x *Step, order uint64, isInforming bool, at record.Moment) (continues bool, abandoned []*record.Task) {
	g.steer(x, at.Level)
	h := &x.steering
	switch {
	case h.phase == unsteered:
		return true, nil
	case h.phase == pausing && h.pause.upTo != 0:
		if g.hasWork(x, at.Now) {
			return false, nil
		}
		g.showPresent(x, at)
		h.phase, h.pause = inRound, loopPause{}
		return true, nil
	}
	g.showPresent(x, at)
	h.phase, h.opensAt = inRound, 0
	if x.postponesSteering() {
		return true, nil
	}
	w := g.survey(x, at.Now)
	switch {
	case len(w.abandoned) > 0: // the loop looks again when they are gone
		for _, t := range w.abandoned {
			g.steps.abandon(t, x)
		}
		g.steps.Changed(x, at.Now)
		return false, w.abandoned
	case len(w.changes) == 0 || w.isIncomplete:
		return true, nil
	case isInforming: // some members can still lack their sets
		h.phase = pausing
		return false, nil
	}
	slices.Sort(w.steps)
	h.phase, h.pause = pausing, loopPause{upTo: order, began: at.Now, active: at.Now, steps: w.steps}
	h.pause.isOneChange = len(w.changes) == 1 && w.isOfGroup
	g.offerTurns(x)
	g.steps.Changed(x, at.Now)
	return false, nil
}

// waitingWork describes the other work in a group at the end of a round.
type waitingWork struct {
	changes      map[string]bool // see changeOf
	isOfGroup    bool            // one of the changes can have several tasks
	steps        []string
	isIncomplete bool           // the client of a step is still submitting its parts
	abandoned    []*record.Task // the parts of steps whose other parts will not come
}

// changeOf returns a text that all tasks of one change have in common.
func changeOf(t *record.Task) (id string, isOfGroup bool) {
	switch after := t.Timing().After; {
	case t.Link() != nil:
		return t.Link().ID, true
	case t.IsSet() && len(after) > 0:
		return after[0], true
	}
	return t.ID, false
}

// survey finds the work that waits at the gate of a loop, and the steps that are under way in its
// group.
func (g *GroupGate) survey(x *Step, now int64) (w waitingWork) {
	lacksParts := map[*Step]bool{}
	addStep := func(y *Step) {
		if _, isKnown := lacksParts[y]; !isKnown {
			lacksParts[y] = slices.ContainsFunc(y.PositionsWith(partExpected), func(i int) bool { return x.Has(y.Group[i]) })
			w.steps = append(w.steps, y.ID)
		}
	}
	add := func(t *record.Task) {
		if w.changes == nil {
			w.changes = map[string]bool{}
		}
		id, isOfGroup := changeOf(t)
		w.changes[id], w.isOfGroup = true, w.isOfGroup || isOfGroup
		if y := g.steps.StepOf(t); y != nil {
			addStep(y)
		}
	}
	for _, name := range x.Group {
		for _, t := range g.deferred.byNamespace[name] {
			if g.steps.loopAround(t) != x {
				continue
			}
			add(t)
			switch y := g.steps.StepOf(t); {
			case !t.IsPart() || !lacksParts[y]:
			case y.Sealed || y.Active+SteerGracePeriod <= now:
				w.abandoned = append(w.abandoned, t)
			default:
				w.isIncomplete = true
			}
		}
		if n := g.namespaces.Get(name); n != nil {
			for _, t := range n.Tasks {
				if t.Link() != nil && g.steps.loopAround(t) == x {
					add(t)
				}
			}
		}
	}
	return w
}

// abandon prepares the cancellation of a part whose step will never reach all members of a loop.
// The same command runs the part again.
func (l *Store) abandon(t *record.Task, loop *Step) {
	if t.Cancelling { // a transaction waits for several namespace queues
		return
	}
	l.StepOf(t).Interrupted, t.Cancelling = true, true
	t.AddRemark("the step has not reached all namespaces of loop %s, so it has run in none of them", loop.ID)
}

// hasWork reports whether the pause of a loop must go on.
func (g *GroupGate) hasWork(x *Step, now int64) bool {
	p := &x.steering.pause
	// The messages of single tasks do not count, because they can follow each other for ever.
	isAwaited := func(t *record.Task) bool { return g.steps.loopAround(t) == x && (t.Parent == "" || p.awaitsStepOf(t)) }
	if g.anyQueueHas(x, isAwaited) {
		return true
	}
	if p.active+SteerGracePeriod <= now {
		return false
	}
	isLive := func(id string) bool {
		y := g.steps.open[id]
		return y != nil && y.Live > 0
	}
	hasDeferredTask := func(name string) bool {
		list := g.deferred.byNamespace[name]
		return len(list) > 0 && list[0].Order <= p.upTo && g.steps.loopAround(list[0]) == x
	}
	awaitsSet := len(p.outdated) > 0 && slices.Max(p.outdated) > 0
	return awaitsSet || slices.ContainsFunc(p.steps, isLive) || slices.ContainsFunc(x.Group, hasDeferredTask)
}

// The history of a loop has one line for each change of its group, however many tasks that change
// has:
//
//	before round 41, a set has changed rate in all namespaces
//
// The line is a part of the output, and the newest lines are also kept beside the warnings.

// maxGroupChanges is the number of changes that a loop collects at once, and that it keeps beside
// its warnings.
const maxGroupChanges = 8

// namedChanges is the number of variables that the line of a change names.
const namedChanges = 5

// groupChange has the effects of one change so far.
type groupChange struct {
	author    string   // as the text names it
	when      string   // likewise
	variables []string // the first ones, including declarations; one more than namedChanges stands for all others
	members   []byte   // a bit for each position
}

func (c *groupChange) append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(b, c.author), c.when)
	return wire.AppendBytes(record.AppendStrings(b, c.variables), c.members)
}

func readGroupChange(r *wire.Reader) groupChange {
	return groupChange{author: r.String(), when: r.String(), variables: record.ReadStrings(r), members: slices.Clone(r.Bytes())}
}

// authorOf returns the words for the work to which a task belongs. It returns "" for timers and for
// the messages of single tasks, which can come in every round.
func authorOf(t *record.Task) string {
	switch k := t.Link(); {
	case k != nil && k.InLoop:
		return ""
	case k != nil:
		return "step " + k.ID
	case t.Parent != "":
		return ""
	case t.IsSet():
		return "a set"
	}
	return "task " + t.ID
}

// NamesIn returns the variables and declarations that a delta changes.
func NamesIn(c *record.Delta) (names []string) {
	add := func(key string) {
		if strings.HasPrefix(key, record.VariablePrefix) || strings.HasPrefix(key, "d/") {
			names = append(names, key[len(record.VariablePrefix):])
		}
	}
	for i := range c.Put {
		add(c.Put[i].Key)
	}
	for _, key := range c.Delete {
		add(key)
	}
	return names
}

// recordChange adds the delta of other work in a member to the changes of a loop.
func (l *Store) recordChange(x *Step, member string, t *record.Task, c *record.Delta, level uint64) {
	author, names := authorOf(t), NamesIn(c)
	if author == "" || len(names) == 0 {
		return
	}
	h := &x.steering
	at := slices.IndexFunc(h.changes, func(earlier groupChange) bool {
		return earlier.author == author && (!t.IsSet() || earlier.variables[0] == names[0])
	})
	if at < 0 {
		if len(h.changes) == maxGroupChanges {
			l.flushChanges(x, level)
		}
		when := fmt.Sprint("before round ", x.Done+1)
		if x.Round > x.Done && x.Created > 0 {
			when = fmt.Sprint("during round ", x.Round)
		}
		at = len(h.changes)
		h.changes = append(h.changes, groupChange{author: author, when: when, members: make([]byte, (len(x.Group)+7)/8)})
	}
	change, position := &h.changes[at], x.Positions[member]
	change.members[position/8] |= 1 << (position % 8)
	for _, name := range names {
		if len(change.variables) <= namedChanges && !slices.Contains(change.variables, name) {
			change.variables = append(change.variables, name)
		}
	}
}

// describe returns the line of a change in a group.
func (c *groupChange) describe(group []string) string {
	names := strings.Join(c.variables[:min(len(c.variables), namedChanges)], ", ")
	if len(c.variables) > namedChanges {
		names += " and more"
	}
	var members []string
	for i, mask := range c.members {
		for ; mask != 0; mask &= mask - 1 {
			members = append(members, group[8*i+bits.TrailingZeros8(mask)])
		}
	}
	place := record.SomeOf(members, " and ")
	if len(members) == len(group) && len(group) > 1 {
		place = "all namespaces"
	}
	return fmt.Sprintf("%s, %s has changed %s in %s", c.when, c.author, names, place)
}

// loopHistoryChanges moves the changes that a loop has collected to its history.
func (l *Store) flushChanges(x *Step, level uint64) {
	changes := x.steering.changes
	x.steering.changes = nil
	if len(changes) == 0 || l.open[x.ID] != x {
		return
	}
	j := l.Histories.Ensure(x, level)
	kept := j.Warnings()
	for i := range changes {
		e := record.LoopHistoryEntry{Round: x.Done, Kind: record.EntryChanged, Text: changes[i].describe(x.Group)}
		j.addEntry(e)
		if CountKind(kept, record.EntryChanged) == maxGroupChanges {
			oldest := slices.IndexFunc(kept, func(e record.LoopHistoryEntry) bool { return e.Kind == record.EntryChanged })
			kept = slices.Delete(kept, oldest, oldest+1)
		}
		kept = append(kept, e)
	}
	j.setWarnings(kept)
	j.Save()
}
