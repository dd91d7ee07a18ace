package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/work/kinds"
)

// A loop begins a round when all parts and messages of the round before have succeeded. Nothing
// grows with the rounds: each part replaces the finished part of its namespace, and messages are
// not kept (see storeFinished). Only the journal remembers earlier rounds (see journal.go).
//
// A loop stores no state of its own. The state follows from its counters, and loopState sums it up:
//
//	state            condition                      next event
//	between rounds   round == done                  the next round begins at once
//	creating parts   round > done, lacksParts       each log entry creates a portion of the parts
//	in a round       round > done, live > 0         the waves of messages run one after the other
//	failed           needsRepair, nothing can run   the user resumes, retries or removes the failures
//	stopped          isStopped                      the user continues it, or it expires
//	succeeded        hasSucceeded                   its record moves to the disk
//	undone, removed  undone or ending               its tasks are removed, see steps_end.go
//
// For example, a loop with round 8 and done 7 has completed seven rounds. A stop sets stopping, but
// the loop counts as stopped only when round 8 has ended too. Within a stretch, done stays at the
// last stored round while round goes on (see steps_stretch.go).

func (x *stepRecord) hasSucceeded() bool { return x.agreed || x.done == x.rounds }
func (x *stepRecord) isStopped() bool {
	return x.stopsAfterRound() && x.done == x.round && x.failed == 0
}
func (x *stepRecord) hasFailed() bool   { return x.failed > 0 && !x.defersFailure() }
func (x *stepRecord) needsRepair() bool { return x.hasFailed() || x.refused }
func (x *stepRecord) lacksParts() bool  { return x.created < uint64(len(x.group)) }

// stopsAfterRound reports whether a stop lets no further round begin. A loop first catches up to a failure.
func (x *stepRecord) stopsAfterRound() bool { return x.stopping && !x.isCatchingUp() }

// withholdStalled withholds the messages behind those that have just failed.
func (s *State) withholdStalled(x *stepRecord) {
	for len(x.stalled) > 0 {
		s.withholdAgain(x, takeFirst(&x.stalled))
	}
}

// advanceLoop does the work of advanceStep for a loop.
func (s *State) advanceLoop(x *stepRecord) {
	if !s.advanceStretch(x) {
		return
	}
	s.withholdStalled(x)
	hasEndedWave := !x.lacksParts() && x.inWave[x.wave] == 0
	if hasEndedWave && x.stretch.withheld.count > 0 {
		x.stretch.wanted = byEffect
		x.stretch.explain(byEffect)
		s.steps.beginStore(x, s.moment())
		return
	}
	isComplete := x.live == 0 && !x.lacksParts() && !x.needsRepair()
	if x.round > x.done && isComplete {
		s.endRound(x)
	}
	if x.round == x.done {
		if x.hasSucceeded() || x.stopsAfterRound() || x.hasFailed() {
			return
		}
		continues, abandoned := s.gate.betweenRounds(x, s.Order, len(s.pending.ended.list) > 0, s.moment())
		s.cancelled = append(s.cancelled, abandoned...)
		if !continues {
			return
		}
		seats := s.footholds.prepareStretch(x, s.moment())
		s.beginStretch(x)
		s.footholds.layOut(seats, s.moment())
		x.beginRound(s.moment())
		s.considerSprint(x)
	}
	s.createParts(x)
	if x.lacksParts() || x.needsRepair() {
		return
	}
	if x.inWave[x.wave] == 0 && x.live > 0 {
		if x.stretch.phase == drafting && x.stretch.wanted == byMessage {
			x.stretch.explain(byMessage)
			s.steps.beginStore(x, s.moment())
			return
		}
		x.wave = x.nextWave(s.Level)
	}
	s.admitWave(x)
}

// endRound follows the success of all tasks of a round.
func (s *State) endRound(x *stepRecord) {
	s.steps.counts.countRound(&x.stretch)
	if x.stretch.phase == drafting {
		s.endDraftedRound(x)
		return
	}
	s.holders.measureRound(x, s.moment())
	x.stretch.shortage.countRound()
	p := &x.stretch.pace
	p.stopClock(s.Clock, &p.round, &p.store) // an ordinary round stores each member too
	s.steps.storeRounds(x, x.round, s.moment())
	x.agreed = x.allHaveVoted() && x.failed == 0 // the rounds before a failure had no such vote
}

// storeRounds records that the namespaces show all rounds up to done.
func (l *stepStore) storeRounds(x *stepRecord, done uint64, at moment) {
	x.done = done
	l.journalStored(x, done, at.level)
	if h := &x.stretch; h.every != 0 {
		h.storedAt, h.proven = at.now, true
	}
}

func (x *stepRecord) allHaveVoted() bool { return len(x.positionsWith(memberVoted)) == len(x.group) }

// nextWave returns the wave that follows an empty one. Several can be empty: if a request expires
// while the loop still withholds it, the only task left is its reply, two waves behind the parts.
// No further event would then come to advance the loop.
func (x *stepRecord) nextWave(level uint64) uint64 {
	if level < skippedWaves {
		return x.wave + 1
	}
	var later []uint64
	for wave := range x.inWave { // sorted below
		if wave > x.wave {
			later = append(later, wave)
		}
	}
	if len(later) == 0 {
		return x.wave
	}
	return slices.Min(later)
}

