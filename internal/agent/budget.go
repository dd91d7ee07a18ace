package agent

import (
	"cmp"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/gcpace"
)

// One memory budget counts all the memory that namespaces take on a worker: their processes, the
// cache, the working copies, and the changes on their way to the farm. Its limit is the worker's
// --memory. The budget has three means, from the mildest to the hardest:
//
//   - It evicts cached variables and idle processes (this file).
//   - It lets large namespaces take turns to load and to store (budget_turns.go).
//   - It refuses an attempt whose namespace does not fit even alone (budget_phases.go).
//
// Any task can change all its variables, but most change few. Only the turns assume the worst case.
// Evictions and refusals rely on measurements, and on the sizes of the variables in transit.
//
// Each process has an Entry in the budget, which an attempt claims while it runs in that process.
// The "worker's own process" is the one with the agent, and holds the cache of namespaces.
//
// The budget never ends the process of a working copy. It asks the tracker to make the loop store
// its changes instead.

const (
	// enforceInterval is the time between two measurements while a large namespace is loaded or
	// stored.
	enforceInterval = 10 * time.Millisecond
	// deathGracePeriod is the longest wait for the end of an evicted process.
	deathGracePeriod = 2 * time.Second
	// staleTime is the idle time after which a process is evicted before larger ones.
	staleTime = 10 * time.Second
	// remeasureBytes is the size from which an idle process can return enough garbage to be
	// measured again.
	remeasureBytes = 16 << 20
	// The cache shrinks to 1/cacheDivisor of the limit before any process is evicted.
	cacheDivisor = 3
	// workerBaseBytes is the memory of the worker's own process beside the namespaces, with some
	// garbage.
	workerBaseBytes = 24 << 20
)

// Worth ranks an idle process by the work that its eviction would destroy.
type Worth int

// The worths, in ascending order.
const (
	Useless           Worth = iota // its namespace or its working copy is gone
	Warm                           // it saves the next task a load
	AwaitsWorkingCopy              // it will keep the next working copy of its namespace
	Irreplaceable                  // it keeps a working copy, or does other work
)

// Process is a process of an executor that can hold a namespace. The agent holds the lock when it
// calls a method.
type Process interface {
	// Private measures the memory that the process shares with no other one, in bytes.
	Private() int64
	// Worth describes the process while it has no attempt.
	Worth() Worth
	// Evict ends the process while it has no attempt, and closes its entry.
	Evict()
	// Abort kills the process during an attempt. Entry.Refusal has the reason.
	Abort()
}

// Entry is a process in the budget. A nil Entry stands for a process that does not count.
type Entry struct {
	agent     *Agent
	process   Process
	bytes     int64 // at the last measurement
	isClosed  bool
	idleSince time.Time
	claim
}

// memoryBudget is guarded by the agent's lock.
type memoryBudget struct {
	entries      []*Entry
	processBytes int64
	claimed      []*Entry          // the entries that an attempt has claimed, see Entry.Claim
	reports      []reportInTransit // the reports with large changes
	dying        []Process         // evicted, and perhaps still in memory
	lastTicket   uint64            // newest number given to an attempt that waits for its turn
	hasTimer     bool              // a timer will call enforceOnTimer
	garbage      gcpace.Trimmer
}

// reportInTransit is the memory of a report until the leader's answer. The cache has the new
// variables by then, but the worker also keeps the old ones to undo the attempt.
type reportInTransit struct {
	attempt *attempts.Attempt
	bytes   int64
}

// isOver reports whether the report needs no further memory. A task that stores a working copy is
// not over while it waits, because it waits for a slot again after its process has encoded the
// changes.
func (r reportInTransit) isOver() bool {
	state := r.attempt.State
	return state == attempts.Removed || (state == attempts.Waiting && !r.attempt.Stores())
}

// Open adds a process to the budget. The caller must hold the lock.
func (a *Agent) Open(p Process) *Entry {
	entry := &Entry{agent: a, process: p}
	a.budget.entries = append(a.budget.entries, entry)
	return entry
}

