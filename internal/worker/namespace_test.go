package worker

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/worker/internal/outcome"
)

// TestRunAhead checks that the next attempt in a namespace uses the result of the last one
// before the leader has answered. Its report names the right version.
func TestRunAhead(t *testing.T) {
	l := start(t, nil)
	l.send(
		l.inNamespace("s", 1, "a", "append x 1", loadOf(41, 0, "v/x", "0")),
		l.inNamespace("s", 1, "b", "append x 2", nil),
		l.inNamespace("s", 1, "c", "get x", nil),
		l.inNamespace("s", 1, "d", "append x 3\ndel y", nil),
	)
	for i, tc := range []struct {
		task string
		base uint64
		x    string
	}{{"a", 41, "01"}, {"b", 42, "012"}, {"c", 43, ""}, {"d", 43, "0123"}} {
		c := l.report(tc.task, 1)
		if c.Ending != api.Ending_SUCCESS || c.Base != tc.base || c.Epoch != 1 || tc.x != "" && changedItem(c, "v/x") != tc.x {
			t.Errorf("%d: %v", i, c)
		}
	}
	if got := string(l.report("c", 1).Outcome.Value); got != `"012"` {
		t.Errorf("the third attempt reads %s", got)
	}
	l.awaitStats("the end of all attempts", func(s Stats) bool { return s.Unsettled == 4 && s.Running == 0 })
}

// TestFailureInTheChain checks that a namespace waits after a failure, because the leader
// can order a retry first.
func TestFailureInTheChain(t *testing.T) {
	l := start(t, nil)
	l.send(
		l.inNamespace("s", 1, "a", "append x 1", loadOf(0, 0)),
		l.inNamespace("s", 1, "b", "append x 2\nfail panic b", nil),
		l.inNamespace("s", 1, "c", "append x 3", nil),
		l.inNamespace("s", 1, "d", "append x 4", nil),
	)
	if c := l.report("b", 1); c.Base != 1 || c.Ending != api.Ending_FAILURE {
		t.Errorf("the failure: %v", c)
	}
	if s := l.w.Stats(); s.Waiting != 2 || s.Running != 0 {
		t.Errorf("later attempts did not wait: %+v", s)
	}
	// The leader voids the later attempts and orders a retry, then a later attempt again.
	retry := l.inNamespace("s", 1, "b", "append x 2", nil)
	retry.GetAssign().Attempt, retry.GetAssign().Order = 2, 2
	c2 := l.inNamespace("s", 1, "c", "append x 3", nil)
	c2.GetAssign().Attempt, c2.GetAssign().Order = 2, 3
	l.send(settled("a", 1), settled("b", 1), voided("d", 1), voided("c", 1), retry, c2)
	if c := l.report("c", 2); c.Base != 2 || changedItem(c, "v/x") != "123" {
		t.Errorf("after the retry: %v", c)
	}
	if slices.ContainsFunc(l.soFar().completes, func(c *api.Complete) bool { return c.Attempt == 1 && (c.Task == "c" || c.Task == "d") }) {
		t.Error("a voided attempt was reported")
	}
}

func TestFinalFailureLetsTheRestRun(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "fail panic a", loadOf(0, 0)), l.inNamespace("s", 1, "b", "append x 1", nil))
	l.report("a", 1)
	l.send(settled("a", 1))
	if c := l.report("b", 1); c.Base != 0 || changedItem(c, "v/x") != "1" {
		t.Errorf("%v", c)
	}
}

// TestVoidedReport checks that a voided report is undone, together with the attempts that
// ran on its result.
func TestVoidedReport(t *testing.T) {
	l := start(t, nil)
	l.send(
		l.inNamespace("s", 1, "a", "append x 1", loadOf(5, 0, "v/x", "0", "v/y", "y")),
		l.inNamespace("s", 1, "b", "append x 2\ndel y\nappend z 1", nil),
		l.inNamespace("s", 1, "c", "append x 3", nil),
	)
	if c := l.report("c", 1); c.Base != 7 || changedItem(c, "v/x") != "0123" {
		t.Fatalf("%v", c)
	}
	l.send(settled("a", 1), voided("c", 1), voided("b", 1))
	l.send(l.inNamespace("s", 1, "d", "append x 4\nappend y !\nappend z 2", nil))
	if c := l.report("d", 1); c.Base != 6 || changedItem(c, "v/x") != "014" || changedItem(c, "v/y") != "y!" || changedItem(c, "v/z") != "2" {
		t.Errorf("%v", c)
	}
}

// TestVoidedReportOutOfOrder is the same if the leader voids the first attempt first.
func TestVoidedReportOutOfOrder(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "append x 1", loadOf(0, 0)), l.inNamespace("s", 1, "b", "append x 2", nil), l.inNamespace("s", 1, "c", "append x 3\nwait", nil))
	l.report("b", 1)
	l.awaitStarted("c")
	l.send(voided("a", 1), voided("b", 1), voided("c", 1), l.inNamespace("s", 1, "d", "append x 4", nil))
	if c := l.report("d", 1); c.Base != 0 || changedItem(c, "v/x") != "4" {
		t.Errorf("%v", c)
	}
}

