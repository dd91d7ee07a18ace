package route

import (
	"cmp"
	"context"
	"io"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/replica/internal/gate"
)

// The worker of the leader's own node needs no gRPC connection. Two pipes in memory, one for each
// direction, stand in for its stream.

// pipeMessages is the number of messages that can wait in a pipe.
const pipeMessages = 8

// attachInProcess opens the stream of the leader's own worker, without a connection. The stream
// ends with ctx.
func (r *Router) attachInProcess(ctx context.Context) leaderstream.Stream {
	toLeader, toWorker := newPipe(api.MaxMessage), newPipe(api.MaxWorkerMessage)
	// This peer tells the leader's side that the caller is the node itself.
	self := &peer.Peer{Addr: &gate.Peer{Self: true}}
	leaderCtx, cancel := context.WithCancel(peer.NewContext(ctx, self))
	stop := context.AfterFunc(r.life.Ctx, cancel)
	r.life.Go(func() {
		defer stop()
		defer cancel()
		err := r.local.Attach(leaderEnd{ctx: leaderCtx, in: toLeader, out: toWorker})
		toWorker.close(err) // the worker gets the error after the last message
		toLeader.close(nil)
	})
	return workerEnd{ctx: ctx, in: toWorker, out: toLeader}
}

// pipe carries the messages of one direction. It encodes them, so that the two sides share no
// memory, and so that a task meets the same limit of size and the same repair of invalid UTF-8 on
// every worker.
type pipe struct {
	codec    encoding.CodecV2
	maxBytes int
	messages chan mem.BufferSlice

	once   sync.Once
	closed chan struct{}
	err    error // what the receiver gets after the last message
}

func newPipe(maxBytes int) *pipe {
	return &pipe{codec: text.NewCodec(text.Repair), maxBytes: maxBytes,
		messages: make(chan mem.BufferSlice, pipeMessages), closed: make(chan struct{})}
}

func (p *pipe) close(err error) {
	p.once.Do(func() {
		p.err = cmp.Or(err, io.EOF)
		close(p.closed)
	})
}

func (p *pipe) send(ctx context.Context, m any) error {
	data, err := p.codec.Marshal(m)
	if err == nil && data.Len() > p.maxBytes {
		err = status.Errorf(codes.ResourceExhausted, "the message has %d bytes, the limit is %d", data.Len(), p.maxBytes)
	}
	if err != nil {
		p.close(err)
		return err
	}
	select {
	case p.messages <- data:
		return nil
	case <-p.closed:
		return io.EOF
	case <-ctx.Done():
		return ctx.Err()
	}
}

// receive returns the next message of a pipe. Only one goroutine may receive.
func receive[M any](ctx context.Context, p *pipe) (*M, error) {
	var data mem.BufferSlice
	select {
	case data = <-p.messages:
	case <-p.closed:
		if len(p.messages) == 0 { // otherwise deliver the waiting messages first
			return nil, p.err
		}
		data = <-p.messages
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer data.Free()
	m := new(M)
	return m, p.codec.Unmarshal(data, m)
}

// workerEnd is the worker's side of two pipes.
type workerEnd struct {
	ctx     context.Context
	in, out *pipe
}

// Send implements leaderstream.Stream.
func (e workerEnd) Send(m *api.FromWorker) error { return e.out.send(e.ctx, m) }

// Recv implements leaderstream.Stream.
func (e workerEnd) Recv() (*api.ToWorker, error) { return receive[api.ToWorker](e.ctx, e.in) }

// CloseSend implements leaderstream.Stream.
func (e workerEnd) CloseSend() error {
	e.out.close(nil)
	return nil
}

// leaderEnd is the leader's side of two pipes.
type leaderEnd struct {
	ctx     context.Context
	in, out *pipe
}

// Context implements streams.Worker.
func (e leaderEnd) Context() context.Context { return e.ctx }

// Send implements streams.Worker.
func (e leaderEnd) Send(m *api.ToWorker) error { return e.out.send(e.ctx, m) }

// Recv implements streams.Worker.
func (e leaderEnd) Recv() (*api.FromWorker, error) { return receive[api.FromWorker](e.ctx, e.in) }
