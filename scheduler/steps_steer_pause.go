package scheduler

import (
	"math"
	"slices"

	"farm/internal/base/wire"
)

// A pause lasts as long as its work is in the lines of the members, because the next parts would wait there
// anyway. For anything else it waits only steerPatience after the last event: for the messages of a step
// that have left the group or wait in farm.Wait, and for a set that the leader must plan again.

const (
	// steerPatience is the time for which a loop waits for a sign of life from a change of its group.
	steerPatience = ReservationLease
	// pauseReview is the time after which a pause looks at its work without an event.
	pauseReview = second
)

// loopPause describes the work for which a loop waits between two rounds. It is zero without a pause.
type loopPause struct {
	upTo        uint64   // counters.Order at its beginning
	began       int64    // log time
	active      int64    // log time of its last event
	isOneChange bool     // all its work is one change of the group, which readers see only when it is complete
	steps       []string // the plain steps that it awaits, sorted
	outdated    []byte   // by position, the sets that the leader plans again; can be nil
}

func (p *loopPause) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendInt(wire.AppendInt(wire.AppendUint(b, p.upTo), p.began), p.active), p.isOneChange)
	return wire.AppendBytes(appendStrings(b, p.steps), p.outdated)
}

func readLoopPause(r *wire.Reader) loopPause {
	p := loopPause{upTo: r.Uint(), began: r.Int(), active: r.Int(), isOneChange: r.Bool(), steps: readStrings(r)}
	p.outdated = append(p.outdated, r.Bytes()...)
	return p
}

// awaitsStepOf reports whether a task belongs to one of the steps of a pause.
func (p *loopPause) awaitsStepOf(t *TaskRecord) bool {
	if t.link() == nil {
		return false
	}
	_, found := slices.BinarySearch(p.steps, t.link().id)
	return found
}

// admits reports whether a task can run in the present pause of a loop.
func (x *stepRecord) admits(t *TaskRecord) bool {
	p := &x.steering.pause
	return t.Order <= p.upTo || t.Parent != "" || p.awaitsStepOf(t) || x.replacesOutdated(t)
}

func (t *TaskRecord) isSet() bool { return t.Kind == Patch || t.Kind == PatchChunks }

// replacesOutdated reports whether a task can be the next try of a set. A removal or a new type fits only one
// version of its namespace, so the first try has always come too late if the round has changed that namespace.
func (x *stepRecord) replacesOutdated(t *TaskRecord) bool {
	position, inGroup := x.positions[t.Namespace]
	outdated := x.steering.pause.outdated
	return outdated != nil && inGroup && t.isSet() && outdated[position] != 0
}

// followEnd tells the pausing loops about the end of a task.
func (l *stepStore) followEnd(t *TaskRecord, now int64) {
	if len(l.steered) == 0 || (t.link() != nil && t.link().inLoop) {
		return
	}
	if t.link() != nil {
		for _, x := range l.loops {
			if x.steering.pause.awaitsStepOf(t) {
				x.steering.pause.active = now
				l.changed(x, now)
			}
		}
	}
	x := l.loopAround(t)
	if x == nil || !x.isPausing() || t.Parent != "" || t.Started == 0 {
		return
	}
	p := &x.steering.pause
	isNextTry := x.replacesOutdated(t) && t.Submitted >= p.began
	switch {
	case isNextTry && t.Outdated():
	case isNextTry:
		p.outdated[x.positions[t.Namespace]]--
	case t.isSet() && t.Outdated():
		if p.outdated == nil {
			p.outdated = make([]byte, len(x.group))
		}
		count := &p.outdated[x.positions[t.Namespace]]
		*count = min(*count, math.MaxUint8-1) + 1
	}
	p.active = now
	l.changed(x, now)
}

