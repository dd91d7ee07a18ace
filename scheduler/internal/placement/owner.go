package placement

import (
	"cmp"
	"slices"
)

// Different owners take turns, so that the large job of one user does not hold up all others. An
// owner is a token, or a loop that has begun. Next asks each owner for the candidate that would be
// next if that owner were alone, at the highest priority that can start. It returns the candidate
// whose [Share] has the turn. The turn also decides who may reserve a worker. Candidates without an
// owner start as if there were no turns.
//
// A task of an owner belongs to a job or a loop, or else is a single task. Users rely on two
// further orders, so an owner misses a turn that would break either:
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
// These turns have no heaps. With several owners, each decision examines their subqueues, but only
// the first candidate of a bucket. Throughout this file, fairKeys means that the keys of a queue
// take turns too, as in Next.

// Role says with whom the task of an owner takes turns.
type Role uint8

// The roles.
const (
	OfJob  Role = iota // a task of a job takes turns with all other owners
	Single             // a single task only with the jobs and loops of other owners
	OfLoop             // a task of a loop with all other owners
)

// owner has the subqueues of one token or loop. A side, and Placement.singles, use the same type.
type owner struct {
	subqueues []*subqueue
	next      *Task // the result of nextOfOwner; valid only during nextByOwnerTurn
}

// hasCompetitorOwner reports whether a task has an owner, and at least two owners take turns.
// Single tasks alone take no turns, so a job or a loop must be among their work.
func (p *Placement) hasCompetitorOwner(task *Task) bool {
	return task.shares().ofOwner != nil && len(p.owners) > 1 && p.jobAndLoopSubqueues > 0
}

// nextByOwnerTurn returns the candidate of the owner whose turn it is. first is the candidate that
// would be next without owners.
func (p *Placement) nextByOwnerTurn(first *Task, fairKeys bool) *Task {
	for _, o := range p.owners { // only maxima
		o.next = p.nextOfOwner(o, first.priority, fairKeys, p.canProceed)
	}
	nextSingle := first
	if first.shares().role != Single {
		nextSingle = p.nextSingle(first.priority, fairKeys)
	}
	var winner *Task
	for _, o := range p.owners { // only maxima
		contender := p.contenderOf(o, first, nextSingle, fairKeys)
		if contender == nil {
			continue
		}
		if winner == nil || contender.shares().ofOwner.turnBefore(contender, winner.shares().ofOwner, winner) {
			winner = contender
		}
	}
	return cmp.Or(winner, first)
}

// nextSingle returns the next single task with a priority among those of all owners, or nil. Single
// tasks keep their order, so no other single task may take a turn.
func (p *Placement) nextSingle(priority int32, fairKeys bool) *Task {
	mayStart := func(sub *subqueue) bool { return p.canProceed(sub) && !sub.waitsForOwnJob() }
	task := p.nextOfOwner(&p.singles, priority, fairKeys, mayStart)
	if task == nil || !p.hasCompetitorSide(task) {
		return task
	}
	// Single tasks also take turns by their sides (see side.go). A side can pass its turn to the first
	// task of a key without asking mayStart, so that task may wait for a job.
	if bySide := p.nextBySideTurn(task, fairKeys, mayStart); !bySide.bucket.subqueue.waitsForOwnJob() {
		return bySide
	}
	return task
}

// waitsForOwnJob reports whether a subqueue has single candidates, and all of them are behind the
// job that their owner would start next. It is valid only after nextByOwnerTurn has set owner.next.
func (sub *subqueue) waitsForOwnJob() bool {
	if sub.shares.role != Single || len(sub.ready) == 0 {
		return false
	}
	next := sub.shares.ofOwner.owner.next
	return next != nil && next.shares().role == OfJob && candidate{next}.Before(sub.best())
}

// contenderOf returns the candidate with which an owner competes for the turn, or nil. first is the
// candidate that would be next without owners, and nextSingle is the only single task that may take
// a turn, or nil.
func (p *Placement) contenderOf(o *owner, first, nextSingle *Task, fairKeys bool) *Task {
	firstIsJob := first.shares().role == OfJob
	if !firstIsJob && first.shares().ofOwner.owner == o {
		return first // it passes nobody
	}
	next := o.next
	if next == nil {
		return nil
	}
	ownsNextSingle := nextSingle != nil && nextSingle.shares().ofOwner.owner == o
	switch role := next.shares().role; {
	case role == OfJob && firstIsJob: // jobs keep no order among each other
		return next
	case role != Single && p.mayPass(next):
		return next
	// nextSingle can differ from next only by the turns of keys and sides.
	case role == Single && ownsNextSingle && p.mayPass(nextSingle):
		return nextSingle
	case firstIsJob: // the owner's next task must wait, but a job behind it need not
		return p.nextOfOwner(o, first.priority, fairKeys, p.canProceedAsJob)
	}
	return nil
}

