package loops

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A review decides the slot reservation of one loop in two stages. beginReview finds the sites,
// which are the workers that suit the loop, and needs no live task for that. divideSlots then
// decides how many of their slots the loop keeps. From lower priorities, it keeps all slots that it
// can use. From its own priority, it keeps only its share. See reservation.go for these terms.
//
// The contenders for the slots are the loops with the priority of the reviewed one, and the tokens
// whose tasks wait with that priority. Each has an equal share. A loop alone still counts one other
// contender, so that a new task gets the next free slot without a review. The loop uses the slots
// beyond its share for as long as nobody else wants them.
//
// Suppose that a loop has working copies on four workers with one slot each, and a job arrives. The
// loop's share is the first two workers. The other two are anchored: the job must wait for them,
// and the loop learns that it must leave. It stores after its round, and the next store interval
// lays all members out on the first two workers. A share consists of whole workers where possible,
// because a worker does not know whose turn it is.
//
// If the loops outnumber the slots, they are a crowd. They keep all slots but one in common, take
// turns in them, and begin no store interval. So all of them advance alike, and other tasks have a
// slot too.

// Review is the state of one review of a slot reservation.
type Review struct {
	loop              *Step
	level             uint64
	perPart           resources.Amounts      // the resources that each part asks for
	sites             []*site                // sorted by the ID of their worker
	competitors       []placement.Competitor // the waiting tasks of other work that could run on a site
	concurrencyLimit  int                    // the most parts that their queue or key lets run at once; 0 without a limit
	hasMemberOffSite  bool                   // a member of the open store interval is on no site
	mayBeRunning      bool                   // a connected worker can be running a task of the loop
	hasSilentHome     bool                   // a silent worker has a working copy of the loop
	crowded           bool                   // the loops with its priority outnumber their slots
	silentAllocations []allocation           // the present allocations on the silent workers with working copies
}

// site is a worker on which a loop can have an allocation.
type site struct {
	allocation // the result of the review
	// Room has four counts of the loop's tasks that would fit on the worker at once:
	//
	//	Open      beside the loops of higher priorities
	//	Unshared  beside those loops, and the shares of the loops with the same priority
	//	Vacant    beside the tasks that other work has there now
	//	Free      beside those tasks, and the idle slots that other loops keep
	placement.Room
	worker          *record.Worker
	previous        allocation // the allocation before the review
	members         int        // number of members whose home it is
	workingCopies   int        // number of those members that cannot move
	suitsAllMembers bool       // each member can move there
	ceiling         int        // the most slots that leave enough for each waiting task
	outranked       bool       // a task with a higher priority waits for it
}

// beginReview finds the sites of a loop, and whether the loop is running.
func (r *SlotReservations) beginReview(step *Step, at record.Moment) *Review {
	part := r.samplePart(step)
	settings := r.settingsOf(step)
	review := &Review{loop: step, level: at.Level, perPart: part.Requirement().Amounts}
	queueLimit, keyLimit := settings.Limits.Concurrency, settings.KeyLimits.Concurrency
	// This is the lower of the two limits, where 0 means none.
	review.concurrencyLimit = int(min(cmp.Or(queueLimit, keyLimit), cmp.Or(keyLimit, queueLimit)))
	if !part.DeployedPool().IsOrdinary() && part.Requirements() == nil {
		return review // the parts run in the separate slots of a deployment, so there are no sites
	}
	members, workingCopies := r.countMembers(step)
	needs := part.Needs()
	avoided := r.health.Avoided(part)
	tokenAdmits := r.tokenFilter(step, part)
	membersOnSites := 0
	for _, worker := range r.workers.All() {
		if worker.Silent() { // the farm can wait for it for hours, so its tasks do not count as running
			if workingCopies[worker] > 0 {
				review.addSilentHome(worker)
			}
			continue
		}
		canRun := !worker.Drain && worker.Place.Meets(needs) && worker.Offer.Covers(review.perPart)
		suitsAll := canRun && tokenAdmits(worker) && !worker.Place.IsExcludedBy(avoided) && !step.EndsTooSoon(worker, at)
		// A worker that does not suit all members is a site only for the members that it has.
		isSite := suitsAll || (canRun && members[worker] > 0)
		if !isSite {
			review.mayBeRunning = review.mayBeRunning || r.mayRunTaskOf(step, worker)
			continue
		}
		site := &site{
			Room:            worker.Place.RoomFor(step.AsTenant(), step.Task.Priority, review.perPart),
			worker:          worker,
			previous:        step.SlotReservation.AllocationOn(worker.ID),
			members:         members[worker],
			workingCopies:   workingCopies[worker],
			suitsAllMembers: suitsAll,
			ceiling:         math.MaxInt,
		}
		if !suitsAll {
			site.Open = min(site.Open, site.members)
		}
		review.mayBeRunning = review.mayBeRunning || (site.Vacant > 0 && r.mayRunTaskOf(step, worker))
		review.sites = append(review.sites, site)
		membersOnSites += site.members
	}
	isInEarlyPause := step.IsPausing() && at.Now < step.steering.pause.began+PauseWithSlots
	review.mayBeRunning = review.mayBeRunning || isInEarlyPause
	review.hasMemberOffSite = step.StoreInterval.IsOpen() && membersOnSites < len(step.Group)
	return review
}

