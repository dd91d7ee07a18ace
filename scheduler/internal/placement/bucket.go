package placement

import (
	"slices"

	"farm/scheduler/internal/heap"
)

// subqueue is the part of a queue whose tasks have the same needs, requirement, limit of a job and
// share.
type subqueue struct {
	queue       *Queue
	needs       *needsSet
	requirement *requirement // nil: none
	job         *job         // nil: no limit of a job applies
	share       shares       // for which its tasks take turns
	bucketCount int          // number of its buckets
	skipped     bool         // Next passes over it until EndSkips
	ready       heap.Heap[*bucket]
	turns       heap.Heap[byTurn[*bucket]]
	heapIndex   heap.Position // position in workerGroup.ready, or with a requirement in Placement.asking
	turnIndex   heap.Position // position in workerGroup.turns

	// Only with a requirement:
	server       *Worker       // a worker that serves it, and that ends last; nil if there is none
	servedUntil  int64         // last time at which the server outlives its duration
	endIndex     heap.Position // position in Placement.expiries
	reserves     bool          // it has reserved a worker in this round
	noCapacity   bool          // no worker had capacity when gains.count was noCapacityAt
	noCapacityAt int
}

// bucket is a group of candidates with the same subqueue and key.
type bucket struct {
	subqueue   *subqueue
	key        *key // nil: tasks without a key
	tasks      int  // live tasks with these needs, queue and key, including those that are no candidates
	candidates heap.Heap[candidate]
	heapIndex  heap.Position // position in subqueue.ready
	turnIndex  heap.Position // position in subqueue.turns
}

type subqueueKey struct {
	queue       *Queue
	needs       *needsSet
	requirement *requirement
	job         *job
	share       shares
}

func (sub *subqueue) key() subqueueKey {
	return subqueueKey{queue: sub.queue, needs: sub.needs, requirement: sub.requirement, job: sub.job, share: sub.share}
}

type bucketKey struct {
	subqueue *subqueue
	key      *key
}

// ---- order of the heaps ----

func (b *bucket) best() candidate          { return b.candidates[0] }
func (b *bucket) Before(o *bucket) bool    { return b.best().Before(o.best()) }
func (b *bucket) Position() *heap.Position { return &b.heapIndex }

func (sub *subqueue) best() candidate          { return sub.ready[0].best() }
func (sub *subqueue) Before(o *subqueue) bool  { return sub.best().Before(o.best()) }
func (sub *subqueue) Position() *heap.Position { return &sub.heapIndex }

func (g *workerGroup) best() candidate            { return g.ready[0].best() }
func (g *workerGroup) Before(o *workerGroup) bool { return g.best().Before(o.best()) }
func (g *workerGroup) Position() *heap.Position   { return &g.heapIndex }

// updateBucket updates the heaps after a change of a bucket's candidates or key.
func (p *Placement) updateBucket(b *bucket) {
	heap.Update(&b.subqueue.ready, b, len(b.candidates) > 0 && (b.key == nil || !b.key.limiter.blocked))
	b.updateTurn()
	p.updateSubqueue(b.subqueue)
}

func (p *Placement) updateSubqueue(sub *subqueue) {
	// Such a subqueue is in Placement.asking instead of its group's heap.
	if sub.requirement != nil {
		heap.Update(&p.asking, sub, len(sub.ready) > 0 && !sub.isHeld())
		return
	}
	g := sub.needs.group
	heap.Update(&g.ready, sub, len(sub.ready) > 0 && !sub.queue.limiter.blocked && !sub.isHeld())
	p.updateSubqueueTurn(sub)
	p.updateGroup(g)
}

func (p *Placement) updateGroup(g *workerGroup) {
	heap.Update(&p.readyGroups, g, len(g.ready) > 0 && !g.full)
	p.updateGroupTurn(g)
}

// ---- buckets of live tasks ----

