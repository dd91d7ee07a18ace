package placement

import (
	"slices"

	"farm/scheduler/internal/heap"
)

// Live tasks are grouped by what they can wait for. A subqueue has the tasks that differ only in
// their keys, and a bucket has the tasks of a subqueue with one key. So all candidates of a bucket
// can start, or none.
//
// The candidates form a tree of heaps, in which a part is present only while nothing blocks it:
//
//	Placement.readyGroups    worker groups that may have capacity
//	  workerGroup.ready      subqueues whose queue and job are below their limits
//	    subqueue.ready       buckets whose key is below its limits
//	      bucket.candidates  candidates
//
// Each heap is ordered by its best candidate. After a change, updateBucket, updateSubqueue and
// updateGroup restore the tree from the bottom up. They also update a second tree, which orders the
// keys by their turns (see turn.go).

// subqueue is the part of a queue whose tasks have the same needs, requirement, limit of a job and
// shares.
type subqueue struct {
	queue       *Queue
	needsSet    *needsSet
	requirement *requirement // nil: none
	job         *job         // nil: no limit of a job applies
	shares      shares       // the owner and the side for which its tasks take turns
	bucketCount int          // number of its buckets
	skipped     bool         // Next passes over it until EndSkips
	ready       heap.Heap[*bucket]
	keyTurns    heap.Heap[byTurn[*bucket]]
	heapIndex   heap.Position // in workerGroup.ready, or in Placement.requirementSubqueues
	turnIndex   heap.Position // in workerGroup.keyTurns

	// The other fields are only for a subqueue with a requirement.

	server      *Worker       // the last to end of the workers that could run its tasks; can be nil
	servedUntil int64         // last time at which the server outlives the duration of the tasks
	expiryIndex heap.Position // in Placement.serverExpiries
	hasReserved bool          // it has reserved a worker in this round
	// noCapacity caches that no worker had capacity when gainLog.count was noCapacityAt.
	noCapacity   bool
	noCapacityAt int
}

// bucket is a group of candidates with the same subqueue and key.
type bucket struct {
	subqueue   *subqueue
	key        *key // nil: tasks without a key
	tasks      int  // live tasks, including those that are no candidates
	candidates heap.Heap[candidate]
	heapIndex  heap.Position // position in subqueue.ready
	turnIndex  heap.Position // position in subqueue.keyTurns
}

// subqueueKey identifies a subqueue in Placement.subqueues.
type subqueueKey struct {
	queue       *Queue
	needsSet    *needsSet
	requirement *requirement
	job         *job
	shares      shares
}

func (sub *subqueue) key() subqueueKey {
	return subqueueKey{queue: sub.queue, needsSet: sub.needsSet, requirement: sub.requirement, job: sub.job, shares: sub.shares}
}

// bucketKey identifies a bucket in Placement.buckets.
type bucketKey struct {
	subqueue *subqueue
	key      *key
}

// ---- order of the heaps ----

func (b *bucket) best() candidate           { return b.candidates[0] }
func (b *bucket) Before(other *bucket) bool { return b.best().Before(other.best()) }
func (b *bucket) Position() *heap.Position  { return &b.heapIndex }

func (sub *subqueue) best() candidate             { return sub.ready[0].best() }
func (sub *subqueue) Before(other *subqueue) bool { return sub.best().Before(other.best()) }
func (sub *subqueue) Position() *heap.Position    { return &sub.heapIndex }

func (g *workerGroup) best() candidate                { return g.ready[0].best() }
func (g *workerGroup) Before(other *workerGroup) bool { return g.best().Before(other.best()) }
func (g *workerGroup) Position() *heap.Position       { return &g.heapIndex }

// updateBucket updates the heaps after a change of a bucket's candidates or key.
func (p *Placement) updateBucket(b *bucket) {
	heap.Update(&b.subqueue.ready, b, b.isReady())
	b.updateTurn()
	p.updateSubqueue(b.subqueue)
}

func (p *Placement) updateSubqueue(sub *subqueue) {
	// A group can have capacity for one requirement and not for another, so a subqueue with a
	// requirement is not in the heap of its group.
	if sub.requirement != nil {
		heap.Update(&p.requirementSubqueues, sub, len(sub.ready) > 0 && !sub.isSuspended())
		return
	}
	group := sub.needsSet.group
	heap.Update(&group.ready, sub, len(sub.ready) > 0 && !sub.queue.limiter.blocked && !sub.isSuspended())
	p.updateSubqueueTurn(sub)
	p.updateGroup(group)
}

func (p *Placement) updateGroup(group *workerGroup) {
	heap.Update(&p.readyGroups, group, len(group.ready) > 0 && !group.full)
	p.updateGroupTurn(group)
}

// isReady reports whether the bucket has a candidate that its key does not block.
func (b *bucket) isReady() bool {
	return len(b.candidates) > 0 && (b.key == nil || !b.key.limiter.blocked)
}

// waitsOnlyForWorker reports whether the subqueue has a candidate that no limit blocks. A subqueue
// with a requirement stays in its heap while its queue is blocked, so the heap alone does not tell.
func (sub *subqueue) waitsOnlyForWorker() bool {
	return sub.heapIndex.InHeap() && !sub.queue.limiter.blocked
}

