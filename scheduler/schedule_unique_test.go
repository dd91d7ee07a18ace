package scheduler

import (
	"math/rand/v2"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

const reportEvery = 10 * record.Second

func uniqueReport(id string, period int64) *record.Submit {
	return &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: "report", While: record.WhilePeriod, Period: period}}}
}

func stateWithReports(level uint64, period int64) *State {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: level})
	s.Step(&record.PutSchedule{Name: "report", CatchUp: record.CatchUpAll, Next: reportEvery, Task: uniqueReport("", period)})
	return s
}

// fireReports fires the next times of the schedule together, and returns the state after a restart.
func fireReports(s *State, times int, late int64) *State {
	x := s.Schedule("report")
	c := &record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: x.Next}
	for range times {
		c.Times = append(c.Times, c.Next)
		c.Next += reportEvery
	}
	s.Advance(c.Times[times-1] + late)
	s.Step(c)
	return mustLoad(s.settled())
}

// The times that run do not depend on the lateness of the leader, and a catch-up respects the key.
func TestUniqueScheduleRunsOnceInEachPeriod(t *testing.T) {
	const times = 24
	rnd := rand.New(rand.NewPCG(1, 2))
	for every := int64(1); every <= 3; every++ {
		for _, together := range []int{1, 2, 6} {
			s := stateWithReports(since.UniqueSchedules, every*reportEvery)
			for range times / together {
				s = fireReports(s, together, rnd.Int64N(record.Second))
			}
			for i := range int64(times) {
				if ran := s.Task(record.TickID("report", (i+1)*reportEvery)) != nil; ran != (i%every == 0) {
					t.Errorf("with a key for %d times, and %d times together, time %d has run: %t", every, together, i, ran)
				}
			}
			if got, want := int64(s.Schedule("report").Skipped), times-times/every; got != want {
				t.Errorf("the schedule counts %d skips, want %d", got, want)
			}
		}
	}
}

func TestUniqueScheduleNeedsTheLevel(t *testing.T) {
	s := stateWithReports(since.UniqueSchedules-1, reportEvery)
	if x := fireReports(fireReports(s, 1, 2), 1, 1).Schedule("report"); x.Fired != 1 || x.Skipped != 0 {
		t.Errorf("the schedule is %+v", x)
	}
}

func TestScheduleSharesItsKeyWithClients(t *testing.T) {
	s := fireReports(stateWithReports(since.UniqueSchedules, reportEvery), 1, record.Second)
	for _, want := range []record.Code{record.Duplicate, record.OK} {
		s.Advance(max(2*reportEvery, s.Clock+record.Second))
		if r := s.Step(uniqueReport("manual", reportEvery)); r.Code != want {
			t.Fatalf("the client gets %v, want %v", r, want)
		}
	}
	x := fireReports(fireReports(s, 1, record.Second), 1, record.Second).Schedule("report")
	if x.Fired != 2 || x.Problem != "" || !strings.HasSuffix(x.LastSkip, "task manual has the unique key") {
		t.Errorf("after a skip and a run, the schedule is %+v", x)
	}
}

func TestMissedTimesCountOnce(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.CountedMisses})
	first := (s.state.Today()/record.Second + 1) * record.Second
	s.want(record.OK, s.admin, &record.PutSchedule{Name: "rent", CatchUp: record.CatchUpOne, Next: first, Task: &record.Submit{Kind: record.Run}})
	s.state.Advance(s.state.Clock + 10*record.Second)
	fire := &record.FireSchedule{Name: "rent", Revision: s.state.Schedule("rent").Revision, From: first, Times: []int64{first + 3*record.Second}, Next: first + 60*record.Second, Missed: 3}
	s.want(record.OK, "", fire)
	s.want(record.Stale, "", fire)
	x := mustLoad(s.state.settled()).Schedule("rent")
	if x.Fired != 1 || x.Skipped != 3 || x.LastSkip != record.TickID("rent", first)+": the farm has missed this time and 2 more" {
		t.Errorf("the schedule is %+v", x)
	}
}
