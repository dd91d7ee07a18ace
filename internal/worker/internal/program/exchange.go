package program

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
	"unicode/utf8"

	"farm/internal/base/memory/headroom"
	"farm/internal/base/text"
	"farm/internal/base/text/plainjson"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/work/mapjob"
	"farm/internal/work/resources"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

const (
	// maxFrame is the greatest size of a frame from a process, in bytes. The last result can exceed
	// MaxResults.
	maxFrame = protocol.MaxResults + 2*protocol.MaxResult + 4<<20
	// maxTypeBytes is the greatest size of the name of the results' type.
	maxTypeBytes = 1 << 10
	// contextGrace is the time that a call has to return after the end of its attempt has ended its
	// context.
	contextGrace = 2 * time.Second
)

// errStale reports that a process from the pool had died, has broken the protocol, or has failed in
// a way that leftovers of its earlier calls can explain. An earlier task can be the cause, so the
// attempt begins again in a new process.
var errStale = errors.New("the process from the pool is unusable")

// exchange is one request to a process, with all frames up to its response.
type exchange struct {
	*execution
	*process
	checkpoints subprocess.Relay
	files       checkpointFiles
}

// refusal is an error for which the worker ends an exchange, although the process has kept to the
// protocol.
type refusal struct {
	failure *outcome.Failure // nil if a step of the worker has failed
	err     error
}

func (r *refusal) Error() string { return "the worker has ended the exchange" }

// exchange gives the remaining inputs to a process, and takes its results. It returns the reason
// why the task as a whole has failed, or an error of the worker's own steps. The result spent
// reports whether the process must end.
func (x *execution) exchange(p *process) (f *outcome.Failure, spent bool, err error) {
	c := &exchange{execution: x, process: p, checkpoints: subprocess.Relay{Agent: x.Agent, Attempt: x.attempt.Attempt}}
	c.checkpoints.Store = c
	c.watch()
	spent, err = c.converse()
	f, err = c.ending(err)
	if f != nil || err != nil {
		p.kill() // a reply to a checkpoint may wait for it
	}
	spent = !c.checkpoints.Stop() || spent
	p.link.End()
	if c.files.lost != nil && x.ctx.Err() == nil {
		return nil, true, x.attempt.CheckFolder(p.folder, c.files.lost)
	}
	if e := c.exceeded.Load(); e != nil && x.ctx.Err() == nil {
		if runner.IsFault(*e) {
			return nil, true, *e
		}
		return x.failureOf(*e), true, nil
	}
	return f, spent, err
}

// converse sends the request, and handles frames up to the response. The function main has no
// response, so it always ends with an error.
func (c *exchange) converse() (spent bool, err error) {
	warm := c.ready
	c.ignoresStops = false // the response sets it again
	if !warm {
		if err := c.awaitReady(); err != nil {
			return true, err
		}
	}
	if c.method != nil {
		c.beginCall()
		if err := c.planWorkingCopy(); err != nil {
			return true, err
		}
	}
	c.requests++
	c.request.Number = c.requests
	c.planYield()
	b, err := subprocess.StartRequest(c.buf, protocol.FrameRequest, c.requestBytes())
	defer c.gather.Reset()
	var parts [][]byte
	if err == nil {
		b = c.request.AppendGathered(b, &c.gather)
		parts, err = c.gather.End(b, 0)
	}
	if err != nil {
		return true, &refusal{err: err}
	}
	c.buf = b
	if cap(b) > frame.MaxKeptBuffer {
		c.buf = nil
	}
	limit, restarts := c.timeout, 0
	if mapjob.IsTrial(c.attempt.Work, c.attempt.Number) && c.request.YieldAfter == 0 {
		limit = min(limit, mapjob.TrialTime)
	} else if c.request.Job != "" { // each input of a job has its own timeout
		restarts = len(c.request.Inputs) - 1
	}
	if c.method != nil {
		restarts = max(restarts, len(c.request.Method.Further))
	}
	if c.link.Begin(limit, restarts) != subprocess.NotInterrupted {
		return true, os.ErrDeadlineExceeded
	}
	c.places.Pass(c.request.Place)
	// A broken pipe before the first byte means that the process had died in the pool.
	if n, err := c.link.WriteAll(c.moveToArea(parts)); warm && n == 0 && errors.Is(err, syscall.EPIPE) {
		return true, &refusal{err: errStale}
	} else if err != nil {
		return true, err
	}
	// The process may ask for a clean folder once between two inputs.
	for cleanings := len(c.request.Inputs) - 1; ; {
		budget := c.Budget
		if c.attempt.Reserved > 0 {
			budget = nil // attempts that hold memory and wait for more could block each other
		}
		c.reads.Add(1) // odd during a read, for isAsleep
		t, body, reserved, err := c.link.Read(c.frameLimit(), budget)
		c.reads.Add(1)
		if t == protocol.FrameResponse {
			c.attempt.Reserved += reserved
			return c.takeResponse(body)
		}
		if t == protocol.FrameStore { // the changes stay in memory until the report is answered
			c.attempt.Reserved += reserved
		} else {
			c.Budget.Release(reserved)
		}
		if t == protocol.FrameClean {
			cleanings--
			if cleanings < 0 {
				return true, frame.ErrInvalid
			}
		}
		if err == nil {
			err = c.handle(t, body)
		}
		if err != nil {
			return true, err
		}
	}
}

