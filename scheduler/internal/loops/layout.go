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
// part of one worker that the loop has reserved, and a site is a worker on which the loop can have
// an allocation. Most messages go to a neighbour in the group, so each worker gets a block of
// positions.
//
// New blocks would move about half of the members whenever a worker comes or goes. So the loop
// first tries to repair the present layout, which moves only the members that some worker has too
// many:
//
//	present   aaaaaaaaaaaa bbbbbbbbbbbb
//	repaired  aaaaaaaacccc bbbbbbbbcccc
//	blocks    aaaaaaaabbbb bbbbcccccccc
//
// It takes new blocks only if the repair would separate too many neighbours.
//
// A worker that joins during a store interval, or that other work leaves, would idle until the next
// store. So the loop stores early if a new layout would shorten its rounds.

// layout has the index of an allocation for each position of a group, or homeless.
type layout []int

const homeless = -1

const (
	// SpreadAfter is the age from which a store interval ends for a better layout. It limits the
	// stores that a series of new workers or of short visitors can cause.
	SpreadAfter = 30 * record.Second
	// repayingFactor decides when large members are worth moving. The loop must use the new layout
	// at least so many times as long as the move takes.
	repayingFactor = 10
	// A repaired layout has at most maxRunsPerAllocation runs of neighbours for each allocation,
	// and their mean length is at least minRun.
	maxRunsPerAllocation = 3
	minRun               = 4
)

// PrepareStoreInterval reviews a loop whose next round could begin a store interval. It returns nil
// for other loops.
func (f *SlotReservations) PrepareStoreInterval(x *Step, at record.Moment) *Review {
	// A store interval needs a length, and a round that has succeeded before it.
	if x.StoreInterval.every == 0 || !x.StoreInterval.proven {
		return nil
	}
	defer f.leaveLimitToOthers(x, at)
	if !f.mayReserve(x, at) {
		if at.Level >= since.FirmAnchors { // the last interval's reasons to store have ended
			f.release(x)
		}
		return nil
	}
	d := f.survey(x, at)
	f.divide(d, at)
	return d
}

// LayOut gives the members their home workers, if a store interval has begun. d is the result of
// PrepareStoreInterval.
func (f *SlotReservations) LayOut(d *Review, at record.Moment) {
	if d == nil || !d.loop.StoreInterval.IsOpen() || !d.canLayOut() {
		return
	}
	x := d.loop
	sites := slices.DeleteFunc(slices.Clone(d.sites), func(s *site) bool { return s.Usable == 0 })
	quotas := quotasOf(sites, len(x.Group))
	homes := f.presentLayout(x, sites).repaired(quotas)
	if homes.isScattered(len(sites)) && f.blocksRepayMoves(x, len(sites)) {
		homes = blocksOf(quotas)
	}
	for position, i := range homes {
		f.namespaces.SetHomeWorker(f.namespaces.Open(x.Group[position], at.Now), sites[i].on, &f.counters.Epoch)
	}
	f.divide(f.survey(x, at), at)
}

// canLayOut reports whether each member could move to each usable slot.
func (d *Review) canLayOut() bool {
	isUsable := func(s *site) bool { return s.Usable > 0 }
	isPartial := func(s *site) bool { return s.Usable > 0 && !s.suitsAll }
	return slices.ContainsFunc(d.sites, isUsable) && !slices.ContainsFunc(d.sites, isPartial)
}

// quotasOf returns the number of members for each site, in proportion to its usable slots. Each
// member that is left over goes where it adds the least time, and among equals to a site that holds
// it already.
func quotasOf(sites []*site, members int) []int {
	slots := 0
	for _, s := range sites {
		slots += s.Usable
	}
	quotas, order, left := make([]int, len(sites)), make([]int, len(sites)), members
	for i, s := range sites {
		quotas[i], order[i] = members*s.Usable/slots, i
		left -= quotas[i]
	}
	turns := func(i int) int { return turnsFor(quotas[i]+1, sites[i].Usable) }
	surplus := func(i int) int { return min(max(sites[i].members-quotas[i], 0), 1) }
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Or(turns(a)-turns(b), surplus(b)-surplus(a)) })
	for _, i := range order[:left] {
		quotas[i]++
	}
	return quotas
}

