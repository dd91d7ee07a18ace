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
	// Tasks sleep for shortTaskTime with up to maxShortTaskWorkers, and for longTaskTime with more.
	shortTaskTime, longTaskTime = time.Second, 10 * time.Second
	maxShortTaskWorkers         = 1000
	recoveredShare              = 0.95 // of WorkersResult.Busy, from which the farm has recovered
	phaseTimeout                = 2 * time.Minute
	pollInterval                = 200 * time.Millisecond
	submitBatch                 = 500
)

// fleet is a local farm together with many workers that run in this process.
type fleet struct {
	farm   *localfarm.Cluster
	client *tasks.Client
	// size is the number of workers, and taskTime the time for which each task sleeps.
	size       int
	taskTime   time.Duration
	fail       context.CancelCauseFunc // ends the measurement
	goroutines sync.WaitGroup

	mu           sync.Mutex
	starts       []time.Time  // of all attempts, in order
	startedTasks map[int]bool // by the number of the task
}

// measureWorkers measures a number of workers on a farm of their own, in four phases: the
// workers connect, are idle, run tasks, and recover from the death of the leader.
func measureWorkers(ctx context.Context, settings *Settings, parent string, size int) (result WorkersResult, err error) {
	dir, err := os.MkdirTemp(parent, "workers-")
	if err != nil {
		return result, err
	}
	f := &fleet{size: size, taskTime: shortTaskTime, startedTasks: map[int]bool{}}
	if size > maxShortTaskWorkers {
		f.taskTime = longTaskTime
	}
	if f.farm, err = settings.startFarm(ctx, dir); err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, f.farm.Stop()) }()
	if f.client, err = f.dial(ctx); err != nil {
		return result, err
	}
	defer f.client.Close()
	defer f.goroutines.Wait()
	ctx, f.fail = context.WithCancelCause(ctx)
	defer f.fail(nil)
	result = WorkersResult{Workers: size, Task: f.taskTime.Seconds()}
	phases := []func(context.Context, *Settings, *WorkersResult) error{
		f.measureConnect, f.measureIdle, f.measureBusy, f.measureRecovery,
	}
	for _, phase := range phases {
		if err := phase(ctx, settings, &result); err != nil {
			return result, err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	result.Repeated = len(f.starts) - len(f.startedTasks)
	return result, nil
}

func (f *fleet) dial(ctx context.Context) (*tasks.Client, error) {
	return tasks.Options{Token: f.farm.Token(), Timeout: phaseTimeout}.Dial(ctx, f.farm.Addrs()...)
}

// measureConnect starts all workers at once.
func (f *fleet) measureConnect(ctx context.Context, settings *Settings, result *WorkersResult) error {
	mux := tasks.NewMux()
	napHandler.Handle(mux, func(attempt context.Context, number int) (int, error) {
		f.mu.Lock()
		f.starts = append(f.starts, time.Now())
		f.startedTasks[number] = true
		f.mu.Unlock()
		return 0, sleep(attempt, f.taskTime)
	})
	// At the end, each worker would log that it interrupts its handler, and so bury the results.
	options := tasks.WorkerOptions{Slots: 1, DrainTimeout: time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	begun := time.Now()
	for range f.size {
		f.goroutines.Go(func() {
			c, err := f.dial(ctx)
			if err == nil {
				defer c.Close()
				err = c.Serve(ctx, mux, options)
			}
			f.fail(fmt.Errorf("a worker has ended: %w", err))
		})
	}
	if _, err := f.awaitConnected(ctx); err != nil {
		return err
	}
	result.Connect = time.Since(begun).Seconds()
	settings.Logf("%d workers: connected after %.1f s", f.size, result.Connect)
	return nil
}

// awaitConnected waits until all workers are connected, and returns the index of the leader.
func (f *fleet) awaitConnected(ctx context.Context) (leader int, err error) {
	return f.await(ctx, "all workers are connected", func() bool { return true })
}

// await is like awaitConnected, but also waits for a condition.
func (f *fleet) await(ctx context.Context, description string, condition func() bool) (leader int, err error) {
	for deadline := time.Now().Add(phaseTimeout); time.Now().Before(deadline); {
		status, err := f.client.Status(ctx)
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		} else if err != nil {
			return 0, err
		}
		// The nodes have workers of their own, which do not count.
		readyWorkers := len(slices.DeleteFunc(status.Workers, func(w tasks.WorkerStatus) bool { return w.Node != "" || w.State != "ready" }))
		leader = slices.IndexFunc(f.farm.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == status.Leader })
		if readyWorkers == f.size && leader >= 0 && condition() {
			return leader, nil
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return 0, err
		}
	}
	return 0, fmt.Errorf("waited %v until %s", phaseTimeout, description)
}

