package scheduler

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"farm/internal/base/wire"
)

func usageFarm(level uint64) *State {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: level})
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 4})
	return s
}

// reportUsage ends the current attempt of a task.
func reportUsage(t *testing.T, s *State, id string, status Status, u AttemptUsage) {
	t.Helper()
	x := s.Task(id)
	c := &Complete{Task: id, Attempt: x.Attempt, Worker: "w", Incarnation: x.Incarnation, Epoch: x.Epoch, Status: status, Outcome: []byte("out"), Usage: u}
	if r := s.Step(c); r.Code != OK {
		t.Fatalf("the report of %s: %+v", id, r)
	}
}

func TestEachAttemptKeepsItsUsage(t *testing.T) {
	for _, level := range []uint64{RecordedUsage - 1, RecordedUsage} {
		s := usageFarm(level)
		expect := func(when string, want ...AttemptUsage) { // the earlier attempts, then the last one
			t.Helper()
			if level < RecordedUsage {
				clear(want)
			}
			for _, x := range []*TaskRecord{s.Task("a"), mustLoad(s.settled()).Task("a")} {
				var got []AttemptUsage
				for _, e := range x.Earlier {
					got = append(got, e.Usage)
				}
				got = append(got, x.Usage)
				if !reflect.DeepEqual(got, want) {
					t.Errorf("level %d, %s: the usage is %v, want %v", level, when, got, want)
				}
			}
		}
		first, third, fifth, none := AttemptUsage{10, 20}, AttemptUsage{30, 0}, AttemptUsage{0, 50}, AttemptUsage{}
		s.Step(&Submit{ID: "a", Kind: Run, Retries: 2})
		reportUsage(t, s, "a", Failure, first)
		expect("while the second attempt runs", first, none)
		s.Step(&Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: Success, Usage: fifth})
		expect("after a late report", first, none)
		reportUsage(t, s, "a", Failure, none)
		s.Step(&Cancel{ID: "a"})
		reportUsage(t, s, "a", Stopped, third)
		expect("after its cancellation", first, none, third)
		s.Step(&Retry{ID: "a"})
		s.Step(&WorkerLost{Worker: "w", Incarnation: 1, Guess: true})
		expect("after a retry and a loss", first, none, third, none)
		s.Step(&WorkerUp{Worker: "w", Incarnation: 2, Slots: 1})
		reportUsage(t, s, "a", Success, fifth)
		expect("after its success", first, none, third, fifth)
	}
}

func TestUsageOfAJob(t *testing.T) {
	s := usageFarm(RecordedUsage)
	s.Step(&OpenJob{ID: "j", Fold: "sum"})
	s.Step(&Submit{ID: "j.0", Job: "j", Kind: Run, Retries: 1})
	s.Step(&Submit{ID: "j.1", Job: "j", Kind: Run})
	s.Step(&Submit{ID: "other", Kind: Run})
	s.Step(&SealJob{ID: "j", Total: 2})
	reportUsage(t, s, "other", Success, AttemptUsage{5, 999})
	s.settled() // so that only the next report marks the job as changed
	reportUsage(t, s, "j.0", Failure, AttemptUsage{1, 70})
	if j := mustLoad(s.settled()).Job("j"); j.CPUMicros != 1 || j.PeakKiB != 70 {
		t.Errorf("after a failed attempt the stored job is %+v", j)
	}
	reportUsage(t, s, "j.0", Success, AttemptUsage{10, 30})
	reportUsage(t, s, "j.1", Permanent, AttemptUsage{100, 50})
	reportUsage(t, s, foldID("j.0"), Success, AttemptUsage{1000, 900})
	if j := mustLoad(s.settled()).Job("j"); j.Finished == 0 || j.CPUMicros != 1111 || j.PeakKiB != 70 {
		t.Errorf("the finished job is %+v", j)
	}
}

func TestLimitsOfUsage(t *testing.T) {
	s := usageFarm(RecordedUsage)
	s.Step(&OpenJob{ID: "j"})
	s.jobs.open["j"].CPUMicros = math.MaxInt64 - 1
	for id, c := range map[string]struct{ claimed, recorded AttemptUsage }{
		"most":   {AttemptUsage{maxCPUMicros, maxPeakKiB}, AttemptUsage{maxCPUMicros, maxPeakKiB}},
		"time":   {AttemptUsage{maxCPUMicros + 1, 7}, AttemptUsage{0, 7}},
		"memory": {AttemptUsage{7, maxPeakKiB + 1}, AttemptUsage{7, 0}},
		"both":   {AttemptUsage{math.MaxUint64, math.MaxUint64}, AttemptUsage{}},
	} {
		s.Step(&Submit{ID: id, Job: "j", Kind: Run})
		reportUsage(t, s, id, Success, c.claimed)
		if x := s.Task(id); x.State != Succeeded || x.Usage != c.recorded {
			t.Errorf("task %s is %s with the usage %v", id, x.State, x.Usage)
		}
	}
	if j := s.Job("j"); j.CPUMicros != math.MaxInt64 || j.PeakKiB != maxPeakKiB {
		t.Errorf("the job is %+v", j)
	}
}

func TestUsageInTheLog(t *testing.T) {
	small := AttemptUsage{CPUMicros: 900, PeakKiB: 30 << 10}
	for _, c := range []*Complete{{Status: Success}, {Status: Snoozed, Wait: 5}, {Status: Success, InputsDone: 2, Access: &Access{}, Condition: Condition{Closes: true}}} {
		without := len(c.AppendTo(nil))
		c.Usage = small
		b := c.AppendTo(nil)
		got, err := DecodeCommand(wire.NewReader(b))
		if err != nil || got.(*Complete).Usage != small || !reflect.DeepEqual(got.AppendTo(nil), b) || len(b) != without+6 {
			t.Errorf("%+v has %d bytes instead of %d, and is decoded as %+v, %v", c, len(b), without, got, err)
		}
	}
	used := slices.Clip(small.append([]byte{cmdUsed}))
	for _, b := range [][]byte{(&Cancel{ID: "a"}).AppendTo(used), (&Complete{Usage: small}).AppendTo(used), (&Complete{}).AppendTo([]byte{cmdUsed, 0, 0})} {
		if c, err := DecodeCommand(wire.NewReader(b)); !errors.Is(err, wire.ErrCorrupt) {
			t.Errorf("%x is decoded as %+v, %v", b, c, err)
		}
	}
}
