package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/wire"
	"farm/internal/work/kinds"
)

// Every planned end of a worker begins with a drain: an operator's order, SIGTERM, the stop of its node,
// and the end of its lifetime. From the level plannedEnds on, a draining worker still gets the tasks
// that continue its drafts, and the loop stores after the present round. The next round is an ordinary
// one, so its tasks take the members to other workers. The worker waits for that store like for a
// running attempt (internal/run/agent/drain.go).
//
// A drain can be shorter than a round. So a loop also measures its rounds and stores, and stores
// while they still fit into the lifetime of each holder. Suppose that a round takes ten minutes and a store
// one. The loop then stores after the first round that ends less than 22 minutes before a holder does.

const (
	// endMargin is the time before the known end of a worker from which it gets no draft, however short the rounds are.
	endMargin = 3 * second
	// earlyEndMargin replaces endMargin for a worker that drops its drafts when it begins to drain.
	earlyEndMargin = 30 * second
	// paceFactor is the factor by which the next round and the store may be slower than the last ones.
	paceFactor = 2
	// paceMemory is the number of measurements after which about a third of an outlier remains.
	paceMemory = 8
)

// loopPace has the durations of a loop's recent rounds and stores. It is zero below the level plannedEnds.
type loopPace struct {
	since        int64 // log time at which the present round or store has begun; 0 if it is not measured
	round, store int64 // see recentPeak
}

func (p *loopPace) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(wire.AppendInt(b, p.since), p.round), p.store)
}

func readLoopPace(r *wire.Reader) loopPace {
	return loopPace{since: r.Int(), round: r.Int(), store: r.Int()}
}

// recentPeak adds a measurement to an estimate that rises at once, and falls slowly.
func recentPeak(estimate, took int64) int64 { return max(took, estimate-estimate/paceMemory) }

// startClock begins to measure a round or a store.
func (h *stretches) startClock(at moment) {
	if at.level >= plannedEnds && h.every != 0 {
		h.pace.since = at.now
	}
}

// stopClock adds the time since startClock to some estimates of the pace.
func (p *loopPace) stopClock(now int64, estimates ...*int64) {
	if p.since == 0 {
		return
	}
	for _, estimate := range estimates {
		*estimate = recentPeak(*estimate, now-p.since)
	}
	p.since = 0
}

// waitsForStores reports whether a worker that stops keeps running the tasks of its drafts.
func (w *Worker) waitsForStores(level uint64) bool {
	return level >= plannedEnds && (w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(plannedEnds)))
}

func (w *Worker) endsBefore(at int64) bool { return w.Offer.Ends != 0 && w.Offer.Ends < at }

// endsTooSoon reports whether a worker may end before a loop has run another round and stored it.
func (x *stepRecord) endsTooSoon(w *Worker, at moment) bool {
	if w.Offer.Ends == 0 {
		return false
	}
	needed := earlyEndMargin
	if w.waitsForStores(at.level) {
		needed = endMargin
	}
	if at.level >= plannedEnds {
		p := &x.stretch.pace
		stated := x.task.Options.Requires.forPlacement().Duration // the store's tasks have it too
		needed += paceFactor*(p.round+p.store) + stated
	}
	return w.endsBefore(at.now + needed)
}

// mayGetEndingWorker reports whether the first round of a stretch could take a member to a worker that ends too soon.
func (x *stepRecord) mayGetEndingWorker(workers []*Worker, at moment) bool {
	isRisky := func(w *Worker) bool { return !w.Drain && x.endsTooSoon(w, at) && w.place.Meets(x.task.Options.Needs) }
	return at.level >= plannedEnds && slices.ContainsFunc(workers, isRisky)
}

// roundUntil returns the log time until which a worker should live that starts a task of a loop, or 0.
func (l *stepStore) roundUntil(t *TaskRecord, now int64) int64 {
	if x := l.of(t); x != nil && x.stretch.pace.round > 0 {
		return now + x.stretch.pace.round
	}
	return 0
}

// draftHolders knows which workers have the drafts of the loops. It has no records.
//
// The placement gives a draining worker nothing, and may have no other worker at all. So the candidates
// that are bound to such a worker are also listed here, and assignBound serves them first. They still
// wait for the limits of their queues.
type draftHolders struct {
	steps      *stepStore
	workers    *workerList
	namespaces *namespaceStore
	tasks      taskTable
	bound      []*TaskRecord // can have tasks that are no longer bound candidates
}

// of returns the holder of a namespace, or nil.
func (d *draftHolders) of(name string) *Worker {
	if holder := d.workers.holder(d.namespaces.get(name)); holder != nil {
		return holder.Owner.(*Worker)
	}
	return nil
}

// isBound reports whether a task must continue a draft on a worker that takes no new tasks.
func (d *draftHolders) isBound(t *TaskRecord, level uint64) bool {
	if level < plannedEnds || !d.steps.hasDraft(t) {
		return false
	}
	w := d.of(t.Namespace)
	if w != nil && w.Silent() {
		return w.waitForStretch(d.steps.of(t)) != nil
	}
	return w != nil && w.Drain
}

