package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/scheduler/record"
)

// TestParked checks the number of parked tasks of a queue after failures, retries, removals and
// expiry.
func TestParked(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 4})
	fail := func(id string, o *record.TaskOptions) {
		t.Helper()
		submitted(t, s, record.Submit{ID: id, Options: o}, record.OK, "")
		x := s.Task(id)
		if r := s.Step(&record.Complete{Task: id, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: record.Permanent, Cause: "no"}); r.Code != record.OK {
			t.Fatalf("%s: %+v", id, r)
		}
	}
	mail := func(keep int64) *record.TaskOptions {
		return &record.TaskOptions{Queue: "mail", Timing: record.Timing{Keep: keep}}
	}
	fail("early", mail(0))
	check := func(want ...int) {
		t.Helper()
		if err := checkParked(s); err != nil {
			t.Error(err)
		}
		got := []int{s.Queue("mail").Parked, s.Queue(record.DefaultQueue).Parked}
		if !slices.Equal(got, want) {
			t.Errorf("parked are %d, want %d", got, want)
		}
	}
	check(1, 0)
	fail("a", nil)
	fail("b", mail(0))
	fail("c", mail(5*record.Second))
	check(3, 1)
	if list := s.Queues(); len(list) != 2 || list[1].Name != "mail" || list[1].Parked != 3 {
		t.Errorf("queues %+v", list)
	}
	s.Step(&record.Retry{ID: "b"})
	s.Step(&record.RemoveTask{ID: "a"})
	check(2, 0)
	s.Advance(s.Clock + 6*record.Second)
	check(1, 0)
	s.Advance(s.Clock + record.Retention)
	for i := range 3 {
		submitted(t, s, record.Submit{ID: fmt.Sprint("x", i)}, record.OK, "")
		s.Step(&record.Complete{Task: fmt.Sprint("x", i), Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success})
	}
	if s.Task("early") != nil {
		t.Fatal("it is still kept")
	}
	check(0, 0)
}

// TestLiveFrom checks that pages of any size contain each live task once, in order.
func TestLiveFrom(t *testing.T) {
	s := mustLoad(plainRecords{})
	const n = 100
	for i := range n {
		submitted(t, s, record.Submit{ID: fmt.Sprint("t", i)}, record.OK, "")
	}
	for _, page := range []int{1, 7, 100, 1000} {
		var got []string
		for behind := uint64(0); ; {
			last, more := s.LiveFrom(behind, page, func(x *record.Task) bool {
				if x.ID != "t50" {
					got = append(got, x.ID)
				}
				return x.ID != "t70"
			})
			behind = last
			if !more {
				break
			}
		}
		if len(got) != n-1 || got[0] != "t0" || got[50] != "t51" || got[n-2] != "t99" {
			t.Errorf("pages of %d: %d, %q", page, len(got), got)
		}
	}
}
