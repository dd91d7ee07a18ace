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
// CutRounds on, the loop cuts such a round: it gives the round up. It does so by itself if the
// round lacks a worker, and otherwise when a client orders it with CutRound.
//
// Suppose that round 8 cannot end. In a store interval, the loop drops that round, repeats the
// unstored rounds up to round 7 (it catches up), and is then stopped. A loop whose ordinary round 8
// has not started stops at round 7 too. Otherwise some namespaces may already show round 8. The
// loop then cancels the tasks of that round, also those that arise meanwhile, and has failed. A
// client could not do that, because a message has ended long before its ID arrives.

// roundCut is the order to give up a round. It is zero while there is none.
type roundCut struct {
	round uint64 // as far as the state has known it; a fast-path run can be ahead
	dueAt int64  // log time from which the order applies
}

func (c *roundCut) isOrdered() bool { return c.round != 0 }

// Stop lets a loop begin no new round. A loop that catches up still does so, because it only
// repeats rounds that it had finished.
func (s *Step) Stop() {
	s.Stopping = true
	// An ordinary round that still waits for its first part is taken back.
	if s.Created == 0 && s.Round > s.Done && s.StoreInterval.Phase == Closed {
		s.Round = s.Done
		s.Refusal, s.Refused = "", false
	}
}

// OrderCut lets a loop give up its present round at a log time, unless it will do that sooner.
func (s *Step) OrderCut(at int64) {
	if s.isInRound() && (!s.cut.isOrdered() || at < s.cut.dueAt) {
		s.cut = roundCut{round: s.Round, dueAt: at}
	}
}

// isInRound reports whether a loop has begun a round that it has neither completed nor dropped.
func (s *Step) isInRound() bool {
	isDropping := s.StoreInterval.Phase == Lost || s.StoreInterval.Phase == Discarding
	return s.Round > s.Done && !isDropping && !s.Ending && !s.Undone
}

// hasUnstoredRounds reports whether only the working copies of a loop have some of its complete
// rounds.
func (s *Step) hasUnstoredRounds() bool {
	return s.StoreInterval.Phase == Storing || (s.StoreInterval.Phase == Computing && s.Round > s.Done+1)
}