// measureLeader sleeps for a delay, and then measures the leader's process for a duration. It
// returns the usage, and the beginning and end of the measurement.
func (f *fleet) measureLeader(ctx context.Context, delay, duration time.Duration) (used procStat, from, to time.Time, err error) {
	leader, err := f.awaitConnected(ctx)
	if err != nil {
		return used, from, to, err
	}
	if err := sleep(ctx, delay); err != nil {
		return used, from, to, err
	}
	pid := f.farm.PID(leader)
	before, from := readStats()[pid], time.Now()
	err = sleep(ctx, duration)
	used = readStats()[pid]
	used.cpu -= before.cpu
	return used, from, time.Now(), err
}

// measureIdle measures the leader for at least two heartbeats of each worker. With more workers,
// the heartbeats are rarer by the factor leaderstream.Pace.
func (f *fleet) measureIdle(ctx context.Context, settings *Settings, result *WorkersResult) error {
	duration := max(settings.Run*time.Duration(settings.Runs), time.Duration(leaderstream.Pace(f.size+settings.Nodes))*time.Second)
	used, from, to, err := f.measureLeader(ctx, duration/2, duration)
	if err != nil {
		return err
	}
	result.IdleCPU = used.cpu.Seconds() / to.Sub(from).Seconds()
	result.IdleMemory = used.rss
	settings.Logf("%d workers: the idle leader uses %.1f %% of a core and %d MiB", f.size, 100*result.IdleCPU, result.IdleMemory>>20)
	return nil
}

// measureBusy begins to submit tasks, and measures for at least two tasks of each worker.
func (f *fleet) measureBusy(ctx context.Context, settings *Settings, result *WorkersResult) error {
	f.goroutines.Go(func() { f.fail(f.keepSubmitting(ctx)) })
	if _, err := f.await(ctx, "each worker has begun a task", func() bool { return f.tasksStarted() >= f.size }); err != nil {
		return err
	}
	used, from, to, err := f.measureLeader(ctx, 0, max(settings.Run*time.Duration(settings.Runs), 2*f.taskTime))
	if err != nil {
		return err
	}
	result.Busy = f.busyShare(from, to)
	tasksDone := result.Busy * float64(f.size) * float64(to.Sub(from)) / float64(f.taskTime)
	result.TaskCPU = milliseconds(used.cpu) / max(tasksDone, 1)
	settings.Logf("%d workers: %.1f %% busy with tasks of %v, the leader uses %.2f ms for each", f.size, 100*result.Busy, f.taskTime, result.TaskCPU)
	return nil
}

// napHandler is the handler of the workers. Its input is the number of the task.
var napHandler = tasks.Declare[int, int]("nap", tasks.Task{})

// keepSubmitting keeps two tasks waiting for each worker until ctx ends.
func (f *fleet) keepSubmitting(ctx context.Context) error {
	for submitted := 0; ; {
		waiting := submitted - f.tasksStarted()
		missing := max(2*f.size-waiting, 0)
		inputs := make([]tasks.Task, min(missing, submitBatch))
		for i := range inputs {
			inputs[i] = napHandler.Task(submitted + i)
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

// measureRecovery kills the leader while the workers are busy, and waits until they are busy again.
func (f *fleet) measureRecovery(ctx context.Context, settings *Settings, result *WorkersResult) error {
	if settings.Nodes < 3 { // no majority would survive
		return nil
	}
	leader, err := f.awaitConnected(ctx)
	if err != nil {
		return err
	}
	killed := time.Now()
	if err := f.farm.Kill(leader); err != nil {
		return err
	}
	_, err = f.await(ctx, "the workers are busy again", func() bool {
		now := time.Now()
		return now.Sub(killed) > f.taskTime && f.busyShare(now.Add(-f.taskTime), now) >= recoveredShare*result.Busy
	})
	if err != nil {
		return err
	}
	result.Recovery = time.Since(killed).Seconds()
	settings.Logf("%d workers: busy again %.1f s after the kill of the leader", f.size, result.Recovery)
	return sleep(ctx, f.taskTime) // wait, so that a task that starts again still counts in Repeated
}

func (f *fleet) tasksStarted() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.startedTasks)
}

// busyShare returns the share of a period for which the slots ran tasks. Each attempt counts with
// the planned length of its sleep, even if it has ended late.
func (f *fleet) busyShare(from, to time.Time) float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	var sum time.Duration
	for _, start := range f.starts {
		// The attempt is cut to the period. Both times count from the beginning of the period.
		begin := max(start.Sub(from), 0)
		end := min(start.Sub(from)+f.taskTime, to.Sub(from))
		sum += max(end-begin, 0)
	}
	return float64(sum) / float64(to.Sub(from)) / float64(f.size)
}

// sleep waits for a duration. It returns the cause if ctx ends earlier.
func sleep(ctx context.Context, duration time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(duration):
		return nil
	}
}
