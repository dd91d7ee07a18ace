package loops

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// These are the counters of a round, in the order in which State.advanceLoop uses them. Round is
// the newest round that has begun, and Done the newest that the members show. For example, a loop
// in its ordinary round 8 has Round 8 and Done 7. Within a store interval, Done stays at the last
// stored round while Round goes on.

// HasSucceeded reports whether a loop has run all its rounds, or all members have voted to end it.
func (x *Step) HasSucceeded() bool { return x.Agreed || x.Done == x.Rounds }

// IsStopped reports whether a loop that was told to stop has ended its last round.
func (x *Step) IsStopped() bool {
	return x.StopsAfterRound() && x.Done == x.Round && x.Failed == 0
}

// StopsAfterRound reports whether a stop lets no further round begin. A loop first catches up to a
// failure.
func (x *Step) StopsAfterRound() bool { return x.Stopping && !x.isCatchingUp() }

// HasFailed reports whether a task of a loop has failed for good. A loop that catches up to the
// failure has not failed yet.
func (x *Step) HasFailed() bool { return x.Failed > 0 && !x.defersFailure() }

// NeedsRepair reports whether a loop waits for its user, because a task has failed or a part was
// refused.
func (x *Step) NeedsRepair() bool { return x.HasFailed() || x.Refused }

// LacksParts reports whether some parts of the present round are yet to be created.
func (x *Step) LacksParts() bool { return x.Created < uint64(len(x.Group)) }

// BeginRound counts the round up. The round has no parts yet.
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

// NewPartID returns the ID of the next part for a position. A fast-path run can end in its first
// round, and a late report of an opening task must not pass for that round's part.
func (x *Step) NewPartID(position int) string {
	id := x.PartID(x.Round, position)
	if x.StoreInterval.IsIn(OpeningFastPath) {
		// An opening task has "/o" in its ID where a part has "/r".
		return x.ID + "/o" + strings.TrimPrefix(id, x.ID+"/r")
	}
	return id
}

