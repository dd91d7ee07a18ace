package loops

import (
	"farm/internal/work/kinds"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file decides how often a loop stores. The user can state the length of the store intervals
// with OpenStep.StoreEvery. Otherwise, a loop that begins at the level DefaultStoreIntervals gets a
// default length, which grows with the time of its stores. Its user has asked for nothing, so such
// an interval must never be worse than ordinary rounds. Before each interval, the loop therefore
// falls back to an ordinary round if:
//
//   - a round that repeats could repeat an effect outside the farm;
//   - the last round has needed a store of its own, because a store interval of one round only
//     adds the tasks of that store;
//   - the parts and the long messages of the last round have run for longer than the interval,
//     because a loss would then cost that round of all members.

// cadence has the facts from which a loop chooses the length of its store intervals. It is zero
// below the level DefaultStoreIntervals.
type cadence struct {
	allowsDefault bool  // the loop has begun at that level, so it gets a default length
	isDefault     bool  // its last command had no OpenStep.StoreEvery
	wastedTime    int64 // time that successive ordinary rounds have spent on storing
	hasWarned     bool  // the user has been told about that waste

	round roundMeasures
}

// roundMeasures describes the tasks of the present round.
type roundMeasures struct {
	changedBytes                   uint64 // bytes that they have stored
	totalDuration, longestDuration int64  // the sum and the maximum of their durations
	// These sums leave out the messages below LongCall. Such a message can take a hundred times as
	// long in an ordinary round as on the fast path, because its task looks for changed variables.
	partsDuration, longMessagesDuration int64
}

// These constants decide the length of a default store interval, which is at least
// DefaultStoreEvery.
const (
	DefaultStoreEvery = 5 * record.Second
	// storeShare is the ratio of the default interval to the time of a store.
	storeShare = 10
	// maxStoreEveryGrowth limits the factor between two default intervals, because an outage can
	// delay a store for hours.
	maxStoreEveryGrowth = 8
	// ShortestRound is the least time that a round counts with. So a tiny interval stores each
	// round.
	ShortestRound = record.Second / 1000

	// Changed variables are stored at about usualStoreRate bytes a second, and at no less than
	// worstStoreRate.
	usualStoreRate = 70 << 20
	worstStoreRate = 10 << 20

	// A loop warns of the setting that prevents its store intervals when successive rounds have
	// spent wasteThreshold on storing. One round counts with at most maxWasteOfRound, because an
	// outage could be its cause.
	wasteThreshold  = record.Second
	maxWasteOfRound = wasteThreshold / 3
)

// StoreEveryAllowed checks OpenStep.StoreEvery for a loop with the given part.
func StoreEveryAllowed(cmd *record.OpenStep, part *record.Submit, level uint64) record.Result {
	if cmd.StoreEvery == 0 {
		return record.Result{Code: record.OK}
	}
	switch {
	case level < since.StoredIntervals:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) needs feature level %d", since.StoredIntervals)
	case cmd.Rounds == 0:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) needs --rounds (Rounds)")
	case cmd.StoreEvery < 0 || cmd.StoreEvery > record.MaxStoreEvery:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) must be positive, and at most %d hours", record.MaxStoreEvery/record.Second/3600)
	}
	options := part.AsStepTask().Options
	switch {
	case record.ActsOutside(options.Needs):
		return record.Refuse(record.Invalid, "with --store-every (StoreEvery) rounds can repeat, so they get no grant for the network or for writing: "+
			"leave out one of the two, or keep the files that the rounds create")
	case level >= since.DefaultStoreIntervals:
		// The loops that the next two cases refuse have ordinary rounds instead, see mayRepeat.
		return record.Result{Code: record.OK}
	case len(options.Imports()) > 0:
		return record.Refuse(record.Invalid, "a loop with --store-every (StoreEvery) cannot import namespaces: send messages, or leave out the flag")
	case options.FailAfterLosses > 0:
		return record.Refuse(record.Invalid, "with --store-every (StoreEvery) rounds repeat after each loss, so the losses can have no limit")
	}
	return record.Result{Code: record.OK}
}

