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
func (l *load) count(ctx context.Context, cl *tasks.Client, o *Op) (worker string) {
	padding := 0
	if o.Namespace == largeCounter {
		padding = kinds.SmallObjectBytes
	}
	o.Task = tasks.NewID()
	t := tasks.Method(objectType+"Count", padding)
	t.ID, t.Namespace = o.Task, o.Namespace
	l.history.call(o)
	i, err := cl.Run(ctx, t)
	l.answer(o, err, i)
	if err != nil {
		return ""
	}
	return i.Worker
}

// peek reads a counter through the client whose token has the role "call".
func (l *load) peek(ctx context.Context, o *Op) {
	l.history.call(o)
	t := tasks.Method(objectType+"Peek", o.N)
	t.Namespace = o.Namespace
	i, err := l.caller.ReadObject(ctx, t)
	if err != nil {
		l.answerPeek(o, nil, err)
		return
	}
	l.answerPeek(o, i.Value, nil)
}

// peekAt reads a counter at one node, without a repetition.
func (l *load) peekAt(ctx context.Context, n *node, namespace string) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	o := l.history.call(&Op{Kind: opPeek, Namespace: namespace})
	q := &api.ReadObject{Namespace: namespace, Method: objectType + "Peek", Input: fmt.Append(nil, o.N)}
	r, err := api.NewFarmClient(n.conn).One(ctx, &api.Call{Op: &api.Call_ReadObject{ReadObject: q}})
	if r.GetError().GetCode() == api.Code_NOT_FOUND {
		err = tasks.ErrNotFound
	} else if r.GetError() != nil {
		err = errors.New(r.Error.Message)
	}
	l.answerPeek(o, r.GetTask().GetValue(), err)
}

// answerPeek records the end of a read. A missing object has counted nothing.
func (l *load) answerPeek(o *Op, value []byte, err error) {
	var sight struct {
		N    int
		Line string
	}
	if err == nil {
		err = json.Unmarshal(value, &sight)
	}
	if err == nil || errors.Is(err, tasks.ErrNotFound) {
		l.history.answer(o, func(o *Op) { o.Outcome, o.Value, o.Line = answered, sight.N, sight.Line })
		return
	}
	l.answer(o, err, nil)
	if _, hasFailed := errors.AsType[*tasks.TaskError](err); hasFailed || o.Outcome == refused {
		l.violate(promiseLive, "a read of %s has failed: %v", o.Namespace, err)
	}
}

// checkReads checks that each read has run code that was deployed at its time, and returns their
// number.
func (a *objectAudit) checkReads() (reads int) {
	for _, o := range a.ops {
		if o.Line != "" { // a read returns a line like those in an object's log
			a.checkVersions(life{Namespace: o.Namespace, Log: []string{o.Line}})
			reads++
		}
	}
	return reads
}

// peekOldLeader stops the leader, changes the counters through its successor, and then asks the
// stopped node to read them. When that node continues, it must not answer with its old sums.
func peekOldLeader(ctx context.Context, x *run, _ *rand.Rand) (string, error) {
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
	defer reads.Wait()
	return x.pause(ctx, old, 100*time.Millisecond, func() error {
		for _, name := range counterObjects {
			if _, err := x.countElsewhere(ctx, others, name, old.id); err != nil {
				return err
			}
		}
		for i := range oldLeaderReads {
			reads.Go(func() { x.load.peekAt(ctx, old, counterObjects[i%len(counterObjects)]) })
		}
		return nil
	})
}

// countElsewhere adds 1 to a counter again and again, until a worker other than the avoided one
// runs the call. It returns that worker.
func (x *run) countElsewhere(ctx context.Context, cl *tasks.Client, namespace, avoided string) (worker string, err error) {
	err = x.waitUntil(ctx, "another worker holds "+namespace, func() bool {
		limited, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		worker = x.load.count(limited, cl, &Op{Kind: opCount, Namespace: namespace})
		return worker != "" && worker != avoided
	})
	return worker, err
}

// moveCounters drains the worker that holds each counter, until the counter has changed on another
// worker. The first worker then takes reads again, and must not answer with its old sum.
func moveCounters(ctx context.Context, x *run, _ *rand.Rand) (string, error) {
	admin := x.load.clients[0]
	var moves []string
	for _, name := range counterObjects {
		from, err := x.countElsewhere(ctx, admin, name, "")
		if err != nil {
			return "", err
		}
		x.load.peek(ctx, &Op{Kind: opPeek, Namespace: name})
		if _, err := admin.DrainWorker(ctx, from, false); err != nil {
			return "", err
		}
		to, err := x.countElsewhere(ctx, admin, name, from)
		if err != nil {
			return "", err
		}
		if _, err := admin.DrainWorker(ctx, from, true); err != nil { // true ends the drain
			return "", err
		}
		x.load.peek(ctx, &Op{Kind: opPeek, Namespace: name})
		moves = append(moves, fmt.Sprintf("%s moved from %s to %s", name, from, to))
	}
	return strings.Join(moves, ", "), nil
}
