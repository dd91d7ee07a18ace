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
// A doubtful fault is passing, until one task has had maxDoubtfulFaults of them on this worker.
//
// The exit code of a command is never a fault of the worker, because any command can end with any
// code.

const (
	// maxDoubtfulFaults is the number of doubtful faults of one task from which they count as
	// lasting.
	maxDoubtfulFaults = 3
	// maxRememberedTasks is the number of tasks whose doubtful faults an executor remembers.
	maxRememberedTasks = 4096
)

// faultClass states whether a fault will end by itself.
type faultClass int

const (
	doubtful faultClass = iota
	passing
	lasting
)

// classifiedError is a fault whose class its error does not show.
type classifiedError struct {
	error
	class faultClass
}

func (e classifiedError) Unwrap() error { return e.error }

// Lasting marks a fault of the worker that would recur in each attempt.
func Lasting(err error) error { return classifiedError{error: err, class: lasting} }

// Passing marks a fault of the worker that will end by itself.
func Passing(err error) error { return classifiedError{error: err, class: passing} }

// Unfit returns the error for a task that this worker cannot start. It is a lasting fault, which
// the given failure describes in the report.
func Unfit(failure *outcome.Failure) error { return Lasting(TaskError{failure}) }

// elsewhereError is the result of Elsewhere.
type elsewhereError struct{ error }

// Elsewhere marks the reason why this worker cannot use the folder of a client. That is a fault of
// neither the worker nor the task. The reason must name the worker and the folder.
func Elsewhere(err error) error { return elsewhereError{err} }

func isElsewhere(err error) bool {
	_, ok := errors.AsType[elsewhereError](err)
	return ok
}

// IsFault reports whether the worker is at fault for an error. Blame can return a failure for such
// an error too, which then only describes the fault.
func IsFault(err error) bool {
	_, isClassified := errors.AsType[classifiedError](err)
	_, isFull := errors.AsType[*workdir.DiskFullError](err)
	return isClassified || isFull || headroom.IsRefusal(err) || Blame(err) == nil
}

var (
	shortageErrnos = []syscall.Errno{syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.ETXTBSY}
	refusalErrnos  = []syscall.Errno{syscall.EROFS, syscall.EACCES, syscall.EPERM, syscall.ENOTDIR}
)

// IsShortage reports whether a system call has failed for lack of something that other processes
// hold.
func IsShortage(errno syscall.Errno) bool { return slices.Contains(shortageErrnos, errno) }

// classify returns the class of a fault before the code runs.
func classify(err error) faultClass {
	classified, isClassified := errors.AsType[classifiedError](err)
	full, isFull := errors.AsType[*workdir.DiskFullError](err)
	errno, _ := errors.AsType[syscall.Errno](err)
	switch {
	case isClassified:
		return classified.class
	case isFull && full.Crowded, IsShortage(errno), errors.Is(err, os.ErrDeadlineExceeded):
		return passing
	case isFull, slices.Contains(refusalErrnos, errno):
		return lasting
	}
	return doubtful
}

// countsAsLasting reports whether a fault makes the worker unfit for the task. It counts a doubtful
// one.
func (a *Attempt) countsAsLasting(err error) bool {
	class := classify(err)
	// The worker has refused memory before the code began. That fault is passing if other attempts
	// hold the memory. SetLacksMemory keeps these from waiting for this attempt in turn. An attempt
	// whose code has begun needs no such mark, because its refusals count towards
	// maxDoubtfulFaults.
	if headroom.IsRefusal(err) && !a.Ran {
		a.base.Agent.SetLacksMemory(a.Attempt, true)
		if a.base.Agent.IsCrowded(a.Namespace, err) {
			class = passing
		}
	}
	switch {
	case class == lasting:
		return true
	case class == passing && !a.Ran, a.base.IsStopping():
		return false
	case a.Ran && a.base.OneAttempt: // no worker could count the faults, so they would have no limit
		return true
	}
	return a.base.doubtfulFaults.add(a.Task)
}

// doubtfulFaults counts the doubtful faults of tasks. It is safe for concurrent use.
type doubtfulFaults struct {
	mu     sync.Mutex
	counts map[string]int
}

// add counts a fault. It reports whether the task has reached maxDoubtfulFaults, and then begins a
// new count.
func (d *doubtfulFaults) add(task string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.counts[task] + 1
	delete(d.counts, task)
	if n == maxDoubtfulFaults {
		return true
	}
	if d.counts == nil {
		d.counts = map[string]int{}
	}
	// Make room in a full map. The order is random, so it is not always the same task that loses
	// its count.
	for other := range d.counts {
		if len(d.counts) < maxRememberedTasks {
			break
		}
		delete(d.counts, other)
	}
	d.counts[task] = n
	return false
}

// unfitFailure returns the failure for a lasting fault. It names the worker and a remedy.
func (a *Attempt) unfitFailure(err error) *outcome.Failure {
	where := " on worker " + a.base.Worker
	if failure := Blame(err); failure != nil {
		failure.Message += where
		if isFold := a.Assign.LargeResult != nil; isFold && headroom.IsRefusal(err) {
			failure.Advice = "choose smaller batches with --chunk, or add a worker with more memory"
		}
		return failure
	}
	cause, remedy := advice.Split(err)
	failure := &outcome.Failure{Kind: outcome.Internal, Message: a.failedStep() + where + ": " + cause, Advice: remedy}
	switch _, isFull := errors.AsType[*workdir.DiskFullError](err); {
	case isFull:
		failure.Kind, failure.Advice = outcome.Limit, "free space there, or give the worker a larger --work-dir"
	case errors.Is(err, workdir.ErrVanished):
		failure.Advice = "keep cleaners away from the worker's --work-dir, or choose another one"
	case remedy == "":
		failure.Advice = "repair the machine or stop the worker; its log has the details"
	}
	return failure
}

// failedStep returns a text such as "cannot start the command".
func (a *Attempt) failedStep() string {
	if a.Ran {
		return "cannot finish the " + string(a.base.kind)
	}
	return "cannot start the " + string(a.base.kind)
}

// signalCause returns the cause of an attempt that ErrSignalled has ended.
func (a *Attempt) signalCause() string {
	name := "a signal"
	if a.Witness != nil && a.Witness.Signal() != 0 {
		name = unix.SignalName(a.Witness.Signal())
	}
	return "the machine has sent " + name + " to all processes"
}
