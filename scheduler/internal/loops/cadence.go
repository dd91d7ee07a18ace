package loops

import (
	"fmt"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A loop that begins at the level DefaultStoreIntervals has store intervals without
// OpenStep.StoreEvery. Its user has asked for nothing, so an interval must never be worse than
// ordinary rounds. Before each interval, the loop therefore falls back to an ordinary round if:
//
//   - a round that repeats could repeat an effect outside the farm;
//   - the last round has needed a store of its own, because a store interval of one round only
//     adds the tasks of that store;
//   - the last round was longer than the interval, because a loss would then cost that round of all
//     members.

// cadence has the facts from which a loop chooses the length of its store intervals. It is zero
// below the level DefaultStoreIntervals.
type cadence struct {
	hasDefault bool  // the loop has begun at that level
	isDefault  bool  // its last command had no OpenStep.StoreEvery
	wasted     int64 // time that successive rounds have spent on their stores
	hasNoticed bool  // the user has been told about that waste

	// These fields describe the tasks of the present ordinary round.
	changed       uint64 // bytes that they have written
	busy, longest int64  // the sum and the maximum of their durations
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

	// A loop names the setting that prevents its store intervals when successive rounds have wasted
	// noticedWaste. One round counts with at most maxWasteOfRound, because an outage could be its
	// cause.
	noticedWaste    = record.Second
	maxWasteOfRound = noticedWaste / 3
)

// StoreEveryAllowed checks OpenStep.StoreEvery for a loop with the given part.
func StoreEveryAllowed(c *record.OpenStep, part *record.Submit, level uint64) record.Result {
	if c.StoreEvery == 0 {
		return record.Result{Code: record.OK}
	}
	switch {
	case level < since.StoredIntervals:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) needs feature level %d", since.StoredIntervals)
	case c.Rounds == 0:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) needs --rounds (Rounds)")
	case c.StoreEvery < 0 || c.StoreEvery > record.MaxStoreEvery:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) must be positive, and at most %d hours", record.MaxStoreEvery/record.Second/3600)
	}
	o := part.AsStepTask().Options
	switch {
	case record.ActsOutside(o.Needs):
		return record.Refuse(record.Invalid, "with --store-every (StoreEvery) rounds can repeat, so they get no grant for the network or for writing: "+
			"leave out one of the two, or keep the files that the rounds create")
	case level >= since.DefaultStoreIntervals: // such loops have ordinary rounds, see mayRepeat
	case len(o.Imports()) > 0:
		return record.Refuse(record.Invalid, "a loop with --store-every (StoreEvery) cannot import namespaces: send messages, or leave out the flag")
	case o.FailAfterLosses > 0:
		return record.Refuse(record.Invalid, "with --store-every (StoreEvery) rounds repeat after each loss, so the losses can have no limit")
	}
	return record.Result{Code: record.OK}
}

// SetStoreEvery sets the length of the store intervals, after a command has begun or continued a
// loop with the given part. stated is OpenStep.StoreEvery, or 0 for the default.
func (h *storeIntervals) SetStoreEvery(stated int64, part *record.Submit, level uint64) {
	wasDefault := h.cadence.isDefault && h.every != 0
	h.cadence.isDefault = stated == 0 && h.cadence.hasDefault
	switch {
	case level >= since.DefaultStoreIntervals && !mayRepeat(part):
		// All rounds are ordinary.
		h.every = 0
	case !h.cadence.isDefault:
		h.every = stated
	case !wasDefault:
		h.every = DefaultStoreEvery
	}
	if !h.IsUsed() {
		*h = storeIntervals{} // as after decoding
	}
}

// mayRepeat reports whether the rounds of a loop with this part can run in store intervals.
func mayRepeat(c *record.Submit) bool {
	o := c.Options
	return o == nil || (!record.ActsOutside(o.Needs) && len(o.Imports()) == 0 && o.FailAfterLosses == 0)
}

// AllowDefault lets a loop have store intervals although no command states their length.
func (h *storeIntervals) AllowDefault() { h.cadence.hasDefault = true }

