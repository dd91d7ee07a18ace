package scheduler

import (
	"testing"
)

const unnamedTask = "01kaaaaaaaaaaaaaaaaaaaaaaa"

// emptyLogs runs a cell with some code in each namespace, which gives the log its first content.
func (s *scene) emptyLogs(id, code string) {
	s.t.Helper()
	for i, name := range trio {
		task := id + "-" + string(rune('0'+i))
		s.do(&Submit{ID: task, Namespace: name, Kind: Run, Body: []byte(code)})
		c := s.logReport(task)
		c.Delta = Delta{Put: []Item{{Key: "v/log", Value: []byte("empty")}}}
		s.do(c)
	}
}

func (s *scene) runLoop(id string, rounds uint64) {
	s.t.Helper()
	loop := loopOf(rounds, false)
	loop.ID = id
	s.do(loop)
	s.runAll()
	s.reload()
}

func TestOnlyARepeatedSetupRefusesItsLoop(t *testing.T) {
	for _, c := range []struct {
		begins, continues uint64
		code              string
		isRefused         bool
	}{
		{recordedSetups, recordedSetups, "var log []int", true},
		{recordedSetups, recordedSetups, "log = nil", false},
		{recordedSetups - 1, recordedSetups - 1, "log = nil", true},
		{recordedSetups - 1, recordedSetups, "log = nil", true}, // the mark lacks the setup
	} {
		s := newSceneOfLevel(t, c.begins)
		s.emptyLogs("setup", "var log []int")
		s.runLoop("l", 1)
		if c.continues > c.begins {
			s.do(&RaiseLevel{c.continues})
		}
		s.emptyLogs("later", c.code)
		s.reload()
		if c.isRefused {
			s.refused(loopOf(2, false), Conflict, "task later-0 has put the variables of loop l back")
			continue
		}
		s.refused(loopOf(1, false), Duplicate, "")
		s.runLoop("l", 2)
		s.wantLog("c0", "empty x")
	}
}

func TestRepeatedSetOrRemovalRefusesItsLoop(t *testing.T) {
	s := stoppedLoop(t, recordedSetups)
	s.resetLogs("again")
	s.refused(loopOf(3, false), Conflict, "task again-c0 has put the variables of loop l back")

	s = newSceneOfLevel(t, recordedSetups)
	s.emptyLogs("setup", "var log []int")
	s.runLoop("l", 1)
	for _, name := range trio { // no set has been a part of the setup
		s.put("fetched-"+name, name, "v/log", "empty")
	}
	s.runLoop("l", 2)
	for _, name := range trio {
		s.do(&Submit{ID: "drop-" + name, Namespace: name, Kind: Drop})
	}
	s.emptyLogs("again", "var log []int")
	s.refused(loopOf(3, false), Conflict, "task drop-c0 has put the variables of loop l back")
}

func TestSetupOfALaterLoop(t *testing.T) {
	s := newSceneOfLevel(t, recordedSetups)
	s.emptyLogs("setup", "var log []int")
	for i, id := range []string{"monday", "monday", "l", "l"} { // emptying the samples is no setup of the next loop
		s.runLoop(id, uint64(i+1))
		s.emptyLogs(unnamedTask[:len(unnamedTask)-1]+string(rune('a'+i)), "log = nil")
	}
	s.runLoop("l", 5)
	s.emptyLogs("again", "var log []int")
	s.refused(loopOf(6, false), Conflict, "task again-0 has put")

	s = newSceneOfLevel(t, recordedSetups) // nor is a last step with an ID
	s.emptyLogs("setup", "var log []int")
	for _, id := range []string{"monday", "l"} {
		s.runLoop(id, 1)
		s.emptyLogs(id+"-last", "log = nil")
	}
	s.refused(loopOf(1, false), Duplicate, "")

	s = newSceneOfLevel(t, recordedSetups) // but the reset after a warm-up is one
	s.emptyLogs("setup", "var log []int")
	s.runLoop("warm-up", 1)
	s.emptyLogs(unnamedTask, "log = nil")
	s.runLoop("l", 1)
	s.emptyLogs("again", "log = nil")
	s.refused(loopOf(2, false), Conflict, "task again-0 has put")
}
