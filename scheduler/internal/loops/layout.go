package loops

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A review begins with a survey of the workers that suit a loop. It needs no live task of that
// loop.

// site is a worker on which a loop can have an allocation.
type site struct {
	allocation
	placement.Room
	on            *record.Worker
	before        allocation
	members       int  // that it holds
	workingCopies int  // members that cannot move
	suitsAll      bool // each member can move there
	ceiling       int  // the most slots that leave room for each waiting task
	outranked     bool // a task with a higher priority waits for it
}

// Division is the state of one review.
type Review struct {
	loop        *Step
	level       uint64
	each        resources.Amounts
	sites       []*site // by the ID of their worker
	competitors []placement.Competitor
	limit       int          // of the concurrency of the loop's parts, or 0
	strayed     bool         // a member of the open store interval is on no site
	runs        bool         // a connected worker can be running a task of the loop
	cutOff      bool         // a silent worker has a working copy of the loop
	crowded     bool         // the loops with its priority outnumber their slots
	silent      []allocation // the present allocations on the silent workers with working copies
}

// probeOf returns a task that asks for the same workers as the first part of a loop.
func (f *SlotReservations) probeOf(x *Step) *record.Task {
	part := x.Task.In(x.ID, x.Group[0])
	o := part.Options.Clone()
	o.Needs, o.Deployment = x.WithLevel(o.Needs), f.deployments.For(part)
	if a := o.AttachedOrNil(); a != nil && len(a.Program) == 1 {
		o.Needs = append(slices.Clip(o.Needs), kinds.ArchCapability(a.Program[0].Arch))
		slices.Sort(o.Needs)
		o.Needs = slices.Compact(o.Needs)
	}
	return &record.Task{Kind: record.Run, Namespace: part.Namespace, By: x.By, Options: o}
}

// survey finds the sites of a loop.
func (f *SlotReservations) survey(x *Step, at record.Moment) *Review {
	probe, s := f.probeOf(x), f.settingsOf(x)
	d := &Review{loop: x, level: at.Level, each: probe.Requirement().Amounts}
	inQueue, inKey := s.Limits.Concurrency, s.KeyLimits.Concurrency
	d.limit = int(min(cmp.Or(inQueue, inKey), cmp.Or(inKey, inQueue)))
	if !probe.DeployedPool().IsOrdinary() && probe.Requirements() == nil { // its parts have slots of their own
		return d
	}
	members, workingCopies := f.countMembers(x)
	needs, avoided, admits := probe.Needs(), f.health.Avoided(probe), f.admitsGroup(x, probe)
	allocated := 0
	for _, w := range f.workers.All() {
		if w.Silent() { // the farm can wait for it for hours, so its tasks do not count as running
			d.cutOff = d.cutOff || workingCopies[w] > 0
			if before := x.SlotReservation.AllocationOn(w.ID); x.HoldsAnchors(at.Level) && workingCopies[w] > 0 && before.Slots > 0 {
				d.silent = append(d.silent, before)
			}
			continue
		}
		canRun := !w.Drain && w.Place.Meets(needs) && w.Offer.Covers(d.each)
		suitsAll := canRun && admits(w) && !w.Place.IsExcludedBy(avoided) && !x.EndsTooSoon(w, at)
		if !canRun || (!suitsAll && members[w] == 0) {
			d.runs = d.runs || f.startsTaskOf(x, w)
			continue
		}
		site := &site{on: w, before: x.SlotReservation.AllocationOn(w.ID), members: members[w], workingCopies: workingCopies[w], suitsAll: suitsAll, ceiling: math.MaxInt}
		site.Room = w.Place.RoomFor(x.AsTenant(), x.Task.Priority, d.each)
		if !suitsAll {
			site.Open = min(site.Open, site.members)
		}
		d.runs = d.runs || (site.Vacant > 0 && f.startsTaskOf(x, w))
		d.sites = append(d.sites, site)
		allocated += site.members
	}
	isInEarlyPause := x.IsPausing() && at.Now < x.steering.pause.began+PauseWithSlots
	d.runs = d.runs || isInEarlyPause
	d.strayed = x.StoreInterval.IsOpen() && allocated < len(x.Group)
	return d
}

