package tasks

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/valuejson"
	"farm/internal/work/names"
)

// HandlerFunc is a handler with JSON as input and result. If it returns an error, the attempt has
// failed, and farm retries the task as its Retries allow. See also DoNotRetry, Snooze and
// WaitForChange.
type HandlerFunc func(ctx context.Context, input json.RawMessage) (json.RawMessage, error)

// Middleware wraps handlers. It receives the next function and returns the one to call instead. In
// that function, FromContext returns the attempt.
type Middleware func(next HandlerFunc) HandlerFunc

// Mux is a set of named handlers for a worker. It is safe for concurrent use. Client.Serve does not
// see handlers that are added after it was called. Create it with NewMux.
type Mux struct {
	mu         sync.Mutex
	handlers   map[string]*handler
	middleware []Middleware
}

// handler is one entry of a Mux.
type handler struct {
	name       string
	call       HandlerFunc
	resultType string        // Go type of the result
	maxSilence time.Duration // longest silence, from StuckAfter; 0 for no limit
	stage      stageInput    // how it takes the results of earlier jobs in a pipeline

	lastFailure func(ctx context.Context, input json.RawMessage, err error) // function from OnLastFailure, or nil
	// logLoss logs what JSON loses of a result; nil unless a declared handler needs it.
	logLoss func(ctx context.Context, result any)
}

// NewMux returns an empty Mux.
func NewMux() *Mux { return &Mux{handlers: map[string]*handler{}} }

// HandlerOption is an option of one handler.
type HandlerOption func(*handler)

// StuckAfter limits the silence of a handler that could hang. The handler must call Attempt.Beat,
// Progress or Log at least once in each period d. Otherwise its context ends with ErrStuck, and the
// attempt fails with the kind "stuck"; farm retries it like any failure. farm notices a lost worker
// without this option.
func StuckAfter(d time.Duration) HandlerOption { return func(h *handler) { h.maxSilence = d } }

// OnLastFailure sets a function that runs when an attempt fails and farm will not retry the task,
// because no retry is left or the handler returned DoNotRetry. FromContext(ctx) returns the
// attempt. The context ends after WorkerOptions.Grace.
//
// A failed task changes nothing, so Attempt.Submit and the writes of Attempt.Tx return ErrInvalid
// in fn. Use a Client there, or let the handler record the failure and succeed if Attempt.Last is
// true.
//
// The worker calls fn before it reports the failure. If it gives up a handler that ignores the end
// of its context, it does both at once, and Attempt.Submit and Attempt.Tx give ErrClosed.
//
// Like a handler, fn can run more than once for a task. It does not run if the task was cancelled
// or expired, if its result is too large, or if its worker was lost. Nor does it run for an attempt
// that farm repeats because its transaction has met a conflict. For an action that must happen in
// each case, submit a task with After and AfterWhen: AllFinished.
func OnLastFailure(fn func(ctx context.Context, input json.RawMessage, err error)) HandlerOption {
	return func(h *handler) { h.lastFailure = fn }
}

// newHandler returns a handler that calls fn with the decoded input.
func newHandler[In, Out any](name string, fn func(context.Context, In) (Out, error)) *handler {
	h := &handler{name: name, resultType: typeName[Out](), stage: stageInputOf[In]()}
	h.call = func(ctx context.Context, input json.RawMessage) (json.RawMessage, error) {
		var in In
		if err := decodeInput(input, &in); err != nil {
			return nil, err
		}
		out, err := fn(ctx, in)
		if err != nil {
			return nil, err
		}
		b, err := plainjson.Marshal(out)
		// Results have their own JSON for a few values, such as errors. Only those need that
		// encoder.
		if err == nil && plainjson.MayDiffer(out, b) {
			b, err = valuejson.MarshalResult(out, valuejson.DefaultMaxJSON)
		}
		if err == nil && h.logLoss != nil {
			h.logLoss(ctx, out)
		}
		if err != nil {
			return nil, DoNotRetry(fmt.Errorf("the result cannot be encoded as JSON: %w", err))
		}
		return b, nil
	}
	return h
}

// HandleRaw registers a handler that reads and writes JSON itself. If its result is not valid JSON,
// the task fails.
func (m *Mux) HandleRaw(name string, fn HandlerFunc, options ...HandlerOption) {
	m.add(&handler{name: name, resultType: "json.RawMessage", call: func(ctx context.Context, input json.RawMessage) (json.RawMessage, error) {
		out, err := fn(ctx, input)
		if err == nil && len(out) > 0 && !json.Valid(out) {
			return nil, DoNotRetry(fmt.Errorf("the result is not JSON: %.100q", out))
		}
		return out, err
	}}, options)
}

func (m *Mux) add(h *handler, options []HandlerOption) {
	for _, o := range options {
		o(h)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := names.Name.Check("handler name", h.name); err != nil {
		panic("tasks: " + err.Error())
	}
	if m.handlers[h.name] != nil {
		panic(fmt.Sprintf("tasks: handler %q is registered twice", h.name))
	}
	m.handlers[h.name] = h
}

// Use wraps all handlers in middleware, including handlers that are already registered. The first
// middleware is the outermost one; middleware of a later Use is inside.
func (m *Mux) Use(around ...Middleware) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.middleware = append(m.middleware, around...)
}

// Names returns the names of the handlers in sorted order.
func (m *Mux) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.handlers))
}

// wrappedHandlers returns the handlers with their middleware.
func (m *Mux) wrappedHandlers() map[string]*handler {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make(map[string]*handler, len(m.handlers))
	for name, h := range m.handlers {
		copied := *h
		for _, around := range slices.Backward(m.middleware) {
			copied.call = around(copied.call)
		}
		out[name] = &copied
	}
	return out
}

// DoNotRetry wraps an error of a handler so that the task fails without a further retry.
// DoNotRetry(nil) is nil.
func DoNotRetry(err error) error {
	if err == nil {
		return nil
	}
	return &finalError{err}
}

// finalError is the error of DoNotRetry.
type finalError struct{ error }

func (e *finalError) Unwrap() error { return e.error }
