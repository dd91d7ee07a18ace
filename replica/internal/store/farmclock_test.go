package store

import (
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/scheduler"
	"farm/scheduler/record"
)

func TestFarmClockFollowsThisMachine(t *testing.T) {
	var s Clock
	state := &scheduler.State{}
	state.Level, state.Shift = record.FloorLevel, int64(time.Hour)
	s.FollowState(state)
	if d := time.Duration(clock.Now() - s.CalendarTime()).Abs(); d > time.Second {
		t.Fatalf("the calendar is off by %v", d)
	}
	first := s.LogTime()
	for end := time.Now().Add(30 * time.Second); s.LogTime() < first+int64(20*time.Millisecond); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the stamps do not go on")
		}
	}
	s.FollowLeader(first + int64(time.Hour))
	if d := time.Duration(s.LogTime() - first); d < time.Hour || d > time.Hour+time.Minute {
		t.Errorf("the leader's log time is an hour ahead, the stamps are ahead by %v", d)
	}
}
