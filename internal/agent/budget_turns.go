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
	// largeChange is the size in bytes of the variables from which their load or store needs a
	// turn.
	largeChange = 1 << 20
	// workingCopyTimeout is the longest wait for the store of a loop, which can be paused.
	workingCopyTimeout = time.Minute
)

// awaitTurn waits until the claim of the entry fits, or until nobody is left who could free memory.
// It returns early if stop reports true. The caller must hold the lock, which is released
// meanwhile.
func (e *Entry) awaitTurn(stop func() bool) {
	g := e.agent
	g.budget.lastTicket++
	e.ticket = g.budget.lastTicket
	// A read of a deployed object never waits for a turn.
	for began := time.Now(); !e.attempt.IsRead(); {
		isShort := e.isLarge() && g.plannedBytes(e) > g.tracker.Limits.Plan()
		e.awaitsWorkingCopies = isShort && time.Since(began) < workingCopyTimeout && e.mayAwaitWorkingCopies()
		g.askForStores()
		if !e.awaitsWorkingCopies && !e.mustLetPass(isShort) {
			break
		}
		g.mu.Unlock()
		time.Sleep(turnInterval)
		isStopped := stop()
		g.mu.Lock()
		if isStopped {
			break
		}
	}
	e.ticket, e.awaitsWorkingCopies = 0, false
	g.askForStores()
}

func (e *Entry) waits() bool { return e.ticket != 0 }

// mustLetPass reports whether a waiting attempt must let another attempt go first, by the rules at
// the top of the file. isShort means that its claim does not fit.
func (e *Entry) mustLetPass(isShort bool) bool {
	c := &e.agent.budget
	isReported := func(t transit) bool { return t.attempt.State == attempts.Reported }
	if isShort && slices.ContainsFunc(c.reports, isReported) {
		return true
	}
	return slices.ContainsFunc(c.busy, func(other *Entry) bool {
		switch {
		case other == e, !other.isLarge(), other.attempt.IsRead():
			return false
		case !other.waits(): // the other attempt has its turn
			return isShort && (other.stores || !e.stores)
		case e.stores, e.attempt.InStoreInterval() && !other.attempt.InStoreInterval():
			return false
		}
		return other.ticket < e.ticket || (isShort && other.stores) // both wait
	})
}

// mayAwaitWorkingCopies reports whether the attempt would fit after a store of the loops, and
// leaves them a slot.
func (e *Entry) mayAwaitWorkingCopies() bool {
	g := e.agent
	if e.attempt.InStoreInterval() || !g.cfg.WorkingCopies.IsStated || !g.tracker.IsCrowdedByWorkingCopies(e.peakBytes()) {
		return false
	}
	waiting := 0
	for _, other := range g.budget.busy {
		if other.waits() && !other.attempt.InStoreInterval() {
			waiting++
		}
	}
	return waiting < g.cfg.Slots
}

// askForStores tells the tracker for how much memory attempts wait.
func (g *Agent) askForStores() {
	g.tracker.Awaited = 0
	for _, e := range g.budget.busy {
		if e.awaitsWorkingCopies {
			g.tracker.Awaited = max(g.tracker.Awaited, e.peakBytes())
		}
	}
}

// plannedBytes estimates the memory that no eviction can free, if the attempt of next runs together
// with all attempts that do not wait. It includes room for the largest store that is yet to begin.
func (g *Agent) plannedBytes(next *Entry) int64 {
	c := &g.budget
	bytes := g.tracker.PinnedShare() + g.transitBytes()
	for _, t := range c.reports {
		bytes += g.ownShare(t.bytes)
	}
	for _, e := range c.entries {
		if e.attempt == nil && !e.isEvictable() {
			bytes += e.bytes
		}
	}
	var storing, largest int64
	for _, e := range c.busy {
		bytes += g.ownShare(e.attempt.Namespace.LoadedBytes())
		switch {
		case e.waits() && e != next:
			bytes += e.bytes
			continue
		case e.stores:
			storing += max(e.storeBytes()-g.ownShare(e.received), 0)
		default:
			largest = max(largest, e.storeBytes())
		}
		bytes += max(e.bytes, e.planned)
	}
	return bytes + max(storing, largest)
}

// ownBytes returns the memory of the attempt's namespace in the worker's own process.
func (e *Entry) ownBytes() int64 {
	return e.agent.ownShare(e.attempt.Namespace.LoadedBytes() + e.fetching)
}

// storeBytes returns the memory for encoding the changes, and for their copy in the worker.
func (e *Entry) storeBytes() int64 { return e.changing + e.agent.ownShare(e.changing) }

// peakBytes estimates the most memory that the attempt will take.
func (e *Entry) peakBytes() int64 { return max(e.bytes, e.planned) + e.ownBytes() + e.storeBytes() }

// isLarge reports whether the attempt has so many variables that it takes turns, and that the
// budget measures it often. The memory of a smaller attempt counts after its end.
func (e *Entry) isLarge() bool {
	// A process holds each variable twice, so the variables take half of held.
	return e.changing >= largeChange || e.held/2 >= attempts.LargeWorkingCopyBytes
}

// isConverting reports whether the process decodes or encodes variables, so that it runs no code of
// the task.
func (e *Entry) isConverting() bool { return e.phase != gcpace.Running && !e.waits() }
