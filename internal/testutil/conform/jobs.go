package conform

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"farm/tasks"
)

// handleUntilFixed registers a handler that fails until the test sets the returned flag.
func handleUntilFixed(mux *tasks.Mux, name string) (fixed *atomic.Bool) {
	fixed = &atomic.Bool{}
	handle(mux, name, func(_ context.Context, in string) (string, error) {
		if !fixed.Load() {
			return "", tasks.DoNotRetry(errors.New("broken"))
		}
		return in, nil
	})
	return fixed
}

// testRetryJob checks that a failed job lists its failures, and succeeds after a retry.
func testRetryJob(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	fixed := handleUntilFixed(mux, name)
	s.serve(t, mux, tasks.WorkerOptions{})
	id, err := s.OpenJob(t.Context(), tasks.JobSpec{})
	if err != nil {
		t.Fatal(err)
	}
	list, err := submitMany(t.Context(), s.Client, name, []string{"a", "b"}, tasks.Task{Job: id})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.SealJob(t.Context(), id, len(list)); err != nil {
		t.Fatal(err)
	}
	if job, err := s.JobHandle(id).Wait(t.Context()); err != nil || job.State != "failed" || job.Failed != 2 {
		t.Fatalf("%+v, %v", job, err)
	}
	var failed []string
	for f, err := range s.JobHandle(id).Failures(t.Context()) {
		if err != nil || f.Err.Message != "broken" {
			t.Fatalf("%v, %v", f, err)
		}
		failed = append(failed, string(f.Input))
	}
	slices.Sort(failed)
	if !slices.Equal(failed, []string{`"a"`, `"b"`}) {
		t.Errorf("what failed had the inputs %v", failed)
	}
	fixed.Store(true)
	if _, err := s.JobHandle(id).Retry(t.Context()); err != nil {
		t.Fatal(err)
	}
	if job, err := s.JobHandle(id).Wait(t.Context()); err != nil || job.State != "succeeded" || job.Retries != 1 {
		t.Errorf("%+v, %v", job, err)
	}
	jobs, err := s.Jobs(t.Context(), tasks.JobFilter{State: "succeeded", Limit: 1000})
	if err != nil || !slices.ContainsFunc(jobs, func(job *tasks.Job) bool { return job.ID == id }) {
		t.Errorf("the job is not listed: %v", err)
	}
}

// testRemoveJob inspects a job in each of its states, and checks that it can be removed only after
// its end, which frees its tasks and its ID.
func testRemoveJob(t *testing.T, s *suite) {
	ctx, name := t.Context(), newHandlerName()
	id, err := s.OpenJob(ctx, tasks.JobSpec{})
	if err != nil {
		t.Fatal(err)
	}
	// inspect checks why the job waits, and that it stores about leastBytes.
	inspect := func(cause string, leastBytes int64) {
		t.Helper()
		if job, err := s.InspectJob(ctx, id); err != nil || job.Waiting.Cause != cause || job.StoredBytes < leastBytes || job.StoredBytes > leastBytes+1000 {
			t.Fatalf("%+v, %v; want the cause %q and about %d bytes", job, err, cause, leastBytes)
		}
	}
	inspect("input", 0)
	large := strings.Repeat("x", 10_000)
	list, err := submitMany(ctx, s.Client, name, []string{large, large}, tasks.Task{Job: id})
	if err != nil {
		t.Fatal(err)
	}
	inspect("handler", 20_000) // no worker has the handler
	if err := s.RemoveJob(ctx, id); !errors.Is(err, tasks.ErrConflict) {
		t.Fatalf("the removal of an open job: %v", err)
	}
	if _, err := s.JobHandle(id).Cancel(ctx); err != nil {
		t.Fatal(err)
	}
	inspect("", 20_000) // a finished job waits for nothing
	// A dropped task keeps its ID until its job is removed, and must not prevent that removal.
	if err := s.Drop(ctx, list[0].ID); err != nil {
		t.Fatal(err)
	}
	if err := s.RemoveJob(ctx, id); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Get(ctx, list[1].ID); !errors.Is(err, tasks.ErrNotFound) || !errors.Is(s.RemoveJob(ctx, id), tasks.ErrNotFound) {
		t.Fatalf("the job or its task remains: %v", err)
	}
	if _, err := s.OpenJob(ctx, tasks.JobSpec{ID: id}); err != nil {
		t.Fatal(err)
	}
	inspect("input", 0)
}
