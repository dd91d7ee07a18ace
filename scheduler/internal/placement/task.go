package placement

import "farm/scheduler/internal/heap"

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
	Part  *Part  // nil comes before all parts; a pointer takes less memory
}

// Part orders the candidates that have the same Place.Order.
type Part struct {
	Position uint64
	Serial   uint64 // decides among equal positions, which the shape of a heap must never do
}

// Before reports whether a candidate at this place starts before one at the other place.
func (p Place) Before(o Place) bool {
	switch {
	case p.Order != o.Order:
		return p.Order < o.Order
	case p.Part == nil || o.Part == nil:
		return o.Part != nil
	case p.Part.Position != o.Part.Position:
		return p.Part.Position < o.Part.Position
	}
	return p.Part.Serial < o.Part.Serial
}

// Demand describes where a task can run and which limits apply to it.
type Demand struct {
	Needs       []string // labels and handlers that its worker must have, sorted
	Queue       string   // empty means DefaultQueue
	Key         string   // empty: the limits of keys do not apply
	JobLimit    JobLimit
	Turns       Turns
	Requirement Requirement
	Avoid       []Avoid // workers that get it only if no other one is left
	Pool        Pool    // slots that it uses
}

// Join counts a live task in its queue and key, and creates these if necessary.
func (p *Placement) Join(t *Task, d Demand) {
	b := p.bucketFor(d)
	t.bucket = b
	b.tasks++
	b.subqueue.queue.tasks++
	if k := b.key; k != nil {
		k.tasks++
		heap.Remove(&p.idle, k)
	}
}

func (p *Placement) bucketFor(d Demand) *bucket {
	r, j, s := p.openRequirement(&d.Requirement), p.openJob(d.JobLimit), p.openShares(d.Turns)
	takesAnySlot := len(d.Needs) == 0 && len(d.Avoid) == 0 && d.Pool.IsOrdinary()
	if takesAnySlot && d.Queue == "" && d.Key == "" && r == nil && j == nil && s == (shares{}) {
		return p.defaultBucket
	}
	q := p.defaultBucket.subqueue.queue
	if d.Queue != "" {
		q = p.openQueue(d.Queue)
	}
	var k *key
	if d.Key != "" {
		k = p.openKey(q, d.Key)
	}
	set := p.openNeedsSet(d.Needs, newAvoidance(d.Avoid, r), d.Pool)
	return p.openBucket(subqueueKey{queue: q, needs: set, requirement: r, job: j, share: s}, k)
}

// Leave is the opposite of Join. The task must be neither a candidate nor booked. Leave does
// nothing if the task has not joined.
func (p *Placement) Leave(t *Task) {
	b := t.bucket
	if b == nil {
		return
	}
	t.bucket = nil
	b.tasks--
	b.subqueue.queue.tasks--
	if b.key != nil {
		b.key.tasks--
	}
	p.removeEmptyBucket(b)
}

// Joined reports whether the task is between Join and Leave.
func (t *Task) Joined() bool { return t.bucket != nil }

// CountDeferred adds by to QueueState.Deferred of the task's queue, if the task has joined.
func (t *Task) CountDeferred(by int) {
	if t.bucket != nil {
		t.bucket.subqueue.queue.deferred += by
	}
}

// Served reports whether a worker with the needs of the task accepts tasks, and could run this one
// when it has capacity. The task must have joined.
func (t *Task) Served() bool {
	sub := t.bucket.subqueue
	return (sub.needs.served && sub.requirement == nil) || sub.server != nil
}

// Fits reports whether a worker meets the needs of the task, which must have joined.
func (t *Task) Fits(w *Worker) bool { return w.fits(t.bucket.subqueue.needs.needs) }

func (t *Task) group() *workerGroup { return t.bucket.subqueue.needs.group }

// ---- candidates ----

// candidate is a task in the heap of its bucket. It does not embed the task, because the compiler
// would repeat all its methods for the heap, in many packages.
type candidate struct{ Task *Task }

// Before orders candidates by priority, then by place.
func (c candidate) Before(o candidate) bool {
	if c.Task.priority != o.Task.priority {
		return c.Task.priority > o.Task.priority
	}
	return c.Task.place.Before(o.Task.place)
}

func (c candidate) Position() *heap.Position { return &c.Task.heapIndex }

// IsCandidate reports whether the task is between Enqueue and Dequeue or Take.
func (t *Task) IsCandidate() bool { return t.heapIndex.InHeap() }

// Enqueue makes a task that has joined a candidate. The highest priority starts first, and among
// equals the first place. No two candidates can have the same place.
func (p *Placement) Enqueue(t *Task, priority int32, place Place) {
	t.priority, t.place = priority, place
	b := t.bucket
	p.countWaiting(b, 1)
	heap.Push(&b.candidates, candidate{t})
	if t.heapIndex.First() { // otherwise the best candidate of the bucket is the same
		p.updateBucket(b)
	}
}

// Requeue undoes Dequeue.
func (p *Placement) Requeue(t *Task) { p.Enqueue(t, t.priority, t.place) }

// Dequeue is the opposite of Enqueue. It does nothing if the task is no candidate.
func (p *Placement) Dequeue(t *Task) {
	if !t.IsCandidate() {
		return
	}
	b, first := t.bucket, t.heapIndex.First()
	heap.Remove(&b.candidates, candidate{t})
	if first {
		p.updateBucket(b)
	}
	p.countWaiting(b, -1)
}

// countWaiting adds by to the number of candidates that wait for the limiters of a bucket, and to
// its side.
func (p *Placement) countWaiting(b *bucket, by int) {
	p.sides[b.subqueue.side()].candidates += by
	p.countWaitingFor(&b.subqueue.queue.limiter, by)
	if b.key != nil {
		p.countWaitingFor(&b.key.limiter, by)
	}
}
