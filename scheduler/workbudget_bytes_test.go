package scheduler

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func setLayer(id, namespace string, size int) *record.Submit {
	d := record.Delta{Put: []record.Item{{Key: "layer", Value: make([]byte, size)}}}
	return &record.Submit{ID: id, Kind: record.Patch, Namespace: namespace, Body: d.Encode()}
}

// differingBytes returns the bytes of the records that only one of two states has.
func differingBytes(a, b plainRecords) (n int) {
	for _, pair := range [][2]plainRecords{{a, b}, {b, a}} {
		for key, value := range pair[0] {
			if !bytes.Equal(value, pair[1][key]) {
				n += len(value)
			}
		}
	}
	return n
}

func TestOneEntryChangesOnePortionOfBytes(t *testing.T) {
	const trials, layer = 12, 100_000
	for level, isBounded := range map[uint64]bool{since.WeighedChanges - 1: false, since.WeighedChanges: true} {
		f := smallFarm{mustLoad(plainRecords{}), t}
		f.must(&record.RaiseLevel{Level: level}, &record.SetMemory{Bytes: crowdMemory, Node: "n1"}, setLayer("model", "model", layer),
			&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: trials})
		restore := &record.Submit{Kind: record.Restore, Body: record.RestoreBody(1)}
		changes := []*record.Submit{{Kind: record.Fork, Body: record.ForkBody("model")}, setLayer("", "", 1), restore, {Kind: record.Run}, restore, {Kind: record.Drop}}
		for _, c := range changes {
			before, most := f.state.settled(), 0
			f.state.Advance(0)
			for i := range trials {
				c.ID, c.Namespace = fmt.Sprint("t", f.state.Order), fmt.Sprint("trial", i)
				f.must(c)
			}
			for range trials {
				for _, x := range f.state.Assigned("w") {
					report := success(x, 0)
					report.Epoch, report.BaseVersion = x.Epoch, f.state.ContentVersion(x.Namespace).Version
					report.Delta.Delete = []string{"layer"}
					f.state.Step(report)
				}
				after := f.state.settled()
				before, most = after, max(most, differingBytes(before, after))
				f.state = mustLoad(f.state.settled())
				f.state.Advance(0)
			}
			if (most < 4*layer) != isBounded || f.state.Counts().Succeeded != f.state.Order {
				t.Errorf("kind %d at level %d: an entry changes %d bytes, and %d of %d tasks succeed",
					c.Kind, level, most, f.state.Counts().Succeeded, f.state.Order)
			}
		}
	}
}

func TestLargeTransactionKeepsItsHistoryIfItFits(t *testing.T) {
	for _, x := range []struct {
		level     uint64
		megabytes int
		refusal   string
	}{
		{level: since.WeighedChanges - 1, megabytes: 34},
		{level: since.WeighedChanges, megabytes: 33},
		{level: since.WeighedChanges, megabytes: 34, refusal: "too little memory to keep all values that transaction wipe replaced"},
	} {
		f := smallFarm{mustLoad(plainRecords{}), t}
		f.must(&record.RaiseLevel{Level: x.level}, &record.SetMemory{Bytes: crowdMemory, Node: "n1"})
		run := func(c *record.Submit) *record.Task {
			f.state.Advance(0)
			f.must(c)
			return f.state.Task(c.ID)
		}
		var writes []record.Write
		for i := range x.megabytes {
			name := fmt.Sprintf("n%02d", i)
			run(setLayer(name, name, 1_000_000))
			writes = append(writes, record.Write{Namespace: name, Delta: record.Delta{Delete: []string{"layer"}}})
		}
		if got := run((&record.Access{Writes: writes}).CommitTask("wipe")).State; got != record.Succeeded {
			t.Fatalf("%+v: the transaction is %s", x, got)
		}
		restore := run(&record.Submit{ID: "undo", Kind: record.Restore, Namespace: "n32", Body: record.RestoreBody(1)})
		_, refusal := restore.Refusal()
		if (restore.State == record.Succeeded) != (x.refusal == "") || !strings.Contains(refusal, x.refusal) {
			t.Errorf("%+v: the restore is %s with %q", x, restore.State, refusal)
		}
	}
}

// Under ulimit -d of 1 GiB, a real node stores 270 MB of history at once, and dies of 300 MB. With
// 230 MB in its memory budget, 150 MB just fit.
func TestHistoryBudgetIsNearTheCapacityOfANode(t *testing.T) {
	for used, fitting := range map[uint64]uint64{0: 270e6, 230e6: 150e6} {
		f := newSmallFarm(t, 288<<20, 1)
		f.state.memory.Count(&record.Task{State: record.Queued, Body: make([]byte, used*8/9)}) // a body counts an eighth more
		if got := f.state.historyBudget(); got > fitting || got < fitting*3/4 {
			t.Errorf("with %d bytes in the account the budget is %d, want a little less than %d", used, got, fitting)
		}
	}
}

func TestTransactionCannotRemoveMoreThanANodeHolds(t *testing.T) {
	f := newSmallFarm(t, crowdMemory, 1)
	var writes []record.Write
	for i := range 11 {
		name := fmt.Sprintf("n%02d", i)
		f.state.Advance(0)
		f.must(setLayer(name, name, 1))
		f.state.namespaces.Get(name).Items = record.MaxItems // as if it were full
		writes = append(writes, record.Write{Namespace: name, Drop: true})
	}
	f.must((&record.Access{Writes: writes}).CommitTask("all"), (&record.Access{Writes: writes[:10]}).CommitTask("some"))
	if code, _ := f.state.Task("all").Refusal(); code != record.Limit || f.state.Task("some").State != record.Succeeded {
		t.Errorf("the large transaction gets %q, and the small one is %s", code, f.state.Task("some").State)
	}
}

func TestResumedOutcomesComeInPortions(t *testing.T) {
	s := newStepScene(t)
	outcome := make([]byte, s.smallWorkBudget())
	s.do(&record.OpenStep{ID: "l", Group: trio})
	for position, name := range trio {
		s.part("l", position)
		s.do(s.logReport(s.state.Head(name).ID, name))
		failure := s.logReport(s.state.Head(name).ID)
		failure.Status, failure.Delta, failure.Outcome = record.Permanent, record.Delta{}, outcome
		s.do(failure)
	}
	s.wait(1)
	s.do(loopOf(0, true))
	for entry := 1; entry <= len(trio); entry++ {
		if got := len(s.heads()); got != entry {
			t.Fatalf("%d entries resume %d messages", entry, got)
		}
		s.wait(1)
	}
}
