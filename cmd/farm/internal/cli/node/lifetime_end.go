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

// A worker with a lifetime ends in the three steps of an endSchedule. If that lifetime is a Slurm
// allocation, the schedule can move.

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

// endSchedule has the times of the steps in which a worker ends its lifetime.
type endSchedule struct {
	drain    time.Time // it takes no more tasks
	handOver time.Time // it returns the running attempts
	exit     time.Time // it ends, whatever it still waits for
}

// planEnd returns the schedule for a lifetime. A short lifetime has shorter steps, so that the
// worker takes tasks for some time.
func planEnd(started time.Time, lifetime, drainTimeout time.Duration) endSchedule {
	reserve := min(endReserve, lifetime/4)
	handOver := lifetime - reserve
	return endSchedule{
		drain:    started.Add(handOver - min(drainTimeout, handOver/2)),
		handOver: started.Add(handOver),
		exit:     started.Add(lifetime - reserve/5), // the rest is for the exit of the process
	}
}

// lifespan follows the endSchedule of a worker, and updates it when Slurm moves the end.
type lifespan struct {
	started      time.Time
	lifetime     time.Duration
	drainTimeout time.Duration
	schedule     endSchedule
	log          *slog.Logger

	// askEnd asks Slurm for the end of the allocation. It is nil if the lifetime is fixed.
	askEnd  func(context.Context) (time.Time, error)
	moveEnd func(time.Duration) // shifts the time of the worker's hand-over
}

func (o *workerOptions) newLifespan(w *worker.Worker) *lifespan {
	l := &lifespan{started: o.started, lifetime: o.lifetime, drainTimeout: o.drainTimeout, schedule: planEnd(o.started, o.lifetime, o.drainTimeout),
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
	for next := l.schedule.drain; ; {
		select {
		case <-ctx.Done():
			// If Slurm has moved the end during the drain, the hand-over can be far away. A request
			// to stop grants only drainTimeout, so bring the hand-over forward.
			if excess := time.Until(l.schedule.handOver) - l.drainTimeout; draining && excess > 0 {
				l.moveEnd(-excess)
			}
			return l.schedule.exit
		case <-time.After(min(time.Until(next), askEndEvery)):
		}
		// Read the clock before asking Slurm. If the process is suspended after the question, the
		// answer is out of date, so it may decide only the steps that were due at askedAt.
		askedAt := time.Now()
		err := l.refreshEnd(ctx)
		next = l.schedule.drain
		if askedAt.Before(next) {
			continue
		}
		if err != nil && !draining && ctx.Err() == nil {
			l.log.Warn("this worker keeps the end of its allocation, because it cannot ask Slurm whether that has moved", "error", err)
		}
		draining = true
		drain()
		left := l.schedule.handOver.Sub(askedAt)
		if left <= lastQuestionLead {
			return l.schedule.exit
		}
		next = askedAt.Add(left / 2)
	}
}

// refreshEnd adopts the present end of the allocation.
func (l *lifespan) refreshEnd(ctx context.Context) error {
	if l.askEnd == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, max(l.schedule.handOver.Sub(l.schedule.drain)/2, minEndTimeout))
	defer cancel()
	end, err := l.askEnd(ctx)
	if err != nil {
		return err
	}
	lifetime := lifetimeUntil(l.started, end)
	if lifetime < l.lifetime {
		// The new end can be in the past, but the worker needs endReserve to return its attempts.
		lifetime = min(max(lifetime, time.Since(l.started)+endReserve), l.lifetime)
	}
	if lifetime == l.lifetime {
		return nil
	}
	steps := planEnd(l.started, lifetime, l.drainTimeout)
	end = l.started.Add(lifetime)
	exportEnd(end)
	l.moveEnd(steps.handOver.Sub(l.schedule.handOver))
	l.lifetime, l.schedule = lifetime, steps
	l.log.Info("the end of this worker's allocation has moved", "ends", end.Format(time.RFC3339))
	return nil
}

// lifetimeUntil returns the lifetime of a worker in an allocation. The end is zero if the allocation
// has no time limit.
func lifetimeUntil(started, end time.Time) time.Duration {
	if end.IsZero() {
		return maxWorkerTime
	}
	return min(end.Sub(started), maxWorkerTime)
}

// exportEnd gives the end of the allocation to the commands that start from now on.
func exportEnd(end time.Time) {
	_ = os.Setenv(batch.EndVariable, strconv.FormatInt(end.Unix(), 10)) // the name is valid
}
