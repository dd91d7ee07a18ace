package loops

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"farm/scheduler/record"
)

// A pause lasts as long as its work is in the queues of the members, because the next parts would
// wait there anyway. For anything else it waits only SteerGracePeriod after the last event: for the
// messages of a step that have left the group or wait in farm.Wait, and for an outdated set. A set
// is a task that sets a variable. It is outdated if the leader has planned it for an older version
// of its namespace, and must plan it again.

// loopPause describes the work for which a loop waits between two rounds. It is zero without a
// pause.
type loopPause struct {
	upTo        uint64   // Counters.Order at its beginning
	began       int64    // log time
	active      int64    // log time of its last event
	isOneChange bool     // all its work is one change of the group, which readers see only when it is complete
	steps       []string // the plain steps that it awaits, sorted
	outdated    []byte   // by position, the number of sets that the leader plans again; can be nil
}

const (
	// SteerGracePeriod is the time for which a loop waits for a sign of life from a change of its
	// group.
	SteerGracePeriod = record.ReservationLease
	// pauseReview is the time after which a pause looks at its work without an event.
	pauseReview = record.Second
)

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
	// With upTo 0, the pause has not begun, because the loop has only waited for isInforming.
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
	changes      map[string]bool // the IDs from changeOf
	isOfGroup    bool            // one of the changes can have several tasks
	steps        []string
	isIncomplete bool           // the client of a step is still submitting its parts
	abandoned    []*record.Task // the parts of steps whose other parts will not come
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

// changeOf returns a text that all tasks of one change have in common.
func changeOf(t *record.Task) (id string, isOfGroup bool) {
	switch after := t.Timing().After; {
	case t.Link() != nil:
		return t.Link().ID, true
	case t.IsSet() && len(after) > 0:
		// The sets of one group all depend on the same task.
		return after[0], true
	}
	return t.ID, false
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

// admits reports whether a task can run in the present pause of a loop: if it was submitted before
// the pause, is a subtask, belongs to an awaited step, or replaces an outdated set.
func (x *Step) admits(t *record.Task) bool {
	p := &x.steering.pause
	return t.Order <= p.upTo || t.Parent != "" || p.awaitsStepOf(t) || x.replacesOutdated(t)
}

// awaitsStepOf reports whether a task belongs to one of the steps of a pause.
func (p *loopPause) awaitsStepOf(t *record.Task) bool {
	if t.Link() == nil {
		return false
	}
	_, found := slices.BinarySearch(p.steps, t.Link().ID)
	return found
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
		// The count stops at 255.
		*count = min(*count, math.MaxUint8-1) + 1
	}
	p.active = now
	l.Changed(x, now)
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

// The history of a loop has one entry for each change of its group, however many tasks that change
// has:
//
//	before round 41, a set has changed rate in all namespaces
//
// The entry is a part of the output, and the newest such entries are also kept beside the warnings.

// groupChange has the effects of one change so far.
type groupChange struct {
	author    string   // as the text names it
	when      string   // likewise
	variables []string // the first ones, including declarations; one more than namedChanges stands for all others
	members   []byte   // a bit for each position
}

// maxGroupChanges is the number of changes that a loop collects at once, and that it keeps beside
// its warnings.
const maxGroupChanges = 8

// namedChanges is the number of variables that the text of a change names.
const namedChanges = 5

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
		// "d/" begins the key of a declaration, and is as long as VariablePrefix.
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

// flushChanges moves the changes that a loop has collected to its history.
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

// describe returns the text of a change in a group.
func (c *groupChange) describe(group []string) string {
	names := strings.Join(c.variables[:min(len(c.variables), namedChanges)], ", ")
	if len(c.variables) > namedChanges {
		names += " and more"
	}
	var members []string
	for i, mask := range c.members {
		// Each pass takes the lowest bit that is set, and then clears it.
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
