package scheduler

import (
	"slices"
	"strings"
)

// The scheduler must find the best task that can start, however many others wait for a label or
// a limit. It therefore groups the waiting tasks. A candidate is a private task, or a namespace
// with its first task. Candidates with the same needs, queue and key share a bucket, and all of
// them can start or none. The buckets are in a tree of heaps:
//
//	placement.readyGroups        worker groups that have room for the needs of waiting tasks
//	  workerGroup.ready      subqueues whose queue is below its limits
//	    subqueue.ready       buckets whose key is below its limits
//	      bucket.candidates  candidates
//
// Each heap is ordered by its best candidate, so the best one that can start is at the top. A
// part of the tree that cannot start leaves its heap, and costs the others nothing.
//
// The tree is not stored. Load rebuilds it from the tasks, namespaces, workers and queues.

// MaxNeedsSets is the number of different sets of needs that live tasks can have.
const MaxNeedsSets = 1_000

// needsSet is a set of needs that live tasks have.
type needsSet struct {
	needs     []string
	subqueues []*subqueue // one for each queue with such tasks
	group     *workerGroup
	served    bool // a worker of the group takes work, see stranded.go
}

// workerGroup is a set of workers that satisfy the same sets of needs.
type workerGroup struct {
	workers   []*Worker // by ID
	needsSets int
	ready     heap[*subqueue]
	turns     heap[byTurn[*subqueue]]
	full      bool // no worker had room at the last attempt to assign a task, and none has gained room since
	heapIndex int  // position in placement.readyGroups, -1 if it is not there
	turnIndex int  // position in placement.turns, -1 if it is not there
}

// subqueue is the part of a queue whose tasks have the same needs.
type subqueue struct {
	queue       *queue
	needs       *needsSet
	bucketCount int // number of its buckets
	ready       heap[*bucket]
	turns       heap[byTurn[*bucket]]
	heapIndex   int // position in workerGroup.ready, -1 if it is not there

	turnIndex int // position in workerGroup.turns, -1 if it is not there
}

// bucket is a group of candidates with the same needs, queue and key.
type bucket struct {
	subqueue   *subqueue
	key        *key // nil: tasks without a key
	tasks      int  // live tasks with these needs, queue and key, including those that are no candidates
	candidates heap[candidate]
	heapIndex  int // position in subqueue.ready, -1 if it is not there

	turnIndex int // position in subqueue.turns, -1 if it is not there
}

type subqueueKey struct {
	queue *queue
	needs *needsSet
}

type bucketKey struct {
	subqueue *subqueue
	key      *key
}

// ---- order of the heaps ----

func (b *bucket) best() candidate       { return b.candidates.min() }
func (b *bucket) before(o *bucket) bool { return b.best().before(o.best()) }
func (b *bucket) setPosition(i int)     { b.heapIndex = i }
func (b *bucket) position() int         { return b.heapIndex }

func (sub *subqueue) best() candidate         { return sub.ready.min().best() }
func (sub *subqueue) before(o *subqueue) bool { return sub.best().before(o.best()) }
func (sub *subqueue) setPosition(i int)       { sub.heapIndex = i }
func (sub *subqueue) position() int           { return sub.heapIndex }

func (g *workerGroup) best() candidate            { return g.ready.min().best() }
func (g *workerGroup) before(o *workerGroup) bool { return g.best().before(o.best()) }
func (g *workerGroup) setPosition(i int)          { g.heapIndex = i }
func (g *workerGroup) position() int              { return g.heapIndex }

// updateBucket updates the heaps after a change of a bucket's candidates or key.
func (p *placement) updateBucket(b *bucket) {
	b.subqueue.ready.update(b, b.candidates.len() > 0 && (b.key == nil || !b.key.limiter.blocked))
	b.updateTurn()
	p.updateSubqueue(b.subqueue)
}

func (p *placement) updateSubqueue(sub *subqueue) {
	g := sub.needs.group
	g.ready.update(sub, sub.ready.len() > 0 && !sub.queue.limiter.blocked)
	p.updateSubqueueTurn(sub)
	p.updateGroup(g)
}

func (p *placement) updateGroup(g *workerGroup) {
	p.readyGroups.update(g, g.ready.len() > 0 && !g.full)
	p.updateGroupTurn(g)
}

