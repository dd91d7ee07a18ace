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
	dirty  []*record.Worker                // the workers whose records the next Settle writes
	orders map[string]record.StandingOrder // by the name of the worker, which can be absent

	running          int                  // attempts that are assigned to all workers
	lost             []record.LostAttempt // attempts that TakeLost has not returned yet
	nextUnseenExpiry int64                // log time at which a worker next looks for a folder, or never
	homesChanged     bool                 // the next result of TakeHomesChanged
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

// index returns the index that a worker has or would get in all, and whether it is there.
func (l *List) index(id string) (i int, found bool) {
	return slices.BinarySearchFunc(l.all, id, func(worker *record.Worker, id string) int { return strings.Compare(worker.ID, id) })
}

// Current returns the worker that a command names. It returns nil and the code Stale if that
// incarnation has ended.
func (l *List) Current(id string, incarnation uint64) (*record.Worker, record.Result) {
	worker := l.Get(id)
	if worker == nil || worker.Incarnation != incarnation {
		return nil, record.Refuse(record.Stale, "incarnation %d of worker %s is not the current one", incarnation, id)
	}
	return worker, record.Result{Code: record.OK}
}

// CurrentForSilence is Current for the commands WorkerSilent and WorkerHeard, with which the farm waits for a
// silent worker. It also refuses them below their feature level.
func (l *List) CurrentForSilence(id string, incarnation, level uint64) (*record.Worker, record.Result) {
	if level < since.Patience {
		return nil, record.Refuse(record.Invalid, "the farm waits for silent workers only from feature level %d on", since.Patience)
	}
	return l.Current(id, incarnation)
}

// Draining returns an incarnation of a worker if it drains, and otherwise nil.
func (l *List) Draining(id string, incarnation uint64) *record.Worker {
	if worker := l.Get(id); worker != nil && worker.Incarnation == incarnation && worker.Drain {
		return worker
	}
	return nil
}