// CutAllowed refuses to cut a round if the loop could not store the rounds before it.
func (h *WorkingCopyHomes) CutAllowed(step *Step) record.Result {
	if step.hasUnstoredRounds() && h.isPaused(step) {
		const text = `loop %s stops when it has stored its rounds, but its queue is paused: continue with "farm queue resume %s"`
		return record.Refuse(record.Conflict, text, step.ID, step.Task.Options.QueueName())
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

// OnLoopStopped gives up the round of a loop that has just been stopped, if that round lacks a worker.
// A Shared loop has messages of other tokens. Only CutRound cancels these, because its token must
// apply to them.
func (c *RoundCutter) OnLoopStopped(step *Step, at record.Moment) {
	if !c.lacksWorker(step, at) || c.dropIfHarmless(step, at) {
		return
	}
	if step.StoreInterval.Phase == Closed && !step.Shared {
		step.OrderCut(at.Now)
	}
}

// AfterCommand is called after each accepted command, so that the stopping loops notice when they
// have lost their last worker. It leaves a round alone that is half done, because the workers may
// only restart.
func (c *RoundCutter) AfterCommand(cmd record.Command, at record.Moment) {
	switch cmd.(type) {
	case *record.WorkerLost, *record.WorkerUp:
		for _, step := range c.steps.loops {
			if step.Stopping && c.lacksWorker(step, at) {
				c.dropIfHarmless(step, at)
			}
		}
	}
}

// AdvanceCut continues the cut of a round. It reports whether the caller must cancel the tasks for
// which IsCutOff is true.
//
// The cut waits for a store, which only keeps finished work. It also waits for a fast-path run,
// whose present round the state does not know. The leader ends a fast-path run soon after a stop.
func (c *RoundCutter) AdvanceCut(step *Step, at record.Moment) (mustCancel bool) {
	if !step.cut.isOrdered() {
		return false
	}
	if c.isCutOver(step) {
		c.endCut(step)
		return false
	}
	interval := &step.StoreInterval
	if step.cut.dueAt > at.Now || interval.Phase == Storing || interval.Phase == Committing || interval.IsIn(OnFastPath) {
		return false
	}
	if c.dropIfHarmless(step, at) {
		c.endCut(step)
		return false
	}
	if interval.Phase == Computing {
		// The interval has complete rounds. The loop drops it, and catches up to the last of them.
		interval.catchUp.targetRound, interval.catchUp.misses = step.Round-1, 0
		c.steps.AbandonStoreInterval(step, at.Now)
		c.endCut(step)
		return false
	}
	// Some members may show the ordinary round already. The cut lasts until all its tasks have
	// ended.
	return true
}

func (c *RoundCutter) endCut(step *Step) {
	step.cut = roundCut{}
	c.steps.Touch(step)
}

// isCutOver reports whether the round of a cut has ended or failed, or whether its user has
// continued the loop.
func (c *RoundCutter) isCutOver(step *Step) bool {
	// A stopping loop begins further rounds only to catch up. Otherwise another number only means
	// that a fast-path run was ahead, and the cut still applies.
	isLaterRound := step.isCatchingUp() && step.Round != step.cut.round
	if !step.Stopping || !step.isInRound() || isLaterRound {
		return true
	}
	// A failed round is over when it gets no further parts, and has only buffered messages left.
	mayCreateParts := step.LacksParts() && !step.Refused
	mayRun := func(task *record.Task) bool { return !task.IsBuffered() }
	return step.NeedsRepair() && !mayCreateParts && !slices.ContainsFunc(c.tasksOf(step), mayRun)
}

// lacksWorker reports whether no task of a round runs, and one of them waits for a worker that the
// farm lacks.
func (c *RoundCutter) lacksWorker(step *Step, at record.Moment) bool {
	if at.Level < since.CutRounds || !step.isInRound() {
		return false
	}
	isUnserved := func(task *record.Task) bool {
		// Served means that the placement knows a worker that could run the task. A bound task goes
		// to the worker with its working copy even so.
		return task.Placing.Joined() && !task.Placing.Served() && !c.isBound(task, at.Level)
	}
	isRunning := func(task *record.Task) bool { return task.State == record.Running }
	tasks := c.tasksOf(step)
	return slices.ContainsFunc(tasks, isUnserved) && !slices.ContainsFunc(tasks, isRunning)
}

// dropIfHarmless returns a loop to its stored round if that loses no complete round, and leaves
// nothing of the present one. It reports whether it has done that.
func (c *RoundCutter) dropIfHarmless(step *Step, at record.Moment) bool {
	interval := &step.StoreInterval
	switch {
	case c.hasOrphanedWorkingCopy(step): // the unstored rounds are lost anyway
		c.steps.LoseStoreInterval(step, "a worker with some of its namespaces was lost", at.Now)
	case interval.Phase == Computing && !step.hasUnstoredRounds():
		c.steps.AbandonStoreInterval(step, at.Now)
	case interval.Phase == Closed && c.isUntouched(step):
		// Discard the round like a store interval without working copies, so its parts get new IDs.
		c.counters.Order++
		interval.Number = c.counters.Order
		interval.Enter(Discarding)
		c.steps.Changed(step, at.Now)
	default:
		return false
	}
	interval.catchUp.targetRound = min(interval.catchUp.targetRound, step.Done) // no catching up
	return true
}

// isUntouched reports whether all parts of an ordinary round still wait, and none has saved its
// progress.
func (c *RoundCutter) isUntouched(step *Step) bool {
	hasBegun := func(task *record.Task) bool { return task.State == record.Running || c.checkpoints.Has(task.ID) }
	return uint64(step.Parts) == step.Created && !slices.ContainsFunc(c.tasksOf(step), hasBegun)
}

// tasksOf returns the live tasks of a loop.
func (c *RoundCutter) tasksOf(step *Step) []*record.Task {
	return c.live.Where(func(task *record.Task) bool { return c.steps.StepOf(task) == step })
}
