package loops

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A round ends only when all members have run. If an input of an hour took the slot of one member
// between two supersteps, the whole loop would wait for that hour. So from the level ReservedSlots
// on, a running loop has a slot reservation: allocations on some workers, whose slots and resources
// the placement keeps for it.
//
//	against              the loop keeps
//	a lower priority     one slot for each member, as far as the workers have slots
//	the same priority    its share of the slots
//	any priority         an anchor: one slot on each worker with its working copies, until it has stored them
//
// The slot reservation belongs to the loop, and not to its tasks. It is stored, and changes only in
// a review: a few times a second, and before each store interval.
//
// No rule asks what a loop waits for. A loop that has run nothing for SlotReservationTimeout keeps
// only its anchors, until one of its tasks runs again. So other kept slots can delay work, but
// never block it.
//
//	layout.go  a review finds the workers that suit the loop
//	layout.go   and divides their slots
//	layout.go  a store interval lays its members out on the allocations
//	reservation.go  the anchors outlast all of this
//	internal/placement        keep.go keeps other tasks from the allocations

const (
	// ReviewInterval is the shortest time between two regular reviews of a loop.
	ReviewInterval = record.Second / 4
	// reviewSpacing lengthens that time for each member and worker that the reviews of all loops
	// examine.
	reviewSpacing = record.Second / 100_000
	// SlotReservationTimeout lets a slot reservation outlast a short task of others, such as a cell
	// that looks at a member.
	SlotReservationTimeout = 3 * record.Second
	// PauseWithSlots is the time for which a loop counts as running while it pauses for other work
	// in its group.
	PauseWithSlots = 30 * record.Second
)

// slotReservation is the stored part of a loop's claim to workers. It is zero below the level
// ReservedSlots.
type slotReservation struct {
	reviewed  int64 // log time
	idleSince int64 // of the first review at which the loop ran nothing, or 0

	Priority    int32
	each        resources.Amounts // what a part asks for
	Allocations []allocation      // by the ID of their worker

	mustLeave bool  // other work has its turn in a slot that the store interval needs
	spreadAt  int64 // log time from which a new layout is worth a store, or 0

	crowded    bool // as in placement.Keep, like crowdSlots
	crowdSlots int
}

// Allocation is the part of one worker that a loop keeps.
type allocation struct {
	Worker   string
	Slots    int // as in placement.Keep, like share and anchored
	Share    int
	anchored bool
	Usable   int // slots that no other work uses or waits for
}

func (h *slotReservation) exists() bool {
	return h.reviewed != 0 || len(h.Allocations) > 0 || h.mustLeave
}

// Wish returns the reason why a loop must store its working copies or begin none, or NoCause.
func (h *slotReservation) Wish(now int64) StoreCause {
	switch {
	case h.mustLeave:
		return byTurn
	case h.spreadAt != 0 && h.spreadAt <= now:
		return bySpareWorker
	}
	return NoCause
}

// AllocationOn returns the allocation on a worker. It is zero if the loop has none there.
func (h *slotReservation) AllocationOn(worker string) allocation {
	if i, found := slices.BinarySearchFunc(h.Allocations, worker, func(s allocation, id string) int { return cmp.Compare(s.Worker, id) }); found {
		return h.Allocations[i]
	}
	return allocation{}
}

func (h *slotReservation) append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, h.reviewed), h.idleSince), h.spreadAt)
	b = record.AppendAmounts(wire.AppendInt(wire.AppendBool(b, h.mustLeave), int64(h.Priority)), h.each)
	b = wire.AppendUint(b, uint64(len(h.Allocations)))
	for _, s := range h.Allocations {
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, s.Worker), uint64(s.Slots)), uint64(s.Share))
		b = wire.AppendUint(wire.AppendBool(b, s.anchored), uint64(s.Usable))
	}
	if h.crowded {
		b = wire.AppendUint(b, uint64(h.crowdSlots))
	}
	return b
}

func (h *slotReservation) read(r *wire.Reader) {
	h.reviewed, h.idleSince, h.spreadAt = r.Int(), r.Int(), r.Int()
	h.mustLeave, h.Priority, h.each = r.Bool(), int32(r.Int()), record.ReadAmounts(r)
	for range r.Count() {
		h.Allocations = append(h.Allocations, allocation{Worker: r.String(), Slots: int(r.Uint()), Share: int(r.Uint()), anchored: r.Bool(), Usable: int(r.Uint())})
	}
	if len(r.Rest()) > 0 {
		h.crowded, h.crowdSlots = true, int(r.Uint())
	}
}

