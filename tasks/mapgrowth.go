package tasks

import "time"

// A map begins with small batches and few tasks. Both grow with what the results tell about the inputs.

const (
	// A map awaits the results of windowPerSlot tasks for each slot of the farm at once, but at
	// least minWindow and at most maxWindow.
	minWindow, maxWindow, windowPerSlot = 16, 128, 4
	// maxAhead and maxAheadBytes limit the tasks, and the bytes of their inputs, that a map submits
	// ahead of the results that its consumer has taken. aheadResults limits the expected bytes of
	// the results of these tasks, because the farm must store them.
	maxAhead, maxAheadBytes, aheadResults = 16_384, 64 << 20, 1 << 30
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

// adaptBatchSize changes the batch size so that a task takes taskTimeAim on its slot. It at most
// doubles the size at a time, because small batches make the farm look slower than it is. When the
// size is right, it lets the map submit further ahead. The arguments describe the newest task, and
// took is 0 if its time on the worker is not known.
func (m *mapper) adaptBatchSize(inputs int, took time.Duration) {
	if m.chunk > 0 {
		m.flow.setLimit(m.maxTasksAhead())
		return
	}
	passed := time.Since(m.adaptedAt) - m.consumerTime
	done, slots := m.completed.Load(), max(m.slots.Load(), 1)
	perSlot := float64(done-m.adaptedCount) / float64(slots) / max(passed, time.Microsecond).Seconds()
	aim := int(perSlot * taskTimeAim.Seconds())
	// On a busy farm, even short inputs finish at a low rate. But a queue may be meant to slow them down.
	if took > 0 && m.spec.Queue == "" && len(m.spec.Grants) == 0 {
		m.roundInputs, m.roundTook = m.roundInputs+inputs, m.roundTook+took
		aim = max(aim, int(taskTimeAim*time.Duration(m.roundInputs)/m.roundTook))
	}
	if m.yieldedResults > 0 && m.yieldedBytes > 0 {
		aim = min(aim, int(MaxChunkBytes/2*m.yieldedResults/m.yieldedBytes))
	}
	old := int(m.batchSize.Load())
	target := min(max(aim, 1), 2*old, m.largestBatch())
	m.roundTasks++
	if early := target == 2*old && m.roundTasks >= roundWindows*max(minWindow, windowPerSlot*int(slots)); passed < adaptInterval && !early {
		return
	}
	m.adaptedAt, m.adaptedCount, m.consumerTime, m.roundTasks = time.Now(), done, 0, 0
	m.roundInputs, m.roundTook = 0, 0
	m.batchSize.Store(int64(target))
	if target > old {
		m.rightRounds = 0
		return
	}
	m.rightRounds++
	if m.rightRounds >= steadyRounds {
		m.flow.setLimit(m.maxTasksAhead())
	}
}

// maxTasksAhead returns the number of tasks that the map may submit ahead of the taken results, so
// that the farm need not store too many results.
func (m *mapper) maxTasksAhead() int {
	perTask := m.yieldedBytes * m.batchSize.Load() / max(m.yieldedResults, 1)
	return int(min(max(aheadResults/max(perTask, 1), int64(m.maxAwaited)), maxAhead))
}
