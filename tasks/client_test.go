package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
	"farm/tasks/internal/job/send"
)

func TestNewIDGrowsAndIsUnique(t *testing.T) {
	const each, goroutines = 5000, 4
	lists := make([][]string, goroutines)
	var wg sync.WaitGroup
	for g := range lists {
		wg.Go(func() {
			for range each {
				lists[g] = append(lists[g], NewID())
			}
		})
	}
	wg.Wait()
	all := map[string]bool{}
	for _, l := range lists {
		if !slices.IsSorted(l) {
			t.Error("ids made one after the other do not grow")
		}
		for _, id := range l {
			if len(id) != 26 || strings.Trim(id, idAlphabet) != "" {
				t.Fatalf("bad id %q", id)
			}
			all[id] = true
		}
	}
	if len(all) != each*goroutines {
		t.Errorf("%d different ids of %d", len(all), each*goroutines)
	}
}

func TestEncodeIDKeepsOrder(t *testing.T) {
	if got, want := encodeID(0, 1), "00000000000000000000000001"; got != want {
		t.Errorf("1 is %s", got)
	}
	if got, want := encodeID(^uint64(0), ^uint64(0)), "7zzzzzzzzzzzzzzzzzzzzzzzzz"; got != want {
		t.Errorf("the largest is %s", got)
	}
	if encodeID(1, 0) <= encodeID(0, ^uint64(0)) {
		t.Error("the high half does not go first")
	}
}

func TestDialWithoutNodes(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		_, err := Options{Timeout: 150 * time.Millisecond}.Dial(testContext(t), faketime.Network().FreeAddr())
		if !errors.Is(err, ErrUnavailable) {
			t.Errorf("Dial: %v", err)
		}
		n := fake.Start(t, fake.Default)
		c := dialFake(t, Options{Timeout: 150 * time.Millisecond}, n)
		n.Stop()
		for name, call := range map[string]func() error{
			"short": func() error { _, err := c.Get(testContext(t), "x"); return err },
			"long":  func() error { _, err := c.Run(testContext(t), Task{}); return err },
		} {
			if err := call(); !errors.Is(err, ErrUnavailable) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestContextEndsACall(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() != nil {
				return fake.Default(n, st, c)
			}
			return nil
		})
		c := dialFake(t, Options{}, n)
		ctx, cancel := context.WithCancel(testContext(t))
		ended := make(chan error)
		go func() { _, err := c.Run(ctx, Task{}); ended <- err }()
		fake.Eventually(t, "the call is at the node", func() bool { return len(n.Calls()) == 1 })
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) || errors.Is(err, ErrTimeout) {
			t.Errorf("cancelled: %v", err)
		}
		late, expire := expiringContext(t, 20*time.Millisecond)
		go func() { _, err := c.Wait(late, "x"); ended <- err }()
		fake.Eventually(t, "the wait is at the node", func() bool { return len(n.Calls()) == 2 })
		expire()
		if err := <-ended; !errors.Is(err, ErrTimeout) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("deadline: %v", err)
		}
		// The node need not keep the request open for longer than the caller waits.
		if held := n.Calls()[1].GetWait().GetTimeout(); held <= 0 || held > int64(20*time.Millisecond) {
			t.Errorf("held for %v", time.Duration(held))
		}
	})
}

func TestCloseEndsCalls(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() != nil {
				return fake.Default(n, st, c)
			}
			return nil
		})
		c := dialFake(t, Options{}, n)
		ended := make(chan error)
		go func() { _, err := c.Run(testContext(t), Task{}); ended <- err }()
		fake.Eventually(t, "the call is at the node", func() bool { return len(n.Calls()) == 1 })
		c.Close()
		if err := <-ended; !errors.Is(err, ErrClosed) {
			t.Errorf("pending: %v", err)
		}
		if _, err := c.Get(testContext(t), "x"); !errors.Is(err, ErrClosed) {
			t.Errorf("later: %v", err)
		}
	})
}

