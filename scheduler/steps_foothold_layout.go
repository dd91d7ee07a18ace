package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
)

// Members can move only between two stretches. So each stretch begins by giving its members their
// holders, in proportion to the usable slots of the seats. Most messages go to a neighbour in the
// group, so each worker gets a block of positions.
//
// New blocks would move about half of the members whenever a worker comes or goes. So the loop first
// tries to repair the present layout, which moves only the members that some worker has too many:
//
//	present   aaaaaaaaaaaa bbbbbbbbbbbb
//	repaired  aaaaaaaacccc bbbbbbbbcccc
//	blocks    aaaaaaaabbbb bbbbcccccccc
//
// It takes new blocks only if the repair would part too many neighbours.
//
// A worker that joins during a stretch, or that other work leaves, would idle until the next store.
// So the loop stores early if a new layout would shorten its rounds.

const (
	// spreadAfter is the age from which a stretch ends for a better layout. It limits the stores that a
	// series of new workers or of short visitors can cause.
	spreadAfter = 30 * second
	// repayingFactor decides when large members are worth moving. The loop must use the new layout at
	// least so many times as long as the move takes.
	repayingFactor = 10
	// A repaired layout has at most maxRunsPerSeat runs of neighbours for each seat, and their mean
	// length is at least minRun.
	maxRunsPerSeat = 3
	minRun         = 4
)

// layout has the index of a seat for each position of a group, or homeless.
type layout []int

const homeless = -1

// canLayOut reports whether each member could move to each usable slot.
func (d *division) canLayOut() bool {
	isUsable := func(s *site) bool { return s.usable > 0 }
	isPartial := func(s *site) bool { return s.usable > 0 && !s.suitsAll }
	return slices.ContainsFunc(d.sites, isUsable) && !slices.ContainsFunc(d.sites, isPartial)
}

// gainsFromLayout reports whether a new layout would shorten the rounds of an open stretch. Members
// that wait for a slot in the first round may move to faster workers. So an uneven layout counts only
// if it leaves a slot unused, or doubles the rounds.
func (d *division) gainsFromLayout() bool {
	if !d.loop.stretch.isOpen() || d.strayed || !d.canLayOut() {
		return false
	}
	usable := func(s *site) int { return s.usable }
	present, best := d.mostTurns(usable), turnsFor(len(d.loop.group), d.sum(usable))
	hasUnusedSlot := slices.ContainsFunc(d.sites, func(s *site) bool { return s.usable > s.members })
	return best < present && (hasUnusedSlot || 2*best <= present)
}

// spreadDelay returns the age from which the stretch of a loop ends for a better layout.
func (f *footholds) spreadDelay(x *stepRecord) int64 {
	return max(spreadAfter, repayingFactor*resources.MoveCost(f.largeBytes(x)/int64(len(x.group))))
}

// largeBytes returns the size of the large members of a loop.
func (f *footholds) largeBytes(x *stepRecord) (bytes int64) {
	for _, name := range x.group {
		if n := f.namespaces.get(name); n != nil && n.Bytes >= f.namespaces.largeBytes {
			bytes += int64(n.Bytes)
		}
	}
	return bytes
}

// prepareStretch reviews a loop whose next round could begin a stretch. It returns nil for other loops.
func (f *footholds) prepareStretch(x *stepRecord, at moment) *division {
	if x.stretch.every == 0 || !x.stretch.proven {
		return nil
	}
	defer f.leaveLimitToOthers(x, at)
	if !f.mayKeep(x, at) {
		if at.level >= firmAnchors { // the wish of the last stretch is void
			f.release(x)
		}
		return nil
	}
	d := f.survey(x, at)
	f.divide(d, at)
	return d
}

// layOut gives the members their holders, if a stretch has begun. d is the result of prepareStretch.
func (f *footholds) layOut(d *division, at moment) {
	if d == nil || !d.loop.stretch.isOpen() || !d.canLayOut() {
		return
	}
	x := d.loop
	sites := slices.DeleteFunc(slices.Clone(d.sites), func(s *site) bool { return s.usable == 0 })
	quotas := quotasOf(sites, len(x.group))
	homes := f.presentLayout(x, sites).repaired(quotas)
	if homes.isScattered(len(sites)) && f.blocksRepayMoves(x, len(sites)) {
		homes = blocksOf(quotas)
	}
	for position, i := range homes {
		f.namespaces.place(f.namespaces.open(x.group[position], at.now), sites[i].on, &f.counters.Epoch)
	}
	f.divide(f.survey(x, at), at)
}

// blocksRepayMoves reports whether new blocks are worth moving the members of a loop. Large members
// move only if the last round has sent messages, and enough rounds are left.
func (f *footholds) blocksRepayMoves(x *stepRecord, workers int) bool {
	bytes := f.largeBytes(x)
	rounds := repayingFactor * resources.MoveCost(bytes/int64(workers)) / max(x.stretch.pace.round, 1)
	return bytes == 0 || (x.wave > 0 && uint64(rounds) <= x.rounds-x.done)
}

// quotasOf returns the number of members for each site, in proportion to its usable slots. Each member
// that is left over goes where it adds the least time, and among equals to a site that holds it already.
func quotasOf(sites []*site, members int) []int {
	slots := 0
	for _, s := range sites {
		slots += s.usable
	}
	quotas, order, left := make([]int, len(sites)), make([]int, len(sites)), members
	for i, s := range sites {
		quotas[i], order[i] = members*s.usable/slots, i
		left -= quotas[i]
	}
	turns := func(i int) int { return turnsFor(quotas[i]+1, sites[i].usable) }
	surplus := func(i int) int { return min(max(sites[i].members-quotas[i], 0), 1) }
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Or(turns(a)-turns(b), surplus(b)-surplus(a)) })
	for _, i := range order[:left] {
		quotas[i]++
	}
	return quotas
}

func (f *footholds) presentLayout(x *stepRecord, sites []*site) layout {
	indexes := map[*Worker]int{}
	for i, s := range sites {
		indexes[s.on] = i
	}
	homes := slices.Repeat(layout{homeless}, len(x.group))
	for position, name := range x.group {
		if i, isSeated := indexes[f.of(name)]; isSeated {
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

// isScattered reports whether a layout parts many more neighbours than blocks would.
func (l layout) isScattered(seats int) bool {
	runs := len(slices.Compact(slices.Clone(l)))
	return runs > max(seats, min(maxRunsPerSeat*seats, len(l)/minRun))
}

func blocksOf(quotas []int) (homes layout) {
	for i, count := range quotas {
		homes = append(homes, slices.Repeat(layout{i}, count)...)
	}
	return homes
}

// beginsDraftOnHolder reports whether the first task of a member in a stretch waits for its holder.
// A worker returns a task that waits for too long, and after maxStays returns any worker can take it.
func (x *stepRecord) beginsDraftOnHolder(t *TaskRecord, prefer *placement.Preference) bool {
	h := prefer.Holder
	if h == nil || prefer.Alone || t.Attempt >= maxStays {
		return false
	}
	return x.foothold.seatOn(h.ID).usable > 0 && h.Suits(&t.placing)
}
