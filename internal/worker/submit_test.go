package worker

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/work/taskopts"
	"farm/internal/worker/internal/outcome"
)

// TestReportSubmits checks that a successful report contains the submitted tasks, and a
// failed one does not.
func TestReportSubmits(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	const cell = "import (\"farm\"; \"time\")\nfarm.Submit(farm.Task{Namespace: \"b\", Source: \"n++\", Timeout: time.Second, InJob: true})\n" +
		"farm.Submit(farm.Task{ID: \"x\", Call: \"F\", Inputs: []string{farm.Input(1)}, Args: map[string]string{\"k\": \"v\"}})\n"
	spec := &api.JobSpec{}
	l.send(l.jobTask("a", spec, &api.Work{Source: cell}), l.jobTask("b", nil, &api.Work{Source: cell + "panic(1)"}))
	c := l.report("a", 1)
	want := `id:"a/1"  namespace:"b"  job:"j"  work:{source:"n++"}  timeout:1000000000 id:"x"  work:{call:"F"  inputs:"1"  args:{key:"k"  value:"v"}}`
	var got []string
	for _, s := range c.Submits {
		got = append(got, s.String())
	}
	plain := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	if plain(strings.Join(got, " ")) != plain(want) || c.Ending != api.Ending_SUCCESS {
		t.Errorf("%v: submitted\n%s\nwant\n%s", c.Ending, strings.Join(got, " "), want)
	}
	if c := l.report("b", 1); c.Ending != api.Ending_FAILURE || len(c.Submits) != 0 {
		t.Errorf("%v", c)
	}
}

// TestReportsWhySubmitsFail checks that the error explains why a task cannot be submitted,
// and that the task is not retried.
func TestReportsWhySubmitsFail(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	for i, tc := range []struct{ source, kind, message string }{
		{`farm.Submit(farm.Task{Source: "x := y"})`, outcome.Compile, "submission 1: 1:6: undefined: y"},
		{`farm.Submit(farm.Task{Source: "import \"net\""})`, outcome.NotAllowed, "submission 1: "},
		{"for {\n\tfarm.Submit(farm.Task{Call: \"F\"})\n}", outcome.Limit, "submission 501: tasks that a task submits"},
		{`for { farm.Send("a", "F") }`, outcome.Limit, "submission 2001: messages that a task sends"},
		{`farm.Submit(farm.Task{})`, outcome.Invalid, "set Source, Call or Handler"},
	} {
		task := fmt.Sprint("a", i)
		l.send(l.inPrivate(task, "import \"farm\"\n"+tc.source))
		c := l.report(task, 1)
		if c.Ending != api.Ending_PERMANENT || c.Outcome.Error.GetKind() != tc.kind || !strings.Contains(c.Outcome.Error.GetMessage(), tc.message) {
			t.Errorf("%s: ending %v, %v", tc.source, c.Ending, c.Outcome.Error)
		}
	}
}

// TestChildSubmitsTooMuch checks that the worker refuses submitted tasks that exceed the
// limits, even if the child allowed them.
func TestChildSubmitsTooMuch(t *testing.T) {
	l := start(t, nil)
	l.onReport = settleReport
	most := namespace.MaxSubmissions
	for task, c := range map[string]struct {
		source string
		fits   bool
	}{
		"most": {fmt.Sprint("submit ", most, " 2000"), true}, "many": {fmt.Sprint("submit ", taskopts.MaxMessages+1, " 1"), false},
		"broadcast": {fmt.Sprint("submit ", taskopts.MaxMessages, " 400"), true},
		"large":     {"submit 2 700000", false}, "garbled": {"garble xx", false},
	} {
		l.send(l.inPrivate(task, c.source))
		if r := l.report(task, 1); (r.Ending == api.Ending_SUCCESS) != c.fits || len(r.Submits) > 0 != c.fits {
			t.Errorf("%s: %v with %d submissions, %v", task, r.Ending, len(r.Submits), r.Outcome.Error)
		}
	}
}

// TestSettledAsFailure checks that the worker undoes a success that the leader treats as a
// failure. The next attempt can build on a delta.
func TestSettledAsFailure(t *testing.T) {
	for _, after := range []string{"nothing", "a patch"} {
		l := start(t, nil)
		l.send(l.inNamespace("s", 1, "a", "append x 1", loadOf(3, 0, "v/x", "0")))
		if c := l.report("a", 1); c.Base != 3 || changedItem(c, "v/x") != "01" {
			t.Fatalf("%v", c)
		}
		refused := settled("a", 1)
		refused.GetSettled().Version = 3 + 1 // the namespace did not change
		var load *api.Load
		base := uint64(3)
		if after == "a patch" { // the delta leads to the same version number as the undone attempt
			load, base = loadOf(4, 3, "v/y", "p"), 4
		}
		l.send(refused, l.inNamespace("s", 1, "b", "append x 2", load))
		if c := l.report("b", 1); c.Base != base || changedItem(c, "v/x") != "02" {
			t.Errorf("after %s: %v", after, c)
		}
	}
}

// TestSettledAsSuccess checks that an accepted success stays.
func TestSettledAsSuccess(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "append x 1", loadOf(3, 0, "v/x", "0")))
	l.report("a", 1)
	done := settled("a", 1)
	done.GetSettled().Version = 4 + 1
	l.send(done, l.inNamespace("s", 1, "b", "append x 2", nil))
	if c := l.report("b", 1); c.Base != 4 || changedItem(c, "v/x") != "012" {
		t.Errorf("%v", c)
	}
}
