package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/testutil/tier"
)

func TestVariables(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	run := func(args ...string) commandResult { t.Helper(); return farmCommand(t.Context(), t, f, "", args...) }
	run("set", "c0,c1,d", "x", "1").check(t, 0, "", "")
	run("set", "c*", "x", "2").check(t, 0, "", "")
	run("get", "c0", "x").check(t, 0, "2\n", "")
	run("get", "d,c?", "x").check(t, 0, "d: 1\nc0: 2\nc1: 2\n", "")
	run("get", "--json", "d", "x").check(t, 0, `{"namespace":"d","key":"x","value":1,"type":"int","version":3}`+"\n", "")
	run("get", "d", "y").check(t, 1, "", "farm: get y in d: not found: namespace d has no variable y\n")
	run("get", "z*", "y").check(t, 1, "", "farm: not found: no namespace matches \"z*\"\n")
	run("get", "a,,b", "y").check(t, 2, "", "farm: invalid: \"a,,b\" has an empty name; separate names with single commas\n")
	run("remove", "c*", "x").check(t, 0, "", "")
	run("get", "c0", "x").check(t, 1, "", "farm: get x in c0: not found: namespace c0 has no variable x\n")
	run("remove", "d", "used").check(t, 4, "", "farm: remove used in d: conflict: used is in use by f\n")
	run("set", "d", "func", "1").check(t, 2, "", "farm: set func in d: invalid: func is not a name\n")
	run("ns", "list").check(t, 0, "c0\t2\t0\t99\t0\t\t\t\nc1\t2\t0\t99\t0\t\t\t\nd\t2\t1\t99\t0\t\t\t\n", "")
	run("ns", "list", "--json", "d").check(t, 0, `{"name":"d","version":2,"epoch":0,"items":1,"bytes":99,"queue":0}`+"\n", "")
	run("ns", "show", "d").check(t, 0, "import \"strings\"\nfunc f() {}\nx\tint\t9\t2\n", "farm: namespace d, version 2, 0 bytes, 0 tasks queued\n")
	run("get", "--type", "d", "x").check(t, 0, "int\n", "")
	run("get", "--type", "d,c?", "x").check(t, 1, "d: int\n", "farm: get x in c0: not found: namespace c0 has no variable x\n"+
		"farm: get x in c1: not found: namespace c1 has no variable x\nfarm: 2 of 3 failed\n")
	run("ns", "history", "d").check(t, 0, "3\t1970-01-01T00:00:02.5Z\t1\ttrue\tt3\n2\t1970-01-01T00:00:01Z\t4\tfalse\tt2\n", "")
	run("ns", "history", "--json", "d").check(t, 0, `{"version":3,"made":"1970-01-01T00:00:02.5Z","task":"t3","changed":1,"restorable":true,"namespace":"d"}`+"\n"+
		`{"version":2,"made":"1970-01-01T00:00:01Z","task":"t2","changed":4,"restorable":false,"namespace":"d"}`+"\n", "")
	run("ns", "restore", "--version", "3", "d").check(t, 0, "", "")
	run("ns", "restore", "--version", "2", "d").check(t, 1, "", "farm: restore d: not-found: no longer kept\n")
	run("ns", "fork", "d", "e").check(t, 0, "", "")
	run("get", "e", "x").check(t, 0, "1\n", "")
	run("ns", "fork", "d", "e").check(t, 4, "", "farm: fork d to e: conflict: it exists (\"farm ns remove e\" removes it)\n")
	run("ns", "remove", "e").check(t, 0, "", "")
	run("ns", "remove", "c*", "d").check(t, 0, "", "")
	run("ns", "list").check(t, 0, "", "")
}

func TestExecInMany(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	run := func(args ...string) commandResult { t.Helper(); return farmCommand(t.Context(), t, f, "", args...) }
	run("exec", "a", "1 // value 5").check(t, 0, "5\n", "")
	run("exec", "b,a,b", "1 // print hello\n// value 5").check(t, 0, "b: hello\nb: 5\na: hello\na: 5\n", "")
	run("exec", "b,a", "1 // fail panic no").check(t, 1, "", "b: panic: no\nb: \tat cell:2:3\na: panic: no\na: \tat cell:2:3\nfarm: not changed: b,a\n")
}