func TestErrorsOfReplies(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		codes := map[string]api.Code{"a": api.Code_INVALID, "b": api.Code_NOT_FOUND, "c": api.Code_CONFLICT, "d": api.Code_LIMIT}
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if g := c.GetGetTask(); g != nil {
				return fake.Failure(codes[g.Id], "because")
			}
			return fake.Default(n, st, c)
		})
		c := dialFake(t, Options{}, n)
		for id, want := range map[string]error{"a": ErrInvalid, "b": ErrNotFound, "c": ErrConflict, "d": ErrLimit} {
			if _, err := c.Get(testContext(t), id); !errors.Is(err, want) || !strings.Contains(err.Error(), "because") {
				t.Errorf("%s: %v", id, err)
			}
		}
	})
}

func TestRefusesLargeRequest(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, fake.Default)
		c := dialFake(t, Options{}, n)
		if _, err := c.Run(testContext(t), Task{Source: strings.Repeat("x", MaxCall)}); !errors.Is(err, ErrLimit) {
			t.Errorf("%v", err)
		}
		if len(n.Calls()) != 0 {
			t.Error("it was sent")
		}
		if _, err := c.Run(testContext(t), Task{Source: strings.Repeat("x", MaxCall-1000)}); err != nil {
			t.Errorf("just under the limit: %v", err)
		}
	})
}

func TestTaskErrors(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if s := c.GetSubmit(); s != nil {
				x := &api.Task{Id: s.Id, State: "failed", Stdout: []byte("hi"), Error: &api.TaskError{Kind: "panic", Message: "boom", Stack: []string{"1:2"}}}
				if s.Id == "c" {
					x = &api.Task{Id: s.Id, State: "cancelled"}
				}
				return &api.Reply{Result: &api.Reply_Task{Task: x}}
			}
			return fake.Default(n, st, c)
		})
		c := dialFake(t, Options{}, n)
		info, err := c.Run(testContext(t), Task{ID: "p"})
		var te *TaskError
		if !errors.As(err, &te) || te.Kind != "panic" || te.Message != "boom" || te.Task != "p" || errors.Is(err, ErrCancelled) {
			t.Errorf("panic: %v", err)
		}
		if info == nil || info.Stdout != "hi" {
			t.Errorf("info: %+v", info)
		}
		if _, err := c.Run(testContext(t), Task{ID: "c"}); !errors.Is(err, ErrCancelled) {
			t.Errorf("cancelled: %v", err)
		}
	})
}

func TestNamespaceCalls(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		values := map[string]string{}
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			switch op := c.Op.(type) {
			case *api.Call_Set:
				values[op.Set.Key] = string(op.Set.Json)
				return &api.Reply{Result: &api.Reply_Task{Task: &api.Task{Id: op.Set.Id, State: "queued"}}} // the client must wait for the end of this task
			case *api.Call_Get:
				v, ok := values[op.Get.Key]
				if !ok {
					return fake.Failure(api.Code_NOT_FOUND, "no variable")
				}
				r := &api.Reply{Result: &api.Reply_Variable{Variable: &api.Variable{Unit: []byte(v), Type: "T", Version: 7}}}
				if c.Stale {
					r.Age = int64(time.Second)
				}
				return r
			case *api.Call_ListNamespaces:
				var list []*api.Namespace
				for _, name := range []string{"a", "b", "c", "d", "e"} {
					if name >= op.ListNamespaces.From && len(list) < 2 {
						list = append(list, &api.Namespace{Name: name})
					}
				}
				return &api.Reply{Result: &api.Reply_Namespaces{Namespaces: &api.NamespaceList{Namespaces: list, More: list[len(list)-1].Name != "e"}}}
			}
			return fake.Default(n, st, c)
		})
		c := dialFake(t, Options{}, n)
		ctx := testContext(t)
		ns := c.Namespace("x")
		type point struct{ X, Y int }
		if err := ns.Set(ctx, "p", point{1, 2}); err != nil {
			t.Fatal(err)
		}
		var p point
		if err := ns.Get(ctx, "p", &p); err != nil || p != (point{1, 2}) {
			t.Errorf("%v, %v", p, err)
		}
		if v, err := ns.Stale().Variable(ctx, "p"); err != nil || v.Age != time.Second || v.Version != 7 {
			t.Errorf("stale: %+v, %v", v, err)
		}
		if err := ns.Get(ctx, "q", &p); !errors.Is(err, ErrNotFound) {
			t.Errorf("missing: %v", err)
		}
		if err := ns.Set(ctx, "f", func() {}); !errors.Is(err, ErrInvalid) {
			t.Errorf("a func: %v", err)
		}
		if _, err := c.Namespace("").Exec(ctx, "1"); !errors.Is(err, ErrInvalid) {
			t.Errorf("no name: %v", err)
		}
		list, err := c.Namespaces(ctx, "")
		if err != nil || len(list) != 5 || list[4].Name != "e" {
			t.Errorf("list: %v, %v", list, err)
		}
	})
}

