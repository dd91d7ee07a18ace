package scheduler

import (
	"math/rand/v2"
	"strings"
	"testing"
)

const reportEvery = 10 * second

func uniqueReport(id string, period int64) *Submit {
	return &Submit{ID: id, Kind: Run, Options: &TaskOptions{Unique: &UniqueKey{Key: "report", While: WhilePeriod, Period: period}}}
}

func stateWithReports(level uint64, period int64) *State {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{level})
	s.Step(&PutSchedule{Name: "report", CatchUp: CatchUpAll, Next: reportEvery, Task: uniqueReport("", period)})
	return s
}

// fireReports fires the next times of the schedule together, and returns the state after a restart.
func fireReports(s *State, times int, late int64) *State {
	x := s.Schedule("report")
	c := &FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: x.Next}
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
			s := stateWithReports(uniqueSchedules, every*reportEvery)
			for range times / together {
				s = fireReports(s, together, rnd.Int64N(second))
			}
			for i := range int64(times) {
				if ran := s.Task(TickID("report", (i+1)*reportEvery)) != nil; ran != (i%every == 0) {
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
	s := stateWithReports(uniqueSchedules-1, reportEvery)
	if x := fireReports(fireReports(s, 1, 2), 1, 1).Schedule("report"); x.Fired != 1 || x.Skipped != 0 {
		t.Errorf("the schedule is %+v", x)
	}
}

func TestScheduleSharesItsKeyWithClients(t *testing.T) {
	s := fireReports(stateWithReports(uniqueSchedules, reportEvery), 1, second)
	for _, want := range []Code{Duplicate, OK} {
		s.Advance(max(2*reportEvery, s.Clock+second))
		if r := s.Step(uniqueReport("manual", reportEvery)); r.Code != want {
			t.Fatalf("the client gets %v, want %v", r, want)
		}
	}
	x := fireReports(fireReports(s, 1, second), 1, second).Schedule("report")
	if x.Fired != 2 || x.Problem != "" || !strings.HasSuffix(x.LastSkip, "task manual has the unique key") {
		t.Errorf("after a skip and a run, the schedule is %+v", x)
	}
}

func TestMissedTimesCountOnce(t *testing.T) {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{CountedMisses})
	first := (s.state.Today()/second + 1) * second
	s.want(OK, s.admin, &PutSchedule{Name: "rent", CatchUp: CatchUpOne, Next: first, Task: &Submit{Kind: Run}})
	s.state.Advance(s.state.Clock + 10*second)
	fire := &FireSchedule{Name: "rent", Revision: s.state.Schedule("rent").Revision, From: first, Times: []int64{first + 3*second}, Next: first + 60*second, Missed: 3}
	s.want(OK, "", fire)
	s.want(Stale, "", fire)
	x := mustLoad(s.state.settled()).Schedule("rent")
	if x.Fired != 1 || x.Skipped != 3 || x.LastSkip != TickID("rent", first)+": the farm has missed this time and 2 more" {
		t.Errorf("the schedule is %+v", x)
	}
}