// ---- candidates ----

// enqueueCandidate puts a candidate into its bucket.
func (p *placement) enqueueCandidate(c candidate) {
	b := c.head().bucket
	if c.namespace != nil {
		c.namespace.bucket = b
	}
	p.countWaiting(b, 1)
	b.candidates.push(c)
	if c.position() == 0 { // otherwise the best candidate of the bucket is the same
		p.updateBucket(b)
	}
}

// dequeueCandidate removes a candidate from its bucket. It does nothing if the candidate is in
// none.
func (p *placement) dequeueCandidate(c candidate) {
	i := c.position()
	if i < 0 {
		return
	}
	b := c.bucket()
	b.candidates.remove(c)
	if i == 0 {
		p.updateBucket(b)
	}
	p.countWaiting(b, -1)
}

// countWaiting adds by to the number of candidates that wait for the limiters of a bucket.
func (p *placement) countWaiting(b *bucket, by int) {
	p.countWaitingFor(&b.subqueue.queue.limiter, by)
	if b.key != nil {
		p.countWaitingFor(&b.key.limiter, by)
	}
}

// countStart counts an attempt that was assigned for the limits of its queue and key.
func (p *placement) countStart(t *TaskRecord) {
	p.startAttempt(&t.bucket.subqueue.queue.limiter)
	if k := t.bucket.key; k != nil {
		p.changeRunning(k, func() { p.startAttempt(&k.limiter) })
	}
}

// loadAttempt counts a running task while the state is loaded. loadLimiters then applies the limits.
func (p *placement) loadAttempt(t *TaskRecord) {
	t.bucket.subqueue.queue.limiter.running++
	if k := t.bucket.key; k != nil {
		p.changeRunning(k, func() { k.limiter.running++ })
	}
}

// countEnd counts the end of an attempt. served is the new value of key.served, or 0 if that does
// not change.
func (p *placement) countEnd(t *TaskRecord, served uint64) {
	p.endAttempt(&t.bucket.subqueue.queue.limiter)
	k := t.bucket.key
	if k == nil {
		return
	}
	p.changeRunning(k, func() {
		p.endAttempt(&k.limiter)
		if served > 0 {
			k.served = served
			p.touchLimiter(&k.limiter)
		}
	})
}

// unlimited reports whether no limit applies to the bucket. Only then can a worker get tasks of
// a namespace in advance.
func (b *bucket) unlimited() bool {
	q := b.subqueue.queue
	return !q.paused && q.limits.none() && (b.key == nil || q.keyLimits.none())
}

// bucket returns the bucket in which a candidate waits.
func (c candidate) bucket() *bucket {
	if c.namespace != nil {
		return c.namespace.bucket
	}
	return c.task.bucket
}

// ---- live tasks ----

// joinBucket counts a live task in the bucket to which it belongs. A task that needs no worker
// belongs to none.
func (p *placement) joinBucket(t *TaskRecord) {
	if t.Kind != Run {
		return
	}
	t.bucket = p.bucketFor(t)
	t.bucket.tasks++
	t.bucket.subqueue.queue.tasks++
	if k := t.bucket.key; k != nil {
		k.tasks++
		p.idle.remove(k)
	}
}

// leaveBucket removes a task from the count of its bucket. The task must not be a candidate.
func (p *placement) leaveBucket(t *TaskRecord) {
	b := t.bucket
	if b == nil {
		return
	}
	b.tasks--
	b.subqueue.queue.tasks--
	if b.key != nil {
		b.key.tasks--
	}
	p.removeEmptyBucket(b)
}

func (p *placement) bucketFor(t *TaskRecord) *bucket {
	o := t.Options
	if o == nil {
		return p.defaultBucket
	}
	q := p.defaultBucket.subqueue.queue
	if o.Queue != "" {
		q = p.openQueue(o.Queue)
	}
	var k *key
	if o.Key != "" {
		k = p.openKey(q, o.Key)
	}
	return p.openBucket(q, p.openNeedsSet(o.Needs), k)
}