// Close removes a process that has ended, or is about to. The caller must hold the lock.
func (e *Entry) Close() {
	if e == nil || e.isClosed {
		return
	}
	e.Release(0)
	e.isClosed = true
	budget := &e.agent.budget
	budget.entries = slices.DeleteFunc(budget.entries, func(other *Entry) bool { return other == e })
}

// Release ends the claim of an attempt. bytes estimates the private memory of the process. The
// caller must hold the lock.
func (e *Entry) Release(bytes int64) {
	if e == nil || e.isClosed {
		return
	}
	budget := &e.agent.budget
	if e.attempt != nil {
		budget.claimed = slices.DeleteFunc(budget.claimed, func(other *Entry) bool { return other == e })
	}
	if e.receivedBytes > 0 {
		budget.reports = append(budget.reports, reportInTransit{attempt: e.attempt, bytes: e.receivedBytes})
	}
	e.claim = claim{}
	e.idleSince = time.Now()
	e.setBytes(bytes)
}

func (e *Entry) setBytes(bytes int64) {
	e.agent.budget.processBytes += bytes - e.bytes
	e.bytes = bytes
}

func (e *Entry) measure() { e.setBytes(e.process.Private()) }

func (e *Entry) isEvictable() bool { return e.attempt == nil && e.process.Worth() < Irreplaceable }

// countedInWorker returns the part of some bytes in the worker's own process that counts in the
// budget. That is all of them, or none on a node whose --own-memory covers them.
func (a *Agent) countedInWorker(bytes int64) int64 {
	if a.tracker.Limits.IsApart() {
		return 0
	}
	return bytes
}

// transitBytes returns the variables in the worker's own process that the cache does not count.
func (a *Agent) transitBytes() (bytes int64) {
	budget := &a.budget
	budget.reports = slices.DeleteFunc(budget.reports, reportInTransit.isOver)
	for _, report := range budget.reports {
		// A task in a store interval keeps no old variables to undo it.
		if !report.attempt.InStoreInterval() {
			bytes += report.bytes
		}
	}
	for _, entry := range budget.claimed {
		bytes += entry.fetchingBytes + entry.receivedBytes + entry.temporaryBytes
	}
	return a.countedInWorker(bytes)
}

// usedBytes returns the sum of the budget.
func (a *Agent) usedBytes() int64 {
	return a.budget.processBytes + a.tracker.TakenFromOffer() + a.transitBytes()
}

// evict frees memory until the budget is within its limit, or has nothing left that could go.
// While a namespace is loaded or stored, it leaves room for the growth until the next measurement.
func (a *Agent) evict() {
	tracker, budget := a.tracker, &a.budget
	if tracker.Limits.Offered == 0 { // no limit
		return
	}
	// Both limits lie a little above the offer, and Plan is the lower one.
	limit := tracker.Limits.Ceiling()
	if slices.ContainsFunc(budget.claimed, (*Entry).isConverting) {
		limit = tracker.Limits.Plan()
	}
	for _, entry := range budget.claimed {
		if !entry.awaitsTurn() {
			limit -= max(entry.expectedSize-entry.bytes, 0) // the growth that is still expected of this process
		}
	}
	excess := func() int64 { return a.usedBytes() - limit }
	if excess() <= 0 {
		return
	}
	for _, entry := range budget.entries {
		if entry.bytes >= remeasureBytes {
			entry.measure()
		}
	}
	// First drop the chunks of loops that the farm has too, then shrink the cache to its share,
	// then evict idle processes, and only then empty the rest of the cache.
	tracker.Shed(a.countedInWorker(excess()))
	beyondCacheShare := tracker.LoadedBytes - limit/cacheDivisor
	tracker.Shrink(a.countedInWorker(min(excess(), beyondCacheShare)))
	for excess() > 0 {
		victim := budget.chooseVictim(time.Now())
		if victim == nil {
			break
		}
		budget.dying = append(slices.DeleteFunc(budget.dying, hasEnded), victim.process)
		victim.process.Evict()
	}
	tracker.Shrink(a.countedInWorker(excess()))
}

