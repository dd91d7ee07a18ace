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
	name      string
	settings  Settings
	limiter   limiter
	tasks     int // live tasks
	deferred  int // tasks that wait for a time or for other tasks
	keyHeld   int // candidates whose key is at a limit
	subqueues []*subqueue
	keys      map[string]*key

	// Settle must look at the queue, the Store has its record, and the queue was removed.
	dirty, stored, gone bool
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
	limitsKey := key != "" && !q.settings.KeyLimits.none()
	return q.settings.Paused || !q.settings.Limits.none() || limitsKey
}

// Settings returns the settings of the queue.
func (q *Queue) Settings() Settings { return q.settings }

// State describes the queue. It visits only the keys of jobs that are at their limit, and not all
// keys.
func (q *Queue) State() QueueState {
	s := QueueState{QueueRecord: q.record(), Tasks: q.tasks, Running: q.limiter.running, Waiting: q.limiter.waiting, Deferred: q.deferred, Limited: q.keyHeld, Keys: len(q.keys)}
	if q.limiter.blocked {
		s.Limited = s.Waiting
	} else {
		s.Limited += q.heldByJobs()
	}
	return s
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

// SetQueue changes the settings of a queue, and creates it if necessary. keysToo must be set if
// KeyLimits may have changed.
func (p *Placement) SetQueue(name string, s Settings, keysToo bool) {
	q := p.openQueue(name)
	q.settings = s
	p.applyLimits(&q.limiter)
	if keysToo {
		for _, k := range q.keysByName() {
			p.applyLimits(&k.limiter)
			p.removeIdleKey(k)
		}
	}
	p.removeIdleQueue(q)
}

// Queues returns the queues by name. The caller must not change the slice.
func (p *Placement) Queues() []*Queue { return p.queues }

func (p *Placement) queueIndex(name string) (int, bool) {
	return slices.BinarySearchFunc(p.queues, name, func(q *Queue, name string) int { return strings.Compare(q.name, name) })
}

// Queue returns a queue, or nil if it is unknown.
func (p *Placement) Queue(name string) *Queue {
	if i, there := p.queueIndex(name); there {
		return p.queues[i]
	}
	return nil
}

func (p *Placement) openQueue(name string) *Queue {
	i, there := p.queueIndex(name)
	if there {
		return p.queues[i]
	}
	q := &Queue{name: name, keys: map[string]*key{}}
	q.limiter = limiter{queue: q}
	p.queues = slices.Insert(p.queues, i, q)
	return q
}

// plain reports whether the queue is not paused and has no limits.
func (q *Queue) plain() bool {
	return !q.settings.Paused && q.settings.Limits.none() && q.settings.KeyLimits.none()
}

// removeIdleQueue removes the record of a queue without settings. It removes the queue itself
// if it has no tasks and keys either.
func (p *Placement) removeIdleQueue(q *Queue) {
	if !q.plain() {
		return
	}
	q.settings.By = ""
	if q.stored {
		q.stored = false
		p.store.DeleteQueue(q.name)
	}
	if i, there := p.queueIndex(q.name); there && q.tasks == 0 && len(q.keys) == 0 && q.name != DefaultQueue {
		q.gone = true
		p.queues = slices.Delete(p.queues, i, i+1)
	}
}

// Flows reports whether a new task with the queue, key and needs of a demand would start soon: no
// limit holds it back, and the number of candidates that wait for its workers is below few.
func (p *Placement) Flows(d Demand, few int) bool {
	q := p.Queue(d.Queue)
	if q == nil {
		return true
	}
	if blocked, _ := q.limiter.check(p.now); blocked {
		return false
	}
	if k := q.keys[d.Key]; k != nil {
		if blocked, _ := k.limiter.check(p.now); blocked {
			return false
		}
	}
	waiting := 0
	for _, sub := range q.subqueues {
		ofOtherJob := sub.job != nil && sub.job.name != d.JobLimit.Job
		if ofOtherJob || !slices.Equal(withoutBars(sub.needs.needs), d.Needs) {
			continue
		}
		for _, b := range sub.ready[:min(len(sub.ready), few)] {
			waiting += len(b.candidates)
		}
		if waiting >= few || sub.needs.group.takers == 0 {
			return false
		}
	}
	return true
}
