package leases

import (
	"fmt"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/work/resources"
	"farm/scheduler/record"
)

// forgetLink records the namespaces that a worker must forget.
type forgetLink struct {
	link
	forgotten []string
	dropped   []string // working copies
}

func (l *forgetLink) Push(i *api.Instruction) {
	if name := i.GetForget(); name != "" {
		l.forgotten = append(l.forgotten, name)
	}
	if d := i.GetDroppedDraft(); d != nil {
		l.dropped = append(l.dropped, fmt.Sprint(d.Namespace, " ", d.Stretch))
	}
}

// The home worker drops its copy of a removed namespace, even if it has got that copy from an
// earlier leader.
func TestHomeWorkerForgetsAfterANewLeader(t *testing.T) {
	l := newLeader(t)
	l.step(&record.WorkerUp{Worker: "holder", Incarnation: 1, Slots: 1})
	l.step(&record.Submit{ID: "t", Namespace: "n", Kind: record.Run})
	l.step(&record.Complete{Task: "t", Attempt: 1, Worker: "holder", Incarnation: 1, Epoch: 1, Status: record.Success,
		Delta: record.Delta{Put: []record.Item{{Key: "k"}}}})
	l.step(&record.WorkerUp{Worker: "other", Incarnation: 1, Slots: 1})

	l.r.Lead(true, l.now)
	links := map[string]*forgetLink{"holder": {}, "other": {}}
	for worker, k := range links {
		if _, err := l.r.Open(l.s, &api.Hello{Worker: worker, Incarnation: 1}, k, l.now); err != nil {
			t.Fatal(err)
		}
	}
	l.step(&record.Submit{ID: "drop", Namespace: "n", Kind: record.Drop})
	l.wantList("the holder forgets", links["holder"].forgotten, "n")
	l.wantList("the other worker forgets", links["other"].forgotten)
}

func TestFormerHomeWorkerForgetsUnlessTheNamespaceReturns(t *testing.T) {
	l := newLeader(t)
	links, sessions := map[string]*forgetLink{"a": {}, "b": {}}, map[string]*Session{}
	for _, worker := range []string{"a", "b"} {
		l.step(&record.WorkerUp{Worker: worker, Incarnation: 1, Slots: 1, Has: []string{worker}})
		x, err := l.r.Open(l.s, &api.Hello{Worker: worker, Incarnation: 1}, links[worker], l.now)
		if err != nil {
			t.Fatal(err)
		}
		sessions[worker] = x
	}
	runOn := func(id, worker string) {
		l.step(&record.Submit{ID: id, Namespace: "n", Kind: record.Run, Options: &record.TaskOptions{Needs: []string{worker}}})
		n := l.s.Namespace("n")
		l.step(&record.Complete{Task: id, Attempt: 1, Worker: worker, Incarnation: 1, Epoch: n.Epoch, BaseVersion: n.Version, Status: record.Success,
			Delta: record.Delta{Put: []record.Item{{Key: id, Value: make([]byte, resources.CostlyMoveBytes/2)}}}})
	}
	pass := func(d time.Duration) {
		l.now = l.now.Add(d)
		for _, x := range sessions {
			x.RecordMessage(&api.FromWorker{}, l.now)
		}
	}
	runOn("1", "a")
	runOn("2", "a")
	runOn("3", "b")
	pass(formerCopyTime - 1)
	runOn("4", "a")
	pass(formerCopyTime - 1)
	l.wantList("b forgets early", links["b"].forgotten)
	pass(formerCopyTime)
	pass(formerCopyTime)
	l.wantList("the holder forgets", links["a"].forgotten)
	l.wantList("the former holder forgets", links["b"].forgotten, "n")
}

func TestOnlyTheHomeWorkerOfAnOpenStoreIntervalKeepsAnIdleWorkingCopy(t *testing.T) {
	l := newLeader(t)
	l.step(&record.WorkerUp{Worker: "holder", Incarnation: 1, Slots: 1, Has: []string{"level:10", "level:9"}})
	l.step(&record.OpenStep{ID: "l", Group: []string{"n"}, Rounds: 9, StoreEvery: int64(time.Hour), Task: &record.Submit{Kind: record.Run}})
	first := l.s.Head("n")
	l.step(&record.Complete{Task: first.ID, Attempt: 1, Worker: "holder", Incarnation: 1, Epoch: first.Epoch, Status: record.Success})
	l.step(&record.WorkerUp{Worker: "other", Incarnation: 1, Slots: 1})
	open := l.s.WorkingCopyOf(l.s.Head("n")).StoreInterval
	idle := []*api.DraftName{{Namespace: "n", Stretch: open}, {Namespace: "n", Stretch: 0}, {Namespace: "gone", Stretch: open}}
	links := map[string]*forgetLink{"holder": {}, "other": {}}
	for worker, k := range links {
		x, err := l.r.Open(l.s, &api.Hello{Worker: worker, Incarnation: 1}, k, l.now)
		if err != nil {
			t.Fatal(err)
		}
		x.RecordMessage(&api.FromWorker{IdleDrafts: idle}, l.now)
	}
	l.r.Review(l.s, l.now, 0)
	l.r.Review(l.s, l.now, 0) // a question gets one answer
	l.wantList("the holder drops", links["holder"].dropped, "n 0", fmt.Sprint("gone ", open))
	l.wantList("the other worker drops", links["other"].dropped, fmt.Sprint("n ", open), "n 0", fmt.Sprint("gone ", open))
}
