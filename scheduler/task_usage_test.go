package scheduler

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func usageFarm(level uint64) *State {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: level})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 4})
	return s
}

// reportUsage ends the current attempt of a task.
func reportUsage(t *testing.T, s *State, id string, status record.Status, u record.AttemptUsage) {
	t.Helper()
	x := s.Task(id)
	c := &record.Complete{Task: id, Attempt: x.Attempt, Worker: "w", Incarnation: x.Incarnation, Epoch: x.Epoch, Status: status, Outcome: []byte("out"), Usage: u}
	if r := s.Step(c); r.Code != record.OK {
		t.Fatalf("the report of %s: %+v", id, r)
	}
}

func TestEachAttemptKeepsItsUsage(t *testing.T) {
	for _, level := range []uint64{since.RecordedUsage - 1, since.RecordedUsage} {
		s := usageFarm(level)
		expect := func(when string, want ...record.AttemptUsage) { // the earlier attempts, then the last one
			t.Helper()
			if level < since.RecordedUsage {
				clear(want)
			}
			for _, x := range []*record.Task{s.Task("a"), mustLoad(s.settled()).Task("a")} {
				var got []record.AttemptUsage
				for _, e := range x.Earlier {
					got = append(got, e.Usage)
				}
				got = append(got, x.Usage)
				if !reflect.DeepEqual(got, want) {
					t.Errorf("level %d, %s: the usage is %v, want %v", level, when, got, want)
				}
			}
		}
		first, third, fifth, none := record.AttemptUsage{CPUMicros: 10, PeakKiB: 20}, record.AttemptUsage{CPUMicros: 30, PeakKiB: 0}, record.AttemptUsage{CPUMicros: 0, PeakKiB: 50}, record.AttemptUsage{}
		s.Step(&record.Submit{ID: "a", Kind: record.Run, Retries: 2})
		reportUsage(t, s, "a", record.Failure, first)
		expect("while the second attempt runs", first, none)
		s.Step(&record.Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Usage: fifth})
		expect("after a late report", first, none)
		reportUsage(t, s, "a", record.Failure, none)
		s.Step(&record.Cancel{ID: "a"})
		reportUsage(t, s, "a", record.Stopped, third)
		expect("after its cancellation", first, none, third)
		s.Step(&record.Retry{ID: "a"})
		s.Step(&record.WorkerLost{Worker: "w", Incarnation: 1, Guess: true})
		expect("after a retry and a loss", first, none, third, none)
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 2, Slots: 1})
		reportUsage(t, s, "a", record.Success, fifth)
		expect("after its success", first, none, third, fifth)
	}
}

func TestUsageOfAJob(t *testing.T) {
	s := usageFarm(since.RecordedUsage)
	s.Step(&record.OpenJob{ID: "j", Fold: "sum"})
	s.Step(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Retries: 1})
	s.Step(&record.Submit{ID: "j.1", Job: "j", Kind: record.Run})
	s.Step(&record.Submit{ID: "other", Kind: record.Run})
	s.Step(&record.SealJob{ID: "j", Total: 2})
	reportUsage(t, s, "other", record.Success, record.AttemptUsage{CPUMicros: 5, PeakKiB: 999})
	s.settled() // so that only the next report marks the job as changed
	reportUsage(t, s, "j.0", record.Failure, record.AttemptUsage{CPUMicros: 1, PeakKiB: 70})
	if j := mustLoad(s.settled()).Job("j"); j.CPUMicros != 1 || j.PeakKiB != 70 {
		t.Errorf("after a failed attempt the stored job is %+v", j)
	}
	reportUsage(t, s, "j.0", record.Success, record.AttemptUsage{CPUMicros: 10, PeakKiB: 30})
	reportUsage(t, s, "j.1", record.Permanent, record.AttemptUsage{CPUMicros: 100, PeakKiB: 50})
	reportUsage(t, s, record.FoldID("j.0"), record.Success, record.AttemptUsage{CPUMicros: 1000, PeakKiB: 900})
	if j := mustLoad(s.settled()).Job("j"); j.Finished == 0 || j.CPUMicros != 1111 || j.PeakKiB != 70 {
		t.Errorf("the finished job is %+v", j)
	}
}

func TestLimitsOfUsage(t *testing.T) {
	s := usageFarm(since.RecordedUsage)
	s.Step(&record.OpenJob{ID: "j"})
	s.jobs.FindOpen("j").CPUMicros = math.MaxInt64 - 1
	for id, c := range map[string]struct{ claimed, recorded record.AttemptUsage }{
		"most":   {record.AttemptUsage{CPUMicros: record.MaxCPUMicros, PeakKiB: record.MaxPeakKiB}, record.AttemptUsage{CPUMicros: record.MaxCPUMicros, PeakKiB: record.MaxPeakKiB}},
		"time":   {record.AttemptUsage{CPUMicros: record.MaxCPUMicros + 1, PeakKiB: 7}, record.AttemptUsage{CPUMicros: 0, PeakKiB: 7}},
		"memory": {record.AttemptUsage{CPUMicros: 7, PeakKiB: record.MaxPeakKiB + 1}, record.AttemptUsage{CPUMicros: 7, PeakKiB: 0}},
		"both":   {record.AttemptUsage{CPUMicros: math.MaxUint64, PeakKiB: math.MaxUint64}, record.AttemptUsage{}},
	} {
		s.Step(&record.Submit{ID: id, Job: "j", Kind: record.Run})
		reportUsage(t, s, id, record.Success, c.claimed)
		if x := s.Task(id); x.State != record.Succeeded || x.Usage != c.recorded {
			t.Errorf("task %s is %s with the usage %v", id, x.State, x.Usage)
		}
	}
	if j := s.Job("j"); j.CPUMicros != math.MaxInt64 || j.PeakKiB != record.MaxPeakKiB {
		t.Errorf("the job is %+v", j)
	}
}

func TestUsageInTheLog(t *testing.T) {
	small := record.AttemptUsage{CPUMicros: 900, PeakKiB: 30 << 10}
	for _, c := range []*record.Complete{{Status: record.Success}, {Status: record.Snoozed, Wait: 5}, {Status: record.Success, InputsDone: 2, Access: &record.Access{}, Condition: record.Condition{Closes: true}}} {
		without := len(c.AppendTo(nil))
		c.Usage = small
		b := c.AppendTo(nil)
		got, err := record.DecodeCommand(wire.NewReader(b))
		if err != nil || got.(*record.Complete).Usage != small || !reflect.DeepEqual(got.AppendTo(nil), b) || len(b) != without+6 {
			t.Errorf("%+v has %d bytes instead of %d, and is decoded as %+v, %v", c, len(b), without, got, err)
		}
	}
	used := slices.Clip(small.Append([]byte{record.CmdUsed}))
	for _, b := range [][]byte{(&record.Cancel{ID: "a"}).AppendTo(used), (&record.Complete{Usage: small}).AppendTo(used), (&record.Complete{}).AppendTo([]byte{record.CmdUsed, 0, 0})} {
		if c, err := record.DecodeCommand(wire.NewReader(b)); !errors.Is(err, wire.ErrCorrupt) {
			t.Errorf("%x is decoded as %+v, %v", b, c, err)
		}
	}
}
