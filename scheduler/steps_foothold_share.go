package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
)

// A review divides the slots of the workers that suit a loop. The parties are the loops with its
// priority, and the tokens whose tasks wait with that priority. Each has an equal share. A loop alone
// still counts one other party, so that a new task gets the next free slot without a review. The loop
// uses the slots beyond its share for as long as nobody else wants them.
//
// Suppose that a loop has drafts on four workers with one slot each, and a map arrives. The loop's
// share is the first two workers. The other two are anchored: the map must wait for them, and the loop
// learns that it must leave. It stores after its round, and the next stretch lays all members out on
// the first two workers. A share consists of whole workers where possible, because a worker does not
// know whose turn it is.
//
// If the loops outnumber the slots, they are a crowd. They keep all slots but one in common, take
// turns in them, and begin no stretch. So all of them advance alike, and other tasks have a slot too.

func (d *division) sum(of func(*site) int) (total int) {
	for _, s := range d.sites {
		total += of(s)
	}
	return total
}

// divide gives a loop its seats.
func (f *footholds) divide(d *division, at moment) {
	x, wanted := d.loop, d.wanted()
	share := 0
	if d.limit == 0 { // the tasks under one limit start in their order
		d.findRivals(f.placement, wanted)
		fair, slots := d.fairShare()
		share, d.crowded = min(wanted, fair), d.isCrowded(slots)
	}
	d.fill(share, wanted)
	f.set(x, d.foothold(at))
	for _, r := range d.rivals {
		if d.makeRoomFor(r.First) {
			d.fill(share, wanted)
			f.set(x, d.foothold(at))
		}
	}
	x.foothold.mustLeave = d.mustLeave() || (d.limit != 0 && f.anchorsHinderRival(x))
	if d.gainsFromLayout() {
		x.foothold.spreadAt = x.stretch.began + f.spreadDelay(x)
	}
}

