package worker

import (
	"context"
	"errors"
	"time"

	"farm/internal/base/wire/frame"
	"farm/internal/namespace"
	"farm/internal/work/taskopts"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
)

// This file checks the source of the tasks that programs submit. Hostile source can make the
// compiler crash, or use any amount of time and memory. So the check runs in a child, with the
// limits of a cell, and leaves its namespace alone.
//
// The program occupies a slot, and the pool has space for a child for each slot. So a check never
// waits for a cell.

// childPollInterval is the time between two searches for an idle child.
const childPollInterval = 2 * time.Millisecond

// checkSubject names a check in errors.
const checkSubject = "the compiler"

var errNoChild = errors.New("cannot start a process that checks the source")

// sourceCheck is the part of a childRequest that only a check has.
type sourceCheck struct {
	ctx  context.Context // its end kills the child
	done chan result     // has space for the result
}

// checkSource returns an error if the source of a subtask is invalid. It serves as
// program.Config.CheckSource.
func (e *cellExecutor) checkSource(ctx context.Context, s *namespace.Submission) error {
	req := &request{kind: checkSubtask, namespace: s.Namespace, source: s.Source, call: s.Call, engine: s.Engine}
	_, err := e.check(ctx, req)
	return err
}

// check lets a child answer a request that only checks source, and returns the value of the
// response.
func (e *cellExecutor) check(ctx context.Context, req *request) ([]byte, error) {
	check := &sourceCheck{ctx: ctx, done: make(chan result, 1)}
	for ctx.Err() == nil {
		started, err := e.startCheck(req, check)
		if err != nil {
			return nil, err
		}
		if !started {
			time.Sleep(childPollInterval)
			continue
		}
		res := <-check.done
		// If the child had died while it was idle, its death says nothing about the source.
		if res.unsent || ctx.Err() != nil {
			continue
		}
		if err := e.errorOfCheck(res); err != nil {
			return nil, err
		}
		return res.response.value, nil
	}
	return nil, ctx.Err()
}

// startCheck passes a check to an idle child. If there is none, it starts one and returns false.
func (e *cellExecutor) startCheck(req *request, check *sourceCheck) (started bool, err error) {
	e.Agent.Lock()
	defer e.Agent.Unlock()
	c := e.chooseChecker()
	if c == nil {
		e.startSpares()
		if len(e.children)+e.starting == 0 {
			return false, errNoChild
		}
		return false, nil
	}
	e.occupy(c)
	c.checking = true
	// The timeout is the longest possible, because only the context limits the time.
	cr := &childRequest{check: check, request: req, timeout: taskopts.MaxAhead, namespaceOverhead: c.namespaceOverhead, cpuBefore: c.process.meter.CPU()}
	if c.namespace != nil {
		cr.namespaceBytes = c.namespace.ItemBytes
	}
	c.requests <- cr
	return true, nil
}

// chooseChecker returns an idle child, preferably one without a namespace, or nil. It takes the
// oldest one, which probably has the results of earlier checks.
func (e *cellExecutor) chooseChecker() (best *child) {
	for _, c := range e.children {
		if c.busy || c.keepsChanges { // a check can kill its child, and with it the working copy
			continue
		}
		if best == nil || (best.namespace != nil && c.namespace == nil) {
			best = c
		}
	}
	return best
}

// runCheck runs a check in a child, and makes the child available again.
func (e *cellExecutor) runCheck(c *child, cr *childRequest) {
	p := c.process
	stop := context.AfterFunc(cr.check.ctx, c.Discard)
	p.output.Begin(sendNoOutput) // only a crash message matters
	refuseProgress := func([]byte) error { return frame.ErrInvalid }
	res := c.exchange(cr, refuseProgress)
	p.output.End(res.death != nil)
	e.measureAndCheckMemory(c, cr, &res)
	if res.response != nil {
		e.Budget.Release(res.response.reservedBytes)
	}
	e.Agent.Lock()
	defer e.Agent.Unlock()
	e.release(c, res)
	if !stop() { // ctx has ended, and has interrupted the child
		e.retire(c) // the interruption could hit its next attempt
	}
	e.Agent.Dispatch()
	e.startSpares()
	cr.check.done <- res
}

// errorOfCheck returns the error for the result of a check that was not interrupted.
func (e *cellExecutor) errorOfCheck(res result) error {
	var failure *outcome.Failure
	switch limits := e.cfg.Limits; {
	case res.exceededMemory:
		failure = outcome.OutOfMemory(limits.MemoryBytes)
	case res.death != nil:
		failure = res.death.Describe(checkSubject, limits.MemoryBytes, limits.StackBytes)
	case res.response.failure != nil:
		failure = res.response.failure
	default:
		return nil
	}
	if failure.Kind == outcome.Memory {
		failure.Advice = "" // the memory of the program does not apply to the check
	}
	return runner.TaskError{Failure: failure}
}

// checkSource is the child's side of a check. Its failure has the kind that a cell with this
// subtask would get.
func (e *liveEngine) checkSource(ctx context.Context, req *request) *response {
	err := e.sources.Check(&namespace.Submission{Namespace: req.namespace, Source: req.source, Call: req.call, Engine: req.engine})
	if err == nil {
		return &response{}
	}
	resp := failureResponse(ctx, req, &namespace.SubmitError{Err: err})
	resp.failure.Message = err.Error() // the executor for programs adds the number of the subtask
	return resp
}
