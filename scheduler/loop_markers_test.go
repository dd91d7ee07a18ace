package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func (s *scene) put(id, name, key, value string) {
	s.t.Helper()
	d := record.Delta{Put: []record.Item{{Key: key, Value: []byte(value)}}}
	s.do(&record.Submit{ID: id, Namespace: name, Kind: record.Patch, Body: d.Encode()})
}

func (s *scene) resetLogs(id string) {
	for _, name := range trio {
		s.setLog(id+"-"+name, name)
	}
}

// runRound ends the parts that run now.
func (s *scene) runRound() {
	for _, part := range s.heads() {
		s.do(s.logReport(part.ID))
	}
}

// stoppedLoop returns a scene in which loopOf(3) has stopped after its first round.
func stoppedLoop(t *testing.T, level uint64) *scene {
	s := newSceneOfLevel(t, level)
	s.do(loopOf(3, false))
	s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	s.runRound()
	return s
}

// wantOverwrites checks the variables that the marks of loop l show as overwritten.
func (s *scene) wantOverwrites(want string) {
	s.t.Helper()
	s.reload()
	var got []string
	for _, name := range trio {
		for _, v := range loops.MarkerOf(s.state.steps.MarkersIn(name), s.state.steps.Find("l")).Variables {
			if v.Culprit() != "" {
				got = append(got, fmt.Sprintf("%s in %s by task %s", v.Key[len(record.VariablePrefix):], name, v.Culprit()))
			}
		}
	}
	if strings.Join(got, ", ") != want {
		s.t.Errorf("the overwrites are %q, want %q", got, want)
	}
}

func TestMarksHaveOverwrittenVariables(t *testing.T) {
	s := stoppedLoop(t, since.RestartedScripts)
	s.put("parameter", "c0", "v/rate", "2")
	s.put("function", "c0", "d/relax", "corrected")
	s.put("same", "c0", "v/log", "> x")
	s.wantOverwrites("")

	s.call("cell", "c1")
	s.runRound()
	s.setLog("set", "c2")
	const both = "log in c1 by task cell, log in c2 by task set"
	s.wantOverwrites(both)
	s.do(loopOf(3, false))
	s.runAll()
	s.wantOverwrites(both)
}

func TestLoopRefusesAfterItsSetupHasRunAgain(t *testing.T) {
	s := stoppedLoop(t, since.RestartedScripts)
	s.resetLogs("setup")
	s.reload()
	s.refused(loopOf(3, false), record.Conflict, `task setup-c0 has put the variables of loop l back`)
	s.refused(loopOf(3, true), record.Conflict, `"farm ns restore --version 2 c0"`)
	for _, name := range trio {
		s.do(&record.Submit{ID: "back-" + name, Namespace: name, Kind: record.Restore, Body: record.RestoreBody(2)})
	}
	s.wantOverwrites("")
	s.do(loopOf(3, false))
	s.runAll()
	s.wantLog("c0", "> x x x")

	s.refused(loopOf(3, false), record.Duplicate, "")
	for _, name := range trio {
		s.do(&record.Submit{ID: "drop-" + name, Namespace: name, Kind: record.Drop})
	}
	s.wantOverwrites("log in c0 by task drop-c0, log in c1 by task drop-c1, log in c2 by task drop-c2")
	s.resetLogs("again")
	s.refused(loopOf(3, false), record.Conflict, "give the loop a new ID")

	s.put("phase2", "c0", "v/log", "later work") // a script must get past the loop of an earlier phase
	s.refused(loopOf(3, false), record.Duplicate, "")
}

func TestScriptGetsPastTheResetBetweenItsLoops(t *testing.T) {
	s := newSceneOfLevel(t, since.RestartedScripts)
	s.do(loopOf(1, false))
	s.runAll()
	s.resetLogs("reset")
	s.refused(loopOf(1, false), record.Conflict, "give the loop a new ID")
	next := loopOf(1, false)
	next.ID = "next"
	s.do(next)
	for _, part := range s.heads() {
		s.end(part.ID, record.Permanent)
	}
	s.reload()
	s.refused(loopOf(1, false), record.Duplicate, "")
	s.refused(loopOf(2, false), record.Conflict, "give the loop a new ID")
}

