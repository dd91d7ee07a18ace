package tasks

import (
	"sync"
	"time"

	"farm/api"
)

// A map begins with small batches and few tasks. Both grow with what the ended tasks tell about the inputs,
// whether or not the consumer has taken their results.

const (
	// A map awaits the results of windowPerSlot tasks for each slot of the farm at once, but at
	// least minWindow and at most maxWindow.
	minWindow, maxWindow, windowPerSlot = 16, 128, 4
	// maxAhead limits the unfinished tasks of a map, unless the slots of the farm need more.
	maxAhead = 16_384
	// maxUnread and maxUnreadBytes limit the tasks, and the bytes of their inputs, that a map submits
	// ahead of the results that its consumer has taken. maxUnreadResults limits the expected bytes of
	// the results of these tasks, because the farm must store them.
	maxUnread, maxUnreadBytes, maxUnreadResults = 100_000, 64 << 20, 1 << 30
	// steadyRounds is how often in a row the batch size must have been right before a map submits
	// further ahead than its window.
	steadyRounds = 3
	// taskTimeAim is the intended duration of a task: long enough to make the cost of a task
	// negligible, and short enough to spread the work evenly.
	taskTimeAim = 100 * time.Millisecond
	// adaptInterval is the interval at which a map adjusts its batch size.
	adaptInterval = 50 * time.Millisecond
	// roundWindows is the number of windows of tasks after which a map doubles its batch size before adaptInterval
	// has passed. Each batch remains a small part of the inputs that have been fast.
	roundWindows = 4
)

// growth is what a map knows about its ended tasks.
type growth struct {
	mu          sync.Mutex
	trials      bool  // the map can choose large batches, see package batches
	arrived     int   // number of tasks whose results have arrived
	results     int64 // number of their results
	resultBytes int64
	rightRounds int // how often in a row the batch size was right
	round       round
}

// round is the time since a map has adjusted its batch size.
type round struct {
	begun      time.Time
	doneBefore int64 // number of inputs that were done at that time
	tasks      int
	took       time.Duration // time that workers have reported for tasks
	inputs     int           // number of inputs that took covers
}

// noteArrival learns from the result of a task, which was submitted with the given number of inputs.
func (m *mapper) noteArrival(t *api.Task, inputs int) {
	g := &m.growth
	g.mu.Lock()
	defer g.mu.Unlock()
	g.arrived++
	m.flow.noteEnded(g.arrived)
	if n := len(t.GetResults()); n > 0 && n < inputs { // farm has divided the task
		inputs = n
		g.trials = false
	}
	if State(t.GetState()) != Succeeded {
		g.trials = false
	}
	g.results += int64(inputs)
	g.resultBytes += resultBytes(t)
	g.round.tasks++
	// On a busy farm, even short inputs finish at a low rate. But a queue may be meant to slow them down.
	if t.GetTook() > 0 && m.spec.Queue == "" && len(m.spec.Grants) == 0 {
		g.round.inputs += inputs
		g.round.took += time.Duration(t.GetTook())
	}
	m.adaptBatchSize()
	perTask := g.resultBytes * m.batchSize.Load() / g.results
	m.flow.limitUnread(int(maxUnreadResults / max(perTask, 1)))
}

// resultBytes returns the size of a task's results.
func resultBytes(t *api.Task) int64 {
	n := int64(len(t.GetValue())) + int64(t.GetLargeResult().GetSize())
	for _, result := range t.GetResults() {
		n += int64(len(result))
	}
	return n
}

// noteProgress learns from the job's record, which also counts the tasks whose results the map does not await yet.
func (m *mapper) noteProgress(job *api.Job) {
	m.growth.mu.Lock()
	defer m.growth.mu.Unlock()
	m.flow.noteEnded(int(job.GetSucceeded() + job.GetFailed()))
	m.doneInFarm.Store(max(m.doneInFarm.Load(), int64(job.GetDone())))
	if job.GetFailed() > 0 {
		m.growth.trials = false
	}
	m.adaptBatchSize()
}

// adaptBatchSize changes the batch size so that a task takes taskTimeAim on its slot. Beyond provenSize it at most
// doubles the size at a time, because small batches make the farm look slower than it is. When the
// size is right, it lets the map submit further ahead. The caller holds growth.mu.
func (m *mapper) adaptBatchSize() {
	g := &m.growth
	done := m.done()
	if done == g.round.doneBefore {
		return
	}
	if m.chunk > 0 {
		if g.results > 0 {
			m.flow.widen(maxAhead)
		}
		return
	}
	passed, slots := time.Since(g.round.begun), max(m.slots.Load(), 1)
	perSlot := float64(done-g.round.doneBefore) / float64(slots) / max(passed, time.Microsecond).Seconds()
	aim := int(perSlot * taskTimeAim.Seconds())
	if g.round.took > 0 {
		aim = max(aim, int(taskTimeAim*time.Duration(g.round.inputs)/g.round.took))
	}
	if g.resultBytes > 0 {
		aim = min(aim, int(MaxChunkBytes/2*g.results/g.resultBytes))
	}
	old := int(m.batchSize.Load())
	target := min(max(aim, 1), 2*old, m.largestBatch())
	early := target == 2*old && g.round.tasks >= roundWindows*max(minWindow, windowPerSlot*int(slots))
	if leap := min(aim, m.provenSize(done, slots)); leap >= 2*old {
		target, early = leap, true
	}
	if passed < adaptInterval && !early {
		return
	}
	g.round = round{begun: time.Now(), doneBefore: done}
	m.batchSize.Store(int64(target))
	if target > old {
		g.rightRounds = 0
		return
	}
	g.rightRounds++
	if g.rightRounds >= steadyRounds {
		m.flow.widen(maxAhead)
	}
}

// provenSize returns the size to which batches can grow at once if the map uses trials: a window of tasks has as many
// inputs as are done. Beyond the usual size a wrong guess costs only a trial.
func (m *mapper) provenSize(done, slots int64) int {
	if !m.growth.trials {
		return 0
	}
	size := done / max(minWindow, windowPerSlot*slots)
	if size >= MaxChunk {
		return m.largestBatch()
	}
	return min(int(size), m.largestBatch())
}
