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
	purses     = 4
	purseTotal = 1000
	payRetries = 20 // retries of the task that adds the amount; it should almost never fail
)

// purseOf returns the name of a series of namespaces for payments, and their initial variables. The
// namespaces of the series "purse-2" are purse-2.1, purse-2.2 and so on.
func purseOf(n int) (series string, values map[string]any) {
	return fmt.Sprintf("purse-%d", n), map[string]any{"m": purseTotal}
}

// pay makes a payment from the namespace of o to another one. The context "prepare" limits the
// creation of the receiver, and ctx the payment itself.
func (l *load) pay(prepare, ctx context.Context, c *tasks.Client, o *Op, r *rand.Rand) {
	fromSeries, _, _ := strings.Cut(o.Namespace, ".")
	series, values := purseOf(r.IntN(purses))
	if series == fromSeries { // take the next purse; the last character of a series is its number
		series, values = purseOf((int(fromSeries[len(fromSeries)-1]-'0') + 1) % purses)
	}
	var err error
	if o.To, err = l.namespace(prepare, c, series, values); err != nil {
		if prepare.Err() == nil {
			l.violate(promiseLive, "cannot create a namespace: %v", err)
		}
		return
	}
	l.runTask(ctx, c, o)
}

// paymentSource returns the source of a payment's cell. Amounts that are divisible by 3 make
// it slow, so that faults can interrupt it.
func paymentSource(o *Op) string {
	slow := time.Duration(0)
	if o.Arg%3 == 0 {
		slow = longTask
	}
	end := "m"
	if o.Kind == opBounce {
		end = `panic("no")`
	}
	return fmt.Sprintf("import (\n\t\"farm\"\n\t\"time\"\n)\nm -= %d\nfarm.Submit(farm.Task{Namespace: %q, Source: \"m += %d\", Retries: %d})\ntime.Sleep(%d)\n%s",
		o.Arg, o.To, o.Arg, payRetries, slow, end)
}

// checkPayments checks that the receiving task of a payment exists exactly if the payment
// succeeded, and that the sum of all money is correct.
func (x *run) checkPayments(ctx context.Context, cl *tasks.Client, ops []*Op, ends map[string]*tasks.Info) error {
	balance := map[string]int{}
	lost, n := 0, 0 // lost is the money whose receiving task has failed
	var mu sync.Mutex
	var wg sync.WaitGroup
	limit := make(chan struct{}, parallelCalls)
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for _, o := range ops {
		if o.Kind != opPay && o.Kind != opBounce {
			continue
		}
		i := ends[o.Task]
		paid := i != nil && i.State == tasks.Succeeded
		n++
		mu.Lock()
		// Create both entries, so that a namespace without a successful payment is checked too.
		balance[o.Namespace] += 0
		balance[o.To] += 0
		if paid {
			balance[o.Namespace] -= o.Arg
		}
		mu.Unlock()
		limit <- struct{}{}
		wg.Go(func() {
			defer func() { <-limit }()
			arrived := x.checkSubmittedTask(limited, cl, o, paid)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case arrived:
				balance[o.To] += o.Arg
			case paid:
				lost += o.Arg
			}
		})
	}
	wg.Wait()
	sum := 0
	for ns, change := range balance {
		m := 0
		if err := cl.Namespace(ns).Get(limited, "m", &m); err != nil {
			return fmt.Errorf("%s.m: %w", ns, err)
		}
		sum += m
		if m != purseTotal+change {
			x.violate(promiseOnce, "%s.m is %d, want %d after the successful payments", ns, m, purseTotal+change)
		}
	}
	if sum != len(balance)*purseTotal-lost {
		x.violate(promiseTransaction, "%d namespaces contain %d together, want %d minus %d that went to failed tasks", len(balance), sum, len(balance)*purseTotal, lost)
	}
	if n == 0 {
		return nil
	}
	x.checked("%d payments between %d namespaces: each took effect completely and once, or not at all", n, len(balance))
	return nil
}

// checkSubmittedTask checks the subtask that the task of o has submitted. The subtask must exist
// exactly if paid is true. checkSubmittedTask reports whether the subtask has succeeded.
func (x *run) checkSubmittedTask(ctx context.Context, cl *tasks.Client, o *Op, paid bool) bool {
	id := o.Task + "/1" // the ID of a task's first subtask
	i, err := cl.Wait(ctx, id)
	var te *tasks.TaskError
	switch {
	case errors.Is(err, tasks.ErrNotFound) && i == nil:
		if paid {
			x.violate(promiseOnce, "task %s (%s) succeeded, but its submitted task %s does not exist", o.Task, o.Kind, id)
		}
		return false
	case i == nil:
		x.violate(promiseLive, "task %s, submitted by task %s, did not end: %v", id, o.Task, err)
		return false
	case !paid:
		x.violate(promiseOnce, "task %s (%s) did not succeed, but its submitted task %s exists", o.Task, o.Kind, id)
	case errors.As(err, &te) && te.Kind != "lost" && te.Kind != "crash":
		x.violate(promiseBlame, "task %s, submitted by a payment, is %s: %v, causes %q", id, i.State, te, i.Causes)
	case i.Parent != o.Task:
		x.violate(promiseOnce, "task %s has the wrong parent %q", id, i.Parent)
	}
	return i.State == tasks.Succeeded
}

// lateCounter is a namespace with a counter, for the fault pauseWorker. Each of the listed tasks
// submits a task that increases the counter.
type lateCounter struct {
	namespace string
	tasks     []string
}

// checkLateCounters checks that each task from pauseWorker increased its counter exactly once,
// although several workers ran it.
func (x *run) checkLateCounters(ctx context.Context, cl *tasks.Client) error {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for _, c := range x.lateCounters {
		want := 0
		for _, id := range c.tasks {
			i, err := cl.Wait(limited, id)
			if i == nil {
				return fmt.Errorf("task %s: %w", id, err)
			}
			if x.checkSubmittedTask(limited, cl, &Op{Task: id, Kind: opLong}, i.State == tasks.Succeeded) {
				want++
			}
		}
		n := 0
		if err := cl.Namespace(c.namespace).Get(limited, "n", &n); err != nil {
			return err
		}
		if n != want {
			x.violate(promiseOnce, "%s.n is %d, want %d", c.namespace, n, want)
		}
	}
	if len(x.lateCounters) > 0 {
		x.checked("tasks of paused workers submitted their tasks exactly once, in %d namespaces", len(x.lateCounters))
	}
	return nil
}