func TestLoopWithoutANameKeepsNoSetup(t *testing.T) {
	s := newSceneOfLevel(t, since.RestartedScripts)
	loop := loopOf(1, false)
	loop.ID = "01kaaaaaaaaaaaaaaaaaaaaaaa"
	s.do(loop)
	s.runAll()
	s.wait(2 * record.Retention)
	if s.state.Task("init-c2") != nil {
		t.Error("the script would skip its setup, and begin a new loop on the results of the last one")
	}
}

func TestRunningLoopRemembersItsReset(t *testing.T) {
	s := newSceneOfLevel(t, since.RestartedScripts)
	s.do(loopOf(3, false))
	s.resetLogs("setup") // behind the parts of round 1
	s.runRound()
	s.runRound()
	s.reload()
	s.wantLog("c0", "> x")
	s.refused(loopOf(3, false), record.Conflict, "too late to take back")
}

func TestAcceptedResetsDoNotAddUp(t *testing.T) {
	s := newSceneOfLevel(t, since.RestartedScripts)
	s.do(loopOf(9, false))
	for _, name := range trio {
		s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
		s.runRound()
		s.setLog("reseed-"+name, name)
		s.reload()
		s.do(loopOf(9, false))
	}
}

func TestLoopOfLevel9IsNeverRefused(t *testing.T) {
	for _, raises := range []bool{false, true} {
		s := stoppedLoop(t, since.RecordedSteps)
		if raises {
			s.do(&record.RaiseLevel{Level: since.RestartedScripts})
			s.do(loopOf(3, false))
			s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
			s.runRound()
		}
		for _, name := range trio { // the content before the loop's first change at the new level
			s.put("set-"+name, name, "v/log", "> x")
		}
		s.do(loopOf(3, false))
	}
}

func TestSetupStaysExactlyAsLongAsItsLoop(t *testing.T) {
	const generated = "01kaaaaaaaaaaaaaaaaaaaaaaa"
	for _, level := range []uint64{since.RecordedSteps, since.RestartedScripts} {
		s := newSceneOfLevel(t, level)
		s.setLog(generated, "c0")
		s.setLog("elsewhere", "other")
		s.do(&record.OpenStep{ID: "setup", Group: trio[:1]})
		s.part("setup", 0)
		s.runRound()
		s.do(loopOf(1, false))
		for _, part := range s.heads() {
			s.end(part.ID, record.Success) // a loop needs its setup also where it changes nothing
		}
		s.setLog("later", "c0")
		ids := []string{"init-c2", "setup-0", generated, "elsewhere", "later"}
		wantKept := func(want ...string) {
			t.Helper()
			s.reload()
			kept := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return s.state.Task(id) == nil })
			if err := s.state.CheckRecords(func() error { return nil }); err != nil || !slices.Equal(kept, want) {
				t.Errorf("level %d keeps %q, want %q: %v", level, kept, want, err)
			}
		}
		s.wait(4 * record.Retention)
		if level == since.RecordedSteps {
			wantKept()
			continue
		}
		wantKept("init-c2", "setup-0")
		s.refused(&record.OpenStep{ID: "setup", Group: trio[:1]}, record.Duplicate, "")
		s.wait(record.MaxKeep - 4*record.Retention - 1)
		wantKept("init-c2", "setup-0")
		s.wait(1)
		wantKept()
		if s.state.StepInfo("l", nil) != nil || s.state.steps.MarkersIn("c0") != nil {
			t.Error("the loop or its mark has outlasted the setup")
		}
	}
}

func TestInterruptedStepRunsItsCancelledPartsAgain(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenStep{ID: "a", Group: trio})
	for position := range trio {
		s.part("a", position)
	}
	s.refused(&record.ChangeStep{ID: "a", Change: record.InterruptStep}, record.Invalid, "unknown change")
	s.do(&record.RaiseLevel{Level: since.RestartedScripts})
	s.do(s.logReport("a-0"))
	s.end("a-1", record.Permanent)
	cancel := func() {
		s.do(&record.Cancel{ID: "a-2"})
		s.end("a-2", record.Stopped)
		s.reload()
		s.do(&record.OpenStep{ID: "a", Group: trio})
	}
	s.do(&record.ChangeStep{ID: "a", Change: record.InterruptStep})
	cancel()
	s.wantState("a-0", record.Succeeded)
	s.wantState("a-1", record.Failed)
	s.part("a", 2)

	cancel() // by an operator
	s.wantState("a-2", record.Cancelled)
}