func hasEnded(p Process) bool { return p.Private() == 0 }

// makeRoom calls evict, and waits until the evicted processes have ended. Evicted processes have a
// low priority, so on a busy machine they could otherwise still hold their memory while the next
// namespace is loaded. The caller must hold the lock, which is released meanwhile.
func (a *Agent) makeRoom() {
	a.evict()
	budget := &a.budget
	for began := time.Now(); time.Since(began) < deathGracePeriod; {
		budget.dying = slices.DeleteFunc(budget.dying, hasEnded)
		if len(budget.dying) == 0 {
			return
		}
		a.mu.Unlock()
		time.Sleep(turnInterval)
		a.mu.Lock()
	}
	budget.dying = nil
}

// chooseVictim returns the next process to evict, or nil. It compares the worth of the processes
// first, then prefers one that has been idle for staleTime, and then the largest. It does not evict
// the least recently used one, because a step visits its namespaces in turn, and needs exactly that
// process next.
func (b *memoryBudget) chooseVictim(now time.Time) (victim *Entry) {
	staleSize := func(entry *Entry) int64 {
		if now.Sub(entry.idleSince) > staleTime {
			return entry.bytes
		}
		return 0
	}
	for _, entry := range b.entries {
		if entry.bytes == 0 || !entry.isEvictable() {
			continue
		}
		if victim == nil {
			victim = entry
		}
		byWorth := cmp.Compare(victim.process.Worth(), entry.process.Worth())
		byStaleSize := cmp.Compare(staleSize(entry), staleSize(victim))
		bySize := cmp.Compare(entry.bytes, victim.bytes)
		if isBetterVictim := cmp.Or(byWorth, byStaleSize, bySize) > 0; isBetterVictim {
			victim = entry
		}
	}
	return victim
}

// enforceBudget measures the processes that run an attempt, and aborts those whose namespace is too
// large by itself. Then it evicts until the budget is within its limit. The caller must hold the
// lock.
func (a *Agent) enforceBudget() {
	for _, entry := range a.budget.claimed {
		entry.measure()
		if entry.isConverting() && entry.refuseIfTooLarge() != nil {
			entry.process.Abort()
		}
	}
	a.evict()
}

// scheduleEnforcement repeats enforceBudget for as long as a namespace is loaded or stored, or a
// report with large changes is in transit. A draining worker sets no further timer. The caller must
// hold the lock.
func (a *Agent) scheduleEnforcement() {
	budget := &a.budget
	isNeeded := len(budget.reports) > 0 || slices.ContainsFunc(budget.claimed, (*Entry).isConverting)
	if isNeeded && !budget.hasTimer && !a.tracker.Draining {
		budget.hasTimer = true
		time.AfterFunc(enforceInterval, a.enforceOnTimer)
	}
}

func (a *Agent) enforceOnTimer() {
	a.trimGarbage()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.enforceBudget()
	a.budget.hasTimer = false
	a.scheduleEnforcement()
}

// trimGarbage returns the garbage of the worker's own process to the system, if the budget lacks
// the room for it. The garbage of a node belongs to its --own-memory. The caller must not hold the
// lock.
func (a *Agent) trimGarbage() {
	// IsStated means that the operator has set --memory.
	if !a.cfg.WorkingCopies.IsStated || a.cfg.Node != "" {
		return
	}
	a.mu.Lock()
	room := a.tracker.Limits.Plan() + workerBaseBytes - a.budget.processBytes
	live := a.tracker.LoadedBytes + a.transitBytes()
	var arriving int64
	for _, entry := range a.budget.claimed {
		arriving += entry.temporaryBytes
	}
	a.mu.Unlock()
	a.budget.garbage.Trim(room-arriving, live)
}
