package worker

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/api"
)

func TestOutput(t *testing.T) {
	l := start(t, nil)
	l.onReport = settleReport
	l.send(l.inPrivate("a", "print out\neprint err\nprogress"))
	c := l.report("a", 1)
	if string(c.Outcome.Stdout) != "out" || string(c.Outcome.Stderr) != "err" || c.Outcome.StdoutCut || c.Outcome.StderrCut {
		t.Errorf("%v", c.Outcome)
	}
	l.await("the streamed output", func() bool { return l.streamed("a", false) == "out" && l.streamed("a", true) == "err" })
	l.await("progress", func() bool { return len(l.progress) == 1 && l.progress[0].Done == 3 && l.progress[0].Total == 3 })
}

// TestOutputStreams checks that the leader receives output while the attempt runs.
func TestOutputStreams(t *testing.T) {
	l := start(t, nil)
	l.send(l.inPrivate("a", "print one\nwait"))
	l.await("the first output", func() bool { return l.streamed("a", false) == "one" })
	if len(l.soFar().completes) > 0 {
		t.Error("the attempt has already ended")
	}
}

// TestLargeOutput checks that the worker cuts a large output, and that the attempt
// continues.
func TestLargeOutput(t *testing.T) {
	const much = 10 << 20
	l := start(t, func(c *Setup) { c.Limits.OutputBytes = 1000 })
	l.onReport = settleReport
	l.send(l.inPrivate("a", fmt.Sprintf("print head\nflood %d\nvalue 1", much)), l.inPrivate("b", "print b"))
	c := l.report("a", 1)
	if c.Ending != api.Ending_SUCCESS || len(c.Outcome.Stdout) != 1000 || !c.Outcome.StdoutCut || len(c.Outcome.Stderr) != 1000 || !c.Outcome.StderrCut || !strings.HasPrefix(string(c.Outcome.Stdout), "head") {
		t.Errorf("%v, %d and %d bytes, cut %v %v", c.Ending, len(c.Outcome.Stdout), len(c.Outcome.Stderr), c.Outcome.StdoutCut, c.Outcome.StderrCut)
	}
	if h := l.soFar(); len(h.streamed("a", false)) > much/2 {
		t.Errorf("%d bytes were streamed", len(h.streamed("a", false)))
	}
	if c := l.report("b", 1); string(c.Outcome.Stdout) != "b" {
		t.Errorf("the next: %q", c.Outcome.Stdout)
	}
}

// TestOutputIsAttributed checks that a report contains all output of its attempt, and none
// of others.
func TestOutputIsAttributed(t *testing.T) {
	l := start(t, func(c *Setup) { c.Slots, c.MaxChildren = 1, 1 })
	l.onReport = settleReport
	var all []*api.Instruction
	for i := range 200 {
		all = append(all, l.inPrivate(fmt.Sprint("a", i), fmt.Sprintf("print <%d>\neprint [%d]\nprint !", i, i)))
	}
	l.send(all...)
	for i := range 200 {
		o := l.report(fmt.Sprint("a", i), 1).Outcome
		if string(o.Stdout) != fmt.Sprintf("<%d>!", i) || string(o.Stderr) != fmt.Sprintf("[%d]", i) {
			t.Fatalf("%d: %q %q", i, o.Stdout, o.Stderr)
		}
	}
}

// TestCrashMessage checks that the output contains the crash message of the runtime, but
// not the stack trace after it.
func TestCrashMessage(t *testing.T) {
	l := start(t, nil)
	l.onReport = settleReport
	l.send(l.inPrivate("a", "eprint hello\neprint panic: none"), l.inPrivate("b", "flood 200000\neprint \neprint hello\nstack"), l.inPrivate("c", "eprint hello \npanic of mine"))
	if c := l.report("a", 1); string(c.Outcome.Stderr) != "hellopanic: none" {
		t.Errorf("%q", c.Outcome.Stderr)
	}
	if c := l.report("b", 1); !c.Outcome.StderrCut || !strings.Contains(c.Outcome.Error.Message, "stack overflow") {
		t.Errorf("%v", c.Outcome.Error)
	}
	c := l.report("c", 1)
	if s := string(c.Outcome.Stderr); !strings.HasPrefix(s, "hello") || strings.Contains(s, "goroutine ") {
		t.Errorf("%q", s)
	}
	l.await("the streamed output", func() bool { return l.streamed("c", true) == string(c.Outcome.Stderr) })
	if !strings.Contains(c.Outcome.Error.Message, "of mine") {
		t.Errorf("%v", c.Outcome.Error)
	}
}
