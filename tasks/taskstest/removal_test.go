package taskstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/internal/work/warning"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// runNumbers runs the job j with the inputs from 0 to 5.
func runNumbers(t *testing.T, h func(context.Context, int) (int, error)) (context.Context, *tasks.Client) {
	t.Helper()
	ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: 2}, h)
	serve()
	if _, err := c.Map(tasks.Map{ID: "j", Handler: "h"}, tasks.Values([]int{0, 1, 2, 3, 4, 5})).Submit(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.JobHandle("j").Wait(ctx); err != nil {
		t.Fatal(err)
	}
	return ctx, c
}

// Each reader returns the values of job j, and the error that ends them. A value counts only at its
// own position.
var jobReaders = map[string]func(context.Context, *tasks.Client) (string, error){
	"values": func(ctx context.Context, c *tasks.Client) (values string, end error) {
		for value, err := range c.JobHandle("j").Results(ctx) {
			values, end = values+string(value), err
		}
		return values, end
	},
	"results": func(ctx context.Context, c *tasks.Client) (values string, end error) {
		for x, err := range c.JobResultsWith(ctx, "j", tasks.ResultOptions{Joined: true}) {
			values, end = values+valueInPlace(x), err
		}
		return values, end
	},
	"pages": func(ctx context.Context, c *tasks.Client) (values string, end error) {
		for cursor, more := "", true; more; more = cursor != "" {
			page, err := c.JobResultPage(ctx, "j", cursor, 2)
			if err != nil {
				return values, err
			}
			for _, x := range page.Results {
				values += valueInPlace(x)
			}
			cursor = page.Next
		}
		return values, nil
	},
}

func valueInPlace(x tasks.InputResult) string {
	if string(x.Value) != fmt.Sprint(x.Position) {
		return ""
	}
	return string(x.Value)
}

func TestRemovedFailuresLoseNoResult(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var mended atomic.Bool
		ctx, c := runNumbers(t, func(_ context.Context, n int) (int, error) {
			if n == 2 && !mended.Load() {
				return 0, errors.New("not yet")
			}
			return n, nil
		})
		if _, err := c.Run(ctx, tasks.Task{ID: "single", Handler: "h", Input: []byte("2")}); err == nil {
			t.Fatal("the task has not failed")
		}
		var remarks string
		told := warning.To(ctx, func(text string) { remarks += text + "\n" })
		for _, want := range [][]string{{"j.2", "single"}, nil} {
			var removed []string
			for id, err := range c.DropAll(told, tasks.Filter{}) {
				if err != nil {
					t.Fatal(err)
				}
				removed = append(removed, id)
			}
			slices.Sort(removed)
			if !slices.Equal(removed, want) {
				t.Errorf("removed %q, want %q", removed, want)
			}
		}
		if !strings.Contains(remarks, "no longer prevent duplicates; removed by source: client 1, job 1\na job keeps") {
			t.Errorf("the remarks are %q", remarks)
		}
		mended.Store(true)
		if _, err := c.JobHandle("j").Retry(ctx); err != nil {
			t.Fatal(err)
		}
		if j, err := c.JobHandle("j").Wait(ctx); err != nil || j.State != "succeeded" {
			t.Fatalf("%+v, %v", j, err)
		}
		for name, read := range jobReaders {
			if got, err := read(ctx, c); got != "012345" || err != nil {
				t.Errorf("%s: %q, %v", name, got, err)
			}
		}
	})
}

func TestReadersContinueBehindGaps(t *testing.T) {
	for _, gap := range []struct{ removed, values, text string }{
		{"2", "01345", "the result of input 2 is missing"},
		{"013", "245", "the results of 3 inputs from input 0 on are missing"},
		{"15", "0234", "task of input 5"},
		{"012345", "", "task of input 0"},
	} {
		faketime.Test(t, func(t *testing.T) {
			ctx, c := runNumbers(t, func(_ context.Context, n int) (int, error) { return n, nil })
			for _, digit := range gap.removed {
				if err := c.Purge(ctx, "j."+string(digit)); err != nil {
					t.Fatal(err)
				}
			}
			for name, read := range jobReaders {
				got, err := read(ctx, c)
				if got != gap.values || !errors.Is(err, tasks.ErrNotFound) || !strings.Contains(err.Error(), gap.text) {
					t.Errorf("%s without %s: %q, %v", name, gap.removed, got, err)
				}
			}
		})
	}
}

func TestRemovalOfANamespaceNamesItsFailedMessages(t *testing.T) {
	ctx, farm, mux := t.Context(), taskstest.New(t), tasks.NewMux()
	c := farm.Client()
	var message string
	tasks.Declare[string, string]("send", tasks.Task{}).Handle(mux, func(ctx context.Context, to string) (id string, err error) {
		return tasks.FromContext(ctx).Submit(tasks.Task{Namespace: to, Source: "1", Within: time.Minute})
	})
	farm.Serve(mux, tasks.WorkerOptions{})
	sender, err := c.Run(ctx, tasks.Task{Handler: "send", Input: []byte(`"shop"`)})
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(sender.Value, &message); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Submit(ctx, tasks.Task{ID: "cell", Namespace: "shop", Source: "1", Within: time.Minute}); err != nil {
		t.Fatal(err)
	}
	farm.Advance(time.Hour) // the farm has no worker for cells, so both expire
	named := "failed messages to shop remain, and their retry would create it again: " + message + ". See: farm task list --ns shop --state failed"
	for name, want := range map[string]string{"shop": named, "other": ""} {
		var got string
		if err := c.Namespace(name).Drop(warning.To(ctx, func(text string) { got += text })); err != nil || got != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestRetryReportsExpiredFailures(t *testing.T) {
	ctx, farm, mux := t.Context(), taskstest.New(t), tasks.NewMux()
	c := farm.Client()
	tasks.Declare[int, int]("h", tasks.Task{}).Handle(mux, failOdd)
	farm.Serve(mux, tasks.WorkerOptions{})
	if _, err := c.Map(tasks.Map{ID: "j", Handler: "h", Keep: time.Hour}, tasks.Values([]int{1, 3})).Submit(ctx); err != nil {
		t.Fatal(err)
	}
	job := c.JobHandle("j")
	pass := func(d time.Duration) {
		t.Helper()
		if _, err := job.Wait(ctx); err != nil {
			t.Fatal(err)
		}
		farm.Advance(d)
	}
	pass(40 * time.Minute)
	if _, err := c.Retry(ctx, "j.1"); err != nil { // it now outlasts j.0
		t.Fatal(err)
	}
	pass(40 * time.Minute)
	for _, want := range []string{"only some inputs run again", "nothing runs again"} {
		if _, err := job.Retry(ctx); !errors.Is(err, tasks.ErrNotFound) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		pass(2 * time.Hour)
	}
}
