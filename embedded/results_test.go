package embedded_test

import (
	"fmt"
	"strings"
	"testing"

	"farm/embedded"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// A cell reads the results of the tasks that it runs after, and the reasons of those that have
// none.
func TestResultsOfOthers(t *testing.T) {
	tier.Gate(t)
	ctx := t.Context()
	c := open(t, t.TempDir(), embedded.Options{Replicas: 1, Slots: 2}).Client()
	list := []tasks.Task{
		{ID: "sum", Source: "struct{ N int }{3 + 4}"},
		{ID: "bad", Source: `panic("boom")`},
		{ID: "nothing", Source: "x := 1; _ = x"},
	}
	if _, err := c.SubmitMany(ctx, list); err != nil {
		t.Fatal(err)
	}
	info, err := c.Run(ctx, tasks.Task{After: []string{"sum", "bad", "nothing"}, AfterWhen: tasks.AllFinished, Source: `
import ("farm"; "fmt")
var x struct{ N int }
err := farm.Result("sum", &x)
fmt.Sprintln(x.N, err, farm.Result("bad", &x), farm.Result("nothing", &x), farm.Result("other", &x))`})
	if err != nil {
		t.Fatal(err)
	}
	want := "7 <nil> task bad has no result: it failed: boom task nothing has no result: it has no value this task does not run after task other\n"
	var got string
	if err := info.Decode(&got); err != nil || got != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

// A job with more tasks than one log entry cancels is cancelled as a whole.
func TestCancelLargeJob(t *testing.T) {
	tier.Gate(t)
	ctx := t.Context()
	c := open(t, t.TempDir(), embedded.Options{Replicas: 1, Slots: 1}).Client()
	if err := c.PauseQueue(ctx, "paused"); err != nil {
		t.Fatal(err)
	}
	const n = 15_000
	values := make([]int, n)
	for i := range values {
		values[i] = i
	}
	run := c.Map(tasks.Map{Source: "func f(n int) int { return n }", Call: "f", Queue: "paused", Chunk: 1}, tasks.Values(values))
	if _, err := run.Submit(ctx); err != nil {
		t.Fatal(err)
	}
	job, err := c.JobHandle(run.ID).Cancel(ctx)
	if err != nil || job.State != "cancelled" || job.Failed != n {
		t.Errorf("%+v, %v", job, err)
	}
	q, err := c.Queue(ctx, "paused")
	if err != nil || q.Waiting != 0 {
		t.Errorf("%+v, %v", q, err)
	}
	last, err := c.Get(ctx, fmt.Sprint(run.ID, ".", n-1))
	if err != nil || last.State != tasks.Cancelled || !strings.Contains(last.Err().Error(), "cancelled") {
		t.Errorf("%+v, %v", last, err)
	}
}

// A task of the job that has no result does not take the value of the fold away.
func TestFoldAfterTaskWithoutResult(t *testing.T) {
	tier.Gate(t)
	c := open(t, t.TempDir(), embedded.Options{Replicas: 1, Slots: 1}).Client()
	run := c.Map(tasks.Map{Call: "F", FoldNamespace: "all", FoldCall: "Add", Source: `import "farm"` + collect + `
func F(n int) int {
	farm.Submit(farm.Task{Source: "1", InJob: true})
	return n
}`}, tasks.Values([]int{1, 2}))
	if got := fmt.Sprint(describe(t, run.Results(t.Context())), folded(t, run)); got != "[1 2] [1 2]" {
		t.Errorf("results and fold: %s", got)
	}
}
