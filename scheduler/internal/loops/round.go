package loops

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file moves the counters of a loop through one round, in the order in which State.advanceLoop
// needs them: BeginRound, RecordPartCheck, AdvanceSuperstep, and then EndOrdinaryRound or
// EndUncommittedRound. Round is the newest round that has begun, and Done the newest that the
// members show. For example, a loop in its ordinary round 8 has Round 8 and Done 7. Within a store
// interval, Done stays at the last stored round while Round goes on.

// HasSucceeded reports whether a loop has run all its rounds, or all members have voted to end it.
func (s *Step) HasSucceeded() bool { return s.Agreed || s.Done == s.Rounds }

// IsStopped reports whether a loop that was told to stop has ended its last round.
func (s *Step) IsStopped() bool {
	return s.StopsAfterRound() && s.Done == s.Round && s.Failed == 0
}

// StopsAfterRound reports whether a stop lets no further round begin. A loop that repeats the
// rounds before a failure (see catchUpPlan) finishes those first.
func (s *Step) StopsAfterRound() bool { return s.Stopping && !s.isCatchingUp() }

// HasFailed reports whether a task of a loop has failed for good. A loop that catches up to the
// failure has not failed yet.
func (s *Step) HasFailed() bool { return s.Failed > 0 && !s.defersFailure() }

// NeedsRepair reports whether a loop waits for its user, because a task has failed or a part was
// refused.
func (s *Step) NeedsRepair() bool { return s.HasFailed() || s.Refused }

// LacksParts reports whether some parts of the present round are yet to be created.
func (s *Step) LacksParts() bool { return s.Created < uint64(len(s.Group)) }

// BeginRound counts the round up. The round has no parts yet.
func (s *Step) BeginRound(at record.Moment) {
	s.StoreInterval.startClock(at)
	s.Round++
	s.resetRound()
}

// resetRound lets the present round begin with the creation of its parts.
func (s *Step) resetRound() {
	s.Created, s.Superstep = 0, 0
	s.Resumed = 0
	if s.Failed == 0 {
		s.StoreInterval.failedRound = 0
	}
	for i := range s.Members {
		s.Members[i] &^= memberVoted
	}
}

// NewPartID returns the ID of the next part for a position. A fast-path run can end in its first
// round, and a late report of an opening task must not pass for that round's part.
func (s *Step) NewPartID(position int) string {
	id := s.PartID(s.Round, position)
	if s.StoreInterval.IsIn(OpeningFastPath) {
		// An opening task has "/o" in its ID where a part has "/r".
		return s.ID + "/o" + strings.TrimPrefix(id, s.ID+"/r")
	}
	return id
}

// suffixOf returns the number at the end of the IDs of a round's parts. It changes whenever the
// loop drops rounds, so that the repeated rounds get new IDs.
func (s *Step) suffixOf(round uint64) uint64 {
	switch interval := &s.StoreInterval; {
	case interval.suffix == 0: // the loop has never dropped a round
		return s.Serial
	case round <= interval.renamedAfter:
		return interval.keptSuffix
	default:
		return interval.suffix
	}
}

// RecordPartCheck records the result of checking a part, and reports whether the part is allowed. A
// store interval cannot wait for a repair, so a lasting refusal drops the interval. The loop then
// fails in an ordinary round.
func (s *Store) RecordPartCheck(step *Step, result record.Result, now int64) bool {
	step.Refusal = result.Detail
	if result.Code == record.OK {
		return true
	}
	// A Passing refusal is caused by the present state, such as a full memory, and can end by
	// itself.
	step.Refused = !result.Passing
	if step.Refused {
		s.LoseStoreInterval(step, result.Detail, now)
	}
	return false
}

// CountVote records that a task which succeeds wants its loop to end.
func (s *Store) CountVote(task *record.Task, report *record.Complete) {
	step := s.StepOf(task)
	if !report.VotesToStop || step == nil || !step.IsLoop() {
		return
	}
	if position, inGroup := step.Positions[task.Namespace]; inGroup {
		step.Members[position] |= memberVoted
	}
}

// AdvanceSuperstep goes on to the next superstep if the present one has no live task left. It
// reports whether messages may be released. If one of them cannot run on a working copy, it begins
// a store instead.
func (s *Store) AdvanceSuperstep(step *Step, at record.Moment) bool {
	isSuperstepOver := step.liveBySuperstep[step.Superstep] == 0
	if !isSuperstepOver || step.Live == 0 {
		return true
	}
	if step.StoreInterval.Phase == Computing && step.StoreInterval.Wanted == byMessage {
		step.StoreInterval.recordCause(byMessage)
		s.beginStore(step, at)
		return false
	}
	step.Superstep = step.nextSuperstep(at.Level)
	return true
}

// nextSuperstep returns the superstep that follows an empty one. Several can be empty: if a request
// expires while the loop still buffers it, the only task left is its reply, two supersteps behind
// the parts. No further event would then come to advance the loop.
func (s *Step) nextSuperstep(level uint64) uint64 {
	if level < since.SkippedSupersteps {
		return s.Superstep + 1
	}
	var later []uint64
	for superstep := range s.liveBySuperstep { // sorted below
		if superstep > s.Superstep {
			later = append(later, superstep)
		}
	}
	if len(later) == 0 {
		return s.Superstep
	}
	return slices.Min(later)
}

// HasCompletedRound reports whether all parts and messages of a round that has begun have
// succeeded.
func (s *Step) HasCompletedRound() bool {
	return s.Round > s.Done && s.Live == 0 && !s.LacksParts() && !s.NeedsRepair()
}

