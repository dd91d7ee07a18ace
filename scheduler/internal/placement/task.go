package placement

import "farm/scheduler/internal/heap"

// A task joins the Placement while it is live, and then belongs to a bucket: the tasks with an
// equal Demand (see bucket.go). While the task waits only for a worker or a limit, it is also a
// candidate in the heap of that bucket.

// Task is the part of a task that a Placement keeps. The caller embeds it, so it needs no
// allocation. The zero value has not joined, like a task that needs no worker.
type Task struct {
	Owner any // for the caller, which gets the Task back from Next

	bucket    *bucket // nil unless it has joined
	place     Place   // as given to Enqueue, like priority
	priority  int32
	heapIndex heap.Position // in bucket.candidates
}

// Place is the position of a candidate among those with its priority. Lower numbers come first.
type Place struct {
	Order uint64 // of the submission, which the parts of a divided task share
	Part  *Part  // nil comes before all parts; a pointer, because most tasks have none
}

// Part orders the candidates that have the same Place.Order, which are the parts of a divided task.
type Part struct {
	Position uint64
	Serial   uint64 // breaks ties, so that the order never depends on the shape of a heap
}

// Before reports whether a candidate at this place starts before one at the other place.
func (p Place) Before(other Place) bool {
	switch {
	case p.Order != other.Order:
		return p.Order < other.Order
	case p.Part == nil || other.Part == nil:
		return other.Part != nil // a place without a part is first
	case p.Part.Position != other.Part.Position:
		return p.Part.Position < other.Part.Position
	}
	return p.Part.Serial < other.Part.Serial
}

// Demand describes where a task can run and which limits apply to it.
type Demand struct {
	Needs       []string // labels and handlers that its worker must have, sorted
	Queue       string   // empty means DefaultQueue
	Key         string   // empty: the limits of keys do not apply
	JobLimit    JobLimit
	Turns       Turns       // owner and side for which it takes turns with other work
	Requirement Requirement // resources and time that it asks of its worker
	Avoid       []Avoid     // workers that get it only if no other one is left
	Pool        Pool        // slots that it uses
}

// Join counts a live task in its queue and key, and creates these if necessary.
func (p *Placement) Join(task *Task, demand Demand) {
	b := p.bucketFor(demand)
	task.bucket = b
	b.tasks++
	b.subqueue.queue.tasks++
	if k := b.key; k != nil {
		k.tasks++
		heap.Remove(&p.idleKeys, k)
	}
}

// bucketFor returns the bucket of the tasks with a demand, and creates all of it that is missing.
func (p *Placement) bucketFor(demand Demand) *bucket {
	subKey := subqueueKey{
		requirement: p.openRequirement(&demand.Requirement),
		job:         p.openJob(demand.JobLimit),
		shares:      p.openShares(demand.Turns),
	}
	// The most common case needs no lookup.
	takesAnySlot := len(demand.Needs) == 0 && len(demand.Avoid) == 0 && demand.Pool.IsOrdinary()
	if takesAnySlot && demand.Queue == "" && demand.Key == "" && subKey == (subqueueKey{}) {
		return p.defaultBucket
	}
	subKey.queue = p.defaultBucket.subqueue.queue
	if demand.Queue != "" {
		subKey.queue = p.openQueue(demand.Queue)
	}
	var k *key
	if demand.Key != "" {
		k = p.openKey(subKey.queue, demand.Key)
	}
	subKey.needsSet = p.openNeedsSet(demand.Needs, newAvoidance(demand.Avoid, subKey.requirement), demand.Pool)
	return p.openBucket(subKey, k)
}

// Leave is the opposite of Join. The task must be neither a candidate nor booked. Leave does
// nothing if the task has not joined.
func (p *Placement) Leave(task *Task) {
	b := task.bucket
	if b == nil {
		return
	}
	task.bucket = nil
	b.tasks--
	b.subqueue.queue.tasks--
	if b.key != nil {
		b.key.tasks--
	}
	p.removeEmptyBucket(b)
}

// move puts a task into another bucket, where a candidate stays a candidate. The task still counts
// as a live task of the queue and the key with which it has joined.
func (p *Placement) move(task *Task, to *bucket) {
	from := task.bucket
	wasCandidate := task.IsCandidate()
	p.Dequeue(task)
	task.bucket = to
	to.tasks++
	from.tasks--
	if wasCandidate {
		p.Requeue(task)
	}
	p.removeEmptyBucket(from)
}

// Joined reports whether the task is between Join and Leave.
func (t *Task) Joined() bool { return t.bucket != nil }

// CountDeferred adds delta to QueueState.Deferred of the task's queue, if the task has joined.
func (t *Task) CountDeferred(delta int) {
	if t.bucket != nil {
		t.bucket.subqueue.queue.deferred += delta
	}
}

// Served reports whether a worker with the needs of the task accepts tasks, and could run this one
// when it has capacity. The task must have joined.
func (t *Task) Served() bool {
	sub := t.bucket.subqueue
	if sub.requirement != nil {
		return sub.server != nil // a worker must also be large enough
	}
	return sub.needsSet.served
}

// Fits reports whether a worker meets the needs of the task, which must have joined.
func (t *Task) Fits(worker *Worker) bool { return worker.fits(t.bucket.subqueue.needsSet.needs) }

// group returns the workers that can get the task.
func (t *Task) group() *workerGroup { return t.bucket.subqueue.needsSet.group }

// ---- candidates ----

// candidate is a task in the heap of its bucket. It does not embed Task, because Go would compile
// all methods of Task again in each package that can reach the generic heap.
type candidate struct{ Task *Task }

// Before orders candidates by priority, then by place.
func (c candidate) Before(other candidate) bool {
	if c.Task.priority != other.Task.priority {
		return c.Task.priority > other.Task.priority
	}
	return c.Task.place.Before(other.Task.place)
}

func (c candidate) Position() *heap.Position { return &c.Task.heapIndex }

// IsCandidate reports whether the task is between Enqueue and Dequeue or Take.
func (t *Task) IsCandidate() bool { return t.heapIndex.InHeap() }

// compareCandidates sorts different candidates, the best one first.
func compareCandidates(a, b *Task) int {
	if (candidate{a}).Before(candidate{b}) {
		return -1
	}
	return 1
}

// Enqueue makes a task that has joined a candidate. The highest priority starts first, and among
// equals the first place. No two candidates can have the same place.
func (p *Placement) Enqueue(task *Task, priority int32, place Place) {
	task.priority, task.place = priority, place
	b := task.bucket
	p.countWaiting(b, 1)
	heap.Push(&b.candidates, candidate{task})
	if task.heapIndex.First() { // otherwise the best candidate of the bucket is the same
		p.updateBucket(b)
	}
}

// Requeue undoes Dequeue.
func (p *Placement) Requeue(task *Task) { p.Enqueue(task, task.priority, task.place) }

// Dequeue is the opposite of Enqueue. It does nothing if the task is no candidate.
func (p *Placement) Dequeue(task *Task) {
	if !task.IsCandidate() {
		return
	}
	b := task.bucket
	wasFirst := task.heapIndex.First()
	heap.Remove(&b.candidates, candidate{task})
	if wasFirst {
		p.updateBucket(b)
	}
	p.countWaiting(b, -1)
}

// countWaiting adds delta to the numbers of candidates of a bucket's side, queue and key.
func (p *Placement) countWaiting(b *bucket, delta int) {
	p.sides[b.subqueue.side()].candidates += delta
	p.countWaitingFor(&b.subqueue.queue.limiter, delta)
	if b.key != nil {
		p.countWaitingFor(&b.key.limiter, delta)
	}
}
