package placement

import (
	"slices"
	"strings"
)

// DefaultQueue is the queue of tasks that name none. It always exists.
const DefaultQueue = "default"

// Queue is a named group of tasks with common limits. It exists while it has tasks, keys or
// settings.
type Queue struct {
	name          string
	settings      Settings
	limiter       limiter
	tasks         int         // live tasks
	deferred      int         // tasks that wait for a time or for other tasks
	blockedByKeys int         // candidates whose key is at a limit
	subqueues     []*subqueue // its tasks, grouped by what they wait for; see bucket.go
	keys          map[string]*key

	dirty   bool // it is in Placement.dirtyQueues, so Settle will write it
	stored  bool // the Store has its record
	removed bool // it has left the Placement, so Settle must not write it
}

// Settings are the settings of a queue.
type Settings struct {
	By        string // who last changed them; empty without a pause or limits
	Paused    bool
	Limits    Limits
	KeyLimits Limits // limits of each key
}

// QueueState describes a queue.
type QueueState struct {
	QueueRecord
	Tasks    int // tasks that have joined
	Running  int // booked attempts
	Waiting  int // candidates
	Deferred int // tasks that wait for a time or for other tasks, see Task.CountDeferred
	Limited  int // candidates that a limit or the pause holds back, included in Waiting
	Keys     int
}

// IsPaused reports whether the queue lets no task start.
func (q *Queue) IsPaused() bool { return q.settings.Paused }

// Restricts reports whether a pause or a limit applies to the tasks with a key, which can be empty.
// A nil queue has none.
func (q *Queue) Restricts(key string) bool {
	if q == nil {
		return false
	}
	limitsKey := key != "" && !q.settings.KeyLimits.isUnlimited()
	return q.settings.Paused || !q.settings.Limits.isUnlimited() || limitsKey
}

// SharesLimitWith reports whether a limit applies both to a task and to the tasks with a queue and
// a key.
func (t *Task) SharesLimitWith(queueName, keyName string) bool {
	queue, k := t.bucket.subqueue.queue, t.bucket.key
	hasSameLimitedKey := k != nil && k.name == keyName && !queue.settings.KeyLimits.isUnlimited()
	return queue.name == queueName && (hasSameLimitedKey || !queue.settings.Limits.isUnlimited())
}

// HasCandidatesUnderLimit reports whether any candidate counts for a limit that also applies to the
// queue's tasks with the given key. The key can be empty, and the queue can be nil.
func (q *Queue) HasCandidatesUnderLimit(key string) bool {
	if q == nil {
		return false
	}
	if !q.settings.Limits.isUnlimited() {
		return q.limiter.waiting > 0
	}
	k := q.keys[key]
	return k != nil && !q.settings.KeyLimits.isUnlimited() && k.limiter.waiting > 0
}

// Settings returns the settings of the queue.
func (q *Queue) Settings() Settings { return q.settings }

// State describes the queue. It is fast even with many keys, because it visits only the buckets of
// jobs that are at their limit.
func (q *Queue) State() QueueState {
	state := QueueState{
		QueueRecord: q.record(),
		Tasks:       q.tasks,
		Running:     q.limiter.running,
		Waiting:     q.limiter.waiting,
		Deferred:    q.deferred,
		Keys:        len(q.keys),
	}
	if q.limiter.blocked {
		state.Limited = state.Waiting
	} else {
		state.Limited = q.blockedByKeys + q.countBlockedByJobs()
	}
	return state
}

// Tasks returns QueueState.Tasks. A nil queue has none.
func (q *Queue) Tasks() int {
	if q == nil {
		return 0
	}
	return q.tasks
}

// Keys returns QueueState.Keys.
func (q *Queue) Keys() int { return len(q.keys) }

// SetQueue changes the settings of a queue, and creates it if necessary. updateKeys must be set if
// KeyLimits may have changed.
func (p *Placement) SetQueue(name string, settings Settings, updateKeys bool) {
	queue := p.openQueue(name)
	queue.settings = settings
	p.applyLimits(&queue.limiter)
	if updateKeys {
		for _, k := range queue.keysByName() {
			p.applyLimits(&k.limiter)
			p.removeIdleKey(k)
		}
	}
	p.removeIdleQueue(queue)
}

// Queues returns the queues, sorted by name. The caller must not change the slice.
func (p *Placement) Queues() []*Queue { return p.queues }

func (p *Placement) queueIndex(name string) (position int, found bool) {
	return slices.BinarySearchFunc(p.queues, name, func(q *Queue, name string) int { return strings.Compare(q.name, name) })
}

// Queue returns a queue, or nil if it is unknown.
func (p *Placement) Queue(name string) *Queue {
	if i, found := p.queueIndex(name); found {
		return p.queues[i]
	}
	return nil
}

// openQueue returns a queue, and creates it if necessary.
func (p *Placement) openQueue(name string) *Queue {
	i, found := p.queueIndex(name)
	if found {
		return p.queues[i]
	}
	queue := &Queue{name: name, keys: map[string]*key{}}
	queue.limiter = limiter{queue: queue}
	p.queues = slices.Insert(p.queues, i, queue)
	return queue
}

// isUnrestricted reports whether the queue is not paused and has no limits.
func (q *Queue) isUnrestricted() bool {
	return !q.settings.Paused && q.settings.Limits.isUnlimited() && q.settings.KeyLimits.isUnlimited()
}

// removeIdleQueue removes the record of a queue without settings. It removes the queue itself
// if it has no tasks and keys either.
func (p *Placement) removeIdleQueue(queue *Queue) {
	if !queue.isUnrestricted() {
		return
	}
	queue.settings.By = ""
	if queue.stored {
		queue.stored = false
		p.store.DeleteQueue(queue.name)
	}
	isUnused := queue.tasks == 0 && len(queue.keys) == 0 && queue.name != DefaultQueue
	if i, found := p.queueIndex(queue.name); found && isUnused { // Placement.claimQueue is never found
		queue.removed = true
		p.queues = slices.Delete(p.queues, i, i+1)
	}
}

// WouldStartSoon reports whether a new task with the queue, key and needs of a demand would start soon. That
// is the case if no limit of its queue or key is reached, and the queue's tasks with the same needs
// have a worker in service, and fewer candidates than the given threshold.
func (p *Placement) WouldStartSoon(demand Demand, threshold int) bool {
	queue := p.Queue(demand.Queue)
	if queue == nil {
		return true
	}
	if !queue.limiter.allowsStart(p.now) {
		return false
	}
	if k := queue.keys[demand.Key]; k != nil && !k.limiter.allowsStart(p.now) {
		return false
	}
	candidates := 0
	for _, sub := range queue.subqueues {
		ofOtherJob := sub.job != nil && sub.job.name != demand.JobLimit.Job
		if ofOtherJob || !slices.Equal(withoutBars(sub.needsSet.needs), demand.Needs) {
			continue
		}
		// Each ready bucket has a candidate, so further buckets could not change the answer.
		for _, b := range sub.ready[:min(len(sub.ready), threshold)] {
			candidates += len(b.candidates)
		}
		if candidates >= threshold || sub.needsSet.group.workersInService == 0 {
			return false
		}
	}
	return true
}