func TestWatchContinuesAtAnotherNode(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		out := func(at uint64, s string) *api.Event {
			return &api.Event{Event: &api.Event_Output{Output: &api.Output{Attempt: 1, At: at, Data: []byte(s)}}}
		}
		state := func(s string) *api.Event { return &api.Event{Event: &api.Event_State{State: s}} }
		first := fake.Start(t, fake.Default)
		first.OnWatch = func(q *api.WatchRequest, g api.Farm_WatchServer) error {
			g.Send(state("running"))
			g.Send(out(1, "one\n"))
			g.Send(out(5, "two\n"))
			return status.Error(codes.Unavailable, "the node is stopping")
		}
		again := make(chan struct{})
		var once sync.Once
		first2 := first.OnWatch
		first.OnWatch = func(q *api.WatchRequest, g api.Farm_WatchServer) error {
			err := errors.New("called twice")
			once.Do(func() { err = first2(q, g); close(again) })
			select {
			case <-again:
			default:
			}
			if err.Error() == "called twice" {
				g.Send(state("running"))
				g.Send(out(1, "one\n"))
				g.Send(out(5, "two\nthree\n"))
				g.Send(&api.Event{Event: &api.Event_Task{Task: &api.Task{Id: q.Id, State: "succeeded", Stdout: []byte("one\ntwo\nthree\n")}}})
				return nil
			}
			return err
		}
		c := dialFake(t, Options{}, first)
		var got []string
		for e, err := range c.Watch(testContext(t), "t") {
			switch {
			case err != nil:
				t.Fatal(err)
			case e.Output != nil:
				got = append(got, string(e.Output.Data))
			case e.Task != nil:
				got = append(got, string(e.Task.State))
			default:
				got = append(got, string(e.State))
			}
		}
		if want := []string{"running", "one\n", "two\n", "three\n", "succeeded"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

// The client's timeout limits the time without a stream, not the time for which a task is quiet.
func TestWatchOfAQuietTaskSurvivesABreak(t *testing.T) {
	const timeout = time.Minute
	for name, c := range map[string]struct {
		outage time.Duration
		want   error
	}{"short outage": {timeout / 2, nil}, "long outage": {2 * timeout, ErrUnavailable}} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				breaks := time.Now().Add(10 * timeout)
				n := fake.Start(t, fake.Default)
				n.OnWatch = func(q *api.WatchRequest, g api.Farm_WatchServer) error {
					if time.Since(breaks) >= c.outage {
						return g.Send(&api.Event{Event: &api.Event_Task{Task: &api.Task{Id: q.Id, State: "succeeded"}}})
					}
					if time.Now().Before(breaks) {
						g.Send(&api.Event{Event: &api.Event_State{State: "running"}})
						time.Sleep(time.Until(breaks))
					}
					return status.Error(codes.Unavailable, "there is no leader")
				}
				var last error
				for _, err := range dialFake(t, Options{Timeout: timeout}, n).Watch(t.Context(), "t") {
					last = err
				}
				if !errors.Is(last, c.want) {
					t.Errorf("the watch ended with %v, want %v", last, c.want)
				}
			})
		})
	}
}

func TestWatchUnknownTask(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, fake.Default)
		n.OnWatch = func(*api.WatchRequest, api.Farm_WatchServer) error { return status.Error(codes.NotFound, "no task") }
		c := dialFake(t, Options{}, n)
		for _, err := range c.Watch(testContext(t), "t") {
			if !errors.Is(err, ErrNotFound) {
				t.Errorf("%v", err)
			}
		}
	})
}