// startsTaskOf reports whether a worker has a task of a loop that follows no other task in its
// namespace.
func (f *SlotReservations) startsTaskOf(x *Step, w *record.Worker) bool {
	isFirst := func(t *record.Task) bool {
		if t.Tenant() != x.AsTenant() || t.InAdvance() {
			return false
		}
		return t.Home() == "" || f.namespaces.Head(t.Home()) == t
	}
	return w.Place.IsUsedBy(x.AsTenant()) && slices.ContainsFunc(w.Tasks, isFirst)
}

// countMembers returns the numbers of a loop's members by their home workers, and of those among
// them that have begun a working copy.
func (f *SlotReservations) countMembers(x *Step) (members, workingCopies map[*record.Worker]int) {
	members, workingCopies = map[*record.Worker]int{}, map[*record.Worker]int{}
	for position, name := range x.Group {
		w := f.HomeOf(name)
		members[w]++
		if x.StoreInterval.IsOpen() && (x.StoreInterval.workingCopies[position] > 0 || f.namespaces.GetOrEmpty(name).Running > 0) {
			workingCopies[w]++
		}
	}
	return members, workingCopies
}

// admitsGroup returns a function that reports whether the token of a worker applies to all parts of
// a loop.
func (f *SlotReservations) admitsGroup(x *Step, probe *record.Task) func(*record.Worker) bool {
	known := map[*record.Token]bool{}
	return func(w *record.Worker) bool {
		token := f.tokens.Get(w.By)
		if token == nil || !token.LimitsWorkers() {
			return true
		}
		if _, isKnown := known[token]; !isKnown {
			isForeign := func(name string) bool { return !record.MatchesAny(token.Namespaces, name) }
			known[token] = token.Admits(probe) && !slices.ContainsFunc(x.Group, isForeign)
		}
		return known[token]
	}
}

// isWorking reports whether a worker can be running the loop. A task that waits on its worker
// behind other work does not count. A fast-path run has no tasks. It runs unless one of its workers
// is silent, or is filled by other work. A store interval for whose silent worker the farm still
// waits counts as working too.
func (d *Review) isWorking() bool {
	if len(d.silent) > 0 {
		return true
	}
	if d.loop.StoreInterval.IsIn(OnFastPath) {
		isFilled := func(s *site) bool { return s.workingCopies > 0 && s.Vacant == 0 }
		return !d.cutOff && !slices.ContainsFunc(d.sites, isFilled)
	}
	return d.runs
}

// A review divides the slots of the workers that suit a loop. The parties are the loops with its
// priority, and the tokens whose tasks wait with that priority. Each has an equal share. A loop
// alone still counts one other party, so that a new task gets the next free slot without a review.
// The loop uses the slots beyond its share for as long as nobody else wants them.
//
// Suppose that a loop has working copies on four workers with one slot each, and a map arrives. The
// loop's share is the first two workers. The other two are anchored: the map must wait for them,
// and the loop learns that it must leave. It stores after its round, and the next store interval
// lays all members out on the first two workers. A share consists of whole workers where possible,
// because a worker does not know whose turn it is.
//
// If the loops outnumber the slots, they are a crowd. They keep all slots but one in common, take
// turns in them, and begin no store interval. So all of them advance alike, and other tasks have a
// slot too.

func (d *Review) sum(of func(*site) int) (total int) {
	for _, s := range d.sites {
		total += of(s)
	}
	return total
}

// divide gives a loop its allocations.
func (f *SlotReservations) divide(d *Review, at record.Moment) {
	x, wanted := d.loop, d.wanted()
	share := 0
	if d.limit == 0 { // the tasks under one limit start in their order
		d.findCompetitors(f.placement, wanted)
		fair, slots := d.fairShare()
		share, d.crowded = min(wanted, fair), d.isCrowded(slots)
	}
	d.fill(share, wanted)
	f.set(x, d.slotReservation(at))
	for _, r := range d.competitors {
		if d.leaveSlotsFor(r.First) {
			d.fill(share, wanted)
			f.set(x, d.slotReservation(at))
		}
	}
	x.SlotReservation.mustLeave = d.mustLeave() || (d.limit != 0 && f.anchorsHinderCompetitor(x))
	if d.gainsFromLayout() {
		x.SlotReservation.spreadAt = x.StoreInterval.began + f.spreadDelay(x)
	}
}

