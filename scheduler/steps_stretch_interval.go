package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// A loop that begins at the level defaultStretches has stretches without OpenStep.StoreEvery. Its user has
// asked for nothing, so a stretch must never be worse than ordinary rounds. Before each stretch, the loop
// therefore falls back to an ordinary round if:
//
//   - a round that repeats could repeat an effect outside the farm;
//   - the last round has needed a store of its own, because a stretch of one round only adds the tasks of that store;
//   - the last round was longer than the interval, because a loss would then cost that round of all members.

const (
	defaultInterval = 5 * second
	// storeShare is the ratio of the default interval to the time of a store.
	storeShare = 10
	// maxIntervalGrowth limits the factor between two default intervals, because an outage can delay a store for hours.
	maxIntervalGrowth = 8
	// shortestRound is the least time that a round counts with. So a tiny interval stores each round.
	shortestRound = second / 1000

	// Changed variables are stored at about usualStoreRate bytes a second, and at no less than worstStoreRate.
	usualStoreRate = 70 << 20
	worstStoreRate = 10 << 20

	// A loop names the setting that prevents its stretches when successive rounds have wasted noticedWaste.
	// One round counts with at most maxWasteOfRound, because an outage could be its cause.
	noticedWaste    = second
	maxWasteOfRound = noticedWaste / 3
)

// cadence has the facts from which a loop chooses its interval. It is zero below the level defaultStretches.
type cadence struct {
	hasDefault bool // the loop has begun at that level
	isDefault  bool // its last command had no OpenStep.StoreEvery
	wasted     int64
	hasNoticed bool

	// These fields describe the tasks of the present ordinary round.
	changed       uint64 // bytes
	busy, longest int64
}

func (c *cadence) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.hasDefault), c.isDefault), c.hasNoticed)
	return wire.AppendInt(wire.AppendInt(wire.AppendUint(wire.AppendInt(b, c.wasted), c.changed), c.busy), c.longest)
}

func readCadence(r *wire.Reader) cadence {
	return cadence{hasDefault: r.Bool(), isDefault: r.Bool(), hasNoticed: r.Bool(), wasted: r.Int(), changed: r.Uint(), busy: r.Int(), longest: r.Int()}
}

// setInterval follows the command that begins or continues a loop with the given part.
func (h *stretches) setInterval(stated int64, part *Submit, level uint64) {
	wasDefault := h.cadence.isDefault && h.every != 0
	h.cadence.isDefault = stated == 0 && h.cadence.hasDefault
	switch {
	case level >= defaultStretches && !part.mayRepeat():
		h.every = 0
	case !h.cadence.isDefault:
		h.every = stated
	case !wasDefault:
		h.every = defaultInterval
	}
	if !h.isUsed() {
		*h = stretches{} // as after decoding
	}
}

// statedInterval returns the OpenStep.StoreEvery that keeps the interval of a loop.
func (h *stretches) statedInterval() int64 {
	if h.cadence.isDefault {
		return 0
	}
	return h.every
}

// mayRepeat reports whether the rounds of a loop with this part can run in stretches.
func (c *Submit) mayRepeat() bool {
	o := c.Options
	return o == nil || (!actsOutside(o.Needs) && len(o.imports()) == 0 && o.FailAfterLosses == 0)
}

// adaptInterval follows the measurement of a store. It rounds the interval up to whole seconds.
func (h *stretches) adaptInterval(store int64) {
	if h.cadence.isDefault && h.every != 0 {
		affordable := (storeShare*store + second - 1) / second * second
		h.every = max(defaultInterval, min(affordable, maxIntervalGrowth*h.every, maxStoreEvery))
	}
}

// want records the first reason to store after the present round.
func (h *stretches) want(cause storeCause) {
	if h.wanted == noCause {
		h.wanted = cause
	}
}

