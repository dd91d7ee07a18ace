package placement

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
)

// Users can give a task a key, such as the name of a customer. Each key of a queue has a limiter of
// its own (see limiter.go), and the keys take turns (see turn.go). A key exists while it has tasks,
// and afterwards while its rate still has to remember their attempts.

// key is a name for tasks of a queue that share limits.
type key struct {
	name    string
	limiter limiter
	tasks   int // live tasks
	// The key has a bucket in each subqueue in which it has tasks.
	buckets            []*bucket     // without a requirement
	requirementBuckets []*bucket     // with a requirement
	heapIndex          heap.Position // position in Placement.idleKeys
	// lastTurn is the turn order that Release gave when the last attempt of the key ended. 0 means
	// that none has ended.
	lastTurn       uint64
	isChangingTurn bool // its buckets are outside the heaps by turn; see changeKeyTurn

	dirty   bool // it is in Placement.dirtyKeys, so Settle will write it
	stored  bool // the Store has its record
	removed bool // it has left its queue, so Settle must not write it
}

// Before orders the keys without tasks by the time at which their rates no longer matter.
func (k *key) Before(other *key) bool {
	a, b := &k.limiter, &other.limiter
	if a.nextDue != b.nextDue {
		return a.nextDue < b.nextDue
	}
	if a.queue != b.queue {
		return a.queue.name < b.queue.name
	}
	return k.name < other.name
}

func (k *key) Position() *heap.Position { return &k.heapIndex }

// openKey returns a key of a queue, and creates it if necessary.
func (p *Placement) openKey(queue *Queue, name string) *key {
	k := queue.keys[name]
	if k == nil {
		k = &key{name: name}
		k.limiter = limiter{queue: queue, key: k}
		queue.keys[name] = k
		p.keyCount++
	}
	return k
}

// bucketListFor returns the list that has the key's bucket in a subqueue.
func (k *key) bucketListFor(sub *subqueue) *[]*bucket {
	if sub.requirement != nil {
		return &k.requirementBuckets
	}
	return &k.buckets
}

// removeIdleKey removes a key without tasks, at once or when its rate no longer matters. A key that
// has tasks stays, and only leaves the heap of idle keys.
func (p *Placement) removeIdleKey(k *key) {
	heap.Remove(&p.idleKeys, k)
	if k.tasks > 0 {
		return
	}
	if k.limiter.nextDue > p.now {
		heap.Push(&p.idleKeys, k) // Expire calls this function again at nextDue
		return
	}
	k.removed = true
	delete(k.limiter.queue.keys, k.name)
	p.keyCount--
	heap.Remove(&p.rateTimers, &k.limiter)
	if k.stored {
		p.store.DeleteKey(k.limiter.queue.name, k.name)
	}
}

// keysByName returns the keys of a queue, sorted by name.
func (q *Queue) keysByName() []*key {
	out := make([]*key, 0, len(q.keys))
	for _, k := range q.keys { // sorted below
		out = append(out, k)
	}
	slices.SortFunc(out, func(a, b *key) int { return strings.Compare(a.name, b.name) })
	return out
}

// HasKey reports whether the queue has a key. A nil queue has none.
func (q *Queue) HasKey(name string) bool { return q != nil && q.keys[name] != nil }

// HasKey reports whether the task has joined with a key.
func (t *Task) HasKey() bool { return t.bucket != nil && t.bucket.key != nil }

// KeyState describes a key.
type KeyState struct {
	KeyRecord
	Running, Waiting int // booked attempts and candidates
}

// Busiest returns the n keys with the most booked attempts and candidates, and by name among
// equals. n must be positive.
func (q *Queue) Busiest(n int) (busiest []KeyState) {
	busierFirst := func(a, b KeyState) int {
		return cmp.Or(cmp.Compare(b.Running+b.Waiting, a.Running+a.Waiting), strings.Compare(a.Name, b.Name))
	}
	for _, k := range q.keys { // sorted below
		state := KeyState{KeyRecord: k.record(), Running: k.limiter.running, Waiting: k.limiter.waiting}
		switch {
		case len(busiest) < n:
			busiest = append(busiest, state)
		case busierFirst(state, busiest[n-1]) < 0:
			busiest[n-1] = state
		default:
			continue
		}
		slices.SortFunc(busiest, busierFirst)
	}
	return busiest
}
