package program

import (
	"slices"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
)

// A deployment can have many more slots than the worker has processors, for calls that wait for
// other servers. This file decides how many of those slots the worker fills. The caller of each
// function must hold the agent's lock.
//
// Only as many calls of the deployment compute at once as the worker has ordinary slots. A call
// counts as computing until a probe finds its process asleep (probe.go). So quick calls stay in a
// few warm processes, however many slots they have.
//
// Each call also needs open files, and as much memory as the recent calls of its method.
// The first call of a deployment can always start, as in an ordinary slot.

const (
	// leastCallBytes is the least memory with which a call counts.
	leastCallBytes = 8 << 20
	// These calls can take 1/memoryDivisor of the worker's free memory. The rest is for calls that
	// grow beyond their predecessors, and for the ordinary slots.
	memoryDivisor = 2
	// peakTime is the least time for which the peak of a call counts for later calls.
	peakTime = time.Minute
	// After a probe has found a call asleep, the next presumedWaitingCalls calls of its method
	// count as waiting from their start. A probe for each call would limit their rate. These calls
	// only take processes that already exist.
	presumedWaitingCalls = 32
)

// deploymentSlots is the state of a deployment with slots.
type deploymentSlots struct {
	calls           []*execution
	computing       int            // calls that do not count as waiting
	presumedWaiting map[string]int // remaining calls that count as waiting from their start, by method
	needsProbe      bool           // a call has not started since the last probe, because others compute

	peaks     map[string]*peak // by method
	peakSince time.Time
	shortage  shortage
}

// peak is the most memory that a call of a method has needed, in bytes.
type peak struct {
	recent  int64 // since deploymentSlots.peakSince
	earlier int64 // in the peakTime before
}

// callBytes returns the memory that the worker expects for a call of the method. p can be nil.
func (p *peak) callBytes() int64 {
	if p == nil {
		return leastCallBytes
	}
	return max(p.recent, p.earlier, leastCallBytes)
}

func (p *peak) raise(bytes int64) { p.recent = max(p.recent, bytes) }

// slotUse is the part of an execution that only a call in the slots of a deployment has. The
// agent's lock guards it.
type slotUse struct {
	slots *deploymentSlots // nil for other attempts, and after the end
	waits bool             // it counts as waiting, and not as computing
	cpu   time.Duration    // of its process, when it was last seen to wait

	peak      *peak // of its method
	resident  int64 // memory of its process, when it was last seen
	inherited int64 // the part of it that earlier calls have left
}

// bytes returns the memory with which a running call counts.
func (u *slotUse) bytes() int64 { return max(u.peak.callBytes(), u.resident) }

// measure records the memory of the call's process. A small call can get a process that still has
// the garbage of a large one, so only the growth counts for its method.
func (u *slotUse) measure(resident int64) {
	u.resident = resident
	u.peak.raise(resident - u.inherited)
}

// prepareInSlots is Prepare for a call in the slots of its deployment. It returns nil if the call
// must wait. Assign.Pool names these slots, which all patterns of a service share.
func (e *Executor) prepareInSlots(a *attempts.Attempt) agent.Execution {
	deployment, method := a.Assign.Deployment, a.Work.Call
	slots := e.deploymentSlots[a.Assign.Pool]
	if slots == nil {
		slots = &deploymentSlots{presumedWaiting: map[string]int{}, peaks: map[string]*peak{}, peakSince: time.Now()}
		e.deploymentSlots[a.Assign.Pool] = slots
	}
	isWarm := func(p *process) bool { return p.key.isShared() && p.key.deployment == deployment }
	isPresumedWaiting := slots.presumedWaiting[method] > 0 && slices.ContainsFunc(e.idle, isWarm)
	if !isPresumedWaiting && slots.computing >= e.cfg.Slots {
		slots.needsProbe = true
		e.planProbe()
		return nil
	}
	if len(slots.calls) > 0 && !e.hasRoomForCall(deployment, method, slots) {
		return nil
	}
	if isPresumedWaiting {
		slots.presumedWaiting[method]--
	}
	if slots.peaks[method] == nil {
		slots.peaks[method] = &peak{}
	}
	return &execution{Executor: e, slot: slotUse{slots: slots, waits: isPresumedWaiting, peak: slots.peaks[method]}}
}

