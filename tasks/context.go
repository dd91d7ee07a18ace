package tasks

import (
	"context"
	"errors"
	"sync"
	"time"
)

// errExpired is the cause with which the context of a handler ends at the deadline of its task. It
// matches ErrLost too, because the farm takes the attempt away at that time.
var errExpired error = expiredError{}

type expiredError struct{}

func (expiredError) Error() string { return "the deadline of the task has passed" }

func (expiredError) Unwrap() []error { return []error{ErrTimeout, ErrLost} }

// attemptKey is the key of the Attempt in a handlerContext.
type attemptKey struct{}

// handlerContext is the context of a handler. It has no timer for its deadline, because the worker
// ends it then.
//
// It passes its calls to a context of package context, which it creates at the first use. So
// derived contexts end in the usual way, and a handler that ignores its context costs no
// allocation.
type handlerContext struct {
	attempt  *Attempt
	deadline time.Time

	mu     sync.Mutex
	parent expiringParent
	inner  context.Context // nil before the first use
	cancel context.CancelCauseFunc
	cause  error // nil until the context ends
}

// Deadline implements context.Context.
func (c *handlerContext) Deadline() (time.Time, bool) { return c.deadline, true }

// Done implements context.Context.
func (c *handlerContext) Done() <-chan struct{} { return c.innerContext().Done() }

// Err implements context.Context.
func (c *handlerContext) Err() error { return c.innerContext().Err() }

// Value implements context.Context.
func (c *handlerContext) Value(key any) any {
	if key == (attemptKey{}) {
		return c.attempt
	}
	return c.innerContext().Value(key)
}

// innerContext returns the inner context, and creates it at the first call.
func (c *handlerContext) innerContext() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inner == nil {
		c.inner, c.cancel = context.WithCancelCause(&c.parent)
		c.passCause()
	}
	return c.inner
}

// end ends the context. Err then returns context.DeadlineExceeded if the cause matches ErrTimeout,
// and otherwise context.Canceled. Only the first call has an effect.
func (c *handlerContext) end(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause == nil {
		c.cause = cause
		c.passCause()
	}
}

// passCause ends the inner context, if that exists and the cause is known. The caller must hold mu.
func (c *handlerContext) passCause() {
	if c.inner == nil || c.cause == nil {
		return
	}
	if errors.Is(c.cause, ErrTimeout) {
		c.parent.expire(c.cause)
	} else {
		c.cancel(c.cause)
	}
}

// expiringParent is the parent of exactly one context, which it can end with
// context.DeadlineExceeded. Package context has no function for that, but a context takes the error
// and the cause from a parent that ends.
type expiringParent struct {
	values   context.Context // has the values, and never ends
	endChild func()

	mu      sync.Mutex
	expired context.Context // has the error and the cause; nil before expire
}

// neverDone is the Done channel of each expiringParent. It must not be nil, or package context
// would assume that the parent cannot end. The child does not wait for it, because the parent has
// the method AfterFunc.
var neverDone = make(chan struct{})

// Deadline implements context.Context.
func (e *expiringParent) Deadline() (time.Time, bool) { return time.Time{}, false }

// Done implements context.Context.
func (e *expiringParent) Done() <-chan struct{} { return neverDone }

// Err implements context.Context.
func (e *expiringParent) Err() error { return e.current().Err() }

// Value implements context.Context. context.Cause uses it too.
func (e *expiringParent) Value(key any) any { return e.current().Value(key) }

// AfterFunc receives the function that ends the child. Package context calls it when it creates the
// child.
func (e *expiringParent) AfterFunc(endChild func()) (stop func() bool) {
	e.endChild = endChild
	return func() bool { return true }
}

// current returns the context that answers Err and Value.
func (e *expiringParent) current() context.Context {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.expired != nil {
		return e.expired
	}
	return e.values
}

// expire ends the child with context.DeadlineExceeded and the given cause.
func (e *expiringParent) expire(cause error) {
	// A deadline in the past ends the context at once.
	expired, cancel := context.WithDeadlineCause(e.values, time.Time{}, cause)
	defer cancel()
	e.mu.Lock()
	e.expired = expired
	e.mu.Unlock()
	e.endChild()
}
