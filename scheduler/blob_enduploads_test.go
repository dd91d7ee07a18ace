package scheduler

import (
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/names"
)

// Below the level, the state must stay that of older nodes.
func TestInterruptedUploadsEnd(t *testing.T) {
	for _, level := range []uint64{EndedUploads - 1, EndedUploads} {
		s := mustLoad(plainRecords{})
		own, other := chunk.Hash{1}, chunk.Hash{2}
		for _, c := range []Command{
			&RaiseLevel{level},
			&OpenJob{ID: "j"},
			&Upload{Owner: names.JobUploader("j"), Hash: own, FileBytes: 100},
			&Upload{Owner: names.JobUploader("k"), Hash: other, FileBytes: 100},
			&CancelJob{ID: "j"},
			&RemoveJob{ID: "j"},
		} {
			if r := s.Step(c); r.Code != OK {
				t.Fatalf("%T: %v", c, r)
			}
			s = mustLoad(s.settled())
		}
		ends := level >= EndedUploads
		if s.Needed(own) != ends || s.Needed(other) {
			t.Errorf("level %d: the job's chunk is gone: %v; the other one: %v", level, s.Needed(own), s.Needed(other))
		}
		if r := s.Step(&EndUploads{}); s.Needed(other) != ends {
			t.Errorf("level %d: EndUploads: %v", level, r)
		}
	}
}
