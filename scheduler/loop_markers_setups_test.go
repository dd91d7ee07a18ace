package scheduler

import (
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

const unnamedTask = "01kaaaaaaaaaaaaaaaaaaaaaaa"

// emptyLogs runs a cell with some code in each namespace, which gives the log its first content.
func (s *scene) emptyLogs(id, code string) {
	s.t.Helper()
	for i, name := range trio {
		task := id + "-" + string(rune('0'+i))
		s.do(&record.Submit{ID: task, Namespace: name, Kind: record.Run, Body: []byte(code)})
		c := s.logReport(task)
		c.Delta = record.Delta{Put: []record.Item{{Key: "v/log", Value: []byte("empty")}}}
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
		{since.RecordedSetups, since.RecordedSetups, "var log []int", true},
		{since.RecordedSetups, since.RecordedSetups, "log = nil", false},
		{since.RecordedSetups - 1, since.RecordedSetups - 1, "log = nil", true},
		{since.RecordedSetups - 1, since.RecordedSetups, "log = nil", true}, // the mark lacks the setup
	} {
		s := newSceneOfLevel(t, c.begins)
		s.emptyLogs("setup", "var log []int")
		s.runLoop("l", 1)
		if c.continues > c.begins {
			s.do(&record.RaiseLevel{Level: c.continues})
		}
		s.emptyLogs("later", c.code)
		s.reload()
		if c.isRefused {
			s.refused(loopOf(2, false), record.Conflict, "task later-0 has put the variables of loop l back")
			continue
		}
		s.refused(loopOf(1, false), record.Duplicate, "")
		s.runLoop("l", 2)
		s.wantLog("c0", "empty x")
	}
}

func TestRepeatedSetOrRemovalRefusesItsLoop(t *testing.T) {
	s := stoppedLoop(t, since.RecordedSetups)
	s.resetLogs("again")
	s.refused(loopOf(3, false), record.Conflict, "task again-c0 has put the variables of loop l back")

	s = newSceneOfLevel(t, since.RecordedSetups)
	s.emptyLogs("setup", "var log []int")
	s.runLoop("l", 1)
	for _, name := range trio { // no set has been a part of the setup
		s.put("fetched-"+name, name, "v/log", "empty")
	}
	s.runLoop("l", 2)
	for _, name := range trio {
		s.do(&record.Submit{ID: "drop-" + name, Namespace: name, Kind: record.Drop})
	}
	s.emptyLogs("again", "var log []int")
	s.refused(loopOf(3, false), record.Conflict, "task drop-c0 has put the variables of loop l back")
}

func TestSetupOfALaterLoop(t *testing.T) {
	s := newSceneOfLevel(t, since.RecordedSetups)
	s.emptyLogs("setup", "var log []int")
	for i, id := range []string{"monday", "monday", "l", "l"} { // emptying the samples is no setup of the next loop
		s.runLoop(id, uint64(i+1))
		s.emptyLogs(unnamedTask[:len(unnamedTask)-1]+string(rune('a'+i)), "log = nil")
	}
	s.runLoop("l", 5)
	s.emptyLogs("again", "var log []int")
	s.refused(loopOf(6, false), record.Conflict, "task again-0 has put")

	s = newSceneOfLevel(t, since.RecordedSetups) // nor is a last step with an ID
	s.emptyLogs("setup", "var log []int")
	for _, id := range []string{"monday", "l"} {
		s.runLoop(id, 1)
		s.emptyLogs(id+"-last", "log = nil")
	}
	s.refused(loopOf(1, false), record.Duplicate, "")

	s = newSceneOfLevel(t, since.RecordedSetups) // but the reset after a warm-up is one
	s.emptyLogs("setup", "var log []int")
	s.runLoop("warm-up", 1)
	s.emptyLogs(unnamedTask, "log = nil")
	s.runLoop("l", 1)
	s.emptyLogs("again", "log = nil")
	s.refused(loopOf(2, false), record.Conflict, "task again-0 has put")
}
