package worker

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/sandbox/confine"
	"farm/internal/work/warning"
	"farm/internal/worker/internal/subprocess"
)

// This file gives each attempt the memory and the processors that its task has asked for.
//
// A child process holds the variables of a namespace besides the data of the running cell. If both
// counted against the task, even a tiny cell would fail in a large namespace. So the child gets
// extra memory for its namespace, called the namespace overhead. If a task asks for 100 MiB and the
// variables take 1 GiB, the child can use about 1.6 GiB: the overhead includes another half for
// garbage. A child with an overhead serves only that namespace, and ends when the namespace is
// gone.
//
// An attempt has two limits:
//
//   - The worker watches the resident memory, and kills the child at the first tick at which it has
//     too much.
//   - One large allocation could exhaust the machine before that tick. So the kernel limits the
//     mapped memory, which stops most such allocations at once. For a task that asks for memory
//     this limit is the higher one, because a heap has gaps, and garbage that was never written.
//
// Go never unmaps its heap. The memory that earlier attempts have mapped is called their remains.
// It may have no gap that is large enough for the next attempt. So the kernel's limit rises by the
// remains. But an attempt can also reuse them: after a cell that has mapped 1 GiB, the kernel would
// not stop a task that has asked for 100 MiB from taking ten times as much. So a task that asks for
// memory does not reuse a child that has mapped much more than its namespace can need.

// allotment has the processors and the memory that a task has asked for. A zero means the default.
type allotment struct {
	cpus   int
	memory int64
}

const (
	// engineHeap is about the heap of a child before its first attempt, in bytes.
	engineHeap = 24 << 20
	// idleBytes is the resident memory that an idle child can hold for free, beyond that of an
	// unused one.
	idleBytes = 48 << 20
)

// memoryCeiling returns a number of bytes that no limit of a child exceeds, on a worker with this
// offer. Half of it is for the remains of earlier attempts.
func memoryCeiling(offered int64) int64 {
	return 2 * (subprocess.Mappable(offered) + DefaultMemoryBytes)
}

// processors returns the number of threads that run Go code in a child. The argument usual applies
// if the task asks for no processors.
func (a allotment) processors(usual int) int { return cmp.Or(min(a.cpus, runtime.NumCPU()), usual) }

// useProcessors sets the number of threads that run Go code in this child.
func (a allotment) useProcessors(usual int) {
	debug.SetMaxThreads(maxThreads(runtime.NumCPU() + usual)) // threads outlast their attempt
	runtime.GOMAXPROCS(a.processors(usual))
}

// mappable returns the bytes that the kernel lets an unused child map during an attempt.
func (p *process) mappable(asked allotment, limits Limits) int64 {
	memory := limits.MemoryBytes
	if asked.memory > 0 {
		memory = p.meter.Fresh.Mapped + subprocess.Mappable(asked.memory)
	}
	return int64(confine.DataLimit(memory, asked.processors(p.processors)))
}

// maxOverhead returns the greatest namespace overhead for a namespace with so many stored bytes.
func (e *cellExecutor) maxOverhead(stored int64) int64 {
	return subprocess.MaxOverhead(stored, e.cfg.Memory)
}

// maxRemains returns the most mapped memory that loading and storing a namespace with so many
// stored bytes can leave behind.
func (e *cellExecutor) maxRemains(stored int64) int64 {
	return subprocess.MaxOverhead(2*stored, memoryCeiling(e.cfg.Memory)/2)
}

// leastOverhead returns the namespace overhead that a cell gets even if its child measures less.
// Earlier releases gave this amount to each cell that asks for no memory and runs in a large
// namespace. Such a cell may use it for its own data, and must keep working.
func (e *cellExecutor) leastOverhead(cr *childRequest) int64 {
	const (
		largeNamespace = 4 << 20
		base           = 256 << 20
		perByte        = 3
	)
	if cr.request.allotment.memory > 0 || cr.namespaceBytes < largeNamespace {
		return 0
	}
	return min(base+perByte*cr.namespaceBytes, e.cfg.Memory)
}

