package fsm

import (
	"errors"

	"farm/fsm/overlay"
	"farm/internal/base/memory"
	"farm/internal/work/problem"
)

// A flush needs far more memory than the changed bytes: the scheduler encodes its tasks only then,
// and bbolt holds a new copy of each page on which a record changes. A generation is the set of
// records that have changed since the last flush. Its cost is an estimate of that memory, in bytes.
//
// A task or another object is unsettled if it has changed in the scheduler's memory, and the
// scheduler has not yet written its record to the generation.
const (
	recordCopies = 3       // copies of a record: in the overlay, with its checksum, and on a page
	recordCost   = 256     // the entries of a record in the lists of the overlay and of bbolt
	taskCopies   = 2       // a task in memory is larger than its record
	objectCost   = 4 << 10 // a changed namespace, key, job or worker can be alone on its page

	maxFlushCost     = 256 << 20
	flushCostDivisor = 12 // on a small node, the limit is the memory divided by this
)

// flushCostLimit returns the cost at which a generation takes no further entry.
func flushCostLimit() int { return int(min(maxFlushCost, memory.PartOfLimit(flushCostDivisor))) }

// costMeter follows the cost of the current generation. Its zero value belongs to an empty
// generation.
type costMeter struct {
	records   int // records of the generation that are already counted in pages
	tasks     int // unsettled tasks that are already counted
	taskBytes int // memory of these tasks
	logBytes  int // size of the applied entries, which a restart would read all at once
	pages     touchedPages
}

// flushCost counts the changes since its last call, and returns the cost of the current generation.
// The caller must hold mu. For raft's goroutine a read lock suffices, because no other reader uses
// the meter.
func (m *Machine) flushCost() int {
	if !m.dirty { // nothing has changed, so there is nothing to flush
		return 0
	}
	meter := &m.cost
	current := m.overlay.Current
	r := m.store.acquire()
	defer m.store.release(r)
	for _, changed := range current.Records[meter.records:] {
		prefix := prefixOf(changed.Key)
		meter.pages.touch(r.records.Cursor, prefix, changed.Key[len(prefix):])
	}
	tasks, liveBytes := m.state.UnsettledTasks(meter.tasks, func(prefix, id string, bytes int) {
		meter.pages.touch(r.records.Cursor, prefix, id)
		meter.taskBytes += bytes
	})
	meter.records, meter.tasks = len(current.Records), tasks
	meter.taskBytes = min(meter.taskBytes, liveBytes) // short tasks end before the flush

	// Unsettled counts the tasks too, so the difference is the number of other objects.
	unsettled := taskCopies*meter.taskBytes + objectCost*(m.state.Unsettled()-tasks)
	return costOfRecords(current) + unsettled + meter.pages.bytes + meter.logBytes
}

func costOfRecords(g *overlay.Generation) int {
	return recordCopies*g.Bytes + recordCost*len(g.Records)
}

// settle writes the scheduler's changed objects to the current generation. If the scheduler panics,
// the machine has failed afterwards. The caller must hold mu.
func (m *Machine) settle() {
	err := catchPanics("while it stored its changes", func() error {
		m.state.Settle()
		m.runPanicHook(nil)
		return nil
	})
	if panicked, isBug := errors.AsType[*problem.BugError](err); isBug {
		panicked.Late = true
	}
	if err != nil {
		m.fail(err)
	}
	m.cost.tasks, m.cost.taskBytes = 0, 0
}
