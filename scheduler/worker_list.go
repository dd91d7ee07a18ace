package scheduler

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// workerList contains the workers with their tasks, and tells the placement about their changes. Each
// worker has a record w/<worker>.
type workerList struct {
	rec       Records
	placement *placement.Placement
	list      []*Worker                // by ID
	orders    map[string]standingOrder // by name, also of absent workers
	dirty     []*Worker
	running   int           // tasks of all workers
	lost      []LostAttempt // see TakeLost
	unseenEnd int64         // log time at which the next worker looks again for a folder; 0: never
	mayBind   bool          // a worker may have stopped taking new tasks, see draftHolders
}

func (l *workerList) index(id string) (int, bool) {
	return slices.BinarySearchFunc(l.list, id, func(w *Worker, id string) int { return strings.Compare(w.ID, id) })
}

// get returns a worker, or nil.
func (l *workerList) get(id string) *Worker {
	if i, ok := l.index(id); ok {
		return l.list[i]
	}
	return nil
}

func (l *workerList) add(w *Worker) {
	i, _ := l.index(w.ID)
	l.list = slices.Insert(l.list, i, w)
}

func (l *workerList) remove(w *Worker) {
	i, _ := l.index(w.ID)
	l.list = slices.Delete(l.list, i, i+1)
	l.placement.RemoveWorker(&w.place)
	l.rec.Delete("w/" + w.ID)
}

func (l *workerList) touch(w *Worker) {
	if !w.dirty {
		w.dirty = true
		l.dirty = append(l.dirty, w)
	}
}

// changed passes the capacity of a worker to the placement, and marks its record as changed.
func (l *workerList) changed(w *Worker) {
	l.placement.SetCapacity(&w.place, w.capacity())
	l.touch(w)
}

// measure updates the average duration of a worker's attempts. It uses whole nanoseconds, so
// that all replicas compute the same value.
func (l *workerList) measure(w *Worker, took int64) {
	w.Average = smoothed(w.Average, took)
	l.changed(w)
}

func smoothed(average, took int64) int64 {
	took = min(max(took, 0), 3600*second)
	return average + (took-average)/8
}

// measureReport calls measure for a report, unless the worker was at fault or lacked the folder. Such an attempt is short,
// and must not earn the worker more tasks in advance.
func (l *workerList) measureReport(t *TaskRecord, status Status, took int64) {
	if !status.faulted() && status != Elsewhere {
		l.measureIn(l.get(t.Worker), t.placing.Pool(), took)
		l.measureGuest(t, took)
	}
}

// stopAhead gives a worker no more work in advance, until it has reported short attempts again.
func (l *workerList) stopAhead(w *Worker) {
	w.Average = max(w.Average, lookahead)
	w.place.StopAhead()
	l.stopGuestsAhead(w)
	l.touch(w)
}

func (l *workerList) drain(c *DrainWorker) Result {
	w := l.get(c.Worker)
	if w == nil {
		return refuse(NotFound, "there is no worker %s", c.Worker)
	}
	w.Drain, l.mayBind = c.Drain, true
	l.changed(w)
	return Result{Code: OK}
}