// setOverhead sets both limits of a busy child for the memory of its task plus a namespace
// overhead. It returns the soft memory limit for the child's Go runtime.
func (c *child) setOverhead(cr *childRequest, overhead int64) (goal int64, err error) {
	p, limits := c.process, c.executor.cfg.Limits
	asked := cr.request.allotment
	least := c.executor.leastOverhead(cr)
	overhead = max(overhead, least)
	kernelLimit := p.mappable(asked, limits) + max(overhead, least+p.meter.Remains())
	if kernelLimit != p.kernelLimit {
		if err := confine.SetDataLimit(p.cmd.Process, uint64(kernelLimit)); err != nil {
			return 0, fmt.Errorf("cannot set the memory limit of the cell's process: %w", err)
		}
		p.kernelLimit = kernelLimit
	}
	limit := p.meter.SizeLimit(asked.memory, limits.MemoryBytes, overhead, kernelLimit)
	if p.limit.Load() == nil { // the first limit of this attempt allows for what the child already has
		limit = p.meter.Tolerate(limit)
	}
	p.limit.Store(&limit)
	cr.highestLimit = subprocess.Size{Resident: max(cr.highestLimit.Resident, limit.Resident), Mapped: max(cr.highestLimit.Mapped, limit.Mapped)}
	if asked.memory > 0 {
		return engineHeap + gcpace.HeapGoal(asked.memory+overhead), nil
	}
	return gcpace.HeapGoal(limits.MemoryBytes + overhead), nil
}

// exchange sets the limits of a child, and sends it the request.
func (c *child) exchange(cr *childRequest, progress func(body []byte) error) result {
	p, req := c.process, cr.request
	arriving := req.itemBytes()
	req.storedBytes = max(cr.namespaceBytes, arriving) // a transaction has only the items of its request
	// The child copies the items from their frame, and keeps them if it asks for further ones.
	// So they count twice.
	cr.namespaceOverhead = min(cr.namespaceOverhead+2*arriving, c.executor.cfg.Memory)
	var err error
	req.heapGoal, err = c.setOverhead(cr, cr.namespaceOverhead)
	if err != nil {
		return result{response: brokenChild(err)}
	}
	// The memory budget of the agent can delay the attempt, and lower its heap goal.
	req.heapGoal = min(req.heapGoal, p.budgetEntry.Begin(p.link.IsInterrupted))
	p.enterPhase = func(body []byte) error { return c.enterPhase(cr, body) }
	defer func() { p.enterPhase = nil }() // an idle child keeps no request
	return p.exchange(req, cr.timeout, progress)
}

// errExceeded ends the exchange with a child that has used too much memory.
var errExceeded = errors.New("the code has exceeded its memory")

// enterPhase answers framePhase, with which a child announces that it will load variables, run the
// cell, or store variables. The child cannot know in advance how much memory loading and storing
// need, so these phases get a generous namespace overhead. The cell must not keep that amount:
// before it runs, the overhead falls to the one for the memory that the child has measured.
func (c *child) enterPhase(cr *childRequest, body []byte) error {
	e, p := c.executor, c.process
	phase, held, err := subprocess.ReadPhase(body)
	if err != nil {
		return err
	}
	if _, exceeded := p.meter.Sample(*p.limit.Load()); exceeded { // a higher limit would hide it
		return errExceeded
	}
	cr.hasStored = cr.hasStored || phase == gcpace.Storing
	overhead := e.maxOverhead(cr.request.storedBytes)
	if cr.hasStored {
		overhead = subprocess.StoringOverhead(overhead, max(cr.request.allotment.memory, e.cfg.Limits.MemoryBytes), e.cfg.Memory)
	}
	if phase == gcpace.Running {
		p.meter.RecordRemains()
		overhead = subprocess.NamespaceOverhead(held, overhead)
	}
	goal, err := c.setOverhead(cr, overhead)
	if err != nil {
		return err
	}
	// The wait for the memory budget does not count towards the timeout.
	began := time.Now()
	room, err := p.budgetEntry.Enter(phase, held, p.link.IsInterrupted)
	if err != nil {
		return err
	}
	p.link.Extend(time.Since(began))
	b, _ := frame.End(wire.AppendInt(frame.Start(nil, frameHeapGoal), min(goal, room))) // only a huge frame causes an error
	_, err = p.link.Write(b)
	return err
}

// announcePhase is the child's side of framePhase.
func (c *connection) announcePhase(phase gcpace.Phase, held int64) (goal int64) {
	body := func(b []byte) []byte { return wire.AppendInt(append(b, byte(phase)), held) }
	if err := c.send(framePhase, body); err != nil {
		os.Exit(exitOrphan)
	}
	go c.watch() // reads the answer, unless watch already runs
	return <-c.heapGoals
}