// openBucket returns a bucket, and creates it if necessary.
func (p *placement) openBucket(q *queue, set *needsSet, k *key) *bucket {
	sub := p.subqueues[subqueueKey{q, set}]
	if sub == nil {
		sub = &subqueue{queue: q, needs: set, heapIndex: -1, turnIndex: -1}
		p.subqueues[subqueueKey{q, set}] = sub
		set.subqueues = append(set.subqueues, sub)
		q.subqueues = append(q.subqueues, sub)
	}
	b := p.buckets[bucketKey{sub, k}]
	if b == nil {
		b = &bucket{subqueue: sub, key: k, heapIndex: -1, turnIndex: -1}
		p.buckets[bucketKey{sub, k}] = b
		sub.bucketCount++
		if k != nil {
			k.buckets = append(k.buckets, b)
		}
	}
	return b
}

// removeEmptyBucket removes a bucket without live tasks, and everything that is empty without it.
func (p *placement) removeEmptyBucket(b *bucket) {
	sub := b.subqueue
	if b.tasks > 0 || b == p.defaultBucket {
		return
	}
	delete(p.buckets, bucketKey{sub, b.key})
	if k := b.key; k != nil {
		k.buckets = without(k.buckets, b)
		p.removeIdleKey(k)
	}
	if sub.bucketCount--; sub.bucketCount == 0 {
		delete(p.subqueues, subqueueKey{sub.queue, sub.needs})
		sub.needs.subqueues = without(sub.needs.subqueues, sub)
		sub.queue.subqueues = without(sub.queue.subqueues, sub)
		p.removeEmptyNeedsSet(sub.needs)
		p.removeIdleQueue(sub.queue)
	}
}

func without[T comparable](list []T, x T) []T {
	return slices.DeleteFunc(list, func(o T) bool { return o == x })
}

// ---- worker groups ----

func needsKey(needs []string) string { return strings.Join(needs, "\x00") }

func (p *placement) openNeedsSet(needs []string) *needsSet {
	key := needsKey(needs)
	set := p.needsSets[key]
	if set == nil {
		set = &needsSet{needs: needs}
		p.needsSets[key] = set
		p.needsList = append(p.needsList, set)
		p.joinGroup(set)
		set.served = set.group.takesWork()
	}
	return set
}

func (p *placement) removeEmptyNeedsSet(set *needsSet) {
	if len(set.subqueues) > 0 {
		return
	}
	delete(p.needsSets, needsKey(set.needs))
	p.needsList = without(p.needsList, set)
	g := set.group
	if g.needsSets--; g.needsSets == 0 {
		p.groups = without(p.groups, g)
		for _, w := range g.workers {
			w.groups = without(w.groups, g)
		}
	}
}

// joinGroup finds or creates the worker group for a set of needs.
func (p *placement) joinGroup(set *needsSet) {
	var fit []*Worker
	for _, w := range p.workers {
		if w.fits(set.needs) {
			fit = append(fit, w)
		}
	}
	for _, g := range p.groups {
		if slices.Equal(g.workers, fit) {
			g.needsSets++
			set.group = g
			return
		}
	}
	set.group = &workerGroup{workers: fit, needsSets: 1, heapIndex: -1, turnIndex: -1}
	p.groups = append(p.groups, set.group)
	for _, w := range fit {
		w.groups = append(w.groups, set.group)
	}
}

// rebuildGroups creates the worker groups again after workers have changed.
func (p *placement) rebuildGroups() {
	for _, w := range p.workers {
		w.groups = nil
	}
	p.groups, p.readyGroups, p.turns = nil, heap[*workerGroup]{}, heap[byTurn[*workerGroup]]{}
	for _, set := range p.needsList {
		p.joinGroup(set)
		for _, sub := range set.subqueues {
			sub.heapIndex, sub.turnIndex = -1, -1
			p.updateSubqueue(sub)
		}
	}
}

// updateGroups returns the groups of a worker to their heap if the worker has room now.
func (p *placement) updateGroups(w *Worker) {
	for _, g := range w.groups {
		if g.full && w.hasRoom() {
			g.full = false
			p.updateGroup(g)
		}
	}
}

// has reports whether a worker belongs to the group.
func (g *workerGroup) has(w *Worker) bool { return slices.Contains(w.groups, g) }