// openBucket returns a bucket, and creates it if necessary.
func (p *Placement) openBucket(at subqueueKey, k *key) *bucket {
	sub, r := p.subqueues[at], at.requirement
	if sub == nil {
		sub = &subqueue{queue: at.queue, needs: at.needs, requirement: r, job: at.job, share: at.share}
		p.subqueues[at] = sub
		at.needs.subqueues = append(at.needs.subqueues, sub)
		at.queue.subqueues = append(at.queue.subqueues, sub)
		if at.job != nil {
			at.job.subqueues = append(at.job.subqueues, sub)
		}
		p.joinShares(sub)
		if r != nil {
			r.subqueues++
			p.findServer(sub)
		}
	}
	b := p.buckets[bucketKey{sub, k}]
	if b == nil {
		b = &bucket{subqueue: sub, key: k}
		p.buckets[bucketKey{sub, k}] = b
		sub.bucketCount++
		if k != nil {
			*k.listFor(sub) = append(*k.listFor(sub), b)
			p.countKeyed(r, 1)
		}
	}
	return b
}

// removeEmptyBucket removes a bucket without live tasks, and everything that is empty without it.
func (p *Placement) removeEmptyBucket(b *bucket) {
	switch {
	case b.tasks > 0, b == p.defaultBucket:
	case p.mayBeSpare(b):
		p.addSpareBucket(b)
	default:
		p.removeBucket(b)
	}
}

func (p *Placement) removeBucket(b *bucket) {
	sub := b.subqueue
	delete(p.buckets, bucketKey{sub, b.key})
	if k := b.key; k != nil {
		*k.listFor(sub) = without(*k.listFor(sub), b)
		p.countKeyed(sub.requirement, -1)
		p.removeIdleKey(k)
	}
	sub.bucketCount--
	if sub.bucketCount == 0 {
		delete(p.subqueues, sub.key())
		if sub.job != nil {
			p.leaveJob(sub)
		}
		p.leaveShares(sub)
		if r := sub.requirement; r != nil {
			heap.Remove(&p.expiries, byEnd{sub})
			r.subqueues--
			if r.subqueues == 0 {
				delete(p.requirements, r.key)
			}
		}
		sub.needs.subqueues = without(sub.needs.subqueues, sub)
		sub.queue.subqueues = without(sub.queue.subqueues, sub)
		p.removeEmptyNeedsSet(sub.needs)
		p.removeIdleQueue(sub.queue)
	}
}

// maxSpareBuckets is the number of tokens whose bucket of ordinary single tasks stays while it is
// empty. A client that submits one task after the other would otherwise allocate a bucket, a
// subqueue, a share and an owner for each task.
const maxSpareBuckets = 16

// mayBeSpare reports whether an empty bucket can stay for reuse. A node that has just loaded its
// state lacks that bucket, and must still make the same decisions. So the bucket stays only if it
// cannot influence a turn: no job or loop takes turns, and the bucket's share has no record of an
// earlier turn.
func (p *Placement) mayBeSpare(b *bucket) bool {
	ofOwner := b.subqueue.share.ofOwner
	ordinary := p.defaultBucket.subqueue.key()
	ordinary.share = shares{ofOwner: ofOwner, role: Single}
	return p.ofJobsAndLoops == 0 && b.key == nil && b.subqueue.key() == ordinary && ofOwner.Served == 0
}

func (p *Placement) addSpareBucket(b *bucket) {
	p.spareBuckets = append(without(p.spareBuckets, b), b)
	p.limitSpareBuckets(maxSpareBuckets)
}

// limitSpareBuckets gives up the oldest spare buckets. Those that have tasks again become ordinary
// ones.
func (p *Placement) limitSpareBuckets(limit int) {
	for len(p.spareBuckets) > limit {
		if b := p.spareBuckets[0]; b.tasks == 0 {
			p.removeBucket(b)
		}
		p.spareBuckets = slices.Delete(p.spareBuckets, 0, 1)
	}
}

func without[T comparable](list []T, x T) []T {
	return slices.DeleteFunc(list, func(o T) bool { return o == x })
}