// SetStoreEvery sets the length of the store intervals, after a command has begun or continued a
// loop with the given part. stated is OpenStep.StoreEvery, or 0 for the default.
func (si *storeIntervals) SetStoreEvery(stated int64, part *record.Submit, level uint64) {
	wasDefault := si.cadence.isDefault && si.isEnabled()
	si.cadence.isDefault = stated == 0 && si.cadence.allowsDefault
	switch {
	case level >= since.DefaultStoreIntervals && !mayRepeat(part):
		// All rounds are ordinary.
		si.length = 0
	case !si.cadence.isDefault:
		si.length = stated
	case !wasDefault: // an earlier default length stays, because it has adapted to the stores
		si.length = DefaultStoreEvery
	}
	if !si.IsUsed() {
		*si = storeIntervals{} // the record omits these fields, so a node that loads it has zeros too
	}
}

// mayRepeat reports whether the rounds of a loop with this part may repeat after a loss, as the
// rounds of a store interval do.
func mayRepeat(part *record.Submit) bool {
	options := part.Options
	if options == nil {
		return true
	}
	return !record.ActsOutside(options.Needs) && len(options.Imports()) == 0 && options.FailAfterLosses == 0
}

// AllowDefault lets a loop have store intervals although no command states their length.
func (si *storeIntervals) AllowDefault() { si.cadence.allowsDefault = true }

// StatedStoreEvery returns the OpenStep.StoreEvery with which a command continues a loop without
// changing its store interval: the present length, or 0 if the loop uses the default.
func (si *storeIntervals) StatedStoreEvery() int64 {
	if si.cadence.isDefault {
		return 0
	}
	return si.length
}

// ForgetCode is called after a command that may have changed the code of a loop. A round of the new
// code must succeed before a store interval begins, and the ordinary rounds that the old code has
// caused end early.
func (si *storeIntervals) ForgetCode() {
	si.hasSuccessfulRound = false
	si.catchUp.ordinaryUntil = min(si.catchUp.ordinaryUntil, si.catchUp.targetRound+1)
}

// fallbackCause returns the reason why a loop falls back to an ordinary round although nothing else
// prevents a store interval, or NoCause. lastCause is the reason for which the last round has
// needed a store.
func (s *Step) fallbackCause(lastCause StoreCause, workers []*record.Worker) StoreCause {
	// A loop that catches up only repeats rounds that have succeeded in a store interval.
	if !s.isCatchingUp() {
		if lastCause != NoCause {
			return lastCause
		}
		if s.Round < s.StoreInterval.catchUp.ordinaryUntil {
			return byRepeatedRound
		}
	}
	for _, worker := range workers {
		if cause := s.objectionTo(worker); cause != NoCause && s.couldUse(worker) {
			return cause
		}
	}
	return NoCause
}

// objectionTo returns the reason why a loop with the default interval keeps no working copy on a
// worker, or NoCause.
func (s *Step) objectionTo(worker *record.Worker) StoreCause {
	_, lacksSandbox := kinds.NoSandboxIn(worker.Has)
	switch {
	case !s.StoreInterval.cadence.isDefault:
		return NoCause
	// An earlier release does not report whether a task could do what a store interval cannot keep.
	case !worker.KnowsFallbacks():
		return byEarlyWorker
	case lacksSandbox && s.Task.Options.WorkKind().Name != kinds.Cell: // cells are isolated on each worker
		return byOpenWorker
	}
	return NoCause
}

// MeasureTask is called for the report of any task. It adds a task of a round to the cadence of its
// loop. In an ordinary round, it also records whether the task would have ended a store interval.
func (s *Store) MeasureTask(task *record.Task, report *record.Complete, chunks *blobs.ChunkStore, at record.Moment) {
	step := s.StepOf(task)
	if at.Level < since.DefaultStoreIntervals || step == nil {
		return
	}
	interval := &step.StoreInterval
	runsNoCode := step.OpensFastPath(task) || step.IsStoreTask(task)
	if !interval.isEnabled() || runsNoCode || !step.Has(task.Namespace) {
		return
	}
	switch {
	case interval.IsOpen(): // the rules of the open interval judge the report
	case report.Status == record.Failure:
		interval.catchUp.stayOrdinary(step.Round + RoundsAfterFailure)
	// Undraftable means that the task has done, or could do, what a store interval cannot keep.
	case report.Undraftable, earlyEffect(task, report, at) != "":
		interval.wantStore(byEffect)
	case report.Files != nil:
		interval.wantStore(ByFiles)
	}
	took := min(max(report.Duration, 0), record.MaxStoreEvery)
	round := &interval.cadence.round
	round.changedBytes += chunks.NewBytes(&report.Delta)
	round.totalDuration += took
	round.longestDuration = max(round.longestDuration, took)
	if task.IsPart() {
		round.partsDuration += took
	} else if took >= LongCall {
		round.longMessagesDuration += took
	}
	s.Touch(step)
}

