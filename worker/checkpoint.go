package worker

import (
	"context"
	"errors"
	"sync"

	"farm/internal/agent"
	"farm/internal/attempts"
	"farm/internal/checkpoint"
	"farm/internal/nsimport"
	"farm/internal/wire"
)

// While it runs a request, a child can save or load one checkpoint at a time. Its frame has the index of the
// input and the data, which is empty for a load. The worker's frame has an error message and the loaded data.

// maxCheckpointFrame is the greatest size of the body of a child's frame, in bytes.
const maxCheckpointFrame = checkpoint.MaxBytes + 32

// checkpointCalls is the child's side.
type checkpointCalls struct {
	mu      sync.Mutex  // held during a call
	replies chan []byte // contains at most one
}

// checkpoint saves data, or loads the checkpoint if data is empty. ctx must be that of the request.
func (c *connection) checkpoint(ctx context.Context, input int, data []byte) ([]byte, error) {
	c.calls.mu.Lock()
	defer c.calls.mu.Unlock()
	if err := c.sendCheckpoint(ctx, input, data); err != nil {
		return nil, err
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case body := <-c.calls.replies:
		r := wire.NewReader(body)
		message, loaded := r.String(), r.Bytes()
		if message != "" {
			return nil, errors.New(message)
		}
		return loaded, r.Done()
	}
}

// sendCheckpoint sends a frame unless the request has ended. After the response, the worker would take
// the frame for one of its next attempt.
func (c *connection) sendCheckpoint(ctx context.Context, input int, data []byte) error {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	c.calls.dropReply()
	return c.sendLocked(frameCheckpoint, func(b []byte) []byte { return wire.AppendBytes(wire.AppendUint(b, uint64(input)), data) })
}

// dropReply drops the reply to a call that has ended with an earlier request.
func (c *checkpointCalls) dropReply() {
	select {
	case <-c.replies:
	default:
	}
}

// putReply passes a reply to the call that waits.
func (c *checkpointCalls) putReply(body []byte) {
	c.dropReply()
	c.replies <- body
}

// checkpointRelay is the worker's side. It passes the calls of one exchange to the agent, in a goroutine of its
// own, so that the exchange still notices its timeout and the death of the child.
type checkpointRelay struct {
	agent   *agent.Agent
	attempt *attempts.Attempt

	frames chan []byte // nil before the first call
	cancel context.CancelFunc
	ended  chan error // receives the error of the last write
}

// add queues a frame of the child.
func (r *checkpointRelay) add(p *process, body []byte) error {
	if r.agent == nil || len(body) > maxCheckpointFrame {
		return errFrame
	}
	if r.frames == nil {
		var ctx context.Context
		ctx, r.cancel = context.WithCancel(context.Background())
		r.frames, r.ended = make(chan []byte, 1), make(chan error, 1)
		go func() { r.ended <- r.run(ctx, p) }()
	}
	select {
	case r.frames <- body:
		return nil
	default:
		return errFrame // the child has not waited for its reply
	}
}

func (r *checkpointRelay) run(ctx context.Context, p *process) error {
	for body := range r.frames {
		data, err := r.call(ctx, body)
		select {
		case <-ctx.Done(): // the attempt has ended, so nobody waits for the reply
			return nil
		default:
		}
		message := ""
		if err != nil {
			message = err.Error()
		}
		b, _ := endFrame(wire.AppendBytes(wire.AppendString(startFrame(nil, frameCheckpointReply), message), data)) // far below maxRequest
		if err := p.write(b); err != nil {
			return err
		}
	}
	return nil
}

func (r *checkpointRelay) call(ctx context.Context, body []byte) ([]byte, error) {
	in := wire.NewReader(body)
	input, data := in.Uint(), in.Bytes()
	switch {
	case in.Done() != nil || input >= uint64(max(len(r.attempt.Work.GetInputs()), 1)):
		return nil, errFrame
	case len(data) == 0:
		return r.agent.LoadCheckpoint(ctx, r.attempt, uint32(input))
	}
	return nil, r.agent.SaveCheckpoint(ctx, r.attempt, uint32(input), data)
}

// stop ends the relay after an exchange. It returns false if the child has got only a part of a frame.
func (r *checkpointRelay) stop() (intact bool) {
	if r.frames == nil {
		return true
	}
	r.cancel()
	close(r.frames)
	err := <-r.ended
	r.frames = nil
	return err == nil
}

// checkCheckpoints returns a failure for code with checkpoints in a farm without them. Older nodes could not
// load a namespace that keeps such code.
func checkCheckpoints(a *attempts.Attempt) *failure {
	if a.Assign.MayCheckpoint || !nsimport.UsesCheckpoints(a.Work.GetSource()) && !nsimport.UsesCheckpoints(a.JobSpec.GetSource()) {
		return nil
	}
	return &failure{kind: kindInvalid, message: attempts.NoCheckpoints, permanent: true}
}
