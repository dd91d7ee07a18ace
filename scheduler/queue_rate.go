package scheduler

import (
	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// Limits of rates.
const (
	MaxRateCount  = 1_000_000                // attempts in the period of a rate, and in a burst
	MaxRatePeriod = 366 * 24 * 3600 * second // nanoseconds of a period, and of the pause after which a full burst is possible
	minRatePeriod = int64(1e6)
	minInterval   = int64(1e3) // nanoseconds between two attempts: a million attempts in a second
)

// Rate is a limit on the number of attempts that start in a period. Count attempts can start in
// each Period, evenly distributed, and up to Burst at once after a pause. A Count of 0 means no
// limit, and a Burst of 0 means 1.
type Rate struct {
	Count  uint32
	Period int64 // nanoseconds
	Burst  uint32
}

func (r *Rate) interval() int64 { return (*placement.Rate)(r).Interval() }

func (r *Rate) allowed() Result {
	switch {
	case r.Count == 0 && r.Period == 0 && r.Burst == 0:
		return Result{Code: OK}
	case r.Count == 0 || r.Count > MaxRateCount || r.Burst > MaxRateCount || r.Period < minRatePeriod || r.Period > MaxRatePeriod:
		return refuse(Invalid, "a rate must allow 1 to %d attempts in a period of 1 ms to 366 days", MaxRateCount)
	case r.interval() < minInterval:
		return refuse(Invalid, "a rate cannot allow more than a million attempts in a second")
	case int64(r.Burst) > MaxRatePeriod/r.interval():
		return refuse(Invalid, "a burst of %d is too high for this rate: use at most %d", r.Burst, MaxRatePeriod/r.interval())
	}
	return Result{Code: OK}
}

// LimiterSettings are the limits of a queue, or of each key of a queue. The zero value has no limits.
type LimiterSettings struct {
	Concurrency uint32 // attempts that can be assigned at the same time; 0: no limit
	Rate        Rate
}

func settingsOf(l placement.Limits) LimiterSettings {
	return LimiterSettings{l.Concurrency, Rate(l.Rate)}
}

// setLimits changes the limits that are not nil.
func setLimits(l *placement.Limits, concurrency *uint32, rate *Rate) {
	if concurrency != nil {
		l.Concurrency = *concurrency
	}
	if rate != nil {
		l.Rate = placement.Rate(*rate)
	}
}

func (r *Rate) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(r.Count))
	b = wire.AppendInt(b, r.Period)
	return wire.AppendUint(b, uint64(r.Burst))
}

func readRate(r *wire.Reader) Rate {
	return Rate{Count: uint32(r.Uint()), Period: r.Int(), Burst: uint32(r.Uint())}
}

func appendLimits(b []byte, l placement.Limits) []byte {
	return (*Rate)(&l.Rate).append(wire.AppendUint(b, uint64(l.Concurrency)))
}

func readLimits(r *wire.Reader) placement.Limits {
	return placement.Limits{Concurrency: uint32(r.Uint()), Rate: placement.Rate(readRate(r))}
}