// suffixOf returns the number at the end of the IDs of a round's parts.
func (x *Step) suffixOf(round uint64) uint64 {
	switch h := &x.StoreInterval; {
	case h.suffix == 0:
		return x.Serial
	case round <= h.renamedAfter:
		return h.keptSuffix
	default:
		return h.suffix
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
	// A Passing refusal is caused by the present state, such as a full memory, and can end by
	// itself.
	x.Refused = !r.Passing
	if x.Refused {
		l.LoseStoreInterval(x, r.Detail, now)
	}
	return false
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

// AdvanceSuperstep goes on to the next superstep if the present one has no live task left. It
// reports whether messages may be released. If one of them cannot run on a working copy, it begins
// a store instead.
func (l *Store) AdvanceSuperstep(x *Step, at record.Moment) bool {
	if x.inSuperstep[x.Superstep] != 0 || x.Live == 0 {
		return true
	}
	if x.StoreInterval.Phase == Computing && x.StoreInterval.Wanted == byMessage {
		x.StoreInterval.explain(byMessage)
		l.beginStore(x, at)
		return false
	}
	x.Superstep = x.nextSuperstep(at.Level)
	return true
}

// nextSuperstep returns the superstep that follows an empty one. Several can be empty: if a request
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

// HasCompletedRound reports whether all parts and messages of a round that has begun have
// succeeded.
func (x *Step) HasCompletedRound() bool {
	return x.Round > x.Done && x.Live == 0 && !x.LacksParts() && !x.NeedsRepair()
}

// CountRound adds a complete round to the metrics. The tasks that open a fast-path run are no
// round.
func (l *Store) CountRound(x *Step) {
	switch h := &x.StoreInterval; {
	case h.IsIn(OpeningFastPath):
	case h.IsIn(ReportingFastPath):
		l.counts.FastPathRounds++
	default:
		l.counts.Rounds++
	}
}

// TakeCounts returns the rounds and messages since its last call.
func (l *Store) TakeCounts() (counts record.LoopCounts) {
	counts, l.counts = l.counts, record.LoopCounts{}
	return counts
}

// EndOrdinaryRound follows a complete round whose tasks have stored their changes themselves.
func (d *WorkingCopyHomes) EndOrdinaryRound(x *Step, at record.Moment) {
	d.measureRound(x, at)
	x.StoreInterval.shortage.countRound()
	p := &x.StoreInterval.Pace
	p.stopClock(at.Now, &p.Round, &p.store) // an ordinary round stores each member too
	d.steps.storeRounds(x, x.Round, at)
	x.Agreed = x.allHaveVoted() && x.Failed == 0 // the rounds before a failure had no such vote
}

// EndUncommittedRound follows a complete round on working copies. It returns the reason for which
// that round wants a store, or NoCause.
func (d *WorkingCopyHomes) EndUncommittedRound(x *Step, at record.Moment) StoreCause {
	h := &x.StoreInterval
	x.Superstep = max(x.Superstep, h.FastPath.superstep) // the next layout asks whether the round has sent messages
	h.FastPath = fastPathRun{}
	d.measureRound(x, at)
	d.judgeRound(x, h.Pace.elapsed(at.Now), at.Level)
	h.Pace.stopClock(at.Now, &h.Pace.Round)
	return h.Wanted
}

// StoreIfDue follows EndUncommittedRound. It begins the store if there is a cause, if the time of
// the interval is over, or if no round follows, and reports whether it has.
func (l *Store) StoreIfDue(x *Step, cause StoreCause, at record.Moment) bool {
	x.StoreInterval.explain(cause)
	isLast := x.StopsAfterRound() || x.Round >= x.lastOfStoreInterval() || x.allHaveVoted()
	if !isLast && at.Now < x.StoreInterval.dueAt() && cause == NoCause {
		return false
	}
	l.beginStore(x, at)
	return true
}

// storeRounds records that the namespaces show all rounds up to done.
func (l *Store) storeRounds(x *Step, done uint64, at record.Moment) {
	x.Done = done
	l.CommitHistory(x, done, at.Level)
	if h := &x.StoreInterval; h.every != 0 {
		h.storedAt, h.proven = at.Now, true
	}
}

func (x *Step) allHaveVoted() bool { return len(x.PositionsWith(memberVoted)) == len(x.Group) }

// The placement lets owners take turns, and an owner is usually a token. These are the names of the
// other owners. No token has a space in its ID.
const (
	loopOwner = "loop " // followed by its ID
	noToken   = "no token"
)

// TurnsIn returns the shares for which a live task takes turns in the placement. side tells whether
// a client waits for the task, and can be 0. j and x are its job and its step, and can be nil.
func TurnsIn(t *record.Task, side placement.Side, j *record.Job, x *Step, level uint64) placement.Turns {
	switch {
	case level < since.CommonTurns:
		return placement.Turns{OfSide: t.ShareIn(side)}
	case j.HasToken() && side == 0:
		return j.TurnsOf(t, level)
	case x.hasBegunWith(t):
		return placement.Turns{OfOwner: t.ShareOf(loopOwner + x.ID), Role: placement.OfLoop}
	}
	return placement.Turns{OfOwner: t.ShareOf(cmp.Or(t.By, noToken)), Role: placement.Single, OfSide: t.ShareIn(side)}
}

// hasBegunWith reports whether a live task belongs to a loop, and is not a part of its first round.
// The answer never changes, because the first round ends after its parts. x can be nil.
func (x *Step) hasBegunWith(t *record.Task) bool {
	isLoop := x != nil && x.IsLoop()
	return isLoop && (x.Done > 0 || !t.IsPart())
}

// CreatesParts reports whether a loop will create further parts without another command.
func (x *Step) CreatesParts() bool {
	switch {
	case x.Undone || x.Ending || x.HasSucceeded():
		return false
	// ResumeFrom is set while a resumption goes through the failed tasks.
	case x.ResumeFrom != 0, x.Round > x.Done && x.LacksParts() && !x.Refused:
		return true
	}
	return !x.NeedsRepair() && !x.StopsAfterRound() && x.Round < x.Rounds
}

// NeedsItsToken reports whether a loop runs, or can go on when its failed tasks are retried. A
// stopped loop continues only with an OpenStep, which gives it the token of that command.
func (x *Step) NeedsItsToken() bool {
	return !x.Undone && !x.Ending && !x.HasSucceeded() && !x.IsStopped()
}
