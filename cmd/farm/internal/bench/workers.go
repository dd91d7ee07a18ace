package bench

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/localfarm"
	"farm/tasks"
)

// workersCase is the name of the case that measures many workers. It takes minutes, so it runs only
// if Settings.Only names it.
const workersCase = "workers"

// WorkersResult is the result of the case "workers" with one number of workers. Each worker has one
// slot, a client and connections of its own, and a handler that sleeps. Processor times refer to
// the leader.
type WorkersResult struct {
	Workers int     `json:"workers"`
	Task    float64 `json:"task_seconds"`    // time for which each task sleeps
	Connect float64 `json:"connect_seconds"` // from the simultaneous start until the leader has all workers
	// IdleCPU is the share of one core, and IdleMemory the resident bytes, while there are no
	// tasks.
	IdleCPU    float64 `json:"idle_cores"`
	IdleMemory int64   `json:"idle_bytes"`
	// Busy is the share of the time for which slots run tasks while enough of them wait.
	Busy    float64 `json:"busy_share"`
	TaskCPU float64 `json:"cpu_ms_per_task"`
	// Recovery is the time from the kill of the leader until the next one has all workers, and they
	// were almost as busy as before for the time of one task. It is 0 with fewer than three nodes.
	Recovery float64 `json:"recovery_seconds"`
	Repeated int     `json:"repeated_starts"` // starts of tasks that had started before
}

const (
	// Tasks sleep for shortNap with up to shortNapWorkers, and for longNap with more.
	shortNap, longNap = time.Second, 10 * time.Second
	shortNapWorkers   = 1000
	recoveredShare    = 0.95 // of WorkersResult.Busy, from which the farm has recovered
	phaseLimit        = 2 * time.Minute
	pollInterval      = 200 * time.Millisecond
	submitBatch       = 500
)

// fleet is a farm with workers in this process.
type fleet struct {
	farm   *localfarm.Cluster
	client *tasks.Client
	size   int
	nap    time.Duration
	fail   context.CancelCauseFunc // ends the measurement
	active sync.WaitGroup

	mu      sync.Mutex
	starts  []time.Time // of all attempts, in order
	started map[int]bool
}

// measureWorkers measures a number of workers on a farm of their own.
func measureWorkers(ctx context.Context, o *Settings, parent string, size int) (r WorkersResult, err error) {
	dir, err := os.MkdirTemp(parent, "workers-")
	if err != nil {
		return r, err
	}
	f := &fleet{size: size, nap: shortNap, started: map[int]bool{}}
	if size > shortNapWorkers {
		f.nap = longNap
	}
	if f.farm, err = o.startFarm(ctx, dir); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, f.farm.Stop()) }()
	if f.client, err = f.dial(ctx); err != nil {
		return r, err
	}
	defer f.client.Close()
	defer f.active.Wait()
	ctx, f.fail = context.WithCancelCause(ctx)
	defer f.fail(nil)
	r = WorkersResult{Workers: size, Task: f.nap.Seconds()}
	for _, phase := range []func(context.Context, *Settings, *WorkersResult) error{f.connect, f.idle, f.busy, f.killLeader} {
		if err := phase(ctx, o, &r); err != nil {
			return r, err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	r.Repeated = len(f.starts) - len(f.started)
	return r, nil
}

func (f *fleet) dial(ctx context.Context) (*tasks.Client, error) {
	return tasks.Options{Token: f.farm.Token(), Timeout: phaseLimit}.Dial(ctx, f.farm.Addrs()...)
}

// connect starts all workers at once.
func (f *fleet) connect(ctx context.Context, o *Settings, r *WorkersResult) error {
	mux := tasks.NewMux()
	nap.Handle(mux, func(attempt context.Context, number int) (int, error) {
		f.mu.Lock()
		f.starts, f.started[number] = append(f.starts, time.Now()), true
		f.mu.Unlock()
		return 0, sleep(attempt, f.nap)
	})
	// At the end, each worker would log that it interrupts its handler, and so bury the results.
	options := tasks.WorkerOptions{Slots: 1, DrainTimeout: time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	begun := time.Now()
	for range f.size {
		f.active.Go(func() {
			c, err := f.dial(ctx)
			if err == nil {
				defer c.Close()
				err = c.Serve(ctx, mux, options)
			}
			f.fail(fmt.Errorf("a worker has ended: %w", err))
		})
	}
	if _, err := f.await(ctx, "all workers are connected", func() bool { return true }); err != nil {
		return err
	}
	r.Connect = time.Since(begun).Seconds()
	o.Logf("%d workers: connected after %.1f s", f.size, r.Connect)
	return nil
}

// await waits until all workers are connected and ready returns true. It returns the number of the
// leader.
func (f *fleet) await(ctx context.Context, what string, ready func() bool) (leader int, err error) {
	for limit := time.Now().Add(phaseLimit); time.Now().Before(limit); {
		status, err := f.client.Status(ctx)
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		} else if err != nil {
			return 0, err
		}
		up := len(slices.DeleteFunc(status.Workers, func(w tasks.WorkerStatus) bool { return w.Node != "" || w.State != "ready" }))
		leader = slices.IndexFunc(f.farm.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == status.Leader })
		if up == f.size && leader >= 0 && ready() {
			return leader, nil
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return 0, err
		}
	}
	return 0, fmt.Errorf("waited %v until %s", phaseLimit, what)
}

