package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// This file has the reads of deployed objects in the scenario "objects", and the faults that try to
// make such a read return an old value. The objects are counters.

// The calls of the objects that are counters. checkLinearizable checks their answers.
const (
	opCount = "count" // add 1 with a call
	opPeek  = "peek"  // get the sum with a read
)

// largeCounter is an object that is too large for reads to run beside its calls. So its reads and
// calls take turns.
const largeCounter = "object-large"

var counterObjects = []string{"object-small", largeCounter}

// count adds 1 to a counter, and returns the worker that has done it, or "".
func (l *loadGenerator) count(ctx context.Context, client *tasks.Client, op *Op) (worker string) {
	padding := 0
	if op.Namespace == largeCounter {
		padding = kinds.SmallObjectBytes
	}
	op.Task = tasks.NewID()
	t := tasks.Method(objectType+"Count", padding)
	t.ID, t.Namespace = op.Task, op.Namespace
	l.history.recordCall(op)
	info, err := client.Run(ctx, t)
	l.recordAnswer(op, err, info)
	if err != nil {
		return ""
	}
	return info.Worker
}

// peek reads a counter through the client whose token has the role "call".
func (l *loadGenerator) peek(ctx context.Context, op *Op) {
	l.history.recordCall(op)
	t := tasks.Method(objectType+"Peek", op.N)
	t.Namespace = op.Namespace
	info, err := l.objectClient.ReadObject(ctx, t)
	if err != nil {
		l.recordPeek(op, nil, err)
		return
	}
	l.recordPeek(op, info.Value, nil)
}

// peekAt reads a counter at one node, without a repetition.
func (l *loadGenerator) peekAt(ctx context.Context, n *node, namespace string) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	op := l.history.recordCall(&Op{Kind: opPeek, Namespace: namespace})
	q := &api.ReadObject{Namespace: namespace, Method: objectType + "Peek", Input: fmt.Append(nil, op.N)}
	r, err := api.NewFarmClient(n.conn).One(ctx, &api.Call{Op: &api.Call_ReadObject{ReadObject: q}})
	if r.GetError().GetCode() == api.Code_NOT_FOUND {
		err = tasks.ErrNotFound
	} else if r.GetError() != nil {
		err = errors.New(r.Error.Message)
	}
	l.recordPeek(op, r.GetTask().GetValue(), err)
}

// recordPeek records the end of a read. A missing object has counted nothing.
func (l *loadGenerator) recordPeek(op *Op, value []byte, err error) {
	var result struct {
		N    int
		Line string
	}
	if err == nil {
		err = json.Unmarshal(value, &result)
	}
	if err == nil || errors.Is(err, tasks.ErrNotFound) {
		l.history.recordAnswer(op, func(op *Op) { op.Outcome, op.Value, op.Line = outcomeAnswered, result.N, result.Line })
		return
	}
	l.recordAnswer(op, err, nil)
	if _, hasFailed := errors.AsType[*tasks.TaskError](err); hasFailed || op.Outcome == outcomeRefused {
		l.violate(promiseLive, "a read of %s has failed: %v", op.Namespace, err)
	}
}

// checkReads checks that each read has run code that was deployed at its time, and returns their
// number.
func (a *objectAudit) checkReads() (reads int) {
	for _, op := range a.ops {
		if op.Line != "" { // a read returns a line like those in an object's log
			a.checkVersions(objectLog{Namespace: op.Namespace, Log: []string{op.Line}})
			reads++
		}
	}
	return reads
}

// peekOldLeader stops the leader, changes the counters through its successor, and then asks the
// stopped node to read them. When that node continues, it must not answer with its old sums.
func peekOldLeader(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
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
	defer reads.Wait()
	return h.pause(ctx, old, 100*time.Millisecond, func() error {
		for _, name := range counterObjects {
			if _, err := h.countElsewhere(ctx, others, name, old.id); err != nil {
				return err
			}
		}
		for i := range oldLeaderReads {
			reads.Go(func() { h.load.peekAt(ctx, old, counterObjects[i%len(counterObjects)]) })
		}
		return nil
	})
}

// countElsewhere adds 1 to a counter again and again, until a worker other than the avoided one
// runs the call. It returns that worker.
func (h *harness) countElsewhere(ctx context.Context, client *tasks.Client, namespace, avoided string) (worker string, err error) {
	err = h.waitUntil(ctx, "another worker holds "+namespace, func() bool {
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		worker = h.load.count(limited, client, &Op{Kind: opCount, Namespace: namespace})
		return worker != "" && worker != avoided
	})
	return worker, err
}

// moveCounters drains the worker that holds each counter, until the counter has changed on another
// worker. The first worker then takes reads again, and must not answer with its old sum.
func moveCounters(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	admin := h.client()
	var moves []string
	for _, name := range counterObjects {
		from, err := h.countElsewhere(ctx, admin, name, "")
		if err != nil {
			return "", err
		}
		h.load.peek(ctx, &Op{Kind: opPeek, Namespace: name})
		if _, err := admin.DrainWorker(ctx, from, false /* undo */); err != nil {
			return "", err
		}
		to, err := h.countElsewhere(ctx, admin, name, from)
		if err != nil {
			return "", err
		}
		if _, err := admin.DrainWorker(ctx, from, true /* undo */); err != nil {
			return "", err
		}
		h.load.peek(ctx, &Op{Kind: opPeek, Namespace: name})
		moves = append(moves, fmt.Sprintf("%s moved from %s to %s", name, from, to))
	}
	return strings.Join(moves, ", "), nil
}
