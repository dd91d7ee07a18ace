package record

import (
	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// DefaultQueue is the queue of tasks that name none.
const DefaultQueue = placement.DefaultQueue

// QueueName returns the name of the queue of a task with these options. o can be nil.
func (o *TaskOptions) QueueName() string {
	if o == nil || o.Queue == "" {
		return DefaultQueue
	}
	return o.Queue
}

// Limits of queues.
const (
	MaxQueues   = 1_000   // queues that have live tasks or limits, or are paused
	MaxKeys     = 100_000 // keys of one queue that have live tasks, or whose rate still counts
	MaxKeyBytes = 256     // bytes of a key or a unique key
	MaxBusiest  = 20      // keys that QueueInfo lists

	// MaxKeysTotal is the number of keys of all queues. Below the level QueueLimits, MaxKeys
	// applies to all queues together.
	MaxKeysTotal = 125_000
)

// QueueInfo describes a queue for people. It only counts tasks that need a worker.
type QueueInfo struct {
	Name      string
	By        string // token that last changed the settings
	Paused    bool
	Limits    LimiterSettings // of the whole queue
	KeyLimits LimiterSettings // of each key in the queue
	Waiting   int             // tasks that wait for a worker, their turn or a limit
	Running   int
	Delayed   int // tasks that wait for their time or for other tasks
	Limited   int // waiting tasks that a limit or the pause holds back, included in Waiting
	Parked    int // failed tasks that stay until a user retries or removes them
	Keys      int // known keys
	Busiest   []KeyInfo
}

// KeyInfo is a key of a queue with its numbers of tasks.
type KeyInfo struct {
	Key              string
	Running, Waiting int
}

// SetQueue changes settings of a queue. It does not change those that are nil.
type SetQueue struct {
	Name           string
	Paused         *bool
	Concurrency    *uint32
	Rate           *Rate
	KeyConcurrency *uint32 // of each key, like KeyRate
	KeyRate        *Rate
}

// Bits for the settings that a SetQueue has in the log.
const (
	setsPaused = 1 << iota
	setsConcurrency
	setsRate
	setsKeyConcurrency
	setsKeyRate
)

// AppendTo implements Command.
func (c *SetQueue) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdSetQueue), c.Name)
	sets := len(b) // index of the byte with the bits
	b = append(b, 0)
	if c.Paused != nil {
		b[sets] |= setsPaused
		b = wire.AppendBool(b, *c.Paused)
	}
	number := func(flag byte, n *uint32) {
		if n != nil {
			b[sets] |= flag
			b = wire.AppendUint(b, uint64(*n))
		}
	}
	rate := func(flag byte, r *Rate) {
		if r != nil {
			b[sets] |= flag
			b = r.Append(b)
		}
	}
	number(setsConcurrency, c.Concurrency)
	rate(setsRate, c.Rate)
	number(setsKeyConcurrency, c.KeyConcurrency)
	rate(setsKeyRate, c.KeyRate)
	return b
}

func readSetQueue(r *wire.Reader) Command {
	c := &SetQueue{Name: r.String()}
	sets := r.Byte()
	if sets&setsPaused != 0 {
		c.Paused = new(r.Bool())
	}
	number := func(flag byte, to **uint32) {
		if sets&flag != 0 {
			*to = new(uint32(r.Uint()))
		}
	}
	rate := func(flag byte, to **Rate) {
		if sets&flag != 0 {
			*to = new(ReadRate(r))
		}
	}
	number(setsConcurrency, &c.Concurrency)
	rate(setsRate, &c.Rate)
	number(setsKeyConcurrency, &c.KeyConcurrency)
	rate(setsKeyRate, &c.KeyRate)
	return c
}

// Limits of rates.
const (
	MaxRateCount  = 1_000_000                // attempts in the period of a rate, and in a burst
	MaxRatePeriod = 366 * 24 * 3600 * Second // nanoseconds of a period, and of the pause after which a full burst is possible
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

// Allowed checks that a rate is zero, or within the limits of rates.
func (r *Rate) Allowed() Result {
	switch {
	case r.Count == 0 && r.Period == 0 && r.Burst == 0:
		return Result{Code: OK}
	case r.Count == 0 || r.Count > MaxRateCount || r.Burst > MaxRateCount || r.Period < minRatePeriod || r.Period > MaxRatePeriod:
		return Refuse(Invalid, "a rate must allow 1 to %d attempts in a period of 1 ms to 366 days", MaxRateCount)
	case r.interval() < minInterval:
		return Refuse(Invalid, "a rate cannot allow more than a million attempts in a second")
	case int64(r.Burst) > MaxRatePeriod/r.interval():
		return Refuse(Invalid, "a burst of %d is too high for this rate: use at most %d", r.Burst, MaxRatePeriod/r.interval())
	}
	return Result{Code: OK}
}

// LimiterSettings are the limits of a queue, or of each key of a queue. The zero value has no
// limits.
type LimiterSettings struct {
	Concurrency uint32 // attempts that can be assigned at the same time; 0: no limit
	Rate        Rate
}

// Append encodes the rate.
func (r *Rate) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(r.Count))
	b = wire.AppendInt(b, r.Period)
	return wire.AppendUint(b, uint64(r.Burst))
}

// ReadRate is the opposite of [Rate.Append].
func ReadRate(r *wire.Reader) Rate {
	return Rate{Count: uint32(r.Uint()), Period: r.Int(), Burst: uint32(r.Uint())}
}
