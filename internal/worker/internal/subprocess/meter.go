package subprocess

import (
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/internal/sandbox/procfs"
)

// This file divides what a child uses among its attempts. Package procfs reads the numbers.
//
// The kernel records the peak of a child's resident memory. That peak includes garbage of earlier
// attempts, which the Go runtime keeps for reuse. An attempt therefore counts only with the memory
// of an unused child, its namespace, and the greater of two amounts: what it has allocated, and the
// growth of the child.

const (
	// The worker asks the kernel for the peak only if attempts have allocated smallBytes since the
	// last time, or if the attempt has used smallCPU. Asking would noticeably slow down a tiny
	// cell.
	smallBytes = 4 << 20
	smallCPU   = 2 * time.Millisecond
	// maxRemains is the most memory of earlier attempts that a child can have mapped for one that
	// asks for memory, in bytes.
	maxRemains = 256 << 20
)

// Slack returns the bytes that a child can hold beyond the memory of its attempt. Half of them are
// for the runtime's own records, and half for the remains of earlier attempts.
func Slack(memory int64) int64 { return 32<<20 + memory/32 }

// Mappable returns the bytes that an attempt with this much memory can map. The Go runtime maps
// more than it keeps resident.
func Mappable(memory int64) int64 { return memory + memory/4 + 96<<20 }

// Size is the memory of a child in bytes. It is zero if the system does not show it.
type Size struct {
	Resident int64
	Mapped   int64 // the part of its address space that counts towards its limit
}

// exceeds reports whether a size is beyond a limit.
func (s Size) exceeds(limit Size) bool { return s.Resident > limit.Resident || s.Mapped > limit.Mapped }

// Meter is what the worker remembers about the memory of a child, in bytes. Size, CPU, Sample and
// Exceeded are safe for concurrent use with the other methods.
type Meter struct {
	Fresh        Size  // before the first attempt
	FreshPrivate int64 // likewise, see Private

	reader         *procfs.Reader
	resetPeakBytes int64        // the kernel's peak after the last reset
	mapped         int64        // the mapped memory at the last measurement
	fileBytes      int64        // the pages of files at the last reset, which children share
	mappedGrowth   int64        // by how much the attempt that has just ended has raised mapped
	unmeasured     int64        // allocated by ended attempts since the last reset
	allocated      int64        // allocated by the current attempt, as far as the child has reported it
	sampledPeak    atomic.Int64 // the most resident memory that Sample has seen during the current attempt
	sharedBytes    atomic.Int64 // bytes in use of the memory that it shares with the worker
	exceeded       atomic.Bool  // the child has been beyond the limit of the current attempt
}

// NewMeter returns the meter of the child that a reader measures.
func NewMeter(reader *procfs.Reader) *Meter { return &Meter{reader: reader} }

// Ready records the size of a child that waits for its first attempt.
func (m *Meter) Ready() {
	m.Fresh = m.Size()
	m.FreshPrivate = m.Private()
	m.mapped = m.Fresh.Mapped
	m.resetPeak(m.Fresh.Resident)
}

// Size returns the present memory of the child.
func (m *Meter) Size() Size {
	resident, mapped := m.reader.Size()
	return Size{Resident: resident, Mapped: mapped}
}

// CPU returns the processor time of the child's whole life, or 0 if it has been reaped.
func (m *Meter) CPU() time.Duration { return m.reader.CPU() }

// resetPeak lowers the kernel's peak to the present memory if the system permits that. Otherwise
// the given peak stays.
func (m *Meter) resetPeak(peak int64) {
	isReset := m.reader.ResetPeak()
	private, files := m.reader.Shares()
	if isReset {
		peak = private + files
	}
	m.resetPeakBytes = peak
	m.fileBytes = files
	m.unmeasured = 0
}

// Begin prepares the meter for an attempt.
func (m *Meter) Begin() {
	m.allocated, m.mappedGrowth = 0, 0
	m.sampledPeak.Store(0)
	m.exceeded.Store(false)
}

// AddAllocated adds bytes that the child has allocated for the attempt.
func (m *Meter) AddAllocated(bytes int64) { m.allocated += bytes }

// AllocatedBytes returns the sum of the calls of AddAllocated for the attempt.
func (m *Meter) AllocatedBytes() int64 { return m.allocated }

// Resident estimates the resident memory of an idle child.
func (m *Meter) Resident() int64 { return m.resetPeakBytes + m.unmeasured }

// RecordShared records that the worker has filled the first bytes of the memory that it shares with only
// this child. The kernel counts them among the pages of files, although only the end of the child
// frees them.
func (m *Meter) RecordShared(bytes int64) { m.sharedBytes.Store(max(m.sharedBytes.Load(), bytes)) }

// Private measures the memory that the child shares with no other child. It is safe for concurrent
// use.
func (m *Meter) Private() int64 {
	private, _ := m.reader.Shares()
	return private + m.sharedBytes.Load()
}

// IdlePrivate estimates the result of Private for an idle child, without asking the kernel.
func (m *Meter) IdlePrivate() int64 { return max(m.Resident()-m.fileBytes, 0) + m.sharedBytes.Load() }