// requestBytes returns the size of the values in the request.
func (c *exchange) requestBytes() int {
	n := subprocess.BlobBytes(c.request.Inputs...) + subprocess.BlobBytes(c.request.Exact...)
	for _, d := range c.request.After {
		n += len(d.JSON)
	}
	if m := c.request.Method; m != nil {
		n += frame.CopiedBytes(m.Arguments)
	}
	return n
}

// frameLimit returns the greatest size of a frame from the process, in bytes.
func (c *exchange) frameLimit() uint32 {
	if c.method != nil {
		return maxFrame + uint32(c.cfg.Limits.ValueBytes)
	}
	return maxFrame
}

// awaitReady waits for the first frame of a new process.
func (c *exchange) awaitReady() error {
	const maxReady = 64
	if c.link.Begin(max(c.timeout, c.cfg.Limits.StartTimeout), 0) != subprocess.NotInterrupted {
		return os.ErrDeadlineExceeded
	}
	t, body, _, err := c.link.Read(maxReady, nil)
	if err != nil {
		return err
	}
	r := wire.NewReader(body)
	switch version := r.Uint(); {
	case t != protocol.FrameReady || r.Err() != nil:
		return frame.ErrInvalid
	case version != protocol.Version:
		return &refusal{err: runner.Unfit(&outcome.Failure{Kind: outcome.Invalid,
			Message: fmt.Sprintf("a later release of farm has built the program (protocol %d; this worker has %d): upgrade the workers", version, protocol.Version)})}
	}
	// The frame lists the features of the program's runtime. Programs of earlier releases send
	// fewer of them.
	renewsTemp := len(r.Rest()) > 0 && r.Bool()
	c.knowsObjects = len(r.Rest()) > 0 && r.Bool()
	c.canYield = len(r.Rest()) > 0 && r.Bool()
	c.canKeep = len(r.Rest()) > 0 && r.Bool()
	c.knowsDirectMessages = len(r.Rest()) > 0 && r.Bool()
	c.knowsArea = len(r.Rest()) > 0 && r.Bool()
	if !renewsTemp && c.request.Call != "" { // an empty Call runs the function main
		emptied, err := expectsEmptiedTemp(c.process.executable.Path)
		if err != nil {
			return &refusal{err: err}
		}
		if emptied {
			c.folder.EmptyTemp()
		}
	}
	c.ready = true
	c.child.ForgetCaught()
	c.meter.Ready()
	return nil
}

// handle handles a frame that precedes the response.
func (c *exchange) handle(t byte, body []byte) error {
	if c.attempt.IsRead() {
		if refused, err := c.refuseWrite(t, body); refused {
			return err
		}
	}
	switch t {
	case protocol.FrameProgress:
		return c.attempt.SendProgress(body)
	case protocol.FrameNextInput:
		c.link.NextInput()
		return nil
	case protocol.FrameContext:
		r := wire.NewReader(body)
		c.hasContext = r.Bool()
		return r.Done()
	case protocol.FrameTemp:
		return c.handleTemp(body)
	case protocol.FrameCheckpoint:
		return c.checkpoints.Add(c.link, protocol.FrameReply, body)
	case protocol.FrameSubmit:
		id, err := c.submit(body)
		if err != nil {
			return err
		}
		return c.link.Reply(protocol.FrameReply, []byte(id), nil)
	case protocol.FrameClean:
		if !c.files.mu.TryLock() { // the process has not waited for the reply to its checkpoint
			return frame.ErrInvalid
		}
		defer c.files.mu.Unlock()
		if f := c.countLostFiles(); f != nil {
			return &refusal{failure: f}
		}
		err := c.attempt.CheckFolder(c.folder, nil)
		if err == nil {
			err = c.attempt.PrepareAgain(c.ctx, c.cfg.Dir, c.ownFolder(), c.contents())
		}
		c.watch()
		if err != nil {
			return &refusal{err: err}
		}
		c.link.NextInput()
		return c.link.Reply(protocol.FrameReply, nil, nil)
	}
	return c.handleMethod(t, body)
}