// CountRound adds a complete round to the metrics. The tasks that open a fast-path run are no
// round.
func (s *Store) CountRound(step *Step) {
	interval := &step.StoreInterval
	switch {
	case interval.IsIn(ReportingFastPath):
		s.counts.FastPathRounds++
	case !interval.IsIn(OpeningFastPath):
		s.counts.Rounds++
	}
}

// TakeCounts returns the rounds and messages since its last call.
func (s *Store) TakeCounts() (counts record.LoopCounts) {
	counts = s.counts
	s.counts = record.LoopCounts{}
	return counts
}

// EndOrdinaryRound counts a complete ordinary round as done. Its tasks have stored their changes
// themselves.
func (h *WorkingCopyHomes) EndOrdinaryRound(step *Step, at record.Moment) {
	h.measureRound(step, at)
	step.StoreInterval.shortage.countRound()
	// An ordinary round stores each member too, so its time counts for the estimated durations of
	// both a round and a store.
	pace := &step.StoreInterval.Pace
	pace.stopClock(at.Now, &pace.Round, &pace.store)
	h.steps.markRoundsDone(step, step.Round, at)
	// A loop that catches up to a failure cannot end by a vote: these rounds had none the first
	// time.
	step.Agreed = step.allHaveVoted() && step.Failed == 0
}

// EndUncommittedRound measures a complete round on working copies. It returns the reason for which
// that round wants a store, or NoCause.
func (h *WorkingCopyHomes) EndUncommittedRound(step *Step, at record.Moment) StoreCause {
	interval := &step.StoreInterval
	// Include the supersteps of the fast path: the next assignment of members to workers
	// (layout.go) reads from Superstep whether the round has sent messages.
	step.Superstep = max(step.Superstep, interval.FastPath.lastSuperstep)
	interval.FastPath = fastPathRun{}
	h.measureRound(step, at)
	h.wantStoreIfSlow(step, interval.Pace.elapsed(at.Now), at.Level)
	interval.Pace.stopClock(at.Now, &interval.Pace.Round)
	return interval.Wanted
}

// StoreIfDue is called after EndUncommittedRound. It begins the store if there is a cause, if the
// time of the interval is over, or if no round follows, and reports whether it has.
func (s *Store) StoreIfDue(step *Step, cause StoreCause, at record.Moment) bool {
	step.StoreInterval.recordCause(cause)
	isLast := step.StopsAfterRound() || step.Round >= step.lastOfStoreInterval() || step.allHaveVoted()
	isDue := isLast || at.Now >= step.StoreInterval.dueAt() || cause != NoCause
	if !isDue {
		return false
	}
	s.beginStore(step, at)
	return true
}

// markRoundsDone records that the namespaces show all rounds up to done.
func (s *Store) markRoundsDone(step *Step, done uint64, at record.Moment) {
	step.Done = done
	s.CommitHistory(step, done, at.Level)
	if interval := &step.StoreInterval; interval.isEnabled() {
		interval.storedAt = at.Now
		interval.hasSuccessfulRound = true
	}
}

func (s *Step) allHaveVoted() bool { return len(s.PositionsWith(memberVoted)) == len(s.Group) }

// The placement lets owners take turns, and an owner is usually a token. These are the names of the
// other owners. No token has a space in its ID.
const (
	loopOwner = "loop " // followed by its ID
	noToken   = "no token"
)

// TurnsIn returns the owner in whose name a live task takes turns in the placement: its job, its
// loop or its token. side tells whether a client waits for a deployed call, and is 0 for other
// tasks. The job and the step of the task can be nil.
func TurnsIn(task *record.Task, side placement.Side, job *record.Job, step *Step, level uint64) placement.Turns {
	switch {
	case level < since.CommonTurns:
		return placement.Turns{OfSide: task.ShareIn(side)}
	case job.HasToken() && side == 0:
		return job.TurnsOf(task, level)
	case step.hasBegunWith(task):
		return placement.Turns{OfOwner: task.ShareOf(loopOwner + step.ID), Role: placement.OfLoop}
	}
	return placement.Turns{OfOwner: task.ShareOf(cmp.Or(task.By, noToken)), Role: placement.Single, OfSide: task.ShareIn(side)}
}

// hasBegunWith reports whether a live task belongs to a loop, and is not a part of its first round.
// The answer never changes, because the first round ends after its parts. s can be nil.
func (s *Step) hasBegunWith(task *record.Task) bool {
	isLoop := s != nil && s.IsLoop()
	return isLoop && (s.Done > 0 || !task.IsPart())
}

// CreatesParts reports whether a loop will create further parts without another command.
func (s *Step) CreatesParts() bool {
	switch {
	case s.Undone || s.Ending || s.HasSucceeded():
		return false
	case s.ResumeFrom != 0: // a resumption is going through the failed tasks
		return true
	case s.Round > s.Done && s.LacksParts() && !s.Refused: // the present round lacks some parts
		return true
	}
	return !s.NeedsRepair() && !s.StopsAfterRound() && s.Round < s.Rounds
}

// NeedsItsToken reports whether a loop runs, or can go on when its failed tasks are retried. A
// stopped loop continues only with an OpenStep, which gives it the token of that command.
func (s *Step) NeedsItsToken() bool {
	return !s.Undone && !s.Ending && !s.HasSucceeded() && !s.IsStopped()
}
