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
	Count       uint64 // all losses of the loop
	lossesInRow uint64 // losses since the last store
	halvings    uint64 // how often the length of the next interval is halved
	LastLoss    string // the cause of the newest loss

	failedRound  uint64 // the failed tasks of the loop belong to this dropped round; otherwise 0
	retriedRound uint64 // below the level DefaultStoreIntervals: the round of the last failure that has used a retry
	retries      uint64 // number of retries that this round has used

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
func (s *Store) LoseStoreInterval(step *Step, cause string, now int64) {
	interval := &step.StoreInterval
	if !interval.CanBeLost() {
		return
	}
	interval.Count++
	interval.lossesInRow++
	interval.halvings = min(interval.halvings+1, maxHalvings)
	interval.LastLoss = fmt.Sprintf("%.*s", maxLossCause, cause)
	s.AbandonStoreInterval(step, now)
}

// AbandonStoreInterval lets State.advanceStep drop the store interval of a loop, unless there is
// none or its store is decided.
func (s *Store) AbandonStoreInterval(step *Step, now int64) {
	if step.StoreInterval.CanBeLost() {
		step.StoreInterval.Enter(Lost)
		s.Changed(step, now)
	}
}

// BeginDiscard moves a store interval from the phase Lost to Discarding. It ends the interval's
// fast-path run, and returns the number of that run if there was one.
func (s *Step) BeginDiscard() (fastPath uint64, hadFastPath bool) {
	interval := &s.StoreInterval
	interval.Enter(Discarding)
	if interval.FastPath.phase == noFastPath {
		return 0, false
	}
	fastPath = interval.FastPath.Number
	interval.FastPath = fastPathRun{}
	return fastPath, true
}

// IsDropped reports whether a live task belongs to a lost store interval. It must not run on the
// committed items.
func (s *Store) IsDropped(task *record.Task) bool {
	step := s.StepOf(task)
	return step != nil && (step.StoreInterval.Phase == Lost || step.StoreInterval.Phase == Discarding)
}

// EndDiscard returns a loop to the end of its stored round, when nothing is left of the lost store
// interval. The IDs of later parts end in the suffix, which the farm has never used.
func (s *Store) EndDiscard(step *Step, suffix, level uint64) {
	interval := &step.StoreInterval
	interval.keptSuffix = step.suffixOf(step.Done)
	interval.renamedAfter = step.Done
	interval.suffix = suffix
	// A loop normally has to prove itself with a successful ordinary round before its next store
	// interval. A loop that catches up without a loss is exempt, because an ordinary round could
	// fail halfway, with the changes of only some members committed.
	interval.hasSuccessfulRound = step.isCatchingUp() && interval.lossesInRow == 0
	interval.Pace.Since, interval.cadence.round = 0, roundMeasures{}
	interval.Enter(Closed)
	s.RollBackHistory(step, step.Done, level)
	// The stored round is the present one again, and has all its parts.
	step.Round = step.Done
	step.Created = uint64(len(step.Group))
	step.Refusal, step.Refused = "", false
	step.Stalled = nil
}

// DiscardUndoneRound returns an undone loop to the end of its last complete round. It discards the
// present round like a store interval without working copies. The farm has never used the suffix.
func (s *Store) DiscardUndoneRound(step *Step, suffix, level uint64) {
	step.StoreInterval.Number = suffix // only a loop with such a number stores its suffix
	s.EndDiscard(step, suffix, level)
}

// DropSpoilt drops a store interval that cannot take the report of one of its tasks, and reports
// whether it has. checked is the result of the report's checks.
func (h *WorkingCopyHomes) DropSpoilt(step *Step, task *record.Task, report *record.Complete, checked record.Result, at record.Moment) bool {
	// Catching up needs its feature level, and follows only a task that has run code.
	canCatchUp := at.Level >= since.DefaultStoreIntervals && !step.IsStoreTask(task)
	hasRetry := report.Status == record.Failure && checked.Code == record.OK && task.Retries > 0 && !task.Cancelling
	switch {
	case canCatchUp && h.outgrowsStoreInterval(step, task, report, h.namespaces.Get(task.Namespace)):
		// With MaxRounds, all further rounds are ordinary, until the loop gets other code.
		h.steps.RepeatRound(step, record.MaxRounds, at.Now)
		return true
	case canCatchUp && hasRetry:
		h.steps.retryInStoreInterval(step, task, report, at.Now)
		return true
	}
	cause := step.lossInReport(task, report, checked)
	if cause == "" {
		return false
	}
	if canCatchUp && report.Status == record.WorkingCopyLost {
		// The round may be to blame, for example if it needs too much memory.
		step.planCatchUp(step.Round)
	}
	h.steps.LoseStoreInterval(step, cause, at.Now)
	return true
}

