package loops

import (
	"cmp"
	"fmt"
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Every planned end of a worker begins with a drain: an operator's order, SIGTERM, the stop of its
// node, and the end of its lifetime. From the level PlannedEnds on, a draining worker still gets
// the tasks that continue its working copies, and the loop stores after the present round. The next
// round is an ordinary one, so its tasks take the members to other workers. The worker waits for
// that store like for a running attempt.
//
// A drain can be shorter than a round. So a loop also measures its rounds and stores, and stores
// while they still fit into the lifetime of each home worker. Suppose that a round takes two
// seconds and a store a minute. The loop then stores after the first round that ends less than 124
// seconds before a home worker does.
//
// SIGTERM comes without notice, and leaves only the worker's drain timeout. So from the level
// RequestedStores on, a loop stores after each round that would not fit into that time.

// pace has the durations of a loop's recent rounds and stores. It is zero below the level
// PlannedEnds.
type pace struct {
	Since        int64 // log time at which the present round or store has begun; 0 if it is not measured
	Round, store int64 // estimates that rise at once, and fall slowly
}

const (
	// EndMargin is the time before the known end of a worker from which it gets no working copy,
	// however short the rounds are.
	EndMargin = 3 * record.Second
	// EarlyEndMargin replaces EndMargin for a worker that drops its working copies when it begins
	// to drain.
	EarlyEndMargin = 30 * record.Second
	// paceFactor is the factor by which the next round and the store may be slower than the last
	// ones.
	paceFactor = 2
	// paceMemory is the number of measurements after which about a third of an outlier remains.
	paceMemory = 8
	// The next round is often longer than the last one by 1/roundSpread of its time.
	roundSpread = 8
	// A store may follow each round as a precaution if it takes at most 1/cheapStore of the round's
	// time.
	cheapStore = 4
)

// startClock begins to measure a round or a store.
func (h *storeIntervals) startClock(at record.Moment) {
	if at.Level >= since.PlannedEnds && h.every != 0 {
		h.Pace.Since = at.Now
	}
}

// elapsed returns the time since startClock, or 0.
func (p *pace) elapsed(now int64) int64 { return now - cmp.Or(p.Since, now) }

// stopClock adds the time since startClock to some estimates of the pace.
func (p *pace) stopClock(now int64, estimates ...*int64) {
	if p.Since == 0 {
		return
	}
	for _, estimate := range estimates {
		*estimate = RecentPeak(*estimate, now-p.Since)
	}
	p.Since = 0
}

// RecentPeak adds a measurement to an estimate that rises at once, and falls slowly.
func RecentPeak(estimate, took int64) int64 { return max(took, estimate-estimate/paceMemory) }

// measureStore records the duration of a store that has ended. It must precede stopClock.
func (x *Step) measureStore(at record.Moment) {
	if at.Level >= since.RequestedStores {
		x.exit.lastStore = x.StoreInterval.Pace.elapsed(at.Now)
	}
}

// EndsTooSoon reports whether a worker may end before a loop has run another round and stored it.
func (x *Step) EndsTooSoon(w *record.Worker, at record.Moment) bool {
	// The worker has no limit on its lifetime.
	if w.Offer.Ends == 0 {
		return false
	}
	needed := EarlyEndMargin
	if w.WaitsForStores(at.Level) {
		needed = EndMargin
	}
	if at.Level >= since.PlannedEnds {
		stated := x.Task.Options.Requires.ForPlacement().Duration // the store's tasks have it too
		needed += x.timeToStore() + stated
	}
	return w.EndsBefore(at.Now + needed)
}

// timeToStore returns a cautious estimate of the time for another round and a store.
func (x *Step) timeToStore() int64 {
	return paceFactor * (x.StoreInterval.Pace.Round + x.StoreInterval.Pace.store)
}

// mayGetEndingWorker reports whether the first round of a store interval could take a member to a
// worker that ends too soon.
func (x *Step) mayGetEndingWorker(workers []*record.Worker, at record.Moment) bool {
	isRisky := func(w *record.Worker) bool {
		return !w.Drain && x.EndsTooSoon(w, at) && w.Place.Meets(x.Task.Options.Needs)
	}
	return at.Level >= since.PlannedEnds && slices.ContainsFunc(workers, isRisky)
}

// RoundUntil returns the log time until which a worker should live that starts a task of a loop,
// or 0.
func (l *Store) RoundUntil(t *record.Task, now int64) int64 {
	if x := l.StepOf(t); x != nil && x.StoreInterval.Pace.Round > 0 {
		return now + x.StoreInterval.Pace.Round
	}
	return 0
}

// judgeRound asks for a store if an uncommitted round has taken too long for a drain. The next
// round runs as tasks and not on the fast path, because the state learns too late of the rounds of
// a fast-path run.
func (d *WorkingCopyHomes) judgeRound(x *Step, took int64, level uint64) {
	h := &x.StoreInterval
	isTooSlow := func(w *record.Worker) bool { return x.outlastsDrain(w, took) }
	if level >= since.RequestedStores && d.hasHomeWorker(x, isTooSlow) {
		h.want(bySlowRound)
		h.Backoff.Skip(x.Round + 1)
	}
}

// outlastsDrain reports whether a round of the given duration needs a store, because the stop of a
// worker or of the nodes could cut the next one off. A round beyond the worker's drain timeout
// always needs a store. A round that only comes close to the timeout gets one if stores are cheap.
func (x *Step) outlastsDrain(w *record.Worker, round int64) bool {
	timeout := cmp.Or(w.DrainTimeout, record.DefaultDrainTimeout)
	isTight := round+round/roundSpread+x.exit.lastStore > min(timeout, record.DefaultDrainTimeout)
	isCheap := x.exit.lastStore <= round/cheapStore
	return round > timeout || (isTight && isCheap)
}

// UnstoredOn returns the number of working copies for whose store a draining worker waits.
func (d *WorkingCopyHomes) UnstoredOn(w *record.Worker, level uint64) (count int) {
	if level < since.PlannedEnds {
		return 0
	}
	for _, x := range d.steps.loops {
		if !d.isHeldByPause(x, level) {
			count += d.workingCopiesOn(x, w)
		}
	}
	return count
}

// FollowReturn gives up the store intervals whose tasks a draining worker returns, because its time
// is over. It would only return them again. A worker that lacks a namespace reports its own cause.
func (d *WorkingCopyHomes) FollowReturn(c *record.Return, at record.Moment) {
	w := d.workers.Draining(c.Worker, c.Incarnation)
	if at.Level < since.PlannedEnds || w == nil || c.LacksNamespace {
		return
	}
	for _, a := range c.Attempts {
		if t := d.tasks.AttemptOn(w, a); t != nil && d.steps.HasWorkingCopy(t) {
			d.loseToEarlyEnd(d.steps.StepOf(t), w, at)
		}
	}
}

// FollowLoss gives up the store intervals with a working copy on a worker that has announced its
// end, and is gone.
func (d *WorkingCopyHomes) FollowLoss(c *record.WorkerLost, at record.Moment) {
	w := d.workers.Draining(c.Worker, c.Incarnation)
	if at.Level < since.PlannedEnds || w == nil || w.Order.Drained {
		return
	}
	for _, x := range d.steps.loops {
		if d.workingCopiesOn(x, w) > 0 {
			d.loseToEarlyEnd(x, w, at)
		}
	}
}

// loseToEarlyEnd gives up a store interval, and names the way to give the next worker enough time.
func (d *WorkingCopyHomes) loseToEarlyEnd(x *Step, w *record.Worker, at record.Moment) {
	remedy := "give it a longer --drain-timeout"
	switch {
	case d.isHeldByPause(x, at.Level):
		remedy = "the queue was paused, so stop the loop before such a pause"
	case w.Node != "":
		remedy = `a node waits only briefly, so first use "farm node drain"`
	case !w.WaitsForStores(at.Level):
		remedy = `its release does not wait, so first use "farm worker drain"`
	}
	d.steps.LoseStoreInterval(x, fmt.Sprintf("worker %s has stopped before round %d was stored: %s", w.ID, x.Round, remedy), at.Now)
}

// A draining worker waits for the store of its working copies, and that store needs a
// complete round. A round is stranded if one of its tasks has no worker to run on. The placement
// would notice that only when a further worker joins, so the loop gives such a store interval up by
// itself.

// FollowObstacles follows each accepted command.
func (d *WorkingCopyHomes) FollowObstacles(command record.Command, at record.Moment) {
	switch c := command.(type) {
	case *record.SetQueue, *record.SetFull:
		d.workers.MarkHomesChanged()
	case *record.AdvanceFastPath:
		if x := d.steps.open[c.Loop]; x.StoreInterval.IsIn(OnFastPath) {
			d.judgeRound(x, c.Slowest, at.Level)
		}
	}
	d.dropStranded(command, at)
}

// dropStranded gives up the stranded store intervals for which a worker waits.
func (d *WorkingCopyHomes) dropStranded(c record.Command, at record.Moment) {
	if at.Level < since.PlannedEnds || !d.mayStrand(c) {
		return
	}
	for _, x := range d.steps.loops {
		waits := func(w *record.Worker) bool { return w.Drain && d.workingCopiesOn(x, w) > 0 }
		switch {
		case !x.StoreInterval.CanBeLost() || !slices.ContainsFunc(d.workers.All(), waits):
		case d.lacksWorkerForFirstRound(x): // no complete round is dropped, so this is no loss
			d.steps.AbandonStoreInterval(x, at.Now)
		// With nil, workingCopiesOn counts the working copies whose worker is gone.
		case d.workingCopiesOn(x, nil) > 0:
			d.steps.LoseStoreInterval(x, "a worker with some of its namespaces was lost while another one drained", at.Now)
		}
	}
}

// mayStrand reports whether a command can take a worker from a store interval, or give a draining
// worker a new working copy.
func (d *WorkingCopyHomes) mayStrand(command record.Command) bool {
	switch c := command.(type) {
	case *record.DrainWorker, *record.OrderWorker, *record.WorkerLost, *record.WorkerSilent, *record.WorkerUp, *record.RaiseLevel:
		return true
	case *record.Return:
		return d.workers.Draining(c.Worker, c.Incarnation) != nil
	case *record.Complete:
		// c.WorkingCopy counts the earlier tasks on the working copy, so with 0 this task has begun
		// it.
		return c.StoreInterval != 0 && c.WorkingCopy == 0 && d.workers.Draining(c.Worker, c.Incarnation) != nil
	}
	return false
}

// lacksWorkerForFirstRound reports whether a member has yet to begin its working copy, and no
// worker would take it.
func (d *WorkingCopyHomes) lacksWorkerForFirstRound(x *Step) bool {
	own := x.Task.Options
	takesMembers := func(w *record.Worker) bool {
		return !w.Drain && w.Slots > 0 && w.Place.Meets(own.Needs) && w.Offer.Covers(own.Requires.ForPlacement().Amounts)
	}
	if slices.ContainsFunc(d.workers.All(), takesMembers) {
		return false
	}
	for position, tasks := range x.StoreInterval.workingCopies {
		if tasks > 0 {
			continue
		}
		if t := d.namespaces.Head(x.Group[position]); t == nil || t.State != record.Running {
			return true
		}
	}
	return false
}
