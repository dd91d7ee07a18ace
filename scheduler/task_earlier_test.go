package scheduler

import (
	"bytes"
	"reflect"
	"testing"

	"farm/scheduler/record"
)

// TestEarlierOutcomes checks that a task keeps its newest outcomes within the limit, and that
// the records contain them.
func TestEarlierOutcomes(t *testing.T) {
	for _, level := range []uint64{record.FirstLevel, record.NewestLevel} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: level})
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		s.Step(&record.Submit{ID: "a", Kind: record.Run, Retries: 9})
		sizes := []int{10, record.MaxEarlierBytes + 1, record.MaxEarlierBytes / 2, 0, record.MaxEarlierBytes / 2, 7}
		for i, n := range sizes {
			s.Step(&record.Complete{Task: "a", Attempt: uint32(i + 1), Worker: "w", Incarnation: 1, Status: record.Failure, Outcome: bytes.Repeat([]byte{'x'}, n)})
		}
		var kept []uint32
		for _, e := range s.Task("a").ReadEarlier() {
			kept = append(kept, e.Attempt)
			if len(e.Outcome) != sizes[e.Attempt-1] {
				t.Errorf("attempt %d has an outcome of %d bytes", e.Attempt, len(e.Outcome))
			}
		}
		want := map[uint64][]uint32{record.NewestLevel: {5, 6}}[level]
		if !reflect.DeepEqual(kept, want) {
			t.Errorf("level %d: the outcomes of attempts %v are kept, not of %v", level, kept, want)
		}
		other := mustLoad(s.settled())
		if a, b := s.Task("a").ReadEarlier(), other.Task("a").ReadEarlier(); !reflect.DeepEqual(a, b) {
			t.Errorf("level %d: %d outcomes are loaded, not %d", level, len(b), len(a))
		}
	}
}
