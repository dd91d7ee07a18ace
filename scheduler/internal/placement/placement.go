package placement

import "farm/scheduler/internal/heap"

// This file has the state of the package, and the two steps of an assignment: Next chooses a task,
// and Take chooses its worker. doc.go introduces the terms, and draws the tree of heaps in which
// the candidates wait.

// Placement contains the workers, the queues with their keys and limits, and the candidates. It is
// not safe for concurrent use.
type Placement struct {
	store Store
	now   int64 // log time

	// The caller switches these rules on when its feature level has them.
	exact             bool // SetExact has been called
	sharesAllocations bool // ShareAllocations has been called

	// Workers. A group has the workers that satisfy the same needs.
	workers     []*Worker // sorted by ID
	groups      []*workerGroup
	readyGroups heap.Heap[*workerGroup]         // groups that may have capacity for a candidate
	keyTurns    heap.Heap[byTurn[*workerGroup]] // the ready groups with keys, by the turns of the keys
	skipped     []*subqueue                     // Next passes over these until EndSkips
	tenancy     tenancy                         // the slots that loops keep and use

	// Tasks that ask for resources or state a duration; see requirement.go and reserve.go.
	requirements      map[RequirementKey]*requirement
	keyedRequirements int // number of the requirements that tasks with a key have
	// requirementSubqueues has the subqueues with a requirement and a ready bucket, unless they are
	// suspended. They stay in this heap while their queue is blocked.
	requirementSubqueues heap.Heap[*subqueue]
	serverExpiries       heap.Heap[byEnd] // subqueues whose duration will become too long for all workers
	changedOffers        []*Worker        // workers that UpdateServed must examine for requirements
	gains                gainLog
	reservations         []reservation   // workers that large candidates have reserved in this round
	reservationCount     [numClasses]int // number of these reservations in each class

	// Queues, keys and jobs with their limits; see limiter.go.
	queues     []*Queue // sorted by name
	keyCount   int      // number of keys in all queues
	jobs       map[JobLimit]*job
	idleKeys   heap.Heap[*key]     // keys without tasks, which stay as long as their rates matter
	rateTimers heap.Heap[*limiter] // limiters with waiting tasks that time will unblock

	// Claims, which count for these limits in advance; see claim.go.
	claimQueue *Queue            // has no name and no limits, and is not in queues
	claims     map[*Task]*bucket // leads to the limiters of each task with a claim

	// Owners and sides, which take turns; see share.go.
	shares              map[Share]*share
	owners              map[string]*owner // tokens and loops with live tasks
	sides               [numSides]side    // by Side
	singles             owner             // the subqueues with the role Single, of all owners
	jobAndLoopSubqueues int               // number of the other subqueues with an owner

	// Live tasks, grouped by what they wait for; see bucket.go and group.go.
	subqueues      map[subqueueKey]*subqueue
	buckets        map[bucketKey]*bucket
	defaultBucket  *bucket              // bucket of tasks with an empty Demand
	spareBuckets   []*bucket            // the oldest first; see maxSpareBuckets
	needsSets      map[string]*needsSet // by needsSet.key
	orderedSets    []*needsSet          // the same sets in the order of creation
	spareSets      []*needsSet          // sets without tasks, the oldest first; see maxSpareSets
	avoidingSets   []*needsSet          // the part of orderedSets whose tasks avoid workers
	changedWorkers []*Worker            // workers that UpdateServed must examine for avoidingSets

	// Changes that Settle must write to the store.
	dirtyQueues []*Queue
	dirtyKeys   []*key
	dirtyShares []*share
}

// New returns a Placement with no workers and only the default queue.
func New(store Store) *Placement {
	p := &Placement{
		store:        store,
		buckets:      map[bucketKey]*bucket{},
		subqueues:    map[subqueueKey]*subqueue{},
		needsSets:    map[string]*needsSet{},
		requirements: map[RequirementKey]*requirement{},
		jobs:         map[JobLimit]*job{},
		shares:       map[Share]*share{},
		owners:       map[string]*owner{},
		claimQueue:   &Queue{},
		claims:       map[*Task]*bucket{},
		tenancy:      tenancy{byWorker: map[string][]*loopTenant{}, usedSlots: map[Loop]int{}, shareSlots: map[Loop]int{}},
	}
	p.claimQueue.limiter.queue = p.claimQueue
	queue := p.openQueue(DefaultQueue)
	noNeeds := p.openNeedsSet(nil, nil, Pool{})
	p.defaultBucket = p.openBucket(subqueueKey{queue: queue, needsSet: noNeeds}, nil)
	return p
}

// SetTime sets the log time in nanoseconds. It must not run backwards.
func (p *Placement) SetTime(now int64) { p.now = now }

// SetExact makes all further decisions independent of workerGroup.full, which caches that Take has
// found no capacity in a group. A Placement that was just loaded lacks this cache, so only after
// SetExact does it always decide like a Placement that has kept running. No task can have a
// requirement before SetExact.
func (p *Placement) SetExact() {
	p.exact = true
	for _, worker := range p.workers {
		p.updateWorker(worker)
	}
}

// Expire unblocks the queues and keys whose rates allow the next attempt. It also removes the keys
// without tasks whose rates no longer matter. It reports whether the duration of a task has become
// too long for all workers, which changes the result of Task.Served.
func (p *Placement) Expire() (servedChanged bool) {
	for len(p.rateTimers) > 0 && p.rateTimers[0].blockedUntil <= p.now {
		p.updateLimiter(p.rateTimers[0])
	}
	for len(p.idleKeys) > 0 && p.idleKeys[0].limiter.nextDue <= p.now {
		p.removeIdleKey(p.idleKeys[0])
	}
	return p.expireServers()
}

