package worker

import (
	"slices"
	"time"

	"farm/api"
	"farm/internal/text"
)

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

// inputClock is the timeout of the inputs of one request.
type inputClock struct {
	timeout  time.Duration
	restarts int // how often the timeout can still begin again; the worker does not trust the child
}

func newInputClock(req *request, timeout time.Duration) inputClock {
	if req.job == "" || req.message {
		return inputClock{}
	}
	return inputClock{timeout, len(req.inputs) - 1}
}

// restartTimeout gives the child the whole timeout for its next input.
func (p *process) restartTimeout() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.inputs.restarts > 0 && p.interruption == notInterrupted {
		p.inputs.restarts--
		p.deadline = time.Now().Add(p.inputs.timeout)
		p.setDeadline(p.deadline)
	}
}

// failMissingResults lets the inputs of a job fail whose results have no JSON, unless a fold takes
// the results in farm's own encoding.
func (resp *response) failMissingResults(req *request) {
	if req.job == "" || req.namespace != "" || len(resp.missingResults) == 0 {
		return
	}
	for _, x := range resp.missingResults {
		if x.index >= len(resp.encoded) || resp.encoded[x.index] == nil {
			resp.results[x.index] = nil
			resp.failed = append(resp.failed, x)
		}
	}
	slices.SortFunc(resp.failed, func(a, b inputError) int { return a.index - b.index })
}

// addResults adds the results and the errors of single inputs to an outcome.
func (resp *response) addResults(o *api.Outcome) {
	o.Results, o.Encoded, o.ResultType = resp.results, resp.encoded, resp.resultType
	if len(resp.failed)+len(resp.missingResults) == 0 {
		return
	}
	failed := map[int]*api.TaskError{}
	for _, x := range resp.failed {
		failed[x.index] = text.TaskError(kindCall, x.message, nil)
		o.Failed = append(o.Failed, &api.InputError{Index: uint32(x.index), Error: failed[x.index]})
	}
	for _, x := range resp.missingResults {
		if e := failed[x.index]; e != nil {
			e.Kind = kindLimit
			continue
		}
		o.Missing = append(o.Missing, &api.InputError{Index: uint32(x.index), Error: &api.TaskError{Kind: kindLimit, Message: x.message}})
	}
}
