package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// A deployment with Slots has a pool in the placement, so its calls neither take the ordinary slots of a worker nor wait for them.
//
// A worker has an average duration for each pool. With a common average, calls that wait for a server would end the work in
// advance for all other tasks, and quick tasks would let those calls pile up on one worker.

// poolAverage is like Worker.Average for the calls of a deployment with slots.
type poolAverage struct {
	pool    string
	average int64
}

// pooledVersion precedes the format of a worker's record, and is followed by its averages.
const pooledVersion = 191

// newPool returns the slots for the calls of a version. The patterns of a service share them. The name has the number of the
// version, because the first pattern can leave its service. It has the number of slots, because a rollback can
// give the patterns different numbers. In a shared pool, the calls with the higher number could take all slots.
func (d *Deployment) newPool() placement.Pool {
	if d.Slots == 0 {
		return placement.Pool{}
	}
	first := d.Pattern
	if len(d.Together) > 0 {
		first = d.Together[0]
	}
	return placement.Pool{Name: fmt.Sprint(first, " ", d.Version, " ", d.Slots), Slots: d.Slots}
}

// deployedPool returns the pool of a live task's deployment, or the ordinary slots.
func (t *TaskRecord) deployedPool() placement.Pool {
	if d := t.Deployment(); d != nil {
		return d.pool
	}
	return placement.Pool{}
}

// OwnSlots returns the name and the number of its deployment's slots if a live task uses one of them, and otherwise zeros.
func (t *TaskRecord) OwnSlots() (pool string, slots uint32) {
	o := t.placing.Pool()
	return o.Name, o.Slots
}

func (w *Worker) findAverage(pool string) (int, bool) {
	return slices.BinarySearchFunc(w.averages, pool, func(a poolAverage, pool string) int { return strings.Compare(a.pool, pool) })
}

// averageIn returns the smoothed duration of an attempt in a pool. Before the first report, it allows no work in advance.
func (w *Worker) averageIn(o placement.Pool) int64 {
	if o.IsOrdinary() {
		return w.Average
	}
	if i, found := w.findAverage(o.Name); found {
		return w.averages[i].average
	}
	return lookahead
}

// aheadFor is Worker.ahead for the slots that a task uses.
func (w *Worker) aheadFor(t *TaskRecord) int {
	return max(aheadAt(w.averageIn(t.placing.Pool())), w.aheadAsGuest(t))
}

func (l *workerList) setAverage(w *Worker, pool string, average int64) {
	i, found := w.findAverage(pool)
	if !found {
		w.averages = slices.Insert(w.averages, i, poolAverage{pool: pool})
	}
	w.averages[i].average = average
	l.placement.SetAheadIn(&w.place, pool, aheadAt(average))
	l.touch(w)
}

// measureIn is measure for the slots of a pool.
func (l *workerList) measureIn(w *Worker, o placement.Pool, took int64) {
	if o.IsOrdinary() {
		l.measure(w, took)
		return
	}
	l.setAverage(w, o.Name, smoothed(w.averageIn(o), took))
}

// stopAheadIn is stopAhead for the slots of a pool.
func (l *workerList) stopAheadIn(w *Worker, o placement.Pool) {
	if o.IsOrdinary() {
		l.stopAhead(w)
		return
	}
	l.setAverage(w, o.Name, max(w.averageIn(o), lookahead))
}

// stopAheadAfter ends the work in advance in the slots for which a worker had more attempts than it could start.
func (s *State) stopAheadAfter(w *Worker, returned []AttemptRef) {
	if len(returned) == 0 {
		s.workers.stopAhead(w)
	}
	for _, a := range returned {
		var o placement.Pool
		if t := s.tasks.byID[a.Task]; t != nil {
			o = t.placing.Pool()
		}
		s.workers.stopAheadIn(w, o)
	}
}

// dropAverages removes the averages of the pools that no deployment has any longer.
func (s *State) dropAverages() {
	pools := map[string]bool{}
	for _, d := range s.deployments.present {
		pools[d.pool.Name] = true
	}
	for _, w := range s.workers.list {
		w.averages = slices.DeleteFunc(w.averages, func(a poolAverage) bool {
			if pools[a.pool] {
				return false
			}
			s.placement.SetAheadIn(&w.place, a.pool, 0)
			s.workers.touch(w)
			return true
		})
	}
}

func (w *Worker) appendAverages(b []byte) []byte {
	if len(w.averages) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, pooledVersion), uint64(len(w.averages)))
	for _, a := range w.averages {
		b = wire.AppendInt(wire.AppendString(b, a.pool), a.average)
	}
	return b
}

func readAverages(r *wire.Reader) (list []poolAverage) {
	for range r.Count() {
		list = append(list, poolAverage{pool: r.String(), average: r.Int()})
	}
	return list
}

// Thresholds of SlotHolders, in nanoseconds.
const (
	slowCall = int64(5e6) // shorter calls queue for the nodes rather than for slots
	longWait = 2 * second // a worker reports its use of processors only once a second
)

// SlotHolders returns one running call of each deployment whose slow calls have slots of the worker for which other calls
// have waited for some time. now is a log time.
func (w *Worker) SlotHolders(now int64) (occupants []*TaskRecord) {
	hasWaited := func(candidate *placement.Task) bool {
		t := candidate.Owner.(*TaskRecord)
		return t.Deployment() != nil && now-max(t.Submitted, t.NotBefore) >= longWait
	}
	examined := map[*Deployment]bool{}
	for _, t := range w.tasks {
		d, o := t.Deployment(), t.placing.Pool()
		if d == nil || examined[d] || t.Requirements() != nil {
			continue
		}
		if w.averageIn(o) < slowCall && now-t.Began() < longWait {
			continue
		}
		examined[d] = true
		if w.place.LoadIn(o) >= w.place.SlotsIn(o) && slices.ContainsFunc(w.place.WaitingFor(o), hasWaited) {
			occupants = append(occupants, t)
		}
	}
	return occupants
}