// SlotReservations reviews the slot reservations of all loops, and passes them to the placement. It
// has no records.
type SlotReservations struct {
	*WorkingCopyHomes
	placement   *placement.Placement
	tokens      *access.TokenList
	health      *workers.Health
	deployments *active.Deployments
	counters    *record.Counters
}

func (x *Step) AsTenant() placement.Loop { return placement.Loop(x.Serial) }

// set replaces the slot reservation of a loop, except for the anchors of its working copies.
func (f *SlotReservations) set(x *Step, h slotReservation) {
	f.anchorWorkingCopies(x, &h)
	f.release(x)
	x.SlotReservation = h
	f.publish(x)
}

// keep tells the placement about the allocations of a loop.
func (f *SlotReservations) publish(x *Step) {
	h := &x.SlotReservation
	for _, s := range h.Allocations {
		keep := placement.Keep{Priority: h.Priority, Each: h.each, Slots: s.Slots, Share: s.Share, Anchored: s.anchored}
		keep.Crowded, keep.CrowdSlots = h.crowded, h.crowdSlots
		f.placement.SetKeep(s.Worker, x.AsTenant(), keep)
	}
}

// Loaded follows the loading of the steps.
func (f *SlotReservations) Loaded() {
	f.followLevel()
	for _, x := range f.steps.loops {
		f.publish(x)
		f.CountFastPathMembers(x)
	}
}

// settingsOf returns the settings of the queue of a loop's parts.
func (f *SlotReservations) settingsOf(x *Step) (s placement.Settings) {
	if q := f.placement.Queue(x.Task.Options.QueueName()); q != nil {
		s = q.Settings()
	}
	if x.Task.Options.Key == "" {
		s.KeyLimits = placement.Limits{}
	}
	return s
}

// mayKeep reports whether a loop runs, and waits neither for a person nor for the rate of its
// queue.
func (f *SlotReservations) mayReserve(x *Step, at record.Moment) bool {
	hasEnded := x.Ending || x.Undone || x.HasSucceeded()
	if at.Level < since.ReservedSlots || at.Paused || hasEnded || x.IsStopped() || x.NeedsRepair() {
		return false
	}
	s := f.settingsOf(x)
	return !s.Paused && s.Limits.Rate.Count == 0 && s.KeyLimits.Rate.Count == 0
}

// ReleaseIfHalted ends the slot reservation of a step that may keep nothing. It follows each change
// of a step.
func (f *SlotReservations) ReleaseIfHalted(x *Step, at record.Moment) {
	if !x.SlotReservation.exists() {
		return
	}
	f.liftAnchors(x, at)
	awaitsStore := x.HoldsAnchors(at.Level) && !x.Ending // the next review leaves it only its anchors
	if !f.mayReserve(x, at) && !awaitsStore {
		f.release(x)
	}
}

// release ends the slot reservation of a loop, with its anchors.
func (f *SlotReservations) release(x *Step) {
	for _, s := range x.SlotReservation.Allocations {
		f.placement.SetKeep(s.Worker, x.AsTenant(), placement.Keep{})
	}
	x.SlotReservation = slotReservation{}
	f.steps.Touch(x)
}

// FollowCommand follows each accepted command.
func (f *SlotReservations) FollowCommand(c record.Command, at record.Moment) {
	switch c.(type) {
	case *record.SetQueue:
		for _, x := range f.steps.loops {
			f.ReleaseIfHalted(x, at)
			if x.HoldsAnchors(at.Level) && !f.mayReserve(x, at) {
				f.keepOnlyAnchors(x, at)
			}
		}
	case *record.RaiseLevel:
		if at.Level < since.FirmAnchors {
			return
		}
		f.followLevel()
		for _, x := range f.steps.loops {
			f.set(x, x.SlotReservation.clone())
			f.liftAnchors(x, at)
		}
	}
}

// isUnderWay reports whether a loop has allocations, or could get some. The parts of its first
// round wait like single tasks, so all of them must have started.
func (f *SlotReservations) isUnderWay(x *Step) bool {
	if len(x.SlotReservation.Allocations) > 0 || x.StoreInterval.IsIn(OnFastPath) {
		return true
	}
	used := f.placement.UsedBy(x.AsTenant())
	return used > 0 && (x.Round > 1 || used >= x.Parts)
}

