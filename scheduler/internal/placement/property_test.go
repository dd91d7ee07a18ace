package placement

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	_ "farm/internal/testutil/seeds"
)

const second = int64(1e9)

var queueNames = []string{DefaultQueue, "q1", "q2"}

// TestAgainstModel applies random changes to a Placement and to the model. Both must start the same
// tasks on the same workers, and describe and store the same, also after the Placement is loaded
// again.
func TestAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := &driver{store: newMemoryStore(), rnd: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)), fair: rapid.Bool().Draw(t, "fair"),
			exact: rapid.Bool().Draw(t, "exact")}
		d.p = New(d.store)
		d.asking = d.exact && rapid.Bool().Draw(t, "requests")
		d.limited = rapid.Bool().Draw(t, "limits of jobs")
		d.shared, d.served = d.exact && rapid.Bool().Draw(t, "owners"), map[Share]uint64{}
		d.jobLimits = map[string]JobLimit{"j1": {"j1", 1, false}, "j2": {"j2", 2, false}}
		d.queues, d.keys = map[string]*QueueRecord{}, map[keyName]*KeyRecord{}
		for _, name := range queueNames {
			d.queues[name] = &QueueRecord{Name: name}
		}
		for i := range 150 {
			for range 1 + d.rnd.IntN(3) { // one command can make several changes
				d.change()
				d.forgetKeys()
			}
			if err := errors.Join(d.follow(), d.assign(), d.compare(), d.settle()); err != nil {
				t.Fatalf("step %d: %v", i, err)
			}
		}
	})
}

// driver changes a Placement and the model in the same way.
type driver struct {
	model
	p         *Placement
	store     *memoryStore
	rnd       *rand.Rand
	fair      bool
	exact     bool
	asking    bool // tasks can have requirements
	limited   bool // tasks can have the limit of a job
	shared    bool // tasks can have owners
	jobLimits map[string]JobLimit
	last      uint64 // newest order
}

func (d *driver) one(in int) bool { return d.rnd.IntN(in) == 0 }

func (d *driver) nextOrder() uint64 {
	d.last++
	return d.last
}

// pick returns a random element, or the zero value for an empty list.
func pick[T any](d *driver, list []T) (x T) {
	if len(list) > 0 {
		x = list[d.rnd.IntN(len(list))]
	}
	return x
}

func (d *driver) labels() (list []string) {
	for _, x := range []string{"handler:h", "label:a", "label:b"} {
		if d.one(4) {
			list = append(list, x)
		}
	}
	return list
}

func (d *driver) drawCapacity() Capacity {
	return Capacity{Slots: d.rnd.Uint32N(4), Ahead: d.rnd.IntN(2), Drain: d.one(8)}
}

func (d *driver) drawLimits() (l Limits) {
	if d.one(3) {
		l.Concurrency = 1 + d.rnd.Uint32N(3)
	}
	if d.one(3) {
		l.Rate = Rate{Count: 1 + d.rnd.Uint32N(5), Period: second/20 + d.rnd.Int64N(5*second), Burst: d.rnd.Uint32N(4)}
	}
	return l
}

func (d *driver) change() {
	t, w := pick(d, d.tasks), pick(d, d.workers)
	switch n := d.rnd.IntN(40); {
	case n == 0 && d.limited && t != nil:
		d.limitJob(t.job)
	case n < 12 && len(d.tasks) < 30:
		d.submit()
	case n < 22:
		t = pick(d, d.where((*modelTask).booked))
		if t != nil {
			d.release(t)
			d.afterAttempt(t)
		}
	case n < 26 && t != nil && !t.booked():
		d.p.Dequeue(&t.task)
		d.setDeferred(t, false)
		t.candidate = false
		d.afterAttempt(t)
	case n < 32:
		d.now += d.rnd.Int64N(2 * second)
		d.p.SetTime(d.now)
		d.p.Expire()
	case n < 34:
		name := pick(d, queueNames)
		s := Settings{By: "somebody", Paused: d.one(6), Limits: d.drawLimits(), KeyLimits: d.drawLimits()}
		d.p.SetQueue(name, s, s.KeyLimits != d.queues[name].KeyLimits)
		d.setQueue(name, s)
	case n < 36 && w != nil:
		w.capacity = d.drawCapacity()
		d.p.SetCapacity(&w.Worker, w.capacity)
	case n < 37 && w != nil && d.one(2):
		d.drawOffer(w)
	case n < 37 && w != nil:
		w.capacity.Ahead = 0
		w.StopAhead()
	default:
		d.changeWorker(fmt.Sprint("w", d.rnd.IntN(5)))
	}
	d.p.UpdateServed()
}