// wanted returns the number of slots that the loop can use. An open store interval wants no further
// workers unless they would shorten its rounds.
func (d *Review) wanted() int {
	members := len(d.loop.Group)
	wanted := min(members, cmp.Or(d.limit, members), d.sum(func(s *site) int { return s.Open }))
	if !d.loop.StoreInterval.IsOpen() {
		return wanted
	}
	if d.strayed || turnsFor(members, wanted) >= d.mostTurns(func(s *site) int { return s.Open }) {
		return min(wanted, d.sum(func(s *site) int { return min(s.members, s.Open) }))
	}
	return wanted
}

// turnsFor returns the number of members that the busiest of some slots runs one after the other.
func turnsFor(members, slots int) int { return (members + max(slots, 1) - 1) / max(slots, 1) }

// mostTurns is turnsFor on the busiest site.
func (d *Review) mostTurns(slots func(*site) int) (most int) {
	for _, s := range d.sites {
		most = max(most, turnsFor(s.members, slots(s)))
	}
	return most
}

func (s *site) suits(t *placement.Task) bool { return s.on.Place.Suits(t) }

// findCompetitors lists the waiting tasks of other work that could run on a site.
func (d *Review) findCompetitors(p *placement.Placement, most int) {
	for _, r := range p.Competitors(d.loop.Task.Priority, most) {
		isOwn := r.First.Owner.(*record.Task).Tenant() == d.loop.AsTenant()
		if !isOwn && slices.ContainsFunc(d.sites, func(s *site) bool { return s.suits(r.First) }) {
			d.competitors = append(d.competitors, r)
		}
	}
}

// fairShare returns the number of slots that the loop may keep from work with the same priority,
// and the number that all parties divide.
func (d *Review) fairShare() (share, all int) {
	type party struct {
		loop  placement.Loop
		token string
	}
	x := d.loop
	parties := map[party]bool{{loop: x.AsTenant()}: true}
	each := resources.Amounts{CPUs: d.each.CPUs, Memory: d.each.Memory} // a GPU that nobody else wants is not divided
	for _, r := range d.competitors {
		t := r.First.Owner.(*record.Task)
		switch {
		case t.Priority > x.Task.Priority:
			continue
		case t.Tenant() != 0:
			parties[party{loop: t.Tenant()}] = true
		default:
			parties[party{token: t.By}] = true
		}
		if len(t.Requirement().Counted) > 0 {
			each = d.each
		}
	}
	for _, s := range d.sites {
		for _, loop := range s.on.Place.Peers(x.Task.Priority) {
			parties[party{loop: loop}] = true
			if loop != x.AsTenant() && s.Unshared < s.Open {
				each = d.each
			}
		}
	}
	all = d.sum(func(s *site) int { return s.on.Place.RoomFor(x.AsTenant(), x.Task.Priority, each).Open })
	return max(all/max(len(parties), 2), 1), all
}

// isCrowded reports whether the slots are too few to give each loop one, and a further one to the
// waiting tasks.
func (d *Review) isCrowded(slots int) bool {
	if d.level < since.FirmAnchors {
		return false
	}
	priority := d.loop.Task.Priority
	parties := map[placement.Loop]bool{d.loop.AsTenant(): true} // 0 stands for all tasks outside loops
	for _, r := range d.competitors {
		if t := r.First.Owner.(*record.Task); t.Priority == priority {
			parties[t.Tenant()] = true
		}
	}
	for _, s := range d.sites {
		for _, loop := range s.on.Place.Claimants(priority) {
			parties[loop] = true
		}
	}
	return len(parties) > max(slots, 1)
}

// crowdSlots returns the most slots that a crowd keeps on the site with the loop's share.
func (d *Review) crowdSlots() int {
	i := slices.IndexFunc(d.sites, func(s *site) bool { return s.Share > 0 })
	if i < 0 {
		return 0
	}
	s := d.sites[i]
	if i == len(d.sites)-1 {
		return min(s.Open-1, s.ceiling)
	}
	return min(s.Open, s.ceiling)
}

