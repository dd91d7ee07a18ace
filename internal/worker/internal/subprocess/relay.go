package subprocess

import (
	"cmp"
	"context"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/value"
)

// maxCheckpointFrame is the greatest size of the body of a child's frame, in bytes.
const maxCheckpointFrame = value.MaxCheckpointBytes + 32

// CheckpointStore has the methods of agent.Agent for checkpoints.
type CheckpointStore interface {
	SaveCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte) error
	LoadCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32) ([]byte, error)
}

// Relay passes the checkpoints of one exchange to the agent, in a goroutine of its own, so that the
// exchange still notices its timeout and the death of the child.
//
// A child can save or load one checkpoint at a time. Its frame has the index of the input and the
// data, which is empty for a load. The worker's reply has an error message and the loaded data.
type Relay struct {
	Agent   *agent.Agent
	Attempt *attempts.Attempt
	Store   CheckpointStore // nil: the agent

	frames chan []byte // nil before the first call
	cancel context.CancelFunc
	ended  chan error // receives the error of the last write
}

// Add queues the body of a child's frame. The reply goes to the link, as a frame of the given type.
func (r *Relay) Add(link *Link, replyType byte, body []byte) error {
	if r.Agent == nil || len(body) > maxCheckpointFrame {
		return frame.ErrInvalid
	}
	if r.frames == nil {
		var ctx context.Context
		ctx, r.cancel = context.WithCancel(context.Background())
		r.frames, r.ended = make(chan []byte, 1), make(chan error, 1)
		go func() { r.ended <- r.run(ctx, link, replyType) }()
	}
	select {
	case r.frames <- body:
		return nil
	default:
		return frame.ErrInvalid // the child has not waited for its reply
	}
}

func (r *Relay) run(ctx context.Context, link *Link, replyType byte) error {
	for body := range r.frames {
		data, err := r.call(ctx, body)
		select {
		case <-ctx.Done(): // the attempt has ended, so nobody waits for the reply
			return nil
		default:
		}
		if err := link.Reply(replyType, data, err); err != nil {
			return err
		}
	}
	return nil
}

// call saves or loads the checkpoint that the body of a frame describes, and returns the loaded
// data.
func (r *Relay) call(ctx context.Context, body []byte) ([]byte, error) {
	in := wire.NewReader(body)
	input, data := in.Uint(), in.Bytes()
	store := cmp.Or[CheckpointStore](r.Store, r.Agent)
	switch {
	case in.Done() != nil || input >= uint64(max(len(r.Attempt.Work.GetInputs()), 1)):
		return nil, frame.ErrInvalid
	case len(data) == 0:
		return store.LoadCheckpoint(ctx, r.Attempt, uint32(input))
	}
	return nil, store.SaveCheckpoint(ctx, r.Attempt, uint32(input), data)
}

// Stop ends the relay after an exchange. It returns false if the child has got only a part of a
// frame.
func (r *Relay) Stop() (intact bool) {
	if r.frames == nil {
		return true
	}
	r.cancel()
	close(r.frames)
	err := <-r.ended
	r.frames = nil
	return err == nil
}

// Reply answers a call of the child with data or an error, in a frame of the given type.
func (l *Link) Reply(frameType byte, data []byte, refusal error) error {
	b, err := AppendReply(nil, frameType, data, refusal)
	if err == nil {
		_, err = l.Write(b)
	}
	return err
}

// AppendReply appends the frame that Link.Reply would send.
func AppendReply(b []byte, frameType byte, data []byte, refusal error) ([]byte, error) {
	message := ""
	if refusal != nil {
		message = refusal.Error()
	}
	whole := wire.AppendBytes(wire.AppendString(frame.Start(b, frameType), message), data)
	_, err := frame.End(whole[len(b):])
	return whole, err
}