// hasSubqueue reports whether any subqueue matches.
func (p *Placement) hasSubqueue(matches func(*subqueue) bool) bool {
	for _, set := range p.orderedSets {
		if slices.ContainsFunc(set.subqueues, matches) {
			return true
		}
	}
	return false
}

// ---- buckets of live tasks ----

// openBucket returns a bucket, and creates it and its subqueue if necessary. k is nil for the tasks
// without a key.
func (p *Placement) openBucket(subKey subqueueKey, k *key) *bucket {
	sub := p.subqueues[subKey]
	if sub == nil {
		sub = p.addSubqueue(subKey)
	}
	b := p.buckets[bucketKey{sub, k}]
	if b == nil {
		b = &bucket{subqueue: sub, key: k}
		p.buckets[bucketKey{sub, k}] = b
		sub.bucketCount++
		if k != nil {
			list := k.bucketListFor(sub)
			*list = append(*list, b)
			p.countKeyedBuckets(sub.requirement, 1)
		}
	}
	return b
}

// addSubqueue creates a subqueue, and registers it with everything that its key names.
func (p *Placement) addSubqueue(subKey subqueueKey) *subqueue {
	sub := &subqueue{
		queue:       subKey.queue,
		needsSet:    subKey.needsSet,
		requirement: subKey.requirement,
		job:         subKey.job,
		shares:      subKey.shares,
	}
	p.subqueues[subKey] = sub
	sub.needsSet.subqueues = append(sub.needsSet.subqueues, sub)
	sub.queue.subqueues = append(sub.queue.subqueues, sub)
	if sub.job != nil {
		sub.job.subqueues = append(sub.job.subqueues, sub)
	}
	p.joinShares(sub)
	if sub.requirement != nil {
		sub.requirement.subqueueCount++
		p.findServer(sub)
	}
	return sub
}

// removeEmptyBucket removes a bucket if it has no live tasks, or keeps it as a spare one.
func (p *Placement) removeEmptyBucket(b *bucket) {
	if b.tasks > 0 || b == p.defaultBucket {
		return
	}
	if p.mayBeSpare(b) {
		p.addSpareBucket(b)
	} else {
		p.removeBucket(b)
	}
}

// removeBucket removes a bucket, and everything that is empty without it.
func (p *Placement) removeBucket(b *bucket) {
	sub := b.subqueue
	delete(p.buckets, bucketKey{sub, b.key})
	if k := b.key; k != nil {
		list := k.bucketListFor(sub)
		*list = without(*list, b)
		p.countKeyedBuckets(sub.requirement, -1)
		p.removeIdleKey(k)
	}
	sub.bucketCount--
	if sub.bucketCount == 0 {
		p.removeSubqueue(sub)
	}
}

// removeSubqueue is the opposite of addSubqueue.
func (p *Placement) removeSubqueue(sub *subqueue) {
	delete(p.subqueues, sub.key())
	if sub.job != nil {
		p.leaveJob(sub)
	}
	p.leaveShares(sub)
	if req := sub.requirement; req != nil {
		heap.Remove(&p.serverExpiries, byEnd{sub})
		req.subqueueCount--
		if req.subqueueCount == 0 {
			delete(p.requirements, req.key)
		}
	}
	sub.needsSet.subqueues = without(sub.needsSet.subqueues, sub)
	sub.queue.subqueues = without(sub.queue.subqueues, sub)
	p.removeEmptyNeedsSet(sub.needsSet)
	p.removeIdleQueue(sub.queue)
}

// maxSpareBuckets is the number of empty buckets that stay for reuse. Each is the bucket of one
// token's single tasks that demand nothing special. A client that submits one task after the other
// would otherwise allocate a bucket, a subqueue, a share and an owner for each task.
const maxSpareBuckets = 16

// mayBeSpare reports whether an empty bucket can stay for reuse. A node that has just loaded its
// state lacks that bucket, and must still make the same decisions. So the bucket stays only if it
// cannot influence a turn: no job or loop takes turns, and the bucket's share has no record of an
// earlier turn.
func (p *Placement) mayBeSpare(b *bucket) bool {
	ownerShare := b.subqueue.shares.ofOwner
	plainSingles := p.defaultBucket.subqueue.key()
	plainSingles.shares = shares{ofOwner: ownerShare, role: Single}
	return p.jobAndLoopSubqueues == 0 && b.key == nil && b.subqueue.key() == plainSingles && ownerShare.Served == 0
}

func (p *Placement) addSpareBucket(b *bucket) {
	p.spareBuckets = append(without(p.spareBuckets, b), b)
	p.limitSpareBuckets(maxSpareBuckets)
}

// limitSpareBuckets shortens the list of spare buckets to a limit, the oldest first. A bucket that
// has tasks again only leaves the list.
func (p *Placement) limitSpareBuckets(limit int) {
	for len(p.spareBuckets) > limit {
		if b := p.spareBuckets[0]; b.tasks == 0 {
			p.removeBucket(b)
		}
		p.spareBuckets = slices.Delete(p.spareBuckets, 0, 1)
	}
}

// without removes an item from a list, in place.
func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(list, func(other T) bool { return other == item })
}
