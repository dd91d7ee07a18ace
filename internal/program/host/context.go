package host

import (
	"context"
	"errors"
	"io"
	"reflect"
	"sync"
	"time"

	"farm/internal/base/wire"
	"farm/internal/program/protocol"
)

// A function or method can take a context.Context as its first parameter. To end the attempt, the
// worker closes the pipe for requests (it "hangs up"), and this file then cancels that context.

// hangUpInterval is the time between two checks for the end of the attempt.
const hangUpInterval = 20 * time.Millisecond

var contextType = reflect.TypeFor[context.Context]()

// errAttemptEnded is the cause of a context whose call has not returned.
var errAttemptEnded = errors.New("farm has ended the attempt: it was cancelled, or has timed out")

// announcedContext is the body of the last FrameContext. Only the goroutine that calls functions
// uses it.
var announcedContext bool

// announceContext tells the worker whether the following calls have a context, unless it knows
// that.
func announceContext(hasContext bool) {
	if hasContext != announcedContext {
		announcedContext = hasContext
		worker.send(protocol.FrameContext, func(b []byte) []byte { return wire.AppendBool(b, hasContext) })
	}
}

// callContext returns the context of a call, and the function that ends it. The context also ends
// when the worker closes the pipe for requests.
//
// A timer checks that pipe. A waiting goroutine would outlast the call, and hide the deadlocks of
// other functions.
func callContext() (context.Context, func()) {
	if hasHungUp() { // the further inputs of an ended attempt must not begin
		exitOnPipeError(io.EOF)
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	var mu sync.Mutex // guards timer, whose function can start before AfterFunc has returned
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(hangUpInterval, func() {
		mu.Lock()
		defer mu.Unlock()
		if hasHungUp() {
			cancel(errAttemptEnded)
		} else if ctx.Err() == nil {
			timer.Reset(hangUpInterval)
		}
	})
	return ctx, func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		cancel(nil)
	}
}