func (f *SlotReservations) nextReview(x *Step) int64 {
	examined := len(f.steps.loops) * (len(x.Group) + len(f.workers.All()))
	return x.SlotReservation.reviewed + ReviewInterval + int64(examined)*reviewSpacing
}

// ReviewDue reviews the loops whose time has come. It precedes the commands of a log entry, so it
// never sees a loop in the gap between two supersteps.
func (f *SlotReservations) ReviewDue(at record.Moment) {
	if at.Level < since.ReservedSlots {
		return
	}
	for _, x := range f.steps.loops {
		if f.nextReview(x) > at.Now || !f.isUnderWay(x) {
			continue
		}
		f.ReleaseIfHalted(x, at)
		switch {
		case f.mayReserve(x, at):
			f.renew(x, at)
		case !x.HoldsAnchors(at.Level) || x.Ending:
		case f.awaitsResumption(x):
			f.release(x)
		default:
			f.keepOnlyAnchors(x, at)
		}
	}
}

// EachDeadline calls next with the log times at which a review could let another task start.
func (f *SlotReservations) EachDeadline(next func(int64)) {
	keepsFromOthers := func(x *Step) bool { return len(x.SlotReservation.Allocations) > 0 && f.tasks.Len() > x.Live }
	if !slices.ContainsFunc(f.steps.loops, keepsFromOthers) || !f.placement.HasCompetitors() {
		return
	}
	for _, x := range f.steps.loops {
		if keepsFromOthers(x) {
			next(f.nextReview(x))
		}
	}
}

// review renews the slot reservation of a loop, or ends it if the loop has been idle for too long.
func (f *SlotReservations) renew(x *Step, at record.Moment) {
	d, idleSince := f.survey(x, at), cmp.Or(x.SlotReservation.idleSince, at.Now)
	switch {
	case d.isWorking():
		f.divide(d, at)
	case len(x.SlotReservation.Allocations) > 0 && at.Now < idleSince+SlotReservationTimeout:
		f.divide(d, at)
		x.SlotReservation.idleSince = idleSince
	default:
		f.keepOnlyAnchors(x, at)
		x.SlotReservation.mustLeave = x.SlotReservation.mustLeave || x.StoreInterval.IsIn(OnFastPath)
		if x.HoldsAnchors(at.Level) { // its allocations are no reason for further patience
			x.SlotReservation.idleSince = idleSince
		}
	}
}

// Guide completes the preference for a candidate. n is its namespace, or nil.
func (f *SlotReservations) Guide(t *record.Task, n *record.Namespace, prefer *placement.Preference) {
	if f.counters.Level < since.ReservedSlots || len(f.steps.loops) == 0 {
		return
	}
	prefer.Loop = f.steps.lenderOf(t, n)
	if x := f.steps.StoreIntervalOf(t); x != nil {
		prefer.Bound = f.steps.HasWorkingCopy(t) || x.beginsWorkingCopyOnHomeWorker(t, prefer)
		prefer.Instant = x.IsStoreTask(t) || x.OpensFastPath(t) || x.ReportsFastPath(t)
	}
}

// LoopInTheWay returns the oldest loop that keeps slots of a worker from a waiting task, or nil.
func (f *SlotReservations) LoopInTheWay(w *record.Worker, t *record.Task) *Step {
	for _, loop := range w.Place.LoopsKeepingFrom(t.Priority) {
		i, isOpen := slices.BinarySearchFunc(f.steps.loops, loop, func(x *Step, l placement.Loop) int { return cmp.Compare(x.AsTenant(), l) })
		if isOpen && loop != t.Tenant() {
			return f.steps.loops[i]
		}
	}
	return nil
}

// The rounds of a store interval are lost unless its round ends and its store follows, and both
// need a slot on each worker with a working copy. So from the level FirmAnchors on, one rule
// outranks all others: as long as a working copy is open, its anchor holds. No priority takes that
// slot or its resources, no review gives it up, and no other task takes a place within the limits
// of the loop's queues.
//
// The loop pays for this by leaving. Suppose that an urgent job arrives at a worker with four
// slots. It gets three at once, and the next review sees that it waits for the fourth. The loop
// ends its round in that slot and stores. It begins no further store interval there for as long as
// the job waits.
//
// Two loops never share an anchor. If loops outnumber their slots, they run ordinary rounds.

