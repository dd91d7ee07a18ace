package placement

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// model makes the decisions of a Placement by searching plain lists. It keeps no counters.
type model struct {
	now      int64
	workers  []*modelWorker // by ID
	tasks    []*modelTask
	queues   map[string]*QueueRecord // also those without settings
	keys     map[keyName]*KeyRecord
	served   map[Share]uint64
	reserved map[*modelWorker]*modelTask // in this round
}

type keyName struct{ queue, key string }

type modelWorker struct {
	Worker   // the model reads only ID, Has and Exclusive
	capacity Capacity
	offers   Offer
}

type modelTask struct {
	task Task // the model does not read it
	Demand
	job        string
	priority   int32
	order      uint64
	alone      bool
	homeWorker *modelWorker

	candidate, deferred bool
	worker              *modelWorker // nil unless it is booked
	until               int64        // expected end of its attempt
	slot                uint64       // the same for tasks that share a slot
}

func (t *modelTask) queue() string { return cmp.Or(t.Queue, DefaultQueue) }
func (t *modelTask) key() keyName  { return keyName{t.queue(), t.Key} }
func (t *modelTask) booked() bool  { return t.worker != nil }

func (m *model) where(is func(*modelTask) bool) (list []*modelTask) {
	for _, t := range m.tasks {
		if is(t) {
			list = append(list, t)
		}
	}
	return list
}

// count counts tasks of a key, or of the whole queue if the key is empty.
func (m *model) count(of keyName, is func(*modelTask) bool) int {
	return len(m.where(func(t *modelTask) bool { return t.queue() == of.queue && (of.key == "" || t.Key == of.key) && is(t) }))
}

func (m *model) load(w *modelWorker) int {
	slots := map[uint64]bool{}
	for _, t := range m.where(func(t *modelTask) bool { return t.worker == w }) {
		slots[t.slot] = true
	}
	return len(slots)
}

func (m *model) free(w *modelWorker) int { return int(w.capacity.Slots) - m.load(w) }

func suits(w *modelWorker, t *modelTask) bool {
	isHandler := func(s string) bool { return strings.HasPrefix(s, "handler:") }
	lacks := func(need string) bool { return !slices.Contains(w.Has, need) }
	return !slices.ContainsFunc(t.Needs, lacks) && slices.ContainsFunc(t.Needs, isHandler) == slices.ContainsFunc(w.Has, isHandler)
}

// workerFor returns the worker that a task would get, or nil.
func (m *model) workerFor(t *modelTask) *modelWorker {
	var open []*modelWorker
	for _, w := range m.workers {
		if c := w.capacity; suits(w, t) && !c.Drain && !w.Exclusive && m.load(w) < int(c.Slots)*(1+c.Ahead) && m.fits(w, t) {
			open = append(open, w)
		}
	}
	if len(open) == 0 {
		return nil
	}
	best := slices.MinFunc(open, func(a, b *modelWorker) int {
		if t.alone {
			return m.load(a) - m.load(b)
		}
		if t.asks() {
			return 0
		}
		return m.free(b) - m.free(a)
	})
	if slices.Contains(open, t.homeWorker) && (m.free(t.homeWorker) > 0 || m.free(best) <= 0) {
		return t.homeWorker
	}
	return best
}

// limits returns the limits of a queue or key, and the memory of its rate.
func (m *model) limits(of keyName) (Limits, *int64) {
	q := m.queues[of.queue]
	if of.key == "" {
		return q.Limits, &q.Next
	}
	return q.KeyLimits, &m.keys[of].Next
}

// held reports whether a queue or key is at a limit, and until when if only its rate is the reason.
func (m *model) held(of keyName) (held bool, until int64) {
	l, next := m.limits(of)
	kept := m.count(of, m.reserves)
	switch {
	case of.key == "" && m.queues[of.queue].Paused, l.Concurrency > 0 && m.count(of, (*modelTask).booked)+kept >= int(l.Concurrency):
		return true, 0
	case l.Rate.Count > 0 && kept > 0:
		return max(*next, m.now)+int64(kept)*l.Rate.Interval() > m.now+l.Rate.Slack(), 0
	case l.Rate.Count > 0 && *next > m.now+l.Rate.Slack():
		return true, *next - l.Rate.Slack()
	}
	return false, 0
}

