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
// depends on how likely the signal is. Ending.wait computes that time.

const (
	// SignalWait is the time within which signals to the processes of a worker count as one event.
	// The worker waits that long after a suspicious end, and again after a warning.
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

// The endings. The last two are deaths by one of the sandbox.EndingSignals.
const (
	Succeeded       Ending = iota
	Failed                 // in any other way
	Killed                 // possibly by itself, as commands do
	KilledByAnother        // the code does not kill itself
)

// wait returns the time to wait for the witness after code has run for some time.
func (e Ending) wait(ran time.Duration) time.Duration {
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
	if b.witness != nil && !closed(b.witness.Done()) {
		return b.witness, nil
	}
	var err error
	b.witness, err = sandbox.StartWitness()
	return b.witness, err
}

// CheckSignals returns ErrSignalled if the end of the attempt's code is no result, and the cause of
// ctx if that ends before this is known. w must be older than the code's process. The caller must
// not hold the lock.
func (r *Attempt) CheckSignals(ctx context.Context, w Witness, how Ending, ran time.Duration) error {
	stoppedBefore := r.base.Stops()
	if w.Signalled() || stoppedBefore && how == KilledByAnother {
		return ErrSignalled
	}
	// The worker's own stop can be the first of the signals, and Slurm sends SIGCONT to all
	// processes before SIGTERM.
	lately := time.Now().Add(-SignalWait)
	warned := func() bool { return r.base.Stops() || w.Continued().After(lately) }
	wait := max(how.wait(ran), r.base.SlowSender)
	if !warned() && wait < leastWait {
		return nil
	}
	r.hold()
	if !stoppedBefore {
		if err := awaitWitness(ctx, w, wait, r.base.Agent.Stopping()); err != nil {
			return err
		}
		if (how == Killed || how == KilledByAnother) && r.base.Stops() {
			return ErrSignalled
		}
		if !warned() {
			return nil
		}
	}
	return awaitWitness(ctx, w, max(SignalWait, r.base.SlowSender), nil)
}

// awaitWitness returns ErrSignalled as soon as the witness has a signal, and nil after the limit or
// when the channel enough is closed.
func awaitWitness(ctx context.Context, w Witness, limit time.Duration, enough <-chan struct{}) error {
	select {
	case <-w.Done():
	case <-enough:
	case <-time.After(limit):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if w.Signalled() {
		return ErrSignalled
	}
	return nil
}

// hold keeps the end of a drain from returning the attempt while it waits, because its code has
// ended in time.
func (r *Attempt) hold() {
	r.base.Agent.Lock()
	defer r.base.Agent.Unlock()
	if !r.held {
		r.held = true
		r.base.Agent.Hold(1)
	}
}

// unhold is the opposite of hold. The caller must hold the lock.
func (r *Attempt) unhold() {
	if r.held {
		r.held = false
		r.base.Agent.Hold(-1)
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

// Stops reports whether the worker has begun to stop.
func (b *Base) Stops() bool { return closed(b.Agent.Stopping()) }

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