// lossInReport returns the cause for which the report of a task in a store interval is a loss, or
// "". checked is the result of the report's checks.
func (s *Step) lossInReport(task *record.Task, report *record.Complete, checked record.Result) string {
	interval := &s.StoreInterval
	// The report names the interval, and the number of tasks that its working copy had run before.
	continuesWorkingCopy := report.StoreInterval == interval.Number && report.WorkingCopy == interval.acceptedTasks[s.Positions[task.Namespace]]
	if cause := s.lossAroundFastPath(task, report, checked); cause != "" {
		return cause
	}
	switch {
	case report.Status == record.WorkingCopyLost, report.Status.Faulted(), report.Status == record.Elsewhere:
		return fmt.Sprintf("worker %s has lost the variables of namespace %s: %s", task.Worker, task.Namespace, report.Cause)
	case report.Status == record.Success && !continuesWorkingCopy:
		return fmt.Sprintf("worker %s had outdated variables of namespace %s", task.Worker, task.Namespace)
	case s.IsStoreTask(task) && (checked.Code != record.OK || report.Status != record.Success):
		return fmt.Sprintf("namespace %s could not be stored: %s%s", task.Namespace, checked.Detail, report.Cause)
	case report.Status == record.Failure && checked.Code == record.OK && s.takeRetry(task):
		return fmt.Sprintf("a task in namespace %s has failed in round %d, and had a retry left: %s", task.Namespace, s.Round, report.Cause)
	}
	return ""
}

// takeRetry uses up a retry of a task that fails, and reports whether one was left. The task does
// not outlive its store interval, so all failures of one round share the count. This is the rule
// below the level DefaultStoreIntervals. From that level on, DropSpoilt passes a task with a retry
// to retryInStoreInterval before it gets here.
func (s *Step) takeRetry(task *record.Task) bool {
	interval := &s.StoreInterval
	if interval.retriedRound != s.Round {
		interval.retriedRound, interval.retries = s.Round, 0
	}
	if task.Cancelling || interval.retries >= uint64(task.Retries) {
		return false
	}
	interval.retries++
	return true
}

