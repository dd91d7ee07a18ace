package main

import (
	"bufio"
	"context"
	"strings"
	"testing"
)

// A removed job leaves nothing that a new one with its ID would meet, not even the start of its
// fold.
func (f commandFarm) testRemove(t *testing.T) {
	const start = "run --id again --fold-source folds.go --fold again:Add -- echo {}"
	f.run(t, "1\n2\n", start).prints(t, "3\n")
	f.run(t, "", "job list").printsPart(t, "\tadmin.", "B\techo ")
	f.run(t, "", "job show again").printsPart(t, "stored", "by ")
	f.run(t, "", "job remove again").prints(t, "")
	f.run(t, "", "task list --job again -o {{.id}}").prints(t, "")
	f.run(t, "", "job remove again").has(t, 1, "there is no job again")
	f.run(t, "10\n", start).prints(t, "10\n")

	f.run(t, "", "run --detach --id removed -- sleep 1000").has(t, 0)
	f.run(t, "", "job remove removed").has(t, exitRefused, "has not ended", "--cancel")
	f.run(t, "", "job remove --cancel -o {{.id}} removed").prints(t, "removed\n")
}

// The detached command, "job show" and the waiting command give the same reason.
func (f commandFarm) testWhyItWaits(t *testing.T) {
	f.run(t, "", "queue pause resting").has(t, 0)
	for cause, flags := range map[string]string{
		"cpus": "--cpus 2000", "memory": "--memory 900GiB", "resource": "--resource fpga=1", "label": "--label zone=east", "grant": "--use read:nowhere", "paused": "--queue resting",
	} {
		id := "waits-" + cause
		detached := f.run(t, "", "run --detach --id "+id+" "+flags+" -- true")
		f.run(t, "", "job show -o {{.waiting.cause}} "+id).prints(t, cause+"\n")
		reason := strings.TrimSpace(f.run(t, "", "job show "+id).err)
		if !strings.HasPrefix(reason, "farm: job "+id+" waits for ") {
			t.Errorf("job show says %q", reason)
		}
		detached.has(t, 0, reason)
		if cause == "cpus" {
			if got := f.firstMessage(t, "job", "wait", id); got != reason {
				t.Errorf("job wait says %q", got)
			}
		}
		f.run(t, "", "job remove --cancel "+id).has(t, 0)
	}
}

// firstMessage returns the first line that a command prints on standard error, and ends the
// command.
func (f commandFarm) firstMessage(t *testing.T, args ...string) string {
	return f.firstMessageWith(t, "", args...)
}

// firstMessageWith is firstMessage for the first line that contains a text.
func (f commandFarm) firstMessageWith(t *testing.T, text string, args ...string) string {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := farmProcess(ctx, f.dir, args...)
	cmd.Stderr = nil
	pipe, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(pipe)
	line, err := lines.ReadString('\n')
	for err == nil && !strings.Contains(line, text) {
		line, err = lines.ReadString('\n')
	}
	cancel()
	_ = cmd.Wait() // it was killed
	return strings.TrimSpace(line)
}
