package worker

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"

	"farm/internal/base/sys/gcpace"
	"farm/internal/run/sandbox/confine"
	"farm/namespace"
	"farm/worker/internal/outcome"
	"farm/worker/internal/subprocess"
)

// This file gives each attempt the memory and the processors that its task has asked for.
//
// An attempt has two limits. The worker watches its resident memory, and kills the child at the next tick after
// it has exceeded its amount. The kernel limits the memory that the child has mapped, which stops most large allocations
// at once; the worker finds the others. For a task that asks for memory this limit is higher than the first, because a
// heap has gaps, and garbage that was never written.
//
// The Go runtime never unmaps its heap, so a lower limit does not take back what earlier attempts have used. An attempt
// that asks for memory therefore runs only in a child that has hardly grown since its start. Other attempts can map their
// memory in addition to those remains, because the runtime may find no gap in them that is large enough.

// allotment is what the task of an attempt has asked for. A zero means the default.
type allotment struct {
	cpus   int
	memory int64
	room   int64 // is added to the default memory, see largenamespace.go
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

// kernelLimit returns the bytes that the kernel lets the child map during an attempt.
func (p *process) kernelLimit(a allotment, l Limits) int64 {
	if a.memory > 0 {
		return p.freshKernelLimit(a, l)
	}
	return p.freshKernelLimit(a, l) + p.meter.Remains()
}

// freshKernelLimit is kernelLimit for an unused child.
func (p *process) freshKernelLimit(a allotment, l Limits) int64 {
	memory := l.MemoryBytes + a.room
	if a.memory > 0 {
		memory = p.meter.Fresh.Mapped + subprocess.Mappable(a.memory)
	}
	return int64(confine.DataLimit(memory, a.processors(p.processors)))
}

// sizeLimit returns the size of the child beyond which the worker lets an attempt fail. The engine does not count.
func (p *process) sizeLimit(a allotment, l Limits) subprocess.Size {
	return p.meter.SizeLimit(a.memory, l.MemoryBytes+a.room, p.kernelLimit(a, l))
}

// limit sets the kernel's limit for the next attempt of a child, in bytes.
func (p *process) limit(mapped int64) *outcome.Failure {
	if mapped == p.mappable {
		return nil
	}
	if err := confine.SetDataLimit(p.cmd.Process, uint64(mapped)); err != nil {
		return &outcome.Failure{Kind: outcome.Internal, Message: fmt.Sprintf("cannot set the memory limit of the cell's process: %v", err)}
	}
	p.mappable = mapped
	return nil
}

// footprint returns the memory of a child that its namespace can explain after an attempt. Replacing the child would not
// free that memory for long.
func (e *cellExecutor) footprint(cr *childRequest, resp *response) int64 {
	const decoded = 64 // many small objects can need this many times the size of their item, with garbage
	size, next := e.afterAttempt(cr, resp)
	return min(decoded*size, e.cfg.Limits.MemoryBytes/2+next.room)
}

// afterAttempt estimates the size of the namespace after an attempt, and the allotment of a similar attempt in it.
func (e *cellExecutor) afterAttempt(cr *childRequest, resp *response) (size int64, next allotment) {
	size, next = max(cr.namespaceBytes, int64(namespace.Delta(resp.delta).Size())), cr.request.allotment
	if cr.attempt != nil && cr.attempt.Namespace != nil {
		next.room = max(next.room, e.roomFor(size))
	}
	return size, next
}

// bloated reports whether the attempt that has just ended leaves so much behind that the child must be replaced.
func (e *cellExecutor) bloated(p *process, cr *childRequest, resp *response) bool {
	_, next := e.afterAttempt(cr, resp)
	return p.meter.Bloated(p.freshKernelLimit(next, e.cfg.Limits), DefaultRecycleBytes+e.footprint(cr, resp)) || !p.meter.Suits(next.memory)
}

// runtimeLimits are the limits of the Go runtime in a child.
type runtimeLimits struct {
	allotment
	usualMemory     int64
	usualProcessors int
}

// apply changes the limits for an attempt.
func (r *runtimeLimits) apply(a allotment) {
	if a == r.allotment {
		return
	}
	r.allotment = a
	if a.memory > 0 {
		debug.SetMemoryLimit(engineHeap + gcpace.HeapGoal(a.memory))
	} else {
		debug.SetMemoryLimit(gcpace.HeapGoal(r.usualMemory + a.room))
	}
	if n := a.processors(r.usualProcessors); n != runtime.GOMAXPROCS(0) {
		debug.SetMaxThreads(maxThreads(runtime.NumCPU() + r.usualProcessors)) // threads outlast their attempt
		runtime.GOMAXPROCS(n)
	}
}

// makeRoom ends an idle child if the pool is full, so that an unused one can start. The caller must hold the lock.
func (e *cellExecutor) makeRoom() {
	if i := slices.IndexFunc(e.children, func(c *child) bool { return !c.busy }); i >= 0 && len(e.children) >= e.cfg.MaxChildren {
		e.retire(e.children[i])
	}
}

// freeBookedMemory ends the largest idle children until the others fit into the memory that no attempt has
// booked. It does nothing unless a running attempt has asked for memory. The caller must hold the lock.
func (e *cellExecutor) freeBookedMemory() {
	for e.MemoryIsBooked() {
		var largest *child
		var held, most int64
		for _, c := range e.children {
			if c.busy {
				continue
			}
			n := max(c.process.meter.Resident()-c.process.meter.Fresh.Resident-idleBytes, 0)
			held += n
			if n > most {
				largest, most = c, n
			}
		}
		if largest == nil || held <= e.Agent.FreeMemory() {
			return
		}
		e.retire(largest)
	}
}
