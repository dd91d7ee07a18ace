package program

import (
	"runtime"
	"time"

	"farm/internal/base/memory/gcpace"
	"farm/internal/base/wire"
	"farm/internal/program/protocol"
	"farm/internal/sandbox"
	"farm/internal/sandbox/confine"
	"farm/internal/worker/internal/subprocess"
)

// A method gets its memory on top of the supplement for its namespace, as a cell does; see subprocess.Supplement. A process starts with
// the least supplement. A program of an earlier release measures nothing, and keeps that supplement.

// runtimeBytes is about the memory that the Go runtime maps before a program allocates anything.
const runtimeBytes = 64 << 20

// maxSupplement returns the greatest supplement for the namespace of a method, together with the other objects in its process.
func (x *execution) maxSupplement() int64 {
	return subprocess.MaxSupplement(x.method.storedBytes+x.method.changedBytes+x.process.besideBytes, x.cfg.Limits.SupplementBytes)
}

// leastSupplement returns the supplement that a method gets whatever its process measures. Methods that were written for a release rely on it.
func (x *execution) leastSupplement() int64 {
	const perByte, step = 3, 256 << 20
	return perByte * x.method.storedBytes / step * step
}

// sizeLimit returns the size of a process with this supplement beyond which the attempt fails.
func (x *execution) sizeLimit(supplement int64) subprocess.Size {
	return subprocess.Size{Resident: x.memory + subprocess.Slack(x.memory) + supplement, Mapped: runtimeBytes + subprocess.Mappable(x.memory+supplement)}
}

// sandboxLimits is sizeLimit for the sandbox. A process cannot unmap memory, so its widest supplement applies to the mapped memory.
func (x *execution) sandboxLimits(p *process, supplement int64) sandbox.Limits {
	mapped := x.sizeLimit(max(p.widestSupplement, supplement)).Mapped
	return sandbox.Limits{Memory: x.sizeLimit(supplement).Resident, Mapped: int64(confine.DataLimit(mapped, x.processors()))}
}

// processors returns the number of threads that run Go code in the process.
func (x *execution) processors() int {
	if x.identity.cpus == 0 {
		return runtime.GOMAXPROCS(0)
	}
	return min(x.identity.cpus, runtime.NumCPU())
}

// setSupplement changes the limits of the process.
func (c *exchange) setSupplement(supplement int64) error {
	c.widestSupplement = max(c.widestSupplement, c.maxSupplement(), c.leastSupplement())
	if wasStoring := c.supplement > c.widestSupplement; wasStoring {
		c.keepUsedSupplement()
	}
	c.supplement = supplement
	return c.child.SetLimits(c.sandboxLimits(c.process, max(supplement, c.leastSupplement())))
}

// keepUsedSupplement adds the part of the supplement for storing that the process has needed to its widest supplement. The whole of it would
// hide short peaks of all later calls.
func (c *exchange) keepUsedSupplement() {
	used := c.meter.Size().Mapped - c.meter.Fresh.Mapped
	if used > c.memory+c.widestSupplement {
		c.widestSupplement = min(used, c.supplement)
	}
}

// enterPhase answers protocol.FramePhase.
func (c *exchange) enterPhase(body []byte) error {
	phase, held, err := subprocess.ReadPhase(body)
	if err != nil {
		return err
	}
	supplement := c.maxSupplement()
	switch phase {
	case gcpace.Running:
		supplement = subprocess.Supplement(held, supplement)
		c.recordHeld(held)
	case gcpace.Storing:
		c.meter.CheckPeak(c.sizeLimit(max(c.widestSupplement, supplement)))
		supplement = subprocess.StoringSupplement(supplement, c.memory, c.cfg.Limits.SupplementBytes)
	}
	c.measures = true
	c.recordRunning(phase == gcpace.Running)
	if err := c.setSupplement(supplement); err != nil {
		return err
	}
	began := time.Now()
	room, err := c.entry.Enter(phase, held, c.link.IsInterrupted)
	if err != nil {
		return err
	}
	c.link.Extend(time.Since(began))
	goal := gcpace.HeapGoal(c.memory + max(supplement, c.leastSupplement()))
	return c.link.Reply(protocol.FrameReply, wire.AppendInt(nil, min(goal, room)), nil)
}

func (p *process) isOversized(maxSupplement int64) bool {
	return p.measures && subprocess.Oversized(p.supplement, maxSupplement)
}

// fitsNamespace reports whether the supplement of a process suits the namespace of the attempt.
func (x *execution) fitsNamespace(p *process) bool {
	switch {
	case x.method == nil:
		return true
	case p.measures:
		return !p.isOversized(x.maxSupplement())
	}
	return p.supplement == x.leastSupplement()
}
