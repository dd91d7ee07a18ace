package worker

import (
	"context"
	"errors"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/testutil/tier"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
)

// check checks the source of a subtask. A script child runs it instead, and so behaves like a
// compiler in trouble.
func (l *leader) check(ctx context.Context, source string) error {
	return l.w.cells.checkSource(ctx, &namespace.Submission{Source: source})
}

func TestCheckOfSourceCostsAtMostAChild(t *testing.T) {
	l := start(t, func(c *Setup) {
		c.Slots, c.MaxChildren = 1, 1
		c.Limits.StackBytes = 1 << 20
		if !tier.IsRace { // the race detector needs more memory than that
			c.Limits.MemoryBytes = 128 << 20
		}
	})
	l.onReport = settleReport
	for _, c := range []struct{ source, kind, message string }{
		{"fail compile no", outcome.Compile, "no"},
		{"stack", outcome.Crash, "stack overflow"},
		{"signal 9", outcome.Crash, "the compiler's process was killed"},
		{"memory", outcome.Memory, "out of memory"},
		{"progress", outcome.Crash, "broke its connection"},
	} {
		if tier.IsRace && (c.source == "stack" || c.source == "memory") {
			continue // the race detector maps more than any limit
		}
		f := runner.Blame(l.check(t.Context(), c.source))
		if f == nil || f.Kind != c.kind || !strings.Contains(f.Message, c.message) || f.Permanent != (c.kind == outcome.Compile) {
			t.Errorf("%s: %+v", c.source, f)
		}
		if err := l.check(t.Context(), "value 1"); err != nil {
			t.Errorf("after %s: %v", c.source, err)
		}
	}
}

func TestCheckOfSourceEndsWithItsContext(t *testing.T) {
	l := start(t, func(c *Setup) { c.Slots, c.MaxChildren = 1, 1 })
	l.onReport = settleReport
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- l.check(ctx, "sleep 1h") }()
	l.awaitStats("the check", func(s Stats) bool { return s.Children == 1 && s.IdleChildren == 0 })
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	l.send(l.inPrivate("a", "value 1"))
	if c := l.report("a", 1); c.Ending != api.Ending_SUCCESS || l.w.Stats().Died != 1 {
		t.Errorf("%v, %+v", c, l.w.Stats())
	}
}

func TestCheckOfSourceKeepsTheNamespaceOfItsChild(t *testing.T) {
	l := start(t, func(c *Setup) {
		withRealChildren(c)
		c.Slots, c.MaxChildren = 1, 1
	})
	l.onReport = settleReport
	l.send(l.inNamespace("s", 1, "a", "x := 41", loadOf(0, 0)))
	l.report("a", 1)
	if f := runner.Blame(l.check(t.Context(), "x")); f == nil || f.Message != "1:1: undefined: x" {
		t.Errorf("%+v", f)
	}
	l.send(l.inNamespace("s", 1, "b", "x + 1", nil))
	if c := l.report("b", 1); string(c.Outcome.Value) != "42" || l.w.Stats().Kept != 1 {
		t.Errorf("%v, %+v", c, l.w.Stats())
	}
}

func TestWorkerWithoutChildrenDoesNotBlameTheSource(t *testing.T) {
	l := start(t, func(c *Setup) { c.Command = []string{"/nowhere"} })
	if err := l.check(t.Context(), "1"); !errors.Is(err, errNoChild) {
		t.Error(err)
	}
}