func (l *workerList) setSlots(c *WorkerSlots) Result {
	w := l.get(c.Worker)
	switch {
	case w == nil || w.Incarnation != c.Incarnation:
		return refuse(Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	case c.Slots > MaxSlots:
		return refuse(Invalid, "a worker can have at most %d slots", MaxSlots)
	}
	w.Slots = c.Slots
	l.changed(w)
	return Result{Code: OK}
}

// holder returns the worker on which a namespace is placed, or nil. n can be nil.
func (l *workerList) holder(n *NamespaceRecord) *placement.Worker {
	if n == nil || n.Worker == "" {
		return nil
	}
	if w := l.get(n.Worker); w != nil && w.Incarnation == n.Incarnation {
		return &w.place
	}
	return nil
}

// attach adds a running task to its worker, and returns the booking for the placement.
func (l *workerList) attach(t *TaskRecord, w *Worker, shared bool, level uint64) placement.Booking {
	w.addTask(t)
	w.addBusy(t)
	w.place.Exclusive = w.place.Exclusive || t.suspect(level)
	l.running++
	return placement.Booking{Task: &t.placing, Worker: &w.place, Shared: shared, Loop: t.tenant(), Line: t.Home()}
}

// detach is the opposite of attach.
func (l *workerList) detach(t *TaskRecord, shared bool, level uint64) placement.Booking {
	w := l.get(t.Worker)
	w.removeTask(t)
	w.removeBusy(t)
	if w.place.Exclusive {
		w.findSuspect(level)
	}
	l.running--
	return placement.Booking{Task: &t.placing, Worker: &w.place, Shared: shared, Loop: t.tenant(), Line: t.Home()}
}

// ---- records ----

// settle writes the changed workers to the records.
func (l *workerList) settle() {
	for _, w := range l.dirty {
		w.dirty = false
		if l.get(w.ID) == w {
			l.rec.Put("w/"+w.ID, w.append(nil))
		}
	}
	l.dirty = l.dirty[:0]
}

func (w *Worker) append(b []byte) []byte {
	b = w.appendAverages(appendOwner(b, w.By))
	if w.Host != 0 {
		b = wire.AppendUint(append(b, hostedVersion), w.Host)
	}
	if w.DrainTimeout != 0 {
		b = wire.AppendInt(append(b, drainingVersion), w.DrainTimeout)
	}
	if len(w.Has) > 0 {
		b = append(b, optionsVersion)
	} else {
		b = append(b, recordVersion)
	}
	b = wire.AppendString(b, w.ID)
	b = wire.AppendUint(b, w.Incarnation)
	b = wire.AppendString(b, w.Node)
	b = wire.AppendUint(b, uint64(w.Slots))
	b = wire.AppendBool(b, w.Drain)
	b = wire.AppendInt(b, w.Average)
	if len(w.Has) > 0 {
		b = appendStrings(b, w.Has)
	}
	b = w.appendPatience(b)
	if !w.Offer.none() {
		b = w.Offer.append(b)
	}
	return b
}

func (l *workerList) load(b []byte) error {
	r := wire.NewReader(b)
	by, v := readOwner(r)
	var averages []poolAverage
	if v == pooledVersion {
		averages, v = readAverages(r), r.Byte()
	}
	var host uint64
	if v == hostedVersion {
		host, v = r.Uint(), r.Byte()
	}
	var drainTimeout int64
	if v == drainingVersion {
		drainTimeout, v = r.Int(), r.Byte()
	}
	if v != recordVersion && v != optionsVersion {
		return &VersionError{"worker record", v, optionsVersion}
	}
	w := &Worker{ID: r.String(), Incarnation: r.Uint(), Node: r.String(), Slots: uint32(r.Uint()), Drain: r.Bool(), Average: r.Int()}
	var has []string
	if v == optionsVersion {
		has = readStrings(r)
	}
	w.By, w.Host, w.DrainTimeout, w.averages = by, host, drainTimeout, averages
	w.equip(has)
	w.readPatience(r)
	if len(r.Rest()) > 0 {
		w.Offer = readOffer(r)
	}
	l.list = append(l.list, w)
	return r.Done()
}

// loaded passes the loaded workers to the placement.
func (l *workerList) loaded(level uint64) {
	l.findUnseenEnd()
	if level >= OwnAllocations {
		l.placement.ShareAllocations()
	}
	all := make([]*placement.Worker, len(l.list))
	for i, w := range l.list {
		l.placement.SetCapacity(&w.place, w.capacity())
		l.placement.SetOffer(&w.place, placement.Offer(w.Offer))
		w.place.SeeksFolders = w.canSeekFolders(level)
		for _, a := range w.averages {
			l.placement.SetAheadIn(&w.place, a.pool, aheadAt(a.average))
		}
		all[i] = &w.place
	}
	l.placement.AddWorkers(all...)
	l.placement.UpdateServed()
}
