package main

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// serveSpoiled starts a broken and a healthy worker for a handler that doubles numbers. No call
// returns before each worker has had one, so both take part in a job.
func serveSpoiled(t *testing.T, c *tasks.Client, handler string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	t.Cleanup(func() {
		stop()
		serving.Wait()
	})
	var uncalled sync.WaitGroup
	for name, failure := range map[string]error{handler + "-broken": errors.New("no such module"), handler + "-healthy": nil} {
		uncalled.Add(1)
		markCalled := sync.OnceFunc(uncalled.Done)
		t.Cleanup(markCalled) // after a failure of the test, the other worker must not wait
		mux := tasks.NewMux()
		tasks.Declare[int, int](handler, tasks.Task{}).Handle(mux, func(_ context.Context, n int) (int, error) {
			markCalled()
			uncalled.Wait()
			return 2 * n, failure
		})
		serving.Go(func() { _ = c.Serve(ctx, mux, tasks.WorkerOptions{Name: name, Slots: 2}) }) // await reports a worker that has ended
		await(t, "worker "+name, func() bool {
			status, err := c.Status(ctx)
			return err == nil && slices.ContainsFunc(status.Workers, func(w tasks.WorkerStatus) bool { return w.ID == name })
		})
	}
}

// The test follows the advice of a job that a broken worker has spoiled, word for word.
func TestAdviceFinishesASpoiledJob(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := commandFarm{t.TempDir()}
	c, err := tasks.Dial(t.Context(), startFarm(t, f.dir).Addrs()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	const inputs, results = "1\n2\n3\n4\n5\n6\n7\n8\n", "2\n4\n6\n8\n10\n12\n14\n16\n"
	advice := regexp.MustCompile(`only failures on worker \w+-broken; if that machine is the cause, (?:use "farm ([^"]+)" and )?repeat the command with "([^"]+)"`)
	for handler, flags := range map[string]string{"stops": "", "goes_on": " --max-failures -1"} {
		serveSpoiled(t, c, handler)
		line := "map --handler " + handler + flags
		first := f.run(t, inputs, line)
		steps := advice.FindStringSubmatch(first.err)
		if first.code != exitFailed || steps == nil {
			t.Fatalf("%s: %+v", handler, first)
		}
		id := strings.Fields(steps[2])[1]
		f.run(t, "", "job show", id).printsPart(t, handler+"-broken: 0 inputs done, ", handler+"-healthy: ", "only failures on worker "+handler+"-broken")
		if steps[1] != "" {
			first.has(t, exitFailed, "worker "+handler+"-broken: 0 inputs done, ", "worker "+handler+"-healthy: ")
			f.run(t, "", steps[1]).has(t, 0)
		}
		f.run(t, inputs, line+" "+steps[2]).prints(t, results)
	}
}
