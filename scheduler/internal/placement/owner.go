package placement

import (
	"cmp"
	"slices"
)

// Different owners take turns. An owner is a token, or a loop that has begun. Next asks each owner
// for the candidate that would be next if that owner were alone, at the highest priority that can
// start. It returns the candidate whose [Share] has the turn. The turn also decides who may reserve
// a worker. Candidates without an owner start as if there were no turns.
//
// Users rely on two further orders, so an owner misses a turn that would break either:
//
//   - Single tasks keep their order among themselves, whoever owns them.
//   - A candidate passes no earlier one with the same key, limited queue or counted resource.
//
// A single task that waits for a job of its owner stands outside the first order. Suppose that Ann
// has a job and then a single task, and Bob submits a single task. Bob gets his turn, because one
// forgotten task of Ann would otherwise hold up everybody until the end of her job.
//
// Jobs are exempt from both orders among each other. If a job is first in the order of submission,
// the jobs of all owners take turns, also under one limit. Bob's job then runs beside Ann's job,
// even if an earlier single task of Bob must wait.
//
// Turns have no heaps. With several owners, each decision examines their subqueues, but no task
// behind the first one of a bucket.

// Role says with whom the task of an owner takes turns.
type Role uint8

// The roles.
const (
	OfJob  Role = iota // with all other owners
	Single             // with the jobs and loops of other owners
	OfLoop             // with all other owners
)

// owner has the subqueues of all shares with the same owner.
type owner struct {
	subqueues []*subqueue
	next      *Task // the result of nextOf; valid only during nextOfOwners
}

// hasCompetitorOwner reports whether a task has an owner, and at least two owners take turns.
// Single tasks alone take no turns, so a job or a loop must be among their work.
func (p *Placement) hasCompetitorOwner(t *Task) bool {
	return t.shares().ofOwner != nil && len(p.owners) > 1 && p.ofJobsAndLoops > 0
}

// nextOfOwners returns the candidate of the owner whose turn it is. first is the candidate that
// would be next without owners. fair means that keys take turns.
func (p *Placement) nextOfOwners(first *Task, fair bool) *Task {
	for _, o := range p.owners { // only maxima
		o.next = p.nextOf(o, first.priority, fair, p.isOpen)
	}
	single := first
	if first.shares().role != Single {
		single = p.nextSingle(first.priority, fair)
	}
	var best *Task
	for _, o := range p.owners { // only maxima
		t := p.offerOf(o, first, single, fair)
		if t != nil && (best == nil || t.shares().ofOwner.turnBefore(t, best.shares().ofOwner, best)) {
			best = t
		}
	}
	return cmp.Or(best, first)
}

// nextSingle returns the only single task with a priority that may take a turn, or nil.
func (p *Placement) nextSingle(priority int32, fair bool) *Task {
	mayStart := func(sub *subqueue) bool { return p.isOpen(sub) && !sub.waitsForOwnJob() }
	t := p.nextOf(&p.singles, priority, fair, mayStart)
	if t == nil || !p.hasCompetitorSide(t) {
		return t
	}
	// A side can pass its turn to the first task of a key, which may wait for a job.
	if turn := p.nextOfSides(t, fair, mayStart); !turn.bucket.subqueue.waitsForOwnJob() {
		return turn
	}
	return t
}

// waitsForOwnJob reports whether a subqueue has single candidates, and all of them are behind the
// job that their owner would start next. It needs owner.next.
func (sub *subqueue) waitsForOwnJob() bool {
	if sub.share.role != Single || len(sub.ready) == 0 {
		return false
	}
	next := sub.share.ofOwner.owner.next
	return next != nil && next.shares().role == OfJob && candidate{next}.Before(sub.best())
}

// offerOf returns the candidate with which an owner competes for the turn, or nil. first is the
// candidate that would be next without owners, and single is the only single task that may take a
// turn, or nil.
func (p *Placement) offerOf(o *owner, first, single *Task, fair bool) *Task {
	firstRole := first.shares().role
	if firstRole != OfJob && first.shares().ofOwner.owner == o {
		return first
	}
	t := o.next
	if t == nil {
		return nil
	}
	hasNextSingle := single != nil && single.shares().ofOwner.owner == o
	switch role := t.shares().role; {
	case role == OfJob && firstRole == OfJob:
		return t
	case role != Single && p.mayPass(t):
		return t
	case role == Single && hasNextSingle && p.mayPass(single): // it differs from t only by the turns of keys and sides
		return single
	case firstRole == OfJob:
		return p.nextOf(o, first.priority, fair, p.isOpenJob)
	}
	return nil
}

