package apiconv

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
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

func TestRemovedTaskLendsItsBodyToNoNewTask(t *testing.T) {
	encode := func(work *api.Work) []byte {
		body, err := proto.Marshal(work)
		if err != nil {
			t.Fatal(err)
		}
		return body
	}
	old, asked := encode(&api.Work{Source: "1", Engine: "yaegi"}), encode(&api.Work{Source: "1"})
	w := newJobWorld(t, 1)
	bodyOfSubmission := func() []byte {
		c := &scheduler.Submit{ID: "row", Kind: scheduler.Run, Body: asked}
		ReuseBodies(w.State, []*scheduler.Submit{c})
		return c.Body
	}
	w.do(&scheduler.OpenJob{ID: "first"})
	w.do(&scheduler.Submit{ID: "row", Job: "first", Kind: scheduler.Run, Inputs: 1, Body: old})
	w.do(&scheduler.Complete{Task: "row", Attempt: 1, Worker: "w", Incarnation: 1, Status: scheduler.Permanent})
	if !bytes.Equal(bodyOfSubmission(), old) {
		t.Error("the scheduler would take the repetition for other work")
	}
	w.do(&scheduler.RemoveTask{ID: "row"})
	if !bytes.Equal(bodyOfSubmission(), asked) {
		t.Error("the new task gets the engine of the removed one")
	}
}
