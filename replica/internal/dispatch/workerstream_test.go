package dispatch

import (
	"testing"
	"time"

	"farm/scheduler"
)

// noRecords is a scheduler.Records that keeps nothing.
type noRecords struct{}

func (noRecords) Get(string) []byte                             { return nil }
func (noRecords) Put(string, []byte)                            {}
func (noRecords) Delete(string)                                 {}
func (noRecords) Scan(_, _ string, _ func(string, []byte) bool) {}

// Watchers ignore all attempts below the highest that they have seen, so late output of a revoked one must not reach them.
func TestOutputOfRevokedSecondAttempt(t *testing.T) {
	s, err := scheduler.Load(noRecords{})
	if err != nil {
		t.Fatal(err)
	}
	apply := func(at time.Duration, commands ...scheduler.Command) {
		s.Advance(int64(at))
		for _, c := range commands {
			if r := s.Step(c); r.Code != scheduler.OK {
				t.Fatalf("%+v: %+v", c, r)
			}
		}
	}
	apply(time.Second, &scheduler.RaiseLevel{Level: scheduler.NewestLevel}, &scheduler.OpenJob{ID: "j"},
		&scheduler.SpeculateJob{ID: "j", Mode: scheduler.SpeculateAlways},
		&scheduler.WorkerUp{Worker: "a", Incarnation: 1, Slots: 2},
		&scheduler.Submit{ID: "quick", Job: "j", Kind: scheduler.Run}, &scheduler.Submit{ID: "slow", Job: "j", Kind: scheduler.Run})
	apply(2*time.Second, &scheduler.Complete{Task: "quick", Attempt: 1, Worker: "a", Incarnation: 1, Status: scheduler.Success})
	apply(time.Minute, &scheduler.WorkerUp{Worker: "b", Incarnation: 1, Slots: 1}, &scheduler.Speculate{})
	if s.Task("slow").SecondAttempt() == nil {
		t.Fatal("the task has no second attempt")
	}
	apply(time.Minute, &scheduler.SpeculateJob{ID: "j", Mode: scheduler.SpeculateNever})
	if first, second := isSecondAttempt(s, "slow", 1), isSecondAttempt(s, "slow", 2); first || !second {
		t.Errorf("the output of attempt 1 is dropped: %v; that of attempt 2: %v", first, second)
	}
}
