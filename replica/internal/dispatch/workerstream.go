package dispatch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/base/net/slowlink"
	"farm/internal/work/mapjob"
	"farm/internal/work/names"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/replica/internal/leases"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/reads"
	"farm/replica/internal/security"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
	"farm/replica/validate"
	"farm/scheduler"
	"farm/scheduler/record"
)

// helloTimeout is the longest wait for the first message of a worker, whose machine may be
// overloaded.
const helloTimeout = 30 * time.Second

// Attach serves the stream of one worker, from its Hello to its end. This node leads, or led a
// moment ago.
func (d *Dispatcher) Attach(g streams.Worker) error {
	ctx, cancel := context.WithCancelCause(g.Context())
	defer cancel(nil)
	hello, err := receiveHello(ctx, g)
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
	x, err := d.openSession(hello, token, cancel)
	if err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	go streams.WhileReceiving(ctx, x.extendLease)
	received := make(chan error, 1)
	go func() {
		received <- x.receiveMessages(g) // it returns when the stream ends
		d.forgetSender(x)
	}()
	err = x.sendInstructions(ctx, g, received, hello.Echo)
	d.Reads.Disconnect(x.reader)
	d.reportHangUp(g.Context(), x, hello)
	d.streamBroke(x)
	if errors.Is(context.Cause(ctx), leases.ErrStopped) {
		return leaderstream.StopError(hello.Worker)
	}
	if cause := context.Cause(ctx); cause != nil && g.Context().Err() == nil {
		return status.Error(codes.FailedPrecondition, cause.Error())
	}
	return err
}