// HoldsAnchors reports whether a loop has working copies, or begins some, that only a store can
// save.
func (x *Step) HoldsAnchors(level uint64) bool {
	return level >= since.FirmAnchors && x.StoreInterval.CanBeLost()
}

// anchor adds an anchor to the allocation on a worker, which it creates if necessary.
func (h *slotReservation) anchor(x *Step, worker string) {
	if len(h.Allocations) == 0 {
		h.Priority, h.each = x.Task.Priority, x.Task.Options.Requires.ForPlacement().Amounts
	}
	i, found := slices.BinarySearchFunc(h.Allocations, worker, func(s allocation, id string) int { return cmp.Compare(s.Worker, id) })
	if !found {
		h.Allocations = slices.Insert(h.Allocations, i, allocation{Worker: worker})
	}
	h.Allocations[i].anchored, h.Allocations[i].Slots = true, max(h.Allocations[i].Slots, 1)
}

func (h *slotReservation) clone() slotReservation {
	c := *h
	c.Allocations = slices.Clone(h.Allocations)
	return c
}

// anchorWorkingCopies completes a new slot reservation of a loop, whatever has decided about its
// other allocations.
func (f *SlotReservations) anchorWorkingCopies(x *Step, h *slotReservation) {
	if !x.HoldsAnchors(f.counters.Level) {
		return
	}
	_, workingCopies := f.countMembers(x)
	for _, w := range f.workers.All() {
		if workingCopies[w] > 0 {
			h.anchor(x, w.ID)
		}
	}
}

// FollowAssignment anchors a working copy that begins on a worker which the last review has not
// foreseen.
func (f *SlotReservations) FollowAssignment(t *record.Task) {
	x := f.steps.StoreIntervalOf(t)
	if x == nil || t.State != record.Running || !x.HoldsAnchors(f.counters.Level) {
		return
	}
	if x.SlotReservation.AllocationOn(t.Worker).anchored {
		return
	}
	f.set(x, x.SlotReservation.clone())
}

// liftAnchors ends the anchors of a loop whose store interval has ended.
func (f *SlotReservations) liftAnchors(x *Step, at record.Moment) {
	isAnchored := func(s allocation) bool { return s.anchored }
	if at.Level < since.FirmAnchors || x.StoreInterval.CanBeLost() || !slices.ContainsFunc(x.SlotReservation.Allocations, isAnchored) {
		return
	}
	h := x.SlotReservation.clone()
	for i := range h.Allocations {
		h.Allocations[i].anchored = false
	}
	f.set(x, h)
}

// followLevel begins the rules of this file when the farm has reached their level, or has loaded
// its state.
func (f *SlotReservations) followLevel() {
	if f.counters.Level >= since.FirmAnchors {
		f.placement.HoldAnchors()
	}
}

// awaitsResumption reports whether a paused queue has stopped a loop within a round. No slot would
// bring its store nearer, and anchors would block the work for which somebody has paused the queue.
func (f *SlotReservations) awaitsResumption(x *Step) bool {
	return f.settingsOf(x).Paused && f.placement.UsedBy(x.AsTenant()) == 0 && !x.StoreInterval.IsIn(OnFastPath)
}

// keepOnlyAnchors gives up all other allocations of a loop. No share then decides when the loop
// must leave, so it leaves for any waiting task that has at least its priority.
func (f *SlotReservations) keepOnlyAnchors(x *Step, at record.Moment) {
	f.set(x, slotReservation{reviewed: at.Now})
	x.SlotReservation.mustLeave = f.anchorsHinderCompetitor(x)
}

// anchorsHinderCompetitor reports whether an anchor of a loop keeps a task with at least its
// priority waiting.
func (f *SlotReservations) anchorsHinderCompetitor(x *Step) bool {
	if !x.HoldsAnchors(f.counters.Level) {
		return false
	}
	keep := placement.Keep{Priority: x.SlotReservation.Priority, Each: x.SlotReservation.each}
	for _, r := range f.placement.Competitors(x.Task.Priority, 1) {
		t := r.First.Owner.(*record.Task)
		hinders := func(s allocation) bool {
			w := f.workers.Get(s.Worker)
			if !s.anchored || w == nil || !w.Place.Suits(r.First) {
				return false
			}
			return t.Suspect(f.counters.Level) || w.Place.AwaitsAnchor(r.First, x.AsTenant(), keep)
		}
		if t.Tenant() != x.AsTenant() && slices.ContainsFunc(x.SlotReservation.Allocations, hinders) {
			return true
		}
	}
	return false
}