// isBloated reports whether a child must be replaced after an attempt, because it holds or has
// mapped much more memory than a namespace with so many stored bytes can need.
func (c *child) isBloated(asked allotment, held, stored int64) bool {
	e, p := c.executor, c.process
	justified := e.maxRemains(stored)
	// The child holds too much, has mapped too much, or would give a task that asks for the same
	// memory more than that.
	return held > e.cfg.Limits.RecycleBytes+justified ||
		p.meter.Bloated(p.mappable(asked, e.cfg.Limits)+justified, DefaultRecycleBytes+justified) ||
		!p.meter.Suits(asked.memory, justified)
}

// suits reports whether an idle child can give an attempt its memory, and no more. A child that
// already has the attempt's namespace may have the remains of loading it. Any other child must have
// no namespace overhead, because the attempt would get the memory of another namespace.
func (e *cellExecutor) suits(c *child, a *attempts.Attempt) bool {
	memory := a.Assign.GetResources().GetMemory()
	if c.loadMode(a.Namespace) != loadAll {
		return c.process.meter.Suits(memory, e.maxRemains(a.Namespace.ItemBytes))
	}
	// A child whose lastUse is 0 is unused, so it has neither an overhead nor remains.
	return c.lastUse == 0 || (c.namespaceOverhead == 0 && c.process.meter.Suits(memory, 0))
}

// retireVacated ends the idle children that have a namespace overhead for a namespace which is gone
// or has shrunk a lot. Only the end of a process returns all its memory. The caller must hold the
// lock.
func (e *cellExecutor) retireVacated() {
	for _, c := range slices.Clone(e.children) {
		if c.namespaceOverhead == 0 || c.busy || c.keepsChanges {
			continue
		}
		ns := c.namespace
		isGone := ns == nil || ns.Items == nil
		if isGone || subprocess.Oversized(c.namespaceOverhead, e.maxOverhead(ns.ItemBytes)) {
			e.retire(c)
			e.startSpares()
		}
	}
}

// returnCacheMemory starts a garbage collection once the cache of namespaces has lost half of its
// size. An idle worker allocates too little to cause one, and would keep the items of removed
// namespaces for minutes. The caller must hold the lock.
func (e *cellExecutor) returnCacheMemory() {
	const worthwhile = 16 << 20
	cached := e.Agent.Stats().NamespaceBytes
	e.mostCached = max(e.mostCached, cached)
	if e.mostCached >= 2*cached+worthwhile {
		e.mostCached = cached
		go debug.FreeOSMemory()
	}
}

// recordLossForMemory records why the namespace of a child must be loaded again. The caller must
// hold the lock.
func (c *child) recordLossForMemory() {
	if c.namespace != nil {
		c.namespace.Unload(warning.SlowMemory)
	}
}

// retireIdleIfFull ends an idle child if the pool is full, so that an unused one can start. The
// caller must hold the lock.
func (e *cellExecutor) retireIdleIfFull() {
	if len(e.children) >= e.maxChildren() {
		e.retireIdle()
	}
}

// retireSurplus ends an idle child if the pool is too large. The pool has extra places for large
// working copies, and shrinks when such a working copy ends. The caller must hold the lock.
func (e *cellExecutor) retireSurplus() {
	if len(e.children) > e.maxChildren() {
		e.retireIdle()
	}
}

// retireIdle ends an idle child that keeps no working copy, if there is one. It prefers a child
// that will not keep the next one either.
func (e *cellExecutor) retireIdle() {
	i := slices.IndexFunc(e.children, func(c *child) bool { return !c.busy && !c.servesStoreIntervals() })
	if i < 0 {
		i = slices.IndexFunc(e.children, func(c *child) bool { return !c.busy && !c.keepsChanges })
	}
	if i >= 0 {
		e.retire(e.children[i])
	}
}

// limitIdleMemory ends the largest idle children while they hold memory that running attempts have
// asked for. If attempts have booked 6 of 8 GiB, the idle children can hold only 2 GiB of resident
// memory, besides idleBytes for each. The caller must hold the lock.
func (e *cellExecutor) limitIdleMemory() {
	for e.MemoryIsBooked() {
		largest, held := e.largestIdle()
		if largest == nil || held <= e.Agent.FreeMemory() {
			return
		}
		largest.recordLossForMemory()
		e.retire(largest)
	}
}

// largestIdle returns the largest idle child that serves no store intervals, or nil, and the memory
// that all idle children hold beyond idleBytes each.
func (e *cellExecutor) largestIdle() (largest *child, sum int64) {
	var largestBytes int64
	for _, c := range e.children {
		if c.busy {
			continue
		}
		bytes := max(c.process.meter.Growth()-idleBytes, 0)
		sum += bytes
		if bytes > largestBytes && !c.servesStoreIntervals() {
			largest, largestBytes = c, bytes
		}
	}
	return largest, sum
}