// receiveHello returns the first message of a worker, which contains its name.
func receiveHello(ctx context.Context, g streams.Worker) (*api.Hello, error) {
	type message struct {
		m   *api.FromWorker
		err error
	}
	got := make(chan message, 1)
	go func() {
		m, err := g.Recv()
		got <- message{m, err}
	}()
	select {
	case f := <-got:
		if f.err != nil {
			return nil, f.err
		}
		if f.m.Hello == nil {
			return nil, status.Error(codes.InvalidArgument, "the first message of a worker must contain its name")
		}
		if err := names.Name.Check("worker name", f.m.Hello.Worker); err != nil {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
		return f.m.Hello, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(helloTimeout):
		return nil, status.Error(codes.DeadlineExceeded, "the worker did not send its name in time")
	}
}

// admitWorker adds the worker to the state. If the leader still has a session with an older
// incarnation of the worker, admitWorker first reports that incarnation as lost.
func (d *Dispatcher) admitWorker(ctx context.Context, h *api.Hello, token string) error {
	up := &record.WorkerUp{Worker: h.Worker, Incarnation: h.Incarnation, Node: h.Node, Slots: h.Slots, Has: h.Has, Host: h.Host}
	up.Offer = apiconv.Offer(h, d.store.Clock.LogTime())
	up.Held = leases.Held(h)
	if denied := d.guard.CheckWorker(ctx, token, up); denied != nil { // it must not end the session of another worker
		return denied
	}
	defer d.arrive(h.Worker)()
	if err := d.awaitEarlierReports(ctx, h.Worker); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	if c := d.endPreviousSession(h); c != nil {
		if _, err := d.store.ProposeWait(ctx, c); err != nil {
			return status.Error(codes.Unavailable, err.Error())
		}
	}
	r, err := d.store.ProposeWait(ctx, record.WithToken(token, up))
	switch {
	case err != nil:
		return status.Error(codes.Unavailable, err.Error())
	case r.Code == record.Denied:
		return security.DeniedError(r)
	case r.Code == record.Conflict: // an operator has stopped the worker
		return leaderstream.StopError(h.Worker)
	case r.Code == record.Stale:
		return status.Error(codes.Aborted, r.Detail)
	case r.Code != record.OK && r.Code != record.Duplicate:
		return status.Error(codes.InvalidArgument, r.Detail)
	}
	return nil
}

// session is the stream of one worker. The dispatcher's mu protects the embedded Session.
type session struct {
	*leases.Session
	outbox
	d      *Dispatcher
	token  string // token of a worker that is no node, or empty
	cancel context.CancelCauseFunc
	reader *reads.Worker
	sender *store.Sender

	lastWholeMessage time.Time   // when the newest message arrived; the dispatcher's mu protects it
	handling         atomic.Bool // the leader handles a message, and reads no further one
}

// End implements leases.Link.
func (x *session) End(why error) { x.cancel(why) }

// handleMessage handles one message of the worker.
func (x *session) handleMessage(m *api.FromWorker) error {
	d := x.d
	d.mu.Lock()
	now := time.Now()
	x.lastWholeMessage = now
	x.RecordMessage(m, now)
	d.mu.Unlock()
	if err := x.receivePieces(m.Pieces, now); err != nil {
		return err
	}
	// Calls of read-only methods bypass the log. TakeReports consumes their reports, and returns the
	// reports of tasks.
	m.Completes = d.Reads.TakeReports(x.reader, m.Completes)
	x.dropForeignOutput(m)
	for _, o := range m.Outputs {
		d.hub.AddOutput(o)
	}
	for _, p := range m.Progress {
		d.hub.AddProgress(p)
	}
	for i, c := range m.Completes {
		prepared, err := x.prepareReport(c)
		if err != nil {
			return err
		}
		m.Completes[i] = prepared
	}
	cmds, err := validate.Reports(x.Session, m, d.store.Clock.CalendarTime)
	if err != nil {
		return err
	}
	// While the sender waits, the node reads no further messages of this worker. Errors end the
	// stream, and the worker repeats its report on the next one.
	for i, cmd := range cmds {
		if report, ok := cmd.(*record.Complete); ok {
			// cmds begins with one command for each element of m.Completes, so the indexes agree.
			err = x.proposeReport(report, m.Completes[i])
		} else {
			err = x.sender.Propose(d.life.Ctx, cmd, func(_ record.Result, err error) { x.endIfFailed(err) })
		}
		if err != nil {
			return err
		}
	}
	x.answerProductRequests(m.ProductRequests)
	return x.handleCheckpoints(m.Checkpoints)
}

// proposeReport proposes c, the command for the report that the worker has sent. If c is too large
// for the log, it proposes a failure instead.
func (x *session) proposeReport(c *record.Complete, sent *api.Complete) error {
	d := x.d
	d.completeReport(c)
	cmd := record.WithToken(x.token, c)
	if err := x.proposeBundle(sent); err != nil {
		return err
	}
	failpoint.Here("complete.before-propose")
	done := func(r record.Result, err error) { x.handleReportResult(c, r, err) }
	err := x.sender.Propose(d.life.Ctx, cmd, done)
	if errors.Is(err, logtypes.ErrTooLarge) {
		return x.sender.Propose(d.life.Ctx, record.WithToken(x.token, d.oversizedReport(c)), done)
	}
	return err
}

// completeReport adds the facts that the leader computes to a report, before it enters the log.
func (d *Dispatcher) completeReport(c *record.Complete) {
	if len(c.Submits) > 0 {
		// Mark the imported namespaces that the submitted cells seem to change through calls.
		d.values.AddWritingCalls(c.Submits...)
		d.store.FSM.View(func(s *scheduler.State) {
			// A task that only reads or sets a variable can still run the JSON methods of its type.
			// The author of those methods must not submit tasks with the rights of that task.
			if apiconv.OnlyAccessesVariable(s.Task(c.Task)) {
				c.Submits = nil
			}
			apiconv.ReuseBodies(s, c.Submits)
			d.traceChildren(s, c)
		})
	}
	if c.Files != nil {
		d.store.FSM.View(func(s *scheduler.State) { apiconv.MarkDefaultFiles(s, c, d.DefaultSpace().Load()) })
	}
	// The scheduler may divide a batch of inputs that has failed or stopped early into smaller
	// tasks. It cannot decode the batch, so the report must bring these parts.
	if apiconv.MayDivide(c) {
		d.store.FSM.View(func(s *scheduler.State) { apiconv.AddParts(s, c) })
	}
}

// answerProductRequests sends a page of products, the results of earlier jobs in a pipeline, for
// each request. Log entries can be applied between two pages.
func (x *session) answerProductRequests(requests []*api.ProductRequest) {
	for i, q := range requests {
		reply := &api.ProductReply{Number: q.Number}
		if i < mapjob.MaxPageRequests {
			x.d.store.FSM.View(func(s *scheduler.State) { reply.Products = x.Products(s, q) })
		}
		x.Push(&api.Instruction{Do: &api.Instruction_Products{Products: reply}})
	}
}

// dropForeignOutput removes the output and progress that watchers must not get. From a worker with
// a token, it keeps only those whose task names that worker. From any other worker, it removes
// those of second (speculative) attempts, so that watchers follow one attempt at a time.
func (x *session) dropForeignOutput(m *api.FromWorker) {
	if len(m.Outputs)+len(m.Progress) == 0 {
		return
	}
	x.d.store.FSM.View(func(s *scheduler.State) {
		foreign := func(id string, attempt uint32) bool {
			if x.token == "" {
				return isSecondAttempt(s, id, attempt)
			}
			t := s.Task(id)
			return t == nil || t.Worker != x.Worker()
		}
		m.Outputs = slices.DeleteFunc(m.Outputs, func(o *api.Output) bool { return foreign(o.Task, o.Attempt) })
		m.Progress = slices.DeleteFunc(m.Progress, func(p *api.Progress) bool { return foreign(p.Task, p.Attempt) })
	})
}

// isSecondAttempt reports whether attempt numbers a second attempt of a live task. That attempt may
// have been revoked since.
func isSecondAttempt(s *scheduler.State, task string, attempt uint32) bool {
	return s.IsLive(task) && attempt > s.Task(task).Attempt
}

// oversizedReport returns the failure that replaces a report that does not fit into the log.
//
// The report of a fast-path run has the messages of many calls, each of which may be within its own
// limits. So the task does not fail, and the loop only loses its store interval. Complete.Oversized
// makes the loop repeat these rounds as tasks, without the fast path.
func (d *Dispatcher) oversizedReport(c *record.Complete) *record.Complete {
	status := record.Permanent
	d.store.FSM.View(func(s *scheduler.State) {
		if s.IsLive(c.Task) && s.WorkingCopyOf(s.Task(c.Task)).ReportsFastPath != 0 {
			status = record.WorkingCopyLost
		}
	})
	task := c.Task[:min(len(c.Task), store.MaxEntry/2)] // no task has such a long ID, so the report is stale
	return &record.Complete{Task: task, Attempt: c.Attempt, Worker: c.Worker, Incarnation: c.Incarnation, Epoch: c.Epoch, BaseVersion: c.BaseVersion,
		Status: status, Oversized: status == record.WorkingCopyLost, Cause: fmt.Sprintf("limit: the report of the attempt has more than %d bytes", store.MaxEntry), Duration: c.Duration, Parts: c.Parts, Yield: c.Yield}
}

// endIfFailed ends the stream if a command of the worker may not have reached the log, so that the
// worker repeats it on the next stream. Nothing else would: this node can still lead, for example
// after a failed transfer of the leadership.
func (x *session) endIfFailed(err error) {
	if err != nil {
		x.End(err)
	}
}

// handleReportResult receives the result of every proposed report. It asks the worker to send the
// report again if chunks are missing, and tells the worker if the attempt was superseded.
func (x *session) handleReportResult(c *record.Complete, r record.Result, err error) {
	x.endIfFailed(err)
	if err == nil && r.Code == record.Missing {
		// Passing means that no chunk is missing, but the report must come again in a later entry.
		if !r.Passing {
			x.d.log.Info("chunks of a report are missing", "task", c.Task, "attempt", c.Attempt, "worker", x.Worker(), "reason", r.Detail)
		}
		x.d.mu.Lock()
		defer x.d.mu.Unlock()
		x.RequestChunks(c)
		return
	}
	if err != nil || r.Code != record.Stale {
		return
	}
	x.d.log.Info("refused the report of a superseded attempt", "task", c.Task, "attempt", c.Attempt, "worker", x.Worker(), "reason", r.Detail)
	x.d.mu.Lock()
	defer x.d.mu.Unlock()
	x.RefuseReport(c)
}

// endPreviousSession ends the worker's previous session. If that session belonged to an older
// incarnation, endPreviousSession returns the command that reports the incarnation as lost.
func (d *Dispatcher) endPreviousSession(h *api.Hello) *record.WorkerLost {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessionTable.EndPreviousSession(h)
}

// openSession creates the worker's session, and queues the instructions that the worker has missed.
func (d *Dispatcher) openSession(h *api.Hello, token string, cancel context.CancelCauseFunc) (*session, error) {
	x := &session{d: d, token: token, cancel: cancel, sender: d.store.NewSender(),
		lastWholeMessage: time.Now(), outbox: outbox{isFilled: make(chan struct{}, 1)}}
	var err error
	// The state cannot change before the session exists, so the session misses no effect.
	d.store.FSM.View(func(s *scheduler.State) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if x.Session, err = d.sessionTable.Open(s, h, x, time.Now()); err == nil {
			d.withdrawn.Add(uint64(x.RevokedAtStart()))
			x.reader = d.Reads.Connect(h, x.Push)
			d.senders[h.Worker] = x.sender
		}
	})
	return x, err
}