// vacateForCompetitors gives up whole sites for the tasks that an anchor would hinder, although the
// site has slots to spare. These are urgent tasks that need much of a worker, and tasks that must
// run alone.
func (d *Review) vacateForCompetitors() {
	keep := placement.Keep{Priority: d.loop.Task.Priority, Each: d.each}
	for _, r := range d.competitors {
		t, left := r.First.Owner.(*record.Task), r.Count
		for _, s := range slices.Backward(d.sites) {
			if left == 0 || !s.suits(r.First) {
				continue
			}
			isOutranked := t.Priority > keep.Priority && s.on.Place.AwaitsAnchor(r.First, d.loop.AsTenant(), keep)
			if isOutranked || t.Suspect(d.level) {
				s.Usable, s.outranked = 0, true
				left--
			}
		}
	}
}

// KeepsLimitFrom reports whether a candidate must wait for a store, because it would take a place
// within a limit that the rest of the store interval needs. The loop then stores after its round.
func (f *SlotReservations) KeepsLimitFrom(t *record.Task) (keeps bool) {
	if len(f.steps.members) == 0 || !t.Placing.Limited() || f.steps.StoreIntervalOf(t) != nil {
		return false
	}
	for _, x := range f.steps.loops {
		o := x.Task.Options
		sharesLimit := t.Placing.SharesLimitWith(o.QueueName(), o.Key) || t.Placing.SharesLimitWith(record.DefaultQueue, "")
		if !sharesLimit || !x.HoldsAnchors(f.counters.Level) || len(x.SlotReservation.Allocations) == 0 {
			continue
		}
		keeps = true
		if x.StoreInterval.Wanted == NoCause {
			x.StoreInterval.Wanted = byTurn
			f.steps.Touch(x)
		}
	}
	return keeps
}

// leaveLimitToOthers lets a loop without tasks run an ordinary round if other tasks wait within its
// limits.
func (f *SlotReservations) leaveLimitToOthers(x *Step, at record.Moment) {
	o := x.Task.Options
	isAwaited := func(queue, key string) bool { return f.placement.Queue(queue).HasCandidatesUnderLimit(key) }
	if at.Level >= since.FirmAnchors && (isAwaited(o.QueueName(), o.Key) || isAwaited(record.DefaultQueue, "")) {
		x.SlotReservation.mustLeave = true
		f.steps.Touch(x)
	}
}

// SkipCrowd follows a candidate that has found no worker. If its loop is in a crowd, the other
// members would find none either, and each command would take quadratic time to learn that.
func (f *SlotReservations) SkipCrowd(t *record.Task) {
	isInCrowd := func(candidate *placement.Task) bool {
		t := candidate.Owner.(*record.Task)
		x := f.steps.StepOf(t)
		return x != nil && x.SlotReservation.crowded && !x.StoreInterval.IsOpen() && !t.Suspect(f.counters.Level)
	}
	if isInCrowd(&t.Placing) && t.Placing.IsSkipped() {
		f.placement.SkipAlike(&t.Placing, isInCrowd)
	}
}

// lenderOf returns the loop whose kept slots a task can use. A loop lends them to a task that is
// ahead of it in a namespace queue, and to the work for which it pauses. n is the task's namespace,
// or nil.
func (l *Store) lenderOf(t *record.Task, n *record.Namespace) placement.Loop {
	if x := l.loopAround(t); x != nil && x.IsPausing() {
		return x.AsTenant()
	}
	if t.Tenant() != 0 || n == nil || len(n.Tasks) == 0 {
		return t.Tenant()
	}
	return n.Tasks[len(n.Tasks)-1].Tenant()
}

// Allowance returns WorkingCopy.NonLoopSlots and WorkingCopy.StoreIntervalSlots.
func (d *WorkingCopyHomes) allowance(t *record.Task) (nonLoopSlots, storeIntervalSlots int) {
	w := d.workers.Get(t.Worker)
	if w == nil || len(d.steps.loops) == 0 || d.steps.StoreIntervalOf(t) != nil {
		return 0, 0
	}
	a := w.Place.AllowanceFor(&t.Placing, t.Priority, d.steps.lenderOf(t, d.namespaces.Get(t.Home())))
	return a.NonLoopSlots, a.Anchors
}
