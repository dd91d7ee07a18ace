package worker

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"

	"farm/internal/base/sys/gcpace"
	"farm/internal/run/agent/attempts"
	"farm/internal/run/sandbox/confine"
	"farm/internal/wire"
	"farm/internal/wire/frame"
	"farm/internal/work/slow"
	"farm/worker/internal/subprocess"
)

// This file gives each attempt the memory and the processors that its task has asked for. The memory comes on top of the
// room for the namespace, see subprocess.Room. A child with room serves only that namespace, and ends without it.
//
// An attempt has two limits. The worker watches its resident memory, and kills the child at the next tick after
// it has exceeded its amount. The kernel limits the memory that the child has mapped, which stops most large allocations
// at once; the worker finds the others. For a task that asks for memory this limit is higher than the first, because a
// heap has gaps, and garbage that was never written.
//
// The Go runtime never unmaps its heap, and may find no gap in it that is large enough. So an attempt can map its memory
// in addition to the remains of earlier ones. An attempt that asks for memory gets no child with more remains than its
// namespace explains.

// allotment is what the task of an attempt has asked for. A zero means the default.
type allotment struct {
	cpus   int
	memory int64
}

const (
	// engineHeap is about the heap of a child before its first attempt, in bytes.
	engineHeap = 24 << 20
	// idleBytes is the resident memory that an idle child can hold for free, beyond that of an unused one.
	idleBytes = 48 << 20
)

// memoryCeiling returns a number of bytes that no limit of a child exceeds, on a worker with this offer.
// Half of it is for the remains of earlier attempts.
func memoryCeiling(offered int64) int64 {
	return 2 * (subprocess.Mappable(offered) + DefaultMemoryBytes)
}

// processors returns the number of threads that run Go code in a child. usual applies if the task does not say.
func (a allotment) processors(usual int) int { return cmp.Or(min(a.cpus, runtime.NumCPU()), usual) }

// useProcessors sets the number of threads that run Go code in this child.
func (a allotment) useProcessors(usual int) {
	debug.SetMaxThreads(maxThreads(runtime.NumCPU() + usual)) // threads outlast their attempt
	runtime.GOMAXPROCS(a.processors(usual))
}

// mappable returns the bytes that the kernel lets an unused child map during an attempt.
func (p *process) mappable(a allotment, l Limits) int64 {
	memory := l.MemoryBytes
	if a.memory > 0 {
		memory = p.meter.Fresh.Mapped + subprocess.Mappable(a.memory)
	}
	return int64(confine.DataLimit(memory, a.processors(p.processors)))
}

// maxRoom returns the greatest room for a namespace with so many stored bytes.
func (e *cellExecutor) maxRoom(stored int64) int64 { return subprocess.MaxRoom(stored, e.cfg.Memory) }

// maxRemains returns the most mapped memory that loading and storing such a namespace can leave behind.
func (e *cellExecutor) maxRemains(stored int64) int64 {
	return subprocess.MaxRoom(2*stored, memoryCeiling(e.cfg.Memory)/2)
}

// leastRoom returns the room that a cell gets whatever its child measures. Cells that were written for a release rely on it.
func (e *cellExecutor) leastRoom(cr *childRequest) int64 {
	const largeNamespace, base, perByte = 4 << 20, 256 << 20, 3
	if cr.request.allotment.memory > 0 || cr.namespaceBytes < largeNamespace {
		return 0
	}
	return min(base+perByte*cr.namespaceBytes, e.cfg.Memory)
}

// setRoom sets the limits of a busy child, and returns the memory limit for its Go runtime.
func (c *child) setRoom(cr *childRequest, room int64) (goal int64, err error) {
	p, a, l := c.process, cr.request.allotment, c.executor.cfg.Limits
	least := c.executor.leastRoom(cr)
	room = max(room, least)
	kernel := p.mappable(a, l) + max(room, least+p.meter.Remains())
	if kernel != p.kernelLimit {
		if err := confine.SetDataLimit(p.cmd.Process, uint64(kernel)); err != nil {
			return 0, fmt.Errorf("cannot set the memory limit of the cell's process: %w", err)
		}
		p.kernelLimit = kernel
	}
	limit := p.meter.SizeLimit(a.memory, l.MemoryBytes, room, kernel)
	if p.limit.Load() == nil {
		limit = p.meter.Tolerate(limit)
	}
	p.limit.Store(&limit)
	cr.widest = subprocess.Size{Resident: max(cr.widest.Resident, limit.Resident), Mapped: max(cr.widest.Mapped, limit.Mapped)}
	if a.memory > 0 {
		return engineHeap + gcpace.HeapGoal(a.memory+room), nil
	}
	return gcpace.HeapGoal(l.MemoryBytes + room), nil
}

