package taskindex

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// newBank returns a state in which acct-1 has declined a call, set a timer, and sent two messages
// of which one has failed.
func newBank(t *testing.T) *indexedState {
	program := []byte("program")
	hash := chunk.HashOf(program)
	executable := record.Executable{Arch: "amd64", Content: chunk.Manifest{Size: uint64(len(program)), Chunks: []chunk.Hash{hash}}}
	d := record.Deployment{Pattern: "acct-*", Needs: []string{"kind:program"}, Attached: &record.Attachments{Program: []record.Executable{executable}}}
	d.Methods = []string{"A.Pay", "A.Take"}
	call := func(id, namespace, method string, delay time.Duration) *record.Submit {
		return &record.Submit{ID: id, Namespace: namespace, Kind: record.Run, Body: kinds.WithCallFirst(nil, method), Delay: int64(delay),
			Options: &record.TaskOptions{Work: "program", Needs: d.Needs}}
	}
	f := newIndexedState(t, record.NewestLevel)
	f.apply(&record.Upload{Hash: hash, Bytes: program}, &record.Deploy{Deployment: d}, workerUp("w", 4, d.Needs...))
	f.apply(call("declined", "acct-1", "A.Pay", 0))
	f.apply(f.report("declined", "error: no money"))
	f.apply(call("accepted", "acct-1", "A.Pay", 0))
	c := f.report("accepted", "")
	c.Duration = 7
	c.Submits = []*record.Submit{call("timer", "acct-1", "A.Pay", time.Hour), call("lost", "acct-2", "A.Take", 0), call("slow", "acct-3", "A.Take", 0)}
	f.apply(c)
	f.apply(f.report("lost", "error: closed"))
	return f
}

func TestCancelledTimerIsNoLatestCall(t *testing.T) {
	f := newBank(t)
	f.apply(&record.Cancel{ID: "timer"})
	a := f.ask(&api.Call{Op: &api.Call_GetActivity{GetActivity: &api.GetActivity{Namespace: "acct-1"}}}, nil).GetActivity()
	if len(a.Latest) != 2 || a.Latest[0].Id != "accepted" {
		t.Errorf("the latest calls are %v, want accepted and declined", a.Latest)
	}
}

func TestActivityOfAnObject(t *testing.T) {
	f := newBank(t)
	check := func(namespace string, token *record.Token, want string) {
		t.Helper()
		a := f.ask(&api.Call{Op: &api.Call_GetActivity{GetActivity: &api.GetActivity{Namespace: namespace}}}, token).GetActivity()
		var ids [4][]string
		for i, list := range [][]*api.Task{a.Timers, a.Unfinished, a.Latest, a.Failed} {
			for _, x := range list {
				ids[i] = append(ids[i], x.Id)
			}
		}
		if got := fmt.Sprint(ids); got != want {
			t.Errorf("%s has %s, want %s", namespace, got, want)
		}
	}
	for range 2 {
		check("acct-1", nil, "[[timer] [slow] [accepted declined] [lost]]")
		check("acct-2", nil, "[[] [] [lost] [lost]]")
		check("acct-1", tokenFor("acct-1", "*"), "[[timer] [] [accepted declined] []]")
		check("acct-1", tokenFor("acct-1", "other"), "[[] [] [] []]")
		if ids, _ := f.searchAll(&api.SearchTasks{Method: "A.Take"}, nil); fmt.Sprint(ids) != "[slow lost]" {
			t.Errorf("the calls of A.Take are %v", ids)
		}
		f.reload()
		f.index.Build(t.Context())
	}
}

func TestCallsOfTheLastHour(t *testing.T) {
	tier.NoRace(t, "only inlining avoids the counted allocations")
	f := newBank(t)
	call := &api.Call{Op: &api.Call_CountCalls{CountCalls: &api.CountCalls{Pattern: "acct-*"}}}
	want := &api.CallCounts{Methods: []*api.MethodCounts{{Method: "A.Pay", Calls: 2, Errors: 1, Mean: 7, Longest: 7}, {Method: "A.Take", Calls: 1, Failures: 1}}}
	if got := f.ask(call, nil).GetCallCounts(); !proto.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	for pattern, methods := range map[string]int{"a*": 2, "acct-1*": 0, "cart-*": 0} {
		other := &api.Call{Op: &api.Call_CountCalls{CountCalls: &api.CountCalls{Pattern: pattern}}}
		if got := f.ask(other, nil).GetCallCounts(); len(got.Methods) != methods {
			t.Errorf("%s has %v, want %d methods", pattern, got, methods)
		}
	}
	if n := testing.AllocsPerRun(10, func() { f.index.data.tallyOf(f.state.Task("slow"), f.now) }); n > 0 {
		t.Errorf("counting a call takes %v allocations", n)
	}
	f.pass(time.Hour)
	if got := f.ask(call, nil).GetCallCounts(); len(got.Methods) > 0 {
		t.Errorf("an hour later: %v", got)
	}
}
