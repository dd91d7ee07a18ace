package record

import (
	"fmt"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// Each task that needs a worker belongs to a named queue, and can have a key in that queue, such as
// the name of a customer. An operator can pause a queue, and can limit the concurrency and the rate
// of the queue and of each key. These queues have nothing to do with namespace queues.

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

// Describe lists the settings that the command changes.
func (c *SetQueue) Describe() string {
	var words []string
	if c.Paused != nil {
		words = append(words, fmt.Sprintf("paused=%t", *c.Paused))
	}
	addLimits := func(prefix string, concurrency *uint32, rate *Rate) {
		if concurrency != nil {
			words = append(words, fmt.Sprintf("%sconcurrency=%d", prefix, *concurrency))
		}
		if rate != nil {
			words = append(words, fmt.Sprintf("%srate=%d/%dms %[1]sburst=%[4]d", prefix, rate.Count, rate.Period/(Second/1000), rate.Burst))
		}
	}
	addLimits("", c.Concurrency, c.Rate)
	addLimits("key-", c.KeyConcurrency, c.KeyRate)
	return strings.Join(words, " ")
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
	flagsAt := len(b) // the bits are set below, as the settings are appended
	b = append(b, 0)
	if c.Paused != nil {
		b[flagsAt] |= setsPaused
		b = wire.AppendBool(b, *c.Paused)
	}
	appendNumber := func(flag byte, n *uint32) {
		if n != nil {
			b[flagsAt] |= flag
			b = wire.AppendUint(b, uint64(*n))
		}
	}
	appendRate := func(flag byte, r *Rate) {
		if r != nil {
			b[flagsAt] |= flag
			b = r.Append(b)
		}
	}
	appendNumber(setsConcurrency, c.Concurrency)
	appendRate(setsRate, c.Rate)
	appendNumber(setsKeyConcurrency, c.KeyConcurrency)
	appendRate(setsKeyRate, c.KeyRate)
	return b
}

func readSetQueue(r *wire.Reader) Command {
	c := &SetQueue{Name: r.String()}
	flags := r.Byte()
	if flags&setsPaused != 0 {
		c.Paused = new(r.Bool())
	}
	if flags&setsConcurrency != 0 {
		c.Concurrency = new(uint32(r.Uint()))
	}
	if flags&setsRate != 0 {
		c.Rate = new(ReadRate(r))
	}
	if flags&setsKeyConcurrency != 0 {
		c.KeyConcurrency = new(uint32(r.Uint()))
	}
	if flags&setsKeyRate != 0 {
		c.KeyRate = new(ReadRate(r))
	}
	return c
}

// Limits of rates.
const (
	MaxRateCount  = 1_000_000                // attempts in the period of a rate, and in a burst
	MaxRatePeriod = 366 * 24 * 3600 * Second // nanoseconds of a period, and of the pause after which a full burst is possible
	minRatePeriod = int64(1e6)               // a millisecond
	minInterval   = int64(1e3)               // nanoseconds between two attempts: a million attempts in a second
)

// Rate is a limit on the number of attempts that start in a period. Count attempts can start in
// each Period, evenly distributed, and up to Burst at once after a pause. A Count of 0 means no
// limit, and a Burst of 0 means 1.
type Rate struct {
	Count  uint32
	Period int64 // nanoseconds
	Burst  uint32
}

// interval returns the nanoseconds between two attempts.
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

// LimiterSettings are the limits of a queue, or of each key of a queue. The zero value has no
// limits.
type LimiterSettings struct {
	Concurrency uint32 // attempts that can be assigned at the same time; 0: no limit
	Rate        Rate
}
