package dispatch

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/work/names"
	"farm/replica/apiconv"
	"farm/replica/internal/leases"
	"farm/replica/internal/security"
	"farm/replica/internal/streams"
	"farm/scheduler"
	"farm/scheduler/record"
)

// helloTimeout is the longest wait for the first message of a worker, whose machine may be
// overloaded.
const helloTimeout = 30 * time.Second

// Attach serves the stream of one worker. It receives the Hello, admits the worker to the state,
// and runs its session until the stream ends. This node leads, or led a moment ago.
func (d *Dispatcher) Attach(stream streams.Worker) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	hello, err := receiveHello(ctx, stream)
	if err != nil {
		return err
	}
	token, err := d.guard.WorkerToken(ctx)
	if err != nil {
		return err
	}
	if err := d.store.Check(ctx, func() error { return d.acceptMachine(hello, token) }); err != nil {
		return err
	}
	if err := d.admitWorker(ctx, hello, token); err != nil {
		return err
	}
	sess, err := d.openSession(hello, token, cancel)
	if err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}

	// Receive on another goroutine, and send on this one.
	go streams.WhileReceiving(ctx, sess.extendLease)
	receiveDone := make(chan error, 1)
	go func() {
		receiveDone <- sess.receiveMessages(stream) // it returns when the stream ends
		d.forgetSender(sess)
	}()
	err = sess.sendInstructions(ctx, stream, receiveDone, hello.Echo)

	d.Reads.Disconnect(sess.reader)
	d.reportHangUp(stream.Context(), sess, hello)
	d.streamBroke(sess)
	if errors.Is(context.Cause(ctx), leases.ErrStopped) {
		return leaderstream.StopError(hello.Worker)
	}
	// If the leader has ended the session while the stream was intact, tell the worker why.
	if cause := context.Cause(ctx); cause != nil && stream.Context().Err() == nil {
		return status.Error(codes.FailedPrecondition, cause.Error())
	}
	return err
}

// receiveHello returns the first message of a worker, which contains its name.
func receiveHello(ctx context.Context, stream streams.Worker) (*api.Hello, error) {
	// Recv has no timeout, so it needs a goroutine, which ends with the stream at the latest.
	type result struct {
		msg *api.FromWorker
		err error
	}
	received := make(chan result, 1)
	go func() {
		msg, err := stream.Recv()
		received <- result{msg, err}
	}()
	select {
	case first := <-received:
		if first.err != nil {
			return nil, first.err
		}
		hello := first.msg.Hello
		if hello == nil {
			return nil, status.Error(codes.InvalidArgument, "the first message of a worker must contain its name")
		}
		if err := names.Name.Check("worker name", hello.Worker); err != nil {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
		return hello, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(helloTimeout):
		return nil, status.Error(codes.DeadlineExceeded, "the worker did not send its name in time")
	}
}

// admitWorker adds the worker to the state. If the leader still has a session with an older
// incarnation of the worker, admitWorker first reports that incarnation as lost.
func (d *Dispatcher) admitWorker(ctx context.Context, hello *api.Hello, token string) error {
	up := &record.WorkerUp{Worker: hello.Worker, Incarnation: hello.Incarnation, Node: hello.Node, Slots: hello.Slots, Has: hello.Has, Host: hello.Host}
	up.Offer = apiconv.Offer(hello, d.store.Clock.LogTime())
	up.Held = leases.Held(hello)
	// Check the rights first, so that a caller without them cannot end the session of another
	// worker.
	if denied := d.guard.CheckWorker(ctx, token, up); denied != nil {
		return denied
	}
	answered := d.beginHello(hello.Worker)
	defer answered()
	if err := d.awaitEarlierReports(ctx, hello.Worker); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	if lost := d.endPreviousSession(hello); lost != nil {
		if _, err := d.store.ProposeWait(ctx, lost); err != nil {
			return status.Error(codes.Unavailable, err.Error())
		}
	}
	result, err := d.store.ProposeWait(ctx, record.WithToken(token, up))
	switch {
	case err != nil:
		return status.Error(codes.Unavailable, err.Error())
	case result.Code == record.Denied:
		return security.DeniedError(result)
	case result.Code == record.Conflict: // an operator has stopped the worker
		return leaderstream.StopError(hello.Worker)
	case result.Code == record.Stale:
		return status.Error(codes.Aborted, result.Detail)
	case result.Code != record.OK && result.Code != record.Duplicate:
		return status.Error(codes.InvalidArgument, result.Detail)
	}
	return nil
}

// endPreviousSession ends the worker's previous session. If that session belonged to an older
// incarnation, endPreviousSession returns the command that reports the incarnation as lost.
func (d *Dispatcher) endPreviousSession(hello *api.Hello) *record.WorkerLost {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessionTable.EndPreviousSession(hello)
}

// openSession creates the worker's session, and queues the instructions that the worker has missed.
func (d *Dispatcher) openSession(hello *api.Hello, token string, cancel context.CancelCauseFunc) (*session, error) {
	sess := &session{
		dispatcher:       d,
		token:            token,
		cancel:           cancel,
		sender:           d.store.NewSender(),
		lastWholeMessage: time.Now(),
		outbox:           outbox{filled: make(chan struct{}, 1)},
	}
	var err error
	// Inside View the state cannot change, so the session misses no effect.
	d.store.FSM.View(func(state *scheduler.State) {
		d.mu.Lock()
		defer d.mu.Unlock()
		sess.Session, err = d.sessionTable.Open(state, hello, sess, time.Now())
		if err != nil {
			return
		}
		d.withdrawnAttempts.Add(uint64(sess.RevokedAtStart()))
		sess.reader = d.Reads.Connect(hello, sess.Push)
		d.senders[hello.Worker] = sess.sender
	})
	return sess, err
}

// streamBroke records that the stream of a session has ended. The worker keeps its tasks if it
// connects again within Grace.
func (d *Dispatcher) streamBroke(sess *session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	sess.StreamBroke(time.Now())
}
