package send

import (
	"context"
	"sync"

	"farm/tasks/internal/conn"
)

// flow decides when a map may submit its next task. It has two limits. The one for unfinished tasks
// is low until the first result has arrived. The one for unread tasks bounds the
// memory of the client and the results that wait in the farm. One goroutine calls wait and add; any
// can call the other methods.
type flow struct {
	maxAwaited int // number of tasks whose results the client may await at once

	mu            sync.Mutex
	maxUnfinished int
	maxUnread     int
	submitted     int // number of tasks
	ended         int // number of tasks that are known to have ended
	read          int // number of tasks whose results the consumer has taken
	unreadBytes   int // size of the inputs of the unread tasks

	wake chan struct{} // holds a token when wait must look at the limits again
}

// newFlow returns a flow whose window, the number of results that the client awaits at once, is
// also its first limit for unfinished tasks.
func newFlow(window int) *flow {
	return &flow{maxAwaited: window, maxUnfinished: window, maxUnread: MaxUnread, wake: make(chan struct{}, 1)}
}

// wait waits until another task may be submitted.
func (f *flow) wait(ctx context.Context) error {
	for !f.hasRoom() {
		select {
		case <-f.wake:
		case <-ctx.Done():
			return conn.ContextError(ctx)
		}
	}
	return nil
}

// hasRoom reports whether another task may be submitted now.
func (f *flow) hasRoom() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	unfinished := f.submitted - f.ended
	unread := f.submitted - f.read
	return unfinished < f.maxUnfinished && unread < f.maxUnread && f.unreadBytes < MaxUnreadBytes
}

// add counts a submitted task. It reports whether the client may await the result at once.
func (f *flow) add(bytes int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.submitted++
	f.unreadBytes += bytes
	return f.submitted-f.read <= f.maxAwaited
}

// remove counts a task whose results the consumer has taken.
func (f *flow) remove(bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.read++
	f.ended = max(f.ended, f.read)
	f.unreadBytes -= bytes
	f.signal()
}

// recordEnded tells the flow that at least this number of tasks has ended.
func (f *flow) recordEnded(tasks int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ended = max(f.ended, tasks)
	f.signal()
}

// raiseUnfinishedLimit raises the limit for unfinished tasks.
func (f *flow) raiseUnfinishedLimit(tasks int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.maxUnfinished = max(f.maxUnfinished, tasks)
	f.signal()
}

// unfinishedLimit returns the limit for unfinished tasks.
func (f *flow) unfinishedLimit() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.maxUnfinished
}

// limitUnread sets the limit for unread tasks, between the window and MaxUnread.
func (f *flow) limitUnread(tasks int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.maxUnread = min(max(tasks, f.maxAwaited), MaxUnread)
	f.signal()
}

func (f *flow) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}
