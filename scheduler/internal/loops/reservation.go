package loops

import (
	"cmp"
	"slices"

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
//	any priority         an anchor: one slot on each worker with its working copies, until the store
//
// The slot reservation belongs to the loop, and not to its tasks. It is stored, and changes only in
// a review: a few times a second, and before each store interval.
//
// No rule asks what a loop waits for. A loop that has run nothing for SlotReservationTimeout keeps
// only its anchors, until one of its tasks runs again. So other kept slots can delay work, but
// never block it.
//
// While other work waits, a loop starts no task beyond its share, and that work gets short tasks in
// advance for the other slots. A worker of release 0.11 with reserved slots gets nothing in
// advance, and neither does a worker whose loops ask for resources. A task with a higher priority
// takes a reserved slot only if no other slot is free.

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

// slotReservation is the stored part of a loop's claim to workers. It is zero below the level
// ReservedSlots.
type slotReservation struct {
	reviewed  int64 // log time of the last review
	idleSince int64 // of the first review at which the loop ran nothing, or 0

	Priority    int32
	each        resources.Amounts // what a part asks for
	Allocations []allocation      // by the ID of their worker

	mustLeave bool  // other work has its turn in a slot that the store interval needs
	spreadAt  int64 // log time from which a new layout is worth a store, or 0

	crowded    bool // the loops with its priority outnumber their slots
	crowdSlots int  // the most slots that these loops keep in common on a worker
}

// allocation is the part of one worker that a loop keeps.
type allocation struct {
	Worker   string
	Slots    int  // that the loop keeps from a lower priority
	Share    int  // those of them that it keeps from the same priority too
	anchored bool // one slot is kept from every priority, because the worker has working copies
	Usable   int  // slots that no other work uses or waits for
}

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

// NewSlotReservations returns the reviewer of the slot reservations. Call Loaded after Store.Load.
func NewSlotReservations(homes *WorkingCopyHomes, p *placement.Placement, tokens *access.TokenList, health *workers.Health,
	deployments *active.Deployments, counters *record.Counters) SlotReservations {
	return SlotReservations{WorkingCopyHomes: homes, placement: p, tokens: tokens, health: health, deployments: deployments, counters: counters}
}

// Loaded follows the loading of the steps.
func (f *SlotReservations) Loaded() {
	f.followLevel()
	for _, x := range f.steps.loops {
		f.publish(x)
		f.CountFastPathMembers(x)
	}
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
		// ReleaseIfHalted has ended the reservation of such a loop.
		case !x.HoldsAnchors(at.Level) || x.Ending:
		case f.awaitsResumption(x):
			f.release(x)
		default:
			f.keepOnlyAnchors(x, at)
		}
	}
}

func (f *SlotReservations) nextReview(x *Step) int64 {
	examined := len(f.steps.loops) * (len(x.Group) + len(f.workers.All()))
	return x.SlotReservation.reviewed + ReviewInterval + int64(examined)*reviewSpacing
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

// mayReserve reports whether a loop runs, and waits neither for a person nor for the rate of its
// queue.
func (f *SlotReservations) mayReserve(x *Step, at record.Moment) bool {
	hasEnded := x.Ending || x.Undone || x.HasSucceeded()
	if at.Level < since.ReservedSlots || at.Paused || hasEnded || x.IsStopped() || x.NeedsRepair() {
		return false
	}
	s := f.settingsOf(x)
	return !s.Paused && s.Limits.Rate.Count == 0 && s.KeyLimits.Rate.Count == 0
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

// renew reviews the slot reservation of a loop, or ends it if the loop has been idle for too long.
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
		if x.HoldsAnchors(at.Level) { // its allocations are no reason to wait any longer
			x.SlotReservation.idleSince = idleSince
		}
	}
}

// set replaces the slot reservation of a loop, except for the anchors of its working copies.
func (f *SlotReservations) set(x *Step, h slotReservation) {
	f.anchorWorkingCopies(x, &h)
	f.release(x)
	x.SlotReservation = h
	f.publish(x)
}

// publish tells the placement about the allocations of a loop.
func (f *SlotReservations) publish(x *Step) {
	h := &x.SlotReservation
	for _, s := range h.Allocations {
		keep := placement.Keep{Priority: h.Priority, Each: h.each, Slots: s.Slots, Share: s.Share, Anchored: s.anchored}
		keep.Crowded, keep.CrowdSlots = h.crowded, h.crowdSlots
		f.placement.SetKeep(s.Worker, x.AsTenant(), keep)
	}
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

// EachDeadline calls next with the log times at which a review could let another task start.
func (f *SlotReservations) EachDeadline(next func(int64)) {
	// The farm has other work if it has more live tasks than the loop.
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

// Guide adds the slot reservations to the preference with which the placement chooses a worker for
// a task. n is its namespace, or nil.
func (f *SlotReservations) Guide(t *record.Task, n *record.Namespace, prefer *placement.Preference) {
	if f.counters.Level < since.ReservedSlots || len(f.steps.loops) == 0 {
		return
	}
	prefer.Loop = f.steps.lenderOf(t, n)
	if x := f.steps.StoreIntervalOf(t); x != nil {
		// A Bound task must go to its home worker, and an Instant one runs no code.
		prefer.Bound = f.steps.HasWorkingCopy(t) || x.beginsWorkingCopyOnHomeWorker(t, prefer)
		prefer.Instant = x.IsStoreTask(t) || x.OpensFastPath(t) || x.ReportsFastPath(t)
	}
}

// lenderOf returns the loop whose kept slots a task can use. A loop lends them to a task that is
// ahead of it in a namespace queue, and to the work for which it pauses. n is the task's namespace,
// or nil.
func (l *Store) lenderOf(t *record.Task, n *record.Namespace) placement.Loop {
	if x := l.loopAround(t); x != nil && x.IsPausing() {
		return x.AsTenant()
	}
	// Tenant returns the loop of a task, or 0 if it has none.
	if t.Tenant() != 0 || n == nil || len(n.Tasks) == 0 {
		return t.Tenant()
	}
	return n.Tasks[len(n.Tasks)-1].Tenant()
}

// allowance returns the limits that a worker with reserved slots must keep for a task outside all
// store intervals: WorkingCopy.NonLoopSlots and WorkingCopy.StoreIntervalSlots.
func (d *WorkingCopyHomes) allowance(t *record.Task) (nonLoopSlots, storeIntervalSlots int) {
	w := d.workers.Get(t.Worker)
	if w == nil || len(d.steps.loops) == 0 || d.steps.StoreIntervalOf(t) != nil {
		return 0, 0
	}
	a := w.Place.AllowanceFor(&t.Placing, t.Priority, d.steps.lenderOf(t, d.namespaces.Get(t.Home())))
	return a.NonLoopSlots, a.Anchors
}

// SkipCrowd follows a candidate that has found no worker. A crowd consists of loops that outnumber
// their slots, and keep them in common. If the candidate's loop is in a crowd, the other loops of
// that crowd would find no worker either, and each command would take quadratic time to learn that.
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

// AsTenant returns the name under which the placement knows a loop.
func (x *Step) AsTenant() placement.Loop { return placement.Loop(x.Serial) }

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

func (h *slotReservation) clone() slotReservation {
	c := *h
	c.Allocations = slices.Clone(h.Allocations)
	return c
}
