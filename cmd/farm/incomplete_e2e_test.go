package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// gatedProgram fails for input 3 until the gate is open. Its fold counts the results that come in
// order.
const gatedProgram = `
import ("errors"; "ns/gate")

func F(n int) (int, error) {
	if n == 3 && !gate.open {
		return 0, errors.New("not yet")
	}
	return n, nil
}

var count, last int

func Add(n int) int {
	if n == 3 || n >= last {
		count, last = count+1, max(last, n)
	}
	return count
}
`

func numberLines(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintln(&b, i)
	}
	return b.String()
}

// A job that lacks the end of its input says so everywhere, and its advice completes the job.
func TestIncompleteJob(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	c := dialNewFarm(t, dir)
	if err := os.WriteFile(filepath.Join(dir, "f.go"), []byte(gatedProgram), 0o600); err != nil {
		t.Fatal(err)
	}
	command := func(id string, more ...string) []string {
		return append(append([]string{"map", "--id", id, "--call", "F", "--fold", id + ":Add", "--chunk", "2"}, more...), "f.go")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	// begin gives a map 20 inputs, but not the end of its input.
	begin := func(id string, more ...string) (kill func(), wait func() error) {
		cmd := farmProcess(ctx, dir, command(id, more...)...)
		in, err := cmd.StdinPipe()
		if err := errors.Join(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(in, numberLines(20))
		return func() { _ = cmd.Process.Kill() }, cmd.Wait
	}
	setGate := func(open bool) {
		if err := c.Namespace("gate").Set(t.Context(), "open", open); err != nil {
			t.Fatal(err)
		}
	}
	setGate(false)
	_, wait := begin("stopped")
	if wait() == nil || ctx.Err() != nil {
		t.Fatal("the map has not failed at its failed input")
	}
	setGate(true)
	for _, id := range []string{"killed", "cancelled"} {
		kill, wait := begin(id, "--detach")
		for j, err := c.JobHandle(id).Get(ctx); err != nil || j.Done < 20; j, err = c.JobHandle(id).Get(ctx) {
			if ctx.Err() != nil {
				t.Fatalf("job %s: %+v, %v", id, j, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		kill()
		_ = wait()
	}
	if r := runProcess(t, dir, "", "job", "cancel", "cancelled"); r.code != 0 || !strings.Contains(r.err, "end of its input") {
		t.Errorf("cancel: %+v", r)
	}
	for i, id := range []string{"stopped", "killed", "cancelled"} {
		checkIncomplete(t, dir, c, id)
		if r := runProcess(t, dir, "7\n8\n", command(id)...); r.code != exitRefused || !strings.Contains(r.err, "inputs differ") {
			t.Errorf("%s with other inputs: %+v", id, r)
		}
		if i%2 == 0 {
			runProcess(t, dir, numberLines(60), command(id)...).prints(t, "60\n")
		} else if r := runProcess(t, dir, numberLines(60), command(id, "--detach")...); r.code != 0 {
			t.Errorf("%s: %+v", id, r)
		}
		runProcess(t, dir, "", "job", "wait", id).check(t, 0, "60\n", "")
		runProcess(t, dir, "", "job", "results", id).check(t, 0, numberLines(60), "")
	}
}

func checkIncomplete(t *testing.T, dir string, c *tasks.Client, id string) {
	t.Helper()
	advice, wait := fmt.Sprintf("--id %s", id), "wait"
	if id == "killed" {
		wait = "wait --timeout 1s"
	}
	for verb, succeeds := range map[string]bool{"show": true, "show --json": true, "failures": true, "retry": false, wait: false, "results": false, "results --max-failures -1": false} {
		r := runProcess(t, dir, "", strings.Fields("job "+verb+" "+id)...)
		if said := r.out + r.err; (r.code == 0) != succeeds || !strings.Contains(said, advice) && r.code != exitUnreachable {
			t.Errorf("job %s %s: %+v", verb, id, r)
		}
	}
	if r := runProcess(t, dir, "", "job", "list"); !strings.Contains(r.err, advice) {
		t.Errorf("job list: %+v", r)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for j, err := range c.JobHandle(id).Watch(ctx) {
		cancel()
		if err == nil && !strings.Contains(j.Incomplete, advice) || err != nil && !errors.Is(err, tasks.ErrIncomplete) {
			t.Errorf("WatchJob %s: %+v, %v", id, j, err)
		}
	}
	if _, err := c.JobHandle(id).Retry(t.Context()); !errors.Is(err, tasks.ErrIncomplete) || !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("RetryJob %s: %v", id, err)
	}
	if page, err := c.JobResultPage(t.Context(), id, "", 0); err != nil || !strings.Contains(page.Incomplete, advice) {
		t.Errorf("JobResultPage %s: %+v, %v", id, page, err)
	}
}
