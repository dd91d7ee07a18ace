package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// Every planned end of a worker begins with a drain: an operator's order, SIGTERM, the stop of its node,
// and the end of its lifetime. From the level plannedEnds on, a draining worker still gets the tasks
// that continue its drafts, and the loop stores after the present round. The next round is an ordinary
// one, so its tasks take the members to other workers. The worker waits for that store like for a
// running attempt (internal/agent/attempts/drain.go).
//
// A drain can be shorter than a round. So a loop also measures its rounds and stores, and stores
// while they still fit into the lifetime of each holder. Suppose that a round takes two seconds and a store
// a minute. The loop then stores after the first round that ends less than 124 seconds before a holder does.
//
// SIGTERM comes without notice, and leaves only the worker's drain timeout. So from the level
// RequestedStores on, a loop stores after each round that would not fit into that time.

// DefaultDrainTimeout is the time that a stopping node waits for stores, and a worker unless it names another.
const DefaultDrainTimeout = 10 * second

// drainingVersion is the mark before the rest of the record of a worker with a DrainTimeout.
const drainingVersion = 120

const (
	// endMargin is the time before the known end of a worker from which it gets no draft, however short the rounds are.
	endMargin = 3 * second
	// earlyEndMargin replaces endMargin for a worker that drops its drafts when it begins to drain.
	earlyEndMargin = 30 * second
	// paceFactor is the factor by which the next round and the store may be slower than the last ones.
	paceFactor = 2
	// paceMemory is the number of measurements after which about a third of an outlier remains.
	paceMemory = 8
	// roundSpread divides the time of a round to give the time by which the next one is often longer.
	roundSpread = 8
	// cheapStore divides the time of a round to give the longest store that may follow each round as a precaution.
	cheapStore = 4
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

// elapsed returns the time since startClock, or 0.
func (p *loopPace) elapsed(now int64) int64 { return now - cmp.Or(p.since, now) }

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
		stated := x.task.Options.Requires.forPlacement().Duration // the store's tasks have it too
		needed += x.timeToStore() + stated
	}
	return w.endsBefore(at.now + needed)
}

// timeToStore returns a cautious estimate of the time for another round and a store.
func (x *stepRecord) timeToStore() int64 {
	return paceFactor * (x.stretch.pace.round + x.stretch.pace.store)
}

// outlastsDrain reports whether a round of the given duration needs a store, because the stop of a
// worker or of the nodes could cut the next one off. Within the worker's timeout, only a cheap store follows.
func (x *stepRecord) outlastsDrain(w *Worker, round int64) bool {
	timeout := cmp.Or(w.DrainTimeout, DefaultDrainTimeout)
	isTight := round+round/roundSpread+x.exit.lastStore > min(timeout, DefaultDrainTimeout)
	isCheap := x.exit.lastStore <= round/cheapStore
	return round > timeout || (isTight && isCheap)
}

// judgeRound asks for a store if a drafted round has taken too long for a drain. The next round stays
// in the log, because the state learns too late of the rounds of a sprint.
func (d *draftHolders) judgeRound(x *stepRecord, took int64, level uint64) {
	h := &x.stretch
	isTooSlow := func(w *Worker) bool { return x.outlastsDrain(w, took) }
	if level >= RequestedStores && d.hasHolder(x, isTooSlow) {
		h.want(bySlowRound)
		h.rest.skip(x.round + 1)
	}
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
// wait for the limits of their queues. The same list has the tasks that pass their queue or full disks.
type draftHolders struct {
	steps      *stepStore
	workers    *workerList
	namespaces *namespaceStore
	tasks      taskTable
	full       *string       // see State.Full
	bound      []*TaskRecord // can have tasks that are no longer bound candidates
}

// of returns the holder of a namespace, or nil.
func (d *draftHolders) of(name string) *Worker {
	if holder := d.workers.holder(d.namespaces.get(name)); holder != nil {
		return holder.Owner.(*Worker)
	}
	return nil
}

// isBound reports whether a task must continue a draft although the placement would not offer it to the holder.
func (d *draftHolders) isBound(t *TaskRecord, level uint64) bool {
	if level < plannedEnds || !d.steps.hasDraft(t) {
		return false
	}
	w := d.of(t.Namespace)
	if w != nil && w.Silent() {
		return w.waitForStretch(d.steps.of(t)) != nil
	}
	return w != nil && (w.Drain || d.passesFullDisks(level) || d.passesQueue(t, level))
}

// takesNextTask reports whether the holder of a draft gets the task that continues it. A holder that is
// set aside for this work gets it too, but only until the next store.
func (d *draftHolders) takesNextTask(t *TaskRecord, at moment) bool {
	w := d.of(t.Namespace)
	switch {
	case w == nil:
		return false
	case w.place.Suits(&t.placing), d.isBound(t, at.level) && w.place.SuitsDespiteDrain(&t.placing):
		return true
	case at.level < RequestedStores, w.Silent(), w.Slots == 0:
		return false
	}
	asked := t.Requirements().forPlacement()
	if !t.placing.Fits(&w.place) || !w.Offer.Covers(asked.Amounts) || w.endsBefore(at.now+asked.Duration) {
		return false
	}
	d.steps.requestStore(d.steps.of(t), at.now)
	return true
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
		farmAllows := s.assignsTasks() || (s.holders.passesFullDisks(s.Level) && !s.pause.on)
		queueAllows := s.placement.IsWithinLimits(&t.placing) || s.holders.passesQueue(t, s.Level)
		if !farmAllows || !queueAllows || s.mustHold(t) {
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
// rounds that a paused queue holds up, because whoever has paused it may resume it only after the drain.
func (s *State) UnstoredDrafts(w *Worker) (count int) {
	if s.Level < plannedEnds {
		return 0
	}
	for _, x := range s.steps.loops {
		if !s.holders.isHeldByPause(x, s.Level) {
			count += s.holders.draftsOn(x, w)
		}
	}
	return count
}

// isPaused reports whether the queue of a loop's parts is paused.
func (d *draftHolders) isPaused(x *stepRecord) bool { return d.isQueuePaused(x.task.Options.queue()) }

func (d *draftHolders) isQueuePaused(name string) bool {
	q := d.workers.placement.Queue(name)
	return q != nil && q.IsPaused()
}

// isHeldByPause reports whether a loop cannot store before somebody resumes its queue.
func (d *draftHolders) isHeldByPause(x *stepRecord, level uint64) bool {
	if !d.isPaused(x) || x.runsNoCode(level) {
		return false
	}
	isQueued := func(name string) bool {
		t := d.namespaces.head(name)
		return t != nil && t.State == Queued
	}
	return level < RequestedStores || slices.ContainsFunc(x.group, isQueued)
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
	case d.isHeldByPause(x, at.level):
		remedy = "the queue was paused, so stop the loop before such a pause"
	case w.Node != "":
		remedy = `a node waits only briefly, so first use "farm node drain"`
	case !w.waitsForStores(at.level):
		remedy = `its release does not wait, so first use "farm worker drain"`
	}
	d.steps.loseStretch(x, fmt.Sprintf("worker %s has stopped before round %d was stored: %s", w.ID, x.round, remedy), at.now)
}
