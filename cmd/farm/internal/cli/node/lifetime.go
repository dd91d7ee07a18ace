package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/remote/slurm"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/agent"
	"farm/internal/agent/leaderstream"
	"farm/internal/agent/leaderstream/uplink"
	"farm/internal/command/batch"
	"farm/internal/worker"
	"farm/tasks"
)

// This file decides when a worker ends: at a signal, after --idle-exit, or at the end of its
// --lifetime, which can be that of a Slurm allocation. The worker first drains: it takes no new
// tasks, and lets its attempts finish. lifetime_end.go has the timing of a lifetime's end.

// Limits of --lifetime and --idle-exit.
const (
	minWorkerTime = time.Second
	maxWorkerTime = 366 * 24 * time.Hour
)

// outageTimeout is the least time for which a worker with --idle-exit waits for a leader.
const outageTimeout = 15 * time.Minute

// endReserve is the time in which a worker ends after its --drain-timeout.
const endReserve = agent.HandOverTime + time.Second

// lifeOptions decide when a worker ends by itself.
type lifeOptions struct {
	lifetime time.Duration // 0: no limit
	idleExit time.Duration // 0: never
	started  time.Time     // from which lifetime counts; validateLife sets it
	slurmJob string        // the allocation whose end the lifetime follows; empty if the lifetime is fixed
}

func (o *lifeOptions) lifeFlags() []cli.Flag {
	return []cli.Flag{
		cmdline.DurationFlag("lifetime", "end within `TIME`, and take no task whose --duration is longer than the rest; 0 means no limit (default: until the end of a Slurm allocation)", &o.lifetime),
		cmdline.DurationFlag("idle-exit", "end after this `TIME` without a task. With --slurm, an idle allocation ends after 5m unless you set it (default: never)", &o.idleExit),
	}
}

// validateLife completes the options, and returns the mistakes in them.
func (o *lifeOptions) validateLife(c *cli.Context) error {
	o.started = time.Now()
	err := errors.Join(checkWorkerTime("lifetime", o.lifetime), checkWorkerTime("idle-exit", o.idleExit))
	text := os.Getenv(batch.EndVariable)
	if err != nil || c.IsSet("lifetime") || text == "" {
		return err
	}
	// Without --lifetime, the worker lives until the end of its allocation.
	const maxBits = 40 // more than any real date needs, and too few for an overflow
	seconds, err := strconv.ParseUint(text, 10, maxBits)
	if err != nil {
		return usage.Errorf("%s is %.40q, but must be a time in seconds since 1970: remove it, or set --lifetime", batch.EndVariable, text)
	}
	end := time.Unix(int64(seconds), 0)
	o.lifetime = lifetimeUntil(o.started, end)
	o.slurmJob = os.Getenv("SLURM_JOB_ID")
	if o.lifetime >= minWorkerTime {
		return nil
	}
	// The variable keeps its first value when an administrator extends the allocation.
	if err := o.askForLaterEnd(c.Context); err != nil {
		return usage.Errorf("%s says that the allocation is over at %s (%v): if it lasts longer, set --lifetime", batch.EndVariable, end.UTC().Format(time.RFC3339), err)
	}
	return nil
}

// askForLaterEnd takes the lifetime from Slurm. It returns an error unless the allocation goes on.
func (o *lifeOptions) askForLaterEnd(ctx context.Context) error {
	if o.slurmJob == "" {
		return errors.New("without SLURM_JOB_ID, farm cannot ask squeue")
	}
	end, err := slurm.End(ctx, o.slurmJob)
	if err != nil {
		return err
	}
	o.lifetime = lifetimeUntil(o.started, end)
	if o.lifetime < minWorkerTime {
		return errors.New("squeue confirms that it is over")
	}
	exportEnd(o.started.Add(o.lifetime))
	return nil
}

func checkWorkerTime(flag string, d time.Duration) error {
	if d != 0 && (d < minWorkerTime || d > maxWorkerTime) {
		return usage.Errorf("--%s must be between %v and %d days, or 0 for no limit, not %v", flag, minWorkerTime, maxWorkerTime/(24*time.Hour), d)
	}
	return nil
}

// Reasons for which a worker ends by itself.
var (
	errLifetime = errors.New("the end of its lifetime is near")
	errIdle     = errors.New("it has had no task for the time of --idle-exit")
)

