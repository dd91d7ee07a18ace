package apiconv

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler/record"
)

func TestRetryTakesTheCheckpointsOfTheFailedInputs(t *testing.T) {
	one := []byte("1")
	body, _ := proto.Marshal(&api.Work{Call: "F", Inputs: [][]byte{one, one, one}})
	outcome, _ := proto.Marshal(&api.Outcome{Results: [][]byte{nil, one, nil}, Failed: []*api.InputError{{Index: 0}, {Index: 2}}})
	task := &record.Task{ID: "j.0", State: record.Failed, Body: body, Outcome: outcome}
	commands, err := ReplaceCommands(&api.RetryJob{Id: "j", Round: 1}, task)
	if err != nil {
		t.Fatal(err)
	}
	keepCheckpoints(commands, task)
	if c := commands[0]; !slices.Equal(c.Checkpoints, []uint32{0, 2}) || c.Items[1].ID != "j.0/2/r1" {
		t.Errorf("%+v", c)
	}
}

func TestWorkerOfTheThirdReleaseCannotCountItsFiles(t *testing.T) {
	got := Discarded(&api.Complete{Ending: api.Ending_SUCCESS, Outcome: &api.Outcome{Discarded: "a"}})
	if got != (record.DiscardedFiles{Count: 1, More: true}) {
		t.Errorf("%+v", got)
	}
}