// StatedStoreEvery returns the OpenStep.StoreEvery that keeps the interval of a loop.
func (h *storeIntervals) StatedStoreEvery() int64 {
	if h.cadence.isDefault {
		return 0
	}
	return h.every
}

// ForgetCode follows a command that may have changed the code of a loop. A round of the new code
// must succeed before a store interval begins, and the ordinary rounds that the old code has caused
// end early.
func (h *storeIntervals) ForgetCode() {
	h.proven = false
	h.catchUp.ordinaryUntil = min(h.catchUp.ordinaryUntil, h.catchUp.last+1)
}

// fallback returns the reason why the next round of a loop is an ordinary one although nothing else
// prevents a store interval, or NoCause. lastRound is the reason for which the last round has
// needed a store.
func (x *Step) fallback(lastRound StoreCause, workers []*record.Worker) StoreCause {
	switch {
	case x.isCatchingUp():
	case lastRound != NoCause:
		return lastRound
	case x.Round < x.StoreInterval.catchUp.ordinaryUntil:
		return byRepeatedRound
	}
	for _, w := range workers {
		if cause := x.objectionTo(w); cause != NoCause && x.couldUse(w) {
			return cause
		}
	}
	return NoCause
}

// objectionTo returns the reason why a loop with the default interval keeps no working copy on a
// worker, or NoCause.
func (x *Step) objectionTo(w *record.Worker) StoreCause {
	_, lacksSandbox := kinds.NoSandboxIn(w.Has)
	switch {
	case !x.StoreInterval.cadence.isDefault:
	case !w.KnowsFallbacks():
		return byEarlyWorker
	case lacksSandbox && x.Task.Options.WorkKind().Name != kinds.Cell: // cells are isolated on each worker
		return byOpenWorker
	}
	return NoCause
}

// MeasureTask follows the report of any task. In an ordinary round of a loop, it records whether
// the task would have ended a store interval, and adds the task's changes and duration to the
// cadence.
func (l *Store) MeasureTask(t *record.Task, c *record.Complete, chunks *blobs.ChunkStore, at record.Moment) {
	x := l.StepOf(t)
	if at.Level < since.DefaultStoreIntervals || x == nil || x.StoreInterval.every == 0 || x.StoreInterval.IsOpen() || !x.Has(t.Namespace) {
		return
	}
	h := &x.StoreInterval
	switch {
	case c.Status == record.Failure:
		h.catchUp.stayOrdinary(x.Round + RoundsAfterFailure)
	// Undraftable means that the task has done, or could do, what a store interval cannot keep.
	case c.Undraftable, earlyEffect(t, c, at) != "":
		h.want(byEffect)
	case c.Files != nil:
		h.want(ByFiles)
	}
	took := min(max(c.Duration, 0), record.MaxStoreEvery)
	h.cadence.changed += chunks.NewBytes(&c.Delta)
	h.cadence.busy, h.cadence.longest = h.cadence.busy+took, max(h.cadence.longest, took)
	l.Touch(x)
}

// measureRound follows the success of a round, before Pace.stopClock. It asks for a store if the
// round alone is as long as the interval. Until the loop has had a store interval, it also
// estimates the time of a store from the changed bytes.
func (d *WorkingCopyHomes) measureRound(x *Step, at record.Moment) {
	h, c := &x.StoreInterval, &x.StoreInterval.cadence
	if at.Level >= since.DefaultStoreIntervals && h.every != 0 && h.Pace.Since != 0 {
		took := at.Now - h.Pace.Since
		if hasStored := h.Number != 0; !hasStored {
			h.adaptStoreEvery(min(took, c.timeToStore(usualStoreRate)))
		}
		if max(took-c.timeToStore(worstStoreRate), ShortestRound) >= h.every {
			h.Wanted = byLongRound
		}
		d.noticeWaste(x, took, at)
	}
	c.changed, c.busy, c.longest = 0, 0, 0
}

