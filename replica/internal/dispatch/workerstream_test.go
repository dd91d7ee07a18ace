package dispatch

import (
	"testing"
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

// noRecords is a record.Records that keeps nothing.
type noRecords struct{}

func (noRecords) Get(string) []byte                             { return nil }
func (noRecords) Put(string, []byte)                            {}
func (noRecords) Delete(string)                                 {}
func (noRecords) Scan(_, _ string, _ func(string, []byte) bool) {}

// Watchers ignore all attempts below the highest that they have seen, so late output of a revoked
// one must not reach them.
func TestOutputOfRevokedSecondAttempt(t *testing.T) {
	s, err := scheduler.Load(noRecords{})
	if err != nil {
		t.Fatal(err)
	}
	apply := func(at time.Duration, commands ...record.Command) {
		s.Advance(int64(at))
		for _, c := range commands {
			if r := s.Step(c); r.Code != record.OK {
				t.Fatalf("%+v: %+v", c, r)
			}
		}
	}
	apply(time.Second, &record.RaiseLevel{Level: record.NewestLevel}, &record.OpenJob{ID: "j"},
		&record.SpeculateJob{ID: "j", Mode: record.SpeculateAlways},
		&record.WorkerUp{Worker: "a", Incarnation: 1, Slots: 2},
		&record.Submit{ID: "quick", Job: "j", Kind: record.Run}, &record.Submit{ID: "slow", Job: "j", Kind: record.Run})
	apply(2*time.Second, &record.Complete{Task: "quick", Attempt: 1, Worker: "a", Incarnation: 1, Status: record.Success})
	apply(time.Minute, &record.WorkerUp{Worker: "b", Incarnation: 1, Slots: 1}, &record.Speculate{})
	if s.Task("slow").SecondAttempt() == nil {
		t.Fatal("the task has no second attempt")
	}
	apply(time.Minute, &record.SpeculateJob{ID: "j", Mode: record.SpeculateNever})
	if first, second := isSecondAttempt(s, "slow", 1), isSecondAttempt(s, "slow", 2); first || !second {
		t.Errorf("the output of attempt 1 is dropped: %v; that of attempt 2: %v", first, second)
	}
}
