package replica

import (
	"fmt"
	"runtime"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

// Set requests that wait for their turn in a namespace need no goroutines.
func TestWaitingSetsNeedNoGoroutines(t *testing.T) {
	tier.Nightly(t)
	n := startNode(t, t.TempDir())
	cl := dial(t, n.API())
	if r := cl.set("s", "c0", "x", "0"); r.Error != nil {
		t.Fatal(r.Error)
	}
	drain := func(undo bool) {
		if r := cl.call(&api.Call{Op: &api.Call_DrainWorker{DrainWorker: &api.DrainWorker{Worker: n.ID(), Undo: undo}}}); r.Error != nil {
			t.Fatal(r.Error)
		}
	}
	eventually(t, "the node's worker connects", func() bool { return n.dispatch.Attached()[n.ID()].Up })
	drain(false)
	cl.call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "first", Namespace: "c0", Work: &api.Work{Source: "x++"}}}})
	g, err := cl.Do(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	const sets = 5000
	before := runtime.NumGoroutine()
	calls := &api.Calls{}
	for i := range sets {
		calls.Calls = append(calls.Calls, &api.Call{Seq: uint64(i + 1), Op: &api.Call_Set{Set: &api.SetKey{Id: fmt.Sprint("s", i), Namespace: "c0", Key: "x", Json: []byte("1")}}})
	}
	if err := g.Send(calls); err != nil {
		t.Fatal(err)
	}
	eventually(t, "all sets wait", func() bool {
		return cl.call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus().Queued == sets+1
	})
	if more := runtime.NumGoroutine() - before; more > sets/20 {
		t.Errorf("%d waiting sets need %d goroutines", sets, more)
	}
	drain(true)
	for answered := 0; answered < sets; {
		m, err := g.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range m.Replies {
			if r.Error != nil || r.GetTask().State != "succeeded" {
				t.Fatal(r)
			}
			answered++
		}
	}
	if got := cl.get("c0", "x"); got != "1" {
		t.Errorf("x is %s", got)
	}
}

// A method of the variable's type decodes the JSON, while other requests create variables.
func TestConcurrentSetsByMethods(t *testing.T) {
	tier.Nightly(t)
	n := startNode(t, t.TempDir())
	cl := dial(t, n.API())
	source := "type twice struct{ N int }\nfunc (x *twice) UnmarshalJSON(b []byte) error { x.N = 2 * len(b); return nil }\nx := twice{}"
	if x := cl.cell("c", "c0", source); x.State != "succeeded" {
		t.Fatal(x.Error)
	}
	t.Run("sets", func(t *testing.T) {
		for i := range 40 {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				t.Parallel()
				key := "x"
				if i%4 > 0 {
					key = fmt.Sprint("v", i)
				}
				if r := cl.set(fmt.Sprint("s", i), "c0", key, "123"); r.Error != nil || r.GetTask().State != "succeeded" {
					t.Error(r)
				}
			})
		}
	})
	if x := cl.cell("n", "c0", "x.N"); string(x.Value) != "6" {
		t.Errorf("x.N is %s", x.Value)
	}
}
