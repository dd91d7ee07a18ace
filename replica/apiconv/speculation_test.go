package apiconv

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/command/here"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A leader must not propose SpeculateJob for a job with --here, whatever the client has checked.
func TestSpeculateJobIsRefused(t *testing.T) {
	inFolder, err := proto.Marshal(&api.JobSpec{Here: &api.Here{}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		spec []byte
		on   bool
		want error
	}{
		{inFolder, true, here.ErrSpeculation},
		{inFolder, false, nil},
		{nil, true, nil},
	} {
		s, err := scheduler.Load(record.MapRecords{})
		if err != nil {
			t.Fatal(err)
		}
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		s.Step(&record.OpenJob{ID: "j", Body: c.spec})
		op := OperationOf(&api.Call{Op: &api.Call_LimitJob{LimitJob: &api.LimitJob{Id: "j", Speculate: &c.on}}})
		if _, err := op.Command(s, 0); !errors.Is(err, c.want) {
			t.Errorf("spec %q, on %v: %v, want %v", c.spec, c.on, err, c.want)
		}
	}
}
