package agent

import (
	"errors"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
)

// On the fast path, the rounds of a loop run without tasks, and messages pass between the workers
// outside the log. When the fast path ends, a report brings the undelivered messages into the log.
// This file moves their arguments into chunks if they are too large for that report.

// Attacher is an executor that can move the arguments of messages into chunks. The agent needs one
// for the messages that the fast path has not delivered, whichever executor has sent them.
type Attacher interface {
	// Attach moves the arguments of the largest messages into chunks, until the subtasks have at
	// most the given number of bytes. The agent does not hold the lock.
	Attach(subtasks []*api.Submit, bytes int) ([]chunk.Chunk, error)
}

func refuseToAttach([]*api.Submit, int) ([]chunk.Chunk, error) {
	return nil, errors.New("this worker cannot attach arguments")
}

// reportFastPath completes the report of a fast-path run with large messages. It takes a slot,
// because it hashes their arguments. The caller must hold the lock.
func (a *Agent) reportFastPath(attempt *attempts.Attempt) {
	complete := a.tracker.StartReport(attempt, a.attach, time.Now())
	a.running++
	a.goroutines.Go(func() {
		r := complete()
		a.mu.Lock()
		defer a.mu.Unlock()
		a.running--
		a.tracker.Finish(attempt, r, time.Now())
		a.Dispatch()
	})
}
