package send

import (
	"context"

	"farm/internal/api"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// streamOutlet is the outlet of a map that reads its results. It submits as far ahead of them as
// flow allows.
type streamOutlet struct {
	*batcher
	window *window
}

func (s streamOutlet) await(ctx context.Context) error { return s.pace.flow.wait(ctx) }

// add submits the current batch. If the client can await its result at once, the submission is
// answered with the result, and otherwise when the task is durable. The farm answers the batch of
// an existing task with that task.
func (s streamOutlet) add(ctx context.Context) error {
	if s.continuing { // continueJob calls add without await
		if err := s.await(ctx); err != nil {
			return err
		}
	}
	if s.stoppedByFarm.Load() {
		return record.ErrStopped
	}
	task := s.newMapTask()
	awaitsResult := s.pace.flow.add(task.inputBytes)
	msg, err := s.request(ctx, awaitsResult)
	if err != nil {
		return err
	}
	onAnswer := s.window.onResult(task)
	if !awaitsResult {
		task.acked = make(chan error, 1) // requestResult asks for the result later
		onAnswer = func(_ *api.Reply, err error) { task.acked <- err }
	}
	call, err := s.farm.Conn.Start(ctx, conn.SubmitCall(ctx, msg), awaitsResult, func(r *api.Reply, err error) {
		if s.recordIfStopped(err) && !awaitsResult {
			err = nil // the reader must first get the earlier results, and ends with them
		}
		onAnswer(r, err)
	})
	if err != nil {
		return err
	}
	if awaitsResult {
		task.call = call
	}
	s.nextBatch()
	s.window.add(task)
	return nil
}

// probe does nothing, because the window awaits the first tasks anyway.
func (streamOutlet) probe(context.Context) error { return nil }

func (streamOutlet) flush(context.Context) error { return nil }

// handOverOutlet is the outlet of a detached map, and of a stage of a pipeline. At most maxWindow
// of its submissions wait for answers. Each one takes a token from the channel, and its answer puts
// a new one back: nil, or the error of the submission.
type handOverOutlet struct {
	*batcher
	tokens chan error
}

func newHandOverOutlet(b *batcher) handOverOutlet {
	h := handOverOutlet{batcher: b, tokens: make(chan error, maxWindow)}
	for range maxWindow {
		h.tokens <- nil
	}
	return h
}

func (handOverOutlet) await(context.Context) error { return nil }

// add submits the current batch when it gets a token.
func (h handOverOutlet) add(ctx context.Context) error {
	if err := takeToken(ctx, h.tokens); err != nil {
		return err
	}
	msg, err := h.request(ctx, ackOnly)
	if err != nil {
		return err
	}
	n := int64(len(h.batch))
	_, err = h.farm.Conn.Start(ctx, conn.SubmitCall(ctx, msg), conn.ShortCall, func(_ *api.Reply, err error) {
		if err == nil {
			h.countAccepted(n)
		}
		if h.recordIfStopped(err) {
			err = nil // the job still needs the earlier submissions
		}
		h.tokens <- err
	})
	if err != nil {
		return err
	}
	h.nextBatch()
	return nil
}

// countAccepted adds inputs that the farm has accepted to the progress of a detached map.
func (b *batcher) countAccepted(inputs int64) {
	if b.plan.Detached {
		b.progress.completed.Add(inputs)
	}
}

// probe awaits the job's first task in the background, until endProbe is called.
func (h handOverOutlet) probe(ctx context.Context) error {
	if err := h.flush(ctx); err != nil { // the task must exist
		return err
	}
	wait := &api.Wait{Id: record.TaskID(h.plan.ID, 0), Timeout: int64(record.WaitRound)}
	call, err := h.farm.Conn.Start(ctx, &api.Call{Op: &api.Call_Wait{Wait: wait}}, conn.LongCall, func(r *api.Reply, _ error) { h.pace.judge(r.GetTask()) })
	if err == nil {
		h.endProbe = func() { h.farm.Conn.Abandon(call) }
	}
	return err
}

// flush waits until the farm has accepted all tasks.
func (h handOverOutlet) flush(ctx context.Context) error {
	for range maxWindow {
		if err := takeToken(ctx, h.tokens); err != nil {
			return err
		}
	}
	for range maxWindow {
		h.tokens <- nil
	}
	return nil
}

// takeToken waits for a token and returns it: nil, or the error of an earlier submission.
func takeToken(ctx context.Context, tokens <-chan error) error {
	select {
	case err := <-tokens:
		return err
	case <-ctx.Done():
		return conn.ContextError(ctx)
	}
}
