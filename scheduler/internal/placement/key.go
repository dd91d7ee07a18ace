package placement

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
)

// key is a name for tasks of a queue that share limits.
type key struct {
	name      string
	limiter   limiter
	tasks     int           // live tasks
	buckets   []*bucket     // its buckets without a requirement
	asking    []*bucket     // its buckets with a requirement
	heapIndex heap.Position // position in Placement.idle
	// served is the order that Release gave when the last attempt of the key ended. 0 means that
	// none has ended.
	served   uint64
	counting bool // its number of running attempts is changing, see changeRunning

	// Settle must look at the key, the Store has its record, and the key was removed.
	dirty, stored, gone bool
}

// Before orders the keys without tasks by the time at which their rates no longer matter.
func (k *key) Before(o *key) bool {
	a, b := &k.limiter, &o.limiter
	if a.next != b.next {
		return a.next < b.next
	}
	if a.queue != b.queue {
		return a.queue.name < b.queue.name
	}
	return k.name < o.name
}

func (k *key) Position() *heap.Position { return &k.heapIndex }

func (p *Placement) openKey(q *Queue, name string) *key {
	k := q.keys[name]
	if k == nil {
		k = &key{name: name}
		k.limiter = limiter{queue: q, key: k}
		q.keys[name] = k
		p.keys++
	}
	return k
}

// listFor returns the list of the key for its bucket in a subqueue.
func (k *key) listFor(sub *subqueue) *[]*bucket {
	if sub.requirement != nil {
		return &k.asking
	}
	return &k.buckets
}

// removeIdleKey removes a key without tasks, at once or when its rate no longer matters.
func (p *Placement) removeIdleKey(k *key) {
	heap.Remove(&p.idle, k)
	switch {
	case k.tasks > 0:
	// The rate still remembers an attempt, so the key stays until then.
	case k.limiter.next > p.now:
		heap.Push(&p.idle, k)
	default:
		k.gone = true
		delete(k.limiter.queue.keys, k.name)
		p.keys--
		heap.Remove(&p.timers, &k.limiter)
		if k.stored {
			p.store.DeleteKey(k.limiter.queue.name, k.name)
		}
	}
}

// keysByName returns the keys of a queue, by name.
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
func (q *Queue) Busiest(n int) (list []KeyState) {
	busier := func(a, b KeyState) int {
		return cmp.Or(cmp.Compare(b.Running+b.Waiting, a.Running+a.Waiting), strings.Compare(a.Name, b.Name))
	}
	for _, k := range q.keys { // sorted below
		x := KeyState{k.record(), k.limiter.running, k.limiter.waiting}
		if len(list) < n || busier(x, list[n-1]) < 0 {
			list = append(list[:min(len(list), n-1)], x)
			slices.SortFunc(list, busier)
		}
	}
	return list
}
