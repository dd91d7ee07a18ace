package scheduler

import (
	"math"

	"farm/internal/base/wire"
	"farm/internal/work/resources"
)

// AttemptUsage is what an attempt has used, as its worker has measured it. A field is 0 if it is not
// known. The units are coarse, so that a small task needs few bytes.
type AttemptUsage struct {
	CPUMicros uint64 // processor time in microseconds
	PeakKiB   uint64 // peak memory
}

// The greatest usage that a worker can report for one attempt.
const (
	maxCPUMicros = 100 * 365 * 24 * 3600 * 1_000_000 // 100 years, which fit into nanoseconds
	maxPeakKiB   = resources.MaxMemory / resources.KiB
)

// usedVersion is the mark before the format of a task or job record that has a usage.
const usedVersion = 33

// plausible returns the usage without the figures that are beyond their limits. They count as unknown,
// because the attempt itself may be correct.
func (u AttemptUsage) plausible() AttemptUsage {
	if u.CPUMicros > maxCPUMicros {
		u.CPUMicros = 0
	}
	if u.PeakKiB > maxPeakKiB {
		u.PeakKiB = 0
	}
	return u
}

func (u AttemptUsage) known() bool { return u != AttemptUsage{} }

func (u AttemptUsage) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, u.CPUMicros), u.PeakKiB)
}

func readUsage(r *wire.Reader) AttemptUsage { return AttemptUsage{r.Uint(), r.Uint()} }

// readRecordHead reads the owner and the usage before a task or job record, and the format of the
// record. used reports whether the record has a usage, which can be zero.
func readRecordHead(r *wire.Reader) (by string, u AttemptUsage, used bool, format byte) {
	by, format = readOwner(r)
	if format != usedVersion {
		return by, u, false, format
	}
	u = readUsage(r)
	return by, u, true, r.Byte()
}

// hasUsage reports whether the usage of any attempt is known.
func (t *TaskRecord) hasUsage() bool {
	for i := range t.Earlier {
		if t.Earlier[i].Usage.known() {
			return true
		}
	}
	return t.Usage.known()
}

// recordUsage stores the usage in the accepted report of a task, and adds it to the task's job. The peak
// of a job leaves out its folds, because they do not get the memory for which the job asks.
func (l *jobTable) recordUsage(t *TaskRecord, u AttemptUsage, level uint64) {
	u = u.plausible()
	if level < RecordedUsage || !u.known() {
		return
	}
	t.Usage = u
	j := l.open[t.Job]
	if j == nil {
		return
	}
	j.CPUMicros = min(j.CPUMicros+u.CPUMicros, math.MaxInt64)
	if t.FoldOf == "" {
		j.PeakKiB = max(j.PeakKiB, u.PeakKiB)
	}
	l.touch(j)
}