// measureRound is called after a successful round, before Pace.stopClock. It asks for a store if
// the code of that round alone has run as long as the interval. Until the loop has had a store
// interval, it also estimates the time of a store from the changed bytes.
func (h *WorkingCopyHomes) measureRound(step *Step, at record.Moment) {
	interval := &step.StoreInterval
	round := &interval.cadence.round
	if at.Level >= since.DefaultStoreIntervals && interval.isEnabled() && interval.Pace.isRunning() {
		took := at.Now - interval.Pace.Since
		if hasHadInterval := interval.Number != 0; !hasHadInterval {
			interval.adaptLength(min(took, round.timeToStore(usualStoreRate)))
		}
		if round.timeInCode(took, h.parallelism(step)) >= interval.length {
			interval.Wanted = byLongRound
		}
		h.warnOfWaste(step, took, at)
	}
	*round = roundMeasures{}
}

// timeInCode estimates how much of a round's time its code has needed. The rest went into the log
// and into storing, which a store interval would save. If that rest counted, a round that is slow
// only in the log would keep the loop there.
func (r *roundMeasures) timeInCode(took, parallelism int64) int64 {
	// Parts run side by side, but messages can form a chain.
	inTasks := max(r.longestDuration, r.partsDuration/parallelism+r.longMessagesDuration)
	return max(min(inTasks, took)-r.timeToStore(worstStoreRate), ShortestRound)
}

// parallelism returns the number of a loop's tasks that can run at once, and at least 1.
func (h *WorkingCopyHomes) parallelism(step *Step) int64 {
	slots := 0
	for _, worker := range h.workers.All() {
		if step.couldUse(worker) {
			slots += int(worker.Slots)
		}
	}
	return int64(max(min(slots, len(step.Group)), 1))
}

// adaptLength fits a default interval to the duration of a store.
func (si *storeIntervals) adaptLength(storeDuration int64) {
	if si.cadence.isDefault && si.isEnabled() {
		seconds := (storeShare*storeDuration + record.Second - 1) / record.Second // rounded up
		si.length = max(DefaultStoreEvery, min(seconds*record.Second, maxStoreEveryGrowth*si.length, record.MaxStoreEvery))
	}
}

// timeToStore returns the time that it takes to store the changes of the present round.
func (r *roundMeasures) timeToStore(bytesPerSecond uint64) int64 {
	milliseconds := int64(r.changedBytes * 1000 / bytesPerSecond)
	return milliseconds * (record.Second / 1000)
}

// warnOfWaste tells the user once if a setting keeps a loop with the default interval from most of
// its speed.
func (h *WorkingCopyHomes) warnOfWaste(step *Step, took int64, at record.Moment) {
	interval := &step.StoreInterval
	cadence := &interval.cadence
	// The user can remove these two causes: a worker without a sandbox, and a lack of memory.
	hasRemedy := interval.lastCause == byOpenWorker || (interval.lastCause == ByShortage && interval.shortage.isActive())
	if !cadence.isDefault || cadence.hasWarned || !hasRemedy || interval.IsOpen() {
		cadence.wastedTime = 0
		return
	}
	// Estimate how long the round would take without storing.
	round := &cadence.round
	computing := max(round.longestDuration, round.totalDuration/h.parallelism(step)) - round.timeToStore(usualStoreRate)
	// A round that computes for at least half of its time wastes nothing worth a notice.
	if 2*computing >= took {
		cadence.wastedTime = 0
		return
	}
	cadence.wastedTime += min(took-max(computing, 0), maxWasteOfRound)
	if cadence.wastedTime < wasteThreshold {
		return
	}
	cadence.hasWarned = true
	text := "the loop spends most of its time storing each round, because "
	if interval.lastCause == ByShortage {
		text += interval.shortage.reason
	} else {
		text += storeCauses[byOpenWorker] + "; if its rounds may repeat after a crash, add --store-every 5s (StoreEvery)"
	}
	h.steps.addNotice(step, text, at.Level)
}
