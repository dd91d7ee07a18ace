package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/embedded"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// maxNamespaceTasks is scheduler.MaxNamespaceQueue.
const maxNamespaceTasks = 100_000

// Submissions to a full namespace wait if they want to, and get the free places in the order
// in which they came. Then many tasks are cancelled at once.
func TestWaitForRoom(t *testing.T) {
	tier.Nightly(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := open(t, t.TempDir(), embedded.Options{Replicas: 1, Slots: 1}).Client()
	if err := c.PauseQueue(ctx, "full"); err != nil {
		t.Fatal(err)
	}
	task := func(id string, wait bool) tasks.Task {
		return tasks.Task{ID: id, Namespace: "n", Queue: "full", Source: "1", WaitForRoom: wait}
	}
	list := make([]tasks.Task, maxNamespaceTasks)
	for i := range list {
		list[i] = task(fmt.Sprint("t", i), false)
	}
	if _, err := c.SubmitMany(ctx, list); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Submit(ctx, task("refused", false)); !errors.Is(err, tasks.ErrLimit) {
		t.Errorf("a submission that does not wait: %v", err)
	}
	late := func(timeout time.Duration) error {
		short, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err := c.Submit(short, task("late", true))
		return err
	}
	// On a busy machine, a short timeout can end before the node has given a reason.
	for timeout := 200 * time.Millisecond; ; timeout *= 2 {
		err := late(timeout)
		if !errors.Is(err, tasks.ErrTimeout) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("a submission that waits until its deadline: %v", err)
		}
		if strings.Contains(err.Error(), "100000 tasks wait in namespace n") {
			break
		} else if timeout > 20*time.Second {
			t.Fatalf("the error does not have the reason: %v", err)
		}
	}
	if _, err := c.Cancel(ctx, "late"); err != nil && !errors.Is(err, tasks.ErrNotFound) {
		t.Fatal(err)
	}

	submitted := make(chan error, 1)
	go func() {
		_, err := c.SubmitMany(ctx, []tasks.Task{task("first", true), task("second", true)})
		submitted <- err
	}()
	free := func(id string) {
		t.Helper()
		if _, err := c.Cancel(ctx, id); err != nil {
			t.Fatal(err)
		}
	}
	free("t7")
	for {
		if _, err := c.Get(ctx, "first"); err == nil {
			break
		} else if !errors.Is(err, tasks.ErrNotFound) {
			t.Fatal(err)
		}
	}
	if _, err := c.Get(ctx, "second"); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("the second submission with one free place: %v", err)
	}
	free("t8")
	if err := <-submitted; err != nil {
		t.Error(err)
	}
	if _, err := c.Get(ctx, "late"); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("the submission that was given up: %v", err)
	}

	cancelled := map[string]bool{}
	for id, err := range c.CancelAll(ctx, tasks.Filter{Queue: "full"}) {
		if err != nil {
			t.Fatal(id, err)
		}
		cancelled[id] = true
		if len(cancelled) == 1 && id != "second" {
			t.Errorf("%s is cancelled first, not the newest task", id)
		}
	}
	if q, err := c.Queue(ctx, "full"); err != nil || q.Waiting != 0 || len(cancelled) != maxNamespaceTasks {
		t.Errorf("%d tasks are cancelled, %d wait: %v", len(cancelled), q.Waiting, err)
	}
}
