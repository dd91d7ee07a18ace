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

// A review decides the slot reservation of one loop in two stages. survey finds the sites, which
// are the workers that suit the loop, and needs no live task for that. divide then shares out their
// slots.
//
// The contenders for the slots are the loops with the priority of the reviewed one, and the tokens
// whose tasks wait with that priority. Each has an equal share. A loop alone still counts one other
// contender, so that a new task gets the next free slot without a review. The loop uses the slots
// beyond its share for as long as nobody else wants them.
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

// Review is the state of one review of a slot reservation.
type Review struct {
	loop        *Step
	level       uint64
	each        resources.Amounts      // what one part asks for
	sites       []*site                // by the ID of their worker
	competitors []placement.Competitor // the waiting tasks of other work that could run on a site
	limit       int                    // of the concurrency of the loop's parts, or 0
	strayed     bool                   // a member of the open store interval is on no site
	runs        bool                   // a connected worker can be running a task of the loop
	cutOff      bool                   // a silent worker has a working copy of the loop
	crowded     bool                   // the loops with its priority outnumber their slots
	silent      []allocation           // the present allocations on the silent workers with working copies
}

// site is a worker on which a loop can have an allocation.
type site struct {
	allocation
	// Room counts the loop's tasks that would fit on the worker: Open beside the loops of higher
	// priorities, Unshared beside the shares of equal loops too, Vacant beside the booked tasks of
	// other work, and Free beside those tasks and the idle kept slots.
	placement.Room
	on            *record.Worker
	before        allocation // the allocation before the review
	members       int        // that have their home there
	workingCopies int        // members that cannot move
	suitsAll      bool       // each member can move there
	ceiling       int        // the most slots that leave enough for each waiting task
	outranked     bool       // a task with a higher priority waits for it
}

// survey finds the sites of a loop.
func (f *SlotReservations) survey(x *Step, at record.Moment) *Review {
	probe, s := f.probeOf(x), f.settingsOf(x)
	d := &Review{loop: x, level: at.Level, each: probe.Requirement().Amounts}
	inQueue, inKey := s.Limits.Concurrency, s.KeyLimits.Concurrency
	// This is the lower of the two limits, where 0 means none.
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

func (d *Review) sum(of func(*site) int) (total int) {
	for _, s := range d.sites {
		total += of(s)
	}
	return total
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

// findCompetitors lists the waiting tasks of other work that could run on a site.
func (d *Review) findCompetitors(p *placement.Placement, most int) {
	for _, r := range p.Competitors(d.loop.Task.Priority, most) {
		isOwn := r.First.Owner.(*record.Task).Tenant() == d.loop.AsTenant()
		if !isOwn && slices.ContainsFunc(d.sites, func(s *site) bool { return s.suits(r.First) }) {
			d.competitors = append(d.competitors, r)
		}
	}
}

func (s *site) suits(t *placement.Task) bool { return s.on.Place.Suits(t) }

// fairShare returns the number of slots that the loop may keep from work with the same priority,
// and the number that all contenders divide.
func (d *Review) fairShare() (share, all int) {
	type contender struct {
		loop  placement.Loop
		token string
	}
	x := d.loop
	contenders := map[contender]bool{{loop: x.AsTenant()}: true}
	each := resources.Amounts{CPUs: d.each.CPUs, Memory: d.each.Memory} // a GPU that nobody else wants is not divided
	for _, r := range d.competitors {
		t := r.First.Owner.(*record.Task)
		switch {
		case t.Priority > x.Task.Priority:
			continue
		case t.Tenant() != 0:
			contenders[contender{loop: t.Tenant()}] = true
		default:
			contenders[contender{token: t.By}] = true
		}
		if len(t.Requirement().Counted) > 0 {
			each = d.each
		}
	}
	for _, s := range d.sites {
		for _, loop := range s.on.Place.Peers(x.Task.Priority) {
			contenders[contender{loop: loop}] = true
			if loop != x.AsTenant() && s.Unshared < s.Open {
				each = d.each
			}
		}
	}
	all = d.sum(func(s *site) int { return s.on.Place.RoomFor(x.AsTenant(), x.Task.Priority, each).Open })
	return max(all/max(len(contenders), 2), 1), all
}

// isCrowded reports whether the slots are too few to give each loop one, and a further one to the
// waiting tasks.
func (d *Review) isCrowded(slots int) bool {
	if d.level < since.FirmAnchors {
		return false
	}
	priority := d.loop.Task.Priority
	contenders := map[placement.Loop]bool{d.loop.AsTenant(): true} // 0 stands for all tasks outside loops
	for _, r := range d.competitors {
		if t := r.First.Owner.(*record.Task); t.Priority == priority {
			contenders[t.Tenant()] = true
		}
	}
	for _, s := range d.sites {
		for _, loop := range s.on.Place.Claimants(priority) {
			contenders[loop] = true
		}
	}
	return len(contenders) > max(slots, 1)
}

// fill spreads a share and all wanted slots over the sites. Both stay where the members are, and
// otherwise where they were. Slots in which other work runs come last.
func (d *Review) fill(share, wanted int) {
	order := slices.Clone(d.sites)
	// The sites that had a share come first.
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
	// Each call hands out some of the slots that are left, so the most wanted slots come first.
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
	// overlap gives a loop that has got no share yet one slot, on the site where the shares of the
	// other loops exceed the worker least.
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

// crowdSlots returns the most slots that a crowd keeps on the site with the loop's share.
func (d *Review) crowdSlots() int {
	i := slices.IndexFunc(d.sites, func(s *site) bool { return s.Share > 0 })
	if i < 0 {
		return 0
	}
	s := d.sites[i]
	// The crowd leaves one slot of the last site to other tasks.
	if i == len(d.sites)-1 {
		return min(s.Open-1, s.ceiling)
	}
	return min(s.Open, s.ceiling)
}

// leaveSlotsFor lowers the ceiling of one site if the kept slots leave no room for a waiting task
// on any worker, and reports whether it has. All loops choose the last site, so together they leave
// the same worker.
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
