package scheduler

import (
	"slices"

	"farm/internal/work/kinds"
)

// A simulation rewrites all its state in each round, and nobody waits for the middle rounds. So a loop
// runs many rounds as a stretch, which is one transaction of its group. The
// reports of a stretch carry messages and votes, but no items. The changes of each member stay on its
// holder, as a draft, until a store commits all drafts together. No namespace ever rolls back.
//
//	         beginStretch             beginStore            the last report          the last delta
//	closed ───────────────▶ drafting ────────────▶ storing ─────────────────▶ committing ──────────▶ closed
//	                           │                      │
//	                           └──────▶ lost ◀────────┘  loseStretch
//	                                     └──▶ discarding ──▶ closed, and the loop is back at its stored round
//
// Many events can end a worker's process, and no rule depends on noticing them. Instead, the state counts
// the accepted tasks of each member. An assignment names the stretch and that count, the worker compares
// them with its process before any code runs, and the report names them again.
//
// stepProgress.done counts only stored rounds. So an open stretch looks like one long round to the other
// rules: its loop has neither succeeded nor stopped.
//
//	steps_stretch_interval.go  the default interval, and the fallback to ordinary rounds
//	steps_stretch_store.go     the store
//	steps_stretch_effects.go   timers and other effects, which wait for the store
//	steps_stretch_loss.go      losses
//	steps_stretch_failure.go   the loop catches up to a task that has failed
//	steps_stretch_end.go       workers that leave on purpose
//	steps_stretch_request.go   commands that wait for a store
//	steps_stretch_stranded.go  rounds that such a worker would await in vain
//	steps_foothold_layout.go   the holders of the members, and workers that join
//	steps_stretch_patience.go  workers that are silent
//	steps_stretch_gate.go      other work in a member
//	steps_stretch_check.go     the checks of commands and reports
//	steps_stretch_memory.go    drafts that do not fit into a worker
//	steps_stretch_record.go    the record, and the queries
//	steps_sprint.go            rounds that run outside the log

// stretchPhase is a state in the figure above.
type stretchPhase uint64

const (
	closed     stretchPhase = iota
	drafting                // rounds run
	storing                 // one task in each member reports its draft
	committing              // the store is decided, and its deltas are being applied
	lost                    // only within a command: the running tasks are yet to be revoked
	discarding              // the tasks and deltas of a lost stretch are being removed
)

// storeCause is a reason to store before the interval is over.
type storeCause uint64

const (
	noCause storeCause = iota
	byOtherWork
	byMessage
	byFiles
	byDeployment
	byEndingWorker
	byFullMemory
	byShortage
	byDrainingWorker
	bySpareWorker

	byTurn storeCause = 15

	byEffect        storeCause = 20
	byLongRound     storeCause = 21
	byRepeatedRound storeCause = 22
	byEarlyWorker   storeCause = 23
	byOpenWorker    storeCause = 24
	byRequest       storeCause = 50
	bySlowRound     storeCause = 51
	byLimit         storeCause = 52
)

// Limits of stretches.
const (
	maxStoreEvery = 24 * 3600 * second
	maxHalvings   = 30
)

// stretches has the stored facts about the stretches of one loop. It is zero for a loop that never had any.
type stretches struct {
	every    int64 // the interval; 0 if all rounds are ordinary
	storedAt int64 // log time at which done has last grown
	proven   bool  // a round has succeeded since the start, the last loss and the last resumption

	// These fields describe the open stretch.
	phase    stretchPhase
	number   uint64     // no other stretch of the farm has it
	began    int64      // log time
	drafts   []uint64   // accepted tasks, by position
	cursor   uint64     // members that the phase has dealt with
	wanted   storeCause // a reason that a task has given; from the level defaultStretches on, also in an ordinary round
	withheld withheldEffects

	// These fields explain a slow loop to its user.
	cause  storeCause // of the last early store or ordinary round
	streak uint64     // successive rounds that were stored for some cause

	shortage shortage

	sprint sprint
	rest   sprintRest

	pace    loopPace
	cadence cadence
	catchUp catchUp
	losses
}

// isOpen reports whether the members may have drafts.
func (h *stretches) isOpen() bool { return h.phase != closed && h.phase != discarding }

// canBeLost reports whether a stretch is open, and its store is not decided.
func (h *stretches) canBeLost() bool { return h.phase == drafting || h.phase == storing }

func (h *stretches) enter(phase stretchPhase) { h.phase, h.cursor = phase, 0 }

