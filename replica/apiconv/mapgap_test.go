package apiconv

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A farm of release 0.9 has deleted a removed batch, so the search needs two requests.
func TestSearchCrossesALongGap(t *testing.T) {
	const last, levelOfRelease = maxGapProbes + 10, 9
	s, err := scheduler.Load(record.MapRecords{})
	if err != nil {
		t.Fatal(err)
	}
	batch := func(first, inputs uint64) *record.Submit {
		body, _ := proto.Marshal(&api.Work{First: first, Inputs: slices.Repeat([][]byte{[]byte("1")}, int(inputs))})
		return &record.Submit{ID: mapTaskID("j", first), Job: "j", Kind: record.Run, Body: body, Inputs: inputs,
			Options: &record.TaskOptions{Span: record.Span{First: first, Count: inputs}}}
	}
	for _, c := range []record.Command{&record.RaiseLevel{Level: levelOfRelease}, &record.OpenJob{ID: "j"}, batch(0, last), batch(last, 1),
		batch(last+2, 1), &record.Cancel{ID: "j.0"}, &record.RemoveTask{ID: "j.0"}, &record.RaiseLevel{Level: record.NewestLevel}} {
		if r := s.Step(c); r.Code != record.OK {
			t.Fatalf("%T: %+v", c, r)
		}
	}
	for from, want := range map[uint64]*api.TaskList{
		0:            {Next: fmt.Sprint(maxGapProbes)},
		maxGapProbes: {Tasks: []*api.Task{{Id: mapTaskID("j", last), First: last}}},
		last + 1:     {}, // this input is still on its way
	} {
		if got := skipGap(&api.ListMapTasks{Job: "j", First: from})(s).GetTasks(); !proto.Equal(got, want) {
			t.Errorf("from %d: %v, want %v", from, got, want)
		}
	}
}
