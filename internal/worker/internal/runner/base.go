package runner

import (
	"log/slog"
	"sync"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/credential"
	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// useInterval is the time over which a worker averages its use of processors.
const useInterval = time.Second

// Shared is what all executors of a worker have in common. All fields but SlowSender are required.
type Shared struct {
	Agent  *agent.Agent
	Worker string // its ID, for messages
	Log    *slog.Logger
	Stored outcome.Limits  // what the farm stores of an outcome
	Budget *outcome.Budget // memory for large results
	// SlowSender is the least time for which Attempt.CheckSignals waits for a signal. It lets tests
	// send signals at any pace.
	SlowSender time.Duration
	// OneAttempt means that the worker ends after one attempt, and so cannot count the faults of a
	// task.
	OneAttempt bool
}

// Base keeps the running attempts of one executor, and measures them.
type Base struct {
	Shared
	kind           kinds.Name
	goroutines     sync.WaitGroup
	doubtfulFaults doubtfulFaults // counts the faults that may be passing or lasting
	nodes          credential.NodeMemos

	witnessMu sync.Mutex
	witness   *sandbox.Witness // nil before the first use

	// The agent's lock guards the fields below.
	running         []*Attempt
	closing         bool
	bookingAttempts int           // running attempts that have asked for memory
	usedCPU         time.Duration // processor time of attempts since usedSince
	usedSince       time.Time
}

// New returns the base for the executor of a kind.
func New(kind kinds.Name, shared Shared) *Base { return &Base{Shared: shared, kind: kind} }

// Kind implements agent.Executor.
func (b *Base) Kind() kinds.Name { return b.kind }

// Begin initializes the Attempt for an assignment that the agent starts, and counts it as running.
// If Close comes first, it discards the execution. The caller must hold the lock.
func (b *Base) Begin(attempt *Attempt, assigned *attempts.Attempt, execution attempts.Execution) {
	*attempt = Attempt{Attempt: assigned, Grant: b.Agent.Granted(assigned), base: b, execution: execution}
	b.running = append(b.running, attempt)
	if attempt.Grant.Memory > 0 {
		b.bookingAttempts++
	}
}

// Go calls f in a goroutine for which Close waits.
func (b *Base) Go(f func()) { b.goroutines.Go(f) }

// MemoryIsBooked reports whether a running attempt has asked for memory. Idle processes must then
// leave it free. The caller must hold the lock.
func (b *Base) MemoryIsBooked() bool { return b.bookingAttempts > 0 }

// Tick implements agent.Service. It measures the watched processes, and sends their new output. It
// passes their use to the agent once in each useInterval.
func (b *Base) Tick(now time.Time) {
	var outputs []*subprocess.Output
	var memory int64
	var booked attempts.BookedUse
	b.Agent.Lock()
	for _, attempt := range b.running {
		if attempt.process == nil {
			continue
		}
		cpu, resident := attempt.process.Sample()
		attempt.countCPU(cpu)
		memory += resident
		if attempt.Grant.Memory > 0 {
			booked.Add(attempt.Attempt, attempt.Grant.Memory, resident)
		}
		outputs = append(outputs, attempt.output)
	}
	b.Agent.SetBookedUse(b.kind, booked)
	if elapsed := now.Sub(b.usedSince); elapsed >= useInterval {
		// The unit is a thousandth of a processor.
		b.Agent.SetUseOf(b.kind, uint32(1000*b.usedCPU/elapsed), memory)
		b.usedCPU, b.usedSince = 0, now
	}
	b.Agent.Unlock()
	for _, o := range outputs {
		o.SendPending()
	}
}

// Closing reports whether Close has begun. No attempt may then start. The caller must hold the
// lock.
func (b *Base) Closing() bool { return b.closing }

// Close discards the running attempts, calls endIdle with the lock, and waits for the goroutines of
// Go. endIdle ends the processes without an attempt, and can be nil.
func (b *Base) Close(endIdle func()) {
	b.Agent.Lock()
	b.closing = true
	for _, attempt := range b.running {
		attempt.execution.Discard()
	}
	if endIdle != nil {
		endIdle()
	}
	b.Agent.Unlock()
	b.goroutines.Wait()
	if b.witness != nil {
		b.witness.Close()
	}
}