// wanted returns the number of slots that the loop can use. An open stretch wants no further workers
// unless they would shorten its rounds.
func (d *division) wanted() int {
	members := len(d.loop.group)
	wanted := min(members, cmp.Or(d.limit, members), d.sum(func(s *site) int { return s.Open }))
	if !d.loop.stretch.isOpen() {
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
func (d *division) mostTurns(slots func(*site) int) (most int) {
	for _, s := range d.sites {
		most = max(most, turnsFor(s.members, slots(s)))
	}
	return most
}

func (s *site) suits(t *placement.Task) bool { return s.on.place.Suits(t) }

// findRivals lists the waiting tasks of other work that could run on a site.
func (d *division) findRivals(p *placement.Placement, most int) {
	for _, r := range p.Rivals(d.loop.task.Priority, most) {
		isOwn := r.First.Owner.(*TaskRecord).tenant() == d.loop.asTenant()
		if !isOwn && slices.ContainsFunc(d.sites, func(s *site) bool { return s.suits(r.First) }) {
			d.rivals = append(d.rivals, r)
		}
	}
}

// fairShare returns the number of slots that the loop may keep from work with the same priority, and
// the number that all parties divide.
func (d *division) fairShare() (share, all int) {
	type party struct {
		loop  placement.Loop
		token string
	}
	x := d.loop
	parties := map[party]bool{{loop: x.asTenant()}: true}
	each := resources.Amounts{CPUs: d.each.CPUs, Memory: d.each.Memory} // a GPU that nobody else wants is not divided
	for _, r := range d.rivals {
		t := r.First.Owner.(*TaskRecord)
		switch {
		case t.Priority > x.task.Priority:
			continue
		case t.tenant() != 0:
			parties[party{loop: t.tenant()}] = true
		default:
			parties[party{token: t.By}] = true
		}
		if len(t.requirement().Counted) > 0 {
			each = d.each
		}
	}
	for _, s := range d.sites {
		for _, loop := range s.on.place.Peers(x.task.Priority) {
			parties[party{loop: loop}] = true
			if loop != x.asTenant() && s.Unshared < s.Open {
				each = d.each
			}
		}
	}
	all = d.sum(func(s *site) int { return s.on.place.RoomFor(x.asTenant(), x.task.Priority, each).Open })
	return max(all/max(len(parties), 2), 1), all
}

// isCrowded reports whether the slots are too few to give each loop one, and a further one to the waiting tasks.
func (d *division) isCrowded(slots int) bool {
	if d.level < firmAnchors {
		return false
	}
	priority := d.loop.task.Priority
	parties := map[placement.Loop]bool{d.loop.asTenant(): true} // 0 stands for all tasks outside loops
	for _, r := range d.rivals {
		if t := r.First.Owner.(*TaskRecord); t.Priority == priority {
			parties[t.tenant()] = true
		}
	}
	for _, s := range d.sites {
		for _, loop := range s.on.place.Claimants(priority) {
			parties[loop] = true
		}
	}
	return len(parties) > max(slots, 1)
}

// crowdSlots returns the most slots that a crowd keeps on the site with the loop's share.
func (d *division) crowdSlots() int {
	i := slices.IndexFunc(d.sites, func(s *site) bool { return s.share > 0 })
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
func (d *division) fill(share, wanted int) {
	order := slices.Clone(d.sites)
	slices.SortStableFunc(order, func(a, b *site) int { return min(b.before.share, 1) - min(a.before.share, 1) })
	for _, s := range order {
		s.seat = seat{worker: s.on.ID}
	}
	fillShare(order, share)
	left := wanted - d.sum(func(s *site) int { return s.share })
	raiseTo := func(slots func(*site) int) {
		for _, s := range order {
			s.slots = max(s.slots, s.share)
			raise(&s.slots, min(slots(s), s.Open), &left)
		}
	}
	raiseTo(func(s *site) int { return min(s.members, s.Free) })
	raiseTo(func(s *site) int { return s.drafts })
	raiseTo(func(s *site) int { return s.Free })
	raiseTo(func(s *site) int { return s.before.slots })
	raiseTo(func(s *site) int { return s.Open })
	d.findUsable()
}

// fillShare is the first part of fill. If loops outnumber the slots, each still gets a share of one,
// and some take turns in the same slot.
func fillShare(order []*site, share int) {
	left := share
	raiseTo := func(slots func(*site) int) {
		for _, s := range order {
			raise(&s.share, min(slots(s), s.Open, s.Unshared, s.ceiling), &left)
		}
	}
	overlap := func(isWanted func(*site) bool) {
		possible := slices.DeleteFunc(slices.Clone(order), func(s *site) bool { return s.Open == 0 || s.ceiling == 0 || !isWanted(s) })
		if left == share && len(possible) > 0 {
			raise(&slices.MinFunc(possible, func(a, b *site) int { return a.Excess - b.Excess }).share, 1, &left)
		}
	}
	raiseTo(func(s *site) int { return min(s.members, s.Vacant) })
	raiseTo(func(s *site) int { return min(s.members, s.before.share) })
	raiseTo(func(s *site) int { return s.Vacant })
	raiseTo(func(s *site) int { return s.before.share })
	overlap(func(s *site) bool { return s.before.share > 0 })
	raiseTo(func(s *site) int { return s.Open })
	overlap(func(*site) bool { return true })
}

// raise increases a count towards a goal, and takes the slots from left.
func raise(count *int, goal int, left *int) {
	more := min(max(goal-*count, 0), *left)
	*count += more
	*left -= more
}

// findUsable counts the slots on which members could be laid out now. Waiting tasks get the last ones.
func (d *division) findUsable() {
	if d.crowded {
		return
	}
	if d.limit != 0 { // a member that waits on its holder would use up the limit
		return
	}
	for _, s := range d.sites {
		s.usable = min(s.slots, s.ceiling, max(s.Free, min(s.share, s.Vacant)))
	}
	for _, r := range d.rivals {
		t, left := r.First.Owner.(*TaskRecord), r.Count
		outranks := t.Priority > d.loop.task.Priority
		for _, s := range slices.Backward(d.sites) {
			if left == 0 || !s.suits(r.First) {
				continue
			}
			given := min(left, max(s.usable-s.share, 0))
			if outranks {
				given, s.outranked = min(left, s.usable), true
			}
			s.usable -= given
			left -= given
		}
	}
	if d.level >= firmAnchors {
		d.vacateForRivals()
	}
}

// makeRoomFor lowers the ceiling of one site if the loops shut a waiting task out, and reports whether
// it has. All loops choose the last site, so together they leave the same worker.
func (d *division) makeRoomFor(t *placement.Task) bool {
	if !t.IsShutOut(t.Owner.(*TaskRecord).tenant()) {
		return false
	}
	for _, s := range slices.Backward(d.sites) {
		if s.Open > 0 && s.suits(t) {
			s.ceiling = min(s.ceiling, s.on.place.RoomBeside(t, d.loop.asTenant(), d.each))
			return true
		}
	}
	return false
}

// foothold returns the result of fill.
func (d *division) foothold(at moment) foothold {
	h := foothold{reviewed: at.now, priority: d.loop.task.Priority, each: d.each}
	if d.crowded {
		h.crowded, h.crowdSlots = true, d.crowdSlots()
	}
	for _, s := range d.sites {
		awaitsDrafts := d.loop.stretch.isOpen() && s.members > 0 && s.usable > 0
		s.anchored = d.limit == 0 && (s.drafts > 0 || awaitsDrafts)
		s.slots = max(s.slots, min(s.drafts, 1))
		if s.slots > 0 {
			h.seats = append(h.seats, s.seat)
		}
	}
	if len(d.silent) > 0 {
		h.seats = append(h.seats, d.silent...)
		slices.SortFunc(h.seats, func(a, b seat) int { return cmp.Compare(a.worker, b.worker) })
	}
	return h
}

// mustLeave reports whether the loop must give way to other work. During a stretch, that is so if other
// work has its turn on any worker with drafts. Between two stretches, other work must have its turn on
// all sites.
func (d *division) mustLeave() bool {
	if d.limit != 0 || len(d.sites) == 0 {
		return false
	}
	if d.crowded {
		return true
	}
	isGivenUp := func(s *site) bool { return s.usable == 0 && (s.share == 0 || s.outranked) }
	if d.loop.stretch.isOpen() {
		return slices.ContainsFunc(d.sites, func(s *site) bool { return s.drafts > 0 && isGivenUp(s) })
	}
	return !slices.ContainsFunc(d.sites, func(s *site) bool { return !isGivenUp(s) })
}
