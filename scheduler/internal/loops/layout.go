package loops

import (
	"cmp"
	"slices"

	"farm/internal/work/resources"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Members can move only between two store intervals. So each interval begins by giving its members
// their home workers, in proportion to the usable slots of the allocations. An allocation is the
// part of one worker that the loop has reserved (see reservation.go), and a site is a worker on
// which the loop can have an allocation. Most messages go to a neighbour in the group, so each
// worker gets a block of positions.
//
// New blocks would move about half of the members whenever a worker comes or goes. So the loop
// first tries to repair the present layout, which moves only the members that some worker has too
// many. In this example, each letter is the worker of one member, and c has just joined:
//
//	present   aaaaaaaaaaaa bbbbbbbbbbbb
//	repaired  aaaaaaaacccc bbbbbbbbcccc
//	blocks    aaaaaaaabbbb bbbbcccccccc
//
// It takes new blocks only if the repair would separate too many neighbours.
//
// A worker that joins during a store interval, or that other work leaves, would idle until the next
// store. So the loop stores early if a new layout would shorten its rounds.

// layout has, for each position of a group, the index of its site or noSite.
type layout []int

// noSite marks a member that has yet to get its site.
const noSite = -1

const (
	// SpreadAfter is the age from which a store interval ends for a better layout. It limits the
	// stores that a series of new workers or of short tasks of other work can cause.
	SpreadAfter = 30 * record.Second
	// repayingFactor decides when large members are worth moving. The loop must use the new layout
	// at least so many times as long as the move takes.
	repayingFactor = 10
	// A run is a sequence of neighbours on one worker. A repaired layout may have
	// maxRunsPerAllocation runs for each allocation, as long as their mean length is at least
	// minRun.
	maxRunsPerAllocation = 3
	minRun               = 4
)

// PrepareStoreInterval renews the slot reservation of a loop whose next round could begin a store
// interval, and returns that review for LayOut. It returns nil for other loops.
func (r *SlotReservations) PrepareStoreInterval(step *Step, at record.Moment) *Review {
	if !step.StoreInterval.isEnabled() || !step.StoreInterval.hasSuccessfulRound {
		return nil
	}
	defer r.leaveLimitToOthers(step, at)
	if !r.mayReserve(step, at) {
		if at.Level >= since.FirmAnchors { // the last interval's reasons to store have ended
			r.release(step)
		}
		return nil
	}
	review := r.beginReview(step, at)
	r.divideSlots(review, at)
	return review
}

// LayOut gives the members their home workers, if a store interval has begun. review is the result
// of PrepareStoreInterval.
func (r *SlotReservations) LayOut(review *Review, at record.Moment) {
	if review == nil || !review.loop.StoreInterval.IsOpen() || !review.canLayOut() {
		return
	}
	step := review.loop
	sites := slices.DeleteFunc(slices.Clone(review.sites), func(s *site) bool { return s.Usable == 0 })
	quotas := quotasOf(sites, len(step.Group))
	homes := r.presentLayout(step, sites).repaired(quotas)
	if homes.isScattered(len(sites)) && r.blocksRepayMoves(step, len(sites)) {
		homes = blocksOf(quotas)
	}
	for position, siteIndex := range homes {
		ns := r.namespaces.Open(step.Group[position], at.Now)
		r.namespaces.SetHomeWorker(ns, sites[siteIndex].worker, &r.counters.Epoch)
	}
	// Review again, so that the reservation fits the new homes.
	r.divideSlots(r.beginReview(step, at), at)
}

// canLayOut reports whether each member could move to each usable slot.
func (r *Review) canLayOut() bool {
	isUsable := func(s *site) bool { return s.Usable > 0 }
	isPartial := func(s *site) bool { return s.Usable > 0 && !s.suitsAllMembers }
	return slices.ContainsFunc(r.sites, isUsable) && !slices.ContainsFunc(r.sites, isPartial)
}

// quotasOf returns the number of members for each site, in proportion to its usable slots. Each
// member that is left over goes where it adds the least time, and among equals to a site that holds
// it already.
func quotasOf(sites []*site, members int) []int {
	slots := 0
	for _, s := range sites {
		slots += s.Usable
	}
	quotas := make([]int, len(sites))
	ranking := make([]int, len(sites)) // indexes of sites
	leftOver := members
	for i, s := range sites {
		quotas[i] = members * s.Usable / slots
		ranking[i] = i
		leftOver -= quotas[i]
	}
	turnsWithOneMore := func(i int) int { return turnsFor(quotas[i]+1, sites[i].Usable) }
	// hasSurplus is 1 if the site now holds more members than its quota, and otherwise 0.
	hasSurplus := func(i int) int { return min(max(sites[i].members-quotas[i], 0), 1) }
	slices.SortStableFunc(ranking, func(a, b int) int {
		return cmp.Or(turnsWithOneMore(a)-turnsWithOneMore(b), hasSurplus(b)-hasSurplus(a))
	})
	for _, i := range ranking[:leftOver] {
		quotas[i]++
	}
	return quotas
}

// presentLayout returns the sites on which the members of a loop live now.
func (r *SlotReservations) presentLayout(step *Step, sites []*site) layout {
	indexes := map[*record.Worker]int{}
	for i, s := range sites {
		indexes[s.worker] = i
	}
	homes := slices.Repeat(layout{noSite}, len(step.Group))
	for position, name := range step.Group {
		if i, hasAllocation := indexes[r.HomeOf(name)]; hasAllocation {
			homes[position] = i
		}
	}
	return homes
}

// repaired returns a layout that meets the quotas with the fewest moves. A member that moves joins
// the member before it if it can.
func (l layout) repaired(quotas []int) layout {
	homes := slices.Clone(l)
	vacancies := slices.Clone(quotas)
	// Each site keeps its first members, up to its quota.
	for position, home := range homes {
		if home == noSite || vacancies[home] == 0 {
			homes[position] = noSite
			continue
		}
		vacancies[home]--
	}
	// The other members fill the vacancies.
	firstVacant := 0
	for position, home := range homes {
		if home != noSite {
			continue
		}
		for vacancies[firstVacant] == 0 {
			firstVacant++
		}
		home = firstVacant
		if position > 0 && vacancies[homes[position-1]] > 0 {
			home = homes[position-1]
		}
		homes[position] = home
		vacancies[home]--
	}
	return homes
}

// isScattered reports whether a layout separates many more neighbours than blocks would.
func (l layout) isScattered(allocations int) bool {
	runs := len(slices.Compact(slices.Clone(l)))
	tolerated := min(maxRunsPerAllocation*allocations, len(l)/minRun)
	return runs > max(allocations, tolerated) // blocks have one run for each allocation
}

// blocksRepayMoves reports whether new blocks are worth moving the members of a loop. Large members
// move only if the last round has sent messages, and enough rounds are left.
func (r *SlotReservations) blocksRepayMoves(step *Step, siteCount int) bool {
	bytes := r.largeBytes(step)
	if bytes == 0 {
		return true
	}
	moveTime := resources.MoveCost(bytes / int64(siteCount)) // the workers load their members in parallel
	neededRounds := repayingFactor * moveTime / max(step.StoreInterval.Pace.Round, 1)
	hadMessages := step.Superstep > 0 // the parts run in superstep 0
	return hadMessages && uint64(neededRounds) <= step.Rounds-step.Done
}

// blocksOf returns the layout that gives each site one block of neighbours.
func blocksOf(quotas []int) (homes layout) {
	for i, count := range quotas {
		homes = append(homes, slices.Repeat(layout{i}, count)...)
	}
	return homes
}

// beginsWorkingCopyOnHomeWorker reports whether the first task of a member in a store interval
// waits for its home worker. A worker returns a task that waits for too long, and after MaxStays
// returns any worker can take it. A task that must run alone, because it may have killed workers,
// does not wait either.
func (s *Step) beginsWorkingCopyOnHomeWorker(task *record.Task, prefer *placement.Preference) bool {
	home := prefer.HomeWorker
	if home == nil || prefer.Alone || task.Attempt >= namespaces.MaxStays {
		return false
	}
	return s.SlotReservation.AllocationOn(home.ID).Usable > 0 && home.Suits(&task.Placing)
}

// gainsFromLayout reports whether a new layout would shorten the rounds of an open store interval.
// Members that wait for a slot in the first round may move to faster workers. So an uneven layout
// counts only if it leaves a slot unused, or doubles the rounds.
func (r *Review) gainsFromLayout() bool {
	if !r.loop.StoreInterval.IsOpen() || r.hasMemberOffSite || !r.canLayOut() {
		return false
	}
	usable := func(s *site) int { return s.Usable }
	// A round takes as long as the busiest slot needs to run its members in turn.
	presentTurns := r.mostTurns(usable)
	bestTurns := turnsFor(len(r.loop.Group), r.sumOverSites(usable))
	hasUnusedSlot := slices.ContainsFunc(r.sites, func(s *site) bool { return s.Usable > s.members })
	return bestTurns < presentTurns && (hasUnusedSlot || 2*bestTurns <= presentTurns)
}

// spreadDelay returns the age from which the store interval of a loop ends for a better layout.
func (r *SlotReservations) spreadDelay(step *Step) int64 {
	return max(SpreadAfter, repayingFactor*resources.MoveCost(r.largeBytes(step)/int64(len(step.Group))))
}

// largeBytes returns the size of the large members of a loop.
func (r *SlotReservations) largeBytes(step *Step) (bytes int64) {
	for _, name := range step.Group {
		if ns := r.namespaces.Get(name); ns != nil && r.namespaces.IsLarge(ns) {
			bytes += int64(ns.Bytes)
		}
	}
	return bytes
}
