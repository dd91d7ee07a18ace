package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// A stop waits for the end of the round, and some rounds never end: a part hangs, two namespaces answer
// each other for ever, or no worker has the label that the parts need. From the level CutRounds on, the
// loop gives such a round up. It does so by itself if the round lacks a worker, and otherwise for CutRound.
//
// Suppose that round 8 cannot end. In a stretch, the loop drops that round, catches up to round 7, and
// is then stopped. So is a loop whose ordinary round 8 has not started. Otherwise some namespaces may
// already show round 8. The loop then cancels the tasks of that round, also those that arise meanwhile,
// and has failed. A client could not do that, because a message has ended long before its ID arrives.

// cutGrace is the time in which a round can still end by itself after CutRound. So a double click
// on "Stop" does not cancel a short round.
const cutGrace = second

// cut is the order to give up a round. It is zero while there is none.
type cut struct {
	round uint64 // as far as the state has known it; a sprint can be ahead
	at    int64  // log time from which the order applies
}

func (c *cut) append(b []byte) []byte { return wire.AppendInt(wire.AppendUint(b, c.round), c.at) }

func readCut(r *wire.Reader) cut { return cut{round: r.Uint(), at: r.Int()} }

func (c *cut) isOrdered() bool { return c.round != 0 }

// orderCut lets a loop give up its present round at a log time, unless it will do that sooner.
func (x *stepRecord) orderCut(at int64) {
	if x.isInRound() && (!x.cut.isOrdered() || at < x.cut.at) {
		x.cut = cut{round: x.round, at: at}
	}
}

// stop lets a loop begin no new round. It still catches up, because those rounds had finished.
func (x *stepRecord) stop() {
	x.stopping = true
	if x.created == 0 && x.round > x.done && x.stretch.phase == closed { // the round still waits for its first part
		x.round, x.refusal, x.refused = x.done, "", false
	}
}

// isInRound reports whether a loop has begun a round that it has neither completed nor dropped.
func (x *stepRecord) isInRound() bool {
	isDropping := x.stretch.phase == lost || x.stretch.phase == discarding
	return x.round > x.done && !isDropping && !x.ending && !x.undone
}

// hasUnstoredRounds reports whether only the drafts of a loop have some of its complete rounds.
func (x *stepRecord) hasUnstoredRounds() bool {
	return x.stretch.phase == storing || (x.stretch.phase == drafting && x.round > x.done+1)
}

// cutAllowed refuses to cut a round if the loop could not store the rounds before it.
func (d *draftHolders) cutAllowed(x *stepRecord) Result {
	if x.hasUnstoredRounds() && d.isPaused(x) {
		const text = `loop %s stops when it has stored its rounds, but its queue is paused: continue with "farm queue resume %s"`
		return refuse(Conflict, text, x.id, x.task.Options.queue())
	}
	return Result{Code: OK}
}

// roundCutter ends the rounds that a stopping loop cannot complete. It has no records.
type roundCutter struct {
	*draftHolders
	live        *liveList
	checkpoints *checkpointList
	counters    *counters
}

// followStop gives up the round of a loop that has just been stopped, if that round lacks a worker.
// Messages of other tokens need CutRound, whose token must apply to them.
func (r *roundCutter) followStop(x *stepRecord, at moment) {
	if !r.lacksWorker(x, at) || r.dropIfHarmless(x, at) {
		return
	}
	if x.stretch.phase == closed && !x.shared {
		x.orderCut(at.now)
	}
}

// followCommand lets the stopping loops notice that they have lost their last worker. It leaves a round
// alone that is half done, because the workers may only restart.
func (r *roundCutter) followCommand(c Command, at moment) {
	switch c.(type) {
	case *WorkerLost, *WorkerUp:
		for _, x := range r.steps.loops {
			if x.stopping && r.lacksWorker(x, at) {
				r.dropIfHarmless(x, at)
			}
		}
	}
}

func (r *roundCutter) tasksOf(x *stepRecord) []*TaskRecord {
	return r.live.where(func(t *TaskRecord) bool { return r.steps.of(t) == x })
}

// lacksWorker reports whether no task of a round runs, and one of them waits for a worker that the farm lacks.
func (r *roundCutter) lacksWorker(x *stepRecord, at moment) bool {
	if at.level < CutRounds || !x.isInRound() {
		return false
	}
	isUnserved := func(t *TaskRecord) bool {
		return t.placing.Joined() && !t.placing.Served() && !r.isBound(t, at.level)
	}
	isRunning := func(t *TaskRecord) bool { return t.State == Running }
	list := r.tasksOf(x)
	return slices.ContainsFunc(list, isUnserved) && !slices.ContainsFunc(list, isRunning)
}

// dropIfHarmless returns a loop to its stored round if that loses no complete round, and leaves nothing
// of the present one. It reports whether it has done that.
func (r *roundCutter) dropIfHarmless(x *stepRecord, at moment) bool {
	h := &x.stretch
	switch {
	case r.draftsOn(x, nil) > 0:
		r.steps.loseStretch(x, "a worker with some of its namespaces was lost", at.now)
	case h.phase == drafting && !x.hasUnstoredRounds():
		r.steps.abandonStretch(x, at.now)
	case h.phase == closed && r.isUntouched(x):
		r.counters.Order++
		h.number = r.counters.Order // the round goes like a stretch without drafts, so its parts get new IDs
		h.enter(discarding)
		r.steps.changed(x, at.now)
	default:
		return false
	}
	h.catchUp.last = min(h.catchUp.last, x.done)
	return true
}

// isUntouched reports whether all parts of an ordinary round still wait, and none has saved its progress.
func (r *roundCutter) isUntouched(x *stepRecord) bool {
	hasBegun := func(t *TaskRecord) bool { return t.State == Running || r.checkpoints.has(t.ID) }
	return uint64(x.parts) == x.created && !slices.ContainsFunc(r.tasksOf(x), hasBegun)
}

// advanceCut continues the cut of a round. It reports whether the caller must cancel the tasks for which
// isCutOff is true.
//
// The cut waits for a store, which only keeps finished work. It also waits for a sprint, whose present round
// the state does not know. The leader ends a sprint soon after a stop.
func (r *roundCutter) advanceCut(x *stepRecord, at moment) (mustCancel bool) {
	switch h := &x.stretch; {
	case !x.cut.isOrdered():
		return false
	case r.isCutOver(x):
	case x.cut.at > at.now, h.phase == storing, h.phase == committing, h.isIn(sprinting):
		return false
	case r.dropIfHarmless(x, at):
	case h.phase == drafting:
		h.catchUp.last, h.catchUp.setbacks = x.round-1, 0
		r.steps.abandonStretch(x, at.now)
	default:
		return true
	}
	x.cut = cut{}
	r.steps.touch(x)
	return false
}

// isCutOver reports whether the round of a cut has ended or failed, or whether its user has continued the loop.
func (r *roundCutter) isCutOver(x *stepRecord) bool {
	isLaterRound := x.isCatchingUp() && x.round != x.cut.round
	if !x.stopping || !x.isInRound() || isLaterRound {
		return true
	}
	mayCreateParts := x.lacksParts() && !x.refused
	mayRun := func(t *TaskRecord) bool { return !t.isWithheld() }
	return x.needsRepair() && !mayCreateParts && !slices.ContainsFunc(r.tasksOf(x), mayRun)
}

// isCutOff reports whether the cut of its round must cancel a live task. The withheld messages
// wait for the repair, as after any failure.
func (t *TaskRecord) isCutOff() bool { return !t.isWithheld() && !t.Cancelling }
