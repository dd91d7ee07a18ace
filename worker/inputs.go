package worker

import "time"

// A task of a job has many inputs, but each of them has its own timeout and its own outcome.

// inputInterval is the minimum time between two frames of the type frameNextInput, so that fast
// inputs need none.
const inputInterval = 5 * time.Millisecond

// nextInput tells the worker that the function is called with another input.
func (c *connection) nextInput() {
	if time.Since(c.lastInput) < inputInterval {
		return
	}
	c.lastInput = time.Now()
	_ = c.send(frameNextInput, func(b []byte) []byte { return b }) // if this fails, sending the response fails too
}

// restarts returns how often the timeout of a request can begin again.
func (req *request) restarts() int {
	if req.job == "" || req.message {
		return 0
	}
	return len(req.inputs) - 1
}