// dueAt returns the log time from which the open stretch begins no further round.
func (h *stretches) dueAt() int64 { return h.began + h.every>>h.halvings }

// forgetCode follows a command that may have changed the code of a loop.
func (h *stretches) forgetCode() {
	h.proven = false
	h.catchUp.ordinaryUntil = min(h.catchUp.ordinaryUntil, h.catchUp.last+1)
}

// explain records the cause for which a round was stored, or that it had none.
func (h *stretches) explain(cause storeCause) {
	h.cause = cause
	h.streak++
	if cause == noCause {
		h.streak = 0
	}
}

// stretchOf returns the loop of a live task if that task runs on a draft. Only members run tasks
// in a stretch, because the loop stores before any other message enters a line.
func (l *stepStore) stretchOf(t *TaskRecord) *stepRecord {
	if x := l.of(t); x != nil && x.stretch.isOpen() {
		return x
	}
	return nil
}

// beginStretch lets the next round of a loop begin a stretch, if it can.
//
// The first round is an ordinary one, and so is the first after a loss. So a loop gains a round between
// any two losses, and the ordinary rules find a task that kills its worker, or a value that cannot be stored.
func (s *State) beginStretch(x *stepRecord) {
	h := &x.stretch
	lastRound := h.wanted
	if s.Level >= defaultStretches {
		h.wanted = noCause
	}
	if h.every == 0 || !h.proven {
		return
	}
	cause := s.obstacleToStretch(x)
	if cause == noCause && x.mayGetEndingWorker(s.workers.list, s.moment()) {
		cause = byEndingWorker
	}
	if cause == noCause && s.Level >= defaultStretches {
		cause = x.fallback(lastRound, s.workers.list)
	}
	if cause != noCause && lastRound == byLongRound { // the store would not be early, so it needs no explanation
		cause = byLongRound
	}
	if cause != noCause {
		h.explain(cause)
		return
	}
	s.Order++
	h.number, h.began, h.wanted = s.Order, s.Clock, noCause
	h.drafts = make([]uint64, len(x.group))
	h.enter(drafting)
	s.steps.addMembers(x)
}

// obstacleToStretch returns the reason why the next round of a loop must not run on drafts.
func (s *State) obstacleToStretch(x *stepRecord) storeCause {
	if cause := s.holders.threatTo(x, &s.access, s.moment()); cause != noCause {
		return cause
	}
	if s.memoryIsFull() {
		return byFullMemory
	}
	if x.stretch.shortage.lasts() {
		return byShortage
	}
	for _, name := range x.group {
		holder := s.holders.of(name)
		switch {
		case s.steps.hasOtherWork(x, name, &s.namespaces, &s.latecomers):
			return byOtherWork
		case s.DeploymentOf(name) != nil:
			return byDeployment
		case holder == nil:
		case x.endsTooSoon(holder, s.moment()):
			return byEndingWorker
		case s.Level >= plannedEnds && holder.Drain:
			return byDrainingWorker
		}
	}
	return x.foothold.wish(s.Clock)
}

// endDraftedRound follows a complete round of a stretch with the next one, or with the store.
func (s *State) endDraftedRound(x *stepRecord) {
	h := &x.stretch
	if h.isIn(openingSprint) {
		if s.holders.beginSprint(x, &s.access.tokens, s.Clock) {
			s.emit(Effect{Kind: SprintBegan})
		}
		return
	}
	x.wave = max(x.wave, h.sprint.wave) // the next layout asks whether the round has sent messages
	h.sprint = sprint{}
	s.holders.measureRound(x, s.moment())
	s.holders.judgeRound(x, h.pace.elapsed(s.Clock), s.Level)
	h.pace.stopClock(s.Clock, &h.pace.round)
	cause := h.wanted
	if cause == noCause {
		cause = s.obstacleToStretch(x)
	}
	h.explain(cause)
	isLast := x.stopsAfterRound() || x.round >= x.lastOfStretch() || x.allHaveVoted()
	isDue := s.Clock >= h.dueAt()
	if isLast || isDue || cause != noCause {
		s.steps.beginStore(x, s.moment())
		return
	}
	x.beginRound(s.moment())
	s.considerSprint(x)
}

// advanceStretch continues a store. It reports whether the rounds of the loop can go on in the log.
func (s *State) advanceStretch(x *stepRecord) bool {
	if x.stretch.phase == storing {
		s.advanceStore(x)
	}
	if x.stretch.phase == committing {
		s.advanceCommit(x)
	}
	return x.stretch.phase == closed || (x.stretch.phase == drafting && !x.stretch.isIn(sprinting))
}