func (f *SlotReservations) presentLayout(x *Step, sites []*site) layout {
	indexes := map[*record.Worker]int{}
	for i, s := range sites {
		indexes[s.on] = i
	}
	homes := slices.Repeat(layout{homeless}, len(x.Group))
	for position, name := range x.Group {
		if i, hasAllocation := indexes[f.HomeOf(name)]; hasAllocation {
			homes[position] = i
		}
	}
	return homes
}

// repaired returns a layout that meets the quotas with the fewest moves. A member that moves joins
// the member before it if it can.
func (l layout) repaired(quotas []int) layout {
	homes, left := slices.Clone(l), slices.Clone(quotas)
	for position, i := range homes {
		if i == homeless || left[i] == 0 {
			homes[position] = homeless
			continue
		}
		left[i]--
	}
	next := 0
	for position, i := range homes {
		if i != homeless {
			continue
		}
		for left[next] == 0 {
			next++
		}
		i = next
		if position > 0 && left[homes[position-1]] > 0 {
			i = homes[position-1]
		}
		homes[position] = i
		left[i]--
	}
	return homes
}

// isScattered reports whether a layout separates many more neighbours than blocks would.
func (l layout) isScattered(allocations int) bool {
	runs := len(slices.Compact(slices.Clone(l)))
	return runs > max(allocations, min(maxRunsPerAllocation*allocations, len(l)/minRun))
}

// blocksRepayMoves reports whether new blocks are worth moving the members of a loop. Large members
// move only if the last round has sent messages, and enough rounds are left.
func (f *SlotReservations) blocksRepayMoves(x *Step, workers int) bool {
	bytes := f.largeBytes(x)
	rounds := repayingFactor * resources.MoveCost(bytes/int64(workers)) / max(x.StoreInterval.Pace.Round, 1)
	// The parts run in superstep 0, so a later superstep shows that the round had messages.
	return bytes == 0 || (x.Superstep > 0 && uint64(rounds) <= x.Rounds-x.Done)
}

func blocksOf(quotas []int) (homes layout) {
	for i, count := range quotas {
		homes = append(homes, slices.Repeat(layout{i}, count)...)
	}
	return homes
}

// beginsWorkingCopyOnHomeWorker reports whether the first task of a member in a store interval
// waits for its home worker. A worker returns a task that waits for too long, and after MaxStays
// returns any worker can take it.
func (x *Step) beginsWorkingCopyOnHomeWorker(t *record.Task, prefer *placement.Preference) bool {
	h := prefer.HomeWorker
	if h == nil || prefer.Alone || t.Attempt >= namespaces.MaxStays {
		return false
	}
	return x.SlotReservation.AllocationOn(h.ID).Usable > 0 && h.Suits(&t.Placing)
}

// gainsFromLayout reports whether a new layout would shorten the rounds of an open store interval.
// Members that wait for a slot in the first round may move to faster workers. So an uneven layout
// counts only if it leaves a slot unused, or doubles the rounds.
func (d *Review) gainsFromLayout() bool {
	// strayed means that a member lives on a worker that is no site.
	if !d.loop.StoreInterval.IsOpen() || d.strayed || !d.canLayOut() {
		return false
	}
	usable := func(s *site) int { return s.Usable }
	present, best := d.mostTurns(usable), turnsFor(len(d.loop.Group), d.sum(usable))
	hasUnusedSlot := slices.ContainsFunc(d.sites, func(s *site) bool { return s.Usable > s.members })
	return best < present && (hasUnusedSlot || 2*best <= present)
}

// spreadDelay returns the age from which the store interval of a loop ends for a better layout.
func (f *SlotReservations) spreadDelay(x *Step) int64 {
	return max(SpreadAfter, repayingFactor*resources.MoveCost(f.largeBytes(x)/int64(len(x.Group))))
}

// largeBytes returns the size of the large members of a loop.
func (f *SlotReservations) largeBytes(x *Step) (bytes int64) {
	for _, name := range x.Group {
		if n := f.namespaces.Get(name); n != nil && f.namespaces.IsLarge(n) {
			bytes += int64(n.Bytes)
		}
	}
	return bytes
}
