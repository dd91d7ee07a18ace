package workers

import (
	"slices"
	"strings"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// List contains the workers with the tasks that are assigned to them, and tells the placement about
// their changes.
type List struct {
	rec       record.Records
	placement *placement.Placement

	all    []*record.Worker                // sorted by ID
	dirty  []*record.Worker                // those that the next Settle writes
	orders map[string]record.StandingOrder // by the name of the worker, which can be absent

	running      int                  // attempts that are assigned to all workers
	lost         []record.LostAttempt // attempts that TakeLost has not returned yet
	unseenEnd    int64                // log time at which a worker next looks for a folder; 0: never
	homesChanged bool                 // the next result of TakeHomesChanged
}

// workerPrefix begins the key of the record of a worker.
const workerPrefix = "w/"

// NewList returns a list without workers.
func NewList(rec record.Records, p *placement.Placement) List {
	return List{rec: rec, placement: p, orders: map[string]record.StandingOrder{}}
}

// All returns the workers, sorted by ID. The caller must not change the slice.
func (l *List) All() []*record.Worker { return l.all }

// Get returns a worker, or nil.
func (l *List) Get(id string) *record.Worker {
	if i, ok := l.index(id); ok {
		return l.all[i]
	}
	return nil
}

func (l *List) index(id string) (int, bool) {
	return slices.BinarySearchFunc(l.all, id, func(w *record.Worker, id string) int { return strings.Compare(w.ID, id) })
}

// Current returns the worker that a command names. It returns nil and the code Stale if that
// incarnation has ended.
func (l *List) Current(id string, incarnation uint64) (*record.Worker, record.Result) {
	w := l.Get(id)
	if w == nil || w.Incarnation != incarnation {
		return nil, record.Refuse(record.Stale, "incarnation %d of worker %s is not the current one", incarnation, id)
	}
	return w, record.Result{Code: record.OK}
}

// Patient is like Current, but also checks the feature level for the commands with which the farm
// waits for a silent worker.
func (l *List) Patient(id string, incarnation, level uint64) (*record.Worker, record.Result) {
	if level < since.Patience {
		return nil, record.Refuse(record.Invalid, "the farm waits for silent workers only from feature level %d on", since.Patience)
	}
	return l.Current(id, incarnation)
}

// Draining returns an incarnation of a worker if it drains, and otherwise nil.
func (l *List) Draining(id string, incarnation uint64) *record.Worker {
	if w := l.Get(id); w != nil && w.Incarnation == incarnation && w.Drain {
		return w
	}
	return nil
}

// HomeWorker returns the worker on which a namespace lives, or nil. n can be nil.
func (l *List) HomeWorker(n *record.Namespace) *placement.Worker {
	if n == nil || n.Worker == "" {
		return nil
	}
	if w := l.Get(n.Worker); w != nil && w.Incarnation == n.Incarnation {
		return &w.Place
	}
	return nil
}

// firstMaxWorkers is the greatest number of workers below the level ManyWorkers.
const firstMaxWorkers = 1_000

// Limit returns the greatest number of workers at a feature level.
func Limit(level uint64) int {
	if level < since.ManyWorkers {
		return firstMaxWorkers
	}
	return record.MaxWorkers
}

// Admit checks a registration, and returns the worker with its name, which it adds if there is
// none. isRestart means that w still is an earlier incarnation, whose tasks the caller must take
// away. If the code is OK, the caller must then call Register.
func (l *List) Admit(c *record.WorkerUp, level uint64) (w *record.Worker, isRestart bool, r record.Result) {
	if !record.ValidName(c.Worker) || c.Slots == 0 || c.Slots > record.MaxSlots || len(c.Node) > record.MaxIDBytes {
		return nil, false, record.Refuse(record.Invalid, "the worker needs a valid name and 1 to %d slots", record.MaxSlots)
	}
	if r := record.FirstRefusal(record.PropertiesAllowed("the worker has", c.Has, record.MaxHas), c.Offer.Allowed(level)); r.Code != record.OK {
		return nil, false, r
	}
	w = l.Get(c.Worker)
	switch {
	case l.isStopped(c):
		return nil, false, record.Refuse(record.Conflict, "an operator has stopped worker %s", c.Worker)
	case w == nil && len(l.all) >= Limit(level):
		return nil, false, record.Refuse(record.Limit, "there are %d workers, which is the limit", len(l.all))
	case w == nil:
		w = &record.Worker{ID: c.Worker, Average: record.InitialAverage}
		i, _ := l.index(w.ID)
		l.all = slices.Insert(l.all, i, w)
		return w, false, record.Result{Code: record.OK}
	case c.Incarnation == w.Incarnation:
		return nil, false, record.Result{Code: record.Duplicate}
	case c.Incarnation < w.Incarnation:
		return nil, false, record.Refuse(record.Stale, "worker %s has a newer incarnation, %d", c.Worker, w.Incarnation)
	}
	return w, true, record.Result{Code: record.OK}
}

// Register copies the incarnation, the slots and the labels of a registration to the worker that
// Admit has returned. The worker gets no tasks until Activate.
func (l *List) Register(w *record.Worker, c *record.WorkerUp, level uint64) {
	w.Incarnation, w.Node, w.Slots = c.Incarnation, c.Node, c.Slots
	l.applyOrder(w)
	w.Equip(c.Has)
	w.Place.SeeksFolders = w.CanSeekFolders(level)
}

// Activate lets the placement use a worker that has registered.
func (l *List) Activate(w *record.Worker, o record.Offer) {
	l.Changed(w)
	l.SetOffer(w, o)
	l.placement.AddWorkers(&w.Place)
}

// Regroup tells the placement that any worker may now satisfy other needs.
func (l *List) Regroup() {
	all := make([]*placement.Worker, len(l.all))
	for i, w := range l.all {
		all[i] = &w.Place
	}
	l.placement.AddWorkers(all...)
}

// Remove removes a worker that has no tasks.
func (l *List) Remove(w *record.Worker) {
	i, _ := l.index(w.ID)
	l.all = slices.Delete(l.all, i, i+1)
	l.placement.RemoveWorker(&w.Place)
	l.rec.Delete(workerPrefix + w.ID)
}

// Drain applies a DrainWorker.
func (l *List) Drain(c *record.DrainWorker) record.Result {
	w := l.Get(c.Worker)
	if w == nil {
		return record.Refuse(record.NotFound, "there is no worker %s", c.Worker)
	}
	w.Drain, l.homesChanged = c.Drain, true
	l.Changed(w)
	return record.Result{Code: record.OK}
}

// MarkHomesChanged records that a home worker may have stopped taking new tasks. A loop that has
// working copies there must still be able to store them, so its waiting tasks need another look.
func (l *List) MarkHomesChanged() { l.homesChanged = true }

// TakeHomesChanged reports whether a drain or MarkHomesChanged has occurred since its last call.
func (l *List) TakeHomesChanged() (changed bool) {
	changed, l.homesChanged = l.homesChanged, false
	return changed
}

// SetSlots applies a WorkerSlots.
func (l *List) SetSlots(c *record.WorkerSlots) record.Result {
	w, r := l.Current(c.Worker, c.Incarnation)
	switch {
	case w == nil:
		return r
	case c.Slots > record.MaxSlots:
		return record.Refuse(record.Invalid, "a worker can have at most %d slots", record.MaxSlots)
	}
	w.Slots = c.Slots
	l.Changed(w)
	return r
}

// ReplaceOffer applies a WorkerOffers.
func (l *List) ReplaceOffer(c *record.WorkerOffers, level uint64) record.Result {
	w, r := l.Current(c.Worker, c.Incarnation)
	if w == nil {
		return r
	}
	r = c.Offer.Allowed(level)
	if r.Code == record.OK && level >= since.Resources {
		l.SetOffer(w, c.Offer)
	}
	return r
}

// SetOffer replaces the resources and the lifetime of a worker.
func (l *List) SetOffer(w *record.Worker, o record.Offer) {
	w.Offer = o
	l.placement.SetOffer(&w.Place, placement.Offer(o))
	l.Touch(w)
}

// Attach adds a running task to its worker, and returns the booking for the placement. shared means
// that the task uses the slot of an earlier task of its namespace.
func (l *List) Attach(t *record.Task, w *record.Worker, shared bool, level uint64) placement.Booking {
	w.AddTask(t)
	w.AddBusy(t)
	// A suspect task may have caused the loss of earlier workers, so it runs alone.
	w.Place.Exclusive = w.Place.Exclusive || t.Suspect(level)
	l.running++
	return placement.Booking{Task: &t.Placing, Worker: &w.Place, Shared: shared, Loop: t.Tenant(), Line: t.Home()}
}

// Detach is the opposite of Attach.
func (l *List) Detach(t *record.Task, shared bool, level uint64) placement.Booking {
	w := l.Get(t.Worker)
	w.RemoveTask(t)
	w.RemoveBusy(t)
	if w.Place.Exclusive {
		w.FindSuspect(level)
	}
	l.running--
	return placement.Booking{Task: &t.Placing, Worker: &w.Place, Shared: shared, Loop: t.Tenant(), Line: t.Home()}
}

// Running returns the number of attempts that are assigned to all workers.
func (l *List) Running() int { return l.running }

// SwapAttempts exchanges the first and the second attempt of a task. The second attempt runs beside
// the first, and has a record.Task of its own. The bookings of both in the placement are alike, so
// they stay.
func (l *List) SwapAttempts(t *record.Task) {
	a := t.SecondAttempt()
	t.Attempt, a.Attempt = a.Attempt, t.Attempt
	t.Worker, a.Worker = a.Worker, t.Worker
	t.Incarnation, a.Incarnation = a.Incarnation, t.Incarnation
	t.Started, a.Started = a.Started, t.Started
	t.Options.Resent, a.Options.Resent = a.Options.Resent, t.Options.Resent
	t.Seq, a.Seq = a.Seq, t.Seq
	t.WorkerIndex, a.WorkerIndex = a.WorkerIndex, t.WorkerIndex
	l.Get(t.Worker).Tasks[t.WorkerIndex] = t
	l.Get(a.Worker).Tasks[a.WorkerIndex] = a
}

// MachineAccessAllowed checks that a worker machine reports only on namespaces that it has
// received. It may name others only to ask for them.
func (l *List) MachineAccessAllowed(t *record.Task, c *record.Complete) record.Result {
	// Only a worker machine has a token in By. With the status Incomplete, it asks for namespaces.
	if w := l.Get(t.Worker); w.By != "" && (c.Status != record.Incomplete || len(c.Access.Writes) > 0) {
		if names := c.Access.NewNames(t); len(names) > 0 {
			return record.Refuse(record.Denied, "worker %s reported on namespace %s, which the task does not import", w.ID, names[0])
		}
	}
	return record.Result{Code: record.OK}
}

// RecordLost records the attempts that a lost worker had begun, for monitoring. It drops the
// attempts of earlier log entries, in case nobody calls TakeLost.
func (l *List) RecordLost(begun []*record.Task, now int64) {
	if len(l.lost) > 0 && l.lost[0].Ended != now {
		l.lost = nil
	}
	for _, t := range begun {
		t.Ready = now
		l.lost = append(l.lost, record.LostAttempt{Task: t, Number: t.Attempt, Worker: t.Worker, Started: t.Started, Ended: now})
	}
}

// TakeLost returns the attempts that RecordLost has recorded since the last call.
func (l *List) TakeLost() (lost []record.LostAttempt) {
	lost, l.lost = l.lost, nil
	return lost
}

// Changed passes the capacity of a worker to the placement, and calls Touch.
func (l *List) Changed(w *record.Worker) {
	l.placement.SetCapacity(&w.Place, w.Capacity())
	l.Touch(w)
}

// Touch makes the next Settle write the record of a worker.
func (l *List) Touch(w *record.Worker) {
	if !w.Dirty {
		w.Dirty = true
		l.dirty = append(l.dirty, w)
	}
}

// Unsettled returns the number of workers that the next Settle writes.
func (l *List) Unsettled() int { return len(l.dirty) }

// Settle writes the changed workers to their records.
func (l *List) Settle() {
	for _, w := range l.dirty {
		w.Dirty = false
		// A worker that was removed since must not get its record back.
		if l.Get(w.ID) == w {
			l.rec.Put(workerPrefix+w.ID, w.Append(nil))
		}
	}
	l.dirty = l.dirty[:0]
}

// Load reads the workers, their standing orders and the folders that they have not seen. Loaded
// must follow.
func (l *List) Load() error {
	if err := record.LoadEach(l.rec, workerPrefix, l.loadWorker); err != nil {
		return err
	}
	if err := record.LoadEach(l.rec, orderPrefix, l.loadOrder); err != nil {
		return err
	}
	return record.LoadEach(l.rec, unseenPrefix, l.loadUnseen)
}

func (l *List) loadWorker(b []byte) error {
	w, err := record.DecodeWorker(b)
	if err == nil {
		l.all = append(l.all, w)
	}
	return err
}

// Loaded passes the loaded workers to the placement.
func (l *List) Loaded(level uint64) {
	l.findUnseenEnd()
	if level >= since.OwnAllocations {
		l.placement.ShareAllocations()
	}
	for _, w := range l.all {
		l.placement.SetCapacity(&w.Place, w.Capacity())
		l.placement.SetOffer(&w.Place, placement.Offer(w.Offer))
		w.Place.SeeksFolders = w.CanSeekFolders(level)
		for _, a := range w.Averages {
			l.placement.SetAheadIn(&w.Place, a.Pool, record.AheadAt(a.Average))
		}
	}
	l.Regroup()
	l.placement.UpdateServed()
}
