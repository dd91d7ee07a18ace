package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"farm/tasks"
)

// A payment is a task that takes an amount from one namespace and submits a task that adds
// the amount to another namespace. Both changes happen in one commit, so farm must neither
// lose nor create money.

const (
	purses       = 4    // series of namespaces between which money moves
	purseTotal   = 1000 // initial money of each namespace, in its variable m
	ampleRetries = 20   // retries of a task that should almost never fail, such as the one that adds the amount
)

// purseOf returns the name of a series of namespaces for payments, and their initial variables. The
// namespaces of the series "purse-2" are purse-2.1, purse-2.2 and so on.
func purseOf(n int) (series string, values map[string]any) {
	return fmt.Sprintf("purse-%d", n), map[string]any{"m": purseTotal}
}

// pay makes a payment from the namespace of op to another one. prepareCtx limits the creation of
// the receiver, and ctx the payment itself.
func (l *loadGenerator) pay(prepareCtx, ctx context.Context, client *tasks.Client, op *Op, r *rand.Rand) {
	fromSeries, _, _ := strings.Cut(op.Namespace, ".")
	series, values := purseOf(r.IntN(purses))
	if series == fromSeries { // take the next purse; the last character of a series is its number
		fromNumber := int(fromSeries[len(fromSeries)-1] - '0')
		series, values = purseOf((fromNumber + 1) % purses)
	}
	var err error
	if op.To, err = l.namespace(prepareCtx, client, series, values); err != nil {
		if prepareCtx.Err() == nil {
			l.violate(promiseLive, "cannot create a namespace: %v", err)
		}
		return
	}
	l.runTask(ctx, client, op)
}

// paymentSource returns the source of a payment's cell. Amounts that are divisible by 3 make
// it slow, so that faults can interrupt it. The cell of an opBounce panics at its end, so that
// payment must have no effect.
func paymentSource(op *Op) string {
	slow := time.Duration(0)
	if op.Arg%3 == 0 {
		slow = longTaskDuration
	}
	end := "m"
	if op.Kind == opBounce {
		end = `panic("no")`
	}
	return fmt.Sprintf("import (\n\t\"farm\"\n\t\"time\"\n)\nm -= %d\nfarm.Submit(farm.Task{Namespace: %q, Source: \"m += %d\", Retries: %d})\ntime.Sleep(%d)\n%s",
		op.Arg, op.To, op.Arg, ampleRetries, slow, end)
}

// checkPayments checks that the receiving task of a payment exists exactly if the payment
// succeeded, and that the sum of all money is correct.
func (h *harness) checkPayments(ctx context.Context, client *tasks.Client, ops []*Op, finalStates map[string]*tasks.Info) error {
	balance := map[string]int{} // the expected change of each namespace
	lost, payments := 0, 0      // lost is the money whose receiving task has failed
	var mu sync.Mutex
	var wg sync.WaitGroup
	semaphore := make(chan struct{}, parallelCalls)
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, op := range ops {
		if op.Kind != opPay && op.Kind != opBounce {
			continue
		}
		paid := hasSucceeded(finalStates[op.Task])
		payments++
		mu.Lock()
		// Create both entries, so that a namespace without a successful payment is checked too.
		balance[op.Namespace] += 0
		balance[op.To] += 0
		if paid {
			balance[op.Namespace] -= op.Arg
		}
		mu.Unlock()
		semaphore <- struct{}{}
		wg.Go(func() {
			defer func() { <-semaphore }()
			arrived := h.checkSubmittedTask(limited, client, op, paid)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case arrived:
				balance[op.To] += op.Arg
			case paid:
				lost += op.Arg
			}
		})
	}
	wg.Wait()
	sum := 0
	for ns, change := range balance {
		money := 0
		if err := client.Namespace(ns).Get(limited, "m", &money); err != nil {
			return fmt.Errorf("%s.m: %w", ns, err)
		}
		sum += money
		if money != purseTotal+change {
			h.violate(promiseOnce, "%s.m is %d, want %d after the successful payments", ns, money, purseTotal+change)
		}
	}
	if sum != len(balance)*purseTotal-lost {
		h.violate(promiseTransaction, "%d namespaces contain %d together, want %d minus %d that went to failed tasks", len(balance), sum, len(balance)*purseTotal, lost)
	}
	if payments == 0 {
		return nil
	}
	h.recordCheck("%d payments between %d namespaces: each took effect completely and once, or not at all", payments, len(balance))
	return nil
}

// checkSubmittedTask checks the subtask that the task of op has submitted. The subtask must exist
// exactly if paid is true. checkSubmittedTask reports whether the subtask has succeeded.
func (h *harness) checkSubmittedTask(ctx context.Context, client *tasks.Client, op *Op, paid bool) bool {
	id := op.Task + "/1" // the ID of a task's first subtask
	info, err := client.Wait(ctx, id)
	var taskErr *tasks.TaskError
	switch {
	case errors.Is(err, tasks.ErrNotFound) && info == nil:
		if paid {
			h.violate(promiseOnce, "task %s (%s) succeeded, but its submitted task %s does not exist", op.Task, op.Kind, id)
		}
		return false
	case info == nil:
		h.violate(promiseLive, "task %s, submitted by task %s, did not end: %v", id, op.Task, err)
		return false
	case !paid:
		h.violate(promiseOnce, "task %s (%s) did not succeed, but its submitted task %s exists", op.Task, op.Kind, id)
	case errors.As(err, &taskErr) && taskErr.Kind != "lost" && taskErr.Kind != "crash":
		h.violate(promiseBlame, "task %s, submitted by a payment, is %s: %v, causes %q", id, info.State, taskErr, info.Causes)
	case info.Parent != op.Task:
		h.violate(promiseOnce, "task %s has the wrong parent %q", id, info.Parent)
	}
	return info.State == tasks.Succeeded
}

// lateCounter is a namespace with a counter, for the fault pauseWorker. Each of the listed tasks
// submits a task that increases the counter.
type lateCounter struct {
	namespace string
	tasks     []string
}

// checkLateCounters checks that each task from pauseWorker increased its counter exactly once,
// although several workers ran it.
func (h *harness) checkLateCounters(ctx context.Context, client *tasks.Client) error {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, c := range h.lateCounters {
		want := 0
		for _, id := range c.tasks {
			info, err := client.Wait(limited, id)
			if info == nil {
				return fmt.Errorf("task %s: %w", id, err)
			}
			if h.checkSubmittedTask(limited, client, &Op{Task: id, Kind: opLong}, info.State == tasks.Succeeded) {
				want++
			}
		}
		n := 0
		if err := client.Namespace(c.namespace).Get(limited, "n", &n); err != nil {
			return err
		}
		if n != want {
			h.violate(promiseOnce, "%s.n is %d, want %d", c.namespace, n, want)
		}
	}
	if len(h.lateCounters) > 0 {
		h.recordCheck("tasks of paused workers submitted their tasks exactly once, in %d namespaces", len(h.lateCounters))
	}
	return nil
}