func TestInterruptedPartThatRunsAtMostOnce(t *testing.T) {
	for level, isRepeated := range map[uint64]bool{since.UnrepeatedParts - 1: true, since.UnrepeatedParts: false} {
		s := newSceneOfLevel(t, level)
		s.do(&record.SetQueue{Name: "later", Paused: new(true)})
		s.do(&record.OpenStep{ID: "a", Group: trio})
		for position, o := range []record.TaskOptions{{FailAfterLosses: 1}, {FailAfterLosses: 1, Queue: "later"}, {FailAfterLosses: 2}} {
			s.do(&record.Submit{ID: fmt.Sprint("a-", position), Namespace: trio[position], Kind: record.Run, Step: "a", Options: &o})
		}
		s.do(&record.ChangeStep{ID: "a", Change: record.InterruptStep})
		for _, id := range []string{"a-0", "a-1", "a-2"} {
			s.do(&record.Cancel{ID: id})
		}
		s.end("a-0", record.Stopped)
		s.end("a-2", record.Stopped)
		for range 2 {
			s.reload()
			s.do(&record.OpenStep{ID: "a", Group: trio})
			if isGone := s.state.Task("a-0") == nil; isGone != isRepeated {
				t.Errorf("at level %d, the part that has begun runs again: %v, want %v", level, isGone, isRepeated)
			}
		}
		s.part("a", 1) // no worker has got it
		s.part("a", 2) // it may run twice
		if !isRepeated {
			s.do(&record.Retry{ID: "a-0"})
		}
	}
}

// failedLoop returns a scene in which the second and last round of a loop has failed only in c1.
func failedLoop(t *testing.T, level uint64) *scene {
	s := newSceneOfLevel(t, level)
	s.do(loopOf(2, false))
	s.runRound()
	s.end(s.state.Head("c1").ID, record.Permanent)
	s.runRound()
	return s
}

func TestUndoOfARepairedLoop(t *testing.T) {
	for name, repair := range map[string]func(*scene){
		"sets": func(s *scene) {
			s.put("fix0", "c0", "v/rate", "2")
			s.put("fix1", "c1", "v/rate", "2")
			s.put("fix2", "c1", "v/log", "mended")
		},
		"a cell": func(s *scene) { s.call("fix", "c1") },
		"a step": func(s *scene) {
			s.do(&record.OpenStep{ID: "fix", Group: trio})
			for position := range trio {
				s.part("fix", position)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			undo := &record.ChangeStep{ID: "l", Change: record.UndoStep}
			for _, level := range []uint64{since.RecordedSteps, since.UndoneRepairs} {
				s := failedLoop(t, level)
				repair(s)
				s.runAll()
				s.refused(undo, record.Conflict, "the later work of task fix")
				s.do(loopOf(2, true))
				s.runAll()
				if level == since.RecordedSteps {
					s.refused(undo, record.Conflict, "later work")
					continue
				}
				s.do(undo)
				for _, name := range trio {
					s.reload()
					s.do(&record.Submit{ID: "undo-" + name, Namespace: name, Kind: record.Restore, Body: record.UndoBody("l")})
					s.wantLog(name, ">")
					if n := s.state.Namespace(name); n.Items != 1 || len(s.state.namespaces.UndoLogOf(n).Steps) > 0 {
						t.Errorf("%s keeps %d items, or its trail", name, n.Items)
					}
				}
				if !s.state.StepDetails("l", nil).Repaired {
					t.Error("the user does not learn that the repair is gone")
				}
			}
		})
	}
}

func TestUndoLosesNoWorkThatIsNoRepair(t *testing.T) {
	s := failedLoop(t, since.UndoneRepairs)
	s.call("customer", "shop")
	s.do(s.logReport("customer", "c1"))
	s.runAll()
	s.do(loopOf(2, true))
	s.runAll()
	s.refused(&record.ChangeStep{ID: "l", Change: record.UndoStep}, record.Conflict, "c1: other work has changed it between the tasks of the loop")

	s = stoppedLoop(t, since.UndoneRepairs)
	s.put("analysis", "c0", "v/mean", "4")
	s.do(loopOf(3, false))
	s.runAll()
	s.refused(&record.ChangeStep{ID: "l", Change: record.UndoStep}, record.Conflict, "c0: other work")
}

