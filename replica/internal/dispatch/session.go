package dispatch

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/net/slowlink"
	"farm/internal/work/mapjob"
	"farm/replica/internal/errs"
	"farm/replica/internal/leases"
	"farm/replica/internal/reads"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
	"farm/replica/validate"
	"farm/scheduler"
	"farm/scheduler/record"
)

// session serves the stream of one admitted worker. One goroutine runs receiveMessages, and another
// runs sendInstructions. The embedded Session has the worker's lease and attempts, and the
// dispatcher's mu protects it.
type session struct {
	*leases.Session
	outbox
	dispatcher *Dispatcher
	token      string                  // token of a worker that is no node, or empty
	cancel     context.CancelCauseFunc // ends the stream
	reader     *reads.Worker           // the worker as Dispatcher.Reads knows it
	sender     *store.Sender           // queues the worker's commands for the log

	lastWholeMessage time.Time   // when the newest message arrived; the dispatcher's mu protects it
	handling         atomic.Bool // the leader handles a message, and reads no further one
}

// End implements leases.Link.
func (s *session) End(why error) { s.cancel(why) }

// endIfFailed ends the stream if a command of the worker may not have reached the log, so that the
// worker repeats it on the next stream. Nothing else would end the stream, because this node can
// still lead, for example after a failed transfer of the leadership.
func (s *session) endIfFailed(err error) {
	if err != nil {
		s.End(err)
	}
}

