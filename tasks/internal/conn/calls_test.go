package conn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

func TestBatchesCallsThatWait(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		hold := make(chan struct{})
		var once sync.Once
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetSubmit() != nil {
				once.Do(func() { <-hold }) // the node stops reading, so that calls gather at the client
			}
			return fake.Default(n, st, c)
		})
		c := open(t, n)
		const calls = 5000
		var left sync.WaitGroup
		left.Add(calls)
		var bad atomic.Int32
		for i := range calls {
			call := submission(fmt.Sprint(i), true)
			call.GetSubmit().Work = &api.Work{Source: strings.Repeat("x", 100)}
			_, err := c.Start(testContext(t), call, true, func(r *api.Reply, err error) {
				if err != nil || r.GetTask().GetId() != fmt.Sprint(i) {
					bad.Add(1)
				}
				left.Done()
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		close(hold)
		left.Wait()
		if bad.Load() > 0 {
			t.Errorf("%d calls got a wrong answer", bad.Load())
		}
		sum := 0
		for _, b := range n.Batches() {
			sum += b
			if b > maxBatchCalls {
				t.Errorf("a message of %d calls", b)
			}
		}
		// Until the window of the stream is full, each call can travel alone.
		if sum != calls || slices.Max(n.Batches()) < maxBatchCalls || len(n.Batches()) > calls/2 {
			t.Errorf("%d calls in %d messages", sum, len(n.Batches()))
		}
	})
}

func TestRepliesOutOfOrder(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const calls = 50
		var mu sync.Mutex
		var waiting []*api.Call
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetSubmit() == nil {
				return fake.Default(n, st, c)
			}
			mu.Lock()
			defer mu.Unlock()
			waiting = append(waiting, c)
			if len(waiting) == calls {
				for _, c := range slices.Backward(waiting) {
					r := fake.Done(c.GetSubmit().Id)
					r.Seq = c.Seq
					st.Send(r)
				}
			}
			return nil
		})
		c := open(t, n)
		var wg sync.WaitGroup
		for i := range calls {
			wg.Go(func() {
				if r, err := c.Do(testContext(t), submission(fmt.Sprint("t", i), true), true); err != nil || r.GetTask().GetId() != fmt.Sprint("t", i) {
					t.Errorf("task %d: %v, %v", i, r, err)
				}
			})
		}
		wg.Wait()
	})
}

func TestRepeatsCallsAfterBrokenStream(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		first := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetSubmit() != nil {
				return nil // never answer
			}
			return fake.Default(n, st, c)
		})
		second := fake.Start(t, fake.Default)
		c := open(t, first, second)
		const calls = 20
		var wg sync.WaitGroup
		for i := range calls {
			wg.Go(func() {
				if _, err := c.Do(testContext(t), submission(fmt.Sprint(i), true), true); err != nil {
					t.Error(err)
				}
			})
		}
		fake.Eventually(t, "the first node has the calls", func() bool { return len(first.Calls()) == calls })
		first.Stop()
		wg.Wait()
		ids := func(n *fake.Node) (out []string) {
			for _, x := range n.Calls() {
				out = append(out, x.GetSubmit().Id)
			}
			return out
		}
		a, b := ids(first), ids(second)
		if !slices.Equal(a, b) {
			t.Errorf("repeated as %v, were %v", b, a)
		}
	})
}

func TestContextAbandonsACall(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() != nil {
				return fake.Default(n, st, c)
			}
			return nil
		})
		c := open(t, n)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Do(ctx, submission("a", true), true); !errors.Is(err, ErrTimeout) || !strings.Contains(err.Error(), "the end of task a") {
			t.Errorf("one call: %v", err)
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.DoAll(ctx, []*api.Call{submission("b", false), submission("c", false)}, nil); !errors.Is(err, ErrTimeout) {
			t.Errorf("several calls: %v", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.idle() { // the client's own question for the members can be pending
			t.Errorf("%d calls pending", len(c.pending))
		}
	})
}

func TestDoAllNamesTheFirstFailedCall(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := open(t, fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetSubmit().GetId() == "bad" {
				return &api.Reply{Error: &api.Error{Code: api.Code_CONFLICT, Reason: api.Reason_MISSING_CHUNKS, Message: "any words"}}
			}
			return fake.Default(n, st, c)
		}))
		var answered []int
		calls := []*api.Call{submission("a", false), submission("bad", false), submission("b", false), submission("bad", false)}
		err := c.DoAll(testContext(t), calls, func(i int, _ *api.Reply) { answered = append(answered, i) })
		if failed, ok := errors.AsType[*CallError](err); !ok || failed.Index != 1 || !slices.Equal(answered, []int{0, 2}) {
			t.Errorf("%v, with answers to %v", err, answered)
		}
		if !errors.Is(err, ErrConflict) || !RefusedFor(err, api.Reason_MISSING_CHUNKS) || RefusedFor(err, api.Reason_UPLOADS_FULL) {
			t.Errorf("%v has lost its code or reason", err)
		}
	})
}