// HomeWorker returns the worker on which a namespace lives, or nil. ns can be nil.
func (l *List) HomeWorker(ns *record.Namespace) *placement.Worker {
	if ns == nil || ns.Worker == "" {
		return nil
	}
	if worker := l.Get(ns.Worker); worker != nil && worker.Incarnation == ns.Incarnation {
		return &worker.Place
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

// A worker registers in three steps. Admit checks the command, Register copies its fields, and
// Activate lets the placement use the worker.

// Admit checks a registration, and returns the worker with its name, which it adds if there is
// none. isRestart means that the returned worker still has an earlier incarnation, whose tasks the
// caller must take away. If the code is OK, the caller must then call Register.
func (l *List) Admit(cmd *record.WorkerUp, level uint64) (worker *record.Worker, isRestart bool, r record.Result) {
	if !record.ValidName(cmd.Worker) || cmd.Slots == 0 || cmd.Slots > record.MaxSlots || len(cmd.Node) > record.MaxIDBytes {
		return nil, false, record.Refuse(record.Invalid, "the worker needs a valid name and 1 to %d slots", record.MaxSlots)
	}
	r = record.FirstRefusal(record.PropertiesAllowed("the worker has", cmd.Has, record.MaxHas), cmd.Offer.Allowed(level))
	if r.Code != record.OK {
		return nil, false, r
	}
	worker = l.Get(cmd.Worker)
	switch {
	case l.isStopped(cmd):
		return nil, false, record.Refuse(record.Conflict, "an operator has stopped worker %s", cmd.Worker)
	case worker == nil && len(l.all) >= Limit(level):
		return nil, false, record.Refuse(record.Limit, "there are %d workers, which is the limit", len(l.all))
	case worker == nil:
		worker = &record.Worker{ID: cmd.Worker, Average: record.InitialAverage}
		i, _ := l.index(worker.ID)
		l.all = slices.Insert(l.all, i, worker)
		return worker, false, record.Result{Code: record.OK}
	case cmd.Incarnation == worker.Incarnation:
		return nil, false, record.Result{Code: record.Duplicate}
	case cmd.Incarnation < worker.Incarnation:
		return nil, false, record.Refuse(record.Stale, "worker %s has a newer incarnation, %d", cmd.Worker, worker.Incarnation)
	}
	return worker, true, record.Result{Code: record.OK}
}

// Register copies the incarnation, the slots and the labels of a registration to the worker that
// Admit has returned. The worker gets no tasks until Activate.
func (l *List) Register(worker *record.Worker, cmd *record.WorkerUp, level uint64) {
	worker.Incarnation, worker.Node, worker.Slots = cmd.Incarnation, cmd.Node, cmd.Slots
	l.applyOrder(worker)
	worker.Equip(cmd.Has)
	worker.Place.SeeksFolders = worker.CanSeekFolders(level)
}

// Activate lets the placement use a worker that has registered.
func (l *List) Activate(worker *record.Worker, offer record.Offer) {
	l.Changed(worker)
	l.SetOffer(worker, offer)
	l.placement.AddWorkers(&worker.Place)
}

// Regroup tells the placement that any worker may now satisfy other needs.
func (l *List) Regroup() {
	all := make([]*placement.Worker, len(l.all))
	for i, worker := range l.all {
		all[i] = &worker.Place
	}
	l.placement.AddWorkers(all...)
}

// Remove removes a worker that has no tasks.
func (l *List) Remove(worker *record.Worker) {
	i, _ := l.index(worker.ID)
	l.all = slices.Delete(l.all, i, i+1)
	l.placement.RemoveWorker(&worker.Place)
	l.rec.Delete(workerPrefix + worker.ID)
}

// Drain begins or ends the drain of a worker. A worker that drains gets no new tasks.
func (l *List) Drain(cmd *record.DrainWorker) record.Result {
	worker := l.Get(cmd.Worker)
	if worker == nil {
		return record.Refuse(record.NotFound, "there is no worker %s", cmd.Worker)
	}
	worker.Drain = cmd.Drain
	l.homesChanged = true
	l.Changed(worker)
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

// SetSlots changes the number of slots of a worker.
func (l *List) SetSlots(cmd *record.WorkerSlots) record.Result {
	worker, r := l.Current(cmd.Worker, cmd.Incarnation)
	switch {
	case worker == nil:
		return r
	case cmd.Slots > record.MaxSlots:
		return record.Refuse(record.Invalid, "a worker can have at most %d slots", record.MaxSlots)
	}
	worker.Slots = cmd.Slots
	l.Changed(worker)
	return r
}

// ReplaceOffer checks the resources and the lifetime that a worker offers, and sets them.
func (l *List) ReplaceOffer(cmd *record.WorkerOffers, level uint64) record.Result {
	worker, r := l.Current(cmd.Worker, cmd.Incarnation)
	if worker == nil {
		return r
	}
	r = cmd.Offer.Allowed(level)
	if r.Code == record.OK && level >= since.Resources {
		l.SetOffer(worker, cmd.Offer)
	}
	return r
}

// SetOffer replaces the resources and the lifetime of a worker.
func (l *List) SetOffer(worker *record.Worker, offer record.Offer) {
	worker.Offer = offer
	l.placement.SetOffer(&worker.Place, placement.Offer(offer))
	l.Touch(worker)
}

// Attach adds a running task to its worker, and returns the booking for the placement. shared means
// that the task uses the slot of an earlier task of its namespace.
func (l *List) Attach(task *record.Task, worker *record.Worker, shared bool, level uint64) placement.Booking {
	worker.AddTask(task)
	worker.AddBusy(task)
	// A suspect task may have caused the loss of earlier workers, so it has its worker to itself.
	worker.Place.Exclusive = worker.Place.Exclusive || task.Suspect(level)
	l.running++
	return bookingOf(task, worker, shared)
}

// Detach is the opposite of Attach.
func (l *List) Detach(task *record.Task, shared bool, level uint64) placement.Booking {
	worker := l.Get(task.Worker)
	worker.RemoveTask(task)
	worker.RemoveBusy(task)
	if worker.Place.Exclusive {
		worker.FindSuspect(level)
	}
	l.running--
	return bookingOf(task, worker, shared)
}

func bookingOf(task *record.Task, worker *record.Worker, shared bool) placement.Booking {
	return placement.Booking{Task: &task.Placing, Worker: &worker.Place, Shared: shared, Loop: task.Tenant(), Line: task.Home()}
}

// Running returns the number of attempts that are assigned to all workers.
func (l *List) Running() int { return l.running }

// SwapAttempts exchanges the first and the second attempt of a task. The second attempt runs beside
// the first, and has a record.Task of its own. The bookings of both in the placement are alike, so
// they stay.
func (l *List) SwapAttempts(task *record.Task) {
	second := task.SecondAttempt()
	task.Attempt, second.Attempt = second.Attempt, task.Attempt
	task.Worker, second.Worker = second.Worker, task.Worker
	task.Incarnation, second.Incarnation = second.Incarnation, task.Incarnation
	task.Started, second.Started = second.Started, task.Started
	task.Options.Resent, second.Options.Resent = second.Options.Resent, task.Options.Resent
	task.Seq, second.Seq = second.Seq, task.Seq
	task.WorkerIndex, second.WorkerIndex = second.WorkerIndex, task.WorkerIndex
	l.Get(task.Worker).Tasks[task.WorkerIndex] = task
	l.Get(second.Worker).Tasks[second.WorkerIndex] = second
}

// MachineAccessAllowed checks that a worker machine, which is a worker with a token of its own,
// reports only on namespaces that it has received. It may name others only to ask for them.
func (l *List) MachineAccessAllowed(task *record.Task, report *record.Complete) record.Result {
	worker := l.Get(task.Worker)
	if worker.By == "" { // it has no token
		return record.Result{Code: record.OK}
	}
	if onlyAsks := report.Status == record.Incomplete && len(report.Access.Writes) == 0; onlyAsks {
		return record.Result{Code: record.OK}
	}
	if names := report.Access.NewNames(task); len(names) > 0 {
		return record.Refuse(record.Denied, "worker %s reported on namespace %s, which the task does not import", worker.ID, names[0])
	}
	return record.Result{Code: record.OK}
}

// RecordLost records the attempts that a lost worker had begun, for monitoring. It drops the
// attempts of earlier log times, in case nobody calls TakeLost.
func (l *List) RecordLost(begun []*record.Task, now int64) {
	if len(l.lost) > 0 && l.lost[0].Ended != now {
		l.lost = nil
	}
	for _, task := range begun {
		task.Ready = now // its wait for the next attempt begins
		l.lost = append(l.lost, record.LostAttempt{Task: task, Number: task.Attempt, Worker: task.Worker, Started: task.Started, Ended: now})
	}
}

// TakeLost returns the attempts that RecordLost has recorded since the last call.
func (l *List) TakeLost() (lost []record.LostAttempt) {
	lost, l.lost = l.lost, nil
	return lost
}

// Changed passes the capacity of a worker to the placement, and calls Touch.
func (l *List) Changed(worker *record.Worker) {
	l.placement.SetCapacity(&worker.Place, worker.Capacity())
	l.Touch(worker)
}

// Touch makes the next Settle write the record of a worker.
func (l *List) Touch(worker *record.Worker) {
	if !worker.Dirty {
		worker.Dirty = true
		l.dirty = append(l.dirty, worker)
	}
}

// Unsettled returns the number of workers that the next Settle writes.
func (l *List) Unsettled() int { return len(l.dirty) }

// Settle writes the changed workers to their records.
func (l *List) Settle() {
	for _, worker := range l.dirty {
		worker.Dirty = false
		// A worker that was removed since must not get its record back.
		if l.Get(worker.ID) == worker {
			l.rec.Put(workerPrefix+worker.ID, worker.Append(nil))
		}
	}
	l.dirty = l.dirty[:0]
}

// Load reads the workers, their standing orders and the folders that they have not seen. The caller
// must then call Loaded.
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
	worker, err := record.DecodeWorker(b)
	if err == nil {
		l.all = append(l.all, worker)
	}
	return err
}

// Loaded passes the loaded workers to the placement.
func (l *List) Loaded(level uint64) {
	l.updateUnseenExpiry()
	if level >= since.OwnAllocations {
		l.placement.ShareAllocations()
	}
	for _, worker := range l.all {
		l.placement.SetCapacity(&worker.Place, worker.Capacity())
		l.placement.SetOffer(&worker.Place, placement.Offer(worker.Offer))
		worker.Place.SeeksFolders = worker.CanSeekFolders(level)
		for _, entry := range worker.Averages {
			l.placement.SetAheadIn(&worker.Place, entry.Pool, record.AheadAt(entry.Average))
		}
	}
	l.Regroup()
	l.placement.UpdateServed()
}