// spareCapacity returns the number of processes and the memory that the calls in the slots of all
// deployments leave.
func (e *Executor) spareCapacity() (processes int, bytes int64) {
	var calls int
	var used int64
	for _, s := range e.deploymentSlots {
		calls += len(s.calls)
		for _, x := range s.calls {
			used += x.slot.bytes()
		}
	}
	return e.maxSlotProcesses - calls, e.Agent.PoolMemory(e.cfg.Limits.OverheadBytes, used)/memoryDivisor - used
}

// hasRoomForCall reports whether the worker has the memory and the files for one more call of a
// method. Otherwise it records the shortage.
func (e *Executor) hasRoomForCall(name, method string, s *deploymentSlots) bool {
	processes, bytes := e.spareCapacity()
	lacksMemory := bytes < s.peaks[method].callBytes()
	if !lacksMemory && processes > 0 {
		return true
	}
	s.shortage.record(name, method, lacksMemory)
	return false
}

// takeSlot counts a starting call in the slots of its deployment. The call must already have its
// idle process, if it gets one.
func (x *execution) takeSlot() {
	s := x.slot.slots
	if s == nil {
		return
	}
	s.calls = append(s.calls, x)
	if x.process == nil {
		x.slot.waits = false // a call in a new process computes first
		x.trimIdle()
	} else {
		x.slot.cpu = x.process.cpu
		x.slot.resident = x.process.meter.Resident()
		x.slot.inherited = max(x.slot.resident-x.process.meter.Fresh.Resident, 0)
		x.process.sample.Memory = x.slot.resident // the last sample belongs to an earlier call
	}
	if !x.slot.waits {
		s.computing++
	}
}

// leaveSlot is the opposite of takeSlot.
func (x *execution) leaveSlot() {
	s := x.slot.slots
	if s == nil {
		return
	}
	i := slices.Index(s.calls, x)
	s.calls = slices.Delete(s.calls, i, i+1)
	x.slot.peak.raise(max(x.attempt.Usage.GetPeakMemory(), leastCallBytes))
	if !x.slot.waits {
		s.computing--
	}
	x.slot = slotUse{}
}

// trimIdle ends the processes from the slots of deployments that have waited longest, until the
// others fit beside the calls. The newest one stays, like the process of an ordinary slot.
func (e *Executor) trimIdle() {
	processes, bytes := e.spareCapacity()
	left := 0
	for _, p := range e.idle {
		if p.inDeploymentSlot {
			left++
			bytes -= p.meter.Resident()
		}
	}
	e.dropIdle(func(p *process) bool {
		fits := left <= processes && bytes >= 0
		if !p.inDeploymentSlot || fits || left == 1 {
			return false
		}
		left--
		bytes += p.meter.Resident()
		return true
	})
}

// reviewSlots runs at each tick. It records the memory and the processor time of the running calls,
// forgets old peaks, trims the idle processes, and reports shortages.
func (e *Executor) reviewSlots(now time.Time) {
	for name, s := range e.deploymentSlots {
		for _, x := range s.calls {
			x.reviewSlotUse()
		}
		if now.Sub(s.peakSince) < peakTime {
			continue
		}
		s.agePeaks()
		s.peakSince = now
		if len(s.peaks) == 0 {
			delete(e.deploymentSlots, name)
		}
	}
	e.trimIdle()
	e.reportShortages(now)
}

// agePeaks begins the next peakTime, and forgets the methods that have had no call in the last one.
func (s *deploymentSlots) agePeaks() {
	for _, x := range s.calls {
		x.slot.peak.raise(leastCallBytes) // a method with a running call stays
	}
	for method, p := range s.peaks {
		if p.recent == 0 {
			delete(s.peaks, method)
		}
		p.earlier, p.recent = p.recent, 0
	}
}

// reviewSlotUse records the last sample of a call. A call that has woken up counts as computing
// again.
func (x *execution) reviewSlotUse() {
	const awakeCPU = 2 * time.Millisecond
	p, s := x.process, x.slot.slots
	if p == nil {
		return
	}
	if p.sample.Memory > 0 { // a new process has no sample yet
		x.slot.measure(p.sample.Memory)
	}
	if x.slot.waits && p.sample.CPU-x.slot.cpu > awakeCPU {
		x.slot.waits = false
		s.computing++
	}
}
