package record

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// A deployment with Slots has a pool in the placement, so its calls neither take the ordinary slots
// of a worker nor wait for them. A pool is a separate set of slots on each worker.
//
// A worker with short attempts gets tasks in advance (see Lookahead), and has an average duration
// for each pool. With a common average, calls that wait for a server would keep the worker from
// getting any other tasks in advance, and quick tasks would let those calls pile up on one worker.

// PoolAverage is like Worker.Average for the calls of a deployment with slots.
type PoolAverage struct {
	Pool    string
	Average int64
}

// PooledVersion is the prefix of Worker.Averages in the record of a worker.
const PooledVersion = 191

// NewPool returns the slots for the calls of a version. The patterns of a service share them. The
// name has the number of the version, because the first pattern can leave its service. It has the
// number of slots, because a rollback can give the patterns different numbers. In a shared pool,
// the calls with the higher number could take all slots.
func (d *Deployment) NewPool() placement.Pool {
	if d.Slots == 0 {
		return placement.Pool{}
	}
	first := d.Pattern
	if len(d.Together) > 0 {
		first = d.Together[0]
	}
	return placement.Pool{Name: fmt.Sprint(first, " ", d.Version, " ", d.Slots), Slots: d.Slots}
}

// DeployedPool returns the pool of a live task's deployment, or the ordinary slots.
func (t *Task) DeployedPool() placement.Pool {
	if deployment := t.Deployment(); deployment != nil {
		return deployment.Pool
	}
	return placement.Pool{}
}

// OwnSlots returns the name and the number of its deployment's slots if a live task uses one of
// them, and otherwise zeros.
func (t *Task) OwnSlots() (pool string, slots uint32) {
	p := t.Placing.Pool()
	return p.Name, p.Slots
}

// FindAverage returns the index that a pool has or would get in Averages, and whether it is there.
func (w *Worker) FindAverage(pool string) (i int, found bool) {
	return slices.BinarySearchFunc(w.Averages, pool, func(a PoolAverage, pool string) int { return strings.Compare(a.Pool, pool) })
}

// AverageIn returns the smoothed duration of an attempt in a pool. Before the first report, it
// allows no work in advance.
func (w *Worker) AverageIn(pool placement.Pool) int64 {
	if pool.IsOrdinary() {
		return w.Average
	}
	if i, found := w.FindAverage(pool.Name); found {
		return w.Averages[i].Average
	}
	return Lookahead
}

// AheadFor returns the number of attempts that the worker gets in advance for each of the slots
// that a task uses.
func (w *Worker) AheadFor(task *Task) int {
	return max(AheadAt(w.AverageIn(task.Placing.Pool())), w.aheadAsNonLoopTask(task))
}

func (w *Worker) appendAverages(b []byte) []byte {
	if len(w.Averages) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, PooledVersion), uint64(len(w.Averages)))
	for _, a := range w.Averages {
		b = wire.AppendInt(wire.AppendString(b, a.Pool), a.Average)
	}
	return b
}

func readAverages(r *wire.Reader) (list []PoolAverage) {
	for range r.Count() {
		list = append(list, PoolAverage{Pool: r.String(), Average: r.Int()})
	}
	return list
}

// Thresholds of SlotHolders, in nanoseconds.
const (
	slowCall = int64(5e6) // shorter calls queue for the nodes rather than for slots
	LongWait = 2 * Second // a worker reports its use of processors only once a second
)

// SlotHolders finds the deployments whose slow calls fill slots of the worker, while other calls
// have waited long for these slots. It returns one running call of each such deployment. now is a
// log time.
func (w *Worker) SlotHolders(now int64) (occupants []*Task) {
	hasWaitedLong := func(candidate *placement.Task) bool {
		task := candidate.Owner.(*Task)
		return task.Deployment() != nil && now-max(task.Submitted, task.NotBefore) >= LongWait
	}
	examined := map[*Deployment]bool{}
	for _, task := range w.Tasks {
		deployment, pool := task.Deployment(), task.Placing.Pool()
		// A call with requirements has an ordinary slot, even if its deployment has a pool.
		if deployment == nil || examined[deployment] || task.Requirements() != nil {
			continue
		}
		isSlow := w.AverageIn(pool) >= slowCall || now-task.Began() >= LongWait
		if !isSlow {
			continue
		}
		examined[deployment] = true
		isFull := w.Place.LoadIn(pool) >= w.Place.SlotsIn(pool)
		if isFull && slices.ContainsFunc(w.Place.WaitingFor(pool), hasWaitedLong) {
			occupants = append(occupants, task)
		}
	}
	return occupants
}
