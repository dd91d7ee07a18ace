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

// errRetryInNewProcess reports that a process from the pool had died, has broken the protocol, or
// has failed in a way that leftovers of its earlier calls can explain. An earlier task can be the
// cause, so the attempt begins again in a new process.
var errRetryInNewProcess = errors.New("the process from the pool is unusable")

// exchange is one request to a process, with all frames up to its response. It embeds both sides,
// so its methods use their fields directly: request, method and attempt belong to the execution,
// and link, child, folder and receiver to the process.
//
// A new process first announces that it is ready. The worker sends the request, and answers the
// frames with which the call asks for something, until the response arrives or the process ends.
type exchange struct {
	*execution
	*process
	checkpoints subprocess.Relay
	files       checkpointFiles
}

// abortError is an error for which the worker ends an exchange, although the process has kept to
// the protocol.
type abortError struct {
	failure *outcome.Failure // nil if a step of the worker has failed
	err     error
}

func (r *abortError) Error() string { return "the worker has ended the exchange" }

// exchange gives the remaining inputs to a process, and takes its results. It returns the reason
// why the task as a whole has failed, or an error of the worker's own steps. The result mustEnd
// reports whether the process must end.
func (x *execution) exchange(p *process) (failure *outcome.Failure, mustEnd bool, err error) {
	c := &exchange{execution: x, process: p, checkpoints: subprocess.Relay{Agent: x.Agent, Attempt: x.attempt.Attempt}}
	c.checkpoints.Store = c
	c.watchFolder()
	mustEnd, err = c.roundTrip()
	failure, err = c.interpretEnd(err)
	if failure != nil || err != nil {
		p.kill() // the relay may be blocked in a write to the process
	}
	if intact := c.checkpoints.Stop(); !intact {
		mustEnd = true
	}
	p.link.End()
	// If the worker has killed the process because of its files, that cause replaces the result.
	if c.files.restoreErr != nil && x.ctx.Err() == nil {
		return nil, true, x.attempt.CheckFolder(p.folder, c.files.restoreErr)
	}
	if folderErr := c.folderError.Load(); folderErr != nil && x.ctx.Err() == nil {
		if runner.IsFault(*folderErr) {
			return nil, true, *folderErr
		}
		return x.failureOf(*folderErr), true, nil
	}
	return failure, mustEnd, err
}

