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

// The process of a method gets extra memory for the variables of its namespace, on top of the
// memory of the task. This namespace overhead is computed as for a cell; see
// subprocess.NamespaceOverhead. A process starts with the least overhead. A program of an earlier
// release measures nothing, and keeps that overhead.

// runtimeBytes is about the memory that the Go runtime maps before a program allocates anything.
const runtimeBytes = 64 << 20

// maxOverhead returns the greatest namespace overhead for the namespace of a method, together with
// the other objects in its process.
func (x *execution) maxOverhead() int64 {
	return subprocess.MaxOverhead(x.method.storedBytes+x.method.changedBytes+x.process.otherObjectBytes, x.cfg.Limits.OverheadBytes)
}

// leastOverhead returns the namespace overhead that a method gets whatever its process measures.
// Methods that were written for earlier releases rely on it. It is three times the stored size,
// rounded down to a multiple of 256 MiB.
func (x *execution) leastOverhead() int64 {
	const perByte, step = 3, 256 << 20
	return perByte * x.method.storedBytes / step * step
}

// sizeLimit returns the size of a process with this namespace overhead beyond which the attempt
// fails.
func (x *execution) sizeLimit(overhead int64) subprocess.Size {
	return subprocess.Size{Resident: x.memory + subprocess.Slack(x.memory) + overhead, Mapped: runtimeBytes + subprocess.Mappable(x.memory+overhead)}
}

// sandboxLimits is sizeLimit for the sandbox. A process cannot unmap memory, so its peak
// namespace overhead applies to the mapped memory.
func (x *execution) sandboxLimits(p *process, overhead int64) sandbox.Limits {
	mapped := x.sizeLimit(max(p.peakOverhead, overhead)).Mapped
	return sandbox.Limits{Memory: x.sizeLimit(overhead).Resident, Mapped: int64(confine.DataLimit(mapped, x.processors()))}
}

// processors returns the number of threads that run Go code in the process.
func (x *execution) processors() int {
	if x.key.cpus == 0 {
		return runtime.GOMAXPROCS(0)
	}
	return min(x.key.cpus, runtime.NumCPU())
}

// setOverhead gives the process a new namespace overhead, and sets the limits of its sandbox.
func (c *exchange) setOverhead(overhead int64) error {
	c.peakOverhead = max(c.peakOverhead, c.maxOverhead(), c.leastOverhead())
	if wasStoring := c.namespaceOverhead > c.peakOverhead; wasStoring {
		c.keepUsedOverhead()
	}
	c.namespaceOverhead = overhead
	return c.child.SetLimits(c.sandboxLimits(c.process, max(overhead, c.leastOverhead())))
}

// keepUsedOverhead follows a store, for which the process has had a generous overhead. It raises
// peakOverhead only to the amount that the process has really used. The whole amount would hide
// short peaks of all later calls.
func (c *exchange) keepUsedOverhead() {
	used := c.meter.Size().Mapped - c.meter.Fresh.Mapped
	if used > c.memory+c.peakOverhead {
		c.peakOverhead = min(used, c.namespaceOverhead)
	}
}

// enterPhase answers protocol.FramePhase, with which a process announces that it begins to load,
// run or store, and how much memory it holds. The worker sets the limits for that phase, waits for
// room in the memory budget, and replies with the goal for the heap.
func (c *exchange) enterPhase(body []byte) error {
	phase, held, err := subprocess.ReadPhase(body)
	if err != nil {
		return err
	}
	overhead := c.maxOverhead()
	switch phase {
	case gcpace.Running:
		overhead = subprocess.NamespaceOverhead(held, overhead)
		c.recordHeld(held)
	case gcpace.Storing:
		// Check the peak of the run first, because the higher limit for storing would hide it.
		c.meter.CheckPeak(c.sizeLimit(max(c.peakOverhead, overhead)))
		overhead = subprocess.StoringOverhead(overhead, c.memory, c.cfg.Limits.OverheadBytes)
	}
	c.measuresMemory = true
	c.recordRunning(phase == gcpace.Running)
	if err := c.setOverhead(overhead); err != nil {
		return err
	}
	began := time.Now()
	room, err := c.budgetEntry.Enter(phase, held, c.link.IsInterrupted)
	if err != nil {
		return err
	}
	c.link.Extend(time.Since(began))
	goal := gcpace.HeapGoal(c.memory + max(overhead, c.leastOverhead()))
	return c.link.Reply(protocol.FrameReply, wire.AppendInt(nil, min(goal, room)), nil)
}

// isOversized reports whether the namespace has shrunk so much that the process holds mostly
// garbage.
func (p *process) isOversized(maxOverhead int64) bool {
	return p.measuresMemory && subprocess.Oversized(p.namespaceOverhead, maxOverhead)
}

// fitsNamespace reports whether the namespace overhead of a process suits the namespace of the
// attempt.
func (x *execution) fitsNamespace(p *process) bool {
	switch {
	case x.method == nil:
		return true
	case p.measuresMemory:
		return !p.isOversized(x.maxOverhead())
	}
	// A process that measures nothing keeps the least overhead with which it has started.
	return p.namespaceOverhead == x.leastOverhead()
}
