package placement

import "farm/scheduler/internal/heap"

// Placement contains the workers, the queues with their keys and limits, and the candidates. It is
// not safe for concurrent use.
type Placement struct {
	store Store
	now   int64 // log time
	exact bool  // SetExact has been called

	sharesAllocations bool // ShareAllocations has been called

	workers     []*Worker // by ID
	groups      []*workerGroup
	readyGroups heap.Heap[*workerGroup]
	turns       heap.Heap[byTurn[*workerGroup]] // the ready groups that have keys, by the turns of these
	skipped     []*subqueue                     // those that Next passes over until EndSkips
	tenancy     tenancy                         // the slots that loops keep and use

	requirements      map[RequirementKey]*requirement
	keyedRequirements int                  // requirements that tasks with a key have
	asking            heap.Heap[*subqueue] // subqueues with a requirement and a ready bucket that no job holds, also while their queue is blocked
	expiries          heap.Heap[byEnd]     // subqueues with a duration whose server has an end
	changedOffers     []*Worker            // workers that UpdateServed must examine for requirements
	gains             gains
	reservations      []reservation // workers that large candidates have reserved in this round
	reserved          [classes]int  // their number

	queues []*Queue // by name
	keys   int      // number of keys in all queues
	jobs   map[JobLimit]*job
	shares map[Share]*share
	owners map[string]*owner // tokens and loops with live tasks
	sides  [sides]side       // by Side
	idle   heap.Heap[*key]
	timers heap.Heap[*limiter] // limiters with waiting tasks that time will unblock

	singles        owner // the subqueues with the role Single, of all owners
	ofJobsAndLoops int   // number of the other subqueues with an owner

	claimants *Queue            // has no name and no limits, and is not in queues
	claims    map[*Task]*bucket // leads to the limiters of each task with a claim

	subqueues      map[subqueueKey]*subqueue
	buckets        map[bucketKey]*bucket
	defaultBucket  *bucket              // bucket of tasks without needs, queue and key
	spareBuckets   []*bucket            // the oldest first; see maxSpareBuckets
	needsSets      map[string]*needsSet // by needsKey
	needsList      []*needsSet          // the same in the order of creation
	spareSets      []*needsSet          // sets without tasks, the oldest first; see maxSpareSets
	avoiding       []*needsSet          // those of needsList whose tasks avoid workers
	changedWorkers []*Worker            // workers that UpdateServed must examine for these sets

	dirtyQueues []*Queue
	dirtyKeys   []*key
	dirtyShares []*share
}

// New returns a Placement with no workers and only the default queue.
func New(store Store) *Placement {
	p := &Placement{store: store, buckets: map[bucketKey]*bucket{}, subqueues: map[subqueueKey]*subqueue{}, needsSets: map[string]*needsSet{},
		requirements: map[RequirementKey]*requirement{}, jobs: map[JobLimit]*job{}, shares: map[Share]*share{}, owners: map[string]*owner{}}
	p.defaultBucket = p.openBucket(subqueueKey{queue: p.openQueue(DefaultQueue), needs: p.openNeedsSet(nil, nil, Pool{})}, nil)
	p.tenancy = tenancy{byWorker: map[string][]*tenant{}, used: map[Loop]int{}, shares: map[Loop]int{}}
	p.claimants, p.claims = &Queue{}, map[*Task]*bucket{}
	p.claimants.limiter.queue = p.claimants
	return p
}

// SetTime sets the log time in nanoseconds. It must not run backwards.
func (p *Placement) SetTime(now int64) { p.now = now }

// SetExact makes all further decisions independent of the groups that Take has found to be full. A
// Placement that was just loaded does not know these groups, so only after SetExact does it always
// decide like one that has kept running. No task can have a requirement before SetExact.
func (p *Placement) SetExact() {
	p.exact = true
	for _, w := range p.workers {
		p.updateWorker(w)
	}
}

// Expire unblocks the queues and keys whose rates allow the next attempt. It also removes the keys
// without tasks whose rates no longer matter. It reports whether time has changed a result of
// Task.Served.
func (p *Placement) Expire() (unserved bool) {
	for len(p.timers) > 0 && p.timers[0].until <= p.now {
		p.updateLimiter(p.timers[0])
	}
	for len(p.idle) > 0 && p.idle[0].limiter.next <= p.now {
		p.removeIdleKey(p.idle[0])
	}
	return p.expireServers()
}

