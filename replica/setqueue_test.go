package replica

import (
	"fmt"
	"sync"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

// Many clients create variables in one namespace, while cells change it. All requests succeed,
// and no failed task remains.
func TestConcurrentSetsOfNewVariables(t *testing.T) {
	tier.Nightly(t)
	n := startNode(t, t.TempDir())
	cl := dial(t, n.API())
	const sets = 600
	var wg sync.WaitGroup
	for i := range sets {
		wg.Go(func() {
			if r := cl.set(fmt.Sprint("s", i), "c0", fmt.Sprint("v", i%(sets/2)), fmt.Sprint(i%(sets/2))); r.Error != nil {
				t.Errorf("set %d: %v", i, r.Error)
			}
		})
	}
	for i := range 20 {
		wg.Go(func() {
			if x := cl.cell(fmt.Sprint("c", i), "c0", fmt.Sprintf("w%d := %d", i, i)); x.State != "succeeded" {
				t.Errorf("cell %d: %v", i, x.Error)
			}
		})
	}
	wg.Wait()
	for i := range sets / 2 {
		if got := cl.get("c0", fmt.Sprint("v", i)); got != fmt.Sprint(i) {
			t.Errorf("v%d is %s", i, got)
		}
	}
	list := cl.call(&api.Call{Op: &api.Call_ListTasks{ListTasks: &api.ListTasks{State: "failed"}}}).GetTasks()
	if len(list.Tasks) > 0 {
		t.Errorf("%d tasks have failed, such as %v", len(list.Tasks), list.Tasks[0])
	}
}

// The work for concurrent sets does not grow with the number of variables. Allocations measure that
// work: to read an item needs at least one.
func TestSetsShareTheirReads(t *testing.T) {
	tier.Nightly(t)
	cl := dial(t, startNode(t, t.TempDir()).API())
	stream, err := cl.Do(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	const variables = 2000
	round := 0
	allocations := testing.AllocsPerRun(1, func() { // an additional first run creates the variables
		round++
		var m api.Calls
		for i := range variables {
			set := &api.SetKey{Id: fmt.Sprint("s", round, "-", i), Namespace: "c0", Key: fmt.Sprint("v", i), Json: fmt.Append(nil, round)}
			m.Calls = append(m.Calls, &api.Call{Op: &api.Call_Set{Set: set}})
		}
		if err := stream.Send(&m); err != nil {
			t.Fatal(err)
		}
		for left := variables; left > 0; {
			r, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			left -= len(r.Replies)
		}
	})
	if each, got := allocations/variables, cl.get("c0", "v7"); each > variables/2 || got != "2" {
		t.Errorf("each set made %.0f allocations, and v7 is %s", each, got)
	}
}

// Functions in variables need declarations. Setting another variable must not remove them.
func TestSetKeepsFunctions(t *testing.T) {
	tier.Nightly(t)
	n := startNode(t, t.TempDir())
	cl := dial(t, n.API())
	cells := 0
	run := func(source, want string) {
		t.Helper()
		cells++
		if x := cl.cell(fmt.Sprint("c", cells), "c0", source); x.State != "succeeded" || string(x.Value) != want {
			t.Errorf("%s: %v %s", source, x.Error, x.Value)
		}
	}
	run("k := 1; next := func() int { k++; return k }; var other, gone any = next, func() int { return 0 }", "")
	for i, key := range []string{"x", "x", "other", "gone"} {
		if r := cl.set(fmt.Sprint("s", i), "c0", key, fmt.Sprint(i)); r.Error != nil {
			t.Fatal(r.Error)
		}
		run("next()", fmt.Sprint(i+2))
	}
}
