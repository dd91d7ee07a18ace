package tasks

import (
	"context"
	"sync"

	"farm/tasks/internal/conn"
)

// flow limits how far a map runs ahead of its consumer. It counts the tasks that were submitted and
// whose results were not consumed, and the bytes of their inputs. One goroutine calls wait and
// add, another one calls remove.
type flow struct {
	maxAwaited int // number of tasks whose results the client may await at once

	mu    sync.Mutex
	limit int  // greatest number of tasks
	known bool // setLimit was called, so the limit considers the size of results
	tasks int
	bytes int
	wake  chan struct{} // holds a token after remove or setLimit
}

// newFlow returns a flow that allows room tasks.
func newFlow(room int) *flow {
	return &flow{maxAwaited: room, limit: room, wake: make(chan struct{}, 1)}
}

// wait waits until another task may be submitted.
func (f *flow) wait(ctx context.Context) error {
	for !f.open() {
		select {
		case <-f.wake:
		case <-ctx.Done():
			return conn.ContextError(ctx)
		}
	}
	return nil
}

// open reports whether another task may be submitted now.
func (f *flow) open() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tasks < f.limit && f.bytes < maxAheadBytes
}

// add counts a submitted task. It reports whether the client may await the result at once.
func (f *flow) add(bytes int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tasks++
	f.bytes += bytes
	return f.tasks <= f.maxAwaited
}

// remove stops counting a task whose results were consumed.
func (f *flow) remove(bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tasks--
	f.bytes -= bytes
	f.signal()
}

// setLimit sets the greatest number of tasks. It is never more than maxAhead.
func (f *flow) setLimit(tasks int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.limit, f.known = min(tasks, maxAhead), true
	f.signal()
}

// widen raises the limit to a number of tasks, unless setLimit has chosen one.
func (f *flow) widen(tasks int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.known {
		f.limit = max(f.limit, min(tasks, maxAhead))
		f.signal()
	}
}

func (f *flow) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}
