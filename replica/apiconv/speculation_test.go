package apiconv

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/command/here"
	"farm/internal/work/feature"
	"farm/scheduler"
)

// A leader must not propose SpeculateJob beside a node of a release, nor for a job with --here, whatever the client has checked.
func TestSpeculateJobIsRefused(t *testing.T) {
	inFolder, err := proto.Marshal(&api.JobSpec{Here: &api.Here{}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		level uint64
		spec  []byte
		on    bool
		want  error
	}{
		{scheduler.Speculation - 1, nil, true, feature.Speculation.Refusal()},
		{scheduler.Speculation - 1, nil, false, feature.Speculation.Refusal()},
		{scheduler.Speculation, inFolder, true, here.ErrSpeculation},
		{scheduler.Speculation, inFolder, false, nil},
		{scheduler.Speculation, nil, true, nil},
	} {
		s, err := scheduler.Load(memoryRecords{})
		if err != nil {
			t.Fatal(err)
		}
		s.Step(&scheduler.RaiseLevel{Level: c.level})
		s.Step(&scheduler.OpenJob{ID: "j", Body: c.spec})
		op := OperationOf(&api.Call{Op: &api.Call_LimitJob{LimitJob: &api.LimitJob{Id: "j", Speculate: &c.on}}})
		if _, err := op.Command(s, 0); !errors.Is(err, c.want) {
			t.Errorf("level %d, spec %q, on %v: %v, want %v", c.level, c.spec, c.on, err, c.want)
		}
	}
}
