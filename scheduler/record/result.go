package record

import (
	"fmt"

	"farm/internal/base/text/unicode15"
)

// State.Step answers each command with a [Result] for its client, and with a list of [Effect]
// values for the leader.

// Result is the answer to a command.
type Result struct {
	Code   Code
	Detail string // explanation for people, if Code is neither OK nor Duplicate
	Order  uint64 // Task.Order of the task
	Full   bool   // with Limit: the submission or upload can succeed after others have ended
	// Passing marks a refusal that time can cure. With Limit, other work has reached the limit, and
	// the command itself is not too large. Full implies Passing. With Missing, a report lacks no
	// chunk, but must come again in a later log entry.
	Passing bool
	// JobStopped is set with Conflict if the job takes no more inputs, because too many have failed
	// or its fold could not begin.
	JobStopped bool
	// Leftover is set with Conflict if the only obstacle to an OpenStep is a failed loop whose
	// namespaces were removed.
	Leftover bool
	// Anew is set with Conflict if a step or loop does not fit the receipts that its earlier run
	// has left in its namespaces. It tells the user how to begin anew.
	Anew *Anew
}

// Code is the kind of answer to a command.
type Code uint8

// The codes of a Result. All replicas give the same code for the same command.
const (
	OK        Code = iota + 1
	Duplicate      // the task, job or worker exists already; the result describes it
	NotFound       // the task, job, namespace or worker does not exist
	Stale          // the command rests on something outdated, such as an attempt, an incarnation or a receipt
	Conflict       // the command contradicts the state, for example because a job is sealed
	Limit          // a limit of the state is reached
	Invalid        // the command breaks a rule that the client must keep
	Missing        // a chunk to which the command refers is missing; send it and repeat the command
	Denied         // the token of the client call is invalid or lacks a right
)

var codeNames = [...]string{"", "ok", "duplicate", "not found", "stale", "conflict", "limit", "invalid", "missing", "denied"}

// String returns the code in words.
func (c Code) String() string {
	if int(c) < len(codeNames) {
		return codeNames[c]
	}
	return fmt.Sprintf("code(%d)", uint8(c))
}

// Refuse returns the result of a command that is not applied. It formats the text in the same way
// with each version of Go, because the state can store it.
func Refuse(code Code, format string, args ...any) Result {
	return Result{Code: code, Detail: unicode15.Sprintf(format, args...)}
}

// NoRoom refuses a submission or an upload that can succeed after others have ended.
func NoRoom(format string, args ...any) Result {
	r := RefuseTemporarily(format, args...)
	r.Full = true
	return r
}

// RefuseTemporarily refuses a command because of a limit that other work has reached. It sets
// Passing. Unlike NoRoom it does not set Full, so no node waits for a change.
func RefuseTemporarily(format string, args ...any) Result {
	r := Refuse(Limit, format, args...)
	r.Passing = true
	return r
}

// FirstRefusal returns the first of two results that is not OK, or else the second one.
func FirstRefusal(first, second Result) Result {
	if first.Code != OK {
		return first
	}
	return second
}

// Effect is an action that the leader must take. The pointers refer to the state. Read them
// before the next Step, under the lock of the state.
type Effect struct {
	Kind        EffectKind
	Task        *Task
	Worker      string // worker that has or had the attempt
	Incarnation uint64
	Attempt     uint32
	Namespace   string
	Version     uint64 // with ReportAccepted: version of the namespace after the task
	Job         *Job
}

// EffectKind is a kind of action that the leader must take after a command.
type EffectKind uint8

// The kinds of effects.
const (
	Assigned         EffectKind = iota + 1 // Task was assigned to Worker: send it
	TaskEnded                              // Task became final: answer its waiting clients
	StopTask                               // Task is running and must stop: tell Worker
	Revoked                                // Task's attempt was revoked: tell Worker
	ReportAccepted                         // Task's report was accepted: tell Worker
	NamespaceRemoved                       // the namespace was removed, or its working copy was dropped: workers must forget their copies
	JobEnded                               // Job became final: answer its waiting clients
	WorkerDismissed                        // the token of Worker has ended, so the worker was removed: end its session
	Resumed                                // Task's lost attempt continues on Worker, which has returned
	WorkerStopped                          // an operator has stopped Worker, so it was removed: tell it to end
	// FastPathBegan means that a loop runs its next rounds through the leader, without the log.
	// State.FastPaths describes the run.
	FastPathBegan
	// FastPathDropped means that a fast-path run has lost its uncommitted rounds: tell its workers.
	// Version has the number of the run.
	FastPathDropped
)
