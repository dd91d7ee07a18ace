package loops

import (
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A stop waits for the end of the round, and some rounds never end: a part hangs, two namespaces
// answer each other for ever, or no worker has the label that the parts need. From the level
// CutRounds on, the loop gives such a round up. It does so by itself if the round lacks a worker,
// and otherwise when a client orders it with CutRound.
//
// Suppose that round 8 cannot end. In a store interval, the loop drops that round, catches up to
// round 7, and is then stopped. A loop whose ordinary round 8 has not started stops at round 7 too.
// Otherwise some namespaces may already show round 8. The loop then cancels the tasks of that
// round, also those that arise meanwhile, and has failed. A client could not do that, because a
// message has ended long before its ID arrives.

// cut is the order to give up a round. It is zero while there is none.
type cut struct {
	round uint64 // as far as the state has known it; a fast-path run can be ahead
	at    int64  // log time from which the order applies
}

func (c *cut) isOrdered() bool { return c.round != 0 }

// Stop lets a loop begin no new round. It still catches up, because those rounds had finished.
func (x *Step) Stop() {
	x.Stopping = true
	if x.Created == 0 && x.Round > x.Done && x.StoreInterval.Phase == Closed { // the round still waits for its first part
		x.Round, x.Refusal, x.Refused = x.Done, "", false
	}
}

// OrderCut lets a loop give up its present round at a log time, unless it will do that sooner.
func (x *Step) OrderCut(at int64) {
	if x.isInRound() && (!x.cut.isOrdered() || at < x.cut.at) {
		x.cut = cut{round: x.Round, at: at}
	}
}

// isInRound reports whether a loop has begun a round that it has neither completed nor dropped.
func (x *Step) isInRound() bool {
	isDropping := x.StoreInterval.Phase == Lost || x.StoreInterval.Phase == Discarding
	return x.Round > x.Done && !isDropping && !x.Ending && !x.Undone
}

// hasUnstoredRounds reports whether only the working copies of a loop have some of its complete
// rounds.
func (x *Step) hasUnstoredRounds() bool {
	return x.StoreInterval.Phase == Storing || (x.StoreInterval.Phase == Computing && x.Round > x.Done+1)
}

// CutAllowed refuses to cut a round if the loop could not store the rounds before it.
func (d *WorkingCopyHomes) CutAllowed(x *Step) record.Result {
	if x.hasUnstoredRounds() && d.isPaused(x) {
		const text = `loop %s stops when it has stored its rounds, but its queue is paused: continue with "farm queue resume %s"`
		return record.Refuse(record.Conflict, text, x.ID, x.Task.Options.QueueName())
	}
	return record.Result{Code: record.OK}
}

// RoundCutter ends the rounds that a stopping loop cannot complete. It has no records.
type RoundCutter struct {
	*WorkingCopyHomes
	live        *active.OrderedTasks
	checkpoints *blobs.Checkpoints
	counters    *record.Counters
}

// NewRoundCutter returns the cutter for the loops that homes knows.
func NewRoundCutter(homes *WorkingCopyHomes, live *active.OrderedTasks, checkpoints *blobs.Checkpoints, counters *record.Counters) RoundCutter {
	return RoundCutter{WorkingCopyHomes: homes, live: live, checkpoints: checkpoints, counters: counters}
}

// FollowStop gives up the round of a loop that has just been stopped, if that round lacks a worker.
// A Shared loop has messages of other tokens. Only CutRound cancels these, because its token must
// apply to them.
func (r *RoundCutter) FollowStop(x *Step, at record.Moment) {
	if !r.lacksWorker(x, at) || r.dropIfHarmless(x, at) {
		return
	}
	if x.StoreInterval.Phase == Closed && !x.Shared {
		x.OrderCut(at.Now)
	}
}

// FollowCommand lets the stopping loops notice that they have lost their last worker. It leaves a
// round alone that is half done, because the workers may only restart.
func (r *RoundCutter) FollowCommand(c record.Command, at record.Moment) {
	switch c.(type) {
	case *record.WorkerLost, *record.WorkerUp:
		for _, x := range r.steps.loops {
			if x.Stopping && r.lacksWorker(x, at) {
				r.dropIfHarmless(x, at)
			}
		}
	}
}

// AdvanceCut continues the cut of a round. It reports whether the caller must cancel the tasks for
// which IsCutOff is true.
//
// The cut waits for a store, which only keeps finished work. It also waits for a fast-path run,
// whose present round the state does not know. The leader ends a fast-path run soon after a stop.
func (r *RoundCutter) AdvanceCut(x *Step, at record.Moment) (mustCancel bool) {
	switch h := &x.StoreInterval; {
	case !x.cut.isOrdered():
		return false
	case r.isCutOver(x):
	case x.cut.at > at.Now, h.Phase == Storing, h.Phase == Committing, h.IsIn(OnFastPath):
		return false
	case r.dropIfHarmless(x, at):
	case h.Phase == Computing:
		h.catchUp.last, h.catchUp.failedAttempts = x.Round-1, 0
		r.steps.AbandonStoreInterval(x, at.Now)
	default:
		return true
	}
	x.cut = cut{}
	r.steps.Touch(x)
	return false
}

// isCutOver reports whether the round of a cut has ended or failed, or whether its user has
// continued the loop.
func (r *RoundCutter) isCutOver(x *Step) bool {
	isLaterRound := x.isCatchingUp() && x.Round != x.cut.round
	if !x.Stopping || !x.isInRound() || isLaterRound {
		return true
	}
	mayCreateParts := x.LacksParts() && !x.Refused
	mayRun := func(t *record.Task) bool { return !t.IsBuffered() }
	return x.NeedsRepair() && !mayCreateParts && !slices.ContainsFunc(r.tasksOf(x), mayRun)
}

// lacksWorker reports whether no task of a round runs, and one of them waits for a worker that the
// farm lacks.
func (r *RoundCutter) lacksWorker(x *Step, at record.Moment) bool {
	if at.Level < since.CutRounds || !x.isInRound() {
		return false
	}
	isUnserved := func(t *record.Task) bool {
		// Served means that the placement knows a worker that could run the task. A bound task goes
		// to the worker with its working copy even so.
		return t.Placing.Joined() && !t.Placing.Served() && !r.isBound(t, at.Level)
	}
	isRunning := func(t *record.Task) bool { return t.State == record.Running }
	list := r.tasksOf(x)
	return slices.ContainsFunc(list, isUnserved) && !slices.ContainsFunc(list, isRunning)
}

// dropIfHarmless returns a loop to its stored round if that loses no complete round, and leaves
// nothing of the present one. It reports whether it has done that.
func (r *RoundCutter) dropIfHarmless(x *Step, at record.Moment) bool {
	h := &x.StoreInterval
	switch {
	// With nil, workingCopiesOn counts the working copies whose worker is gone.
	case r.workingCopiesOn(x, nil) > 0:
		r.steps.LoseStoreInterval(x, "a worker with some of its namespaces was lost", at.Now)
	case h.Phase == Computing && !x.hasUnstoredRounds():
		r.steps.AbandonStoreInterval(x, at.Now)
	case h.Phase == Closed && r.isUntouched(x):
		r.counters.Order++
		h.Number = r.counters.Order // the round goes like a store interval without working copies, so its parts get new IDs
		h.Enter(Discarding)
		r.steps.Changed(x, at.Now)
	default:
		return false
	}
	h.catchUp.last = min(h.catchUp.last, x.Done)
	return true
}

// isUntouched reports whether all parts of an ordinary round still wait, and none has saved its
// progress.
func (r *RoundCutter) isUntouched(x *Step) bool {
	hasBegun := func(t *record.Task) bool { return t.State == record.Running || r.checkpoints.Has(t.ID) }
	return uint64(x.Parts) == x.Created && !slices.ContainsFunc(r.tasksOf(x), hasBegun)
}

func (r *RoundCutter) tasksOf(x *Step) []*record.Task {
	return r.live.Where(func(t *record.Task) bool { return r.steps.StepOf(t) == x })
}
