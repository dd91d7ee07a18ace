package worker

import (
	"os"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"farm/api"
)

// This file measures what attempts use.
//
// The kernel records the peak of a child's resident memory. That peak includes garbage of earlier attempts,
// which the Go runtime keeps for reuse. An attempt therefore counts only with the memory of an unused child, its
// namespace, and the greater of two amounts: what it has allocated, and the growth of the child.

const (
	// The worker asks the kernel for the peak only if attempts have allocated smallBytes since the last time, or
	// if the attempt has used smallCPU. The answer costs as much as a part of a tiny cell.
	smallBytes = 4 << 20
	smallCPU   = 2 * time.Millisecond
	// useInterval is the time over which the worker averages its use of processors.
	useInterval = time.Second
)

// processSize is the memory of a child in bytes. It is zero if the system does not show it.
type processSize struct {
	resident int64
	mapped   int64 // the part of its address space that counts towards its limit
}

// size returns the present memory of the child.
func (p *process) size() processSize {
	if p.memoryFile == nil {
		return processSize{}
	}
	var b [128]byte
	n, _ := readStart(int(p.memoryFile.Fd()), b[:])
	var pages [6]int64
	field := 0
	for _, c := range b[:n] {
		if c == ' ' {
			if field++; field == len(pages) {
				break
			}
			continue
		}
		pages[field] = pages[field]*10 + int64(c-'0')
	}
	return processSize{pages[1] * int64(os.Getpagesize()), pages[5] * int64(os.Getpagesize())}
}

func (p *process) procFile(name string) string {
	return "/proc/" + strconv.Itoa(p.cmd.Process.Pid) + "/" + name
}

// peakResident returns the kernel's peak of the child in bytes, or 0 if it is unknown or the child has died.
func (p *process) peakResident() int64 {
	status, _ := os.ReadFile(p.procFile("status"))
	_, rest, _ := strings.Cut(string(status), "\nVmHWM:")
	number, _, _ := strings.Cut(rest, "kB")
	n, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
	return n << 10
}

// resetPeak lowers the kernel's peak, which was high, to the present memory if the system permits that.
func (p *process) resetPeak(high int64) {
	if os.WriteFile(p.procFile("clear_refs"), []byte("5"), 0) == nil {
		high = p.size().resident
	}
	p.meter.floor, p.meter.unread = high, 0
}

// meter is what the worker remembers about the memory of a child, in bytes.
type meter struct {
	floor     int64        // the kernel's peak after the last reset
	unread    int64        // allocated by ended attempts since then
	allocated int64        // allocated by the current attempt, as far as the child has reported it
	sampled   atomic.Int64 // the most resident memory that Tick has seen during the current attempt
	inherited int64        // the worker's own peak, which the kernel includes in the last peak of a child
}

// resident estimates the resident memory of an idle child.
func (m *meter) resident() int64 { return m.floor + m.unread }

// ownPeak returns the peak of this process in bytes.
func ownPeak() int64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for invalid arguments
	return peakOf(&u)
}

// reaped records the totals of a child that has ended. high is its peak before the worker killed it, or 0.
func (p *process) reaped(high int64) {
	state := p.cmd.ProcessState
	if state == nil {
		return
	}
	p.death.cpu, p.death.peak = state.UserTime()+state.SystemTime(), high
	// The kernel counts pages only approximately, so a peak near the inherited one may be the inherited one.
	if u, ok := state.SysUsage().(*syscall.Rusage); ok && high == 0 && peakOf(u) > p.meter.inherited/8*9 {
		p.death.peak = peakOf(u)
	}
}

// measure returns the usage of the attempt that has just ended in the child.
func (p *process) measure(cr *childRequest) *api.Usage {
	m := &p.meter
	allocated, sampled, base := m.allocated, m.sampled.Swap(0), p.fresh.resident+cr.heldBytes
	m.allocated = 0
	if p.fresh.resident == 0 {
		return &api.Usage{} // the system does not show it
	}
	if d := p.death; d != nil { // its allocations are unknown
		high := max(d.peak, sampled, m.resident())
		if high < m.resident()/8*9 {
			high = min(high, base+high-m.resident())
		}
		return &api.Usage{Cpu: int64(max(d.cpu-cr.cpuBefore, 0)), PeakMemory: high}
	}
	cpu := max(processorTime(p.cmd.Process.Pid)-cr.cpuBefore, 0)
	if cpu < smallCPU && m.unread+allocated < smallBytes {
		m.unread += allocated
		return &api.Usage{Cpu: int64(cpu), PeakMemory: min(m.resident(), base+allocated)}
	}
	high := p.peakResident()
	peak := min(high, base+max(allocated, high-m.resident()))
	p.resetPeak(high)
	return &api.Usage{Cpu: int64(cpu), PeakMemory: peak}
}

// allocationCounter counts the bytes that a child allocates.
type allocationCounter struct {
	sample [1]metrics.Sample
	before uint64
}

// take returns the bytes since its last call.
func (c *allocationCounter) take() int64 {
	c.sample[0].Name = "/gc/heap/allocs:bytes"
	metrics.Read(c.sample[:])
	total := c.sample[0].Value.Uint64()
	n := total - c.before
	c.before = total
	return int64(n)
}

// countCPU adds the processor time of a busy child up to the given total to the use of the worker. The caller must
// hold the lock.
func (c *child) countCPU(total time.Duration) {
	c.executor.usedCPU += max(total-c.countedCPU, 0)
	c.countedCPU = max(total, c.countedCPU)
}

// sampleUse looks at the busy children, and passes their use to the agent once in each useInterval. The caller must
// hold the lock.
func (e *cellExecutor) sampleUse(now time.Time) {
	var memory int64
	for _, c := range e.children {
		if c.busy {
			resident := c.process.size().resident
			memory += resident
			c.process.meter.sampled.Store(max(resident, c.process.meter.sampled.Load()))
			c.countCPU(processorTime(c.process.cmd.Process.Pid))
		}
	}
	if passed := now.Sub(e.usedSince); passed >= useInterval {
		e.agent.SetUse(uint32(1000*e.usedCPU/passed), memory)
		e.usedCPU, e.usedSince = 0, now
	}
}