func TestVoidedWhileRunning(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "append x 1\nsleep 1m", loadOf(3, 0, "v/x", "0")))
	l.awaitStarted("a")
	l.send(voided("a", 1), l.inNamespace("s", 1, "b", "append x 2", nil))
	if c := l.report("b", 1); c.Base != 3 || changedItem(c, "v/x") != "02" {
		t.Errorf("%v", c)
	}
	if got := l.soFar().completes; len(got) != 1 {
		t.Errorf("reports: %v", got)
	}
}

// TestUnknownBase checks that the worker returns attempts if it lacks their namespace, and
// tells the leader to load it.
func TestUnknownBase(t *testing.T) {
	l := start(t, nil)
	l.send(
		l.inNamespace("s", 1, "a", "append x 1", nil),
		l.inNamespace("t", 1, "b", "append x 1", loadOf(0, 0)),
		l.inNamespace("t", 2, "c", "append x 1", nil),          // an unknown epoch
		l.inNamespace("u", 1, "d", "append x 1", loadOf(9, 8)), // a delta for a version that it lacks
	)
	for _, task := range []string{"a", "c", "d"} {
		l.awaitReturn(task)
	}
	l.report("b", 1)
	forgot := slices.Sorted(slices.Values(l.soFar().forgot))
	if fmt.Sprint(forgot) != "[s t u]" {
		t.Errorf("forgot %v", forgot)
	}
}

// TestDelta checks that a delta updates the namespace in the worker and in the child that
// holds it.
func TestDelta(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "append x 1\npid", loadOf(0, 0, "v/y", "y")))
	first := l.report("a", 1)
	l.send(settled("a", 1), l.inNamespace("s", 1, "b", "append x 2\nappend y 2\npid", loadOf(3, 1, "v/y", "Y")))
	c := l.report("b", 1)
	if c.Base != 3 || changedItem(c, "v/x") != "12" || changedItem(c, "v/y") != "Y2" {
		t.Errorf("%v", c)
	}
	if s := l.w.Stats(); string(c.Outcome.Value) != string(first.Outcome.Value) || s.Updated != 1 {
		t.Errorf("the attempt ran in another child: %+v", s)
	}
}

// TestNewEpoch checks that a new epoch replaces the content and the attempts of the old
// one.
func TestNewEpoch(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "append x 1", loadOf(0, 0)), l.inNamespace("s", 1, "b", "sleep 1m", nil), l.inNamespace("s", 1, "c", "append x 3", nil))
	l.awaitStarted("b")
	l.send(l.inNamespace("s", 2, "d", "append x 4", loadOf(7, 0, "v/x", "7")))
	if c := l.report("d", 1); c.Base != 7 || c.Epoch != 2 || changedItem(c, "v/x") != "74" {
		t.Errorf("%v", c)
	}
	l.awaitStats("the end of the old epoch", func(s Stats) bool { return s.Unsettled == 1 && s.Waiting == 0 && s.Running == 0 })
}

func TestForget(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "append x 1", loadOf(0, 0)))
	l.report("a", 1)
	l.send(settled("a", 1), &api.Instruction{Do: &api.Instruction_Forget{Forget: "s"}}, l.inNamespace("s", 1, "b", "append x 2", nil))
	l.awaitReturn("b")
	if s := l.w.Stats(); s.Namespaces != 0 || s.NamespaceBytes != 0 {
		t.Errorf("%+v", s)
	}
}

// TestCacheLimit checks that the worker removes unused namespaces if all of them together
// exceed the limit.
func TestCacheLimit(t *testing.T) {
	l := start(t, func(c *Setup) { c.Limits.CacheBytes = 10 * (attempts.NamespaceBytes + 64) })
	l.onReport = settleReport
	for i := range 50 {
		l.send(l.inNamespace(fmt.Sprintf("s%d", i), 1, fmt.Sprintf("a%d", i), "append x 1", loadOf(0, 0)))
		l.report(fmt.Sprintf("a%d", i), 1)
	}
	l.awaitStats("a small cache", func(s Stats) bool { return s.Namespaces <= 10 && s.NamespaceBytes <= 10*(attempts.NamespaceBytes+64) })
	l.await("the message that the namespace was removed", func() bool { return len(l.forgot) >= 40 })
	if first := l.soFar().forgot[0]; first != "s0" {
		t.Errorf("not the least recently used: %v", first)
	}
}

// TestBrokenNamespace checks that an attempt fails if its namespace cannot be loaded. The
// worker then replaces the child.
func TestBrokenNamespace(t *testing.T) {
	l := start(t, nil)
	l.onReport = settleReport
	l.send(l.inNamespace("s", 1, "a", "value 1", loadOf(1, 0, "v/broken", "x")), l.inPrivate("b", "value 1"))
	if c := l.report("a", 1); c.Ending != api.Ending_FAILURE || c.Outcome.Error.Kind != outcome.Internal {
		t.Errorf("%v", c)
	}
	l.report("b", 1)
	l.awaitStats("the child to be replaced", func(s Stats) bool { return s.Died == 1 })
}