// adaptStoreEvery follows the measurement of a store. It rounds the interval up to whole seconds.
func (h *storeIntervals) adaptStoreEvery(store int64) {
	if h.cadence.isDefault && h.every != 0 {
		affordable := (storeShare*store + record.Second - 1) / record.Second * record.Second
		h.every = max(DefaultStoreEvery, min(affordable, maxStoreEveryGrowth*h.every, record.MaxStoreEvery))
	}
}

// timeToStore returns the time for the changes of the present round at a rate in bytes a second.
func (c *cadence) timeToStore(rate uint64) int64 {
	return int64(c.changed*1000/rate) * (record.Second / 1000)
}

// noticeWaste tells the user once if a setting keeps a loop with the default interval from most of
// its speed.
func (d *WorkingCopyHomes) noticeWaste(x *Step, took int64, at record.Moment) {
	h, c := &x.StoreInterval, &x.StoreInterval.cadence
	hasSetting := h.cause == byOpenWorker || (h.cause == ByShortage && h.shortage.lasts())
	if !c.isDefault || c.hasNoticed || !hasSetting || h.IsOpen() {
		c.wasted = 0
		return
	}
	slots := 0
	for _, w := range d.workers.All() {
		if x.couldUse(w) {
			slots += int(w.Slots)
		}
	}
	parallel := int64(max(min(slots, len(x.Group)), 1))
	computing := max(c.longest, c.busy/parallel) - c.timeToStore(usualStoreRate)
	// A round that computes for at least half of its time wastes nothing worth a notice.
	if 2*computing >= took {
		c.wasted = 0
		return
	}
	c.wasted += min(took-max(computing, 0), maxWasteOfRound)
	if c.wasted < noticedWaste {
		return
	}
	c.hasNoticed = true
	text := "the loop spends most of its time storing each round, because "
	if h.cause == ByShortage {
		text += h.shortage.text
	} else {
		text += storeCauses[byOpenWorker] + "; if its rounds may repeat after a crash, add --store-every 5s (StoreEvery)"
	}
	d.steps.addNotice(x, text, at.Level)
}

// Only a worker knows whether working copies fit into its memory. If they do not, its reports name
// a shortage. The loop then stores after the present round, and runs some ordinary rounds. The
// worker measures those too, so the loop stays ordinary for as long as its variables are too large.
//
// Some shortages show only in a store interval, and can cost that interval. So each loss in a row
// doubles the number of ordinary rounds before the next try.

// shortage is the reason why a loop runs no store intervals at present. It is zero if there is
// none.
type shortage struct {
	text   string
	rounds uint64 // ordinary rounds that are left
}

const (
	// RoundsAfterShortage is the number of ordinary rounds that follow a shortage.
	RoundsAfterShortage = 10
	// maxShortageDoublings limits the doublings of that number.
	maxShortageDoublings = 6
)

// RecordShortage follows the report of any task.
func (l *Store) RecordShortage(t *record.Task, c *record.Complete, at record.Moment) {
	if c.Shortage == "" || at.Level < since.HeededShortages {
		return
	}
	x := l.StepOf(t)
	if x == nil || x.StoreInterval.every == 0 {
		return
	}
	x.StoreInterval.beginShortage(fmt.Sprintf("worker %s lacks memory: %.*s", t.Worker, maxLossCause, c.Shortage))
	l.Changed(x, at.Now)
}

// beginShortage makes the next rounds ordinary ones. The user sees the reason.
func (h *storeIntervals) beginShortage(reason string) {
	h.shortage = shortage{text: reason, rounds: RoundsAfterShortage << min(h.inRow, maxShortageDoublings)}
}

// LacksMemory reports whether the working copies of a loop have recently not fitted into a worker.
func (x *Step) LacksMemory() bool { return x.StoreInterval.shortage.lasts() }

func (m *shortage) lasts() bool { return m.rounds > 0 }

// countRound follows the end of an ordinary round.
func (m *shortage) countRound() {
	if m.rounds <= 1 {
		*m = shortage{}
		return
	}
	m.rounds--
}
