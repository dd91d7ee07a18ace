package runner

import (
	"context"
	"errors"
	"time"

	"farm/internal/sandbox"
)

// A machine that ends a worker often signals each of its processes. Code that gets such a signal
// can end in any way, also with a partial result and exit code 0, so its attempt goes back to the
// farm.
//
// The end of a process does not show who has signalled it, or whether anybody has. A
// sandbox.Witness does, because only a signal to all processes reaches it. If the witness has its
// signal before the code ends, the case is certain.
//
// A sender signals the processes one by one, so it can also reach the witness after the code.
// Nothing shows a signal that has not been sent yet, so the worker waits for it, for a time that
// depends on how likely the signal is. Ending.witnessWait computes that time.

const (
	// SignalWait is the time within which signals to the processes of a worker count as one event.
	// The worker waits that long after a suspicious end, and again if a signal is announced.
	SignalWait = time.Second
	// SuccessWaitDivisor sets the wait after a success, which is the time for which the code has
	// run, divided by this number.
	SuccessWaitDivisor = 50
	// leastWait is the wait below which there is none, so that short attempts need no timer.
	leastWait = time.Millisecond
)

// ErrSignalled reports that a signal to all processes of the worker has disturbed an attempt.
var ErrSignalled = errors.New("the machine has signalled the processes of the worker")

// ErrWarned reports that an attempt has got the warning before the time limit of its allocation.
var ErrWarned = errors.New("the warning of Slurm has reached the command")

// Ending is the way in which the code of an attempt has ended, without a request of the worker.
type Ending int

// The endings. Killed and KilledByAnother are deaths by one of the sandbox.EndingSignals.
const (
	Succeeded       Ending = iota
	Failed                 // by an error, an exit code or another signal
	Killed                 // the code can have sent the signal itself, as commands do
	KilledByAnother        // code of this kind never sends such a signal to itself
)

// witnessWait returns the time to wait for the witness after code has run for some time.
func (e Ending) witnessWait(ran time.Duration) time.Duration {
	switch e {
	case Succeeded:
		return min(ran/SuccessWaitDivisor, SignalWait)
	case Failed:
		return min(ran, SignalWait)
	default:
		return SignalWait
	}
}

// Witness is the part of sandbox.Witness that CheckSignals uses.
type Witness interface {
	Signalled() bool
	Done() <-chan struct{}
	Continued() time.Time
}

// NoWitness is a Witness that sees nothing. With KilledByAnother, the stop of the worker then
// decides.
type NoWitness struct{}

// Signalled implements Witness.
func (NoWitness) Signalled() bool { return false }

// Done implements Witness.
func (NoWitness) Done() <-chan struct{} { return nil }

// Continued implements Witness.
func (NoWitness) Continued() time.Time { return time.Time{} }

// Witness returns the witness for a process that is about to start. It starts one if the last one
// has died. The caller must not hold the lock.
func (b *Base) Witness() (*sandbox.Witness, error) {
	b.witnessMu.Lock()
	defer b.witnessMu.Unlock()
	if b.witness != nil && !isClosed(b.witness.Done()) {
		return b.witness, nil
	}
	var err error
	b.witness, err = sandbox.StartWitness()
	return b.witness, err
}

// CheckSignals returns ErrSignalled if a signal to all processes may have ended the attempt's code,
// and the cause of ctx if that ends before this is known. It waits in up to two phases: first for a
// time that depends on the ending, and then for SignalWait if something announces a signal.
//
// The witness must be older than the code's process. The caller must not hold the lock.
func (a *Attempt) CheckSignals(ctx context.Context, witness Witness, ending Ending, ran time.Duration) error {
	stoppedBefore := a.base.IsStopping()
	if witness.Signalled() || (stoppedBefore && ending == KilledByAnother) {
		return ErrSignalled
	}
	// Two things announce a signal. The worker's own stop can be the first of the signals, and
	// Slurm sends SIGCONT to all processes before SIGTERM.
	lately := time.Now().Add(-SignalWait)
	expectsSignal := func() bool { return a.base.IsStopping() || witness.Continued().After(lately) }
	wait := max(ending.witnessWait(ran), a.base.SlowSender)
	if !expectsSignal() && wait < leastWait {
		return nil
	}
	a.holdDrain()
	// The first phase ends when the worker begins to stop, so a stopping worker skips it.
	if !stoppedBefore {
		if err := awaitWitness(ctx, witness, wait, a.base.Agent.Stopping()); err != nil {
			return err
		}
		if (ending == Killed || ending == KilledByAnother) && a.base.IsStopping() {
			return ErrSignalled
		}
		if !expectsSignal() {
			return nil
		}
	}
	return awaitWitness(ctx, witness, max(SignalWait, a.base.SlowSender), nil)
}

// awaitWitness returns ErrSignalled as soon as the witness has a signal, and nil after the limit or
// when the channel abort is closed.
func awaitWitness(ctx context.Context, witness Witness, limit time.Duration, abort <-chan struct{}) error {
	select {
	case <-witness.Done():
	case <-abort:
	case <-time.After(limit):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if witness.Signalled() {
		return ErrSignalled
	}
	return nil
}

// holdDrain makes a draining worker wait for the report of the attempt, instead of returning its
// task to the farm. The code has ended in time, and only CheckSignals delays the report.
func (a *Attempt) holdDrain() {
	a.base.Agent.Lock()
	defer a.base.Agent.Unlock()
	if !a.holdsDrain {
		a.holdsDrain = true
		a.base.Agent.Hold(1)
	}
}

// releaseDrain is the opposite of holdDrain. The caller must hold the lock.
func (a *Attempt) releaseDrain() {
	if a.holdsDrain {
		a.holdsDrain = false
		a.base.Agent.Hold(-1)
	}
}

// awaitStop waits up to SignalWait until the worker stops.
func (b *Base) awaitStop(ctx context.Context) {
	select {
	case <-b.Agent.Stopping():
	case <-time.After(SignalWait):
	case <-ctx.Done():
	}
}

// IsStopping reports whether the worker has begun to stop.
func (b *Base) IsStopping() bool { return isClosed(b.Agent.Stopping()) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