// serveUntilEnd runs a worker until a signal, its lifetime or its idleness ends it, or the farm
// refuses it.
func (o *workerOptions) serveUntilEnd(ctx context.Context, w *worker.Worker, streams *console.Streams, service *serviceNotifier) error {
	// stopCtx ends at a signal or after idleness. ctx also ends when the lifetime demands a drain.
	stopCtx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ctx, expire := context.WithCancelCause(stopCtx)
	defer expire(nil)
	releaseSignals := streams.OnSignal(func(s os.Signal) bool {
		// A second Ctrl-C ends the running attempts at once. A second SIGTERM does not, because it
		// can arrive twice by itself: from a batch system, and from a script that passes it on.
		if ctx.Err() != nil && s == os.Interrupt {
			w.EndBy(time.Now())
		}
		stop(cmdline.ErrInterrupted)
		return true
	})
	defer releaseSignals()
	lifetimeOver := make(chan struct{})
	if o.lifetime > 0 {
		life := o.newLifespan(w)
		w.EndBy(life.schedule.handOver)
		go func() {
			exitAt := life.follow(stopCtx, func() { expire(errLifetime) })
			time.AfterFunc(time.Until(exitAt), func() { close(lifetimeOver) })
		}()
		o.log.Info("this worker has a lifetime", "lifetime", o.lifetime.Round(time.Second), "ends", o.started.Add(o.lifetime).Format(time.RFC3339))
	} else if os.Getenv("SLURM_JOB_ID") != "" && os.Getenv(batch.EndVariable) == "" && !o.tunnel.InAllocation() {
		o.log.Warn("this worker does not know the end of its allocation: set --lifetime, or " + batch.EndVariable)
	}
	if o.idleExit > 0 {
		go func() { stop(awaitIdleness(stopCtx, w, o.idleExit)) }()
	}
	ended := make(chan error, 1)
	// The worker gets a context of its own, which the code below cancels only after it has logged
	// the drain. An idle worker could otherwise end before that message.
	workerCtx, drain := context.WithCancelCause(context.WithoutCancel(ctx))
	defer drain(nil)
	go func() { ended <- w.Run(workerCtx) }()
	var runErr error
	hasReturned := false
	select {
	case <-ctx.Done():
		o.log.Info("this worker takes no new tasks, and ends after its running attempts", "reason", endReason(ctx), "timeout", o.drainTimeout)
		service.stopping()
		service.send(fmt.Sprint("EXTEND_TIMEOUT_USEC=", (o.drainTimeout + endReserve).Microseconds()))
		drain(context.Cause(ctx))
		select {
		case runErr = <-ended:
			hasReturned = true
		case <-lifetimeOver:
		}
	case runErr = <-ended:
		hasReturned = true
	case <-lifetimeOver: // stop waiting for the worker
	}
	if hasReturned {
		if leaderstream.Stopped(runErr) {
			o.log.Info("this worker has ended", "reason", "an operator has stopped it")
			return nil
		}
		if runErr != nil {
			return fmt.Errorf("worker: %w: %w", tasks.ErrDenied, uplink.Refusal(runErr))
		}
		stop(errors.New("its last attempt has ended")) // an earlier reason stays
	}
	if cause := context.Cause(ctx); errors.Is(cause, tasks.ErrUnavailable) { // from idleClock
		return cause
	}
	o.log.Info("this worker has ended", "reason", endReason(ctx))
	return nil
}

// endReason describes why the context of a worker has ended.
func endReason(ctx context.Context) string {
	cause := context.Cause(ctx)
	if errors.Is(cause, cmdline.ErrInterrupted) {
		return "it was asked to stop"
	}
	return cause.Error()
}

// awaitIdleness returns the reason when a worker has been idle for too long, or nil when ctx ends.
func awaitIdleness(ctx context.Context, w *worker.Worker, limit time.Duration) error {
	tick := min(limit/10, time.Second)
	ticks := time.NewTicker(tick)
	defer ticks.Stop()
	clock := idleClock{limit: limit}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
			if reason := clock.advance(w.Stats(), tick); reason != nil {
				return reason
			}
		}
	}
}

// idleClock measures for how long a worker has had no task. Time without a leader counts
// separately, because tasks may be waiting then.
type idleClock struct {
	limit      time.Duration
	idle       time.Duration // time with a leader since the last attempt
	leaderless time.Duration // time since the last attempt or contact with a leader
	finished   uint64        // number of finished attempts at the last tick
}

// advance adds the duration of one tick to the clock. stats has the worker's statistics at the end
// of that tick. It returns a reason if the worker must end.
func (c *idleClock) advance(stats worker.Stats, tick time.Duration) error {
	before := c.finished
	c.finished = stats.Succeeded + stats.Failed
	// Open work is an attempt that has not begun, a report that the farm has not confirmed, or the
	// unstored state of a loop.
	hasOpenWork := stats.Connected && (stats.Waiting+stats.Unsettled > 0 || stats.HasWorkingCopies)
	switch {
	case stats.Running > 0 || c.finished != before || hasOpenWork:
		c.idle, c.leaderless = 0, 0
	case stats.Connected:
		c.idle += tick
		c.leaderless = 0
	default:
		c.leaderless += tick
	}
	switch timeout := max(c.limit, outageTimeout); {
	case c.idle > c.limit:
		return errIdle
	case c.leaderless > timeout:
		return fmt.Errorf("worker: %w: no leader has answered for %v, so --idle-exit ends this worker", tasks.ErrUnavailable, timeout)
	}
	return nil
}