// mapNode returns a node that squares the inputs of tasks. It delays
// some answers, so that results arrive in another order.
func mapNode(t *testing.T, failAt int) (*fake.Node, *sync.Map) {
	var calls sync.Map
	n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
		switch op := c.Op.(type) {
		case *api.Call_Status:
			return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Workers: []*api.WorkerInfo{{Id: "w", Slots: 4}}}}}
		case *api.Call_OpenJob:
			calls.Store("open", op.OpenJob)
			return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{Id: op.OpenJob.Id, State: "open"}}}
		case *api.Call_SealJob:
			calls.Store("seal", op.SealJob)
			return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{Id: op.SealJob.Id, State: "succeeded"}}}
		case *api.Call_CancelJob:
			calls.Store("cancel", op.CancelJob)
			return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{Id: op.CancelJob.Id, State: "cancelled"}}}
		case *api.Call_Submit:
			calls.Store("max", max(load[int](&calls, "max"), len(op.Submit.Work.Inputs)))
			calls.Store("tasks", load[int](&calls, "tasks")+1)
			calls.Store(op.Submit.Id, op.Submit)
			if !op.Submit.Wait {
				return &api.Reply{Result: &api.Reply_Task{Task: &api.Task{Id: op.Submit.Id, State: "queued"}}}
			}
			r := &api.Reply{Seq: c.Seq, Result: &api.Reply_Task{Task: squares(op.Submit, failAt)}}
			time.AfterFunc(time.Duration(op.Submit.Work.First%3)*time.Millisecond, func() { st.Send(r) })
			return nil
		case *api.Call_Wait:
			s := load[*api.Submit](&calls, op.Wait.Id)
			if int(s.Work.First)%5 == 0 && load[int](&calls, "late "+s.Id) == 0 {
				calls.Store("late "+s.Id, 1)
				return fake.Failure(api.Code_TIMEOUT, "not yet")
			}
			return &api.Reply{Result: &api.Reply_Task{Task: squares(s, failAt)}}
		case *api.Call_GetTask:
			s := load[*api.Submit](&calls, op.GetTask.Id)
			x := squares(s, failAt)
			x.Inputs, x.First = s.Work.Inputs, s.Work.First
			return &api.Reply{Result: &api.Reply_Task{Task: x}}
		case *api.Call_GetJob:
			return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{Id: op.GetJob.Id, State: "open"}}}
		}
		return fake.Default(n, st, c)
	})
	return n, &calls
}

// squares returns the finished task with the squares of its inputs. It fails for the input failAt.
func squares(s *api.Submit, failAt int) *api.Task {
	x := &api.Task{Id: s.Id, Job: s.Job, State: "succeeded"}
	for i, in := range s.Work.Inputs {
		var v int
		_ = json.Unmarshal(in, &v)
		if int(s.Work.First)+i != failAt {
			x.Results = append(x.Results, []byte(fmt.Sprint(v*v)))
			continue
		}
		x.State, x.Error = "failed", &api.TaskError{Kind: "call", Message: "input 700: no"}
		x.Failed = append(x.Failed, &api.InputError{Index: uint32(i), Error: &api.TaskError{Kind: "call", Message: "no"}})
		x.Results = append(x.Results, nil)
	}
	return x
}

func load[T any](m *sync.Map, key string) T {
	v, _ := m.Load(key)
	x, _ := v.(T)
	return x
}

func numbers(n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = i
	}
	return out
}

func TestMapResultsInOrder(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		for _, chunk := range []int{0, 1, 7, MaxChunk} {
			n, calls := mapNode(t, -1)
			c := dialFake(t, Options{}, n)
			run := c.Map(Map{Source: "s", Call: "f", Chunk: chunk}, Values(numbers(2000)))
			i := 0
			for j, err := range run.Results(testContext(t)) {
				if err != nil {
					t.Fatal(err)
				}
				if string(j) != fmt.Sprint(i*i) {
					t.Fatalf("chunk %d: result %d is %s", chunk, i, j)
				}
				i++
			}
			sub, done := run.Progress()
			if i != 2000 || sub != 2000 || done != 2000 {
				t.Errorf("chunk %d: %d results, %d submitted, %d done", chunk, i, sub, done)
			}
			if s := load[*api.SealJob](calls, "seal"); s == nil || int(s.Total) != load[int](calls, "tasks") {
				t.Errorf("chunk %d: sealed as %v of %d tasks", chunk, s, load[int](calls, "tasks"))
			}
			if got := load[int](calls, "max"); chunk > 0 && got != chunk || got > MaxChunk {
				t.Errorf("chunk %d: tasks of up to %d inputs", chunk, got)
			}
		}
	})
}