// addSilentHome records a silent worker with working copies of the loop. While the loop holds
// anchors, it keeps its allocation there.
func (r *Review) addSilentHome(worker *record.Worker) {
	r.hasSilentHome = true
	if previous := r.loop.SlotReservation.AllocationOn(worker.ID); r.loop.HoldsAnchors(r.level) && previous.Slots > 0 {
		r.silentAllocations = append(r.silentAllocations, previous)
	}
}

// samplePart returns a task that asks for the same workers as the first part of a loop.
func (r *SlotReservations) samplePart(step *Step) *record.Task {
	part := step.Task.In(step.ID, step.Group[0])
	options := part.Options.Clone()
	options.Needs = step.WithLevel(options.Needs)
	options.Deployment = r.deployments.For(part)
	// A program that was built for only one architecture needs a worker with that architecture.
	if attached := options.AttachedOrNil(); attached != nil && len(attached.Program) == 1 {
		options.Needs = append(slices.Clip(options.Needs), kinds.ArchCapability(attached.Program[0].Arch))
		slices.Sort(options.Needs)
		options.Needs = slices.Compact(options.Needs)
	}
	return &record.Task{Kind: record.Run, Namespace: part.Namespace, By: step.By, Options: options}
}

// countMembers returns the numbers of a loop's members by their home workers, and of those among
// them that have begun a working copy.
func (r *SlotReservations) countMembers(step *Step) (members, workingCopies map[*record.Worker]int) {
	members, workingCopies = map[*record.Worker]int{}, map[*record.Worker]int{}
	for position, name := range step.Group {
		worker := r.HomeOf(name)
		members[worker]++
		if !step.StoreInterval.IsOpen() {
			continue
		}
		if step.StoreInterval.acceptedTasks[position] > 0 || r.namespaces.GetOrEmpty(name).Running > 0 {
			workingCopies[worker]++
		}
	}
	return members, workingCopies
}

// tokenFilter returns a function that reports whether the token of a worker applies to all parts of
// a loop.
func (r *SlotReservations) tokenFilter(step *Step, part *record.Task) func(*record.Worker) bool {
	admits := map[*record.Token]bool{} // a cache, because many workers share a token
	return func(worker *record.Worker) bool {
		token := r.tokens.Get(worker.By)
		if token == nil || !token.LimitsWorkers() {
			return true
		}
		if _, isCached := admits[token]; !isCached {
			isForeign := func(name string) bool { return !record.MatchesAny(token.Namespaces, name) }
			admits[token] = token.Admits(part) && !slices.ContainsFunc(step.Group, isForeign)
		}
		return admits[token]
	}
}

// mayRunTaskOf reports whether a worker has a task of a loop that waits behind no other task there.
func (r *SlotReservations) mayRunTaskOf(step *Step, worker *record.Worker) bool {
	isFirst := func(task *record.Task) bool {
		if task.Tenant() != step.AsTenant() || task.InAdvance() {
			return false
		}
		return task.Home() == "" || r.namespaces.Head(task.Home()) == task
	}
	return worker.Place.IsUsedBy(step.AsTenant()) && slices.ContainsFunc(worker.Tasks, isFirst)
}

// isWorking reports whether a worker can be running the loop. A task that waits on its worker
// behind other work does not count. A fast-path run has no tasks. It runs unless one of its workers
// is silent, or is filled by other work. A store interval for whose silent worker the farm still
// waits counts as working too.
func (r *Review) isWorking() bool {
	if len(r.silentAllocations) > 0 {
		return true
	}
	if r.loop.StoreInterval.IsIn(OnFastPath) {
		isFilled := func(s *site) bool { return s.workingCopies > 0 && s.Vacant == 0 }
		return !r.hasSilentHome && !slices.ContainsFunc(r.sites, isFilled)
	}
	return r.mayBeRunning
}

