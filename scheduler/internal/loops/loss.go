package loops

import (
	"fmt"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A store interval that lacks one working copy is worthless, because the other members have sent to
// it and received from it. So a loss drops all tasks, votes and deltas of the interval, and the
// loop continues after its stored round. Each loss halves the interval, and each store doubles it
// again.
//
// A task that fails drops the store interval too, and the loop then catches up (see catchUpPlan).
// Each of these words has one meaning:
//
//	abandon  enter the phase Lost, for any reason
//	lose     abandon, count that as a loss, and halve the next interval
//	discard  remove what is left of an abandoned interval, in the phase Discarding
//	dropped  in the phase Lost or Discarding; to drop is to abandon and then discard
//	spoilt   unfit for a store because of one of its tasks, for example one that has failed
//	void     said of a task that ends without a record

// losses has the facts about a loop's dropped store intervals.
type losses struct {
	Count    uint64 // all losses of the loop
	inRow    uint64 // since the last store
	halvings uint64 // of the interval
	LastLoss string // the cause of the newest one

	failedRound  uint64 // the failed tasks of the loop belong to this dropped round; otherwise 0
	retriedRound uint64 // below the level DefaultStoreIntervals: the round of the last failure that has used a retry
	retries      uint64 // used in that round

	// A repeated round needs new task IDs. The ID of a part is LOOP/rROUND-POSITION-SUFFIX, such as
	// "sim/r17-0-5", and the suffix is at first the serial of the step. After a discard, the rounds
	// after renamedAfter use suffix, and the round renamedAfter itself keeps keptSuffix. All three
	// are 0 before the first discard.
	renamedAfter, suffix, keptSuffix uint64
}

// maxHalvings limits how often losses halve the length of a store interval.
const maxHalvings = 30

// maxLossCause is the greatest length of losses.LastLoss in characters.
const maxLossCause = 300

// LoseStoreInterval lets a loop repeat the rounds of its store interval.
func (l *Store) LoseStoreInterval(x *Step, cause string, now int64) {
	h := &x.StoreInterval
	if !h.CanBeLost() {
		return
	}
	h.Count++
	h.inRow++
	h.halvings = min(h.halvings+1, maxHalvings)
	h.LastLoss = fmt.Sprintf("%.*s", maxLossCause, cause)
	l.AbandonStoreInterval(x, now)
}

// AbandonStoreInterval lets advanceStep drop the store interval of a loop, unless there is none or
// its store is decided.
func (l *Store) AbandonStoreInterval(x *Step, now int64) {
	if x.StoreInterval.CanBeLost() {
		x.StoreInterval.Enter(Lost)
		l.Changed(x, now)
	}
}

// BeginDiscard follows the loss of a store interval. It ends the interval's fast-path run, and
// returns the number of that run if there was one.
func (x *Step) BeginDiscard() (fastPath uint64, hadFastPath bool) {
	h := &x.StoreInterval
	h.Enter(Discarding)
	if h.FastPath.phase == noFastPath {
		return 0, false
	}
	fastPath, h.FastPath = h.FastPath.Number, fastPathRun{}
	return fastPath, true
}

// IsDropped reports whether a live task belongs to a lost store interval. It must not run on the
// committed items.
func (l *Store) IsDropped(t *record.Task) bool {
	x := l.StepOf(t)
	return x != nil && (x.StoreInterval.Phase == Lost || x.StoreInterval.Phase == Discarding)
}

// EndDiscard returns a loop to the end of its stored round, when nothing is left of the lost store
// interval. The IDs of later parts end in the suffix, which the farm has never used.
func (l *Store) EndDiscard(x *Step, suffix, level uint64) {
	h := &x.StoreInterval
	h.renamedAfter, h.keptSuffix, h.suffix = x.Done, x.suffixOf(x.Done), suffix
	// A loop normally has to prove itself with a successful ordinary round before its next store
	// interval. A loop that catches up without a loss is exempt, because an ordinary round could
	// fail halfway, with the changes of only some members committed.
	h.proven = x.isCatchingUp() && h.inRow == 0
	h.Pace.Since = 0
	h.Enter(Closed)
	l.RollBackHistory(x, x.Done, level)
	// The stored round is the present one again, and has all its parts.
	x.Round, x.Created = x.Done, uint64(len(x.Group))
	x.Refusal, x.Refused, x.Stalled = "", false, nil
}

// DropSpoilt drops a store interval that cannot take the report of one of its tasks, and reports
// whether it has. checked is the result of the report's checks.
func (d *WorkingCopyHomes) DropSpoilt(x *Step, t *record.Task, c *record.Complete, checked record.Result, at record.Moment) bool {
	// Catching up needs its feature level, and follows only a task that has run code.
	canCatchUp := at.Level >= since.DefaultStoreIntervals && !x.IsStoreTask(t)
	hasRetry := c.Status == record.Failure && checked.Code == record.OK && t.Retries > 0 && !t.Cancelling
	switch {
	case canCatchUp && d.outgrowsStoreInterval(x, t, c, d.namespaces.Get(t.Namespace)):
		// With MaxRounds, all further rounds are ordinary, until the loop gets other code.
		d.steps.RepeatRound(x, record.MaxRounds, at.Now)
		return true
	case canCatchUp && hasRetry:
		d.steps.retryInStoreInterval(x, t, c, at.Now)
		return true
	}
	cause := x.lossInReport(t, c, checked)
	if cause == "" {
		return false
	}
	if canCatchUp && c.Status == record.WorkingCopyLost { // the round may be to blame, for example if it needs too much memory
		x.planCatchUp(x.Round)
	}
	d.steps.LoseStoreInterval(x, cause, at.Now)
	return true
}

// lossInReport returns the cause for which the report of a task in a store interval is a loss, or
// "". checked is the result of the report's checks.
func (x *Step) lossInReport(t *record.Task, c *record.Complete, checked record.Result) string {
	h := &x.StoreInterval
	continuesWorkingCopy := c.StoreInterval == h.Number && c.WorkingCopy == h.workingCopies[x.Positions[t.Namespace]]
	if cause := x.lossAroundFastPath(t, c, checked); cause != "" {
		return cause
	}
	switch {
	case c.Status == record.WorkingCopyLost, c.Status.Faulted(), c.Status == record.Elsewhere:
		return fmt.Sprintf("worker %s has lost the variables of namespace %s: %s", t.Worker, t.Namespace, c.Cause)
	case c.Status == record.Success && !continuesWorkingCopy:
		return fmt.Sprintf("worker %s had outdated variables of namespace %s", t.Worker, t.Namespace)
	case x.IsStoreTask(t) && (checked.Code != record.OK || c.Status != record.Success):
		return fmt.Sprintf("namespace %s could not be stored: %s%s", t.Namespace, checked.Detail, c.Cause)
	case c.Status == record.Failure && checked.Code == record.OK && x.takeRetry(t):
		return fmt.Sprintf("a task in namespace %s has failed in round %d, and had a retry left: %s", t.Namespace, x.Round, c.Cause)
	}
	return ""
}

// takeRetry uses up a retry of a task that fails, and reports whether one was left. The task does
// not outlive its store interval, so all failures of one round share the count. This is the rule
// below the level DefaultStoreIntervals. From that level on, DropSpoilt passes a task with a retry
// to retryInStoreInterval before it gets here.
func (x *Step) takeRetry(t *record.Task) bool {
	h := &x.StoreInterval
	if h.retriedRound != x.Round {
		h.retriedRound, h.retries = x.Round, 0
	}
	if t.Cancelling || h.retries >= uint64(t.Retries) {
		return false
	}
	h.retries++
	return true
}

// leaveStoreInterval follows the end of a task in a loop, for LeaveStep. It marks as Void the tasks
// that end without a record: those that only store a working copy or open a fast-path run, and
// those of a dropped interval.
func (l *Store) leaveStoreInterval(x *Step, t *record.Task, at record.Moment) {
	h := &x.StoreInterval
	switch {
	case x.IsStoreTask(t) && t.State == record.Succeeded:
		// The task has only stored a working copy.
		t.Link().Void = true
	case x.IsStoreTask(t):
		// The store lacks this member, so the loop repeats the interval.
		t.Link().Void = true
		l.LoseStoreInterval(x, "the task that stores namespace "+t.Namespace+" has failed or was cancelled", at.Now)
	case l.IsDropped(t), x.OpensFastPath(t) && t.State == record.Succeeded:
		// The work of the task is dropped, or it has run no code.
		t.Link().Void = true
	case t.State != record.Succeeded && h.CanBeLost():
		l.failInStoreInterval(x, t, at)
	case t.State == record.Failed && h.catchUp.isSkipped && x.ContinuesFailure(t):
		// The user has skipped this message, and it has failed again in the repeated round.
		t.Link().Void, h.catchUp.isSkipped = true, false
	}
}

// A task that fails has spoilt its working copy, and with it the store interval. From the level
// DefaultStoreIntervals on, the loop then catches up: it computes the rounds before the failure
// again, and stores them. So the members show what they would show after ordinary rounds.
//
// Suppose that the last store has round 10, and a task fails in round 17. That task stays as the
// failure of the loop, because random code might not fail again. The loop repeats the rounds 11 to
// 16, and only then counts as failed. Round 17 runs again, as an ordinary round, if the user
// repairs the failure or the task has a retry left.
//
// Random code can also fail while the loop catches up. That is a miss, and the first error stays.
// Each miss halves the rounds up to the next store, and the loop gives up when a single round keeps
// failing.

// catchUpPlan has the facts about the last store interval that a task has spoilt. It is zero below the
// level DefaultStoreIntervals.
type catchUpPlan struct {
	last           uint64 // the loop catches up until it has stored this round
	failedAttempts uint64 // number of misses; each store subtracts one
	ordinaryUntil  uint64 // no later round up to this one is in a store interval

	// The repeated round has new tasks. These fields let one of them continue the task that has
	// failed.
	round, position uint64
	inPart          bool // otherwise a message has failed
	usesRetry       bool // the next failure there counts twice
	isSkipped       bool // the next failure there does not stall the loop, see SkipMessage
}

const (
	// RoundsAfterFailure is the number of ordinary rounds after a failed attempt. In these, a retry
	// costs one task and no store interval.
	RoundsAfterFailure = 10
	// triesOfRound lets the loop tolerate three misses when only one round is left: 8 can be halved
	// three times before the next halving gives 0. See planCatchUp.
	triesOfRound = 1 << 3
)

// failInStoreInterval follows the end of a task in a store interval that has failed for good, or
// was cancelled.
func (l *Store) failInStoreInterval(x *Step, t *record.Task, at record.Moment) {
	h := &x.StoreInterval
	switch {
	case at.Level < since.DefaultStoreIntervals:
		// The older rule: the loop fails at once, and does not catch up.
		h.failedRound = x.Round
	case !x.hasFailedRound():
		// The first failure keeps its record, as the failure of the loop.
		x.planCatchUp(x.Round)
		x.rememberFailure(t, false)
		h.failedRound = x.Round
	case t.State == record.Cancelled:
		// The first failure stays. The loop catches up at most to the round before this one.
		t.Link().Void = true
		h.catchUp.last = min(h.catchUp.last, x.Round-1)
	default:
		// A miss: the first failure stays, and the loop tries fewer rounds.
		t.Link().Void = true
		x.planCatchUp(x.Round)
	}
	l.AbandonStoreInterval(x, at.Now)
}

// retryInStoreInterval follows the failure of a task that has a retry left. An attempt with a
// checkpoint repeats without using that retry, because the checkpoint goes with its task.
func (l *Store) retryInStoreInterval(x *Step, t *record.Task, c *record.Complete, now int64) {
	// An attempt that has saved a checkpoint reports Undraftable.
	if !x.hasFailedRound() && !c.Undraftable {
		x.rememberFailure(t, true)
	}
	l.RepeatRound(x, x.Round+RoundsAfterFailure, now)
}

// RepeatRound drops a store interval whose present round must run as an ordinary one. The interval
// enters the phase Lost, but that is not counted as a loss, and halves no interval.
func (l *Store) RepeatRound(x *Step, ordinaryUntil uint64, now int64) {
	x.planCatchUp(ordinaryUntil)
	l.AbandonStoreInterval(x, now)
}

// rememberFailure records the task that has spoilt a store interval.
func (x *Step) rememberFailure(t *record.Task, usesRetry bool) {
	c := &x.StoreInterval.catchUp
	standsForMessage := x.ReportsFastPath(t) && x.StoreInterval.FastPath.superstep > 0
	c.round, c.position, c.inPart = x.Round, uint64(x.Positions[t.Namespace]), t.IsPart() && !standsForMessage
	c.usesRetry, c.isSkipped = usesRetry, false
}

// planCatchUp plans the rounds after the end of a store interval whose present round is spoilt. The
// loop catches up to the round before it. The spoilt round and those up to ordinaryUntil will be
// ordinary ones.
func (x *Step) planCatchUp(ordinaryUntil uint64) {
	c := &x.StoreInterval.catchUp
	if !x.hasFailedRound() {
		c.last, c.failedAttempts = x.Round-1, 0
		c.stayOrdinary(ordinaryUntil)
		return
	}
	c.failedAttempts++
	// This is a miss. Each miss halves the tries, and the loop stops catching up when none is left.
	// With one round to go, that happens at the fourth miss, and with two at the fifth.
	hasTryLeft := x.isCatchingUp() && ((c.last-x.Done)*triesOfRound)>>c.failedAttempts > 0
	if !hasTryLeft {
		c.last = x.Done
	}
}

// stayOrdinary keeps the rounds up to the given one out of store intervals.
func (c *catchUpPlan) stayOrdinary(round uint64) { c.ordinaryUntil = max(c.ordinaryUntil, round) }

// hasFailedRound reports whether a failure in a dropped round stands as the failure of the loop.
func (x *Step) hasFailedRound() bool { return x.StoreInterval.failedRound != 0 }

func (x *Step) isCatchingUp() bool { return x.StoreInterval.catchUp.last > x.Done }

// defersFailure reports whether a loop catches up before its failure counts.
func (x *Step) defersFailure() bool {
	return x.isCatchingUp() && x.hasFailedRound() && x.Failed == 1
}

// ReachedRound returns the newest round that a loop has begun, even if it has gone back to catch
// up.
func (x *Step) ReachedRound(level uint64) uint64 {
	if level >= since.DefaultStoreIntervals && x.Failed > 0 {
		return max(x.Round, x.StoreInterval.failedRound)
	}
	return max(x.Round, x.StoreInterval.catchUp.last)
}

// lastOfStoreInterval returns the round with which the open store interval ends at the latest.
func (x *Step) lastOfStoreInterval() uint64 {
	if !x.isCatchingUp() {
		return x.Rounds
	}
	c := &x.StoreInterval.catchUp
	return min(x.Rounds, x.Done+max((c.last-x.Done)>>c.failedAttempts, 1))
}

// ContinuesFailure reports whether a task of a loop, which can be nil, may take the place of the
// one that has spoilt a store interval.
func (x *Step) ContinuesFailure(t *record.Task) bool {
	if x == nil || x.StoreInterval.catchUp.round == 0 || x.StoreInterval.IsOpen() {
		return false
	}
	c := &x.StoreInterval.catchUp
	return c.round == x.Round && x.Group[c.position] == t.Namespace && c.inPart == t.IsPart()
}

// TakeUsedRetries returns the number of retries that a failed task has used in a dropped store
// interval.
func (l *Store) TakeUsedRetries(t *record.Task) uint32 {
	x := l.StepOf(t)
	if !x.ContinuesFailure(t) || !x.StoreInterval.catchUp.usesRetry {
		return 0
	}
	x.StoreInterval.catchUp.usesRetry = false
	l.Touch(x)
	return 1
}

// IsSpoilt reports whether a finished task has failed in a store interval that was dropped. An
// ordinary round can fail too while the loop catches up.
func (l *Store) IsSpoilt(t *record.Task) bool {
	if !t.StallsLoop() {
		return false
	}
	h := &l.StepOf(t).StoreInterval
	// Sent and suffix are both taken from Counters.Order, the rising number that orders the tasks
	// of the farm. So a lower Sent means that the task has joined the loop before the end of the
	// last discard.
	return h.failedRound != 0 && (h.Phase != Closed || t.Link().Sent < h.suffix)
}

// StandsForMessage reports whether a finished task is the failure of a message in a dropped store
// interval. That can be the message itself, or the part that has reported its failure on the fast
// path.
func (l *Store) StandsForMessage(t *record.Task) bool {
	if !l.IsSpoilt(t) {
		return false
	}
	h := &l.StepOf(t).StoreInterval
	return t.State == record.Failed && h.catchUp.round == h.failedRound && !h.catchUp.inPart
}

// SkipFailure lets the repeated round go on when the message that has spoilt the store interval
// fails again.
func (x *Step) SkipFailure() { x.StoreInterval.catchUp.isSkipped = true }

// ForgetFailedRound follows the repair of the last task that has failed in a dropped store
// interval.
func (x *Step) ForgetFailedRound() { x.StoreInterval.failedRound = 0 }