// limiters returns the names of the queue and, if it has one, the key of a task.
func (t *modelTask) limiters() []keyName { return slices.Compact([]keyName{{t.queue(), ""}, t.key()}) }

// jobIsFull reports whether the job of a task is held or at its limit.
func (m *model) jobIsFull(t *modelTask) bool {
	counted := m.where(func(o *modelTask) bool { return o.JobLimit == t.JobLimit && (o.booked() || m.reserves(o)) })
	return t.JobLimit.Held || (t.JobLimit.Concurrency > 0 && len(counted) >= int(t.JobLimit.Concurrency))
}

func (m *model) obstacle(t *modelTask) Obstacle {
	queue, _ := m.held(keyName{t.queue(), ""})
	key, _ := m.held(t.key())
	switch {
	case t.JobLimit.Held:
		return JobHeld
	case m.queues[t.queue()].Paused:
		return Paused
	case t.Key != "" && key:
		return KeyLimit
	case queue:
		return QueueLimit
	case m.jobIsFull(t):
		return JobAtLimit
	}
	return NoWorker
}

func byRank(a, b *modelTask) int {
	return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.order, b.order))
}

func (m *model) byTurn(a, b *modelTask) int {
	return cmp.Or(cmp.Compare(b.priority, a.priority),
		cmp.Compare(min(m.count(a.key(), m.reserves), 1), min(m.count(b.key(), m.reserves), 1)),
		cmp.Compare(m.count(a.key(), (*modelTask).booked), m.count(b.key(), (*modelTask).booked)),
		cmp.Compare(max(m.keys[a.key()].Served, a.order), max(m.keys[b.key()].Served, b.order)),
		cmp.Compare(a.order, b.order))
}

// owners returns the owners that have tasks.
func (m *model) owners() (list []string) {
	for _, t := range m.tasks {
		if o := t.Turns.OfOwner.Owner; o != "" && !slices.Contains(list, o) {
			list = append(list, o)
		}
	}
	return list
}

func (m *model) byShare(a, b *modelTask) int {
	running := func(s Share) int {
		return len(m.where(func(t *modelTask) bool { return t.Turns.OfOwner == s && t.booked() }))
	}
	return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(running(a.Turns.OfOwner), running(b.Turns.OfOwner)),
		cmp.Compare(max(m.served[a.Turns.OfOwner], a.order), max(m.served[b.Turns.OfOwner], b.order)), cmp.Compare(a.order, b.order))
}

// next is nextAmong for all tasks, with the turns of owners.
func (m *model) next(fair, exact bool) []*modelTask {
	list := m.nextAmong(always, fair, exact)
	if len(list) == 0 || list[0].Turns.OfOwner.Owner == "" || len(m.owners()) == 1 {
		return list
	}
	list = nil
	for _, o := range m.owners() {
		list = append(list, m.nextAmong(func(t *modelTask) bool { return t.Turns.OfOwner.Owner == o }, fair, exact)...)
	}
	return []*modelTask{slices.MinFunc(list, m.byShare)}
}

// nextAmong returns the tasks of which one must start next. There are two only if a better
// candidate with a key lacks a worker: it begins a turn of the keys unless Take has noticed that
// lack, or exact is set.
func (m *model) nextAmong(is func(*modelTask) bool, fair, exact bool) (list []*modelTask) {
	allowed := m.where(func(t *modelTask) bool { return is(t) && t.candidate && m.obstacle(t) == NoWorker })
	slices.SortFunc(allowed, byRank)
	startable := slices.DeleteFunc(slices.Clone(allowed), func(t *modelTask) bool { return m.workerFor(t) == nil && m.toReserve(t) == nil })
	if len(startable) == 0 {
		return nil
	}
	best := startable[0]
	if m.workerFor(best) == nil {
		return startable[:1]
	}
	hasKey := func(t *modelTask) bool { return t.Key != "" }
	if !fair || !hasKey(best) {
		list = append(list, best)
	}
	keyed := slices.DeleteFunc(startable, func(t *modelTask) bool { return !hasKey(t) })
	if fair && len(keyed) > 0 && (hasKey(best) || !exact && slices.ContainsFunc(allowed[:slices.Index(allowed, best)], hasKey)) {
		list = append(list, slices.MinFunc(keyed, m.byTurn))
	}
	return list
}

