package tasks_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

func TestLimitsCountTheUsersBytes(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		farm, err := taskstest.Start()
		if err != nil {
			t.Fatal(err)
		}
		defer farm.Close()
		page := func(n int) string { return strings.Repeat("<td class=\"a\">b &amp; c</td>\n", n)[:n] }
		mux := tasks.NewMux()
		tasks.Declare[string, string]("mail", tasks.Task{}).Handle(mux, func(_ context.Context, in string) (string, error) { return in[:400<<10], nil })
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error)
		go func() { served <- farm.Client().Serve(ctx, mux, tasks.WorkerOptions{}) }()
		defer func() { cancel(); <-served }()
		const largest = tasks.MaxInput - len(`""`)
		if out, err := tasks.Declare[string, string]("mail", tasks.Task{}).Call(t.Context(), farm.Client(), page(largest)); err != nil || out != page(400<<10) {
			t.Errorf("the largest input: %v", err)
		}
		if _, err := tasks.Declare[string, any]("mail", tasks.Task{}).Submit(t.Context(), farm.Client(), page(largest+1)); !errors.Is(err, tasks.ErrLimit) {
			t.Errorf("one more byte: %v", err)
		}
	})
}

// A job that a program builds itself is continued with ResumeJob.
func TestResumeJob(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		farm, err := taskstest.Start()
		if err != nil {
			t.Fatal(err)
		}
		defer farm.Close()
		c, ctx := farm.Client(), t.Context()
		_, opened := c.OpenJob(ctx, tasks.JobSpec{ID: "j"})
		_, submitted := tasks.Declare[int, any]("later", tasks.Task{Job: "j"}).Submit(ctx, c, 1)
		if err := errors.Join(opened, submitted); err != nil {
			t.Fatal(err)
		}
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if _, err := c.JobHandle("j").Wait(short); !errors.Is(err, tasks.ErrTimeout) || !errors.Is(err, tasks.ErrIncomplete) {
			t.Fatalf("WaitJob: %v", err)
		}
		if j, err := c.JobHandle("j").Cancel(ctx); err != nil || j.Incomplete == "" {
			t.Fatalf("CancelJob: %+v, %v", j, err)
		}
		for _, err = range c.JobHandle("j").Failures(ctx) {
		}
		if !errors.Is(err, tasks.ErrIncomplete) {
			t.Errorf("the end of Failures: %v", err)
		}
		if j, err := c.ResumeJob(ctx, "j"); err != nil || j.State != "open" || j.Failed != 0 {
			t.Fatalf("ResumeJob: %+v, %v", j, err)
		}
		_, submitted = tasks.Declare[int, any]("later", tasks.Task{Job: "j"}).Submit(ctx, c, 2)
		if j, err := c.SealJob(ctx, "j", 2); errors.Join(submitted, err) != nil || j.State != "running" || j.Incomplete != "" {
			t.Errorf("SealJob: %+v, %v, %v", j, submitted, err)
		}
	})
}

func TestHandlersAndFarmsInMemoryRefuseCommands(t *testing.T) {
	farm := taskstest.New(t)
	c, command := farm.Client(), tasks.Task{Command: []string{"true"}, Files: map[string][]byte{"a": nil}}
	mux := tasks.NewMux()
	tasks.Declare[int, string]("start", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (string, error) { return tasks.FromContext(ctx).Submit(command) })
	farm.Serve(mux, tasks.WorkerOptions{})
	if _, err := tasks.Declare[int, string]("start", tasks.Task{}).Call(t.Context(), c, 0); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "cannot submit a command") {
		t.Errorf("a handler: %v", err)
	}
	_, submitted := c.Submit(t.Context(), command)
	_, scheduled := c.Schedule(t.Context(), tasks.Schedule{Name: "s", Spec: "@daily", Task: command})
	_, mapped := c.Map(tasks.Map{Command: command.Command, InputFiles: tasks.InputIsPath}, tasks.Values([]string{"doc.go"})).Submit(t.Context())
	for _, err := range []error{submitted, scheduled, mapped} {
		if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "runs no commands") {
			t.Errorf("a farm in memory: %v", err)
		}
	}
}
