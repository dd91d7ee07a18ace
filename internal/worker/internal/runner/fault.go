package runner

import (
	"errors"
	"os"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"farm/internal/base/memory/headroom"
	"farm/internal/work/warning/advice"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/workdir"
)

// This file classifies the errors for which the worker is to blame, not the task. Such a fault uses
// no retry. A lasting fault ends the attempt as UNFIT, which each worker can do once for each
// retry. A passing (temporary) fault ends it as DISTURBED, which has no limit. So a fault counts as
// passing only if the task cannot have caused it:
//
//	fault                                                   before the code runs  afterwards
//	a signal to all processes                               passing               passing
//	no processes, memory or descriptors                     passing               doubtful
//	no space or memory, while other attempts hold it        passing               doubtful
//	no space otherwise; a disk refuses writes; Lasting      lasting               lasting
//	values that do not fit into the worker's own process    doubtful              doubtful
//	all others, such as a vanished folder or a late mount   doubtful              doubtful
//
// A doubtful fault is passing, until one task has had maxDoubts of them on this worker.
//
// The exit code of a command is never a fault of the worker, because any command can end with any
// code.

const (
	// maxDoubts is the number of doubtful faults of one task from which they count as lasting.
	maxDoubts = 3
	// maxDoubted is the number of tasks whose doubtful faults an executor remembers.
	maxDoubted = 4096
)

// course states whether a fault will end by itself.
type course int

const (
	doubtful course = iota
	passing
	lasting
)

// courseError is a fault whose course its error does not show.
type courseError struct {
	error
	course course
}

func (e courseError) Unwrap() error { return e.error }

// Lasting marks a fault of the worker that would recur in each attempt.
func Lasting(err error) error { return courseError{err, lasting} }

// Passing marks a fault of the worker that will end by itself.
func Passing(err error) error { return courseError{err, passing} }

// Unfit returns the error for a task that this worker cannot start. It is a lasting fault, and f
// describes it in the report.
func Unfit(f *outcome.Failure) error { return Lasting(TaskError{f}) }

// elsewhereError is the result of Elsewhere.
type elsewhereError struct{ error }

// Elsewhere marks the reason why this worker cannot use the folder of a client. That is a fault of
// neither the worker nor the task. The reason must name the worker and the folder.
func Elsewhere(err error) error { return elsewhereError{err} }

func isElsewhere(err error) bool {
	_, ok := errors.AsType[elsewhereError](err)
	return ok
}

// IsFault reports whether the worker is at fault for an error, although Blame may return a failure
// for it.
func IsFault(err error) bool {
	_, known := errors.AsType[courseError](err)
	_, isFull := errors.AsType[*workdir.DiskFullError](err)
	return known || isFull || headroom.IsRefusal(err) || Blame(err) == nil
}

var (
	shortages = []syscall.Errno{syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.ETXTBSY}
	refusals  = []syscall.Errno{syscall.EROFS, syscall.EACCES, syscall.EPERM, syscall.ENOTDIR}
)

// IsShortage reports whether a system call has failed for lack of something that other processes
// hold.
func IsShortage(errno syscall.Errno) bool { return slices.Contains(shortages, errno) }

// courseOf returns the course of a fault before the code runs.
func courseOf(err error) course {
	known, isKnown := errors.AsType[courseError](err)
	full, isFull := errors.AsType[*workdir.DiskFullError](err)
	errno, _ := errors.AsType[syscall.Errno](err)
	switch {
	case isKnown:
		return known.course
	case isFull && full.Crowded, IsShortage(errno), errors.Is(err, os.ErrDeadlineExceeded):
		return passing
	case isFull, slices.Contains(refusals, errno):
		return lasting
	}
	return doubtful
}

// lasts reports whether a fault makes the worker unfit for the task. It counts a doubtful one.
func (r *Attempt) lasts(err error) bool {
	c := courseOf(err)
	// Other attempts must not wait for the memory of this one. They can wait for an attempt whose
	// code has begun, because its refusals count towards maxDoubts.
	if headroom.IsRefusal(err) && !r.Ran {
		r.base.Agent.SetLacksMemory(r.Attempt, true)
		if r.base.Agent.IsCrowded(r.Namespace, err) {
			c = passing
		}
	}
	switch {
	case c == lasting:
		return true
	case c == passing && !r.Ran, r.base.Stops():
		return false
	case r.Ran && r.base.OneAttempt: // the task would otherwise use allocations for ever
		return true
	}
	return r.base.doubts.add(r.Task)
}

// doubts counts the doubtful faults of tasks. It is safe for concurrent use.
type doubts struct {
	mu     sync.Mutex
	counts map[string]int
}

// add counts a fault. It reports whether the task has reached maxDoubts, and then begins a new
// count.
func (d *doubts) add(task string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.counts[task] + 1
	delete(d.counts, task)
	if n == maxDoubts {
		return true
	}
	if d.counts == nil {
		d.counts = map[string]int{}
	}
	for other := range d.counts { // the order is random, so no task is forgotten each time
		if len(d.counts) < maxDoubted {
			break
		}
		delete(d.counts, other)
	}
	d.counts[task] = n
	return false
}

// unfitFailure returns the failure for a lasting fault. It names the worker and a remedy.
func (r *Attempt) unfitFailure(err error) *outcome.Failure {
	where := " on worker " + r.base.Worker
	if f := Blame(err); f != nil {
		f.Message += where
		if isFold := r.Assign.LargeResult != nil; isFold && headroom.IsRefusal(err) {
			f.Advice = "choose smaller batches with --chunk, or add a worker with more memory"
		}
		return f
	}
	cause, remedy := advice.Split(err)
	f := &outcome.Failure{Kind: outcome.Internal, Message: r.failedStep() + where + ": " + cause, Advice: remedy}
	switch _, isFull := errors.AsType[*workdir.DiskFullError](err); {
	case isFull:
		f.Kind, f.Advice = outcome.Limit, "free space there, or give the worker a larger --work-dir"
	case errors.Is(err, workdir.ErrVanished):
		f.Advice = "keep cleaners away from the worker's --work-dir, or choose another one"
	case remedy == "":
		f.Advice = "repair the machine or stop the worker; its log has the details"
	}
	return f
}

// failedStep returns a text such as "cannot start the command".
func (r *Attempt) failedStep() string {
	if r.Ran {
		return "cannot finish the " + string(r.base.kind)
	}
	return "cannot start the " + string(r.base.kind)
}

// signalCause returns the cause of an attempt that ErrSignalled has ended.
func (r *Attempt) signalCause() string {
	name := "a signal"
	if r.Witness != nil && r.Witness.Signal() != 0 {
		name = unix.SignalName(r.Witness.Signal())
	}
	return "the machine has sent " + name + " to all processes"
}