// streamBroke records that the stream of a session has ended. The worker keeps its tasks if it
// connects again within Grace.
func (d *Dispatcher) streamBroke(x *session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	x.StreamBroke(time.Now())
}

// receiveMessages handles the messages of the worker until the stream ends. A worker that stops
// gives its attempts back. It gets no answer to that, so it waits for the end of its stream. The
// returned attempts must be committed by then: the worker can belong to this node, which hands over
// the leadership next.
func (x *session) receiveMessages(g streams.Worker) error {
	for returned := false; ; {
		m, err := g.Recv()
		if errors.Is(err, io.EOF) {
			x.endIfFailed(x.sender.Flush(g.Context()))
		}
		if returned && errors.Is(err, io.EOF) {
			x.endIfFailed(x.d.awaitCommit(g.Context()))
		}
		if err != nil {
			return err
		}
		returned = returned || len(m.Returns) > 0
		x.handling.Store(true)
		err = x.handleMessage(m)
		x.handling.Store(false)
		if err != nil {
			return status.Error(codes.Unavailable, err.Error())
		}
	}
}

// awaitCommit waits until the commands that were proposed before are committed. It proposes a Tick,
// which only advances the clock and follows them in the log.
func (d *Dispatcher) awaitCommit(ctx context.Context) error {
	_, err := d.store.ProposeWait(ctx, &record.Tick{})
	return err
}

