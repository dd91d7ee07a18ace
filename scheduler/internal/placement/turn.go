package placement

import "farm/scheduler/internal/heap"

// The keys of a queue take turns. If the best candidate has a key, Next does not simply return it.
// It returns a task of the key that has the fewest running attempts. Among equals, the key that has
// waited longest is next. A key with many waiting tasks therefore does not delay the others, and
// tasks without keys start as if there were no keys.
//
// These turns have a tree of heaps of their own, beside the tree that orders the candidates (see
// bucket.go). It contains only buckets with keys:
//
//	Placement.keyTurns        worker groups
//	  workerGroup.keyTurns    subqueues
//	    subqueue.keyTurns     buckets with keys
//
// A candidate with a requirement, such as memory or GPUs, can reserve a worker. Its key then comes
// last for the rest of the round of assignments, which ends when Next returns nil (see reserve.go).
// But a key can have hundreds of buckets with requirements, so a change of the key must be cheap
// for each. Subqueues with a requirement are therefore not in workerGroup.keyTurns, and their own
// heaps ignore reservations. Placement.bucketInTurn searches these subqueues instead.

// byTurn is an item in a heap that is ordered by the turns of keys.
type byTurn[T ranked[T]] struct{ item T }

// ranked is an item of two heaps: one ordered by candidates, the other by turns.
type ranked[T any] interface {
	heap.Item[T]
	turnBefore(T) bool            // reports whether its key is next before the key of the other item
	turnPosition() *heap.Position // returns the position in the heap by turns
}

func (b byTurn[T]) Before(o byTurn[T]) bool  { return b.item.turnBefore(o.item) }
func (b byTurn[T]) Position() *heap.Position { return b.item.turnPosition() }

// turnRule says whether a reservation counts in a comparison of turns.
type turnRule bool

const (
	reservingKeysLast  turnRule = true // a key whose candidate has reserved a worker comes last
	ignoreReservations turnRule = false
)

func (b *bucket) turnBefore(other *bucket) bool {
	if b.subqueue.requirement != nil {
		return b.hasTurnBefore(other, ignoreReservations)
	}
	return b.hasTurnBefore(other, reservingKeysLast)
}

// hasTurnBefore reports whether the key of the bucket has its turn before the key of another one.
func (b *bucket) hasTurnBefore(other *bucket, rule turnRule) bool {
	task, otherTask := b.best().Task, other.best().Task
	if task.priority != otherTask.priority {
		return task.priority > otherTask.priority
	}
	reserves, otherReserves := b.key.limiter.reserving > 0, other.key.limiter.reserving > 0
	if rule == reservingKeysLast && reserves != otherReserves {
		return otherReserves
	}
	if b.key.limiter.running != other.key.limiter.running {
		return b.key.limiter.running < other.key.limiter.running
	}
	// A key has waited since the end of its last attempt, or since its candidate's submission if
	// that is later.
	waitsSince := max(b.key.lastTurn, task.place.Order)
	otherWaitsSince := max(other.key.lastTurn, otherTask.place.Order)
	if waitsSince != otherWaitsSince {
		return waitsSince < otherWaitsSince
	}
	return task.place.Before(otherTask.place)
}

func (b *bucket) turnPosition() *heap.Position { return &b.turnIndex }

func (sub *subqueue) bucketInTurn() *bucket { return sub.keyTurns[0].item }
func (sub *subqueue) turnBefore(other *subqueue) bool {
	return sub.bucketInTurn().turnBefore(other.bucketInTurn())
}
func (sub *subqueue) turnPosition() *heap.Position { return &sub.turnIndex }

func (g *workerGroup) bucketInTurn() *bucket { return g.keyTurns[0].item.bucketInTurn() }
func (g *workerGroup) turnBefore(other *workerGroup) bool {
	return g.bucketInTurn().turnBefore(other.bucketInTurn())
}
func (g *workerGroup) turnPosition() *heap.Position { return &g.turnIndex }

// changeRunning calls a function that changes the number of running attempts of a key, and restores
// the heaps that compare this number.
func (p *Placement) changeRunning(k *key, change func()) {
	p.changeKeyTurn(k, change)
	// Each of these buckets is the only changed item of its heap, so it can move afterwards.
	for _, b := range k.requirementBuckets {
		b.updateTurn()
	}
}

// changeKeyTurn calls a function that changes the turn of a key. The key's buckets without a
// requirement leave the tree meanwhile, because several subqueues of one heap can depend on the
// key, and a heap can repair only one item at a time.
func (p *Placement) changeKeyTurn(k *key, change func()) {
	k.isChangingTurn = true // updateTurn removes the buckets
	for _, b := range k.buckets {
		b.updateTurn()
		p.updateSubqueueTurn(b.subqueue)
	}
	change()
	k.isChangingTurn = false // updateTurn puts them back
	for _, b := range k.buckets {
		b.updateTurn()
		p.updateSubqueueTurn(b.subqueue)
	}
}

// updateTurn puts a bucket at its place in subqueue.keyTurns, or removes it from that heap.
func (b *bucket) updateTurn() {
	if b.key == nil {
		return
	}
	isTakenOut := b.key.isChangingTurn && b.subqueue.requirement == nil
	heap.Update(&b.subqueue.keyTurns, byTurn[*bucket]{b}, b.isReady() && !isTakenOut)
}

func (p *Placement) updateSubqueueTurn(sub *subqueue) {
	group := sub.needsSet.group
	heap.Update(&group.keyTurns, byTurn[*subqueue]{sub}, len(sub.keyTurns) > 0 && !sub.queue.limiter.blocked && !sub.isSuspended())
	p.updateGroupTurn(group)
}

func (p *Placement) updateGroupTurn(group *workerGroup) {
	heap.Update(&p.keyTurns, byTurn[*workerGroup]{group}, len(group.keyTurns) > 0 && !group.full)
}