// exchange sets the limits of a child, and sends it the request.
func (c *child) exchange(cr *childRequest, progress func(body []byte) error) result {
	p, req := c.process, cr.request
	arriving := req.itemBytes()
	req.stored = max(cr.namespaceBytes, arriving) // a transaction has only the items of its request
	// The child copies the items from their frame, and keeps them if it asks for further ones.
	cr.room = min(cr.room+2*arriving, c.executor.cfg.Memory)
	var err error
	req.heapGoal, err = c.setRoom(cr, cr.room)
	if err != nil {
		return result{response: brokenChild(err)}
	}
	p.enterPhase = func(body []byte) error { return c.enterPhase(cr, body) }
	defer func() { p.enterPhase = nil }() // an idle child keeps no request
	return p.exchange(req, cr.timeout, progress)
}

// errExceeded ends the exchange with a child that has used too much memory.
var errExceeded = errors.New("the code has exceeded its memory")

// enterPhase answers framePhase.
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
	room := e.maxRoom(cr.request.stored)
	if cr.hasStored {
		room = subprocess.StoringRoom(room, max(cr.request.allotment.memory, e.cfg.Limits.MemoryBytes), e.cfg.Memory)
	}
	if phase == gcpace.Running {
		p.meter.NoteRemains()
		room = subprocess.Room(held, room)
	}
	goal, err := c.setRoom(cr, room)
	if err != nil {
		return err
	}
	b, _ := frame.End(wire.AppendInt(frame.Start(nil, frameHeapGoal), goal)) // it is small
	_, err = p.link.Write(b)
	return err
}

// announce is the child's side of framePhase.
func (c *connection) announce(p gcpace.Phase, held int64) (goal int64) {
	if c.send(framePhase, func(b []byte) []byte { return wire.AppendInt(append(b, byte(p)), held) }) != nil {
		os.Exit(exitOrphan)
	}
	go c.watch()
	return <-c.heapGoals
}

// isBloated reports whether an attempt has left more behind than its namespace explains, so that the child must be replaced.
func (c *child) isBloated(a allotment, held, stored int64) bool {
	e, p := c.executor, c.process
	explained := e.maxRemains(stored)
	return held > e.cfg.Limits.RecycleBytes+explained ||
		p.meter.Bloated(p.mappable(a, e.cfg.Limits)+explained, DefaultRecycleBytes+explained) ||
		!p.meter.Suits(a.memory, explained)
}

// suits reports whether an idle child can give an attempt its memory, and no more.
func (e *cellExecutor) suits(c *child, a *attempts.Attempt) bool {
	memory := a.Assign.GetResources().GetMemory()
	if c.loadMode(a.Namespace) != loadAll {
		return c.process.meter.Suits(memory, e.maxRemains(a.Namespace.ItemBytes))
	}
	return c.lastUse == 0 || (c.room == 0 && c.process.meter.Suits(memory, 0))
}

// retireVacated ends the idle children whose namespaces are gone, or far too small for their room. The caller must hold the lock.
func (e *cellExecutor) retireVacated() {
	for _, c := range slices.Clone(e.children) {
		if c.room == 0 || c.busy {
			continue
		}
		if ns := c.namespace; ns == nil || ns.Items == nil || subprocess.Oversized(c.room, e.maxRoom(ns.ItemBytes)) {
			e.retire(c)
			e.startSpares()
		}
	}
}

// returnCacheMemory frees the items of removed namespaces once the cache has lost half of its size. An idle worker would
// keep them for minutes. The caller must hold the lock.
func (e *cellExecutor) returnCacheMemory() {
	const worthwhile = 16 << 20
	cached := e.Agent.Stats().NamespaceBytes
	e.mostCached = max(e.mostCached, cached)
	if e.mostCached >= 2*cached+worthwhile {
		e.mostCached = cached
		go debug.FreeOSMemory()
	}
}

// noteLossForMemory records why the namespace of a child must be loaded again. The caller must hold the lock.
func (c *child) noteLossForMemory() {
	if c.namespace != nil {
		c.namespace.Unload(slow.Memory)
	}
}

// makeRoom ends an idle child if the pool is full, so that an unused one can start. The caller must hold the lock.
func (e *cellExecutor) makeRoom() {
	if i := slices.IndexFunc(e.children, func(c *child) bool { return !c.busy }); i >= 0 && len(e.children) >= e.cfg.MaxChildren {
		e.retire(e.children[i])
	}
}

// limitIdleMemory ends the largest idle children until the rooms of the others fit into the offer. While a running attempt
// has asked for memory, all that they hold must fit into the memory that no attempt has booked. The caller must hold the lock.
func (e *cellExecutor) limitIdleMemory() {
	free, size := e.cfg.Memory, func(c *child) int64 { return c.room }
	if e.MemoryIsBooked() {
		free = e.Agent.FreeMemory()
		size = func(c *child) int64 {
			return max(c.process.meter.Resident()-c.process.meter.Fresh.Resident-idleBytes, 0)
		}
	}
	for {
		var largest *child
		var held, most int64
		for _, c := range e.children {
			if c.busy {
				continue
			}
			n := size(c)
			held += n
			if n > most {
				largest, most = c, n
			}
		}
		if largest == nil || held <= free {
			return
		}
		largest.noteLossForMemory()
		e.retire(largest)
	}
}
