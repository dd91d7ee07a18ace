package tasks

import (
	"testing"

	"google.golang.org/protobuf/proto"
)

func TestScheduleKeepsTheArgumentsOfAMethod(t *testing.T) {
	task := someProgram.Method("Shard.Assign", 1, "two")
	task.Namespace = "n"
	sent, err := task.request(false)
	if err != nil {
		t.Fatal(err)
	}
	again, err := new(readTask(sent)).request(false)
	if err != nil || len(sent.Work.Encoded) != 2 || !proto.Equal(again.Work, sent.Work) {
		t.Errorf("the work %v becomes %v, %v", sent.Work, again.GetWork(), err)
	}
}
