package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
)

// A round ends only when all members have run. If an input of an hour took the slot of one member
// between two waves, the whole loop would wait for that hour. So from the level keptSeats on, a running
// loop has a foothold: seats on some workers, whose slots and resources the placement keeps for it.
//
//	against              the loop keeps
//	a lower priority     one slot for each member, as far as the workers have slots
//	the same priority    its share of the slots
//	any priority         an anchor: one slot on each worker with its drafts, until it has stored them
//
// The foothold belongs to the loop, and not to its tasks. It is stored, and changes only in a review:
// a few times a second, and before each stretch.
//
// No rule asks what a loop waits for. A loop that has run nothing for footholdPatience keeps only its
// anchors, until one of its tasks runs again. So other kept slots can delay work, but never block it.
//
//	steps_foothold_survey.go  a review finds the workers that suit the loop
//	steps_foothold_share.go   and divides their slots
//	steps_foothold_layout.go  a stretch lays its members out on the seats
//	steps_foothold_anchor.go  the anchors outlast all of this
//	internal/placement        keep.go keeps other tasks from the seats

const (
	// reviewInterval is the shortest time between two regular reviews of a loop.
	reviewInterval = second / 4
	// reviewSpacing lengthens that time for each member and worker that the reviews of all loops examine.
	reviewSpacing = second / 100_000
	// footholdPatience lets a foothold outlast a short task of others, such as a cell that looks at a member.
	footholdPatience = 3 * second
	// pauseWithSlots is the time for which a loop counts as running while it pauses for other work in its group.
	pauseWithSlots = 30 * second
)

// foothold is the stored part of a loop's claim to workers. It is zero below the level keptSeats.
type foothold struct {
	reviewed  int64 // log time
	idleSince int64 // of the first review at which the loop ran nothing, or 0

	priority int32
	each     resources.Amounts // what a part asks for
	seats    []seat            // by the ID of their worker

	mustLeave bool  // other work has its turn in a slot that the stretch needs
	spreadAt  int64 // log time from which a new layout is worth a store, or 0

	crowded    bool // as in placement.Keep, like crowdSlots
	crowdSlots int
}

// seat is the part of one worker that a loop keeps.
type seat struct {
	worker   string
	slots    int // as in placement.Keep, like share and anchored
	share    int
	anchored bool
	usable   int // slots that no other work uses or waits for
}

func (h *foothold) exists() bool { return h.reviewed != 0 || len(h.seats) > 0 || h.mustLeave }

// wish returns the reason why a loop must store its drafts or begin none, or noCause.
func (h *foothold) wish(now int64) storeCause {
	switch {
	case h.mustLeave:
		return byTurn
	case h.spreadAt != 0 && h.spreadAt <= now:
		return bySpareWorker
	}
	return noCause
}

// seatOn returns the seat on a worker. It is zero if the loop has none there.
func (h *foothold) seatOn(worker string) seat {
	if i, found := slices.BinarySearchFunc(h.seats, worker, func(s seat, id string) int { return cmp.Compare(s.worker, id) }); found {
		return h.seats[i]
	}
	return seat{}
}

func (h *foothold) append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, h.reviewed), h.idleSince), h.spreadAt)
	b = appendAmounts(wire.AppendInt(wire.AppendBool(b, h.mustLeave), int64(h.priority)), h.each)
	b = wire.AppendUint(b, uint64(len(h.seats)))
	for _, s := range h.seats {
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, s.worker), uint64(s.slots)), uint64(s.share))
		b = wire.AppendUint(wire.AppendBool(b, s.anchored), uint64(s.usable))
	}
	if h.crowded {
		b = wire.AppendUint(b, uint64(h.crowdSlots))
	}
	return b
}