// NextDeadline returns the next time at which a rate allows a candidate to start, or at which a
// duration becomes too long for all workers. It returns 0 if there is none.
func (p *Placement) NextDeadline() (at int64) {
	if len(p.timers) > 0 {
		at = p.timers[0].until
	}
	if len(p.expiries) > 0 && (at == 0 || p.expiries[0].sub.servedUntil < at) {
		// At servedUntil itself, the worker still lives long enough.
		at = p.expiries[0].sub.servedUntil + 1
	}
	return at
}

// Next returns the best candidate that the limits allow and for which a worker may have capacity,
// or nil. Keys take turns if fair is set. Pass the candidate to Take, and continue until Next
// returns nil.
func (p *Placement) Next(fair bool) *Task {
	t := p.nextInOrder(fair)
	if t == nil || !p.TakesTurns(t) || !p.isOpen(t.bucket.subqueue) {
		return t
	}
	if p.hasCompetitorSide(t) {
		t = p.nextOfSides(t, fair, p.isOpen)
	}
	if p.hasCompetitorOwner(t) {
		t = p.nextOfOwners(t, fair)
	}
	return t
}

// nextInOrder is Next without the turns of owners and sides.
func (p *Placement) nextInOrder(fair bool) *Task {
	if len(p.asking) > 0 || len(p.reservations) > 0 {
		return p.nextOfAll(fair)
	}
	if len(p.readyGroups) == 0 {
		return nil
	}
	g := p.readyGroups[0]
	c := g.best()
	keysTakeTurns := fair && c.Task.bucket.key != nil
	// A candidate without a worker must not begin a turn. Take will mark its group as full.
	beginsTurn := keysTakeTurns && (!p.exact || g.freest() != nil)
	if beginsTurn {
		c = p.turns[0].item.next().best()
	}
	return c.Task
}

// Preference influences the choice of a worker.
type Preference struct {
	HomeWorker *Worker // worker that has the data of the task, or nil
	Alone      bool    // the task must run alone
	// Unwanted has the IDs of workers that get the task only if no other one has capacity.
	Unwanted []string
	Until    int64 // log time before which a worker that ends is unwanted too

	Loop  Loop // whose kept slots the task can use
	Bound bool // the caller gives the task to its home worker, even if another loop keeps its slots
	// Instant means that a bound task runs no code, so that it delays no other work.
	Instant bool
}

// Take chooses the worker for the result of Next, and dequeues the task. It returns nil if no
// worker has capacity. Next then skips the tasks for these workers until one of them gains
// capacity. A task with a requirement reserves a worker instead.
func (p *Placement) Take(t *Task, prefer Preference) (w *Worker) {
	switch {
	// No kept slot concerns the task.
	case p.tenancy.keeps == 0, !t.Pool().IsOrdinary():
	case !prefer.Bound:
		return p.takeBesideKeeps(t, prefer)
	case prefer.HomeWorker != nil && prefer.HomeWorker.putsOff(t, prefer):
		p.Skip(t)
		return nil
	}
	if sub := t.bucket.subqueue; sub.requirement != nil {
		w = p.chooseFor(sub, prefer)
		if w == nil && prefer.Bound && p.tenancy.holdsAnchors { // a reservation could block the anchor of another loop
			p.Skip(t)
			return nil
		}
		if w == nil {
			p.reserve(t, p.toReserve(sub))
			return nil
		}
	} else {
		w = t.group().chooseWorker(prefer)
		if w == nil {
			p.markFull(t.group())
			return nil
		}
	}
	w = p.insteadOf(w, t, prefer)
	p.Dequeue(t)
	return w
}

func (p *Placement) markFull(g *workerGroup) {
	g.full = true
	p.updateGroup(g)
}

// chooseWorker returns the worker for a candidate, or nil if none has capacity. A task stays with
// its home worker if that has a free slot, or if no worker has one. Otherwise the worker with the
// most free slots gets the candidate, and the first one by ID among equals. A candidate that must
// run alone gets the worker with the lowest load instead.
func (g *workerGroup) chooseWorker(prefer Preference) *Worker {
	best := g.freest()
	if prefer.Alone {
		best = g.leastLoaded()
	}
	if h := prefer.HomeWorker; h != nil && g.has(h) && h.hasCapacityIn(g.pool) && g.keeps(h, best) {
		return h
	}
	return best
}

// Keys returns the number of keys of all queues.
func (p *Placement) Keys() int { return p.keys }

// NeedsSets returns the number of different sets of needs of the live tasks that avoid no worker.
// The empty set always counts.
func (p *Placement) NeedsSets() int { return len(p.needsSets) - len(p.avoiding) }

// HasNeeds reports whether NeedsSets counts a set of needs.
func (p *Placement) HasNeeds(needs []string) bool { return p.needsSets[needsKey(needs)] != nil }
