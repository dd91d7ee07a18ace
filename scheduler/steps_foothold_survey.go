package scheduler

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
)

// A review begins with a survey of the workers that suit a loop. It needs no live task of that loop.

// site is a worker on which a loop can have a seat.
type site struct {
	seat
	placement.Room
	on        *Worker
	before    seat
	members   int  // that it holds
	drafts    int  // members that cannot move
	suitsAll  bool // each member can move there
	ceiling   int  // the most slots that leave room for each waiting task
	outranked bool // a task with a higher priority waits for it
}

// division is the state of one review.
type division struct {
	loop    *stepRecord
	level   uint64
	each    resources.Amounts
	sites   []*site // by the ID of their worker
	rivals  []placement.Rival
	limit   int    // of the concurrency of the loop's parts, or 0
	strayed bool   // a member of the open stretch is on no site
	runs    bool   // a connected worker can be running a task of the loop
	cutOff  bool   // a silent worker has a draft of the loop
	crowded bool   // the loops with its priority outnumber their slots
	silent  []seat // the present seats on the silent workers with drafts
}

// probeOf returns a task that asks for the same workers as the first part of a loop.
func (f *footholds) probeOf(x *stepRecord) *TaskRecord {
	part := x.task.in(x.id, x.group[0])
	o := part.Options.clone()
	o.Needs, o.deployment = x.withLevel(o.Needs), f.deployments.deploymentFor(part)
	if a := o.attached(); a != nil && len(a.Program) == 1 {
		o.Needs = append(slices.Clip(o.Needs), kinds.ArchCapability(a.Program[0].Arch))
		slices.Sort(o.Needs)
		o.Needs = slices.Compact(o.Needs)
	}
	return &TaskRecord{Kind: Run, Namespace: part.Namespace, By: x.by, Options: o}
}

// survey finds the sites of a loop.
func (f *footholds) survey(x *stepRecord, at moment) *division {
	probe, s := f.probeOf(x), f.settingsOf(x)
	d := &division{loop: x, level: at.level, each: probe.requirement().Amounts}
	inQueue, inKey := s.Limits.Concurrency, s.KeyLimits.Concurrency
	d.limit = int(min(cmp.Or(inQueue, inKey), cmp.Or(inKey, inQueue)))
	if !probe.deployedPool().IsOrdinary() && probe.Requirements() == nil { // its parts have slots of their own
		return d
	}
	members, drafts := f.countMembers(x)
	needs, avoided, admits := probe.Needs(), f.health.avoided(probe), f.admitsGroup(x, probe)
	seated := 0
	for _, w := range f.workers.list {
		if w.Silent() { // the farm can wait for it for hours, so its tasks do not count as running
			d.cutOff = d.cutOff || drafts[w] > 0
			if before := x.foothold.seatOn(w.ID); x.holdsAnchors(at.level) && drafts[w] > 0 && before.slots > 0 {
				d.silent = append(d.silent, before)
			}
			continue
		}
		canRun := !w.Drain && w.place.Meets(needs) && w.Offer.Covers(d.each)
		suitsAll := canRun && admits(w) && !w.place.IsExcludedBy(avoided) && !x.endsTooSoon(w, at)
		if !canRun || (!suitsAll && members[w] == 0) {
			d.runs = d.runs || f.startsTaskOf(x, w)
			continue
		}
		site := &site{on: w, before: x.foothold.seatOn(w.ID), members: members[w], drafts: drafts[w], suitsAll: suitsAll, ceiling: math.MaxInt}
		site.Room = w.place.RoomFor(x.asTenant(), x.task.Priority, d.each)
		if !suitsAll {
			site.Open = min(site.Open, site.members)
		}
		d.runs = d.runs || (site.Vacant > 0 && f.startsTaskOf(x, w))
		d.sites = append(d.sites, site)
		seated += site.members
	}
	isInEarlyPause := x.isPausing() && at.now < x.steering.pause.began+pauseWithSlots
	d.runs = d.runs || isInEarlyPause
	d.strayed = x.stretch.isOpen() && seated < len(x.group)
	return d
}

// startsTaskOf reports whether a worker has a task of a loop that follows no other task in its namespace.
func (f *footholds) startsTaskOf(x *stepRecord, w *Worker) bool {
	isFirst := func(t *TaskRecord) bool {
		if t.tenant() != x.asTenant() || t.InAdvance() {
			return false
		}
		return t.Home() == "" || f.namespaces.head(t.Home()) == t
	}
	return w.place.IsUsedBy(x.asTenant()) && slices.ContainsFunc(w.tasks, isFirst)
}

// countMembers returns the numbers of a loop's members by their holders, and of those among them that have begun a draft.
func (f *footholds) countMembers(x *stepRecord) (members, drafts map[*Worker]int) {
	members, drafts = map[*Worker]int{}, map[*Worker]int{}
	for position, name := range x.group {
		w := f.of(name)
		members[w]++
		if x.stretch.isOpen() && (x.stretch.drafts[position] > 0 || f.namespaces.getOrEmpty(name).running > 0) {
			drafts[w]++
		}
	}
	return members, drafts
}

// admitsGroup returns a function that reports whether the token of a worker applies to all parts of a loop.
func (f *footholds) admitsGroup(x *stepRecord, probe *TaskRecord) func(*Worker) bool {
	known := map[*Token]bool{}
	return func(w *Worker) bool {
		token := f.tokens.byID[w.By]
		if token == nil || !token.limitsWorkers() {
			return true
		}
		if _, isKnown := known[token]; !isKnown {
			isForeign := func(name string) bool { return !matchesAny(token.Namespaces, name) }
			known[token] = token.admits(probe) && !slices.ContainsFunc(x.group, isForeign)
		}
		return known[token]
	}
}

// isWorking reports whether a worker can be running the loop. A task that waits on its worker behind
// other work does not count. A sprint has no tasks. It runs unless one of its workers is silent, or is
// filled by other work. A stretch for whose silent worker the farm still waits counts as working too.
func (d *division) isWorking() bool {
	if len(d.silent) > 0 {
		return true
	}
	if d.loop.stretch.isIn(sprinting) {
		isFilled := func(s *site) bool { return s.drafts > 0 && s.Vacant == 0 }
		return !d.cutOff && !slices.ContainsFunc(d.sites, isFilled)
	}
	return d.runs
}
