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
// The budget never ends the process of a working copy. It asks the tracker to make the loop store
// its changes instead.

const (
	// watchInterval is the time between two measurements while a large namespace is loaded or
	// stored.
	watchInterval = 10 * time.Millisecond
	// deathGracePeriod is the longest wait for the end of an evicted process.
	deathGracePeriod = 2 * time.Second
	// staleTime is the idle time after which a process is evicted before larger ones.
	staleTime = 10 * time.Second
	// volatileBytes is the size from which an idle process can return enough garbage to be measured
	// again.
	volatileBytes = 16 << 20
	// The cache shrinks to 1/cachePart of the limit before any process is evicted.
	cachePart = 3
	// ownBytes is the memory of the worker's own process beside the namespaces, with some garbage.
	ownBytes = 24 << 20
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
	busy         []*Entry  // the entries that an attempt has claimed, see Entry.Claim
	reports      []transit // the reports with large changes
	dying        []Process // evicted, and perhaps still in memory
	lastTicket   uint64    // newest number given to an attempt that waits for its turn
	isWatched    bool      // a timer will call watch
	garbage      gcpace.Trimmer
}

// transit is the memory of a report until the leader's answer. The cache has the new variables by
// then, but the worker also keeps the old ones to undo the attempt.
type transit struct {
	attempt *attempts.Attempt
	bytes   int64
}

// isOver reports whether the report needs no further memory. A task that stores a working copy is
// not over while it waits, because it waits for a slot again after its process has encoded the
// changes.
func (t transit) isOver() bool {
	return t.attempt.State == attempts.Removed || (t.attempt.State == attempts.Waiting && !t.attempt.Stores())
}

// Open adds a process to the budget. The caller must hold the lock.
func (g *Agent) Open(p Process) *Entry {
	e := &Entry{agent: g, process: p}
	g.budget.entries = append(g.budget.entries, e)
	return e
}

// Close removes a process that has ended, or is about to. The caller must hold the lock.
func (e *Entry) Close() {
	if e == nil || e.isClosed {
		return
	}
	e.Release(0)
	e.isClosed = true
	c := &e.agent.budget
	c.entries = slices.DeleteFunc(c.entries, func(other *Entry) bool { return other == e })
}

// Release ends the claim of an attempt. bytes estimates the private memory of the process. The
// caller must hold the lock.
func (e *Entry) Release(bytes int64) {
	if e == nil || e.isClosed {
		return
	}
	c := &e.agent.budget
	if e.attempt != nil {
		c.busy = slices.DeleteFunc(c.busy, func(other *Entry) bool { return other == e })
	}
	if e.received > 0 {
		c.reports = append(c.reports, transit{attempt: e.attempt, bytes: e.received})
	}
	e.claim, e.idleSince = claim{}, time.Now()
	e.setBytes(bytes)
}

func (e *Entry) setBytes(bytes int64) {
	e.agent.budget.processBytes += bytes - e.bytes
	e.bytes = bytes
}

func (e *Entry) measure() { e.setBytes(e.process.Private()) }

func (e *Entry) isEvictable() bool { return e.attempt == nil && e.process.Worth() < Irreplaceable }

// ownShare returns the part of some bytes in the worker's own process that counts in the budget.
// That is all of them, or none on a node whose --own-memory covers them.
func (g *Agent) ownShare(bytes int64) int64 {
	if g.tracker.Limits.IsApart() {
		return 0
	}
	return bytes
}

// transitBytes returns the variables in the worker's own process that the cache does not count.
func (g *Agent) transitBytes() (bytes int64) {
	c := &g.budget
	c.reports = slices.DeleteFunc(c.reports, transit.isOver)
	for _, t := range c.reports {
		// A task in a store interval keeps no old variables to undo it.
		if !t.attempt.InStoreInterval() {
			bytes += t.bytes
		}
	}
	for _, e := range c.busy {
		bytes += e.fetching + e.received + e.passing
	}
	return g.ownShare(bytes)
}

// usedBytes returns the sum of the budget.
func (g *Agent) usedBytes() int64 {
	return g.budget.processBytes + g.tracker.TakenFromOffer() + g.transitBytes()
}

