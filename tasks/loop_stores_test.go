package tasks

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/fake"
)

// storingNode has one loop. After a stop, its round takes the time round, and its store the time
// store.
type storingNode struct {
	round, store time.Duration
	roundTime    time.Duration // of the rounds before
	cutRound     atomic.Uint64 // of the last stop
	opened       atomic.Pointer[api.OpenStep]
	stopped      atomic.Pointer[time.Time]
}

func (f *storingNode) answer(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
	switch op := c.Op.(type) {
	case *api.Call_Status:
		return fake.Default(n, st, c)
	case *api.Call_OpenStep:
		f.opened.Store(op.OpenStep)
	case *api.Call_ChangeStep:
		f.stopped.CompareAndSwap(nil, new(time.Now()))
		f.cutRound.Store(op.ChangeStep.CutRound)
	case *api.Call_GetStep:
	default:
		return &api.Reply{}
	}
	x := &api.Step{Id: "heat", State: "running", Rounds: 99, Done: 10, RunningRound: 17, RoundTime: int64(f.roundTime)}
	x.StoreEvery = f.opened.Load().GetStoreEvery()
	if stopped := f.stopped.Load(); stopped != nil {
		x.Stopping, x.Storing = true, time.Since(*stopped) >= f.round
		if time.Since(*stopped) >= f.round+f.store {
			x.State, x.Done, x.Stopping, x.Storing = "cancelled", 17, false, false
		}
	}
	return &api.Reply{Result: &api.Reply_Step{Step: x}}
}

func TestStoreEveryIsChecked(t *testing.T) {
	for _, row := range []struct {
		options StepOptions
		want    string
	}{
		{StepOptions{StoreEvery: time.Minute}, "needs --rounds"},
		{StepOptions{StoreEvery: -time.Minute, Rounds: 5}, "must be positive"},
		{StepOptions{StoreEvery: maxStoreEvery + 1, Rounds: 5}, "at most 24h"},
	} {
		faketime.Test(t, func(t *testing.T) {
			node := &storingNode{}
			c := dialFake(t, Options{}, fake.Start(t, node.answer))
			_, err := c.View("a").Step(testContext(t), Task{Source: "1"}, row.options)
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), row.want) || node.opened.Load() != nil {
				t.Errorf("got the error %v and the request %v, want only %q", err, node.opened.Load(), row.want)
			}
		})
	}
}

func TestOwnerOfTheFarmWaitsForTheStoreWithoutALimit(t *testing.T) {
	for end, want := range map[error]State{context.Canceled: Cancelled, context.DeadlineExceeded: Running} {
		faketime.Test(t, func(t *testing.T) {
			node := &storingNode{round: 2 * maxStopWait, store: 2 * maxStopWait}
			c := dialFake(t, Options{}, fake.Start(t, node.answer))
			ctx, cancel := context.WithTimeout(taskopts.UntilStored(t.Context()), time.Second)
			defer cancel()
			o := StepOptions{Rounds: 99, StoreEvery: time.Minute, Cancel: true}
			if errors.Is(end, context.Canceled) {
				o.Watch = func(*Loop) { cancel() }
			}
			report, err := c.View("a").Step(ctx, Task{ID: "heat", Source: "1"}, o)
			if report == nil || report.Loop.State != want || err == nil {
				t.Errorf("%v: got %+v and %v, want a loop that is %s", end, report, err, want)
			}
		})
	}
}

func TestErrorOfALoopNamesBothRounds(t *testing.T) {
	x := &api.Step{Id: "heat", State: "failed", Done: 10, FailedRound: 17, StoreEvery: int64(time.Minute)}
	x.Failed = []*api.Task{{Id: "heat-0", Namespace: "a", State: "failed", Error: &api.TaskError{Kind: "panic"}}}
	if err := newLoop(x).Err(); !strings.Contains(err.Error(), "failed in round 17; the namespaces show round 10") {
		t.Errorf("got %v", err)
	}
}
