package worker

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/internal/worker/internal/outcome"
)

// TestCausesOfDeath checks that an attempt fails with the right cause when its child ends,
// and that the next attempt runs.
func TestCausesOfDeath(t *testing.T) {
	l := start(t, func(c *Setup) { c.Limits.MemoryBytes = 512 << 20 })
	l.onReport = settleReport
	for _, tc := range []struct{ name, source, kind, message string }{
		{"exit", "exit 3", outcome.Exit, "the cell ended its process with exit status 3"},
		{"signal", "signal 34", outcome.Crash, "signal 34"}, // children ignore SIGTERM, and Go has no handler for this one
		{"sigkill", "signal 9", outcome.Crash, "signal 9"},
		{"panic", "panic boom", outcome.Crash, "panic: boom"},
		{"stack", "stack", outcome.Crash, "stack overflow: a goroutine's stack exceeded 64MiB"},
		{"memory", "memory", outcome.Memory, "out of memory: limit 512MiB"},
		{"threads", fmt.Sprint("threads ", maxThreads(runtime.GOMAXPROCS(0))), outcome.Crash, "thread exhaustion"},
		{"timeout", "wait", outcome.Timeout, "timed out after 100ms"},
		{"ignores-cancellation", "sleep 1h", outcome.Timeout, "timed out after 100ms"},
		{"garbage", "garbage", outcome.Crash, "broke its connection"},
		{"short", "short", outcome.Exit, "exit status 0"},
		{"close", "close", outcome.Crash, "broke its connection"},
		{"failure", "fail panic boom", outcome.Panic, "boom"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if tier.IsRace && slices.Contains([]string{"stack", "memory", "threads"}, tc.name) {
				t.Skip("the race detector needs more memory than a child can have")
			}
			a := l.inPrivate(tc.name, tc.source)
			if tc.kind == outcome.Timeout {
				a.GetAssign().Timeout = int64(100 * time.Millisecond)
			}
			l.send(a, l.inPrivate(tc.name+"-next", "value 1"))
			c := l.report(tc.name, 1)
			if c.Ending != api.Ending_FAILURE || c.Outcome.Error.GetKind() != tc.kind || !strings.Contains(c.Outcome.Error.GetMessage(), tc.message) {
				t.Errorf("ending %v, error %v, stderr %q", c.Ending, c.Outcome.Error, c.Outcome.Stderr)
			}
			if !strings.HasPrefix(c.Cause, tc.kind) {
				t.Errorf("cause %q", c.Cause)
			}
			if n := l.report(tc.name+"-next", 1); n.Ending != api.Ending_SUCCESS || string(n.Outcome.Value) != "1" {
				t.Errorf("the next attempt: %v", n)
			}
		})
	}
	l.send(l.inPrivate("bad", "fail compile 1:1: no"))
	if c := l.report("bad", 1); c.Ending != api.Ending_PERMANENT {
		t.Errorf("a compile error: %v", c)
	}
}

// TestKillsProcessGroup checks that processes that a child has started die with it. Only a
// child without the filter can start one.
func TestKillsProcessGroup(t *testing.T) {
	l := start(t, withoutFilter)
	l.send(l.inPrivate("a", "spawn"))
	pid, err := strconv.Atoi(string(l.report("a", 1).Outcome.Value))
	if err != nil {
		t.Fatal(err)
	}
	if syscall.Kill(pid, 0) != nil {
		t.Fatal("the grandchild does not exist")
	}
	l.end()
	l.awaitStats("the grandchild to die", func(Stats) bool { return !isRunning(pid) })
}

// withoutFilter makes a worker start the children of bareArg.
func withoutFilter(c *Setup) { c.Command = []string{c.Command[0], bareArg} }

// isRunning reports whether a process exists and is not a zombie.
func isRunning(pid int) bool {
	b := statOf(pid)
	return b != "" && !strings.Contains(b, ") Z ")
}

// TestKilledChild checks that only the current attempt fails when something kills a child.
func TestKilledChild(t *testing.T) {
	l := start(t, nil)
	l.onReport = settleReport
	l.send(l.inNamespace("s", 1, "a", "append x 1\npid", loadOf(0, 0)))
	pid, _ := strconv.Atoi(string(l.report("a", 1).Outcome.Value))
	l.send(l.inNamespace("s", 1, "b", "hold", nil), l.inPrivate("p", "hold\nvalue 1"))
	l.awaitHeld("b")
	release := l.awaitHeld("p")
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if c := l.report("b", 1); c.Ending != api.Ending_FAILURE || c.Base != 1 || !strings.Contains(c.Cause, "signal 9") {
		t.Errorf("the killed one: %v", c)
	}
	release()
	if c := l.report("p", 1); c.Ending != api.Ending_SUCCESS {
		t.Errorf("its neighbour: %v", c)
	}
	l.send(l.inNamespace("s", 1, "c", "append x 2", nil))
	if c := l.report("c", 1); changedItem(c, "v/x") != "12" || c.Base != 1 {
		t.Errorf("the next in the namespace: %v", c)
	}
}

// TestChildKilledWithItsWorker checks both orders, and that the attempt behind it in the namespace
// does not start.
func TestChildKilledWithItsWorker(t *testing.T) {
	for _, workerFirst := range []bool{false, true} {
		l := start(t, func(c *Setup) { c.Limits.DrainTimeout, c.Limits.slowSender = time.Hour, time.Hour })
		l.send(l.inNamespace("s", 1, "a", "hold", loadOf(0, 0)), l.inNamespace("s", 1, "b", "value 1", nil))
		l.awaitHeld("a")
		pid := int(l.soFar().progress[0].Done)
		if workerFirst {
			l.drain()
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		l.awaitStats("the child to be reaped", func(Stats) bool { return statOf(pid) == "" })
		l.end()
		if got := l.soFar(); len(got.completes) > 0 || len(got.returns) != 2 || l.w.Stats().Failed > 0 {
			t.Errorf("worker first: %t; reports %v, returns %v", workerFirst, got.completes, got.returns)
		}
	}
}

func statOf(pid int) string {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return ""
	}
	return string(b)
}

// A child is replaced for the memory that it holds without a namespace, but not for its garbage.
func TestChildMemory(t *testing.T) {
	tier.NoRace(t, "its shadow memory would count")
	l := start(t, func(c *Setup) { c.Slots, c.Limits.RecycleBytes = 1, 32<<20 })
	l.onReport = settleReport
	for died, verb := range []string{"use", "leak"} {
		l.send(l.inPrivate(verb, fmt.Sprint(verb, " ", 100<<20)))
		l.report(verb, 1)
		if s := l.w.Stats(); s.Died != uint64(died) || s.Failed != 0 {
			t.Errorf("after %q: %+v", verb, s)
		}
	}
}
