package worker

import (
	"time"

	"farm/internal/work/mapjob"
)

// A task of a job has many inputs, but each of them has its own timeout and its own outcome. The
// child announces each further input, and the worker then restarts the timeout.

// inputInterval is the minimum time between two frames of the type frameNextInput, so that fast
// inputs need none.
const inputInterval = 5 * time.Millisecond

// nextInput tells the worker that the function is called with another input.
func (c *connection) nextInput() {
	if !c.inputIsDue.Load() {
		return
	}
	c.beginInputInterval()
	_ = c.send(frameNextInput, func(b []byte) []byte { return b }) // if this fails, sending the response fails too
}

// beginInputInterval sets inputIsDue after inputInterval. A timer is much cheaper than a look at the
// clock for each input.
func (c *connection) beginInputInterval() {
	c.inputIsDue.Store(false)
	if c.inputTimer == nil {
		c.inputTimer = time.AfterFunc(inputInterval, func() { c.inputIsDue.Store(true) })
		return
	}
	c.inputTimer.Reset(inputInterval)
}

// timeLimit returns the time for a request whose task has the given timeout, and how often that
// time can begin again.
func (req *request) timeLimit(timeout time.Duration) (limit time.Duration, restarts int) {
	switch {
	// A trial is an early attempt of a large batch. Unless the batch stops by itself after
	// yieldAfter, it gets little time, and is divided if that is too little.
	case req.isTrial && req.yieldAfter == 0:
		return min(timeout, mapjob.TrialTime), 0
	case req.isMessage:
		return timeout, len(req.furtherMessages)
	case req.job == "":
		return timeout, 0
	}
	return timeout, len(req.inputs) - 1
}