// betweenRounds follows the end of a round, and each event of a pause. It reports whether the next round can
// begin, and returns the tasks that must be cancelled. order is counters.Order. isInforming means that a
// later entry will release the further tasks that depend on one which has ended.
func (g *groupGate) betweenRounds(x *stepRecord, order uint64, isInforming bool, at moment) (continues bool, abandoned []*TaskRecord) {
	g.steer(x, at.level)
	h := &x.steering
	switch {
	case h.phase == unsteered:
		return true, nil
	case h.phase == pausing && h.pause.upTo != 0:
		if g.hasWork(x, at.now) {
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
	w := g.survey(x, at.now)
	switch {
	case len(w.abandoned) > 0: // the loop looks again when they are gone
		for _, t := range w.abandoned {
			g.steps.abandon(t, x)
		}
		g.steps.changed(x, at.now)
		return false, w.abandoned
	case len(w.changes) == 0 || w.isIncomplete:
		return true, nil
	case isInforming: // some members can still lack their sets
		h.phase = pausing
		return false, nil
	}
	slices.Sort(w.steps)
	h.phase, h.pause = pausing, loopPause{upTo: order, began: at.now, active: at.now, steps: w.steps}
	h.pause.isOneChange = len(w.changes) == 1 && w.isOfGroup
	g.offerTurns(x)
	g.steps.changed(x, at.now)
	return false, nil
}

// waitingWork describes the other work in a group at the end of a round.
type waitingWork struct {
	changes      map[string]bool // see changeOf
	isOfGroup    bool            // one of the changes can have several tasks
	steps        []string
	isIncomplete bool          // the client of a step is still submitting its parts
	abandoned    []*TaskRecord // the parts of steps whose other parts will not come
}

// changeOf returns a text that all tasks of one change have in common.
func changeOf(t *TaskRecord) (id string, isOfGroup bool) {
	switch after := t.timing().After; {
	case t.link() != nil:
		return t.link().id, true
	case t.isSet() && len(after) > 0:
		return after[0], true
	}
	return t.ID, false
}

// survey finds the work that waits at the gate of a loop, and the steps that are under way in its group.
func (g *groupGate) survey(x *stepRecord, now int64) (w waitingWork) {
	lacksParts := map[*stepRecord]bool{}
	addStep := func(y *stepRecord) {
		if _, isKnown := lacksParts[y]; !isKnown {
			lacksParts[y] = slices.ContainsFunc(y.positionsWith(partExpected), func(i int) bool { return x.has(y.group[i]) })
			w.steps = append(w.steps, y.id)
		}
	}
	add := func(t *TaskRecord) {
		if w.changes == nil {
			w.changes = map[string]bool{}
		}
		id, isOfGroup := changeOf(t)
		w.changes[id], w.isOfGroup = true, w.isOfGroup || isOfGroup
		if y := g.steps.of(t); y != nil {
			addStep(y)
		}
	}
	for _, name := range x.group {
		for _, t := range g.latecomers.byLine[name] {
			if g.steps.loopAround(t) != x {
				continue
			}
			add(t)
			switch y := g.steps.of(t); {
			case !t.isPart() || !lacksParts[y]:
			case y.sealed || y.active+steerPatience <= now:
				w.abandoned = append(w.abandoned, t)
			default:
				w.isIncomplete = true
			}
		}
		if n := g.namespaces.get(name); n != nil {
			for _, t := range n.tasks {
				if t.link() != nil && g.steps.loopAround(t) == x {
					add(t)
				}
			}
		}
	}
	return w
}

// abandon prepares the cancellation of a part whose step will never reach all members of a loop. The
// same command runs the part again.
func (l *stepStore) abandon(t *TaskRecord, loop *stepRecord) {
	if t.Cancelling { // a transaction waits for several lines
		return
	}
	l.of(t).interrupted, t.Cancelling = true, true
	t.addRemark("the step has not reached all namespaces of loop %s, so it has run in none of them", loop.id)
}

// hasWork reports whether the pause of a loop must go on.
func (g *groupGate) hasWork(x *stepRecord, now int64) bool {
	p := &x.steering.pause
	// The messages of single tasks do not count, because they can follow each other for ever.
	isAwaited := func(t *TaskRecord) bool { return g.steps.loopAround(t) == x && (t.Parent == "" || p.awaitsStepOf(t)) }
	if g.findLine(x, isAwaited) {
		return true
	}
	if p.active+steerPatience <= now {
		return false
	}
	isLive := func(id string) bool {
		y := g.steps.open[id]
		return y != nil && y.live > 0
	}
	hasLatecomer := func(name string) bool {
		list := g.latecomers.byLine[name]
		return len(list) > 0 && list[0].Order <= p.upTo && g.steps.loopAround(list[0]) == x
	}
	awaitsSet := len(p.outdated) > 0 && slices.Max(p.outdated) > 0
	return awaitsSet || slices.ContainsFunc(p.steps, isLive) || slices.ContainsFunc(x.group, hasLatecomer)
}

// Rendezvous returns the submission of a reservation that holds no namespace. Other tasks can depend on it.
// They all get their turn when its client commits it, and fail if that client is gone.
func Rendezvous(id, namespace string) *Submit {
	var t TaskRecord
	t.addImports(&Access{Reads: []Stamp{{Namespace: namespace}}})
	t.options().Within = ReservationLease
	return &Submit{ID: id, Kind: Commit, Options: t.Options}
}

// FollowRendezvous lets a set wait for the task of Rendezvous.
func (c *Submit) FollowRendezvous(id string) {
	c.Options = &TaskOptions{Timing: Timing{After: []string{id}, AfterWhen: AllSucceeded}}
}

// Rendezvous returns the argument of FollowRendezvous, or "". The task must be one that sets or removes a variable.
func (t *TaskRecord) Rendezvous() string {
	if after := t.timing().After; len(after) > 0 {
		return after[0]
	}
	return ""
}