// leaveStoreInterval handles the end of a task in a loop, for LeaveStep. It marks as Void the tasks
// that end without a record: those that only store a working copy or open a fast-path run, and
// those of a dropped interval.
func (s *Store) leaveStoreInterval(step *Step, task *record.Task, at record.Moment) {
	interval := &step.StoreInterval
	switch {
	case step.IsStoreTask(task) && task.State == record.Succeeded:
		// The task has only stored a working copy.
		task.Link().Void = true
	case step.IsStoreTask(task):
		// The store lacks this member, so the loop repeats the interval.
		task.Link().Void = true
		s.LoseStoreInterval(step, "the task that stores namespace "+task.Namespace+" has failed or was cancelled", at.Now)
	case s.IsDropped(task), step.OpensFastPath(task) && task.State == record.Succeeded:
		// The work of the task is dropped, or it has run no code.
		task.Link().Void = true
	case task.State != record.Succeeded && interval.CanBeLost():
		s.failInStoreInterval(step, task, at)
	case task.State == record.Failed && interval.catchUp.isSkipped && step.ContinuesFailure(task):
		// The user has skipped this message, and it has failed again in the repeated round.
		task.Link().Void = true
		interval.catchUp.isSkipped = false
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

// catchUpPlan has the facts about the last store interval that a task has spoilt. It is zero below
// the level DefaultStoreIntervals.
type catchUpPlan struct {
	targetRound   uint64 // the loop catches up until it has stored this round
	misses        uint64 // failures while the loop catches up; each store subtracts one
	ordinaryUntil uint64 // after catching up, the rounds up to this one are ordinary

	// The repeated round has new tasks. These fields let one of them continue the task that has
	// failed.
	failureRound, failurePosition uint64
	failedInPart                  bool // otherwise a message has failed
	usesRetry                     bool // the dropped attempt has used a retry, see TakeUsedRetries
	isSkipped                     bool // the next failure there does not stall the loop, see SkipFailure
}

const (
	// RoundsAfterFailure is the number of ordinary rounds after a failed attempt. In these, a retry
	// costs one task and no store interval.
	RoundsAfterFailure = 10
	// triesOfRound lets the loop tolerate three misses when only one round is left: 8 can be halved
	// three times before the next halving gives 0. See planCatchUp.
	triesOfRound = 1 << 3
)

// failInStoreInterval handles a task in a store interval that has failed for good, or was
// cancelled.
func (s *Store) failInStoreInterval(step *Step, task *record.Task, at record.Moment) {
	interval := &step.StoreInterval
	switch {
	case at.Level < since.DefaultStoreIntervals:
		// The older rule: the loop fails at once, and does not catch up.
		interval.failedRound = step.Round
	case !step.hasFailedRound():
		// The first failure keeps its record, as the failure of the loop.
		step.planCatchUp(step.Round)
		step.rememberFailure(task)
		interval.failedRound = step.Round
	case task.State == record.Cancelled:
		// The first failure stays. The loop catches up at most to the round before this one.
		task.Link().Void = true
		interval.catchUp.targetRound = min(interval.catchUp.targetRound, step.Round-1)
	default:
		// A miss: the first failure stays, and the loop tries fewer rounds.
		task.Link().Void = true
		step.planCatchUp(step.Round)
	}
	s.AbandonStoreInterval(step, at.Now)
}

// retryInStoreInterval repeats the round of a failed task that has a retry left. An attempt with a
// checkpoint repeats without using that retry, because the checkpoint goes with its task.
func (s *Store) retryInStoreInterval(step *Step, task *record.Task, report *record.Complete, now int64) {
	// An attempt that has saved a checkpoint reports Undraftable.
	if !step.hasFailedRound() && !report.Undraftable {
		step.rememberFailure(task)
		step.StoreInterval.catchUp.usesRetry = true
	}
	s.RepeatRound(step, step.Round+RoundsAfterFailure, now)
}

// RepeatRound drops a store interval whose present round must run as an ordinary one. The interval
// enters the phase Lost, but that is not counted as a loss, and halves no interval.
func (s *Store) RepeatRound(step *Step, ordinaryUntil uint64, now int64) {
	step.planCatchUp(ordinaryUntil)
	s.AbandonStoreInterval(step, now)
}

// rememberFailure records the task that has spoilt a store interval.
func (s *Step) rememberFailure(task *record.Task) {
	// After superstep 0, the part that reports a fast-path run brings the failure of a message.
	standsForMessage := s.ReportsFastPath(task) && s.StoreInterval.FastPath.lastSuperstep > 0
	plan := &s.StoreInterval.catchUp
	plan.failureRound = s.Round
	plan.failurePosition = uint64(s.Positions[task.Namespace])
	plan.failedInPart = task.IsPart() && !standsForMessage
	plan.usesRetry, plan.isSkipped = false, false
}

// planCatchUp plans the rounds after the end of a store interval whose present round is spoilt. The
// loop catches up to the round before it. The spoilt round and those up to ordinaryUntil will be
// ordinary ones.
func (s *Step) planCatchUp(ordinaryUntil uint64) {
	plan := &s.StoreInterval.catchUp
	if !s.hasFailedRound() {
		plan.targetRound, plan.misses = s.Round-1, 0
		plan.stayOrdinary(ordinaryUntil)
		return
	}
	plan.misses++
	// This is a miss. Each miss halves the tries, and the loop stops catching up when none is left.
	// With one round to go, that happens at the fourth miss, and with two at the fifth.
	hasTryLeft := s.isCatchingUp() && ((plan.targetRound-s.Done)*triesOfRound)>>plan.misses > 0
	if !hasTryLeft {
		plan.targetRound = s.Done
	}
}

// stayOrdinary keeps the rounds up to the given one out of store intervals.
func (p *catchUpPlan) stayOrdinary(round uint64) { p.ordinaryUntil = max(p.ordinaryUntil, round) }

// hasFailedRound reports whether a failure in a dropped round stands as the failure of the loop.
func (s *Step) hasFailedRound() bool { return s.StoreInterval.failedRound != 0 }

func (s *Step) isCatchingUp() bool { return s.StoreInterval.catchUp.targetRound > s.Done }

// defersFailure reports whether a loop catches up before its failure counts.
func (s *Step) defersFailure() bool {
	return s.isCatchingUp() && s.hasFailedRound() && s.Failed == 1
}

// ReachedRound returns the newest round that a loop has begun, even if it has gone back to catch
// up.
func (s *Step) ReachedRound(level uint64) uint64 {
	if level >= since.DefaultStoreIntervals && s.Failed > 0 {
		return max(s.Round, s.StoreInterval.failedRound)
	}
	return max(s.Round, s.StoreInterval.catchUp.targetRound)
}

// lastOfStoreInterval returns the round with which the open store interval ends at the latest.
func (s *Step) lastOfStoreInterval() uint64 {
	if !s.isCatchingUp() {
		return s.Rounds
	}
	plan := &s.StoreInterval.catchUp
	rounds := max((plan.targetRound-s.Done)>>plan.misses, 1) // each miss halves the interval
	return min(s.Rounds, s.Done+rounds)
}

// ContinuesFailure reports whether a task of a repeated round may take the place of the task that
// has spoilt a store interval. s can be nil.
func (s *Step) ContinuesFailure(task *record.Task) bool {
	if s == nil || s.StoreInterval.catchUp.failureRound == 0 || s.StoreInterval.IsOpen() {
		return false
	}
	plan := &s.StoreInterval.catchUp
	return plan.failureRound == s.Round && s.Group[plan.failurePosition] == task.Namespace && plan.failedInPart == task.IsPart()
}

// TakeUsedRetries returns the number of retries that a failed task has used in a dropped store
// interval.
func (s *Store) TakeUsedRetries(task *record.Task) uint32 {
	step := s.StepOf(task)
	if !step.ContinuesFailure(task) || !step.StoreInterval.catchUp.usesRetry {
		return 0
	}
	step.StoreInterval.catchUp.usesRetry = false
	s.Touch(step)
	return 1
}

// IsSpoilt reports whether a finished task has failed in a store interval that was dropped. An
// ordinary round can fail too while the loop catches up.
func (s *Store) IsSpoilt(task *record.Task) bool {
	if !task.StallsLoop() {
		return false
	}
	interval := &s.StepOf(task).StoreInterval
	// Sent and suffix are both taken from Counters.Order, the rising number that orders the tasks
	// of the farm. So a lower Sent means that the task has joined the loop before the end of the
	// last discard.
	precedesDiscard := interval.Phase != Closed || task.Link().Sent < interval.suffix
	return interval.failedRound != 0 && precedesDiscard
}

// StandsForMessage reports whether a finished task is the failure of a message in a dropped store
// interval. That can be the message itself, or the part that has reported its failure on the fast
// path.
func (s *Store) StandsForMessage(task *record.Task) bool {
	if !s.IsSpoilt(task) {
		return false
	}
	interval := &s.StepOf(task).StoreInterval
	return task.State == record.Failed && interval.catchUp.failureRound == interval.failedRound && !interval.catchUp.failedInPart
}

// SkipFailure lets the repeated round go on when the message that has spoilt the store interval
// fails again.
func (s *Step) SkipFailure() { s.StoreInterval.catchUp.isSkipped = true }

// ForgetFailedRound is called after the repair of the last task that has failed in a dropped store
// interval.
func (s *Step) ForgetFailedRound() { s.StoreInterval.failedRound = 0 }