// divideSlots gives a loop its allocations, and decides whether the loop should store early: to
// leave a worker to other work, or for a better layout.
func (r *SlotReservations) divideSlots(review *Review, at record.Moment) {
	step := review.loop
	wanted := review.wantedSlots()
	share := 0
	// A loop under a concurrency limit has no share, because the tasks under one limit start in
	// their order.
	if !review.isLimited() {
		review.findCompetitors(r.placement, wanted)
		fair, allSlots := review.fairShare()
		share = min(wanted, fair)
		review.crowded = review.isCrowded(allSlots)
	}
	review.distribute(share, wanted)
	r.replace(step, review.result(at))
	// The placement now knows the new allocations, and can tell whether they shut a competitor out.
	for _, competitor := range review.competitors {
		if review.leaveSlotsFor(competitor.First) {
			review.distribute(share, wanted)
			r.replace(step, review.result(at))
		}
	}
	step.SlotReservation.mustLeave = review.mustLeave() || (review.isLimited() && r.anchorsHinderCompetitor(step))
	if review.gainsFromLayout() {
		step.SlotReservation.spreadAt = step.StoreInterval.began + r.spreadDelay(step)
	}
}

// isLimited reports whether the parts of the loop have a concurrency limit.
func (r *Review) isLimited() bool { return r.concurrencyLimit != 0 }

// wantedSlots returns the number of slots that the loop can use. An open store interval wants no
// further workers unless they would shorten its rounds.
func (r *Review) wantedSlots() int {
	openSlots := func(s *site) int { return s.Open }
	members := len(r.loop.Group)
	wanted := min(members, r.sumOverSites(openSlots))
	if r.isLimited() {
		wanted = min(wanted, r.concurrencyLimit)
	}
	if !r.loop.StoreInterval.IsOpen() {
		return wanted
	}
	if !r.hasMemberOffSite && turnsFor(members, wanted) < r.mostTurns(openSlots) {
		return wanted // a new layout on these slots would be faster
	}
	slotsAtHome := r.sumOverSites(func(s *site) int { return min(s.members, s.Open) })
	return min(wanted, slotsAtHome)
}

func (r *Review) sumOverSites(count func(*site) int) (total int) {
	for _, s := range r.sites {
		total += count(s)
	}
	return total
}

// turnsFor returns the number of members that the busiest slot runs one after the other, if some
// slots share the members evenly.
func turnsFor(members, slots int) int { return (members + max(slots, 1) - 1) / max(slots, 1) }

// mostTurns returns the greatest turnsFor of any site, with its present members and the given
// slots.
func (r *Review) mostTurns(slots func(*site) int) (most int) {
	for _, s := range r.sites {
		most = max(most, turnsFor(s.members, slots(s)))
	}
	return most
}

// findCompetitors lists the waiting tasks of other work that could run on a site.
func (r *Review) findCompetitors(p *placement.Placement, maxCount int) {
	for _, competitor := range p.Competitors(r.loop.Task.Priority, maxCount) {
		isOwn := competitor.First.Owner.(*record.Task).Tenant() == r.loop.AsTenant()
		if !isOwn && slices.ContainsFunc(r.sites, func(s *site) bool { return s.suits(competitor.First) }) {
			r.competitors = append(r.competitors, competitor)
		}
	}
}

func (s *site) suits(task *placement.Task) bool { return s.worker.Place.Suits(task) }

// fairShare returns the number of slots that the loop may keep from work with the same priority,
// and the number that all contenders divide.
func (r *Review) fairShare() (share, allSlots int) {
	// A contender is a loop or a token.
	type contender struct {
		loop  placement.Loop
		token string
	}
	step := r.loop
	contenders := map[contender]bool{{loop: step.AsTenant()}: true}
	// Counted resources, such as GPUs, limit the slots to divide only if somebody else wants them.
	contested := resources.Amounts{CPUs: r.perPart.CPUs, Memory: r.perPart.Memory}
	for _, competitor := range r.competitors {
		task := competitor.First.Owner.(*record.Task)
		if task.Priority > step.Task.Priority {
			continue
		}
		if task.Tenant() != 0 {
			contenders[contender{loop: task.Tenant()}] = true
		} else {
			contenders[contender{token: task.By}] = true
		}
		if len(task.Requirement().Counted) > 0 {
			contested = r.perPart
		}
	}
	for _, s := range r.sites {
		for _, peer := range s.worker.Place.Peers(step.Task.Priority) {
			contenders[contender{loop: peer}] = true
			if peer != step.AsTenant() && s.Unshared < s.Open { // other shares take room from the loop
				contested = r.perPart
			}
		}
	}
	allSlots = r.sumOverSites(func(s *site) int { return s.worker.Place.RoomFor(step.AsTenant(), step.Task.Priority, contested).Open })
	const minContenders = 2 // a loop alone leaves a share to the next task that arrives
	return max(allSlots/max(len(contenders), minContenders), 1), allSlots
}

