package replica

import (
	"testing"
	"time"

	"farm/internal/clock"
	"farm/scheduler"
)

func TestFarmClockFollowsThisMachine(t *testing.T) {
	var s farmClock
	state := &scheduler.State{}
	state.Level, state.Shift = scheduler.Calendar, int64(time.Hour)
	s.followState(state)
	if d := time.Duration(clock.Now() - s.calendarTime()).Abs(); d > time.Second {
		t.Fatalf("the calendar is off by %v", d)
	}
	first := s.logTime()
	for end := time.Now().Add(30 * time.Second); s.logTime() < first+int64(20*time.Millisecond); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the stamps do not go on")
		}
	}
	s.followLeader(first + int64(time.Hour))
	if d := time.Duration(s.logTime() - first); d < time.Hour || d > time.Hour+time.Minute {
		t.Errorf("the leader's log time is an hour ahead, the stamps are ahead by %v", d)
	}
}
