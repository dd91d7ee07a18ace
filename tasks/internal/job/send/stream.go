package send

import (
	"context"
	"errors"
	"sync"
	"time"

	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/read"
)

// Stream submits the inputs of a job while its results are read. It is the read.Tasks of such a
// map.
//
//	feed ── inputs ─▶ batcher ── tasks ─▶ window ── Next ─▶ read.Reader
//	                     ▲                   │
//	                     └────── pace ───────┘
//
// Each of the three parts has a goroutine:
//
//   - The feed ranges over the inputs, which can block.
//   - The batcher first takes the batches that the job already has. It then cuts the other inputs
//     into batches, and submits them while pace allows it. After the last one it seals the job.
//   - The window runs in the caller of Next. It awaits the oldest tasks, and returns them in order.
//
// Each result that arrives adjusts the pace. Two further goroutines do that when workers join, and
// when tasks end that the window does not await yet.
type Stream struct {
	batcher *batcher
	window  *window

	stop     context.CancelFunc
	running  sync.WaitGroup
	allTaken chan struct{} // closed when all results have been taken
	sendErr  chan error    // gets the error of the batcher, or nil after it has sealed the job
	finished bool
}

// Source has the tasks of a map that reads its results.
type Source interface {
	read.Tasks
	// Finished reports whether the job is sealed, and Next has returned all its tasks.
	Finished() bool
	// Close stops the source, and waits for its goroutines. It leaves the job as it is.
	Close()
}

// Results begins to submit the inputs. The caller must close the source.
func (j *Job) Results(ctx context.Context, progress *Progress) (Source, error) {
	if j.plan.Spec.IsStage() {
		return j.handOverStage(ctx, progress)
	}
	b := j.newBatcher(progress)
	if err := b.pace.begin(ctx); err != nil {
		return nil, err
	}
	b.pace.startFlow()
	s := &Stream{batcher: b, window: newWindow(b.pace), allTaken: make(chan struct{}), sendErr: make(chan error, 1)}
	ctx, s.stop = context.WithCancel(ctx)
	s.running.Go(func() { b.pace.followSlots(ctx) })
	s.running.Go(func() { b.pace.followJob(ctx) })
	s.running.Go(func() {
		err := s.submit(ctx)
		s.window.end()
		if err == nil {
			err = s.seal(ctx)
		}
		s.sendErr <- err
	})
	return s, nil
}

// submit submits all inputs. The window has the submitted tasks, also after an error.
func (s *Stream) submit(ctx context.Context) error {
	b := s.batcher
	if b.plan.Listed != nil {
		return b.sendWithFiles(ctx, s.window.add)
	}
	b.timer = time.NewTimer(maxBatchWait)
	defer b.timer.Stop()
	return b.sendAll(ctx, streamOutlet{batcher: b, window: s.window})
}

// sealInterval is the pause between attempts to seal a job while the farm may not have received all
// of its tasks.
const sealInterval = 100 * time.Millisecond

// seal seals the job as soon as all tasks are submitted. The farm refuses while it has not received
// all tasks; when all results have arrived, it has.
func (s *Stream) seal(ctx context.Context) error {
	for isLastTry := false; ; {
		_, err := s.batcher.seal(ctx)
		if isLastTry || !errors.Is(err, conn.ErrConflict) {
			return err
		}
		select {
		case <-s.allTaken:
			isLastTry = true
		case <-time.After(sealInterval):
		case <-ctx.Done():
			return conn.ContextError(ctx)
		}
	}
}

// Next implements read.Tasks. After the last task it waits until the job is sealed, or returns the
// reason why it is not.
func (s *Stream) Next(ctx context.Context, first uint64) (read.Task, error) {
	t, err := s.window.next(ctx, first)
	if t.Task != nil || err != nil {
		return t, err
	}
	close(s.allTaken)
	select {
	case err = <-s.sendErr:
	case <-ctx.Done():
		err = conn.ContextError(ctx)
	}
	s.stop()
	s.finished = err == nil
	return t, err
}

// Finished implements Source.
func (s *Stream) Finished() bool { return s.finished }

// Close implements Source.
func (s *Stream) Close() {
	s.stop()
	s.running.Wait()
	s.window.abandon()
	s.batcher.folders.finish()
}