func (h *foothold) read(r *wire.Reader) {
	h.reviewed, h.idleSince, h.spreadAt = r.Int(), r.Int(), r.Int()
	h.mustLeave, h.priority, h.each = r.Bool(), int32(r.Int()), readAmounts(r)
	for range r.Count() {
		h.seats = append(h.seats, seat{worker: r.String(), slots: int(r.Uint()), share: int(r.Uint()), anchored: r.Bool(), usable: int(r.Uint())})
	}
	if len(r.Rest()) > 0 {
		h.crowded, h.crowdSlots = true, int(r.Uint())
	}
}

// footholds reviews the footholds of all loops, and passes them to the placement. It has no records.
type footholds struct {
	*draftHolders
	placement   *placement.Placement
	tokens      *tokenList
	health      *workerHealth
	deployments *deploymentList
	counters    *counters
}

func (x *stepRecord) asTenant() placement.Loop { return placement.Loop(x.serial) }

// tenant returns the loop of a task, which can be nil.
func (t *TaskRecord) tenant() placement.Loop {
	if k := t.link(); k != nil && k.inLoop {
		return placement.Loop(k.serial)
	}
	return 0
}

// set replaces the foothold of a loop, except for the anchors of its drafts.
func (f *footholds) set(x *stepRecord, h foothold) {
	f.anchorDrafts(x, &h)
	f.release(x)
	x.foothold = h
	f.keep(x)
}

// keep tells the placement about the seats of a loop.
func (f *footholds) keep(x *stepRecord) {
	h := &x.foothold
	for _, s := range h.seats {
		keep := placement.Keep{Priority: h.priority, Each: h.each, Slots: s.slots, Share: s.share, Anchored: s.anchored}
		keep.Crowded, keep.CrowdSlots = h.crowded, h.crowdSlots
		f.placement.SetKeep(s.worker, x.asTenant(), keep)
	}
}

// loaded follows the loading of the steps.
func (f *footholds) loaded() {
	f.followLevel()
	for _, x := range f.steps.loops {
		f.keep(x)
		f.countSprinters(x)
	}
}

// settingsOf returns the settings of the queue of a loop's parts.
func (f *footholds) settingsOf(x *stepRecord) (s placement.Settings) {
	if q := f.placement.Queue(x.task.Options.queue()); q != nil {
		s = q.Settings()
	}
	if x.task.Options.Key == "" {
		s.KeyLimits = placement.Limits{}
	}
	return s
}

// mayKeep reports whether a loop runs, and waits neither for a person nor for the rate of its queue.
func (f *footholds) mayKeep(x *stepRecord, at moment) bool {
	hasEnded := x.ending || x.undone || x.hasSucceeded()
	if at.level < keptSeats || at.paused || hasEnded || x.isStopped() || x.needsRepair() {
		return false
	}
	s := f.settingsOf(x)
	return !s.Paused && s.Limits.Rate.Count == 0 && s.KeyLimits.Rate.Count == 0
}

// releaseIfHalted ends the foothold of a step that may keep nothing. It follows each change of a step.
func (f *footholds) releaseIfHalted(x *stepRecord, at moment) {
	if !x.foothold.exists() {
		return
	}
	f.liftAnchors(x, at)
	awaitsStore := x.holdsAnchors(at.level) && !x.ending // the next review leaves it only its anchors
	if !f.mayKeep(x, at) && !awaitsStore {
		f.release(x)
	}
}

// release ends the foothold of a loop, with its anchors.
func (f *footholds) release(x *stepRecord) {
	for _, s := range x.foothold.seats {
		f.placement.SetKeep(s.worker, x.asTenant(), placement.Keep{})
	}
	x.foothold = foothold{}
	f.steps.touch(x)
}

// followCommand follows each accepted command.
func (f *footholds) followCommand(c Command, at moment) {
	switch c.(type) {
	case *SetQueue:
		for _, x := range f.steps.loops {
			f.releaseIfHalted(x, at)
			if x.holdsAnchors(at.level) && !f.mayKeep(x, at) {
				f.keepOnlyAnchors(x, at)
			}
		}
	case *RaiseLevel:
		if at.level < firmAnchors {
			return
		}
		f.followLevel()
		for _, x := range f.steps.loops {
			f.set(x, x.foothold.clone())
			f.liftAnchors(x, at)
		}
	}
}