// followCandidate lists a candidate if it is bound.
func (d *draftHolders) followCandidate(t *TaskRecord, level uint64) {
	if d.isBound(t, level) {
		d.bound = append(d.bound, t)
	}
}

// takeBound empties the list, and returns the bound candidates in the order that they have after Load.
func (d *draftHolders) takeBound(level uint64) []*TaskRecord {
	if len(d.bound) == 0 && !d.workers.mayBind { // every command asks
		return nil
	}
	list := d.bound
	if d.workers.mayBind {
		list = d.firstTasks()
	}
	d.bound, d.workers.mayBind = nil, false
	list = slices.DeleteFunc(list, func(t *TaskRecord) bool { return !t.placing.IsCandidate() || !d.isBound(t, level) })
	slices.SortFunc(list, func(a, b *TaskRecord) int { return cmp.Compare(a.Order, b.Order) })
	return slices.Compact(list)
}

// firstTasks returns the first task in the line of each member of an open stretch.
func (d *draftHolders) firstTasks() (list []*TaskRecord) {
	for _, x := range d.steps.loops {
		for position := range x.stretch.drafts {
			if t := d.namespaces.head(x.group[position]); t != nil {
				list = append(list, t)
			}
		}
	}
	return list
}

// assignBound assigns the bound candidates that can start. It reports whether it has lost a stretch.
func (s *State) assignBound() (hasLost bool) {
	for _, t := range s.holders.takeBound(s.Level) {
		if !s.assignsTasks() || s.mustHold(t) || !s.placement.IsWithinLimits(&t.placing) {
			s.holders.followCandidate(t, s.Level)
			continue
		}
		s.placement.Dequeue(&t.placing)
		hasLost = !s.placeOnDraft(s.namespaces.get(t.Namespace), t) || hasLost
	}
	return hasLost
}

// draftsOn returns the number of drafts that a loop would lose with a worker. With nil, it counts those whose worker is gone.
func (d *draftHolders) draftsOn(x *stepRecord, w *Worker) (count int) {
	h := &x.stretch
	if !h.canBeLost() {
		return 0
	}
	for position, tasks := range h.drafts {
		if tasks == 0 || d.of(x.group[position]) != w {
			continue
		}
		isReported := h.phase == storing && uint64(position) < h.cursor && d.tasks.byID[x.storeID(position)] == nil
		if !isReported {
			count++
		}
	}
	return count
}

// UnstoredDrafts returns the number of namespaces that a worker must still store before it can end
// without a loss. It is 0 at the feature levels at which a drain is a loss anyway. It leaves out the
// loops in paused queues, because whoever has paused them may resume them only after the drain.
func (s *State) UnstoredDrafts(w *Worker) (count int) {
	if s.Level < plannedEnds {
		return 0
	}
	for _, x := range s.steps.loops {
		if !s.holders.isPaused(x) {
			count += s.holders.draftsOn(x, w)
		}
	}
	return count
}

// isPaused reports whether the queue of a loop's parts is paused.
func (d *draftHolders) isPaused(x *stepRecord) bool {
	q := d.workers.placement.Queue(cmp.Or(x.task.Options.Queue, DefaultQueue))
	return q != nil && q.IsPaused()
}

// draining returns an incarnation of a worker if it drains, and otherwise nil.
func (l *workerList) draining(id string, incarnation uint64) *Worker {
	if w := l.get(id); w != nil && w.Incarnation == incarnation && w.Drain {
		return w
	}
	return nil
}

// followReturn gives up the stretches whose tasks a draining worker returns, because its time
// is over. It would only return them again. A worker that lacks a namespace reports its own cause.
func (d *draftHolders) followReturn(c *Return, at moment) {
	w := d.workers.draining(c.Worker, c.Incarnation)
	if at.level < plannedEnds || w == nil || c.LacksNamespace {
		return
	}
	for _, a := range c.Attempts {
		if t := d.tasks.attemptOn(w, a); t != nil && d.steps.hasDraft(t) {
			d.loseToEarlyEnd(d.steps.of(t), w, at)
		}
	}
}

// followLoss gives up the stretches with a draft on a worker that has announced its end, and is gone.
func (d *draftHolders) followLoss(c *WorkerLost, at moment) {
	w := d.workers.draining(c.Worker, c.Incarnation)
	if at.level < plannedEnds || w == nil || w.order.drained {
		return
	}
	for _, x := range d.steps.loops {
		if d.draftsOn(x, w) > 0 {
			d.loseToEarlyEnd(x, w, at)
		}
	}
}

// loseToEarlyEnd gives up a stretch, and names the way to give the next worker enough time.
func (d *draftHolders) loseToEarlyEnd(x *stepRecord, w *Worker, at moment) {
	remedy := "give it a longer --drain-timeout"
	switch {
	case d.isPaused(x):
		remedy = "the queue was paused, so stop the loop before such a pause"
	case w.Node != "":
		remedy = `a node waits only briefly, so first use "farm node drain"`
	case !w.waitsForStores(at.level):
		remedy = `its release does not wait, so first use "farm worker drain"`
	}
	d.steps.loseStretch(x, fmt.Sprintf("worker %s has stopped before round %d was stored: %s", w.ID, x.round, remedy), at.now)
}