// An import restores the exported items. Other files are refused before the command
// connects.
func TestExportAndImport(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	run := func(stdin string, args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, f, stdin, args...)
	}
	delta, err := namespace.SetJSON(nil, "n", []byte("42"))
	if err != nil {
		t.Fatal(err)
	}
	f.vars["a"] = map[string]string{}
	for k, v := range delta.Put {
		f.stored["a"] = append(f.stored["a"], &api.Item{Key: k, Value: v, Version: 1})
	}
	file := filepath.Join(t.TempDir(), "a.farm")
	run("", "ns", "export", "a", file).check(t, 0, "", "farm: namespace a, version 2, 1 items, is in "+file+"\n")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	run("", "ns", "export", "a", "-").check(t, 0, string(text), "")
	run("", "ns", "export", "--json", "a", file).check(t, 0, fmt.Sprintf(`{"namespace":"a","version":2,"items":1,"bytes":%d,"file":%q}`+"\n", len(text), file), "")
	run("", "ns", "import", "b", file).check(t, 0, "", "")
	run(string(text), "ns", "import", "c", "-").check(t, 0, "", "")
	run("", "ns", "export", "b", file+"2").check(t, 0, "", "farm: namespace b, version 2, 1 items, is in "+file+"2\n")
	for _, ns := range []string{"b", "c"} {
		if len(f.stored[ns]) != 1 || f.stored[ns][0].Key != "v/n" || string(f.stored[ns][0].Value) != string(delta.Put["v/n"]) {
			t.Errorf("%s has %v", ns, f.stored[ns])
		}
	}
	run("", "ns", "export", "nothing", file).check(t, 1, "", "farm: namespace nothing: not found: there is no namespace nothing\n")
	var bad strings.Builder
	if err := (&namespace.Export{Name: "a", Items: namespace.Items{"x/n": {1}}}).Write(&bad); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "{}", string(text[:len(text)-1]), bad.String()} {
		if r := run(text, "ns", "import", "d", "-"); r.code != exitRefused || f.stored["d"] != nil {
			t.Errorf("%q: %+v", text, r)
		}
	}
}

// The farm reads all its finished tasks for a list, but only the matching ones for a search.
func TestRemovalOfNamespacesSearchesOnceForAll(t *testing.T) {
	tier.Nightly(t)
	failed := []*api.Task{
		{Id: "s/1", Parent: "s", Namespace: "c7", Source: "message", Finished: 1},
		{Id: "s/2", Parent: "s", Namespace: "c7", Source: "timer", Finished: 2},
		{Id: "s/3", Parent: "s", Namespace: "c2", Source: "request", Finished: 3},
		{Id: "s/4", Parent: "s", Namespace: "c2", Source: "reply", FinalAnswer: true},
		{Id: "s/5", Parent: "s", Namespace: "other", Source: "message"},
		{Id: "s/6", Parent: "s", Namespace: "c5", Source: "message"},
		{Id: "cell", Namespace: "c7", Source: "client"},
	}
	notice := func(name, ids string) string {
		return "farm: failed messages to " + name + " remain, and their retry would create it again: " + ids +
			". See: farm task list --ns " + name + " --state failed\n"
	}
	remove := func(selection string, code int, want string) (searches int) {
		f := newFakeFarm(t)
		f.answers = func(c *api.Call) *api.Reply {
			switch q := c.GetSearchTasks(); {
			case c.GetDrop().GetNamespace() == "c5":
				return refuse(api.Code_DENIED, "no")
			case c.GetListTasks() != nil:
				t.Errorf("the command asks for %v", c)
			case q != nil:
				searches++
				if q.Source == "" || q.List.Namespace == "" {
					t.Errorf("the search %v reads other failures too", q)
				}
				return searchAmong(failed, q)
			}
			return nil
		}
		r := farmCommand(t.Context(), t, f, "", "ns", "remove", selection)
		if r.code != code || !strings.Contains(r.err, want) || strings.Count(r.err, "remain") != strings.Count(want, "remain") {
			t.Errorf("%s: %+v, want %q", selection, r, want)
		}
		return searches
	}
	one := remove("c7", exitDone, notice("c7", "s/2, s/1"))
	many := remove("c{0..299}", exitRefused, notice("c2", "s/3")+notice("c7", "s/2, s/1"))
	if many != one {
		t.Errorf("%d searches for many namespaces, and %d for one", many, one)
	}
}

// searchAmong answers a search by its namespaces and its source.
func searchAmong(all []*api.Task, q *api.SearchTasks) *api.Reply {
	list := &api.TaskList{}
	for _, task := range all {
		hasNamespace := q.List.Namespace == "" || slices.Contains(strings.Split(q.List.Namespace, ","), task.Namespace)
		if hasNamespace && (q.Source == "" || q.Source == task.Source) {
			list.Tasks = append(list.Tasks, task)
		}
	}
	return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
}
