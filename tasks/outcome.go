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

// Limits of the report on an attempt. The farm accepts reports of this size.
const (
	// MaxResult is the greatest size of a handler's result and output together, in bytes.
	MaxResult    = 480 << 10
	maxCause     = 256      // greatest size of a cause, in bytes
	maxErrorText = 16 << 10 // greatest size of an error's message, in bytes
	maxStack     = 64       // greatest number of lines of a panic's stack
)

// outcome is the outcome of one call of a handler.
type outcome struct {
	value  json.RawMessage
	typ    string
	err    error
	stack  []string      // stack of a panic
	waited time.Duration // not 0 if the worker has stopped waiting for the handler: how long it had waited
}

// panicError is the error of a handler that panicked or ended its goroutine.
type panicError struct{ what string }

func (e *panicError) Error() string { return e.what }

// callHandler calls the handler of an attempt. It stores the outcome through a pointer, because it
// never returns if the handler calls runtime.Goexit.
func callHandler(a *assignment, out *outcome) {
	returned := false
	defer func() {
		if returned {
			return
		}
		what := "the handler ended its goroutine"
		if p := recover(); p != nil {
			what = fmt.Sprint(p)
		}
		*out = outcome{err: &panicError{what}, stack: stackLines(string(debug.Stack()))}
		a.runner.warnings.Error("a handler panicked", "task", a.Task, "attempt", a.Number, "handler", a.visible.Handler,
			"panic", text.Clip(what, maxErrorText), "stack", out.stack)
	}()
	var value json.RawMessage
	err := a.readProducts() // in a pipeline, the input consists of the results of earlier jobs
	if err == nil {
		value, err = a.handler.call(a.ctx, a.input)
	}
	returned = true
	*out = outcome{value: value, typ: a.handler.resultType, err: err}
	if e := out.snoozed(); e != nil {
		out.err = a.checkSnooze(e)
	}
}

// stackLines returns the frames of a printed stack from the panic on, one in each line.
func stackLines(stack string) []string {
	lines := strings.Split(strings.TrimSpace(stack), "\n")[1:] // the first line has the goroutine's number
	for i, l := range lines {
		if strings.HasPrefix(l, "panic(") { // the frames before this line belong to the recovery
			lines = lines[min(i+2, len(lines)):]
			break
		}
	}
	var out []string
	for i := 0; i+1 < len(lines) && len(out) < maxStack; i += 2 {
		if strings.Contains(lines[i], "farm/tasks.callHandler") {
			break
		}
		at, _, _ := strings.Cut(strings.TrimSpace(lines[i+1]), " +0x")
		out = append(out, text.Clip(lines[i], 512)+" "+text.Clip(at, 512))
	}
	return out
}

// report returns the report on the end of an attempt.
func (o outcome) report(a *assignment) *api.Complete {
	live := a.visible.live
	live.mu.Lock()
	out := &api.Outcome{Stdout: append([]byte(nil), live.output.Bytes()...), StdoutCut: live.truncated, StdoutBytes: live.printedBytes}
	if end := bytes.LastIndexByte(out.Stdout, '\n'); live.truncated && end >= 0 {
		out.Stdout = out.Stdout[:end+1] // keep only whole lines
	}
	live.mu.Unlock()
	c := &api.Complete{Task: a.Task, Attempt: a.Number, Took: int64(a.elapsed()), Outcome: out}
	submits := live.takeSubmits()
	switch {
	case o.err == nil:
		c.Ending, c.Submits = api.Ending_SUCCESS, submits
		out.Value, out.Type = o.value, o.typ
		if a.visible.Job != "" { // the task of a job counts its one input as done
			c.Done = 1
		}
		if n := leaderstream.OutcomeSize(out); n > MaxResult {
			out.Value, out.Type = nil, ""
			o.err = fmt.Errorf("the result and the output have %d bytes, the limit is %d", n, MaxResult)
			c.Ending, c.Cause, c.Done, c.Submits = api.Ending_PERMANENT, "limit: "+o.err.Error(), 0, nil
			out.Error = &api.TaskError{Kind: "limit", Message: o.err.Error()}
		}
	case o.snoozed() != nil && !errors.Is(a.cause, ErrCancelled):
		o.snoozed().fill(c)
	default:
		e := o.failure(a)
		out.Error = e
		c.Ending, c.Cause = o.ending(a), text.Clip(e.Kind+": "+e.Message, maxCause)
	}
	// A handler that has not returned may still use its transaction.
	if o.waited == 0 {
		live.addAccess(c)
	}
	return c
}

// snoozed returns the error of Snooze or WaitForChange, or nil if the handler returned another one.
func (o outcome) snoozed() *snoozeError {
	s, _ := errors.AsType[*snoozeError](o.err)
	return s
}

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
	var p *panicError
	var lacking mapjob.InputError
	switch {
	case errors.Is(a.cause, ErrCancelled):
		kind, message = "cancelled", "cancelled"
	case errors.Is(a.cause, ErrTimeout):
		kind, message = "timeout", fmt.Sprintf("timed out after %v", a.elapsed().Round(time.Millisecond))
	case errors.Is(a.cause, ErrStuck):
		kind, message = "stuck", fmt.Sprintf("it gave no sign of life for %v", a.handler.maxSilence)
	case errors.As(o.err, &p):
		kind = "panic"
	case errors.As(o.err, &lacking):
		kind = lacking.Kind
	case errors.Is(o.err, ErrInvalid):
		kind = "invalid"
	}
	switch {
	case o.waited > 0:
		message += fmt.Sprintf("; the handler did not return within %v", o.waited)
	case a.cause != nil && !errors.Is(o.err, a.cause) && !errors.Is(o.err, context.Canceled) && !errors.Is(o.err, context.DeadlineExceeded):
		// The handler's error adds something to the cause with which its context has ended.
		message += ": " + o.err.Error()
	}
	return text.TaskError(kind, text.Clip(message, maxErrorText), o.stack)
}