// fill spreads a share and all wanted slots over the sites. Both stay where the members are, and
// otherwise where they were. Slots in which other work runs come last.
func (d *Review) fill(share, wanted int) {
	order := slices.Clone(d.sites)
	slices.SortStableFunc(order, func(a, b *site) int { return min(b.before.Share, 1) - min(a.before.Share, 1) })
	for _, s := range order {
		s.allocation = allocation{Worker: s.on.ID}
	}
	fillShare(order, share)
	left := wanted - d.sum(func(s *site) int { return s.Share })
	raiseTo := func(slots func(*site) int) {
		for _, s := range order {
			s.Slots = max(s.Slots, s.Share)
			raise(&s.Slots, min(slots(s), s.Open), &left)
		}
	}
	raiseTo(func(s *site) int { return min(s.members, s.Free) })
	raiseTo(func(s *site) int { return s.workingCopies })
	raiseTo(func(s *site) int { return s.Free })
	raiseTo(func(s *site) int { return s.before.Slots })
	raiseTo(func(s *site) int { return s.Open })
	d.findUsable()
}

// fillShare is the first part of fill. If loops outnumber the slots, each still gets a share of
// one, and some take turns in the same slot.
func fillShare(order []*site, share int) {
	left := share
	raiseTo := func(slots func(*site) int) {
		for _, s := range order {
			raise(&s.Share, min(slots(s), s.Open, s.Unshared, s.ceiling), &left)
		}
	}
	overlap := func(isWanted func(*site) bool) {
		possible := slices.DeleteFunc(slices.Clone(order), func(s *site) bool { return s.Open == 0 || s.ceiling == 0 || !isWanted(s) })
		if left == share && len(possible) > 0 {
			raise(&slices.MinFunc(possible, func(a, b *site) int { return a.Excess - b.Excess }).Share, 1, &left)
		}
	}
	raiseTo(func(s *site) int { return min(s.members, s.Vacant) })
	raiseTo(func(s *site) int { return min(s.members, s.before.Share) })
	raiseTo(func(s *site) int { return s.Vacant })
	raiseTo(func(s *site) int { return s.before.Share })
	overlap(func(s *site) bool { return s.before.Share > 0 })
	raiseTo(func(s *site) int { return s.Open })
	overlap(func(*site) bool { return true })
}

// raise increases a count towards a goal, and takes the slots from left.
func raise(count *int, goal int, left *int) {
	more := min(max(goal-*count, 0), *left)
	*count += more
	*left -= more
}

// findUsable counts the slots on which members could be laid out now. Waiting tasks get the last
// ones.
func (d *Review) findUsable() {
	if d.crowded {
		return
	}
	if d.limit != 0 { // a member that waits on its home worker would use up the limit
		return
	}
	for _, s := range d.sites {
		s.Usable = min(s.Slots, s.ceiling, max(s.Free, min(s.Share, s.Vacant)))
	}
	for _, r := range d.competitors {
		t, left := r.First.Owner.(*record.Task), r.Count
		outranks := t.Priority > d.loop.Task.Priority
		for _, s := range slices.Backward(d.sites) {
			if left == 0 || !s.suits(r.First) {
				continue
			}
			given := min(left, max(s.Usable-s.Share, 0))
			if outranks {
				given, s.outranked = min(left, s.Usable), true
			}
			s.Usable -= given
			left -= given
		}
	}
	if d.level >= since.FirmAnchors {
		d.vacateForCompetitors()
	}
}

// makeRoomFor lowers the ceiling of one site if the loops shut a waiting task out, and reports
// whether it has. All loops choose the last site, so together they leave the same worker.
func (d *Review) leaveSlotsFor(t *placement.Task) bool {
	if !t.IsShutOut(t.Owner.(*record.Task).Tenant()) {
		return false
	}
	for _, s := range slices.Backward(d.sites) {
		if s.Open > 0 && s.suits(t) {
			s.ceiling = min(s.ceiling, s.on.Place.RoomBeside(t, d.loop.AsTenant(), d.each))
			return true
		}
	}
	return false
}