// NextDeadline returns the next time at which a rate allows a candidate to start, or at which a
// duration becomes too long for all workers. It returns 0 if there is none.
func (p *Placement) NextDeadline() (deadline int64) {
	if len(p.rateTimers) > 0 {
		deadline = p.rateTimers[0].blockedUntil
	}
	if len(p.serverExpiries) > 0 && (deadline == 0 || p.serverExpiries[0].sub.servedUntil < deadline) {
		// At servedUntil itself, the worker still lives long enough.
		deadline = p.serverExpiries[0].sub.servedUntil + 1
	}
	return deadline
}

// Next returns the best candidate that the limits allow and for which a worker may have capacity,
// or nil. The keys of a queue take turns if fairKeys is set. Pass the candidate to Take, and
// continue until Next returns nil.
func (p *Placement) Next(fairKeys bool) *Task {
	task := p.nextInOrder(fairKeys)
	if task == nil || !p.TakesTurns(task) || !p.canProceed(task.bucket.subqueue) {
		return task
	}
	// Another side or owner may have the turn, and then replaces the task with a task of its own.
	if p.hasCompetitorSide(task) {
		task = p.nextBySideTurn(task, fairKeys, p.canProceed)
	}
	if p.hasCompetitorOwner(task) {
		task = p.nextByOwnerTurn(task, fairKeys)
	}
	return task
}

// nextInOrder is Next without the turns of owners and sides.
func (p *Placement) nextInOrder(fairKeys bool) *Task {
	if len(p.requirementSubqueues) > 0 || len(p.reservations) > 0 {
		return p.nextWithRequirements(fairKeys)
	}
	if len(p.readyGroups) == 0 {
		return nil
	}
	group := p.readyGroups[0]
	first := group.best().Task
	if !fairKeys || first.bucket.key == nil {
		return first
	}
	// A candidate without a worker must not hand a turn to any key. Take will mark its group as full.
	if p.exact && group.freest() == nil {
		return first
	}
	return p.keyTurns[0].item.bucketInTurn().best().Task
}

// Preference influences the choice of a worker.
type Preference struct {
	HomeWorker *Worker // worker that has the data of the task, or nil
	Alone      bool    // the task must run alone
	// Unwanted has the IDs of workers that get the task only if no other one has capacity.
	Unwanted []string
	Until    int64 // a worker that ends before this log time is unwanted too

	Loop  Loop // loop whose kept slots the task can use, or 0
	Bound bool // the caller gives the task to its home worker, even if another loop keeps its slots
	// Instant means that a bound task runs no code, so that it delays no other work.
	Instant bool
}

// Take chooses the worker for the result of Next, and dequeues the task. It returns nil if no
// worker has capacity. Next then skips the tasks for these workers until one of them gains
// capacity. A task with a requirement reserves a worker instead. Take also returns nil if the task
// must leave the free capacity to a loop that keeps its slots.
func (p *Placement) Take(task *Task, prefer Preference) (worker *Worker) {
	if p.KeepsSlots() && task.Pool().IsOrdinary() { // loops keep only ordinary slots
		if !prefer.Bound {
			return p.takeBesideKeeps(task, prefer)
		}
		if prefer.HomeWorker != nil && prefer.HomeWorker.postponesBound(task, prefer) {
			p.Skip(task)
			return nil
		}
	}
	if sub := task.bucket.subqueue; sub.requirement != nil {
		worker = p.chooseFor(sub, prefer)
		if worker == nil && prefer.Bound && p.tenancy.holdsAnchors {
			p.Skip(task) // a reservation could block a slot that another loop needs for its store
			return nil
		}
		if worker == nil {
			p.reserve(task, p.workerToReserve(sub))
			return nil
		}
	} else {
		worker = task.group().chooseWorker(prefer)
		if worker == nil {
			p.markFull(task.group())
			return nil
		}
	}
	worker = p.insteadOf(worker, task, prefer)
	p.Dequeue(task)
	return worker
}

// markFull hides the candidates of a group from Next until a worker of the group gains capacity.
func (p *Placement) markFull(group *workerGroup) {
	group.full = true
	p.updateGroup(group)
}

// chooseWorker returns the worker for a candidate without a requirement, or nil if no worker has
// capacity. The best worker has the most free slots, or the lowest load if the candidate must run
// alone, and is the first by ID among equals. A home worker with capacity can take precedence.
func (g *workerGroup) chooseWorker(prefer Preference) *Worker {
	best := g.freest()
	if prefer.Alone {
		best = g.leastLoaded()
	}
	if home := prefer.HomeWorker; home != nil && g.has(home) && home.hasCapacityIn(g.pool) && g.prefersHomeWorker(home, best) {
		return home
	}
	return best
}

// Keys returns the number of keys of all queues.
func (p *Placement) Keys() int { return p.keyCount }

// NeedsSets returns the number of different sets of needs of the live tasks that avoid no worker.
// The empty set always counts.
func (p *Placement) NeedsSets() int { return len(p.needsSets) - len(p.avoidingSets) }

// HasNeeds reports whether the given needs are among the sets that NeedsSets counts.
func (p *Placement) HasNeeds(needs []string) bool { return p.needsSets[needsKey(needs)] != nil }