// receiveMessages handles the messages of the worker until the stream ends.
//
// A worker that stops returns its attempts, and closes its side of the stream. It gets no answer to
// the returns, so it waits until the leader ends the stream too. The returns must be committed by
// then, because the worker can belong to this node, which hands over the leadership next.
func (s *session) receiveMessages(stream streams.Worker) error {
	hasReturnedAttempts := false
	for {
		msg, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			s.endIfFailed(s.sender.Flush(stream.Context()))
			if hasReturnedAttempts {
				s.endIfFailed(s.dispatcher.awaitCommit(stream.Context()))
			}
		}
		if err != nil {
			return err
		}
		hasReturnedAttempts = hasReturnedAttempts || len(msg.Returns) > 0
		s.handling.Store(true)
		err = s.handleMessage(msg)
		s.handling.Store(false)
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

// handleMessage handles one message of the worker. Each message renews the worker's lease, and can
// carry any mix of output, reports and requests.
func (s *session) handleMessage(msg *api.FromWorker) error {
	d := s.dispatcher
	d.mu.Lock()
	now := time.Now()
	s.lastWholeMessage = now
	s.RecordMessage(msg, now)
	d.mu.Unlock()
	if err := s.receivePieces(msg.Pieces, now); err != nil {
		return err
	}
	// Calls of read-only methods bypass the log. TakeReports consumes their reports, and returns
	// the reports of tasks.
	msg.Completes = d.Reads.TakeReports(s.reader, msg.Completes)
	s.dropForeignOutput(msg)
	for _, o := range msg.Outputs {
		d.hub.AddOutput(o)
	}
	for _, p := range msg.Progress {
		d.hub.AddProgress(p)
	}
	if err := s.proposeCommands(msg); err != nil {
		return err
	}
	s.answerProductRequests(msg.ProductRequests)
	return s.handleCheckpoints(msg.Checkpoints)
}

// proposeCommands proposes the reports in a message, and its other commands such as returns of
// attempts. It waits while the sender's queue is full, and the node reads no further messages of
// this worker meanwhile. An error ends the stream, and the worker repeats its reports on the next
// stream.
func (s *session) proposeCommands(msg *api.FromWorker) error {
	d := s.dispatcher
	for i, report := range msg.Completes {
		prepared, err := s.prepareReport(report)
		if err != nil {
			return err
		}
		msg.Completes[i] = prepared
	}
	cmds, err := validate.Reports(s.Session, msg, d.store.Clock.CalendarTime)
	if err != nil {
		return err
	}
	for i, cmd := range cmds {
		if report, ok := cmd.(*record.Complete); ok {
			// cmds begins with one command for each element of msg.Completes, so the indexes agree.
			err = s.proposeReport(report, msg.Completes[i])
		} else {
			err = s.sender.Propose(d.life.Ctx, cmd, func(_ record.Result, err error) { s.endIfFailed(err) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dropForeignOutput removes the output and progress that watching clients must not get. A worker
// with a token may send them only for the tasks that are assigned to it. The worker of a node is
// trusted, but its second (speculative) attempts are left out, so that clients follow one attempt
// at a time.
func (s *session) dropForeignOutput(msg *api.FromWorker) {
	if len(msg.Outputs)+len(msg.Progress) == 0 {
		return
	}
	s.dispatcher.store.FSM.View(func(state *scheduler.State) {
		isForeign := func(taskID string, attempt uint32) bool {
			if s.token == "" {
				return isSecondAttempt(state, taskID, attempt)
			}
			task := state.Task(taskID)
			return task == nil || task.Worker != s.Worker()
		}
		msg.Outputs = slices.DeleteFunc(msg.Outputs, func(o *api.Output) bool { return isForeign(o.Task, o.Attempt) })
		msg.Progress = slices.DeleteFunc(msg.Progress, func(p *api.Progress) bool { return isForeign(p.Task, p.Attempt) })
	})
}

// isSecondAttempt reports whether an attempt is a speculative second attempt of a live task, whose
// number is above that of the task's main attempt. The second attempt may have been revoked since.
func isSecondAttempt(state *scheduler.State, task string, attempt uint32) bool {
	return state.IsLive(task) && attempt > state.Task(task).Attempt
}

// answerProductRequests sends a page of products, the results of earlier jobs in a pipeline, for
// each request. Log entries can be applied between two pages.
func (s *session) answerProductRequests(requests []*api.ProductRequest) {
	for i, req := range requests {
		reply := &api.ProductReply{Number: req.Number}
		if i < mapjob.MaxPageRequests { // further requests get an empty page, which limits the memory
			s.dispatcher.store.FSM.View(func(state *scheduler.State) { reply.Products = s.Products(state, req) })
		}
		s.Push(&api.Instruction{Do: &api.Instruction_Products{Products: reply}})
	}
}

// extendLease counts arriving bytes as a heartbeat, because the worker's heartbeats wait behind its
// large messages. Other streams can share the connection, so extendLease does this only for the
// time that the largest message needs.
func (s *session) extendLease() {
	s.dispatcher.mu.Lock()
	defer s.dispatcher.mu.Unlock()
	if now := time.Now(); now.Sub(s.lastWholeMessage) < slowlink.Allowance(api.MaxMessage) {
		s.RecordMessage(&api.FromWorker{}, now)
	}
}

// sendInstructions sends the instructions in the outbox until the session ends. If echo is true, it
// also sends empty messages at the interval of the worker's heartbeats, because such a worker
// leaves a leader that is silent.
func (s *session) sendInstructions(ctx context.Context, stream streams.Worker, receiveDone <-chan error, echo bool) error {
	beat := time.NewTicker(streams.BeatTime)
	beat.Stop() // until an instruction sets the interval
	defer beat.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-receiveDone:
			return err
		case <-s.dispatcher.life.Ctx.Done():
			return errs.ErrStopping
		case <-beat.C:
			if err := stream.Send(&api.ToWorker{}); err != nil {
				return err
			}
		case <-s.filled:
			instructions := s.take()
			if interval := newestBeat(instructions); echo && interval > 0 {
				beat.Reset(interval)
			}
			if err := sendAll(stream, instructions); err != nil {
				return err
			}
		}
	}
}

// sendAll sends instructions in as many messages as their size needs.
func sendAll(stream streams.Worker, instructions []*api.Instruction) error {
	for len(instructions) > 0 {
		n := streams.BatchLength(instructions)
		if err := stream.Send(&api.ToWorker{Instructions: instructions[:n]}); err != nil {
			return err
		}
		instructions = instructions[n:]
	}
	return nil
}

// newestBeat returns the time between heartbeats that a list of instructions sets, or 0.
func newestBeat(instructions []*api.Instruction) (beat time.Duration) {
	for _, instruction := range instructions {
		switch do := instruction.Do.(type) {
		case *api.Instruction_Welcome:
			beat = time.Duration(do.Welcome.Beat)
		case *api.Instruction_Pace:
			beat = time.Duration(do.Pace.Beat)
		}
	}
	return beat
}
