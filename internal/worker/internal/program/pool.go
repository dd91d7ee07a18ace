package program

import (
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/base/process/openfiles"
	"farm/internal/program/protocol"
	"farm/internal/worker/internal/subprocess"
)

// Limits of the processes that wait for a task. The caller of each function in this file must hold
// the agent's lock.
const (
	// IdleTime is the time after which a waiting process ends.
	IdleTime = time.Minute
	// IdlePerSlot is the number of waiting processes for each slot of the worker.
	IdlePerSlot = openfiles.IdlePrograms
	// idleCPU is the processor time after which a waiting process ends. Such a process has a
	// goroutine that keeps computing.
	idleCPU = 200 * time.Millisecond
	// A process with a namespace gets receiverGracePeriod times IdleTime and idleCPU. It takes
	// longer to replace, and its garbage collector has more work.
	receiverGracePeriod = 30
	// The process of a working copy may also use the processor for 1/statefulProcessIdlePart of its
	// waiting time.
	statefulProcessIdlePart = 4
	// perReceiver is the number of waiting processes for the same fields. They differ in their
	// code, files or options.
	perReceiver = 2
	// idleBytes is the resident memory that a waiting process can hold while an attempt has booked
	// memory.
	idleBytes = 48 << 20
)

// identity has the settings that all tasks of one process share. A process can keep anything that
// it has seen, and its sandbox and limits never change.
type identity struct {
	code
	deployment          string // pattern; empty for functions, and for methods without a deployment
	namespace, receiver string // of its methods; empty for functions, and for a shared process
	cpus                int
	memory              int64 // for which the tasks ask, or 0
	facts               facts
	// spec tells apart the jobs that have had one ID, because the leader sends it again after a job
	// has ended.
	spec *api.JobSpec
}

// code has the part of an identity that all calls of one version of a deployment share.
type code struct {
	token              string
	executable, shared string // hashes of their chunks
	grants             string
}

// facts has what package farm tells a program about more than one task. The program may keep it in
// a cache.
type facts struct {
	job          string
	args, units  string // quoted, in the order of their names
	scheduledFor int64
}

func factsOf(r *protocol.Request) facts {
	return facts{job: r.Job, args: quoted(r.Args), units: quoted(r.Units), scheduledFor: r.ScheduledFor}
}

// quoted returns a text that only equal maps share.
func quoted[V string | []string](m map[string]V) string {
	if len(m) == 0 {
		return ""
	}
	return fmt.Sprintf("%q", m)
}

// takeIdle removes a process with this identity from the pool, and returns it or nil. It takes the
// one that ran last.
func (e *Executor) takeIdle(id identity) *process {
	for i, p := range slices.Backward(e.idle) {
		// A process with a working copy serves only that copy.
		if p.identity == id && !p.keeps && !p.workingCopy.IsDropped() {
			e.idle = slices.Delete(e.idle, i, i+1)
			return p
		}
	}
	return nil
}

// putIdle adds a process to the pool. If the pool is full, another process ends.
func (e *Executor) putIdle(p *process) {
	p.isIdle, p.idleSince = true, time.Now()
	e.idle = append(e.idle, p)
	surplus := e.surplus(p)
	e.dropIdle(func(p *process) bool { return e.Closing() || p == surplus })
	e.limitIdle()
	e.freeBookedMemory()
}

// surplus returns the process that must leave the pool because too many are like the newest one, or
// nil.
func (e *Executor) surplus(newest *process) *process {
	left := IdlePerSlot * e.cfg.Slots
	if newest.receiver != nil {
		left = perReceiver
	}
	for _, p := range slices.Backward(e.idle) {
		isAlike := p.identity.namespace == newest.identity.namespace && p.identity.receiver == newest.identity.receiver
		if !isAlike || p.identity.isShared() {
			continue
		}
		if left == 0 {
			return p
		}
		left--
	}
	return nil
}

// hasExpired reports whether a process has waited too long, does not stay idle, or has a namespace
// that is gone or has shrunk.
func (e *Executor) hasExpired(p *process, now time.Time) bool {
	waited, used := now.Sub(p.idleSince), p.meter.CPU()-p.cpu
	switch {
	case p.identity.isShared(): // it ends soon after a deployment, even if this worker gets no call of the new version
		return waited > IdleTime || used > receiverGracePeriod*idleCPU
	case p.receiver == nil: // a process for functions
		return waited > IdleTime || used > idleCPU
	case p.isAbandoned():
		return true
	case p.keeps: // it can wait for days, and Go collects garbage every two minutes
		return used > receiverGracePeriod*idleCPU+waited/statefulProcessIdlePart
	}
	ns := p.receiver.namespace
	vacated := ns.Items == nil || p.isOversized(subprocess.MaxOverhead(ns.ItemBytes, e.cfg.Limits.OverheadBytes))
	return waited > receiverGracePeriod*IdleTime || used > receiverGracePeriod*idleCPU || vacated
}

// freeBookedMemory ends large waiting processes, unless they fit into the memory that no attempt
// has booked.
func (e *Executor) freeBookedMemory() {
	if !e.MemoryIsBooked() {
		return
	}
	e.limitIdle()
	free := e.Agent.FreeMemory()
	for _, p := range e.idle {
		if p.servesStoreIntervals() {
			free -= max(p.meter.Resident()-idleBytes, 0)
		}
	}
	e.dropIdle(func(p *process) bool {
		if p.servesStoreIntervals() {
			return false
		}
		held := max(p.meter.Resident()-idleBytes, 0)
		if held > max(free, 0) {
			return true
		}
		free -= held
		return false
	})
}

// dropIdle ends the waiting processes that unwanted selects.
func (e *Executor) dropIdle(unwanted func(*process) bool) {
	e.idle = slices.DeleteFunc(e.idle, func(p *process) bool {
		if !unwanted(p) {
			return false
		}
		e.end(p)
		return true
	})
}

// end ends a process that neither the pool nor an attempt has.
func (e *Executor) end(p *process) {
	e.objects.evict(p, 0)
	p.entry.Close()
	p.child.Kill()
	e.Go(p.close)
}
