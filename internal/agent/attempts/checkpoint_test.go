package attempts

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
)

func TestCheckpointCalls(t *testing.T) {
	out := &outbox{}
	tr := New(out, 1)
	start := func(in *api.Assign) *Attempt {
		tr.Handle(assign(in), time.Time{})
		a := tr.Next()
		tr.Start(a, nil, time.Time{})
		*out = nil
		return a
	}
	var answers []string
	ask := func(a *Attempt, data string) *CheckpointCall {
		return tr.AskCheckpoint(a, 0, []byte(data), nil, func(r *api.CheckpointReply) { answers = append(answers, data+":"+string(r.Data)+r.Error.GetMessage()) })
	}
	reply := func(number uint64) {
		tr.Handle(&api.Instruction{Do: &api.Instruction_Checkpoint{Checkpoint: &api.CheckpointReply{Number: number, Data: []byte("ok")}}}, time.Time{})
	}

	a := start(&api.Assign{Task: "a"})
	ask(a, "") // needs no request
	ask(a, "one")
	tr.Withdraw(ask(a, "two"))
	ask(a, "")
	out.expect(t, "checkpoint 1 one", "checkpoint 2 two", "checkpoint 3 ")
	tr.Resume()
	out.expect(t, "started a.1", "checkpoint 1 one", "checkpoint 3 ")
	reply(1)
	reply(1)
	reply(2)
	tr.Return(a)
	ask(a, "late")

	again := start(&api.Assign{Task: "a"}) // the leader has missed the return
	ask(again, "again")
	tr.Finish(again, Report{Complete: &api.Complete{Task: "a", Attempt: 1}}, time.Time{})
	out.expect(t, "checkpoint 4 again", "report a.1")

	const over = ":the attempt is over"
	if want := []string{":", "one:ok", over, "late" + over, "again" + over}; !slices.Equal(answers, want) {
		t.Errorf("the answers are %q, want %q", answers, want)
	}
}

func TestBasisCoversWhatCanChange(t *testing.T) {
	shared := func(s *api.Stamp) *api.Shared { return &api.Shared{Namespaces: []*api.SharedNamespace{{Stamp: s}}} }
	list := []*api.Assign{{},
		{Shared: shared(&api.Stamp{Namespace: "n"})}, {Shared: shared(&api.Stamp{Namespace: "m"})},
		{Shared: shared(&api.Stamp{Namespace: "n", Version: 1})}, {Shared: shared(&api.Stamp{Namespace: "n", Changed: 1})},
		{After: []*api.Dependency{{Task: "d", Missing: "it failed"}}}, {After: []*api.Dependency{{Task: "d", Value: []byte("1")}}},
		{After: []*api.Dependency{{Task: "d", LargeResult: &api.Manifest{Hashes: []byte("1")}}}},
	}
	for i, a := range list {
		for j, b := range list {
			if bytes.Equal(checkpointBasis(a), checkpointBasis(b)) != (i == j) {
				t.Errorf("the bases of %v and %v", a, b)
			}
		}
	}
}
