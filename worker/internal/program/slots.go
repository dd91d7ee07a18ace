package program

import (
	"slices"
	"time"

	"farm/internal/run/agent"
	"farm/internal/run/agent/attempts"
)

// A deployment can have many more slots than the worker has processors, for calls that wait for other servers. This file
// decides how many of those slots the worker fills. The caller of each function must hold the agent's lock.
//
// Only as many calls of the deployment compute at once as the worker has ordinary slots. A call counts as computing until a
// probe finds its process asleep (probe.go). So quick calls stay in a few warm processes, however many slots they have.
//
// Each call also needs memory and open files. The first call of a deployment can always start, as in an ordinary slot.

const (
	// leastCallBytes is the least memory with which a call counts.
	leastCallBytes = 8 << 20
	// memoryPart divides the free memory of the worker. The rest is for calls that grow beyond their predecessors, and for
	// the ordinary slots.
	memoryPart = 2
	// peakTime is the least time for which the peak of a call counts for later calls.
	peakTime = time.Minute
	// trustedCalls is the number of calls of a method that count as waiting at once, after a probe has found one asleep.
	// A probe for each call would limit their rate. They only take processes that exist.
	trustedCalls = 32
)

// ownSlots is the state of a deployment with slots.
type ownSlots struct {
	calls     []*execution
	computing int            // calls that do not count as waiting
	trusted   map[string]int // by method, see trustedCalls
	refused   bool           // a call has not started since the last probe, because others compute

	peak, earlierPeak int64 // memory of a call since peakSince, and in the peakTime before
	peakSince         time.Time
	warned            bool // of a shortage, since peakSince
}

// slotUse is the part of an execution that only a call in the slots of a deployment has. The agent's lock guards it.
type slotUse struct {
	slots *ownSlots // nil for other attempts, and after the end
	waits bool
	cpu   time.Duration // of its process, when it was last seen to wait
}

// callBytes returns the memory with which each call counts.
func (s *ownSlots) callBytes() int64 { return max(s.peak, s.earlierPeak, leastCallBytes) }

// prepareInSlots is Prepare for a call in the slots of its deployment. It returns nil if the call must wait.
func (e *Executor) prepareInSlots(a *attempts.Attempt) agent.Execution {
	name, method := a.Assign.Deployment, a.Work.Call
	s := e.own[a.Assign.Pool]
	if s == nil {
		s = &ownSlots{trusted: map[string]int{}, peakSince: time.Now()}
		e.own[a.Assign.Pool] = s
	}
	isWarm := func(p *process) bool { return p.identity.isShared() && p.identity.deployment == name }
	isTrusted := s.trusted[method] > 0 && slices.ContainsFunc(e.idle, isWarm)
	if !isTrusted && s.computing >= e.cfg.Slots {
		s.refused = true
		e.planProbe()
		return nil
	}
	if len(s.calls) > 0 && !e.holdsAnother(name, s) {
		return nil
	}
	if isTrusted {
		s.trusted[method]--
	}
	return &execution{Executor: e, use: slotUse{slots: s, waits: isTrusted}}
}

// spareRoom returns the number of processes and the memory that the calls in the slots of all deployments leave.
func (e *Executor) spareRoom() (processes int, bytes int64) {
	var calls int
	var used int64
	for _, s := range e.own {
		calls += len(s.calls)
		used += int64(len(s.calls)) * s.callBytes()
	}
	return e.slotProcesses - calls, e.Agent.PoolMemory(e.cfg.Limits.RoomBytes, used)/memoryPart - used
}

// holdsAnother reports whether the worker has the memory and the files for one more call, and warns if it has not.
func (e *Executor) holdsAnother(name string, s *ownSlots) bool {
	var remedy string
	switch processes, bytes := e.spareRoom(); {
	case bytes < s.callBytes():
		remedy = "give it more memory, or add workers"
	case processes <= 0:
		remedy = "raise ulimit -n, or add workers"
	default:
		return true
	}
	if !s.warned {
		s.warned = true
		e.Log.Warn("this worker cannot fill the slots of a deployment: "+remedy, "deployment", name, "calls", len(s.calls), "call_bytes", s.callBytes())
	}
	return false
}

// takeSlot counts a call that has looked for a waiting process.
func (x *execution) takeSlot() {
	s := x.use.slots
	if s == nil {
		return
	}
	s.calls = append(s.calls, x)
	if x.process == nil {
		x.use.waits = false
		x.trimIdle()
	} else {
		x.use.cpu = x.process.cpu
	}
	if !x.use.waits {
		s.computing++
	}
}

// leaveSlot is the opposite of takeSlot.
func (x *execution) leaveSlot() {
	s := x.use.slots
	if s == nil {
		return
	}
	i := slices.Index(s.calls, x)
	s.calls = slices.Delete(s.calls, i, i+1)
	s.peak = max(s.peak, x.attempt.Usage.GetPeakMemory())
	if !x.use.waits {
		s.computing--
	}
	x.use = slotUse{}
}

// trimIdle ends the processes from the slots of deployments that have waited longest, until the others fit beside the calls.
// The newest one stays, like the process of an ordinary slot.
func (e *Executor) trimIdle() {
	processes, bytes := e.spareRoom()
	left := 0
	for _, p := range e.idle {
		if p.inOwnSlot {
			left++
			bytes -= p.meter.Resident()
		}
	}
	e.dropIdle(func(p *process) bool {
		fits := left <= processes && bytes >= 0
		if !p.inOwnSlot || fits || left == 1 {
			return false
		}
		left--
		bytes += p.meter.Resident()
		return true
	})
}

// reviewSlots follows the memory and the processor time of the running calls, and forgets what is old.
func (e *Executor) reviewSlots(now time.Time) {
	for name, s := range e.own {
		for _, x := range s.calls {
			x.review()
		}
		if now.Sub(s.peakSince) < peakTime {
			continue
		}
		if len(s.calls) == 0 && s.peak == 0 {
			delete(e.own, name)
		}
		s.earlierPeak, s.peak = s.peak, 0
		s.peakSince, s.warned = now, false
	}
	e.trimIdle()
}

// review notes the last sample of a call. A call that has woken up counts as computing again.
func (x *execution) review() {
	const awakeCPU = 2 * time.Millisecond
	p, s := x.process, x.use.slots
	if p == nil {
		return
	}
	s.peak = max(s.peak, p.sample.Memory)
	if x.use.waits && p.sample.CPU-x.use.cpu > awakeCPU {
		x.use.waits = false
		s.computing++
	}
}
