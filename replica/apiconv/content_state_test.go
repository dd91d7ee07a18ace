package apiconv

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler/record"
)

func TestConflictBeginsWithTheEarlierTask(t *testing.T) {
	for state, want := range map[record.TaskState]string{
		record.Queued:    "task pay exists and is queued, ",
		record.Running:   "task pay exists and is running, ",
		record.Succeeded: "task pay exists and has succeeded, ",
		record.Failed:    "task pay exists and has failed, ",
		record.Cancelled: "task pay exists and was cancelled, ",
	} {
		got := TaskConflict(&record.Task{ID: "pay", State: state}, &record.Submit{Namespace: "other"})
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
		c := &record.Submit{ID: "row", Kind: record.Run, Body: asked}
		ReuseBodies(w.State, []*record.Submit{c})
		return c.Body
	}
	w.do(&record.OpenJob{ID: "first"})
	w.do(&record.Submit{ID: "row", Job: "first", Kind: record.Run, Inputs: 1, Body: old})
	w.do(&record.Complete{Task: "row", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Permanent})
	if !bytes.Equal(bodyOfSubmission(), old) {
		t.Error("the scheduler would take the repetition for other work")
	}
	w.do(&record.RemoveTask{ID: "row"})
	if !bytes.Equal(bodyOfSubmission(), asked) {
		t.Error("the new task gets the engine of the removed one")
	}
}
