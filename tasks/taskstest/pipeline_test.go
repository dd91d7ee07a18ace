package taskstest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm/tasks"
	"farm/tasks/taskstest"
)

// submitted hands a map over, and returns its ID.
func submitted(t *testing.T, run *tasks.MapRun) []string {
	t.Helper()
	if _, err := run.Submit(t.Context()); err != nil {
		t.Fatal(err)
	}
	return []string{run.ID}
}

func TestPipelineOfHandlers(t *testing.T) {
	farm, mux := taskstest.New(t), tasks.NewMux()
	tasks.Declare[int, int]("square", tasks.Task{}).Handle(mux, func(_ context.Context, n int) (int, error) { return n * n, nil })
	tasks.Declare[[]int, string]("list", tasks.Task{}).Handle(mux, func(_ context.Context, all []int) (string, error) { return fmt.Sprint(all), nil })
	farm.Serve(mux, tasks.WorkerOptions{})
	c := farm.Client()
	first := submitted(t, c.Map(tasks.Map{Handler: "square"}, tasks.Values([]int{1, 2, 3})))
	second := submitted(t, c.Map(tasks.Map{Handler: "square", From: first}, nil))
	for range 2 { // the second map continues the job
		var got []string
		for result, err := range c.Map(tasks.Map{ID: "last", Handler: "list", FromAll: second}, nil).Results(t.Context()) {
			got = append(got, fmt.Sprint(string(result), err))
		}
		if want := `"[1 16 81]"<nil>`; strings.Join(got, "") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestRefusedStagesLeaveNoJob(t *testing.T) {
	c := taskstest.New(t).Client()
	numbers := func(id string, n ...int) string {
		return submitted(t, c.Map(tasks.Map{ID: id, Handler: "h"}, tasks.Values(n)))[0]
	}
	a, swapped, short := numbers("a", 1, 2), numbers("swapped", 2, 1), numbers("short", 1)
	open, err := c.OpenJob(t.Context(), tasks.JobSpec{})
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		m      tasks.Map
		inputs bool
		is     error
		text   string
	}{
		{tasks.Map{}, false, tasks.ErrInvalid, "neither inputs nor earlier jobs"},
		{tasks.Map{From: []string{a}}, true, tasks.ErrInvalid, "each must be an object"},
		{tasks.Map{FromAll: []string{a}}, true, tasks.ErrInvalid, "no inputs of its own"},
		{tasks.Map{From: []string{a, swapped}}, false, tasks.ErrInvalid, "input 0 is 1 in job a, but 2 in job swapped"},
		{tasks.Map{From: []string{a, short}}, false, tasks.ErrInvalid, "job a has 2 inputs"},
		{tasks.Map{After: []string{"a.1"}}, true, tasks.ErrInvalid, "name its job a"},
		{tasks.Map{After: []string{"stage"}}, true, tasks.ErrInvalid, "itself"},
		{tasks.Map{From: []string{"missing"}}, false, tasks.ErrNotFound, "no earlier job"},
		{tasks.Map{After: []string{open}}, false, tasks.ErrIncomplete, "no job can follow"},
		{tasks.Map{After: make([]string, tasks.MaxEarlierJobs+1)}, false, tasks.ErrLimit, "earlier jobs"},
	} {
		x.m.ID, x.m.Handler = "stage", "h"
		run := c.Map(x.m, nil)
		if x.inputs {
			run = c.Map(x.m, tasks.Values([]int{1}))
		}
		if _, err := run.Submit(t.Context()); !errors.Is(err, x.is) || !strings.Contains(err.Error(), x.text) {
			t.Errorf("%v; want %q", err, x.text)
		}
		if _, err := c.JobHandle("stage").Get(t.Context()); !errors.Is(err, tasks.ErrNotFound) {
			t.Fatalf("after %q: %v", x.text, err)
		}
	}
}
