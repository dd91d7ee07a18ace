package tasks

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/mapjob"
)

// This file calls a handler, and turns its outcome into the report for the farm. An assignment is
// the worker's state of one attempt, and its cause is the reason why the worker has ended the
// handler's context, if it has.

// Limits of the report on an attempt. The farm accepts reports of this size.
const (
	// MaxResult is the greatest size of a handler's result and output together, in bytes.
	MaxResult     = 480 << 10
	maxCause      = 256      // greatest size of a cause, in bytes
	maxErrorText  = 16 << 10 // greatest size of an error's message, in bytes
	maxStackLines = 64       // greatest number of lines of a panic's stack
	maxFrameText  = 512      // greatest size of the call and of the position in such a line, in bytes
)

// outcome is the outcome of one call of a handler.
type outcome struct {
	value          json.RawMessage
	resultType     string
	err            error
	stack          []string      // stack of a panic
	abandonedAfter time.Duration // how long the worker has waited in vain for the handler to return, or 0
}

// panicError is the error of a handler that panicked or ended its goroutine.
type panicError struct{ message string }

func (e *panicError) Error() string { return e.message }

// callHandler calls the handler of an attempt. It stores the outcome through a pointer, because it
// never returns if the handler calls runtime.Goexit.
func callHandler(a *assignment, out *outcome) {
	returned := false
	defer func() {
		if returned {
			return
		}
		message := "the handler ended its goroutine"
		if p := recover(); p != nil {
			message = fmt.Sprint(p)
		}
		*out = outcome{err: &panicError{message}, stack: stackLines(string(debug.Stack()))}
		a.runner.warnings.Error("a handler panicked", "task", a.Task, "attempt", a.Number, "handler", a.public.Handler,
			"panic", text.Clip(message, maxErrorText), "stack", out.stack)
	}()
	var value json.RawMessage
	err := a.readProducts() // in a pipeline, the input consists of the results of earlier jobs
	if err == nil {
		value, err = a.handler.call(a.ctx, a.input)
	}
	returned = true
	*out = outcome{value: value, resultType: a.handler.resultType, err: err}
	if snooze := out.snoozed(); snooze != nil {
		out.err = a.checkSnooze(snooze)
	}
}

// stackLines returns the frames of a printed stack from the panic on, one in each line.
func stackLines(stack string) []string {
	lines := strings.Split(strings.TrimSpace(stack), "\n")[1:] // the first line has the goroutine's number
	for i, line := range lines {
		if strings.HasPrefix(line, "panic(") { // the frames before this line belong to the recovery
			lines = lines[min(i+2, len(lines)):]
			break
		}
	}
	var frames []string
	// Each frame has two lines: the call, and its position in the source.
	for i := 0; i+1 < len(lines) && len(frames) < maxStackLines; i += 2 {
		if strings.Contains(lines[i], "farm/tasks.callHandler") {
			break
		}
		position, _, _ := strings.Cut(strings.TrimSpace(lines[i+1]), " +0x")
		frames = append(frames, text.Clip(lines[i], maxFrameText)+" "+text.Clip(position, maxFrameText))
	}
	return frames
}

// report returns the report on an attempt, after liveAttempt.end.
func (o outcome) report(a *assignment) *api.Complete {
	live := a.public.live
	live.mu.Lock()
	out := &api.Outcome{Stdout: append([]byte(nil), live.output.Bytes()...), StdoutCut: live.truncated, StdoutBytes: live.printedBytes}
	if end := bytes.LastIndexByte(out.Stdout, '\n'); live.truncated && end >= 0 {
		out.Stdout = out.Stdout[:end+1] // keep only whole lines
	}
	submits := live.submits
	live.mu.Unlock()
	report := &api.Complete{Task: a.Task, Attempt: a.Number, Took: int64(a.elapsed()), Outcome: out}
	switch {
	case o.err == nil:
		out.Value, out.Type = o.value, o.resultType
		if size := leaderstream.OutcomeSize(out); size > MaxResult {
			message := fmt.Sprintf("the result and the output have %d bytes, the limit is %d", size, MaxResult)
			out.Value, out.Type = nil, ""
			out.Error = &api.TaskError{Kind: "limit", Message: message}
			report.Ending, report.Cause = api.Ending_PERMANENT, "limit: "+message
			break
		}
		report.Ending, report.Submits = api.Ending_SUCCESS, submits
		if a.public.Job != "" { // the task of a job counts its one input as done
			report.Done = 1
		}
	case o.snoozed() != nil && !errors.Is(a.cause, ErrCancelled):
		o.snoozed().fill(report)
	default:
		failure := o.failure(a)
		out.Error = failure
		report.Ending, report.Cause = o.ending(a), text.Clip(failure.Kind+": "+failure.Message, maxCause)
	}
	// A handler that has not returned may be stuck in a call of its transaction.
	if o.abandonedAfter == 0 {
		live.addTxToReport(report)
	}
	return report
}

// snoozed returns the error of Snooze or WaitForChange, or nil if the handler returned another one.
func (o outcome) snoozed() *snoozeError {
	s, _ := errors.AsType[*snoozeError](o.err)
	return s
}

// ending tells the farm whether a failed attempt was cancelled, is final, or may be retried.
func (o outcome) ending(a *assignment) api.Ending {
	var final *finalError
	switch {
	case errors.Is(a.cause, ErrCancelled):
		return api.Ending_STOPPED
	case errors.As(o.err, &final):
		return api.Ending_PERMANENT
	}
	return api.Ending_FAILURE
}

// failure returns the reason why the attempt failed.
func (o outcome) failure(a *assignment) *api.TaskError {
	kind, message := "error", o.err.Error()
	var panicked *panicError
	var inputErr mapjob.InputError
	switch {
	case errors.Is(a.cause, ErrCancelled):
		kind, message = "cancelled", "cancelled"
	case errors.Is(a.cause, ErrTimeout):
		kind, message = "timeout", fmt.Sprintf("timed out after %v", a.elapsed().Round(time.Millisecond))
	case errors.Is(a.cause, ErrStuck):
		kind, message = "stuck", fmt.Sprintf("it gave no sign of life for %v", a.handler.maxSilence)
	case errors.As(o.err, &panicked):
		kind = "panic"
	case errors.As(o.err, &inputErr):
		kind = inputErr.Kind
	case errors.Is(o.err, ErrInvalid):
		kind = "invalid"
	}
	repeatsCause := errors.Is(o.err, a.cause) || errors.Is(o.err, context.Canceled) || errors.Is(o.err, context.DeadlineExceeded)
	switch {
	case o.abandonedAfter > 0:
		message += fmt.Sprintf("; the handler did not return within %v", o.abandonedAfter)
	case a.cause != nil && !repeatsCause:
		// The handler's error adds something to the cause with which its context has ended.
		message += ": " + o.err.Error()
	}
	return text.TaskError(kind, text.Clip(message, maxErrorText), o.stack)
}