// canProceedAsJob is canProceed for the subqueues of jobs, and false for all others.
func (p *Placement) canProceedAsJob(sub *subqueue) bool {
	return sub.shares.role == OfJob && p.canProceed(sub)
}

// mayPass reports whether a candidate can take a turn without passing the task of another owner
// that has the same limited queue, key or counted resource.
func (p *Placement) mayPass(task *Task) bool {
	taskSub, k := task.bucket.subqueue, task.bucket.key
	// wouldPass reports whether the task would wrongly pass a candidate of another subqueue. A
	// subqueue that waits for its owner's job counts too, because nextSingle has left it out.
	wouldPass := func(sub *subqueue, other candidate) bool {
		keepsOrder := taskSub.shares.mustFollow(sub.shares) || sub.waitsForOwnJob()
		return other.Before(candidate{task}) && keepsOrder && p.canProceed(sub)
	}
	passesSubqueue := func(sub *subqueue) bool { return len(sub.ready) > 0 && wouldPass(sub, sub.best()) }
	if !taskSub.queue.settings.Limits.isUnlimited() && slices.ContainsFunc(taskSub.queue.subqueues, passesSubqueue) {
		return false
	}
	passesBucket := func(b *bucket) bool { return len(b.candidates) > 0 && wouldPass(b.subqueue, b.best()) }
	if k != nil && (slices.ContainsFunc(k.buckets, passesBucket) || slices.ContainsFunc(k.requirementBuckets, passesBucket)) {
		return false
	}
	req := taskSub.requirement
	if req == nil || len(req.Counted) == 0 {
		return true
	}
	passesForResource := func(sub *subqueue) bool { return req.sharesCounted(sub.requirement) && passesSubqueue(sub) }
	return !slices.ContainsFunc(p.requirementSubqueues, passesForResource)
}

// mustFollow reports whether a task with these shares must stay behind an earlier task under the
// same limit. Two jobs have no order. The tasks of one owner, and two single tasks, need no such
// rule, because nextOfOwner and nextSingle keep their order.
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

// owesOwner reports whether a competitor has the next turn, so that no further single task with
// these shares may start first. That is the case for a job or loop of another owner, unless it has
// more running attempts.
func (s shares) owesOwner(competitor shares) bool {
	if s.role != Single || competitor.role == Single || competitor.ofOwner == nil {
		return false
	}
	return competitor.ofOwner.owner != s.ofOwner.owner && competitor.ofOwner.running <= s.ofOwner.running
}

// nextOfOwner returns the candidate with a priority that would be next if an owner were alone, or
// nil. It considers only the eligible subqueues.
func (p *Placement) nextOfOwner(o *owner, priority int32, fairKeys bool, isEligible func(*subqueue) bool) *Task {
	var earliest *subqueue
	for _, sub := range o.subqueues {
		hasPriority := sub.heapIndex.InHeap() && sub.best().Task.priority == priority
		isEarlier := hasPriority && (earliest == nil || sub.Before(earliest))
		if isEarlier && isEligible(sub) {
			earliest = sub
		}
	}
	if earliest == nil {
		return nil
	}
	first := earliest.best().Task
	if !fairKeys || first.bucket.key == nil {
		return first
	}
	if earliest.requirement != nil && p.firstWithCapacity(earliest) == nil {
		return first // it will only reserve a worker, for which it needs no turn of its key
	}
	// The first candidate has a key, so the key that is in turn goes ahead.
	var inTurn *bucket
	for _, sub := range o.subqueues {
		if len(sub.keyTurns) == 0 || !isEligible(sub) {
			continue
		}
		b := sub.bucketInTurn()
		if sub.requirement != nil {
			b = sub.bucketInTurnWithReservations()
		}
		if inTurn == nil || b.hasTurnBefore(inTurn, reservingKeysLast) {
			inTurn = b
		}
	}
	return inTurn.best().Task
}

// canProceed reports whether a candidate of a subqueue can start, or reserve a worker.
func (p *Placement) canProceed(sub *subqueue) bool {
	switch {
	case !sub.heapIndex.InHeap():
		return false
	case sub.requirement != nil:
		return p.canStartOrReserve(sub)
	}
	return sub.needsSet.group.freest() != nil
}
