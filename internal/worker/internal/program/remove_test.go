package program_test

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestMethodRemovesItsNamespace(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	for _, prefix := range []string{"plain" + tasks.NewID(), u.deploy(tasks.Deployment{}).prefix} {
		isDeployed := !strings.HasPrefix(prefix, "plain")
		call := func(method string, args ...any) tasks.Task {
			task := u.program.Method(method, args...)
			task.Namespace, task.ID = prefix+"a", tasks.NewID()
			return task
		}
		counts := func(info *tasks.Info) (got [3]int) {
			u.must(info.Err())
			u.must(info.Decode(&got))
			return got
		}
		first := counts(u.run(call("Session.Use")))
		if info := u.run(call("Session.End", true)); info.Err() == nil {
			t.Errorf("%s: the call has succeeded", prefix)
		}
		if got, want := counts(u.run(call("Session.Use"))), [3]int{2, 1, first[2]}; got != want {
			t.Errorf("%s: %v after a failed removal, want %v", prefix, got, want)
		}
		if info := u.run(call("Session.End", false)); string(info.Value) != "7" {
			t.Errorf("%s: the removal has the result %q and the error %v", prefix, info.Value, info.Err())
		}
		if _, err := u.Namespace(prefix + "a").Show(t.Context()); !errors.Is(err, tasks.ErrNotFound) {
			t.Errorf("%s: the error for the removed namespace is %v", prefix, err)
		}
		if !isDeployed {
			awaitEnd(t, first[2])
		}
		for range 10 { // the second call often waits at the worker while the first one runs
			_, err := u.Submit(t.Context(), call("Session.End", false))
			u.must(err)
			got := counts(u.run(call("Session.Use")))
			if [2]int(got[:2]) != [2]int{1, 1} {
				t.Errorf("%s: the counts of a new object are %v", prefix, got[:2])
			}
			if isDeployed && got[2] != first[2] {
				t.Errorf("%s: a removal has ended the shared process", prefix)
			}
		}
	}
	u.expectFailure(u.run(tasks.Task{Call: "Remove"}), "call", "farm.RemoveNamespace: only a method")
}

func TestTimerOfOneObjectCannotActForAnother(t *testing.T) {
	tier.Nightly(t)
	d := use(t, sample).deploy(tasks.Deployment{})
	d.must(d.finish(d.task("b", "Session.Use")).Err())
	for i, removes := range []bool{true, false} {
		d.must(d.finish(d.task("a", "Session.Arm", removes)).Err())
		d.must(d.finish(d.task("b", "Session.Fire")).Err())
		var got [3]int
		d.must(d.finish(d.task("b", "Session.Use")).Decode(&got))
		if want := i + 2; got[0] != want {
			t.Errorf("removal %v: the object has counted %d calls, want %d", removes, got[0], want)
		}
	}
}

func TestCallBehindARemovalGoesBack(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	m.adjust = func(a *api.Assign) { a.Namespace, a.Load = "a", &api.Load{} }
	m.assign("t1", &api.Work{Call: "Session.End", Inputs: [][]byte{[]byte("false")}})
	m.assign("t2", &api.Work{Call: "Session.Use"})
	r := m.await(func(in *api.FromWorker) bool { return len(in.Completes) > 0 }).Completes[0]
	if !r.Removes {
		t.Fatalf("the report is %v", r)
	}
	if len(r.Put) > 0 {
		t.Errorf("the removal stores %v", r.Put)
	}
	m.say(&api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: "t1", Attempt: 1}}})
	m.wantReturn()
}