func (p *Placement) isOpenJob(sub *subqueue) bool { return sub.share.role == OfJob && p.isOpen(sub) }

// mayPass reports whether a candidate can take a turn without passing the task of another owner
// that has the same limited queue, key or counted resource.
func (p *Placement) mayPass(t *Task) bool {
	own, k := t.bucket.subqueue, t.bucket.key
	isPassed := func(sub *subqueue, best candidate) bool {
		keepsOrder := own.share.mustFollow(sub.share) || sub.waitsForOwnJob() // nextSingle has passed such a subqueue
		return best.Before(candidate{t}) && keepsOrder && p.isOpen(sub)
	}
	inQueue := func(sub *subqueue) bool { return len(sub.ready) > 0 && isPassed(sub, sub.best()) }
	inKey := func(b *bucket) bool { return len(b.candidates) > 0 && isPassed(b.subqueue, b.best()) }
	inResource := func(sub *subqueue) bool { return own.requirement.sharesCounted(sub.requirement) && inQueue(sub) }
	switch {
	case !own.queue.settings.Limits.none() && slices.ContainsFunc(own.queue.subqueues, inQueue):
		return false
	case k != nil && (slices.ContainsFunc(k.buckets, inKey) || slices.ContainsFunc(k.asking, inKey)):
		return false
	}
	asksForCounted := own.requirement != nil && len(own.requirement.Counted) > 0
	return !asksForCounted || !slices.ContainsFunc(p.asking, inResource)
}

// mustFollow reports whether mayPass must keep two subqueues in order. The tasks of one owner have
// their own order, and so do the single tasks. Two jobs have none.
func (s shares) mustFollow(earlier shares) bool {
	if earlier.ofOwner == nil || earlier.ofOwner.owner == s.ofOwner.owner {
		return false
	}
	return s.role != earlier.role || s.role == OfLoop
}

// sharesCounted reports whether two requirements ask for the same counted resource.
func (r *requirement) sharesCounted(other *requirement) bool {
	return slices.ContainsFunc(r.Names(), func(name string) bool { return other.Counted[name] > 0 })
}

// owesOwner reports whether a competitor has the next turn, so that no further single task with the
// shares s may start first. The competitor must be a job or loop of another owner, whose share has
// no more running attempts than s.
func (s shares) owesOwner(competitor shares) bool {
	if s.role != Single || competitor.role == Single || competitor.ofOwner == nil {
		return false
	}
	return competitor.ofOwner.owner != s.ofOwner.owner && competitor.ofOwner.running <= s.ofOwner.running
}

// nextOf returns the candidate with a priority that would be next if an owner were alone, or nil.
// It considers only the subqueues that isOpen accepts.
func (p *Placement) nextOf(o *owner, priority int32, fair bool, isOpen func(*subqueue) bool) *Task {
	var first *subqueue
	for _, sub := range o.subqueues {
		hasPriority := sub.heapIndex.InHeap() && sub.best().Task.priority == priority
		isEarliest := hasPriority && (first == nil || sub.Before(first))
		if isEarliest && isOpen(sub) {
			first = sub
		}
	}
	switch {
	case first == nil:
		return nil
	// Keys take no turns here. In the last case, the candidate will only reserve a worker.
	case !fair, first.best().Task.bucket.key == nil, first.requirement != nil && p.firstWithCapacity(first) == nil:
		return first.best().Task
	}
	var turn *bucket
	for _, sub := range o.subqueues {
		if len(sub.turns) == 0 || !isOpen(sub) {
			continue
		}
		b := sub.next()
		if sub.requirement != nil {
			b = sub.nextAsking()
		}
		if turn == nil || b.before(turn, true) {
			turn = b
		}
	}
	return turn.best().Task
}

// isOpen reports whether a candidate of a subqueue can start, or reserve a worker.
func (p *Placement) isOpen(sub *subqueue) bool {
	switch {
	case !sub.heapIndex.InHeap():
		return false
	case sub.requirement != nil:
		return p.canAct(sub)
	}
	return sub.needs.group.freest() != nil
}
