package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"farm/internal/api"
	"farm/tasks"
)

// This file contains the faults that stop the process of a node and continue it later.

// pause stops a node's process with SIGSTOP, calls meanwhile, and continues the process after
// the duration d.
func (h *harness) pause(ctx context.Context, n *node, d time.Duration, meanwhile func() error) (string, error) {
	if err := n.proc.signal(syscall.SIGSTOP); err != nil {
		return "", err
	}
	defer func() { _ = n.proc.signal(syscall.SIGCONT) }() // for all errors below
	err := h.waitUntil(ctx, "the process is stopped", func() bool {
		s, err := readProcessStat(n.proc.pid())
		return err == nil && s.state == stateStopped
	})
	if err == nil {
		err = errors.Join(meanwhile(), sleep(ctx, d))
	}
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s was stopped for %v", n.id, d), n.proc.signal(syscall.SIGCONT)
}

// pauseLeader stops the leader until its successor has acknowledged a write.
func pauseLeader(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	evidence, err := h.pause(ctx, n, time.Duration(r.IntN(1200))*time.Millisecond, func() error {
		return h.awaitAcknowledgement(ctx, h.history.nextAck())
	})
	if err != nil {
		return "", err
	}
	if now := h.cluster.leader(ctx); now == n {
		return "", fmt.Errorf("%s is still the leader, or the leader again", n.id)
	}
	return evidence + ", another leads", nil
}

// oldLeaderReads is the number of reads that wait for a stopped leader. They race with the news of
// its successor, so one is not enough.
const oldLeaderReads = 16

// readOldLeader stops the leader, submits a task to its successor, and asks the stopped one for
// that task. When it continues, it still believes that it leads, and its state lacks the task.
func readOldLeader(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	old, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	others, err := h.cluster.dial(ctx, callTimeout, slices.DeleteFunc(h.cluster.running(), func(n *node) bool { return n == old })...)
	if err != nil {
		return "", err
	}
	defer others.Close()
	var reads sync.WaitGroup
	var found atomic.Int32
	read := func(id string) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		r, _ := api.NewFarmClient(old.conn).One(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id}}})
		if r.GetError().GetCode() == api.Code_NOT_FOUND {
			h.violate(promiseReads, "the old leader %s denies that task %s exists, which its successor had acknowledged", old.id, id)
		} else if r.GetTask().GetId() == id {
			found.Add(1)
		}
	}
	evidence, err := h.pause(ctx, old, 100*time.Millisecond, func() error {
		if err := h.awaitAcknowledgement(ctx, h.history.nextAck()); err != nil {
			return err
		}
		task, err := others.Submit(ctx, tasks.Task{Source: "1"})
		if err != nil {
			return err
		}
		for range oldLeaderReads {
			reads.Go(func() { read(task.ID) })
		}
		return nil
	})
	reads.Wait()
	return fmt.Sprintf("%s; %d of %d reads that waited for it found the newest task", evidence, found.Load(), oldLeaderReads), err
}

// A zombie is a worker that farm considers lost, but that continues later. zombieTime, the length
// of its pause, is longer than an election, the grace period and the lease of workers together.
const (
	zombieTime         = 6 * time.Second
	zombieTaskDuration = 4 * time.Second // long enough to run on another worker when the paused one continues
)

// zombieSource is the cell of the tasks in pauseWorker. Its format verbs take a duration, the
// namespace of the counter, and a number of retries.
const zombieSource = `import (
	"farm"
	"time"
)
time.Sleep(%d)
farm.Submit(farm.Task{Namespace: %q, Source: "n++", Retries: %d})
farm.Attempt()`

// pauseWorker pauses a node while it runs tasks, until farm has assigned these tasks to other
// workers. The reports of the paused worker then come too late, and farm must refuse them.
// Each task returns the number of its attempt, which must be the attempt whose result counts.
// Each task also submits a task that increases a counter, for checkLateCounters.
func pauseWorker(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	client := h.client()
	counter := &lateCounter{namespace: "once-" + tasks.NewID()}
	if err := h.load.createNamespace(ctx, client, counter.namespace, map[string]any{"n": 0}); err != nil {
		return "", err
	}
	h.lateCounters = append(h.lateCounters, counter)
	// These tasks fill all slots, so that the node gets at least one of them.
	var slowTasks []*tasks.Submitted
	for range nodeSlots * len(h.cluster.members()) {
		source := fmt.Sprintf(zombieSource, zombieTaskDuration, counter.namespace, ampleRetries)
		task, err := client.Submit(ctx, h.load.withEngine(tasks.Task{Source: source}))
		if err != nil {
			return "", err
		}
		slowTasks = append(slowTasks, task)
		counter.tasks = append(counter.tasks, task.ID)
	}
	err = h.waitUntil(ctx, "the node runs one of the tasks", func() bool {
		for _, task := range slowTasks {
			if info, err := task.Get(ctx); err == nil && info.State == tasks.Running && info.Worker == n.id {
				return true
			}
		}
		return false
	})
	if err == nil {
		err = sleep(ctx, longTaskDuration) // so that the attempt has started, but not ended
	}
	if err != nil {
		return "", err
	}
	refusedBefore := h.countLateReports(ctx)
	evidence, err := h.pause(ctx, n, zombieTime, func() error { return nil })
	if err != nil {
		return "", err
	}
	// This error is reported after the checks of the tasks.
	refusalErr := h.waitUntil(ctx, "farm refuses a late report", func() bool { return h.countLateReports(ctx) > refusedBefore })
	reruns := 0
	for _, task := range slowTasks {
		info, err := task.Wait(ctx)
		if err != nil {
			return "", fmt.Errorf("task %s: %w", task.ID, err)
		}
		if string(info.Value) != fmt.Sprint(info.Attempt) {
			h.violate(promiseOnce, "attempt %d of task %s is the current one, but the result is from attempt %s", info.Attempt, task.ID, info.Value)
		}
		if info.Attempt > 1 {
			reruns++
		}
	}
	if refusalErr != nil && ctx.Err() == nil {
		h.violate(promiseOnce, "farm refused no report of %s, although the node was stopped for %v while it ran tasks", n.id, zombieTime)
	}
	if reruns == 0 {
		return "", fmt.Errorf("no task of %s ran again on another worker", n.id)
	}
	return fmt.Sprintf("%s; %d tasks ran again, and farm refused %d late reports", evidence, reruns, h.countLateReports(ctx)-refusedBefore), refusalErr
}

// countLateReports returns the sum of the late reports that the running nodes have refused, and of
// the outdated attempts that they have taken from reconnecting workers. The nodes count separately,
// so only the difference between two calls is useful. It also updates h.mostRefused.
func (h *harness) countLateReports(ctx context.Context) (sum uint64) {
	for _, n := range h.cluster.running() {
		if info, err := h.cluster.info(ctx, n); err == nil {
			sum += info.Refused + info.Withdrawn
			h.mostRefused = max(h.mostRefused, info.Refused)
		}
	}
	return sum
}