// Growth returns the part of Resident that an unused child did not have.
func (m *Meter) Growth() int64 { return max(m.Resident()-m.Fresh.Resident, 0) }

// Remains returns the bytes that ended attempts have mapped.
func (m *Meter) Remains() int64 { return max(m.mapped-m.Fresh.Mapped, 0) }

// RecordRemains adds what the present attempt has mapped so far to Remains.
func (m *Meter) RecordRemains() { m.mapped = m.Size().Mapped }

// SizeLimit returns the size of the child beyond which the worker lets an attempt fail. Its
// arguments are the memory for which the task has asked, the default if that is 0, the namespace
// overhead, and the kernel's limit. The memory of an unused child comes on top.
func (m *Meter) SizeLimit(asked, defaultMemory, overhead, kernelLimit int64) Size {
	if asked > 0 {
		return Size{Resident: m.Fresh.Resident + asked + Slack(asked) + overhead, Mapped: kernelLimit}
	}
	return Size{Resident: m.Fresh.Resident + defaultMemory + overhead, Mapped: m.Fresh.Mapped + kernelLimit}
}

// Tolerate raises a limit above the garbage that the child has not returned yet. An attempt can get
// several limits, and only the first one passes through Tolerate.
func (m *Meter) Tolerate(limit Size) Size {
	if m.Resident() > limit.Resident {
		m.resetPeak(m.Resident())
		limit.Resident = max(limit.Resident, m.Resident()+Slack(0))
	}
	return limit
}

// Sample measures a busy child, and reports whether it exceeds the limit of its attempt.
func (m *Meter) Sample(limit Size) (size Size, exceeded bool) {
	size = m.Size()
	m.sampledPeak.Store(max(size.Resident, m.sampledPeak.Load()))
	exceeded = size.exceeds(limit)
	if exceeded {
		m.exceeded.Store(true)
	}
	return size, exceeded
}

// CheckPeak records whether a busy child has been beyond a limit. A higher limit for Measure then
// does not hide that.
func (m *Meter) CheckPeak(limit Size) {
	if m.reader.Status().Peak > max(limit.Resident, m.Resident()) {
		m.exceeded.Store(true)
	}
}

// Exceeded reports whether the child has been beyond the limit of the current attempt.
func (m *Meter) Exceeded() bool { return m.exceeded.Load() }

// Suits reports whether an attempt that asks for this much memory would get it in the child, and no
// more. namespaceMapped is the mapped memory that the child's namespace accounts for.
func (m *Meter) Suits(memory, namespaceMapped int64) bool {
	return memory == 0 || m.Size().Mapped-m.Fresh.Mapped <= min(Slack(memory)/2, maxRemains)+namespaceMapped
}

// Bloated reports whether the child has mapped more than the kernel's limit, or whether the attempt
// that has just ended has added more than maxGrowth to that amount.
func (m *Meter) Bloated(kernelLimit, maxGrowth int64) bool {
	return m.mapped > kernelLimit || m.mappedGrowth > maxGrowth
}

// Measure returns the usage of the attempt that has just ended in the child, and records whether it
// has exceeded its limit. death is nil if the child lives. cpuBefore is its CPU before the attempt,
// and namespaceBytes is the memory of the namespace that the child already had. The limit is zero
// if the attempt has ended before it reached the child.
func (m *Meter) Measure(death *Death, cpuBefore time.Duration, namespaceBytes int64, limit Size) *api.Usage {
	allocated, sampled := m.allocated, m.sampledPeak.Load()
	base := m.Fresh.Resident + namespaceBytes // what the attempt counts without any allocation
	if m.Fresh.Resident == 0 {
		return &api.Usage{} // the system does not show it
	}
	if death != nil { // its allocations are unknown
		kernelPeak := max(death.Peak, sampled, m.Resident())
		// If the peak has risen by less than an eighth, it may be garbage of earlier attempts.
		// Count only the growth.
		if kernelPeak < m.Resident()/8*9 {
			kernelPeak = min(kernelPeak, base+kernelPeak-m.Resident())
		}
		return &api.Usage{Cpu: int64(max(death.CPU-cpuBefore, 0)), PeakMemory: kernelPeak}
	}
	cpu := max(m.CPU()-cpuBefore, 0)
	if cpu < smallCPU && m.unmeasured+allocated < smallBytes {
		m.unmeasured += allocated
		return &api.Usage{Cpu: int64(cpu), PeakMemory: min(m.Resident(), base+allocated)}
	}
	status := m.reader.Status()
	kernelPeak, mapped := status.Peak, status.Mapped
	peak := min(kernelPeak, base+max(allocated, kernelPeak-m.Resident()))
	m.mappedGrowth = mapped - m.mapped
	m.mapped = mapped
	used := Size{Resident: peak, Mapped: mapped}
	if limit != (Size{}) && used.exceeds(limit) {
		m.exceeded.Store(true)
	}
	m.resetPeak(kernelPeak)
	return &api.Usage{Cpu: int64(cpu), PeakMemory: peak}
}
