package placement

import "farm/scheduler/internal/heap"

// Keys of a queue take turns. If the best candidate has a key, Next does not simply
// return it. It returns a task of the key that has the fewest running attempts. Among equals, the
// key that has waited longest is next. A key with many waiting tasks therefore does not delay
// the others, and tasks without keys start as if there were no keys.
//
// These turns have heaps of their own beside those that order the candidates. They contain only
// buckets with keys:
//
//	Placement.turns        worker groups
//	  workerGroup.turns    subqueues
//	    subqueue.turns     buckets with keys
//
// A key can have hundreds of buckets with requirements, so a change of the key must be cheap for
// each. Subqueues with a requirement are therefore in no heap by turns, and their own heaps ignore
// reservations. See nextTurn.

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

func (b *bucket) turnBefore(o *bucket) bool { return b.before(o, b.subqueue.requirement == nil) }

// before compares the turns of two buckets. If reservations is true, a key whose candidate has
// reserved a worker comes last.
func (b *bucket) before(o *bucket, reservations bool) bool {
	mine, other := b.best().Task, o.best().Task
	if mine.priority != other.priority {
		return mine.priority > other.priority
	}
	if keeps := o.key.limiter.kept > 0; reservations && keeps != (b.key.limiter.kept > 0) {
		return keeps
	}
	if b.key.limiter.running != o.key.limiter.running {
		return b.key.limiter.running < o.key.limiter.running
	}
	// A key has waited since the end of its last attempt, or since its candidate's submission if
	// that is later.
	if x, y := max(b.key.served, mine.place.Order), max(o.key.served, other.place.Order); x != y {
		return x < y
	}
	return mine.place.Before(other.place)
}

func (b *bucket) turnPosition() *heap.Position { return &b.turnIndex }

func (sub *subqueue) next() *bucket                { return sub.turns[0].item }
func (sub *subqueue) turnBefore(o *subqueue) bool  { return sub.next().turnBefore(o.next()) }
func (sub *subqueue) turnPosition() *heap.Position { return &sub.turnIndex }

func (g *workerGroup) next() *bucket                  { return g.turns[0].item.next() }
func (g *workerGroup) turnBefore(o *workerGroup) bool { return g.next().turnBefore(o.next()) }
func (g *workerGroup) turnPosition() *heap.Position   { return &g.turnIndex }

// changeRunning changes the number of running attempts of a key. The heaps by turns compare
// this number, so the buckets of the key leave them during the change.
func (p *Placement) changeRunning(k *key, change func()) {
	p.changeTurn(k, change)
	for _, b := range k.asking { // each is the only changed item of its heap
		b.updateTurn()
	}
}

// changeTurn is changeRunning without the buckets that have a requirement.
func (p *Placement) changeTurn(k *key, change func()) {
	k.counting = true
	for _, b := range k.buckets {
		b.updateTurn()
		p.updateSubqueueTurn(b.subqueue)
	}
	change()
	k.counting = false
	for _, b := range k.buckets {
		b.updateTurn()
		p.updateSubqueueTurn(b.subqueue)
	}
}

// updateTurn puts a bucket into the heap by turns of its subqueue, or removes it.
func (b *bucket) updateTurn() {
	if b.key != nil {
		isOpen := len(b.candidates) > 0 && !b.key.limiter.blocked
		heap.Update(&b.subqueue.turns, byTurn[*bucket]{b}, isOpen && (!b.key.counting || b.subqueue.requirement != nil))
	}
}

func (p *Placement) updateSubqueueTurn(sub *subqueue) {
	g := sub.needs.group
	heap.Update(&g.turns, byTurn[*subqueue]{sub}, len(sub.turns) > 0 && !sub.queue.limiter.blocked && !sub.isHeld())
	p.updateGroupTurn(g)
}

func (p *Placement) updateGroupTurn(g *workerGroup) {
	heap.Update(&p.turns, byTurn[*workerGroup]{g}, len(g.turns) > 0 && !g.full)
}
