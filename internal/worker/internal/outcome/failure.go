// Package outcome builds the reports of attempts that run in child processes: cells, programs and
// commands. It has the causes of failures, the results of calls, and the limits of a report.
package outcome

import (
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/resources"
	"farm/internal/work/warning/advice"
)

// Causes of failures, as in api.TaskError.Kind.
const (
	Compile        = "compile"
	NotAllowed     = "not-allowed"
	Panic          = "panic"
	Exit           = "exit"
	Crash          = "crash"
	Timeout        = "timeout"
	Memory         = "memory"
	Cancelled      = "cancelled"
	Unserializable = "unserializable"
	Limit          = "limit"
	Goroutine      = "goroutine"
	Call           = "call"
	Error          = "error" // the answer of a deployed method
	Conflict       = "conflict"
	Invalid        = "invalid"
	Internal       = "internal"
)

// Reasons why an attempt has no effect without being a failure. Users do not see them.
const (
	Wait       = "wait"       // the code waits for a condition
	Incomplete = "incomplete" // the code lacks a namespace or a value, and runs again with it
)

// Limits of an error in a report.
const (
	MaxCause     = 512      // bytes of Complete.Cause, which has the kind and the beginning of the message
	maxErrorLen  = 16 << 10 // bytes of the message
	maxStack     = 64       // lines of the stack
	maxStackLine = 1 << 10  // bytes of one line, which can contain long names from user code
)

// Failure is the reason why an attempt failed.
type Failure struct {
	Kind      string // one of the causes
	Message   string
	Advice    string // a remedy, which users read after the message
	Stack     []string
	Permanent bool // a retry would fail in the same way
}

// FailureOf returns the failure for an error, with the advice of that error.
func FailureOf(kind string, err error, permanent bool) *Failure {
	f := &Failure{Kind: kind, Permanent: permanent}
	f.Message, f.Advice = advice.Split(err)
	return f
}

// Text returns the message with the advice.
func (f *Failure) Text() string { return advice.Join(f.Message, f.Advice) }

// Stopped returns the failure of an attempt that the leader has stopped.
func Stopped() *Failure { return &Failure{Kind: Cancelled, Message: "cancelled"} }

// TimedOut returns the failure of an attempt that has reached its timeout.
func TimedOut(timeout time.Duration) *Failure {
	return &Failure{Kind: Timeout, Message: fmt.Sprintf("timed out after %v", timeout)}
}

// OutOfMemory returns the failure of an attempt that has reached its limit.
func OutOfMemory(limit int64) *Failure {
	return &Failure{Kind: Memory, Message: "out of memory: limit " + resources.FormatSize(limit), Advice: "ask for more with --memory"}
}

// SetEnding records a failure in a report, or a success if f is nil.
func SetEnding(report *api.Complete, f *Failure) {
	if f == nil {
		report.Ending = api.Ending_SUCCESS
		return
	}
	report.Ending = endingOf(f)
	report.Cause = text.Clip(text.Valid(f.Kind+": "+f.Text()), MaxCause)
	if f.Kind == Wait || f.Kind == Incomplete { // the task runs again, and the leader keeps no outcome
		report.Outcome = &api.Outcome{}
		return
	}
	report.Outcome.Error = text.TaskError(f.Kind, text.Clip(f.Text(), maxErrorLen), stackLines(f.Stack))
}

// stackLines shortens a stack for a report.
func stackLines(stack []string) []string {
	out := slices.Clone(stack[:min(len(stack), maxStack)])
	for i, line := range out {
		out[i] = text.Clip(line, maxStackLine)
	}
	return out
}

func endingOf(f *Failure) api.Ending {
	switch {
	case f.Kind == Cancelled:
		return api.Ending_STOPPED
	case f.Kind == Wait:
		return api.Ending_BLOCKED
	case f.Kind == Incomplete:
		return api.Ending_INCOMPLETE
	case f.Permanent:
		return api.Ending_PERMANENT
	}
	return api.Ending_FAILURE
}
