package node

import (
	"context"
	"log/slog"
	"os"
	"strconv"
	"time"

	"farm/cmd/farm/internal/remote/slurm"
	"farm/internal/command/batch"
	"farm/internal/worker"
)

// Slurm's end of an allocation is only a projection: "scontrol update" changes the time limit, and
// a suspension does not count towards it. So a worker asks for the end again before each step that
// it cannot undo. It also asks at long intervals, so that the farm knows which tasks still fit.
const (
	askEndEvery = 5 * time.Minute
	// A draining worker asks again each time that half of the time until the hand-over has passed.
	// The last question comes within lastQuestionLead of the hand-over, at which the worker returns
	// its running attempts.
	lastQuestionLead = 3 * time.Second
	// minEndTimeout is the least time that Slurm has for an answer.
	minEndTimeout = 2 * time.Second
)

// lastSteps are the times at which a worker prepares the end of its lifetime.
type lastSteps struct {
	drain    time.Time // it takes no more tasks
	handOver time.Time // it returns the running attempts
	exit     time.Time // it ends, whatever it still waits for
}

// planEnd divides a lifetime. A short one has shorter steps, so that the worker takes tasks for
// some time.
func planEnd(born time.Time, lifetime, drainTimeout time.Duration) lastSteps {
	reserve := min(endReserve, lifetime/4)
	handOver := lifetime - reserve
	return lastSteps{drain: born.Add(handOver - min(drainTimeout, handOver/2)), handOver: born.Add(handOver), exit: born.Add(lifetime - reserve/5)}
}

// lifespan leads a worker to the end of its lifetime.
type lifespan struct {
	born         time.Time
	lifetime     time.Duration
	drainTimeout time.Duration
	steps        lastSteps
	log          *slog.Logger

	// Asks Slurm for the end; nil if the lifetime is fixed.
	askEnd  func(context.Context) (time.Time, error)
	moveEnd func(time.Duration) // shifts the time of the worker's hand-over
}

func (o *workerOptions) newLifespan(w *worker.Worker) *lifespan {
	l := &lifespan{born: o.born, lifetime: o.lifetime, drainTimeout: o.drainTimeout, steps: planEnd(o.born, o.lifetime, o.drainTimeout),
		log: o.log, moveEnd: w.MoveEnd}
	if o.slurmJob != "" {
		l.askEnd = func(ctx context.Context) (time.Time, error) { return slurm.End(ctx, o.slurmJob) }
	}
	return l
}

// follow calls drain when the worker must take no more tasks, and returns the time of its exit once
// that is certain. ctx ends when the worker stops for another reason.
func (l *lifespan) follow(ctx context.Context, drain func()) (exit time.Time) {
	draining := false
	for next := l.steps.drain; ; {
		select {
		case <-ctx.Done():
			// A later end may have prolonged the drain, but a request to stop grants only the usual
			// time.
			if excess := time.Until(l.steps.handOver) - l.drainTimeout; draining && excess > 0 {
				l.moveEnd(-excess)
			}
			return l.steps.exit
		case <-time.After(min(time.Until(next), askEndEvery)):
		}
		// Take the time before the question. A suspension can outdate the answer, so only the steps
		// that were due at this time rely on it.
		asked := time.Now()
		err := l.update(ctx)
		next = l.steps.drain
		if asked.Before(next) {
			continue
		}
		if err != nil && !draining && ctx.Err() == nil {
			l.log.Warn("this worker keeps the end of its allocation, because it cannot ask Slurm whether that has moved", "error", err)
		}
		draining = true
		drain()
		left := l.steps.handOver.Sub(asked)
		if left <= lastQuestionLead {
			return l.steps.exit
		}
		next = asked.Add(left / 2)
	}
}

// update adopts the present end of the allocation.
func (l *lifespan) update(ctx context.Context) error {
	if l.askEnd == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, max(l.steps.handOver.Sub(l.steps.drain)/2, minEndTimeout))
	defer cancel()
	end, err := l.askEnd(ctx)
	if err != nil {
		return err
	}
	lifetime := min(end.Sub(l.born), maxWorkerTime)
	if end.IsZero() {
		lifetime = maxWorkerTime
	}
	if lifetime < l.lifetime { // the new limit can be over already, but the worker needs time to return its attempts
		lifetime = min(max(lifetime, time.Since(l.born)+endReserve), l.lifetime)
	}
	if lifetime == l.lifetime {
		return nil
	}
	steps := planEnd(l.born, lifetime, l.drainTimeout)
	end = l.born.Add(lifetime)
	_ = os.Setenv(batch.EndVariable, strconv.FormatInt(end.Unix(), 10)) // the name is valid
	l.moveEnd(steps.handOver.Sub(l.steps.handOver))
	l.lifetime, l.steps = lifetime, steps
	l.log.Info("the end of this worker's allocation has moved", "ends", end.Format(time.RFC3339))
	return nil
}
