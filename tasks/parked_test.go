package tasks

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// failedTasksFarm is a fake farm with failed tasks. It lists a few of them in each answer, and
// records the changes.
type failedTasksFarm struct {
	mu    sync.Mutex
	tasks []*api.Task // the newest first
	done  []string
}

func (f *failedTasksFarm) answer(_ *fake.Node, _ *fake.Stream, c *api.Call) *api.Reply {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch op := c.Op.(type) {
	case *api.Call_Status:
		return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{}}}
	case *api.Call_ListTasks:
		const page = 3
		from := 0
		fmt.Sscan(op.ListTasks.From, &from)
		to := min(from+page, len(f.tasks))
		list := &api.TaskList{}
		for _, t := range f.tasks[from:to] {
			if t.State == op.ListTasks.State {
				list.Tasks = append(list.Tasks, t)
			}
		}
		if to < len(f.tasks) {
			list.Next = fmt.Sprint(to)
		}
		return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
	case *api.Call_ChangeTasks:
		return f.change(op.ChangeTasks.Ids)
	}
	return fake.Failure(api.Code_INVALID, "unknown")
}

func (f *failedTasksFarm) change(ids []string) *api.Reply {
	refusals := &api.Refusals{}
	for i, id := range ids {
		f.done = append(f.done, id)
		switch {
		case strings.HasPrefix(id, "bad"):
			refusals.Refusals = append(refusals.Refusals, &api.Refusal{Index: uint32(i), Error: &api.Error{Code: api.Code_CONFLICT, Message: id}})
		case strings.HasPrefix(id, "broken"):
			return fake.Failure(api.Code_UNAVAILABLE, id)
		}
	}
	return &api.Reply{Result: &api.Reply_Refusals{Refusals: refusals}}
}

func newParkedFarm(t *testing.T) (*failedTasksFarm, *Client) {
	f := &failedTasksFarm{}
	for i := range 10 {
		x := &api.Task{Id: fmt.Sprint("t", 9-i), State: "failed"}
		switch {
		case i%4 == 1:
			x.State = "succeeded"
		case i%3 == 0:
			x.After = []string{"x"}
		}
		f.tasks = append(f.tasks, x)
	}
	return f, dialFake(t, Options{Timeout: 300 * time.Millisecond}, fake.Start(t, f.answer))
}

// TestListRequestsAllPages checks that List requests further pages until it has enough tasks.
func TestListRequestsAllPages(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		_, c := newParkedFarm(t)
		for limit, want := range map[int]string{2: "t9 t7", 5: "t9 t7 t6 t5 t3", 0: "t9 t7 t6 t5 t3 t2 t1", 99: "t9 t7 t6 t5 t3 t2 t1"} {
			list, err := c.List(testContext(t), Filter{State: Failed, Limit: limit})
			var got []string
			for _, i := range list {
				got = append(got, i.ID)
			}
			if err != nil || strings.Join(got, " ") != want {
				t.Errorf("%d: %q, %v; want %q", limit, got, err, want)
			}
		}
	})
}

// TestRetryAll checks that RetryAll retries each parked task once, and dependent tasks last, in the
// order in which they ended.
func TestRetryAll(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f, c := newParkedFarm(t)
		var got []string
		for id, err := range c.RetryAll(testContext(t), Filter{}) {
			if err != nil {
				t.Error(id, err)
			}
			got = append(got, id)
		}
		if want := []string{"t1", "t2", "t5", "t7", "t3", "t6", "t9"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		f.done = nil
		for range c.DropAll(testContext(t), Filter{}) {
			break
		}
		if n := len(f.done); n == 0 || n > 4 {
			t.Errorf("%d were dropped after the consumer stopped", n)
		}
		for second, want := range map[string][]string{"bad": {"a false false", "bad true false"}, "broken": {" false true"}} {
			f.tasks = []*api.Task{{Id: "a", State: "failed"}, {Id: second, State: "failed", After: []string{"a"}}}
			got = nil
			for id, err := range c.RetryAll(testContext(t), Filter{}) {
				got = append(got, fmt.Sprint(id, " ", errors.Is(err, ErrConflict), errors.Is(err, ErrUnavailable)))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%q, want %q", got, want)
			}
		}
		for id, err := range c.RetryAll(testContext(t), Filter{State: Succeeded}) {
			if id != "" || !errors.Is(err, ErrInvalid) {
				t.Error(id, err)
			}
		}
	})
}

// TestTimesOfTask checks that the times of a Task reach the farm, with their defaults.
func TestTimesOfTask(t *testing.T) {
	at := time.Unix(1_900_000_000, 5)
	msg := func(x Task) *api.Submit {
		t.Helper()
		s, err := x.request(false)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := msg(Task{Retries: 2})
	if s.Backoff != int64(DefaultBackoff) || s.BackoffMax != int64(DefaultBackoffMax) {
		t.Errorf("default: %v", s)
	}
	if s := msg(Task{}); s.Backoff != 0 || s.BackoffMax != 0 {
		t.Errorf("without retries: %v", s)
	}
	if s := msg(Task{Retries: 1, Backoff: -1, BackoffMax: time.Second}); s.Backoff != 0 || s.BackoffMax != 0 {
		t.Errorf("at once: %v", s)
	}
	if s := msg(Task{Retries: 1, Backoff: time.Hour}); s.Backoff != int64(time.Hour) || s.BackoffMax != int64(16*time.Hour) {
		t.Errorf("a first wait over the default of the longest: %v", s)
	}
	s = msg(Task{At: at, Deadline: at.Add(1), Keep: time.Hour, After: []string{"a"}, AfterWhen: AllFinished})
	if s.At != at.UnixNano() || s.Deadline != s.At+1 || s.Keep != int64(time.Hour) || len(s.After) != 1 || s.AfterWhen != "finished" {
		t.Errorf("%v", s)
	}
	for _, bad := range []Task{{Within: -1}, {Keep: -1}, {BackoffMax: -1}, {Within: 1, Deadline: at}, {Delay: 1, At: at}} {
		if _, err := bad.request(false); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	i := newInfo(&api.Task{NotBefore: 5, Deadline: 7, Keep: 9, After: []string{"a", "b"}, AfterWhen: "any", Awaits: []string{"b"}})
	if i.NotBefore.UnixNano() != 5 || i.Deadline.UnixNano() != 7 || i.Keep != 9 || i.AfterWhen != AnySucceeded || !slices.Equal(i.Awaits, []string{"b"}) {
		t.Errorf("%+v", i)
	}
}