// roundTrip sends the request, and handles frames up to the response. The function main has no
// response, so it always ends with an error.
func (c *exchange) roundTrip() (mustEnd bool, err error) {
	isWarm := c.ready
	c.ignoresStops = false // the response sets it again
	if !isWarm {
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
	defer c.gather.Reset()
	parts, err := c.encodeRequest()
	if err != nil {
		return true, &abortError{err: err}
	}
	if c.link.Begin(c.timeLimit()) != subprocess.NotInterrupted {
		return true, os.ErrDeadlineExceeded
	}
	// Remember the group of the step, so that the next request can omit it.
	c.places.Pass(c.request.Place)
	written, err := c.link.WriteAll(c.moveToArea(parts))
	if diedInPool := isWarm && written == 0 && errors.Is(err, syscall.EPIPE); diedInPool {
		return true, &abortError{err: errRetryInNewProcess}
	}
	if err != nil {
		return true, err
	}
	return c.awaitResponse()
}

// encodeRequest returns the frame of the request in parts, which are valid until c.gather is reset.
func (c *exchange) encodeRequest() (parts [][]byte, err error) {
	b, err := subprocess.StartRequest(c.buf, protocol.FrameRequest, c.requestBytes())
	if err != nil {
		return nil, err
	}
	b = c.request.AppendGathered(b, &c.gather)
	if parts, err = c.gather.End(b, 0); err != nil {
		return nil, err
	}
	c.buf = b
	if cap(b) > frame.MaxKeptBuffer {
		c.buf = nil
	}
	return parts, nil
}

// timeLimit returns the timeout of the request, and how often the process may restart that timeout
// for a further input or direct message.
func (c *exchange) timeLimit() (timeout time.Duration, restarts int) {
	timeout = c.timeout
	if mapjob.IsTrial(c.attempt.Work, c.attempt.Number) && c.request.YieldAfter == 0 {
		// A large batch that cannot yield is on trial: the farm divides it unless it is quick.
		timeout = min(timeout, mapjob.TrialTime)
	} else if c.request.Job != "" { // each input of a job has its own timeout
		restarts = len(c.request.Inputs) - 1
	}
	if c.method != nil {
		restarts = max(restarts, len(c.request.Method.Further))
	}
	return timeout, restarts
}

// awaitResponse handles the frames of the process until its response has arrived.
func (c *exchange) awaitResponse() (mustEnd bool, err error) {
	// The process may ask for a clean folder once between two inputs.
	cleaningsLeft := len(c.request.Inputs) - 1
	for {
		budget := c.Budget
		if c.attempt.Reserved > 0 {
			budget = nil // attempts that hold memory and wait for more could block each other
		}
		c.reads.Add(1) // odd during a read, for isAsleep
		frameType, body, reserved, err := c.link.Read(c.frameLimit(), budget)
		c.reads.Add(1)
		if frameType == protocol.FrameResponse {
			c.attempt.Reserved += reserved
			return c.takeResponse(body)
		}
		if frameType == protocol.FrameStore { // the changes stay in memory until the report is answered
			c.attempt.Reserved += reserved
		} else {
			c.Budget.Release(reserved)
		}
		if frameType == protocol.FrameClean {
			cleaningsLeft--
			if cleaningsLeft < 0 {
				return true, frame.ErrInvalid
			}
		}
		if err == nil {
			err = c.handleFrame(frameType, body)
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
	const maxReadyBytes = 64
	if c.link.Begin(max(c.timeout, c.cfg.Limits.StartTimeout), 0) != subprocess.NotInterrupted {
		return os.ErrDeadlineExceeded
	}
	frameType, body, _, err := c.link.Read(maxReadyBytes, nil)
	if err != nil {
		return err
	}
	r := wire.NewReader(body)
	switch version := r.Uint(); {
	case frameType != protocol.FrameReady || r.Err() != nil:
		return frame.ErrInvalid
	case version != protocol.Version:
		return &abortError{err: runner.Unfit(&outcome.Failure{Kind: outcome.Invalid,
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
	// A program of an early release can rely on the worker to empty its TMPDIR between calls.
	if !renewsTemp && !c.runsMain() {
		emptied, err := expectsEmptiedTemp(c.process.executable.Path)
		if err != nil {
			return &abortError{err: err}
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

// handleFrame handles a frame that precedes the response.
func (c *exchange) handleFrame(frameType byte, body []byte) error {
	if c.attempt.IsRead() {
		if refused, err := c.refuseWrite(frameType, body); refused {
			return err
		}
	}
	switch frameType {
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
		return c.cleanFolder()
	}
	return c.handleMethodFrame(frameType, body)
}

// cleanFolder answers protocol.FrameClean. It prepares the folder again for the next input.
func (c *exchange) cleanFolder() error {
	if !c.files.mu.TryLock() { // the process has not waited for the reply to its checkpoint
		return frame.ErrInvalid
	}
	defer c.files.mu.Unlock()
	if failure := c.countLostFiles(); failure != nil {
		return &abortError{failure: failure}
	}
	err := c.attempt.CheckFolder(c.folder, nil)
	if err == nil {
		err = c.attempt.PrepareAgain(c.ctx, c.cfg.Dir, c.unwatchFolder(), c.folderContents())
	}
	c.watchFolder()
	if err != nil {
		return &abortError{err: err}
	}
	c.link.NextInput()
	return c.link.Reply(protocol.FrameReply, nil, nil)
}

// takeResponse checks a response, and adds its results to the attempt.
func (c *exchange) takeResponse(body []byte) (mustEnd bool, err error) {
	requested := len(c.request.Inputs)
	resp, err := protocol.ReadResponse(body, max(requested, 1))
	switch {
	case err != nil:
		return true, err
	// The function main can only refuse, and has no other response. Any other response must have
	// the number of its request.
	case resp.Refusal != "" && (c.runsMain() || resp.Number == c.requests):
		return true, &abortError{failure: &outcome.Failure{Kind: outcome.Compile, Message: resp.Refusal, Advice: c.oldCodeAdvice(), Permanent: true}}
	case c.runsMain(), resp.Number != c.requests,
		len(resp.Results) < requested && !c.mayEndEarly(resp),
		len(resp.Type) > maxTypeBytes, !utf8.ValidString(resp.Type):
		return true, frame.ErrInvalid
	}
	if c.method != nil {
		if err := c.endCall(resp); err != nil {
			return true, err
		}
	}
	mayEncode := c.request.Job != "" || c.method != nil
	c.meter.AddAllocated(min(max(resp.Allocated, 0), resources.MaxMemory))
	for _, result := range resp.Results {
		if result.Error != "" {
			c.results.AddError(text.Valid(result.Error))
			continue
		}
		if !isValidResult(result, mayEncode) {
			return true, frame.ErrInvalid
		}
		c.results.Add(result.JSON, result.Encoded, text.Valid(result.Missing))
		c.resultBytes += len(result.JSON) + len(result.Encoded)
	}
	if c.resultBytes > outcome.MaxLargeResults {
		return true, &abortError{failure: outcome.TooManyResults(c.resultBytes, outcome.MaxLargeResults)}
	}
	c.results.Type = resp.Type
	c.folderUnchanged = resp.Tidy && c.request.Folder != protocol.FolderForOneCall
	c.hasGoroutines, c.ignoresStops = resp.Lingering, resp.IgnoresStops
	if len(resp.Results) < requested {
		// The response ends early. The first input without a result will submit its subtasks again.
		c.subtasks.dropFrom(len(c.results.JSON))
	}
	// The request keeps the inputs without a result, for the next process.
	c.request.Inputs = c.request.Inputs[min(len(resp.Results), requested):]
	c.request.Skipped = len(c.results.JSON)
	return resp.Spent, nil
}

// isValidResult reports whether the result of a successful call keeps to the protocol.
func isValidResult(r protocol.Result, mayEncode bool) bool {
	tooLarge := len(r.JSON) > protocol.MaxResult || len(r.Encoded) > protocol.MaxResult
	if tooLarge || (r.Encoded != nil && !mayEncode) {
		return false
	}
	return (r.Missing != "" && len(r.JSON) == 0) || (plainjson.Valid(r.JSON) && utf8.Valid(r.JSON))
}

// interpretEnd turns the error of roundTrip into a failure of the task or an error of the worker.
// After an error of the link or the protocol, it kills the process, and finds the cause in its
// death. Both results are nil after a success, which for the function main is exit status 0.
func (c *exchange) interpretEnd(err error) (*outcome.Failure, error) {
	if err == nil || headroom.IsRefusal(err) {
		return nil, err
	}
	if abort, ok := errors.AsType[*abortError](err); ok {
		return abort.failure, abort.err
	}
	isMain := c.runsMain()
	brokeProtocol := errors.Is(err, frame.ErrInvalid) || errors.Is(err, wire.ErrCorrupt)
	timedOut := errors.Is(err, os.ErrDeadlineExceeded)
	if !brokeProtocol && !timedOut { // the process has closed a pipe, usually by its end
		wait := subprocess.DeathTimeout
		if isMain && c.ready { // main may close its pipes, and run on until its timeout
			wait = time.Until(c.link.Deadline())
		}
		select {
		case <-c.child.Done():
		case <-c.ctx.Done():
		case <-time.After(wait):
			timedOut = isMain
			brokeProtocol = !isMain
		}
	}
	if c.hasContext && timedOut {
		c.link.HangUp(contextGrace) // this ends the context of the call
	}
	c.kill()
	c.death.BrokeProtocol = brokeProtocol
	switch {
	case c.ctx.Err() != nil:
		return outcome.Stopped(), nil //nolint:nilerr // a stop is an outcome
	case timedOut && !c.ready:
		return &outcome.Failure{Kind: outcome.Timeout, Message: fmt.Sprintf("the init functions of the program have not ended after %v", max(c.timeout, c.cfg.Limits.StartTimeout))}, nil
	case timedOut:
		return outcome.TimedOut(c.timeout), nil
	case isMain && !brokeProtocol && c.death.Status.Exited() && c.death.Status.ExitStatus() == 0:
		c.request.Inputs = nil
		return nil, nil
	// A process from the pool has broken the protocol.
	case c.requests > 1 && (brokeProtocol || c.death.Status.ExitStatus() == subprocess.ExitProtocol):
		return nil, errRetryInNewProcess
	}
	c.killedFromOutside = c.death.Killed() && c.child.Wait().Exceeded == nil && c.folderError.Load() == nil
	return c.deathFailure(c.process), nil
}