func (x *stepRecord) beginRound(at moment) {
	x.stretch.startClock(at)
	x.round++
	x.resetRound()
}

// resetRound lets the present round begin with the creation of its parts.
func (x *stepRecord) resetRound() {
	x.created, x.wave, x.resumed = 0, 0, 0
	if x.failed == 0 {
		x.stretch.failedRound = 0
	}
	for i := range x.members {
		x.members[i] &^= memberVoted
	}
}

// createParts creates a portion of the missing parts of a round.
func (s *State) createParts(x *stepRecord) {
	for x.lacksParts() && !x.refused && s.mayDo(stepping) {
		position := int(x.created)
		part, r := s.partOf(x, position)
		// Full memory holds up only the first part of a round. A round that has begun must end,
		// because only its end frees the memory of its messages.
		beginsRound := r.Code == OK && position == 0 && !x.stretch.isIn(reportingSprint)
		if beginsRound && s.memoryIsFull() && s.addsToBacklog(part) {
			r = s.lackOfMemory(x.by)
		}
		if !s.steps.mayCreatePart(x, r, s.Clock) {
			return
		}
		// The parts of the last stored round stay during a stretch. If the stretch is lost, their
		// results are the newest again.
		followsStoredRound := x.stretch.isOpen() && x.round-1 <= x.done
		if !followsStoredRound {
			s.retention.forgetPart(x, x.round-1, position, s.moment())
		}
		s.createPart(x, part)
		x.created++
	}
}

// mayCreatePart records the result of checking a part, and reports whether it is OK. A stretch cannot
// wait for a repair, so a lasting refusal drops it. The loop then fails in an ordinary round.
func (l *stepStore) mayCreatePart(x *stepRecord, r Result, now int64) bool {
	x.refusal = r.Detail
	if r.Code == OK {
		return true
	}
	x.refused = !r.Passing
	if x.refused {
		l.loseStretch(x, r.Detail, now)
	}
	return false
}

// forgetPart removes the finished part of a round, unless something still needs it.
func (r *retentionStore) forgetPart(x *stepRecord, round uint64, position int, at moment) {
	t := r.task(x.partID(round, position))
	if t != nil && !t.stallsLoop() && !r.needed(t.ID, at) {
		r.forgetFinished(t, at)
	}
}

// createPart creates a part, and charges it to the portion of this log entry. It charges the code
// separately, because each part stores a copy, and the footprint of a task leaves out large code.
func (s *State) createPart(x *stepRecord, part *Submit) {
	s.entry.spend(stepping, s.createTask(part, nil, x.by))
	s.entry.spent[stepping] += uint64(len(part.Body))
}

// partOf returns the submission of a part in the current round, and checks it like a client's.
func (s *State) partOf(x *stepRecord, position int) (*Submit, Result) {
	c := x.task.in(x.id, x.group[position]) // the checks would refuse the part's own ID, so it comes later
	c.Options = c.Options.clone()
	c.Options.Needs = x.withLevel(c.Options.Needs)
	s.SetDetached(c)
	r := s.deployments.ownCodeAllowed(c)
	c = s.withProgram(c, nil)
	r = firstRefusal(r, s.submitAllowed(c, nil, nil))
	c.ID = x.newPartID(position)
	if !x.runsNoCode(s.Level) {
		r = firstRefusal(s.permitsWork(x.by, c), r)
	}
	c.Step = x.id
	c.Options.Keep = cmp.Or(c.Options.Keep, Retention) // on that shelf it displaces no other task
	if t := s.Task(c.ID); t != nil && !t.isPart() {
		r = refuse(Conflict, "another task has the ID %s", c.ID)
	}
	return c, r
}

// lendOptions gives a message of a loop the timeout, the retries and the resources of the parts, unless
// it has its own.
func (x *stepRecord) lendOptions(t *TaskRecord, level uint64) {
	if t.Namespace == "" {
		return
	}
	x.lendRetries(t, level)
	t.Timeout = cmp.Or(t.Timeout, x.task.Timeout)
	t.Options.Requires = cmp.Or(t.Options.Requires, x.task.Options.Requires)
	t.Options.Needs = x.withLevel(t.Options.Needs)
}

// lendRetries gives a task without retries those of its step. It also gets their backoff, unless it
// has its own, because otherwise a short outage would use up all retries at once.
func (x *stepRecord) lendRetries(t *TaskRecord, level uint64) {
	if level < lentRetries || t.Retries > 0 || x.task.Retries == 0 {
		return
	}
	t.borrowRetries(x.task.Retries, level)
	if from := x.task.Options; t.Options.BackoffMax == 0 {
		t.Options.Backoff, t.Options.BackoffMax = from.Backoff, from.BackoffMax
	}
}

// withLevel adds the feature level that a worker needs for the tasks of a loop.
func (x *stepRecord) withLevel(needs []string) []string {
	if x.stretch.every != 0 || x.stretch.isOpen() {
		return kinds.WithLevel(needs, storedStretches)
	}
	return kinds.WithLevel(needs, recordedSteps)
}

// countVote records that a task which succeeds wants its loop to end.
func (l *stepStore) countVote(t *TaskRecord, c *Complete) {
	x := l.of(t)
	if !c.VotesToStop || x == nil || !x.isLoop() {
		return
	}
	if position, inGroup := x.positions[t.Namespace]; inGroup {
		x.members[position] |= memberVoted
	}
}