// takeResponse checks a response, and adds its results to the attempt.
func (c *exchange) takeResponse(body []byte) (spent bool, err error) {
	waiting := len(c.request.Inputs)
	resp, err := protocol.ReadResponse(body, max(waiting, 1))
	switch {
	case err != nil:
		return true, err
	// An empty Call runs the function main, which can only refuse, and has no other response.
	case resp.Refusal != "" && (c.request.Call == "" || resp.Number == c.requests):
		return true, &refusal{failure: &outcome.Failure{Kind: outcome.Compile, Message: resp.Refusal, Advice: c.oldCodeAdvice(), Permanent: true}}
	case c.request.Call == "", resp.Number != c.requests, len(resp.Results) < waiting && !c.mayEndEarly(resp), len(resp.Type) > maxTypeBytes, !utf8.ValidString(resp.Type):
		return true, frame.ErrInvalid
	}
	if c.method != nil {
		if err := c.endCall(resp); err != nil {
			return true, err
		}
	}
	mayEncode := c.request.ForFold || c.method != nil
	c.meter.Allocated(min(max(resp.Allocated, 0), resources.MaxMemory))
	for _, r := range resp.Results {
		switch {
		case r.Error != "":
			c.results.AddError(text.Valid(r.Error))
			continue
		case len(r.JSON) > protocol.MaxResult, len(r.Encoded) > protocol.MaxResult, r.Encoded != nil && !mayEncode,
			r.Missing == "" && (!plainjson.Valid(r.JSON) || !utf8.Valid(r.JSON)):
			return true, frame.ErrInvalid
		}
		c.results.Add(r.JSON, r.Encoded, text.Valid(r.Missing))
		c.resultBytes += len(r.JSON) + len(r.Encoded)
	}
	if c.resultBytes > outcome.MaxLargeResults {
		return true, &refusal{failure: outcome.TooManyResults(c.resultBytes, outcome.MaxLargeResults)}
	}
	c.results.Type, c.tidy = resp.Type, resp.Tidy && c.request.Folder != protocol.FolderForOneCall
	c.lingering, c.ignoresStops = resp.Lingering, resp.IgnoresStops
	if len(resp.Results) < waiting {
		c.subtasks.dropFrom(len(c.results.JSON))
	}
	c.request.Inputs, c.request.Skipped = c.request.Inputs[min(len(resp.Results), waiting):], len(c.results.JSON)
	return resp.Spent, nil
}

// ending returns the failure or the worker's error for the result of converse.
func (c *exchange) ending(err error) (*outcome.Failure, error) {
	if err == nil || headroom.IsRefusal(err) {
		return nil, err
	}
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.failure, r.err
	}
	isMain := c.request.Call == ""
	broken := errors.Is(err, frame.ErrInvalid) || errors.Is(err, wire.ErrCorrupt)
	if !broken && !errors.Is(err, os.ErrDeadlineExceeded) { // the process has closed a pipe, usually by its end
		patience := subprocess.DeathTimeout
		if isMain && c.ready {
			patience = time.Until(c.link.Deadline())
		}
		select {
		case <-c.child.Done():
		case <-c.ctx.Done():
		case <-time.After(patience):
			broken = !isMain
			if isMain {
				err = os.ErrDeadlineExceeded
			}
		}
	}
	if c.hasContext && errors.Is(err, os.ErrDeadlineExceeded) {
		c.link.HangUp(contextGrace)
	}
	c.kill()
	c.death.BrokeProtocol = broken
	switch {
	case c.ctx.Err() != nil:
		return outcome.Stopped(), nil //nolint:nilerr // a stop is an outcome
	case errors.Is(err, os.ErrDeadlineExceeded) && !c.ready:
		return &outcome.Failure{Kind: outcome.Timeout, Message: fmt.Sprintf("the init functions of the program have not ended after %v", max(c.timeout, c.cfg.Limits.StartTimeout))}, nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		return outcome.TimedOut(c.timeout), nil
	case isMain && !broken && c.death.Status.Exited() && c.death.Status.ExitStatus() == 0:
		c.request.Inputs = nil
		return nil, nil
	// A process from the pool has broken the protocol.
	case c.requests > 1 && (broken || c.death.Status.ExitStatus() == subprocess.ExitProtocol):
		return nil, errStale
	}
	c.killed = c.death.Killed() && c.child.Wait().Exceeded == nil && c.exceeded.Load() == nil
	return c.cause(c.process), nil
}