// TestMapResetsFold checks that a map resets the fold's variables, unless Continue is set.
func TestMapResetsFold(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		for _, goOn := range []bool{false, true} {
			n, calls := mapNode(t, -1)
			c := dialFake(t, Options{}, n)
			run := c.Map(Map{ID: "j", Source: "var total int", Call: "f", FoldNamespace: "ns", FoldCall: "g", Continue: goOn}, Values(numbers(3)))
			for _, err := range run.Results(testContext(t)) {
				if err != nil {
					t.Fatal(err)
				}
			}
			if s := load[*api.OpenJob](calls, "open").Spec; s.FoldNamespace != "ns" || s.FoldCall != "g" || s.Call != "f" {
				t.Errorf("opened %v", s)
			}
			made := slices.DeleteFunc(slices.Clone(n.Calls()), func(c *api.Call) bool { return c.GetSubmit() == nil && c.GetOpenJob() == nil })
			first := made[0].GetSubmit()
			if began := first != nil && first.Namespace == "ns" && first.Id == "j.begin" && first.Work.Source == "var total int" && first.Job == ""; began == goOn {
				t.Errorf("continue %v: first call %v", goOn, made[0])
			}
		}
	})
}

// TestMapWithFailedInput checks that Results yields an error in the place of the failed input. If
// the caller stops there, the job is cancelled; otherwise all other results follow.
func TestMapWithFailedInput(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		for _, stop := range []bool{true, false} {
			n, calls := mapNode(t, 700)
			c := dialFake(t, Options{}, n)
			count, failed := 0, 0
			for _, err := range c.Map(Map{Call: "f", Chunk: 10}, Values(numbers(2000))).Results(testContext(t)) {
				var te *TaskError
				var ie *InputError
				switch {
				case err == nil:
					count++
				case errors.As(err, &te) && errors.As(err, &ie) && te.Kind == "call" && te.Message == "no" && ie.Position == 700 && string(ie.Input) == "700" && count == 700:
					failed++
				default:
					t.Fatalf("%d results, then %v", count, err)
				}
				if failed > 0 && stop {
					break
				}
			}
			cancelled := load[*api.CancelJob](calls, "cancel") != nil
			if failed != 1 || cancelled != stop || !stop && count != 1999 {
				t.Errorf("stop %v: %d results, %d failures, cancelled %v", stop, count, failed, cancelled)
			}
		}
	})
}

func TestMapCancelsJob(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n, calls := mapNode(t, -1)
		c := dialFake(t, Options{}, n)
		ctx, cancel := context.WithCancel(testContext(t))
		defer cancel()
		count := 0
		var last error
		for _, err := range c.Map(Map{Call: "f"}, Values(numbers(100_000))).Results(ctx) {
			last = err
			if err == nil {
				count++
				if count == 10 {
					cancel()
				}
			}
		}
		if !errors.Is(last, context.Canceled) {
			t.Errorf("context: %v", last)
		}
		if load[*api.CancelJob](calls, "cancel") == nil {
			t.Error("context: the job was not cancelled")
		}
		calls.Delete("cancel")
		for range c.Map(Map{Call: "f"}, Values(numbers(100_000))).Results(testContext(t)) {
			break
		}
		if load[*api.CancelJob](calls, "cancel") == nil {
			t.Error("break: the job was not cancelled")
		}
	})
}

