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

// The pool is Executor.idle: the processes that wait for a task. A task can take only a process
// with the same processKey. The caller of each function in this file must hold the agent's lock.
//
// A process runs functions, or the methods of one namespace, or it is shared: it then serves any
// small namespace of its deployment.

// Limits of the pool.
const (
	// IdleTime is the time after which a waiting process ends.
	IdleTime = time.Minute
	// IdlePerSlot is the number of waiting processes for each slot of the worker.
	IdlePerSlot = openfiles.IdlePrograms
	// maxIdleCPU is the processor time after which a waiting process ends. Such a process has a
	// goroutine that keeps computing.
	maxIdleCPU = 200 * time.Millisecond
	// A process with a namespace gets receiverIdleFactor times IdleTime and maxIdleCPU. It takes
	// longer to replace, and its garbage collector has more work.
	receiverIdleFactor = 30
	// The process of a working copy may also use the processor for 1/statefulIdleDivisor of its
	// waiting time.
	statefulIdleDivisor = 4
	// maxIdlePerReceiver is the number of waiting processes for the same fields. They differ in
	// their code, files or options.
	maxIdlePerReceiver = 2
	// idleBytes is the resident memory that a waiting process can hold while an attempt has booked
	// memory.
	idleBytes = 48 << 20
)

// processKey has the settings that all tasks of one process share. A process can keep anything that
// it has seen, and its sandbox and limits never change.
type processKey struct {
	codeKey
	deployment          string // pattern; empty for functions, and for methods without a deployment
	namespace, receiver string // of its methods; empty for functions, and for a shared process
	cpus                int
	memory              int64 // for which the tasks ask, or 0
	taskFacts           taskFacts
	// spec tells apart the jobs that have had one ID, because the leader sends it again after a job
	// has ended.
	spec *api.JobSpec
}

// codeKey has the part of a processKey that all calls of one version of a deployment share.
type codeKey struct {
	token              string
	executable, shared string // hashes of their chunks
	grants             string
}

// taskFacts has the settings that a program can read through package farm, and that several tasks
// share. The program may cache them, so its process must not get a task with other values.
type taskFacts struct {
	job          string
	args, units  string // quoted, in the order of their names
	scheduledFor int64
}

func factsOf(r *protocol.Request) taskFacts {
	return taskFacts{job: r.Job, args: quoted(r.Args), units: quoted(r.Units), scheduledFor: r.ScheduledFor}
}

// quoted returns a map as a comparable string. Only equal maps have equal strings.
func quoted[V string | []string](m map[string]V) string {
	if len(m) == 0 {
		return ""
	}
	return fmt.Sprintf("%q", m)
}

// takeIdle removes a process with this key from the pool, and returns it or nil. It takes the
// one that ran last.
func (e *Executor) takeIdle(key processKey) *process {
	for i, p := range slices.Backward(e.idle) {
		// A process with a working copy serves only that copy.
		if p.key == key && !p.isStateful && !p.workingCopy.IsDropped() {
			e.idle = slices.Delete(e.idle, i, i+1)
			return p
		}
	}
	return nil
}

// putIdle adds a process to the pool. If the pool is full, another process ends.
func (e *Executor) putIdle(p *process) {
	p.isIdle = true
	p.idleSince = time.Now()
	e.idle = append(e.idle, p)
	surplus := e.surplusProcess(p)
	e.dropIdle(func(p *process) bool { return e.Closing() || p == surplus })
	e.limitIdle()
	e.freeBookedMemory()
}

// surplusProcess returns the process that must leave the pool because too many are like the newest
// one, or nil. Shared processes do not count.
func (e *Executor) surplusProcess(newest *process) *process {
	left := IdlePerSlot * e.cfg.Slots
	if newest.receiver != nil {
		left = maxIdlePerReceiver
	}
	for _, p := range slices.Backward(e.idle) {
		isAlike := p.key.namespace == newest.key.namespace && p.key.receiver == newest.key.receiver
		if !isAlike || p.key.isShared() {
			continue
		}
		if left == 0 {
			return p
		}
		left--
	}
	return nil
}

// hasExpired reports whether a process has waited too long, keeps computing, or has a namespace
// that is gone or has shrunk.
func (e *Executor) hasExpired(p *process, now time.Time) bool {
	waited := now.Sub(p.idleSince)
	used := p.meter.CPU() - p.cpu // processor time since its last call
	switch {
	case p.key.isShared(): // it ends soon after a deployment, even if this worker gets no call of the new version
		return waited > IdleTime || used > receiverIdleFactor*maxIdleCPU
	case p.receiver == nil: // a process for functions
		return waited > IdleTime || used > maxIdleCPU
	case p.isAbandoned():
		return true
	case p.isStateful: // it can wait for days, and Go collects garbage every two minutes
		return used > receiverIdleFactor*maxIdleCPU+waited/statefulIdleDivisor
	}
	ns := p.receiver.namespace
	vacated := ns.Items == nil || p.isOversized(subprocess.MaxOverhead(ns.ItemBytes, e.cfg.Limits.OverheadBytes))
	return waited > receiverIdleFactor*IdleTime || used > receiverIdleFactor*maxIdleCPU || vacated
}

// freeBookedMemory ends large waiting processes, unless they fit into the memory that no attempt
// has booked.
func (e *Executor) freeBookedMemory() {
	if !e.MemoryIsBooked() {
		return
	}
	e.limitIdle()
	// The processes of store intervals must stay, so their memory counts first.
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
		excess := max(p.meter.Resident()-idleBytes, 0)
		if excess > max(free, 0) {
			return true
		}
		free -= excess
		return false
	})
}

// dropIdle ends the waiting processes that unwanted selects.
func (e *Executor) dropIdle(unwanted func(*process) bool) {
	e.idle = slices.DeleteFunc(e.idle, func(p *process) bool {
		if !unwanted(p) {
			return false
		}
		e.endProcess(p)
		return true
	})
}

// endProcess ends a process that neither the pool nor an attempt has.
func (e *Executor) endProcess(p *process) {
	e.objects.evictAll(p)
	p.budgetEntry.Close()
	p.child.Kill()
	e.Go(p.close)
}