// slotReservation returns the result of fill.
func (d *Review) slotReservation(at record.Moment) slotReservation {
	h := slotReservation{reviewed: at.Now, Priority: d.loop.Task.Priority, each: d.each}
	if d.crowded {
		h.crowded, h.crowdSlots = true, d.crowdSlots()
	}
	for _, s := range d.sites {
		awaitsWorkingCopies := d.loop.StoreInterval.IsOpen() && s.members > 0 && s.Usable > 0
		s.anchored = d.limit == 0 && (s.workingCopies > 0 || awaitsWorkingCopies)
		s.Slots = max(s.Slots, min(s.workingCopies, 1))
		if s.Slots > 0 {
			h.Allocations = append(h.Allocations, s.allocation)
		}
	}
	if len(d.silent) > 0 {
		h.Allocations = append(h.Allocations, d.silent...)
		slices.SortFunc(h.Allocations, func(a, b allocation) int { return cmp.Compare(a.Worker, b.Worker) })
	}
	return h
}

// mustLeave reports whether the loop must give way to other work. During a store interval, that is
// so if other work has its turn on any worker with working copies. Between two store intervals,
// other work must have its turn on all sites.
func (d *Review) mustLeave() bool {
	if d.limit != 0 || len(d.sites) == 0 {
		return false
	}
	if d.crowded {
		return true
	}
	isGivenUp := func(s *site) bool { return s.Usable == 0 && (s.Share == 0 || s.outranked) }
	if d.loop.StoreInterval.IsOpen() {
		return slices.ContainsFunc(d.sites, func(s *site) bool { return s.workingCopies > 0 && isGivenUp(s) })
	}
	return !slices.ContainsFunc(d.sites, func(s *site) bool { return !isGivenUp(s) })
}

// Members can move only between two store intervals. So each interval begins by giving its members
// their home workers, in proportion to the usable slots of the allocations. Most messages go to a
// neighbour in the group, so each worker gets a block of positions.
//
// New blocks would move about half of the members whenever a worker comes or goes. So the loop
// first tries to repair the present layout, which moves only the members that some worker has too
// many:
//
//	present   aaaaaaaaaaaa bbbbbbbbbbbb
//	repaired  aaaaaaaacccc bbbbbbbbcccc
//	blocks    aaaaaaaabbbb bbbbcccccccc
//
// It takes new blocks only if the repair would part too many neighbours.
//
// A worker that joins during a store interval, or that other work leaves, would idle until the next
// store. So the loop stores early if a new layout would shorten its rounds.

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

// layout has the index of an allocation for each position of a group, or homeless.
type layout []int

const homeless = -1

// canLayOut reports whether each member could move to each usable slot.
func (d *Review) canLayOut() bool {
	isUsable := func(s *site) bool { return s.Usable > 0 }
	isPartial := func(s *site) bool { return s.Usable > 0 && !s.suitsAll }
	return slices.ContainsFunc(d.sites, isUsable) && !slices.ContainsFunc(d.sites, isPartial)
}

// gainsFromLayout reports whether a new layout would shorten the rounds of an open store interval.
// Members that wait for a slot in the first round may move to faster workers. So an uneven layout
// counts only if it leaves a slot unused, or doubles the rounds.
func (d *Review) gainsFromLayout() bool {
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

// PrepareStoreInterval reviews a loop whose next round could begin a store interval. It returns nil
// for other loops.
func (f *SlotReservations) PrepareStoreInterval(x *Step, at record.Moment) *Review {
	if x.StoreInterval.every == 0 || !x.StoreInterval.proven {
		return nil
	}
	defer f.leaveLimitToOthers(x, at)
	if !f.mayReserve(x, at) {
		if at.Level >= since.FirmAnchors { // the wish of the last store interval is void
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

// blocksRepayMoves reports whether new blocks are worth moving the members of a loop. Large members
// move only if the last round has sent messages, and enough rounds are left.
func (f *SlotReservations) blocksRepayMoves(x *Step, workers int) bool {
	bytes := f.largeBytes(x)
	rounds := repayingFactor * resources.MoveCost(bytes/int64(workers)) / max(x.StoreInterval.Pace.Round, 1)
	return bytes == 0 || (x.Superstep > 0 && uint64(rounds) <= x.Rounds-x.Done)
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

// isScattered reports whether a layout parts many more neighbours than blocks would.
func (l layout) isScattered(allocations int) bool {
	runs := len(slices.Compact(slices.Clone(l)))
	return runs > max(allocations, min(maxRunsPerAllocation*allocations, len(l)/minRun))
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