func TestMapReadsFewInputsAhead(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n, _ := mapNode(t, -1)
		c := dialFake(t, Options{}, n)
		const size = 32 << 10 // bytes of an input
		input := json.RawMessage("1" + strings.Repeat(" ", size-1))
		taken := 0
		inputs := func(yield func(json.RawMessage, error) bool) {
			for ; taken < 1_000_000; taken++ {
				if !yield(input, nil) {
					return
				}
			}
		}
		next := 0
		for range c.Map(Map{Call: "f", Chunk: 1}, inputs).Results(testContext(t)) {
			next++
			if next == 200 {
				break
			}
		}
		if limit := next + send.MaxUnreadBytes/size + 2*MaxChunk; taken > limit {
			t.Errorf("%d inputs taken for %d results", taken, next)
		}
	})
}

func TestMapRefusesInputThatIsNotJSON(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n, _ := mapNode(t, -1)
		c := dialFake(t, Options{}, n)
		for _, want := range []error{ErrInvalid, io.ErrUnexpectedEOF} {
			inputs := func(yield func(json.RawMessage, error) bool) {
				if !yield(json.RawMessage("1"), nil) {
					return
				}
				if errors.Is(want, ErrInvalid) {
					yield(json.RawMessage("{"), nil)
					return
				}
				yield(nil, want)
			}
			var last error
			for _, err := range c.Map(Map{Call: "f"}, inputs).Results(testContext(t)) {
				last = err
			}
			if !errors.Is(last, want) {
				t.Errorf("%v, want %v", last, want)
			}
		}
	})
}

// TestMapWithSlowInputs checks that a slow source of inputs does not delay results, even after the
// batches have grown.
func TestMapWithSlowInputs(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n, calls := mapNode(t, -1)
		c := dialFake(t, Options{}, n)
		const fast, slow = 5000, 3
		got := make(chan struct{}, fast+slow)
		taken := 0
		inputs := func(yield func(json.RawMessage, error) bool) {
			for i := range fast + slow {
				for i >= fast && taken < i { // this input arrives after the results of all inputs before it
					<-got
					taken++
				}
				if !yield(json.RawMessage("2"), nil) {
					return
				}
			}
		}
		count := 0
		for _, err := range c.Map(Map{Call: "f"}, inputs).Results(testContext(t)) {
			if err != nil {
				t.Fatal(err)
			}
			count++
			got <- struct{}{}
		}
		if count != fast+slow || load[int](calls, "max") == 1 {
			t.Errorf("%d results, chunks of at most %d", count, load[int](calls, "max"))
		}
	})
}

func BenchmarkRun(b *testing.B) {
	for _, flight := range []int{1, 16, 256, 4096} {
		b.Run(fmt.Sprint(flight), func(b *testing.B) {
			n := fake.New(fake.Default)
			n.Forgets = true
			if err := n.Listen(fake.AnyPort); err != nil {
				b.Fatal(err)
			}
			defer n.Stop()
			c, err := Dial(context.Background(), n.Addr)
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()
			inFlight := make(chan struct{}, flight)
			b.ReportAllocs()
			for b.Loop() {
				inFlight <- struct{}{}
				c.RunAsync(context.Background(), Task{Source: "1"}, func(*Info, error) { <-inFlight })
			}
			for range flight {
				inFlight <- struct{}{}
			}
		})
	}
}

// TestDialAddresses checks that Dial refuses invalid addresses at once, unless one address is
// valid.
func TestDialAddresses(t *testing.T) {
	for _, addr := range []string{"", " ", "127.0.0.1", "http://127.0.0.1:7401", "127.0.0.1:", "127.0.0.1:0", "127.0.0.1:99999", "127.0.0.1:farmm", "a b:7401", "::1:7401", "host/x:7401"} {
		if _, err := Dial(t.Context(), addr); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), strings.TrimSpace(addr)) {
			t.Errorf("%q: %v", addr, err)
		}
	}
	for _, addr := range []string{"127.0.0.1:7401", "[::1]:7401", "node.example.org:7401", ":7401", "localhost:http"} {
		if err := checkAddress(addr); err != nil {
			t.Error(err)
		}
	}
	if got, err := validAddresses([]string{" a:1", "", "b"}); err != nil || len(got) != 1 || got[0] != "a:1" {
		t.Errorf("%q, %v", got, err)
	}
}
