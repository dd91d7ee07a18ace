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
// a review: a few times a second, and before each store interval. This file decides when a loop is
// reviewed, and passes the result to the placement. reservation_review.go has the review itself.
//
// A loop can wait for the very work that its slots keep out. So a loop that has run nothing for
// SlotReservationTimeout, for whatever reason, keeps only its anchors, until one of its tasks runs
// again. Its other slots can thus delay work, but never block it.
//
// While other work waits, a loop starts no task beyond its share, and the workers get short tasks
// of that work in advance, for their other slots. A worker with reserved slots gets nothing in
// advance if it runs release 0.11, or if its loops ask for resources. A task with a higher priority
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
	reviewedAt int64 // log time of the last review
	idleSince  int64 // log time of the first review at which the loop ran nothing, or 0

	Priority    int32
	perPart     resources.Amounts // the resources that each part asks for
	Allocations []allocation      // sorted by the ID of their worker

	mustLeave bool  // other work has its turn in a slot that the store interval needs
	spreadAt  int64 // log time from which a new layout is worth a store, or 0

	crowded    bool // the loops with its priority outnumber their slots, and form a crowd
	crowdSlots int  // the most slots that these loops keep in common on a worker
}

// allocation is the part of one worker that a loop keeps.
type allocation struct {
	Worker   string
	Slots    int  // slots that the loop keeps from a lower priority
	Share    int  // the part of Slots that it keeps from the same priority too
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

// Loaded passes the stored slot reservations to the placement, after the steps have been loaded.
func (r *SlotReservations) Loaded() {
	r.enableAnchors()
	for _, step := range r.steps.loops {
		r.publish(step)
		r.CountFastPathMembers(step)
	}
}

// ReviewDue reviews the loops whose time has come. It precedes the commands of a log entry, so it
// never sees a loop in the gap between two supersteps.
func (r *SlotReservations) ReviewDue(at record.Moment) {
	if at.Level < since.ReservedSlots {
		return
	}
	for _, step := range r.steps.loops {
		if r.nextReview(step) > at.Now || !r.isUnderWay(step) {
			continue
		}
		r.ReleaseIfHalted(step, at)
		if r.mayReserve(step, at) {
			r.renew(step, at)
			continue
		}
		if !step.awaitsStore(at.Level) {
			continue // ReleaseIfHalted has ended its reservation
		}
		if r.awaitsResumption(step) {
			r.release(step)
		} else {
			r.keepOnlyAnchors(step, at)
		}
	}
}

// nextReview returns the log time of the next regular review of a loop.
func (r *SlotReservations) nextReview(step *Step) int64 {
	examined := len(r.steps.loops) * (len(step.Group) + len(r.workers.All()))
	return step.SlotReservation.reviewedAt + ReviewInterval + int64(examined)*reviewSpacing
}

// isUnderWay reports whether a loop has allocations, or could get some. The parts of its first
// round wait like single tasks, so all of them must have started.
func (r *SlotReservations) isUnderWay(step *Step) bool {
	if len(step.SlotReservation.Allocations) > 0 || step.StoreInterval.IsIn(OnFastPath) {
		return true
	}
	usedSlots := r.placement.UsedBy(step.AsTenant())
	return usedSlots > 0 && (step.Round > 1 || usedSlots >= step.Parts)
}

// mayReserve reports whether a loop runs, and waits neither for a person nor for the rate of its
// queue.
func (r *SlotReservations) mayReserve(step *Step, at record.Moment) bool {
	hasEnded := step.Ending || step.Undone || step.HasSucceeded()
	if at.Level < since.ReservedSlots || at.Paused || hasEnded || step.IsStopped() || step.NeedsRepair() {
		return false
	}
	settings := r.settingsOf(step)
	hasRateLimit := settings.Limits.Rate.Count != 0 || settings.KeyLimits.Rate.Count != 0
	return !settings.Paused && !hasRateLimit
}

// settingsOf returns the settings of the queue of a loop's parts.
func (r *SlotReservations) settingsOf(step *Step) (settings placement.Settings) {
	if q := r.placement.Queue(step.Task.Options.QueueName()); q != nil {
		settings = q.Settings()
	}
	if step.Task.Options.Key == "" {
		settings.KeyLimits = placement.Limits{}
	}
	return settings
}

// renew reviews the slot reservation of a loop. A loop that has been idle for too long keeps only
// its anchors.
func (r *SlotReservations) renew(step *Step, at record.Moment) {
	review := r.beginReview(step, at)
	reservation := &step.SlotReservation
	// Each case replaces the reservation, which clears its idleSince.
	idleSince := cmp.Or(reservation.idleSince, at.Now)
	switch {
	case review.isWorking():
		r.divideSlots(review, at)
	case len(reservation.Allocations) > 0 && at.Now < idleSince+SlotReservationTimeout:
		r.divideSlots(review, at)
		reservation.idleSince = idleSince
	default:
		r.keepOnlyAnchors(step, at)
		// A fast-path run that cannot work must end.
		reservation.mustLeave = reservation.mustLeave || step.StoreInterval.IsIn(OnFastPath)
		if step.HoldsAnchors(at.Level) { // the anchors must not start the timeout again
			reservation.idleSince = idleSince
		}
	}
}

// replace gives a loop a new slot reservation, to which it adds the anchors of the working copies.
func (r *SlotReservations) replace(step *Step, reservation slotReservation) {
	r.anchorWorkingCopies(step, &reservation)
	r.release(step)
	step.SlotReservation = reservation
	r.publish(step)
}

// publish tells the placement about the allocations of a loop.
func (r *SlotReservations) publish(step *Step) {
	reservation := &step.SlotReservation
	for _, alloc := range reservation.Allocations {
		keep := placement.Keep{
			Priority: reservation.Priority, Each: reservation.perPart,
			Slots: alloc.Slots, Share: alloc.Share, Anchored: alloc.anchored,
			Crowded: reservation.crowded, CrowdSlots: reservation.crowdSlots,
		}
		r.placement.SetKeep(alloc.Worker, step.AsTenant(), keep)
	}
}

// ReleaseIfHalted ends the slot reservation of a step that may keep nothing. It is called after
// each change of a step.
func (r *SlotReservations) ReleaseIfHalted(step *Step, at record.Moment) {
	if !step.SlotReservation.exists() {
		return
	}
	r.liftAnchors(step, at)
	if !r.mayReserve(step, at) && !step.awaitsStore(at.Level) {
		r.release(step)
	}
}

// awaitsStore reports whether a loop has working copies that it will still store. Such a loop keeps
// its anchors even if it may reserve nothing else.
func (s *Step) awaitsStore(level uint64) bool { return s.HoldsAnchors(level) && !s.Ending }

// release ends the slot reservation of a loop, with its anchors.
func (r *SlotReservations) release(step *Step) {
	for _, alloc := range step.SlotReservation.Allocations {
		r.placement.SetKeep(alloc.Worker, step.AsTenant(), placement.Keep{})
	}
	step.SlotReservation = slotReservation{}
	r.steps.Touch(step)
}

// AfterCommand is called after each accepted command. It adapts the slot reservations to the new
// settings of a queue, and to a new feature level.
func (r *SlotReservations) AfterCommand(cmd record.Command, at record.Moment) {
	switch cmd.(type) {
	case *record.SetQueue:
		for _, step := range r.steps.loops {
			r.ReleaseIfHalted(step, at)
			if step.HoldsAnchors(at.Level) && !r.mayReserve(step, at) {
				r.keepOnlyAnchors(step, at)
			}
		}
	case *record.RaiseLevel:
		if at.Level < since.FirmAnchors {
			return
		}
		r.enableAnchors()
		for _, step := range r.steps.loops {
			r.replace(step, step.SlotReservation.clone()) // adds the anchors
			r.liftAnchors(step, at)
		}
	}
}

// EachDeadline calls next with the log times at which a review could let another task start.
func (r *SlotReservations) EachDeadline(next func(int64)) {
	// The farm has other work if it has more live tasks than the loop.
	keepsFromOthers := func(step *Step) bool { return len(step.SlotReservation.Allocations) > 0 && r.tasks.Len() > step.Live }
	if !slices.ContainsFunc(r.steps.loops, keepsFromOthers) || !r.placement.HasCompetitors() {
		return
	}
	for _, step := range r.steps.loops {
		if keepsFromOthers(step) {
			next(r.nextReview(step))
		}
	}
}

// AdjustPreference adds the slot reservations to the preference with which the placement chooses a worker for
// a task. ns is its namespace, or nil.
func (r *SlotReservations) AdjustPreference(task *record.Task, ns *record.Namespace, prefer *placement.Preference) {
	if r.counters.Level < since.ReservedSlots || len(r.steps.loops) == 0 {
		return
	}
	prefer.Loop = r.steps.lenderOf(task, ns)
	if step := r.steps.StoreIntervalOf(task); step != nil {
		// A Bound task must go to its home worker, and an Instant task runs no code.
		prefer.Bound = r.steps.HasWorkingCopy(task) || step.beginsWorkingCopyOnHomeWorker(task, prefer)
		prefer.Instant = step.IsStoreTask(task) || step.OpensFastPath(task) || step.ReportsFastPath(task)
	}
}

// lenderOf returns the loop whose kept slots a task can use. A loop lends them to a task that is
// ahead of it in a namespace queue, and to the work for which it pauses. ns is the task's
// namespace, or nil.
func (s *Store) lenderOf(task *record.Task, ns *record.Namespace) placement.Loop {
	if step := s.steeringLoopOf(task); step != nil && step.IsPausing() {
		return step.AsTenant()
	}
	// Tenant returns the loop of a task, or 0 if it has none.
	if task.Tenant() != 0 || ns == nil || len(ns.Tasks) == 0 {
		return task.Tenant()
	}
	// If the last task of the namespace queue belongs to a loop, that loop waits for this task.
	return ns.Tasks[len(ns.Tasks)-1].Tenant()
}

// slotAllowance returns the limits that a worker with reserved slots must keep for a task outside
// all store intervals: WorkingCopy.NonLoopSlots and WorkingCopy.StoreIntervalSlots.
func (h *WorkingCopyHomes) slotAllowance(task *record.Task) (nonLoopSlots, storeIntervalSlots int) {
	worker := h.workers.Get(task.Worker)
	if worker == nil || len(h.steps.loops) == 0 || h.steps.StoreIntervalOf(task) != nil {
		return 0, 0
	}
	lender := h.steps.lenderOf(task, h.namespaces.Get(task.Home()))
	allowance := worker.Place.AllowanceFor(&task.Placing, task.Priority, lender)
	return allowance.NonLoopSlots, allowance.Anchors
}

// SkipCrowd is called for a candidate that has found no worker. If its loop is in a crowd,
// SkipCrowd lets the placement skip the similar candidates of the whole crowd. A crowd consists of
// loops that outnumber their slots, and keep them in common. The other loops would find no worker
// either, and each command would take quadratic time to learn that.
func (r *SlotReservations) SkipCrowd(task *record.Task) {
	isInCrowd := func(candidate *placement.Task) bool {
		other := candidate.Owner.(*record.Task)
		step := r.steps.StepOf(other)
		return step != nil && step.SlotReservation.crowded && !step.StoreInterval.IsOpen() && !other.Suspect(r.counters.Level)
	}
	if isInCrowd(&task.Placing) && task.Placing.IsSkipped() {
		r.placement.SkipAlike(&task.Placing, isInCrowd)
	}
}

// LoopInTheWay returns the oldest loop that keeps slots of a worker from a waiting task, or nil.
func (r *SlotReservations) LoopInTheWay(worker *record.Worker, task *record.Task) *Step {
	for _, tenant := range worker.Place.LoopsKeepingFrom(task.Priority) {
		if loop := r.steps.loopWithSerial(uint64(tenant)); loop != nil && tenant != task.Tenant() {
			return loop
		}
	}
	return nil
}

// AsTenant returns the name under which the placement knows a loop.
func (s *Step) AsTenant() placement.Loop { return placement.Loop(s.Serial) }

// exists reports whether a loop has a slot reservation, which can be without allocations.
func (sr *slotReservation) exists() bool {
	return sr.reviewedAt != 0 || len(sr.Allocations) > 0 || sr.mustLeave
}

// EarlyStoreCause returns the reason why a loop must store its working copies or begin none, or NoCause.
func (sr *slotReservation) EarlyStoreCause(now int64) StoreCause {
	switch {
	case sr.mustLeave:
		return byTurn
	case sr.spreadAt != 0 && sr.spreadAt <= now:
		return bySpareWorker
	}
	return NoCause
}

// AllocationOn returns the allocation on a worker. It is zero if the loop has none there.
func (sr *slotReservation) AllocationOn(workerID string) allocation {
	if i, found := sr.search(workerID); found {
		return sr.Allocations[i]
	}
	return allocation{}
}

// search returns the index at which Allocations has the allocation on a worker, or would have it.
func (sr *slotReservation) search(workerID string) (i int, found bool) {
	return slices.BinarySearchFunc(sr.Allocations, workerID, func(a allocation, id string) int { return cmp.Compare(a.Worker, id) })
}

func (sr *slotReservation) clone() slotReservation {
	c := *sr
	c.Allocations = slices.Clone(sr.Allocations)
	return c
}