// isUnderWay reports whether a loop has seats, or could get some. The parts of its first round wait
// like single tasks, so all of them must have started.
func (f *footholds) isUnderWay(x *stepRecord) bool {
	if len(x.foothold.seats) > 0 || x.stretch.isIn(sprinting) {
		return true
	}
	used := f.placement.UsedBy(x.asTenant())
	return used > 0 && (x.round > 1 || used >= x.parts)
}

func (f *footholds) nextReview(x *stepRecord) int64 {
	examined := len(f.steps.loops) * (len(x.group) + len(f.workers.list))
	return x.foothold.reviewed + reviewInterval + int64(examined)*reviewSpacing
}

// reviewDue reviews the loops whose time has come. It precedes the commands of a log entry, so it
// never sees a loop in the gap between two waves.
func (f *footholds) reviewDue(at moment) {
	if at.level < keptSeats {
		return
	}
	for _, x := range f.steps.loops {
		if f.nextReview(x) > at.now || !f.isUnderWay(x) {
			continue
		}
		f.releaseIfHalted(x, at)
		switch {
		case f.mayKeep(x, at):
			f.review(x, at)
		case !x.holdsAnchors(at.level) || x.ending:
		case f.awaitsResumption(x):
			f.release(x)
		default:
			f.keepOnlyAnchors(x, at)
		}
	}
}

// eachDeadline calls next with the log times at which a review could let another task start.
func (f *footholds) eachDeadline(next func(int64)) {
	keepsFromOthers := func(x *stepRecord) bool { return len(x.foothold.seats) > 0 && len(f.tasks.byID) > x.live }
	if !slices.ContainsFunc(f.steps.loops, keepsFromOthers) || !f.placement.HasRivals() {
		return
	}
	for _, x := range f.steps.loops {
		if keepsFromOthers(x) {
			next(f.nextReview(x))
		}
	}
}

// review renews the foothold of a loop, or ends it if the loop has been idle for too long.
func (f *footholds) review(x *stepRecord, at moment) {
	d, idleSince := f.survey(x, at), cmp.Or(x.foothold.idleSince, at.now)
	switch {
	case d.isWorking():
		f.divide(d, at)
	case len(x.foothold.seats) > 0 && at.now < idleSince+footholdPatience:
		f.divide(d, at)
		x.foothold.idleSince = idleSince
	default:
		f.keepOnlyAnchors(x, at)
		x.foothold.mustLeave = x.foothold.mustLeave || x.stretch.isIn(sprinting)
		if x.holdsAnchors(at.level) { // its seats are no reason for further patience
			x.foothold.idleSince = idleSince
		}
	}
}

// guide completes the preference for a candidate. n is its namespace, or nil.
func (f *footholds) guide(t *TaskRecord, n *NamespaceRecord, prefer *placement.Preference) {
	if f.counters.Level < keptSeats || len(f.steps.loops) == 0 {
		return
	}
	prefer.Loop = f.steps.lenderOf(t, n)
	if x := f.steps.stretchOf(t); x != nil {
		prefer.Bound = f.steps.hasDraft(t) || x.beginsDraftOnHolder(t, prefer)
		prefer.Instant = x.isStoreTask(t) || x.opensSprint(t) || x.reportsSprint(t)
	}
}

// loopInTheWay returns the oldest loop that keeps slots of a worker from a waiting task, or nil.
func (f *footholds) loopInTheWay(w *Worker, t *TaskRecord) *stepRecord {
	for _, loop := range w.place.LoopsKeepingFrom(t.Priority) {
		i, isOpen := slices.BinarySearchFunc(f.steps.loops, loop, func(x *stepRecord, l placement.Loop) int { return cmp.Compare(x.asTenant(), l) })
		if isOpen && loop != t.tenant() {
			return f.steps.loops[i]
		}
	}
	return nil
}
