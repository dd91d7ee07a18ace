package program

import (
	"fmt"
	"slices"
	"time"

	"farm/api"
	"farm/internal/program/protocol"
	"farm/internal/sys/openfiles"
)

// Limits of the processes that wait for a task. The caller of each function in this file must hold the agent's lock.
const (
	// IdleTime is the time after which a waiting process ends.
	IdleTime = time.Minute
	// IdlePerSlot is the number of waiting processes for each slot of the worker.
	IdlePerSlot = openfiles.IdlePrograms
	// idleCPU is the processor time after which a waiting process ends. A goroutine keeps computing in it.
	idleCPU = 200 * time.Millisecond
	// idleBytes is the resident memory that a waiting process can hold while an attempt has booked memory.
	idleBytes = 48 << 20
)

// identity has the settings that all tasks of one process share. A process can keep anything that it has seen, and its
// sandbox and limits never change.
type identity struct {
	token              string
	executable, shared string // hashes of their chunks
	grants             string
	cpus               int
	memory             int64 // for which the tasks ask, or 0
	facts              facts
	// spec tells apart the jobs that have had one ID, because the leader sends it again after a job has ended.
	spec *api.JobSpec
}

// facts has what package farm tells a program about more than one task. The program may keep it in a cache.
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

// takeIdle removes the process with this identity from the pool that ran last, or returns nil.
func (e *Executor) takeIdle(id identity) *process {
	for i, p := range slices.Backward(e.idle) {
		if p.identity == id {
			e.idle = slices.Delete(e.idle, i, i+1)
			return p
		}
	}
	return nil
}

// putIdle adds a process to the pool. If the pool is full, the process that has waited longest ends.
func (e *Executor) putIdle(p *process) {
	p.idleSince = time.Now()
	e.idle = append(e.idle, p)
	oldest, full := e.idle[0], len(e.idle) > IdlePerSlot*e.cfg.Slots
	e.dropIdle(func(p *process) bool { return e.Closing() || full && p == oldest })
	e.freeBookedMemory()
}

// freeBookedMemory ends large waiting processes, unless they fit into the memory that no attempt has booked.
func (e *Executor) freeBookedMemory() {
	if !e.MemoryIsBooked() {
		return
	}
	free := e.Agent.FreeMemory()
	e.dropIdle(func(p *process) bool {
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
		p.child.Kill()
		e.Go(p.close)
		return true
	})
}