// isCrowded reports whether the slots are too few to give each loop one, and a further one to the
// waiting tasks.
func (r *Review) isCrowded(slots int) bool {
	if r.level < since.FirmAnchors {
		return false
	}
	priority := r.loop.Task.Priority
	contenders := map[placement.Loop]bool{r.loop.AsTenant(): true} // 0 stands for all tasks outside loops
	for _, competitor := range r.competitors {
		if task := competitor.First.Owner.(*record.Task); task.Priority == priority {
			contenders[task.Tenant()] = true
		}
	}
	for _, s := range r.sites {
		for _, loop := range s.worker.Place.Claimants(priority) {
			contenders[loop] = true
		}
	}
	return len(contenders) > max(slots, 1)
}

// distribute spreads the share and all wanted slots of the loop over the sites. Both go first where
// the members are, and otherwise stay where they were. Slots in which other work runs come last.
func (r *Review) distribute(share, wanted int) {
	sites := slices.Clone(r.sites)
	// The sites that had a share come first.
	slices.SortStableFunc(sites, func(a, b *site) int { return min(b.previous.Share, 1) - min(a.previous.Share, 1) })
	for _, s := range sites {
		s.allocation = allocation{Worker: s.worker.ID}
	}
	distributeShare(sites, share)
	left := wanted - r.sumOverSites(func(s *site) int { return s.Share })
	raiseTo := func(goal func(*site) int) {
		for _, s := range sites {
			s.Slots = max(s.Slots, s.Share)
			raise(&s.Slots, min(goal(s), s.Open), &left)
		}
	}
	// Each pass hands out some of the slots that are left, so the best slots come first.
	raiseTo(func(s *site) int { return min(s.members, s.Free) }) // free slots for the members there
	raiseTo(func(s *site) int { return s.workingCopies })        // any slots for members that cannot move
	raiseTo(func(s *site) int { return s.Free })                 // the other free slots
	raiseTo(func(s *site) int { return s.previous.Slots })       // the slots that the loop had
	raiseTo(func(s *site) int { return s.Open })                 // the slots of other work
	r.countUsable()
}

// distributeShare sets the Share of each site. If loops outnumber the slots, each loop still gets a
// share of one, and some loops take turns in the same slot.
func distributeShare(sites []*site, share int) {
	left := share
	raiseTo := func(goal func(*site) int) {
		for _, s := range sites {
			raise(&s.Share, min(goal(s), s.Open, s.Unshared, s.ceiling), &left)
		}
	}
	// overlap gives a loop that has got no share yet one slot, on the site where the shares of the
	// other loops exceed the worker least.
	overlap := func(isWanted func(*site) bool) {
		isUnfit := func(s *site) bool { return s.Open == 0 || s.ceiling == 0 || !isWanted(s) }
		possible := slices.DeleteFunc(slices.Clone(sites), isUnfit)
		if left == share && len(possible) > 0 {
			best := slices.MinFunc(possible, func(a, b *site) int { return a.Excess - b.Excess })
			raise(&best.Share, 1, &left)
		}
	}
	// Each pass hands out some of the share that is left, so the best slots come first.
	raiseTo(func(s *site) int { return min(s.members, s.Vacant) })         // vacant slots for the members there
	raiseTo(func(s *site) int { return min(s.members, s.previous.Share) }) // the old share for these members
	raiseTo(func(s *site) int { return s.Vacant })                         // the other vacant slots
	raiseTo(func(s *site) int { return s.previous.Share })                 // the rest of the old share
	overlap(func(s *site) bool { return s.previous.Share > 0 })            // a common slot where the share was
	raiseTo(func(s *site) int { return s.Open })                           // the slots in which other work runs
	overlap(func(*site) bool { return true })                              // a common slot anywhere
}