// changeWorker adds, restarts or removes a worker.
func (d *driver) changeWorker(id string) {
	i, found := slices.BinarySearchFunc(d.workers, id, func(w *modelWorker, id string) int { return strings.Compare(w.ID, id) })
	if !found {
		d.workers = slices.Insert(d.workers, i, &modelWorker{Worker: Worker{ID: id}})
	}
	w := d.workers[i]
	for _, t := range d.where(func(t *modelTask) bool { return t.worker == w }) {
		d.release(t)
		d.enqueue(t)
	}
	if found && d.one(3) {
		d.workers = slices.Delete(d.workers, i, i+1)
		d.p.RemoveWorker(&w.Worker)
		return
	}
	w.Owner, w.Has, w.capacity = w, d.labels(), d.drawCapacity()
	d.p.SetCapacity(&w.Worker, w.capacity)
	d.drawOffer(w)
	d.p.AddWorkers(&w.Worker)
}

func (d *driver) submit() {
	t := &modelTask{Demand: Demand{Needs: d.labels(), Queue: pick(d, []string{"", DefaultQueue, "q1", "q2"}), Key: pick(d, []string{"", "", "a", "b", "c"})},
		priority: d.rnd.Int32N(5) / 3, order: d.nextOrder(), alone: d.one(15)}
	if d.limited && d.one(2) {
		t.job = pick(d, []string{"j1", "j2"})
		t.JobLimit = d.jobLimits[t.job]
	}
	if d.asking && d.one(2) {
		t.Requirement = d.drawRequirement()
	}
	if d.shared && !d.one(4) {
		t.Turns.OfOwner = Share{Owner: pick(d, []string{"ann", "bob", "cy"}), Queue: t.queue()}
	}
	if d.one(2) {
		t.homeWorker = pick(d, d.workers)
	}
	d.tasks = append(d.tasks, t)
	if t.Key != "" && d.keys[t.key()] == nil {
		d.keys[t.key()] = &KeyRecord{Queue: t.queue(), Name: t.Key}
	}
	d.join(t)
	d.setDeferred(t, d.one(5))
	if !t.deferred {
		d.enqueue(t)
	}
}

// limitJob changes or removes the limit of a job.
func (d *driver) limitJob(name string) {
	var limit JobLimit
	if name != "" && !d.one(4) {
		limit = JobLimit{name, 1 + d.rnd.Uint32N(3), false}
		if d.one(4) {
			limit = JobLimit{name, d.rnd.Uint32N(2), true}
		}
	}
	d.jobLimits[name] = limit
	for _, t := range d.where(func(t *modelTask) bool { return t.job == name }) {
		t.JobLimit = limit
		d.p.SetJobLimit(&t.task, limit, t.booked())
	}
}

func (d *driver) join(t *modelTask) {
	t.task = Task{Owner: t}
	d.p.Join(&t.task, t.Demand)
}

func (d *driver) enqueue(t *modelTask) {
	t.candidate = true
	d.p.Enqueue(&t.task, t.priority, Place{Order: t.order})
}

func (d *driver) setDeferred(t *modelTask, to bool) {
	if t.deferred {
		t.task.CountDeferred(-1)
	}
	t.deferred = to
	if to {
		t.task.CountDeferred(1)
	}
}

// afterAttempt queues a task again, defers it or ends it.
func (d *driver) afterAttempt(t *modelTask) {
	switch d.rnd.IntN(6) {
	case 0:
		d.enqueue(t)
	case 1:
		d.setDeferred(t, true)
	default:
		d.p.Leave(&t.task)
		d.tasks = without(d.tasks, t)
	}
}

func (d *driver) release(t *modelTask) {
	w, load := t.worker, d.load(t.worker)
	t.worker = nil
	w.Exclusive = w.Exclusive && !t.alone
	w.Busy = d.busy(w)
	served := uint64(0)
	turns := t.Turns.OfOwner.Owner != "" && len(d.owners()) > 1
	keyTakesTurns := d.fair && t.Key != ""
	if turns || keyTakesTurns {
		served = d.nextOrder()
		if turns {
			d.served[t.Turns.OfOwner] = served
		}
		if t.Key != "" {
			d.keys[t.key()].Served = served
		}
	}
	d.p.Release(Booking{Task: &t.task, Worker: &w.Worker, Shared: d.load(w) == load}, served)
}

// follow books a deferred task in the slot of another task, if that is allowed.
func (d *driver) follow() error {
	t, first := pick(d, d.where(func(t *modelTask) bool { return t.deferred && !t.alone })), pick(d, d.where((*modelTask).booked))
	if t == nil || first == nil || first.asks() {
		return nil
	}
	w, q := first.worker, d.queues[t.queue()]
	want := suits(w, t) && !w.capacity.Drain && !w.Exclusive && !q.Paused && q.Limits == Limits{} && (t.Key == "" || q.KeyLimits == Limits{})
	want = want && t.JobLimit == (JobLimit{}) && !t.asks() && !d.wanted(w)
	if w.CanFollow(&t.task) != want {
		return fmt.Errorf("task %d can follow on %s: %v", t.order, w.ID, !want)
	}
	if want {
		d.setDeferred(t, false)
		d.book(t, w, first.slot)
		d.drawEnd(t)
		d.p.Book(Booking{Task: &t.task, Worker: &w.Worker, Shared: true})
	}
	return nil
}