// measureTask follows the report of any task. It learns from an ordinary round what a stretch would meet.
func (l *stepStore) measureTask(t *TaskRecord, c *Complete, chunks *chunkStore, at moment) {
	x := l.of(t)
	if at.level < defaultStretches || x == nil || x.stretch.every == 0 || x.stretch.isOpen() || !x.has(t.Namespace) {
		return
	}
	h := &x.stretch
	switch {
	case c.Status == Failure:
		h.catchUp.restUntil(x.round + roundsAfterFailure)
	case c.Undraftable, earlyEffect(t, c, at) != "":
		h.want(byEffect)
	case c.Files != nil:
		h.want(byFiles)
	}
	took := min(max(c.Duration, 0), maxStoreEvery)
	h.cadence.changed += chunks.newBytes(&c.Delta)
	h.cadence.busy, h.cadence.longest = h.cadence.busy+took, max(h.cadence.longest, took)
	l.touch(x)
}

// newBytes returns the size of a delta without the chunks that some value has already.
func (c *chunkStore) newBytes(d *Delta) uint64 {
	bytes := uint64(d.Size())
	for i := range d.Put {
		if m := d.Put[i].Manifest; m != nil {
			for _, h := range m.Chunks {
				if n, _ := c.count(h); n.refs == 0 {
					bytes += n.size
				}
			}
		}
	}
	return bytes
}

// timeToStore returns the time for the changes of the present round at a rate in bytes a second.
func (c *cadence) timeToStore(rate uint64) int64 { return int64(c.changed*1000/rate) * (second / 1000) }

// measureRound follows the success of a round, before its clock stops.
func (d *draftHolders) measureRound(x *stepRecord, at moment) {
	h, c := &x.stretch, &x.stretch.cadence
	if at.level >= defaultStretches && h.every != 0 && h.pace.since != 0 {
		took := at.now - h.pace.since
		if hasStored := h.number != 0; !hasStored {
			h.adaptInterval(min(took, c.timeToStore(usualStoreRate)))
		}
		if max(took-c.timeToStore(worstStoreRate), shortestRound) >= h.every {
			h.wanted = byLongRound
		}
		d.noticeWaste(x, took, at)
	}
	c.changed, c.busy, c.longest = 0, 0, 0
}

// noticeWaste tells the user once if a setting keeps a loop with the default interval from most of its speed.
func (d *draftHolders) noticeWaste(x *stepRecord, took int64, at moment) {
	h, c := &x.stretch, &x.stretch.cadence
	hasSetting := h.cause == byOpenWorker || (h.cause == byShortage && h.shortage.lasts())
	if !c.isDefault || c.hasNoticed || !hasSetting || h.isOpen() {
		c.wasted = 0
		return
	}
	slots := 0
	for _, w := range d.workers.list {
		if x.couldUse(w) {
			slots += int(w.Slots)
		}
	}
	parallel := int64(max(min(slots, len(x.group)), 1))
	computing := max(c.longest, c.busy/parallel) - c.timeToStore(usualStoreRate)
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
	if h.cause == byShortage {
		text += h.shortage.text
	} else {
		text += storeCauses[byOpenWorker] + "; if its rounds may repeat after a crash, add --store-every 5s (StoreEvery)"
	}
	d.steps.journalNotice(x, text, at.level)
}

// fallback returns the reason why the next round of a loop is an ordinary one although nothing else
// prevents a stretch, or noCause. lastRound is the reason for which the last round has needed a store.
func (x *stepRecord) fallback(lastRound storeCause, workers []*Worker) storeCause {
	switch {
	case x.isCatchingUp():
	case lastRound != noCause:
		return lastRound
	case x.round < x.stretch.catchUp.ordinaryUntil:
		return byRepeatedRound
	}
	for _, w := range workers {
		if cause := x.objectionTo(w); cause != noCause && x.couldUse(w) {
			return cause
		}
	}
	return noCause
}

// objectionTo returns the reason why a loop with the default interval keeps no draft on a worker, or noCause.
func (x *stepRecord) objectionTo(w *Worker) storeCause {
	_, lacksSandbox := kinds.NoSandboxIn(w.Has)
	switch {
	case !x.stretch.cadence.isDefault:
	case !w.knowsFallbacks():
		return byEarlyWorker
	case lacksSandbox && x.task.Options.workKind().Name != kinds.Cell: // cells are isolated on each worker
		return byOpenWorker
	}
	return noCause
}

// knowsFallbacks reports whether the release of a worker sets Complete.Undraftable, if the farm's level does.
func (w *Worker) knowsFallbacks() bool {
	return w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(defaultStretches))
}
