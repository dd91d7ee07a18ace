package scheduler

import (
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/names"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Below the level, the state must stay that of older nodes.
func TestInterruptedUploadsEnd(t *testing.T) {
	for _, level := range []uint64{since.EndedUploads - 1, since.EndedUploads} {
		s := mustLoad(plainRecords{})
		own, other := chunk.Hash{1}, chunk.Hash{2}
		for _, c := range []record.Command{
			&record.RaiseLevel{Level: level},
			&record.OpenJob{ID: "j"},
			&record.Upload{Owner: names.JobUploader("j"), Hash: own, FileBytes: 100},
			&record.Upload{Owner: names.JobUploader("k"), Hash: other, FileBytes: 100},
			&record.CancelJob{ID: "j"},
			&record.RemoveJob{ID: "j"},
		} {
			if r := s.Step(c); r.Code != record.OK {
				t.Fatalf("%T: %v", c, r)
			}
			s = mustLoad(s.settled())
		}
		ends := level >= since.EndedUploads
		if s.Needed(own) != ends || s.Needed(other) {
			t.Errorf("level %d: the job's chunk is gone: %v; the other one: %v", level, s.Needed(own), s.Needed(other))
		}
		if r := s.Step(&record.EndUploads{}); s.Needed(other) != ends {
			t.Errorf("level %d: EndUploads: %v", level, r)
		}
	}
}