// raise increases a count towards a goal, and takes the slots from left.
func raise(count *int, goal int, left *int) {
	more := min(max(goal-*count, 0), *left)
	*count += more
	*left -= more
}

// countUsable sets Usable in each site: the slots on which members could be laid out now. Waiting
// tasks take their slots from the last sites.
func (r *Review) countUsable() {
	// A crowd begins no store interval. Under a concurrency limit, a member that waits on its home
	// worker would use up the limit.
	if r.crowded || r.isLimited() {
		return
	}
	for _, s := range r.sites {
		// Within its share, the loop can also count on the idle slots that other loops keep.
		available := max(s.Free, min(s.Share, s.Vacant))
		s.Usable = min(s.Slots, s.ceiling, available)
	}
	for _, competitor := range r.competitors {
		outranks := competitor.First.Owner.(*record.Task).Priority > r.loop.Task.Priority
		unserved := competitor.Count
		for _, s := range slices.Backward(r.sites) {
			if unserved == 0 || !s.suits(competitor.First) {
				continue
			}
			// The same priority gets only the slots beyond the share, and a higher priority gets
			// all.
			offered := max(s.Usable-s.Share, 0)
			if outranks {
				offered = s.Usable
				s.outranked = true
			}
			given := min(unserved, offered)
			s.Usable -= given
			unserved -= given
		}
	}
	if r.level >= since.FirmAnchors {
		r.vacateForCompetitors()
	}
}

// result returns the slot reservation that distribute has decided. It first anchors the sites that
// have working copies, or will get some.
func (r *Review) result(at record.Moment) slotReservation {
	reservation := slotReservation{reviewedAt: at.Now, Priority: r.loop.Task.Priority, perPart: r.perPart}
	if r.crowded {
		reservation.crowded, reservation.crowdSlots = true, r.crowdSlots()
	}
	for _, s := range r.sites {
		awaitsWorkingCopies := r.loop.StoreInterval.IsOpen() && s.members > 0 && s.Usable > 0
		s.anchored = !r.isLimited() && (s.workingCopies > 0 || awaitsWorkingCopies)
		s.Slots = max(s.Slots, min(s.workingCopies, 1)) // working copies need one slot
		if s.Slots > 0 {
			reservation.Allocations = append(reservation.Allocations, s.allocation)
		}
	}
	if len(r.silentAllocations) > 0 {
		reservation.Allocations = append(reservation.Allocations, r.silentAllocations...)
		slices.SortFunc(reservation.Allocations, func(a, b allocation) int { return cmp.Compare(a.Worker, b.Worker) })
	}
	return reservation
}

// crowdSlots returns the most slots that a crowd keeps on the site with the loop's share.
func (r *Review) crowdSlots() int {
	i := slices.IndexFunc(r.sites, func(s *site) bool { return s.Share > 0 })
	if i < 0 {
		return 0
	}
	s := r.sites[i]
	// The crowd leaves one slot of the last site to other tasks.
	if i == len(r.sites)-1 {
		return min(s.Open-1, s.ceiling)
	}
	return min(s.Open, s.ceiling)
}

// leaveSlotsFor lowers the ceiling of one site if the kept slots leave no room for a waiting task
// on any worker, and reports whether it has. All loops choose the last site, so together they leave
// the same worker.
func (r *Review) leaveSlotsFor(task *placement.Task) bool {
	if !task.IsShutOut(task.Owner.(*record.Task).Tenant()) {
		return false
	}
	for _, s := range slices.Backward(r.sites) {
		if s.Open > 0 && s.suits(task) {
			s.ceiling = min(s.ceiling, s.worker.Place.RoomBeside(task, r.loop.AsTenant(), r.perPart))
			return true
		}
	}
	return false
}

// mustLeave reports whether the loop must give way to other work. During a store interval, that is
// so if other work has its turn on any worker with working copies. Between two store intervals,
// other work must have its turn on all sites.
func (r *Review) mustLeave() bool {
	if r.isLimited() || len(r.sites) == 0 {
		return false
	}
	if r.crowded {
		return true
	}
	isGivenUp := func(s *site) bool { return s.Usable == 0 && (s.Share == 0 || s.outranked) }
	if r.loop.StoreInterval.IsOpen() {
		return slices.ContainsFunc(r.sites, func(s *site) bool { return s.workingCopies > 0 && isGivenUp(s) })
	}
	keepsSomeSite := slices.ContainsFunc(r.sites, func(s *site) bool { return !isGivenUp(s) })
	return !keepsSomeSite
}