// evict frees memory until the budget is within its limit, or has nothing left that could go.
// While a namespace is loaded or stored, it leaves room for the growth until the next measurement.
func (g *Agent) evict() {
	t, c := g.tracker, &g.budget
	if t.Limits.Offered == 0 { // no limit
		return
	}
	// Ceiling is the offer plus half of attempts.ReserveBytes, and Plan is the offer plus a
	// quarter.
	limit := t.Limits.Ceiling()
	if slices.ContainsFunc(c.busy, (*Entry).isConverting) {
		limit = t.Limits.Plan()
	}
	for _, e := range c.busy {
		if !e.waits() {
			limit -= max(e.expected-e.bytes, 0) // the growth that is still expected of this process
		}
	}
	excess := func() int64 { return g.usedBytes() - limit }
	if excess() <= 0 {
		return
	}
	for _, e := range c.entries {
		if e.bytes >= volatileBytes {
			e.measure()
		}
	}
	// First drop the chunks of loops that the farm has too, then shrink the cache to its share,
	// then evict idle processes, and only then empty the rest of the cache.
	t.Shed(g.ownShare(excess()))
	t.Shrink(g.ownShare(min(excess(), t.LoadedBytes-limit/cachePart)))
	for excess() > 0 {
		victim := c.chooseVictim(time.Now())
		if victim == nil {
			break
		}
		c.dying = append(slices.DeleteFunc(c.dying, hasEnded), victim.process)
		victim.process.Evict()
	}
	t.Shrink(g.ownShare(excess()))
}

func hasEnded(p Process) bool { return p.Private() == 0 }

// makeRoom is evict, and waits for the end of the processes. Evicted processes have a low priority,
// so on a busy machine they could otherwise still hold their memory while the next namespace is
// loaded. The caller must hold the lock, which is released meanwhile.
func (g *Agent) makeRoom() {
	g.evict()
	c := &g.budget
	for began := time.Now(); time.Since(began) < deathGracePeriod; {
		c.dying = slices.DeleteFunc(c.dying, hasEnded)
		if len(c.dying) == 0 {
			return
		}
		g.mu.Unlock()
		time.Sleep(turnInterval)
		g.mu.Lock()
	}
	c.dying = nil
}

// chooseVictim returns the next process to evict, or nil. It compares the worth of the processes
// first, then prefers one that has been idle for staleTime, and then the largest. It does not evict
// the least recently used one, because a step visits its namespaces in turn, and needs exactly that
// process next.
func (c *memoryBudget) chooseVictim(now time.Time) (victim *Entry) {
	staleSize := func(e *Entry) int64 {
		if now.Sub(e.idleSince) > staleTime {
			return e.bytes
		}
		return 0
	}
	for _, e := range c.entries {
		if e.bytes == 0 || !e.isEvictable() {
			continue
		}
		if victim == nil {
			victim = e
		}
		byWorth := cmp.Compare(victim.process.Worth(), e.process.Worth())
		if cmp.Or(byWorth, cmp.Compare(staleSize(e), staleSize(victim)), cmp.Compare(e.bytes, victim.bytes)) > 0 {
			victim = e
		}
	}
	return victim
}

// review measures the processes that run an attempt, and aborts those whose namespace is too large
// by itself. Then it evicts until the budget is within its limit. The caller must hold the lock.
func (g *Agent) review() {
	for _, e := range g.budget.busy {
		e.measure()
		if e.isConverting() && e.refuseIfTooLarge() != nil {
			e.process.Abort()
		}
	}
	g.evict()
}

// watchSoon repeats review for as long as a namespace is loaded or stored. The caller must hold the
// lock.
func (g *Agent) watchSoon() {
	c := &g.budget
	isNeeded := len(c.reports) > 0 || slices.ContainsFunc(c.busy, (*Entry).isConverting)
	if isNeeded && !c.isWatched && !g.tracker.Draining {
		c.isWatched = true
		time.AfterFunc(watchInterval, g.watch)
	}
}

func (g *Agent) watch() {
	g.trim()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.review()
	g.budget.isWatched = false
	g.watchSoon()
}

// trim returns the garbage of the worker's own process to the system, if the budget lacks the room
// for it. The garbage of a node belongs to its --own-memory. The caller must not hold the lock.
func (g *Agent) trim() {
	// IsStated means that the operator has set --memory.
	if !g.cfg.WorkingCopies.IsStated || g.cfg.Node != "" {
		return
	}
	g.mu.Lock()
	room := g.tracker.Limits.Plan() + ownBytes - g.budget.processBytes
	live := g.tracker.LoadedBytes + g.transitBytes()
	var arriving int64
	for _, e := range g.budget.busy {
		arriving += e.passing
	}
	g.mu.Unlock()
	g.budget.garbage.Trim(room-arriving, live)
}
