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
func (x *run) pause(ctx context.Context, n *node, d time.Duration, meanwhile func() error) (string, error) {
	if err := n.proc.signal(syscall.SIGSTOP); err != nil {
		return "", err
	}
	defer func() { _ = n.proc.signal(syscall.SIGCONT) }() // for all errors below
	err := x.waitUntil(ctx, "the process is stopped", func() bool {
		s, err := readProcessStat(n.proc.pid())
		return err == nil && s.state == 'T' // stopped by a signal
	})
	if err == nil {
		err = errors.Join(meanwhile(), sleep(ctx, d))
	}
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s was stopped for %v", n.id, d), n.proc.signal(syscall.SIGCONT)
}

func pauseLeader(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	evidence, err := x.pause(ctx, n, time.Duration(r.IntN(1200))*time.Millisecond, func() error {
		return x.awaitAcknowledgement(ctx, x.history.nextAck())
	})
	if err != nil {
		return "", err
	}
	if now := x.cluster.leader(ctx); now == n {
		return "", fmt.Errorf("%s is still the leader, or the leader again", n.id)
	}
	return evidence + ", another leads", nil
}

// oldLeaderReads is the number of reads that wait for a stopped leader. They race with the news of
// its successor, so one is not enough.
const oldLeaderReads = 16

// readOldLeader stops the leader, submits a task to its successor, and asks the stopped one for
// that task. When it continues, it still believes that it leads, and its state lacks the task.
func readOldLeader(ctx context.Context, x *run, _ *rand.Rand) (string, error) {
	old, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	others, err := x.cluster.dial(ctx, patience, slices.DeleteFunc(x.cluster.running(), func(n *node) bool { return n == old })...)
	if err != nil {
		return "", err
	}
	defer others.Close()
	var reads sync.WaitGroup
	var found atomic.Int32
	read := func(id string) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		r, _ := api.NewFarmClient(old.conn).One(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id}}})
		if r.GetError().GetCode() == api.Code_NOT_FOUND {
			x.violate(promiseReads, "the old leader %s denies that task %s exists, which its successor had acknowledged", old.id, id)
		} else if r.GetTask().GetId() == id {
			found.Add(1)
		}
	}
	evidence, err := x.pause(ctx, old, 100*time.Millisecond, func() error {
		if err := x.awaitAcknowledgement(ctx, x.history.nextAck()); err != nil {
			return err
		}
		h, err := others.Submit(ctx, tasks.Task{Source: "1"})
		if err != nil {
			return err
		}
		for range oldLeaderReads {
			reads.Go(func() { read(h.ID) })
		}
		return nil
	})
	reads.Wait()
	return fmt.Sprintf("%s; %d of %d reads that waited for it found the newest task", evidence, found.Load(), oldLeaderReads), err
}

// A zombie is a worker that farm considers lost, but that continues later. zombieTime, the length
// of its pause, is longer than an election, the grace period and the lease of workers together.
const (
	zombieTime = 6 * time.Second
	zombieTask = 4 * time.Second // long enough to run on another worker when the paused one continues
)

// pauseWorker pauses a node while it runs tasks, until farm has assigned these tasks to other
// workers. The reports of the paused worker then come too late, and farm must refuse them.
// Each task returns the number of its attempt, which must be the attempt whose result counts.
// Each task also submits a task that increases a counter, for checkLateCounters.
func pauseWorker(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	cl := x.load.clients[0]
	count := &lateCounter{namespace: "once-" + tasks.NewID()}
	if err := x.load.createNamespace(ctx, cl, count.namespace, map[string]any{"n": 0}); err != nil {
		return "", err
	}
	x.lateCounters = append(x.lateCounters, count)
	var held []*tasks.Submitted
	for range nodeSlots * len(x.cluster.members()) {
		h, err := cl.Submit(ctx, x.load.withEngine(tasks.Task{Source: fmt.Sprintf("import (\n\t\"farm\"\n\t\"time\"\n)\ntime.Sleep(%d)\nfarm.Submit(farm.Task{Namespace: %q, Source: \"n++\", Retries: %d})\nfarm.Attempt()",
			zombieTask, count.namespace, payRetries)}))
		if err != nil {
			return "", err
		}
		held = append(held, h)
		count.tasks = append(count.tasks, h.ID)
	}
	err = x.waitUntil(ctx, "the node runs one of the tasks", func() bool {
		for _, h := range held {
			if i, err := h.Get(ctx); err == nil && i.State == tasks.Running && i.Worker == n.id {
				return true
			}
		}
		return false
	})
	if err == nil {
		err = sleep(ctx, longTask) // so that the attempt has started, but not ended
	}
	if err != nil {
		return "", err
	}
	before := x.lateReports(ctx)
	evidence, err := x.pause(ctx, n, zombieTime, func() error { return nil })
	if err != nil {
		return "", err
	}
	// This error is reported after the checks of the tasks.
	late := x.waitUntil(ctx, "farm refuses a late report", func() bool { return x.lateReports(ctx) > before })
	again := 0
	for _, h := range held {
		i, err := h.Wait(ctx)
		if err != nil {
			return "", fmt.Errorf("task %s: %w", h.ID, err)
		}
		if string(i.Value) != fmt.Sprint(i.Attempt) {
			x.violate(promiseOnce, "attempt %d of task %s is the current one, but the result is from attempt %s", i.Attempt, h.ID, i.Value)
		}
		if i.Attempt > 1 {
			again++
		}
	}
	if late != nil && ctx.Err() == nil {
		x.violate(promiseOnce, "farm refused no report of %s, although the node was stopped for %v while it ran tasks", n.id, zombieTime)
	}
	if again == 0 {
		return "", fmt.Errorf("no task of %s ran again on another worker", n.id)
	}
	return fmt.Sprintf("%s; %d tasks ran again, and farm refused %d late reports", evidence, again, x.lateReports(ctx)-before), late
}

// lateReports returns the sum of the late reports that the running nodes have refused. The nodes
// count separately, so only the difference between two calls is useful. It also updates
// x.mostRefused.
func (x *run) lateReports(ctx context.Context) (sum uint64) {
	for _, n := range x.cluster.running() {
		if i, err := x.cluster.info(ctx, n); err == nil {
			sum += i.Refused + i.Withdrawn
			x.mostRefused = max(x.mostRefused, i.Refused)
		}
	}
	return sum
}