// TestNamespacesShareChildren checks that many namespaces can share few children, and that
// each one sees only its own content.
func TestNamespacesShareChildren(t *testing.T) {
	const spaces, each = 20, 10
	l := start(t, func(c *Setup) { c.MaxChildren = 4 })
	l.onReport = settleReport
	l.awaitStats("children", func(s Stats) bool { return s.Children == spareChildren })
	for n := range each {
		for i := range spaces {
			var load *api.Load
			if n == 0 {
				load = loadOf(0, 0, "d/f", fmt.Sprint(i%7)) // seven different declarations
			}
			l.send(l.inNamespace(fmt.Sprint("s", i), 1, fmt.Sprintf("t%d-%d", i, n), fmt.Sprintf("append x %d.%d,", i, n), load))
		}
	}
	for i := range spaces {
		want := ""
		for n := range each {
			want += fmt.Sprintf("%d.%d,", i, n)
			if c := l.report(fmt.Sprintf("t%d-%d", i, n), 1); c.Base != uint64(n) || changedItem(c, "v/x") != want {
				t.Fatalf("%v", c)
			}
		}
	}
	if s := l.w.Stats(); s.Children > 4 || s.Restored == 0 {
		t.Errorf("%+v", s)
	}
}

// TestNamespacesKeepTheirChild checks that each namespace keeps its own child while there
// are enough of them.
func TestNamespacesKeepTheirChild(t *testing.T) {
	l := start(t, nil)
	l.onReport = settleReport
	var pids [3]string
	for n := range 5 {
		for i := range pids {
			var load *api.Load
			if n == 0 {
				load = loadOf(0, 0, "d/f", fmt.Sprint(i))
			}
			l.awaitStats("a spare child", func(s Stats) bool { return n > 0 || s.Children == i+spareChildren })
			task := fmt.Sprintf("t%d-%d", i, n)
			l.send(l.inNamespace(fmt.Sprint("s", i), 1, task, "append x 1\npid", load))
			pid := string(l.report(task, 1).Outcome.Value)
			if n > 0 && pid != pids[i] {
				t.Errorf("namespace %d went from child %s to %s", i, pids[i], pid)
			}
			pids[i] = pid
		}
		l.awaitStats("the end of all attempts", func(s Stats) bool { return s.Running == 0 })
	}
	if s := l.w.Stats(); s.Restored != 3 || s.Kept != 12 {
		t.Errorf("%+v", s)
	}
}

func TestSetInEngine(t *testing.T) {
	l := start(t, nil)
	l.send(assign(&api.Assign{Task: "a", Attempt: 1, Namespace: "s", Epoch: 1, Load: loadOf(0, 0), Order: 1,
		Work: encode(&api.Work{Set: &api.SetKey{Key: "x", Json: []byte("7")}})}))
	if c := l.report("a", 1); c.Ending != api.Ending_SUCCESS || changedItem(c, "v/x") != "7" {
		t.Errorf("%v", c)
	}
}

// TestLargeValueIsLeftOut checks that the report omits a value that is too large. The
// attempt succeeds.
func TestLargeValueIsLeftOut(t *testing.T) {
	l := start(t, nil)
	l.onReport = settleReport
	big := make([]byte, outcome.MaxBytes)
	for i := range big {
		big[i] = 'x'
	}
	l.send(l.inNamespace("s", 1, "a", "append x 1\nvalue "+string(big), loadOf(0, 0)))
	if c := l.report("a", 1); c.Ending != api.Ending_SUCCESS || len(c.Outcome.Value) > 0 || c.Outcome.ValueMissing == "" || changedItem(c, "v/x") != "1" {
		t.Errorf("%v %v %q", c.Ending, c.Outcome.Error, c.Outcome.ValueMissing)
	}
	l.send(l.inNamespace("s", 1, "b", "append x 2", nil))
	if c := l.report("b", 1); c.Base != 1 || changedItem(c, "v/x") != "12" {
		t.Errorf("%v", c)
	}
}

// TestDeltaAfterVoid checks that a delta also reaches a child whose content was undone in
// the worker.
func TestDeltaAfterVoid(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "append x 1", loadOf(0, 0)), l.inNamespace("s", 1, "b", "append x 2", nil))
	l.report("b", 1)
	l.send(settled("a", 1), voided("b", 1), l.inNamespace("s", 1, "c", "append x 3\nget y", loadOf(2, 1, "v/y", "Y")))
	if c := l.report("c", 1); c.Base != 2 || changedItem(c, "v/x") != "13" || string(c.Outcome.Value) != `"Y"` {
		t.Errorf("%v", c)
	}
}
