package worker

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"

	"farm/internal/confine"
	"farm/internal/resources"
)

// This file gives each attempt the memory and the processors that its task has asked for.
//
// The kernel limits the memory that a child has mapped, and the Go runtime never unmaps its heap. So a lower
// limit does not take back what earlier attempts have used. An attempt that asks for memory therefore
// runs only in a child that has hardly grown since its start.

// allotment is what the task of an attempt has asked for. A zero means the default.
type allotment struct {
	cpus   int
	memory int64
}

const (
	// engineHeap is about the heap of a child before its first attempt, in bytes.
	engineHeap = 24 << 20
	// idleBytes is the resident memory that an idle child can have without any booking.
	idleBytes = 64 << 20
)

// slack returns the bytes that a child can map beyond the memory of its attempt. Half of them are for the
// runtime's own records, and half for the remains of earlier attempts.
func slack(memory int64) int64 { return 32<<20 + memory/32 }

// memoryCeiling returns a number of bytes that no limit of a child exceeds, on a worker with this offer.
func memoryCeiling(offered int64) int64 { return offered + slack(offered) + DefaultMemoryBytes }

// processors returns the number of threads that run Go code in a child. usual applies if the task does not say.
func (a allotment) processors(usual int) int { return cmp.Or(min(a.cpus, runtime.NumCPU()), usual) }

// limit sets the kernel's limit for the next attempt of a child.
func (p *process) limit(a allotment, l Limits) *failure {
	if a == p.allotment {
		return nil
	}
	memory := l.MemoryBytes
	if a.memory > 0 {
		memory = p.fresh.mapped + a.memory + slack(a.memory)
	}
	if err := confine.SetMemory(p.cmd.Process, memory, a.processors(runtime.GOMAXPROCS(0))); err != nil {
		return &failure{kind: kindInternal, message: fmt.Sprintf("cannot set the memory limit of the cell's process: %v", err)}
	}
	p.allotment = a
	return nil
}

// suits reports whether an attempt that asks for this much memory would get it in the child, and no more.
func (p *process) suits(memory int64) bool {
	return memory == 0 || p.size().mapped-p.fresh.mapped <= min(slack(memory)/2, DefaultRecycleBytes)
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
		debug.SetMemoryLimit(engineHeap + heapGoal(a.memory))
	} else {
		debug.SetMemoryLimit(heapGoal(r.usualMemory))
	}
	if n := a.processors(r.usualProcessors); n != runtime.GOMAXPROCS(0) {
		debug.SetMaxThreads(maxThreads(runtime.NumCPU() + r.usualProcessors)) // threads outlast their attempt
		runtime.GOMAXPROCS(n)
	}
}

// heapGoal returns the size below which the garbage collector tries to keep a child with this much memory.
func heapGoal(memory int64) int64 { return memory / 10 * 9 }

// makeRoom ends an idle child if the pool is full, so that an unused one can start. The caller must hold the lock.
func (e *cellExecutor) makeRoom() {
	if i := slices.IndexFunc(e.children, func(c *child) bool { return !c.busy }); i >= 0 && len(e.children) >= e.cfg.MaxChildren {
		e.retire(e.children[i])
	}
}

// freeBookedMemory ends the largest idle children until the others fit into the memory that no attempt has
// booked. It does nothing unless a running attempt has asked for memory. The caller must hold the lock.
func (e *cellExecutor) freeBookedMemory() {
	for e.withMemory > 0 {
		var largest *child
		var held int64
		for _, c := range e.children {
			if c.busy || c.process.meter.resident() <= idleBytes {
				continue
			}
			held += c.process.meter.resident() - idleBytes
			if largest == nil || c.process.meter.resident() > largest.process.meter.resident() {
				largest = c
			}
		}
		if largest == nil || held <= e.agent.FreeMemory() {
			return
		}
		e.retire(largest)
	}
}

// outOfMemory returns the failure of an attempt that has reached its limit.
func outOfMemory(limit int64) *failure {
	size := resources.FormatSize(limit)
	if limit%resources.MiB == 0 {
		size = formatSize(limit)
	}
	return &failure{kind: kindMemory, message: "out of memory: limit " + size + "; ask for more with --memory"}
}