// sendInstructions sends instructions until the session ends. If echo is true, it also sends an
// empty message in each beat of the worker, because the worker leaves a leader that is silent.
func (x *session) sendInstructions(ctx context.Context, g streams.Worker, received <-chan error, echo bool) error {
	beat := time.NewTicker(streams.BeatTime)
	beat.Stop() // until the Welcome names the time
	defer beat.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-received:
			return err
		case <-x.d.life.Ctx.Done():
			return errs.ErrStopping
		case <-beat.C:
			if err := g.Send(&api.ToWorker{}); err != nil {
				return err
			}
			continue
		case <-x.isFilled:
		}
		out := x.take()
		if every := newestBeat(out); echo && every > 0 {
			beat.Reset(every)
		}
		for len(out) > 0 {
			n := streams.BatchLength(out)
			if err := g.Send(&api.ToWorker{Instructions: out[:n]}); err != nil {
				return err
			}
			out = out[n:]
		}
	}
}

// extendLease counts arriving bytes as a heartbeat, because the worker's heartbeats wait behind its
// large messages. Other streams can share the connection, so extendLease does this only for the
// time that the largest message needs.
func (x *session) extendLease() {
	x.d.mu.Lock()
	defer x.d.mu.Unlock()
	if now := time.Now(); now.Sub(x.lastWholeMessage) < slowlink.Allowance(api.MaxMessage) {
		x.RecordMessage(&api.FromWorker{}, now)
	}
}
