package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
)

// TestParkedTasks checks "farm task retry" and "farm task remove", for single tasks and for
// all.
func TestParkedTasks(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	for id, state := range map[string]string{"a": "failed", "b": "failed", "c": "cancelled", "d": "succeeded"} {
		f.tasks[id] = &api.Task{Id: id, State: state, Awaits: nil}
	}
	run := func(args ...string) commandResult {
		return farmCommand(t.Context(), t, f, "", append([]string{"task"}, args...)...)
	}
	run("retry", "a").check(t, 0, "", "")
	run("retry", "--json", "c").check(t, 0, `{"id":"c","state":"queued"}`+"\n", "")
	if r := run("retry", "d"); r.code != exitRefused || !strings.Contains(r.err, "succeeded") {
		t.Errorf("%+v", r)
	}
	if r := run("remove", "no"); r.code != 0 {
		t.Errorf("a drop of what is gone: %+v", r)
	}
	run("retry", "--all").check(t, 0, "b\n", "farm: retried 1 task\n")
	f.tasks["a"].State, f.tasks["b"].State = "failed", "failed"
	run("remove", "--all", "-o", "{{.id}}").check(t, 0, "b\na\n",
		"farm: the IDs of removed tasks no longer prevent duplicates; removed by source: unknown 2\nfarm: removed 2 tasks\n")
	if f.tasks["a"] != nil || f.tasks["d"] == nil {
		t.Errorf("%v", f.tasks)
	}
	for _, bad := range [][]string{{"retry"}, {"retry", "--all", "a"}, {"remove", "--ns", "x", "a"}, {"remove", "--all", "--state", "queued"},
		{"remove", "--state", "failed"}, {"cancel", "--all", "--state", "failed"}, {"cancel", "--queue", "q", "a"}, {"retry", "--label", "no label", "a"}} {
		if r := run(bad...); r.code != exitUsage {
			t.Errorf("%q: %+v", bad, r)
		}
	}
}

// TestChangeSelectedTasks checks that cancel, retry and remove change all tasks that a filter
// selects.
func TestChangeSelectedTasks(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	for id, state := range map[string]string{"a": "running", "b": "failed", "c": "running", "d": "succeeded"} {
		f.tasks[id] = &api.Task{Id: id, State: state, Queue: "mail"}
	}
	f.tasks["c"].Queue = "other"
	run := func(args ...string) commandResult {
		return farmCommand(t.Context(), t, f, "", append([]string{"task"}, args...)...)
	}
	run("cancel", "--queue", "mail").check(t, 0, "a\n", "farm: cancelled 1 task in queue mail\n")
	run("retry", "--queue", "mail", "--label", "gpu=1", "--key", "k").check(t, 0, "b\n", "farm: retried 1 task in queue mail with key k with gpu=1\n")
	run("remove", "--queue", "none").check(t, 0, "", "farm: removed 0 tasks in queue none\n")
	q := f.calls[len(f.calls)-1].GetListTasks()
	if q.GetQueue() != "none" || q.GetState() != "failed" {
		t.Errorf("%v", q)
	}
	run("list", "--handler", "resize", "--label", "gpu=1", "--key", "k", "--state", "cancelled")
	q = f.calls[len(f.calls)-1].GetListTasks()
	if q.GetKey() != "k" || q.GetState() != "cancelled" || fmt.Sprint(q.GetNeeds()) != "[label:gpu=1 handler:resize]" {
		t.Errorf("%v", q)
	}
}

func TestTaskVerbs(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := newFakeFarm(t)
		run := func(args ...string) commandResult { t.Helper(); return farmCommand(t.Context(), t, f, "", args...) }
		run("submit", "--detach", "--id", "a", "-c", "1 // value 5\n// print out")
		run("submit", "--detach", "--id", "b", "-c", "1 // fail panic no")
		run("submit", "--detach", "--id", "c", "-c", "1 // never")
		run("task", "wait", "a").check(t, 0, "5\n", "")
		run("task", "wait", "b").check(t, 1, "", "panic: no\n\tat cell:2:3\n")
		run("task", "wait", "d").check(t, 1, "", "farm: wait for d: not found: there is no task d\n")
		if r := run("task", "wait", "--timeout", "20ms", "c"); r.code != exitUnreachable || !strings.Contains(r.err, "timed out") {
			t.Errorf("wait with a timeout: %+v", r)
		}
		run("task", "list").check(t, 0, "a\tsucceeded\t\t\t1\tn1\t1970-01-01T00:00:01.000000001Z\t500ms\t5\n"+
			"b\tfailed\t\t\t1\tn1\t1970-01-01T00:00:01.000000001Z\t500ms\tpanic: no\n"+
			"c\trunning\t\t\t1\tn1\t1970-01-01T00:00:01.000000001Z\t\t\n", "")
		run("logs", "a").check(t, 0, "out\n", "")
		run("task", "cancel", "a", "b").check(t, 0, "", "")
		run("task", "cancel", "d").check(t, 1, "", "farm: cancel d: not found: there is no task d\n")
		if r := run("task", "show", "a"); r.code != 0 || !strings.Contains(r.out, "value      5\n") {
			t.Errorf("show: %+v", r)
		}
		run("submit", "--detach", "--id", "a/1", "-c", "1 // value 5")
		if r := run("task", "show", "a/1"); !strings.Contains(r.out, "parent     a\n") {
			t.Errorf("show of a child: %+v", r)
		}
		var v struct {
			State, Parent string
			Error         *struct{ Kind string }
		}
		if r := run("task", "show", "--json", "a/1"); json.Unmarshal([]byte(r.out), &v) != nil || v.Parent != "a" {
			t.Errorf("show --json of a child: %+v", r)
		}
		if r := run("task", "show", "--json", "b"); json.Unmarshal([]byte(r.out), &v) != nil || v.State != "failed" || v.Error.Kind != "panic" {
			t.Errorf("show --json: %+v", r)
		}
	})
}
