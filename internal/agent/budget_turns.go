package agent

import (
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/gcpace"
)

// A namespace of numbers takes three times its size while it is loaded: the worker has the encoded
// variables, and the process has them encoded and decoded. Storing adds two more copies of the
// changed ones. So an attempt waits in its slot before it loads, and again before it stores, unless
// that memory is free or can be evicted. For example, a worker with 256 MiB runs two namespaces at
// once if each has 20 MiB, but only one if each has 40 MiB.
//
// The waits cannot form a cycle:
//
//   - An attempt that will store waits only for those that are storing, until the leader has their
//     reports.
//   - Any other attempt also waits for those that run, and for those that have begun to wait
//     earlier.
//   - An attempt outside a store interval also waits for the store of the working copies that are
//     in its way. It leaves their loops a slot, and gives up after workingCopyTimeout. No attempt
//     in an interval waits for it meanwhile.

const (
	// turnInterval is the time between two checks of an attempt that waits for its turn.
	turnInterval = 2 * time.Millisecond
	// largeChangeBytes is the size in bytes of the variables from which their load or store needs a
	// turn.
	largeChangeBytes = 1 << 20
	// workingCopyTimeout is the longest wait for the store of a loop, which can be paused.
	workingCopyTimeout = time.Minute
)

// awaitTurn waits until the claim of the entry fits, or until nobody is left who could free memory.
// It returns early if stop reports true. The caller must hold the lock, which is released
// meanwhile.
func (e *Entry) awaitTurn(stop func() bool) {
	agent := e.agent
	agent.budget.lastTicket++
	e.ticket = agent.budget.lastTicket
	began := time.Now()
	for !e.attempt.IsRead() { // a read of a deployed object never waits for a turn
		lacksRoom := e.isLarge() && agent.plannedBytes(e) > agent.tracker.Limits.Plan()
		e.awaitsWorkingCopies = lacksRoom && time.Since(began) < workingCopyTimeout && e.mayAwaitWorkingCopies()
		agent.updateAwaitedBytes()
		if !e.awaitsWorkingCopies && !e.mustYield(lacksRoom) {
			break
		}
		agent.mu.Unlock()
		time.Sleep(turnInterval)
		isStopped := stop()
		agent.mu.Lock()
		if isStopped {
			break
		}
	}
	e.ticket, e.awaitsWorkingCopies = 0, false
	agent.updateAwaitedBytes()
}

func (e *Entry) awaitsTurn() bool { return e.ticket != 0 }

// mustYield reports whether a waiting attempt must let another attempt go first, by the rules at
// the top of the file. lacksRoom means that its claim does not fit.
func (e *Entry) mustYield(lacksRoom bool) bool {
	budget := &e.agent.budget
	isReported := func(report reportInTransit) bool { return report.attempt.State == attempts.Reported }
	if lacksRoom && slices.ContainsFunc(budget.reports, isReported) {
		return true
	}
	return slices.ContainsFunc(budget.claimed, func(other *Entry) bool {
		if other == e || !other.isLarge() || other.attempt.IsRead() {
			return false
		}
		if !other.awaitsTurn() { // the other attempt loads, runs or stores, and will free memory
			return lacksRoom && (other.isStoring || !e.isStoring)
		}
		// Both attempts wait.
		hasPriority := e.isStoring || (e.attempt.InStoreInterval() && !other.attempt.InStoreInterval())
		if hasPriority {
			return false
		}
		return other.ticket < e.ticket || (lacksRoom && other.isStoring)
	})
}

// mayAwaitWorkingCopies reports whether the attempt would fit after a store of the loops, and
// leaves them a slot.
func (e *Entry) mayAwaitWorkingCopies() bool {
	agent := e.agent
	if e.attempt.InStoreInterval() || !agent.cfg.WorkingCopies.IsStated || !agent.tracker.IsCrowdedByWorkingCopies(e.peakBytes()) {
		return false
	}
	waiting := 0
	for _, other := range agent.budget.claimed {
		if other.awaitsTurn() && !other.attempt.InStoreInterval() {
			waiting++
		}
	}
	return waiting < agent.cfg.Slots
}

// updateAwaitedBytes tells the tracker for how much memory attempts wait.
func (a *Agent) updateAwaitedBytes() {
	a.tracker.Awaited = 0
	for _, entry := range a.budget.claimed {
		if entry.awaitsWorkingCopies {
			a.tracker.Awaited = max(a.tracker.Awaited, entry.peakBytes())
		}
	}
}

// plannedBytes estimates the memory that no eviction can free, if the attempt of next runs together
// with all attempts that do not wait. It includes room for the largest store that is yet to begin.
func (a *Agent) plannedBytes(next *Entry) int64 {
	budget := &a.budget
	bytes := a.tracker.PinnedShare() + a.transitBytes()
	for _, report := range budget.reports {
		bytes += a.countedInWorker(report.bytes)
	}
	for _, entry := range budget.entries {
		if entry.attempt == nil && !entry.isEvictable() {
			bytes += entry.bytes
		}
	}
	var runningStores, largestFutureStore int64
	for _, entry := range budget.claimed {
		bytes += a.countedInWorker(entry.attempt.Namespace.LoadedBytes())
		switch {
		case entry.awaitsTurn() && entry != next: // it does not grow while it waits
			bytes += entry.bytes
			continue
		case entry.isStoring:
			runningStores += max(entry.storeBytes()-a.countedInWorker(entry.receivedBytes), 0)
		default:
			largestFutureStore = max(largestFutureStore, entry.storeBytes())
		}
		bytes += max(entry.bytes, entry.loadedSize)
	}
	return bytes + max(runningStores, largestFutureStore)
}

// bytesInWorker returns the memory of the attempt's namespace in the worker's own process.
func (e *Entry) bytesInWorker() int64 {
	return e.agent.countedInWorker(e.attempt.Namespace.LoadedBytes() + e.fetchingBytes)
}

// storeBytes returns the memory for encoding the changes, and for their copy in the worker.
func (e *Entry) storeBytes() int64 { return e.changingBytes + e.agent.countedInWorker(e.changingBytes) }

// peakBytes estimates the most memory that the attempt will take.
func (e *Entry) peakBytes() int64 {
	return max(e.bytes, e.loadedSize) + e.bytesInWorker() + e.storeBytes()
}

// isLarge reports whether the attempt has so many variables that it takes turns, and that the
// budget measures it often. The memory of a smaller attempt counts after its end.
func (e *Entry) isLarge() bool {
	return e.changingBytes >= largeChangeBytes || e.heldBytes/copiesInProcess >= attempts.LargeWorkingCopyBytes
}

// isConverting reports whether the process decodes or encodes variables, so that it runs no code of
// the task.
func (e *Entry) isConverting() bool { return e.phase != gcpace.Running && !e.awaitsTurn() }