// assign starts all tasks that can start.
func (d *driver) assign() error {
	if d.exact && !d.p.exact {
		d.p.SetExact()
	}
	for next := d.p.Next(d.fair); next != nil; next = d.p.Next(d.fair) {
		t := next.Owner.(*modelTask)
		prefer := Preference{Alone: t.alone}
		if slices.Contains(d.workers, t.homeWorker) {
			prefer.HomeWorker = &t.homeWorker.Worker
		}
		got, want := d.p.Take(next, prefer), d.workerFor(t)
		switch {
		case got == nil && want == nil && t.asks():
			if err := d.followReservation(t); err != nil {
				return err
			}
			continue
		case got == nil && want == nil:
			continue
		case got == nil || want == nil || got.Owner != want:
			return fmt.Errorf("task %d gets worker %+v, want %+v", t.order, got, want)
		case !slices.Contains(d.next(d.fair, d.exact), t):
			return fmt.Errorf("task %d starts out of turn", t.order)
		}
		d.book(t, want, d.nextOrder())
		d.drawEnd(t)
		got.Exclusive = t.alone
		d.p.Book(Booking{Task: next, Worker: got})
	}
	if left := d.next(d.fair, d.exact); len(left) > 0 {
		return fmt.Errorf("task %d can start and waits", left[0].order)
	}
	d.reserved = nil
	return nil
}

// compare checks all queries, and the structure.
func (d *driver) compare() error {
	needs := map[string]bool{"[]": true}
	var live []*Task
	for _, t := range d.tasks {
		needs[fmt.Sprint(t.Needs)], live = true, append(live, &t.task)
		served := slices.ContainsFunc(d.workers, func(w *modelWorker) bool { return d.serves(w, t) })
		x := &t.task
		hasWrongState := x.IsCandidate() != t.candidate || x.Served() != served || x.HasKey() != (t.Key != "")
		hasWrongObstacle := t.candidate && d.p.Obstacle(x) != d.obstacle(t)
		if hasWrongState || hasWrongObstacle || !d.p.HasNeeds(t.Needs) {
			return fmt.Errorf("task %+v has obstacle %d and is served: %v", t, d.p.Obstacle(x), x.Served())
		}
	}
	for _, w := range d.workers {
		if w.Load() != d.load(w) {
			return fmt.Errorf("worker %s has load %d, want %d", w.ID, w.Load(), d.load(w))
		}
	}
	for _, name := range queueNames {
		want, keys := d.queueState(name)
		q := d.p.Queue(name)
		if exists := name == DefaultQueue || want != (QueueState{QueueRecord: QueueRecord{Name: name}}); exists != (q != nil) {
			return fmt.Errorf("queue %s exists: %v", name, q != nil)
		}
		if q != nil && (q.State() != want || !slices.Equal(q.Busiest(2), keys[:min(len(keys), 2)])) {
			return fmt.Errorf("queue %+v has keys %+v, want %+v and %+v", q.State(), q.Busiest(2), want, keys)
		}
	}
	if d.p.NeedsSets() != len(needs) || d.p.Keys() != len(d.keys) || d.p.NextDeadline() != d.nextDeadline() {
		return fmt.Errorf("%d sets of needs, %d keys and deadline %d, want %d, %d and %d", d.p.NeedsSets(), d.p.Keys(), d.p.NextDeadline(), len(needs), len(d.keys), d.nextDeadline())
	}
	return errors.Join(checkBuckets(d.p, live), checkGroups(d.p), checkLimiters(d.p), checkRequirements(d.p))
}

// settle sometimes checks the Store, and sometimes continues with a Placement that is loaded from
// it.
func (d *driver) settle() error {
	if !d.one(5) {
		return nil
	}
	d.p.Settle()
	if want := d.records(); d.p.Unsettled() > 0 || !reflect.DeepEqual(d.store, want) {
		return fmt.Errorf("the store has %+v, want %+v", d.store, want)
	}
	if d.one(4) {
		d.reload()
	}
	return nil
}

func (d *driver) reload() {
	d.p = New(d.store)
	d.p.SetTime(d.now)
	for _, q := range d.store.queues {
		d.p.LoadQueue(q)
	}
	for name, served := range d.store.shares {
		d.p.LoadShare(ShareRecord{name, served})
	}
	for _, k := range d.store.keys {
		d.p.LoadKey(k)
	}
	for _, w := range d.workers {
		w.Worker = Worker{Owner: w, ID: w.ID, Has: w.Has, Exclusive: w.Exclusive, Busy: w.Busy}
		d.p.SetOffer(&w.Worker, w.offers)
		d.p.SetCapacity(&w.Worker, w.capacity)
		d.p.AddWorkers(&w.Worker)
	}
	d.p.UpdateServed()
	slots := map[uint64]bool{}
	for _, t := range d.tasks {
		d.join(t)
		switch {
		case t.booked():
			d.p.LoadBooking(Booking{Task: &t.task, Worker: &t.worker.Worker, Shared: slots[t.slot]})
			slots[t.slot] = true
		case t.candidate:
			d.enqueue(t)
		default:
			t.task.CountDeferred(1)
		}
	}
	d.p.Loaded()
}
