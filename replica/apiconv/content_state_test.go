package apiconv

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/scheduler"
)

func TestConflictBeginsWithTheEarlierTask(t *testing.T) {
	for state, want := range map[scheduler.TaskState]string{
		scheduler.Queued:    "task pay exists and is queued, ",
		scheduler.Running:   "task pay exists and is running, ",
		scheduler.Succeeded: "task pay exists and has succeeded, ",
		scheduler.Failed:    "task pay exists and has failed, ",
		scheduler.Cancelled: "task pay exists and was cancelled, ",
	} {
		got := OtherTask(&scheduler.TaskRecord{ID: "pay", State: state}, &scheduler.Submit{Namespace: "other"})
		if !strings.HasPrefix(got, want) || !strings.HasSuffix(got, "run twice") {
			t.Errorf("%s: the conflict is %q", state, got)
		}
	}
}

func TestRemovedTaskLendsOnlyItsEncoding(t *testing.T) {
	encode := func(work *api.Work) []byte {
		body, err := proto.Marshal(work)
		if err != nil {
			t.Fatal(err)
		}
		return body
	}
	source, engine := encode(&api.Work{Source: "1"}), encode(&api.Work{Engine: "vm"})
	old := slices.Concat(source, engine)

	w := newJobWorld(t, 1, scheduler.NewestLevel)
	w.do(&scheduler.OpenJob{ID: "first"})
	w.do(&scheduler.Submit{ID: "row", Job: "first", Kind: scheduler.Run, Inputs: 1, Body: old})
	w.do(&scheduler.Complete{Task: "row", Attempt: 1, Worker: "w", Incarnation: 1, Status: scheduler.Permanent})
	w.do(&scheduler.RemoveTask{ID: "row"})

	reordered := &scheduler.Submit{ID: "row", Kind: scheduler.Run, Body: slices.Concat(engine, source)}
	withoutEngine := &scheduler.Submit{ID: "row", Kind: scheduler.Run, Body: source}
	ReuseBodies(w.State, []*scheduler.Submit{reordered, withoutEngine})
	if !bytes.Equal(reordered.Body, old) {
		t.Error("the scheduler would take another encoding for other work")
	}
	if !bytes.Equal(withoutEngine.Body, source) {
		t.Error("the new task gets the engine of the removed one")
	}
}