// applyToStretch deals with a report that ends a stretch, has effects to withhold, or is a part of a store.
// n is the namespace in which its task has run, or nil.
func (s *State) applyToStretch(t *TaskRecord, c *Complete, n *NamespaceRecord, v verdict) (r Result, isDealtWith bool) {
	s.steps.recordShortage(t, c, s.moment())
	s.steps.measureTask(t, c, s.blobs.chunks, s.moment())
	x := s.steps.stretchOf(t)
	switch {
	case x == nil:
		return r, false
	case s.holders.dropSpoilt(x, t, c, v.checked, s.moment()):
		return refuse(Stale, "the stretch of task %s is lost", t.ID), true
	case x.isStoreTask(t):
		s.acceptStore(x, t, c)
	case v.succeeds() && x.withholdsEffects(t, c, s.moment()):
		s.carryOutVerdict(t, n, s.steps.withholdEffects(x, t, v, s.blobs.chunks))
	default:
		return r, false
	}
	return Result{Code: OK, Order: t.Order}, true
}

// keepChanges applies the delta of a task that succeeds in a namespace, or counts it for the draft.
func (s *State) keepChanges(n *NamespaceRecord, t *TaskRecord, c *Complete) {
	s.steps.judgeForSprint(t, c, s.Level)
	x := s.steps.stretchOf(t)
	if x == nil {
		s.change(n, t, &c.Delta)
		return
	}
	h := &x.stretch
	h.drafts[x.positions[t.Namespace]]++
	if c.Files != nil { // frames and models should not wait for the interval
		h.want(byFiles)
	}
}

// followMessage asks for a store before the wave of a new message, unless that can run on a draft.
func (x *stepRecord) followMessage(t *TaskRecord, level uint64) {
	h, fallsBack := &x.stretch, level >= defaultStretches
	matters := h.phase == drafting || (fallsBack && h.every != 0)
	if !matters {
		return
	}
	bringsCode := fallsBack && hasSource(t.Body) // no worker has checked whether it can wait
	if bringsCode || !x.suitsDraft(t) {
		h.wanted = byMessage
	}
}

// suitsDraft reports whether a message stays in the group, and can run wherever the parts can.
func (x *stepRecord) suitsDraft(t *TaskRecord) bool {
	own, part := t.Options, x.task.Options
	if !x.has(t.Namespace) || t.IsTransaction() || own.Work != part.Work {
		return false
	}
	isFurtherNeed := func(need string) bool {
		_, isArch := kinds.ArchOf(need) // it comes with the program of the parts
		return !isArch && !kinds.IsLevel(need) && !slices.Contains(part.Needs, need)
	}
	asksForMore := t.sending().requires != nil || slices.ContainsFunc(own.Needs, isFurtherNeed)
	return !asksForMore && len(own.After) == 0
}

// placeOnDraft assigns the first task of a namespace with a draft to the holder. If that worker cannot
// take it, the stretch is lost, and the result is false.
func (s *State) placeOnDraft(n *NamespaceRecord, t *TaskRecord) bool {
	holder := s.workers.holder(n)
	if s.Level >= RequestedStores && holder != nil && holder.Exclusive { // its suspect must end first
		s.skip(t)
		return true
	}
	if s.holders.takesNextTask(t, s.moment()) && s.mayReceiveInputs(holder.Owner.(*Worker), t) {
		s.assignMore(n)
		return true
	}
	s.steps.loseStretch(s.steps.stretchOf(t), describeLostHolder(n.Name), s.Clock)
	s.skip(t)
	return false
}

// misplacesDraft reports whether a task would begin a draft or a sprint on a worker that cannot keep it.
// Such a worker has joined after the stretch began.
func (l *stepStore) misplacesDraft(t *TaskRecord, w *Worker) bool {
	x := l.stretchOf(t)
	if x == nil {
		return false
	}
	return (x.opensSprint(t) && !w.knowsSprints()) || x.objectionTo(w) != noCause
}

func describeLostHolder(member string) string {
	return "the worker that had namespace " + member + " was lost or takes no more tasks"
}

// hasDraft reports whether a task must continue a draft. The first task of a stretch can run anywhere.
func (l *stepStore) hasDraft(t *TaskRecord) bool {
	x := l.stretchOf(t)
	return x != nil && x.stretch.drafts[x.positions[t.Namespace]] > 0
}
