package tasks

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
)

// readGrace lets the leader report the timeout of a read first, because only it knows the reason.
const readGrace = time.Second

// ReadObject runs a deployed method as a read. The method needs the line //farm:read in its
// comment. It sees every change that was acknowledged before it began, and nothing uncommitted. It
// does not wait for the calls of a small object, writes no log entry and leaves no task, so the
// Info has no ID.
//
//	t := tasks.Method("Account.Total")
//	t.Namespace = "acct-7"
//	info, err := c.ReadObject(ctx, t)
//
// Task.Timeout includes all waits; it is 30 seconds by default, and at most 10 minutes. A read
// ignores the options for queues, workers, retries and retention, so one declaration serves calls
// and reads. It refuses an ID, Args, Grants, start times and dependencies.
//
// When ctx ends, a method that has begun runs on until other work needs its place, so that it can
// fill a cache. It ends at the latest a minute after its timeout.
//
// Errors include ErrNotFound for a missing object, ErrNoMethod, ErrConflict for a method without
// the mark, ErrNoRoom and ErrTimeout. If the method fails, ReadObject returns the Info and a
// *TaskError, whose kind is "not-allowed" if the method has changed a field or sent a message.
func (c *Client) ReadObject(ctx context.Context, t Task) (*Info, error) {
	q, err := t.readRequest()
	if err != nil {
		return nil, err
	}
	// The client enforces the timeout too: each leader counts it from the start again, and nobody
	// counts it during an election.
	timeout := min(cmp.Or(max(t.Timeout, 0), taskopts.ReadTimeout), taskopts.MaxReadTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout+readGrace)
	defer cancel()
	r, err := c.doLong(ctx, &api.Call{Op: &api.Call_ReadObject{ReadObject: q}})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", t.Namespace, err)
	}
	info := newInfo(r.GetTask())
	return info, info.Err()
}

func (t *Task) readRequest() (*api.ReadObject, error) {
	startsLater := t.Delay != 0 || !t.At.IsZero() || len(t.After) > 0
	changesCode := len(t.Args)+len(t.Grants)+len(t.Files)+len(t.Shared) > 0
	switch {
	case t.invalid != nil:
		return nil, t.invalid
	case t.Namespace == "" || !t.callsDeployment():
		return nil, fmt.Errorf("%w: a read needs a Namespace and the name of a deployed method, such as Account.Total, and no other code", ErrInvalid)
	case t.ID != "" || t.Job != "" || startsLater:
		return nil, fmt.Errorf("%w: a read leaves no task, so it cannot have an ID, a job, a start time or dependencies", ErrInvalid)
	case changesCode:
		return nil, fmt.Errorf("%w: a read has only the Args, Grants and files of its deployment", ErrInvalid)
	case len(t.Inputs) > 1 || t.Input != nil:
		return nil, fmt.Errorf("%w: a read has at most one of Inputs, which is an array for several parameters", ErrInvalid)
	case t.arguments != nil && t.arguments.large != nil:
		return nil, fmt.Errorf("%w: the arguments have %d bytes, the limit for a read is %d", ErrLimit, t.arguments.large.Size, kinds.MaxReadArguments)
	}
	q := &api.ReadObject{Namespace: t.Namespace, Method: t.Call, Timeout: int64(t.Timeout)}
	if t.arguments != nil {
		q.Exact, q.Encoded = true, t.arguments.plain
	}
	if len(t.Inputs) == 1 {
		q.Input = t.Inputs[0]
	}
	return q, nil
}

// Read runs the method as a read, and returns its result. See [Client.ReadObject].
//
//	total, err := Total("acct-7").Read(ctx, c)
func (m MethodCall[Out]) Read(ctx context.Context, c *Client) (out Out, err error) {
	info, err := c.ReadObject(ctx, m.task)
	if err == nil {
		err = decodeMethodResult(info, m.task.Call, &out)
	}
	return out, err
}
