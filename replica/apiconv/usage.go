package apiconv

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/resources"
	"farm/scheduler/record"
)

// ReportedUsage converts the processor time and the peak memory in a report to the units of the
// state. The argument can be nil. ReportedUsage rounds up, because 0 means unknown, and ignores
// negative figures.
func ReportedUsage(u *api.Usage) record.AttemptUsage {
	inUnits := func(n int64, unit uint64) uint64 { return (uint64(max(n, 0)) + unit - 1) / unit }
	return record.AttemptUsage{
		CPUMicros: inUnits(u.GetCpu(), uint64(time.Microsecond)),
		PeakKiB:   inUnits(u.GetPeakMemory(), resources.KiB),
	}
}

// Usage describes a recorded usage for clients. It returns nil if nothing is known.
func Usage(u record.AttemptUsage) *api.Usage {
	if u == (record.AttemptUsage{}) {
		return nil
	}
	desc := &api.Usage{}
	desc.Cpu, desc.PeakMemory = usageFigures(u)
	return desc
}

// usageFigures returns a recorded usage in nanoseconds and bytes.
func usageFigures(u record.AttemptUsage) (cpu, peak int64) {
	return int64(u.CPUMicros) * int64(time.Microsecond), int64(u.PeakKiB) * resources.KiB
}