func TestLoopLendsItsRetries(t *testing.T) {
	for level, want := range map[uint64]record.TaskState{since.RecordedSteps: record.Failed, since.LentRetries: record.Succeeded} {
		s := newSceneOfLevel(t, level)
		loop := loopOf(1, false)
		loop.Task.Retries, loop.Task.Options = 1, &record.TaskOptions{Timing: record.Timing{Backoff: record.Second, BackoffMax: record.Second}}
		s.do(loop)
		part := s.state.Head("c0").ID
		s.do(s.logReport(part, "c1"))
		s.do(s.logReport(s.state.Head("c2").ID, "c1"))
		s.do(s.logReport(s.state.Head("c1").ID))
		s.end(part+"/0", record.Failure)
		s.runAll()
		s.wait(record.Second)
		s.runAll()
		if got := s.state.StepInfo("l", nil).State; got != want {
			t.Errorf("at level %d the loop is %v, want %v", level, got, want)
		}
		if want == record.Succeeded {
			s.wantLog("c1", "> x xc0 xc2") // the next message waits for the retry
		}
	}
}

func TestResumedMessageWaitsBetweenItsRetries(t *testing.T) {
	for level, want := range map[uint64]bool{since.RecordedSteps: false, since.LentRetries: true} {
		s := newSceneOfLevel(t, level)
		s.do(loopOf(1, false))
		part := s.state.Head("c0").ID
		s.do(s.logReport(part, "c1"))
		s.runRound()
		message := part + "/0"
		s.end(message, record.Failure)
		resumption := loopOf(1, true)
		resumption.Task.Retries, resumption.Task.Options = 1, &record.TaskOptions{Timing: record.Timing{Backoff: record.Second, BackoffMax: record.Second}}
		s.do(resumption)
		s.end(message, record.Failure)
		if waits := s.state.Task(message).NotBefore > s.state.Clock; waits != want {
			t.Errorf("at level %d the message waits: %v, want %v", level, waits, want)
		}
		s.wait(record.Second)
		s.runAll()
		s.wantLog("c1", "> x xc0")
	}
}

func TestCorrectedCodeReplacesAPartWithACheckpoint(t *testing.T) {
	for _, c := range []struct {
		level      uint64
		code, want string
	}{{since.RecordedSteps, "y", "x"}, {since.CorrectedParts, "y", "y"}, {since.CorrectedParts, "x", "x"}} {
		s := newSceneOfLevel(t, c.level)
		s.do(loopOf(1, false))
		part := s.state.Head("c0").ID
		s.do(s.saving(part, 1, "half"))
		s.end(part, record.Permanent)
		resumption := loopOf(1, true)
		resumption.Task.Body = []byte(c.code)
		s.do(resumption)
		if got := s.state.HasCheckpoint(part); got != (c.want == "x") {
			t.Errorf("%+v: the checkpoint exists: %v", c, got)
		}
		s.runAll()
		s.wantLog("c0", "> "+c.want)
	}
}

func TestLoopContinuesWithoutASkippedMessage(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(1, false))
	part := s.state.Head("c0").ID
	s.do(s.logReport(part, "typo"))
	s.runRound()
	s.end(part+"/0", record.Permanent)
	skip := &record.ChangeStep{ID: part + "/0", Change: record.SkipMessage}
	s.refused(skip, record.Invalid, "unknown change")
	s.do(&record.RaiseLevel{Level: since.SkippedMessages})
	s.refused(&record.PurgeTask{ID: skip.ID}, record.Conflict, "--force")
	s.refused(&record.ChangeStep{ID: part, Change: record.SkipMessage}, record.NotFound, "")
	s.reload()
	s.do(skip)
	if got := s.state.StepInfo("l", nil).State; got != record.Succeeded {
		t.Errorf("the loop is %v", got)
	}
}

func TestLoopWithoutATaskIsAProblem(t *testing.T) {
	s := newStepBank(t) // its level does not pass an empty superstep
	s.want(record.OK, "", &record.OpenStep{ID: "l", Group: []string{"acct-1", "acct-2"}, Rounds: 1, Task: methodCall("", "", "A.Tick", "")})
	c := record.Complete{Status: record.Success}
	ask(&c, "l/1", "acct-1", "acct-3")
	s.report(s.state.Head("acct-1").ID, c)
	s.want(record.OK, "", &record.Cancel{ID: "l/1"})
	wantProblem := func(want bool) {
		t.Helper()
		if got := s.state.StepInfo("l", nil).Blocked; strings.Contains(got, "no task of round 1 can start") != want {
			t.Errorf("the problem is %q", got)
		}
	}
	wantProblem(false)
	s.report(s.state.Head("acct-2").ID, record.Complete{Status: record.Success})
	wantProblem(true)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.SkippedSupersteps})
	wantProblem(false)
}