func (m *model) book(t *modelTask, w *modelWorker, slot uint64) {
	t.candidate, t.worker, t.slot = false, w, slot
	for _, name := range t.limiters() {
		if l, next := m.limits(name); l.Rate.Count > 0 {
			*next = max(*next, m.now) + l.Rate.Interval()
		}
	}
}

func (m *model) setQueue(name string, s Settings) {
	if s == (Settings{By: s.By}) {
		s.By = ""
	}
	m.queues[name].Settings = s
	names := []keyName{{name, ""}}
	for k := range m.keys {
		if k.queue == name {
			names = append(names, k)
		}
	}
	for _, name := range names {
		if l, next := m.limits(name); l.Rate.Count == 0 {
			*next = 0
		} else {
			*next = min(*next, m.now+l.Rate.Slack()+l.Rate.Interval())
		}
	}
}

func always(*modelTask) bool { return true }

// forgetKeys removes the keys without tasks whose rates no longer matter, and the shares without
// tasks.
func (m *model) forgetKeys() {
	maps.DeleteFunc(m.served, func(s Share, _ uint64) bool {
		return len(m.where(func(t *modelTask) bool { return t.Turns.OfOwner == s })) == 0
	})
	for name, k := range m.keys {
		if m.count(name, always) == 0 && k.Next <= m.now {
			delete(m.keys, name)
		}
	}
}

func (m *model) nextDeadline() (at int64) {
	at = m.nextUnserved()
	for _, t := range m.where(func(t *modelTask) bool { return t.candidate }) {
		for _, name := range t.limiters() {
			if _, until := m.held(name); until > 0 && (at == 0 || until < at) {
				at = until
			}
		}
	}
	return at
}

// queueState describes a queue and all its keys, the busiest first.
func (m *model) queueState(name string) (QueueState, []KeyState) {
	waits := func(t *modelTask) bool { return t.candidate }
	var keys []KeyState
	for of, k := range m.keys {
		if of.queue == name {
			keys = append(keys, KeyState{*k, m.count(of, (*modelTask).booked), m.count(of, waits)})
		}
	}
	slices.SortFunc(keys, func(a, b KeyState) int {
		return cmp.Or(b.Running+b.Waiting-a.Running-a.Waiting, cmp.Compare(a.Name, b.Name))
	})
	q := keyName{name, ""}
	return QueueState{
		QueueRecord: *m.queues[name], Tasks: m.count(q, always), Running: m.count(q, (*modelTask).booked), Waiting: m.count(q, waits), Keys: len(keys),
		Deferred: m.count(q, func(t *modelTask) bool { return t.deferred }),
		Limited:  m.count(q, func(t *modelTask) bool { return t.candidate && m.obstacle(t) != NoWorker }),
	}, keys
}

// records returns the content that the Store must have.
func (m *model) records() *memoryStore {
	s := newMemoryStore()
	maps.Copy(s.shares, m.served)
	for _, q := range m.queues {
		if q.Settings != (Settings{}) {
			s.PutQueue(*q)
		}
	}
	for _, k := range m.keys {
		if k.Next > 0 || k.Served > 0 {
			s.PutKey(*k)
		}
	}
	return s
}

// memoryStore implements Store with maps.
type memoryStore struct {
	queues map[string]QueueRecord
	keys   map[keyName]KeyRecord
	shares map[Share]uint64
}

func newMemoryStore() *memoryStore {
	return &memoryStore{map[string]QueueRecord{}, map[keyName]KeyRecord{}, map[Share]uint64{}}
}

func (s *memoryStore) PutQueue(r QueueRecord)       { s.queues[r.Name] = r }
func (s *memoryStore) DeleteQueue(name string)      { delete(s.queues, name) }
func (s *memoryStore) PutKey(r KeyRecord)           { s.keys[keyName{r.Queue, r.Name}] = r }
func (s *memoryStore) DeleteKey(queue, name string) { delete(s.keys, keyName{queue, name}) }
func (s *memoryStore) PutShare(r ShareRecord)       { s.shares[r.Share] = r.Served }
func (s *memoryStore) DeleteShare(name Share)       { delete(s.shares, name) }
