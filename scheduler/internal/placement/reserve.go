package placement

import "farm/scheduler/internal/heap"

// A large requirement would never find capacity if smaller tasks took every gap. So a candidate
// with a requirement for which no worker has capacity reserves a worker that is large enough, and
// the candidates after it cannot use that worker. If the requirement has counted resources, such as
// GPUs, they can still use the CPUs, memory and slots that it does not need.
//
// Reservations last for one round of assignments, which ends when Next returns nil. Each round
// derives them again from the workers and candidates, so they are not stored. A candidate reserves
// the same worker in each round nevertheless: it chooses the worker that is expected to be empty
// first, and that time cannot rise while the worker is reserved.
//
// The first half of this file chooses the next candidate while there are requirements. The second
// half makes and ends the reservations.

// maxReservations is the limit of reservations for each class of requirements, which are those with
// and without counted resources. Each subqueue makes at most one reservation. A class gets at most
// half of the workers of a group, unless the group has only one.
const maxReservations = 8

// Busy has the log times by which a worker is expected to have ended its attempts. 0 means that
// there are no such attempts.
type Busy struct {
	All     int64 // for all attempts
	Counted int64 // for the attempts with counted resources
}

// reservation is a worker that a candidate keeps for itself.
type reservation struct {
	worker *Worker
	sub    *subqueue
	key    *key // can be nil
}

// nextWithRequirements is nextInOrder while candidates have requirements. The result can also be a
// candidate that will reserve a worker. If there is no result, the round ends.
func (p *Placement) nextWithRequirements(fairKeys bool) *Task {
	// Find the best candidate without a requirement that has a worker.
	for len(p.readyGroups) > 0 && p.readyGroups[0].freest() == nil {
		p.markFull(p.readyGroups[0])
	}
	var best candidate
	if len(p.readyGroups) > 0 {
		best = p.readyGroups[0].best()
	}
	// A better candidate with a requirement replaces it, if that one can start or reserve a worker.
	isWorse := func(sub *subqueue) bool { return best.Task != nil && best.Before(sub.best()) }
	endsSearch := func(sub *subqueue) bool { return isWorse(sub) || p.canStartOrReserve(sub) }
	if sub, found := heap.First(p.requirementSubqueues, endsSearch); found && !isWorse(sub) {
		best = sub.best()
		if p.firstWithCapacity(sub) == nil { // it reserves even if it is not the turn of its key
			return best.Task
		}
	}
	if best.Task == nil {
		p.endRound()
		return nil
	}
	if fairKeys && best.Task.bucket.key != nil {
		return p.bucketInTurn().best().Task
	}
	return best.Task
}

// bucketInTurn returns the bucket whose key has the turn (see turn.go), with or without a
// requirement. Some bucket with a key must be able to start.
func (p *Placement) bucketInTurn() (best *bucket) {
	for len(p.keyTurns) > 0 && p.keyTurns[0].item.freest() == nil {
		p.markFull(p.keyTurns[0].item)
	}
	if len(p.keyTurns) > 0 {
		best = p.keyTurns[0].item.bucketInTurn()
	}
	// The subqueues with a requirement are not in p.keyTurns.
	for _, sub := range p.requirementSubqueues {
		if len(sub.keyTurns) == 0 {
			continue
		}
		b := sub.bucketInTurnWithReservations()
		isBetter := best == nil || b.hasTurnBefore(best, reservingKeysLast)
		if isBetter && p.canStartOrReserve(sub) {
			best = b
		}
	}
	return best
}

// bucketInTurnWithReservations is bucketInTurn for a subqueue with a requirement. A key that has
// reserved a worker must come last, which the heap of such a subqueue does not know.
func (sub *subqueue) bucketInTurnWithReservations() *bucket {
	top := sub.bucketInTurn()
	hasNoReservation := func(b byTurn[*bucket]) bool { return b.item.key.limiter.reserving == 0 }
	if other, found := heap.First(sub.keyTurns, hasNoReservation); found && other.item.hasTurnBefore(top, reservingKeysLast) {
		return other.item
	}
	return top
}

