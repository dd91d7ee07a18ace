package program

import "time"

// Only a few calls in the slots of a deployment may compute at once (slots.go). While that keeps
// further calls from starting, a probe looks for running calls that merely wait, for example for a
// server. It asks the kernel for the state of their threads. Processor time would not do, because a
// call on an overloaded machine gets little of it without waiting.

// The pause before a probe doubles after each one that has found nothing, so that calls which never
// wait pay little.
const (
	shortestPause = time.Millisecond
	longestPause  = 32 * time.Millisecond
)

// probes has the timing of the probes. The agent's lock guards it.
type probes struct {
	planned bool
	pause   time.Duration
}

// probedCall is a call under a probe.
type probedCall struct {
	call     *execution
	process  *process
	asleep   bool
	cpu      time.Duration
	resident int64
}

// planProbe lets a probe follow soon. The caller must hold the lock.
func (e *Executor) planProbe() {
	if !e.probes.planned {
		e.probes.planned = true
		e.Go(e.probe)
	}
}

// probe waits for its time, examines the computing calls, and starts further calls for those that
// are asleep.
func (e *Executor) probe() {
	e.Agent.Lock()
	pause := max(e.probes.pause, shortestPause)
	e.Agent.Unlock()
	time.Sleep(pause)
	calls, anyStarting := e.callsToProbe()
	for i := range calls {
		c := &calls[i]
		c.asleep = c.process.isAsleep()
		if c.asleep {
			c.cpu, c.resident = c.process.meter.CPU(), c.process.meter.Size().Resident
		}
	}
	e.Agent.Lock()
	defer e.Agent.Unlock()
	e.probes = probes{pause: min(2*pause, longestPause)}
	if anyStarting { // the call in a new process is likely to wait soon
		e.probes.pause = 2 * shortestPause
	}
	for _, c := range calls {
		if c.asleep && c.call.process == c.process {
			c.markWaiting()
			e.probes.pause = shortestPause
		}
	}
	e.Agent.Dispatch()
}

// callsToProbe returns the computing calls that keep others from starting. It also reports whether
// one still starts its process.
func (e *Executor) callsToProbe() (calls []probedCall, anyStarting bool) {
	e.Agent.Lock()
	defer e.Agent.Unlock()
	for _, slots := range e.deploymentSlots {
		if !slots.needsProbe {
			continue
		}
		slots.needsProbe = false
		for _, x := range slots.calls {
			switch {
			case x.slot.waits:
				continue
			case x.process == nil:
				anyStarting = true
			default:
				calls = append(calls, probedCall{call: x, process: x.process})
			}
		}
	}
	return calls, anyStarting
}

// markWaiting lets a running call count as waiting. The caller must hold the lock.
func (c probedCall) markWaiting() {
	x, slots := c.call, c.call.slot.slots
	x.slot.waits = true
	x.slot.cpu = c.cpu
	slots.computing--
	slots.presumedWaiting[x.request.Call] = presumedWaitingCalls // its next calls count as waiting without a probe
	x.slot.measure(c.resident)
}

// isAsleep reports whether the process waits for something else than the worker or a processor. Any
// goroutine can call it.
//
// A process also sleeps when it has sent a frame. So the process counts as asleep only if the pipe
// is empty, and the worker has been blocked in one and the same read throughout the check.
func (p *process) isAsleep() bool {
	reads := p.reads.Load()
	isReading := reads%2 == 1 // the counter rises before and after each read
	return isReading && p.child.Reader().Sleeps() && p.link.IsSilent() && p.reads.Load() == reads
}