// watchLeader sleeps for the duration settle, and then measures the leader's process for the
// duration d. It returns the usage, and the beginning and end of the measurement.
func (f *fleet) watchLeader(ctx context.Context, settle, d time.Duration) (used procStat, from, to time.Time, err error) {
	leader, err := f.await(ctx, "all workers are connected", func() bool { return true })
	if err != nil {
		return used, from, to, err
	}
	if err := sleep(ctx, settle); err != nil {
		return used, from, to, err
	}
	pid := f.farm.PID(leader)
	before, from := readStats()[pid], time.Now()
	err = sleep(ctx, d)
	used = readStats()[pid]
	used.cpu -= before.cpu
	return used, from, time.Now(), err
}

// idle measures the leader for at least two heartbeats of each worker.
func (f *fleet) idle(ctx context.Context, o *Settings, r *WorkersResult) error {
	d := max(o.Run*time.Duration(o.Runs), time.Duration(leaderstream.Pace(f.size+o.Nodes))*time.Second)
	used, from, to, err := f.watchLeader(ctx, d/2, d)
	if err != nil {
		return err
	}
	r.IdleCPU, r.IdleMemory = used.cpu.Seconds()/to.Sub(from).Seconds(), used.rss
	o.Logf("%d workers: the idle leader uses %.1f %% of a core and %d MiB", f.size, 100*r.IdleCPU, r.IdleMemory>>20)
	return nil
}

// busy begins to submit tasks, and measures for at least two tasks of each worker.
func (f *fleet) busy(ctx context.Context, o *Settings, r *WorkersResult) error {
	f.active.Go(func() { f.fail(f.feed(ctx)) })
	if _, err := f.await(ctx, "each worker has begun a task", func() bool { return f.tasksStarted() >= f.size }); err != nil {
		return err
	}
	used, from, to, err := f.watchLeader(ctx, 0, max(o.Run*time.Duration(o.Runs), 2*f.nap))
	if err != nil {
		return err
	}
	r.Busy = f.busyShare(from, to)
	done := r.Busy * float64(f.size) * float64(to.Sub(from)) / float64(f.nap)
	r.TaskCPU = milliseconds(used.cpu) / max(done, 1)
	o.Logf("%d workers: %.1f %% busy with tasks of %v, the leader uses %.2f ms for each", f.size, 100*r.Busy, f.nap, r.TaskCPU)
	return nil
}

// nap is the handler of the workers. Its input is the number of the task.
var nap = tasks.Declare[int, int]("nap", tasks.Task{})

// feed keeps two tasks waiting for each worker until ctx ends.
func (f *fleet) feed(ctx context.Context) error {
	for submitted := 0; ; {
		inputs := make([]tasks.Task, min(max(f.tasksStarted()+2*f.size-submitted, 0), submitBatch))
		for i := range inputs {
			inputs[i] = nap.Task(submitted + i)
		}
		submitted += len(inputs)
		_, err := f.client.SubmitMany(ctx, inputs)
		if err == nil && len(inputs) < submitBatch {
			err = sleep(ctx, pollInterval)
		}
		if err != nil {
			return err
		}
	}
}

// killLeader kills the leader under the busy workers.
func (f *fleet) killLeader(ctx context.Context, o *Settings, r *WorkersResult) error {
	if o.Nodes < 3 {
		return nil
	}
	leader, err := f.await(ctx, "all workers are connected", func() bool { return true })
	if err != nil {
		return err
	}
	killed := time.Now()
	if err := f.farm.Kill(leader); err != nil {
		return err
	}
	_, err = f.await(ctx, "the workers are busy again", func() bool {
		now := time.Now()
		return now.Sub(killed) > f.nap && f.busyShare(now.Add(-f.nap), now) >= recoveredShare*r.Busy
	})
	if err != nil {
		return err
	}
	r.Recovery = time.Since(killed).Seconds()
	o.Logf("%d workers: busy again %.1f s after the kill of the leader", f.size, r.Recovery)
	return sleep(ctx, f.nap) // wait, so that a task that starts again still counts in Repeated
}

func (f *fleet) tasksStarted() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.started)
}

// busyShare returns the share of a period for which the slots ran tasks. Each attempt counts with
// the planned length of its sleep, even if it has ended late.
func (f *fleet) busyShare(from, to time.Time) float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	var sum time.Duration
	for _, start := range f.starts {
		sum += max(min(start.Sub(from)+f.nap, to.Sub(from))-max(start.Sub(from), 0), 0)
	}
	return float64(sum) / float64(to.Sub(from)) / float64(f.size)
}

// sleep waits for d. It returns the cause if ctx ends earlier.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