// canStartOrReserve reports whether a candidate of a subqueue with a requirement can start or
// reserve a worker.
func (p *Placement) canStartOrReserve(sub *subqueue) bool {
	// Without a server, no worker is large enough. And each subqueue reserves at most one worker.
	if sub.server == nil || sub.hasReserved || sub.queue.limiter.blocked {
		return false
	}
	return p.firstWithCapacity(sub) != nil || p.workerToReserve(sub) != nil
}

// workerToReserve returns the worker that a subqueue would reserve, or nil.
func (p *Placement) workerToReserve(sub *subqueue) *Worker {
	return p.workerToReserveAmong(sub, func(*Worker) bool { return true })
}

// workerToReserveAmong is workerToReserve for the workers that a function selects.
func (p *Placement) workerToReserveAmong(sub *subqueue, selects func(*Worker) bool) *Worker {
	group, req := sub.needsSet.group, sub.requirement
	maxInGroup := max(1, group.workersInService/2)
	if p.reservationCount[req.class] == maxReservations || group.reservedWorkers[req.class] >= maxInGroup {
		return nil
	}
	search := workerSearch{
		minExtent: req.minExtent(p.now),
		extentOf:  func(n *indexNode) *extent { return &n.unreserved },
		cost:      func(n *indexNode) int64 { return n.busyUntil[req.class] },
		accept:    func(w *Worker) bool { return w.serves(req, p.now) && selects(w) },
	}
	return group.openIndex().cheapest(&search)
}

// reserve reserves a worker for a candidate that cannot start.
//
// The candidate also counts for the limits of its queue, key and job as if it had started. Other
// tasks could otherwise use up a limit, and the blocked candidate would lose its worker in the next
// round. And its key comes last in the turns of keys meanwhile, so that no other task of the key
// uses up the turn before the worker is empty.
func (p *Placement) reserve(task *Task, worker *Worker) {
	sub, k := task.bucket.subqueue, task.bucket.key
	p.reservations = append(p.reservations, reservation{worker: worker, sub: sub, key: k})
	p.reservationCount[sub.requirement.class]++
	sub.hasReserved = true
	worker.reservedFor = sub.requirement
	worker.resourceSum.Add(sub.requirement.Amounts)
	worker.updateMemberships()
	p.countReservation(sub, k, 1)
}

// endRound undoes all reservations.
func (p *Placement) endRound() {
	for _, r := range p.reservations {
		worker := r.worker
		worker.resourceSum.Remove(worker.reservedFor.Amounts)
		worker.reservedFor = nil
		r.sub.hasReserved = false
		p.updateWorker(worker)
		p.countReservation(r.sub, r.key, -1)
	}
	clear(p.reservations)
	p.reservations = p.reservations[:0]
	p.reservationCount = [numClasses]int{}
}

// countReservation adds delta to limiter.reserving of the queue and the job of a subqueue, and of a
// key, which can be nil.
func (p *Placement) countReservation(sub *subqueue, k *key, delta int) {
	count := func(l *limiter) {
		l.reserving += delta
		if !l.limits().isUnlimited() {
			p.updateLimiter(l)
		}
	}
	count(&sub.queue.limiter)
	if sub.job != nil {
		count(&sub.job.limiter)
	}
	if k != nil {
		p.changeKeyTurn(k, func() { count(&k.limiter) })
	}
}

// isWantedForRequirement reports whether a candidate with a requirement has reserved the worker, or
// could do so because the worker is large enough.
func (p *Placement) isWantedForRequirement(worker *Worker) bool {
	for _, sub := range p.requirementSubqueues {
		if !sub.queue.limiter.blocked && worker.serves(sub.requirement, p.now) && sub.needsSet.group.has(worker) {
			return true
		}
	}
	return worker.reservedFor != nil
}
