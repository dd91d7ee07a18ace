package loops

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func (x *Step) HasSucceeded() bool { return x.Agreed || x.Done == x.Rounds }
func (x *Step) IsStopped() bool {
	return x.StopsAfterRound() && x.Done == x.Round && x.Failed == 0
}
func (x *Step) HasFailed() bool   { return x.Failed > 0 && !x.defersFailure() }
func (x *Step) NeedsRepair() bool { return x.HasFailed() || x.Refused }
func (x *Step) LacksParts() bool  { return x.Created < uint64(len(x.Group)) }

// StopsAfterRound reports whether a stop lets no further round begin. A loop first catches up to a
// failure.
func (x *Step) StopsAfterRound() bool { return x.Stopping && !x.isCatchingUp() }

// StoreRounds records that the namespaces show all rounds up to done.
func (l *Store) storeRounds(x *Step, done uint64, at record.Moment) {
	x.Done = done
	l.CommitHistory(x, done, at.Level)
	if h := &x.StoreInterval; h.every != 0 {
		h.storedAt, h.proven = at.Now, true
	}
}

func (x *Step) allHaveVoted() bool { return len(x.PositionsWith(memberVoted)) == len(x.Group) }

// NextSuperstep returns the superstep that follows an empty one. Several can be empty: if a request
// expires while the loop still buffers it, the only task left is its reply, two supersteps behind
// the parts. No further event would then come to advance the loop.
func (x *Step) nextSuperstep(level uint64) uint64 {
	if level < since.SkippedSupersteps {
		return x.Superstep + 1
	}
	var later []uint64
	for superstep := range x.inSuperstep { // sorted below
		if superstep > x.Superstep {
			later = append(later, superstep)
		}
	}
	if len(later) == 0 {
		return x.Superstep
	}
	return slices.Min(later)
}

func (x *Step) BeginRound(at record.Moment) {
	x.StoreInterval.startClock(at)
	x.Round++
	x.resetRound()
}

// resetRound lets the present round begin with the creation of its parts.
func (x *Step) resetRound() {
	x.Created, x.Superstep, x.Resumed = 0, 0, 0
	if x.Failed == 0 {
		x.StoreInterval.failedRound = 0
	}
	for i := range x.Members {
		x.Members[i] &^= memberVoted
	}
}

// MayCreatePart records the result of checking a part, and reports whether it is OK. A store
// interval cannot wait for a repair, so a lasting refusal drops it. The loop then fails in an
// ordinary round.
func (l *Store) MayCreatePart(x *Step, r record.Result, now int64) bool {
	x.Refusal = r.Detail
	if r.Code == record.OK {
		return true
	}
	x.Refused = !r.Passing
	if x.Refused {
		l.LoseStoreInterval(x, r.Detail, now)
	}
	return false
}

// LendOptions gives a message of a loop the timeout, the retries and the resources of the parts,
// unless it has its own.
func (x *Step) LendOptions(t *record.Task, level uint64) {
	if t.Namespace == "" {
		return
	}
	x.LendRetries(t, level)
	t.Timeout = cmp.Or(t.Timeout, x.Task.Timeout)
	t.Options.Requires = cmp.Or(t.Options.Requires, x.Task.Options.Requires)
	t.Options.Needs = x.WithLevel(t.Options.Needs)
}

// LendRetries gives a task without retries those of its step. It also gets their backoff, unless it
// has its own, because otherwise a short outage would use up all retries at once.
func (x *Step) LendRetries(t *record.Task, level uint64) {
	if level < since.LentRetries || t.Retries > 0 || x.Task.Retries == 0 {
		return
	}
	t.BorrowRetries(x.Task.Retries, level)
	if from := x.Task.Options; t.Options.BackoffMax == 0 {
		t.Options.Backoff, t.Options.BackoffMax = from.Backoff, from.BackoffMax
	}
}

// WithLevel adds the feature level that a worker needs for the tasks of a loop.
func (x *Step) WithLevel(needs []string) []string {
	if x.StoreInterval.every != 0 || x.StoreInterval.IsOpen() {
		return kinds.WithLevel(needs, since.StoredIntervals)
	}
	return kinds.WithLevel(needs, since.RecordedSteps)
}

// CountVote records that a task which succeeds wants its loop to end.
func (l *Store) CountVote(t *record.Task, c *record.Complete) {
	x := l.StepOf(t)
	if !c.VotesToStop || x == nil || !x.IsLoop() {
		return
	}
	if position, inGroup := x.Positions[t.Namespace]; inGroup {
		x.Members[position] |= memberVoted
	}
}

// A stop waits for the end of the round, and some rounds never end: a part hangs, two namespaces
// answer each other for ever, or no worker has the label that the parts need. From the level
// CutRounds on, the loop gives such a round up. It does so by itself if the round lacks a worker,
// and otherwise for CutRound.
//
// Suppose that round 8 cannot end. In a store interval, the loop drops that round, catches up to
// round 7, and is then stopped. So is a loop whose ordinary round 8 has not started. Otherwise some
// namespaces may already show round 8. The loop then cancels the tasks of that round, also those
// that arise meanwhile, and has failed. A client could not do that, because a message has ended
// long before its ID arrives.

// cut is the order to give up a round. It is zero while there is none.
type cut struct {
	round uint64 // as far as the state has known it; a fast-path run can be ahead
	at    int64  // log time from which the order applies
}

func (c *cut) append(b []byte) []byte { return wire.AppendInt(wire.AppendUint(b, c.round), c.at) }

func readCut(r *wire.Reader) cut { return cut{round: r.Uint(), at: r.Int()} }

func (c *cut) isOrdered() bool { return c.round != 0 }

// OrderCut lets a loop give up its present round at a log time, unless it will do that sooner.
func (x *Step) OrderCut(at int64) {
	if x.isInRound() && (!x.cut.isOrdered() || at < x.cut.at) {
		x.cut = cut{round: x.Round, at: at}
	}
}

// Stop lets a loop begin no new round. It still catches up, because those rounds had finished.
func (x *Step) Stop() {
	x.Stopping = true
	if x.Created == 0 && x.Round > x.Done && x.StoreInterval.Phase == Closed { // the round still waits for its first part
		x.Round, x.Refusal, x.Refused = x.Done, "", false
	}
}

// isInRound reports whether a loop has begun a round that it has neither completed nor dropped.
func (x *Step) isInRound() bool {
	isDropping := x.StoreInterval.Phase == Lost || x.StoreInterval.Phase == Discarding
	return x.Round > x.Done && !isDropping && !x.Ending && !x.Undone
}

// HasUnstoredRounds reports whether only the working copies of a loop have some of its complete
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

// FollowStop gives up the round of a loop that has just been stopped, if that round lacks a worker.
// Messages of other tokens need CutRound, whose token must apply to them.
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

func (r *RoundCutter) tasksOf(x *Step) []*record.Task {
	return r.live.Where(func(t *record.Task) bool { return r.steps.StepOf(t) == x })
}

// lacksWorker reports whether no task of a round runs, and one of them waits for a worker that the
// farm lacks.
func (r *RoundCutter) lacksWorker(x *Step, at record.Moment) bool {
	if at.Level < since.CutRounds || !x.isInRound() {
		return false
	}
	isUnserved := func(t *record.Task) bool {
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
