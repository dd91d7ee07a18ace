package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func rowTask(job, body string) *record.Submit {
	return &record.Submit{ID: "row", Job: job, Kind: record.Run, Body: []byte(body)}
}

// submitFrom lets a running task succeed with subtasks.
func (s *scene) submitFrom(parent string, children ...*record.Submit) {
	s.t.Helper()
	x := s.wantState(parent, record.Running)
	s.do(&record.Complete{Task: parent, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: record.Success, InputsDone: 1, Submits: children})
}

// mapOne runs a job whose only input submits subtasks.
func (s *scene) mapOne(job string, children ...*record.Submit) {
	s.t.Helper()
	s.do(&record.OpenJob{ID: job})
	s.do(&record.Submit{ID: job + ".0", Job: job, Kind: record.Run, Inputs: 1})
	s.do(&record.SealJob{ID: job, Total: 1})
	s.submitFrom(job+".0", children...)
}

// newRemovedRow returns a scene with the ended job "first". Its subtask "row" has failed, and was
// removed at level 10.
func newRemovedRow(t *testing.T, level uint64) *scene {
	s := newScene(t, 4)
	s.do(&record.RaiseLevel{Level: since.KeptFailures})
	s.mapOne("first", rowTask("first", "old"))
	s.end("row", record.Permanent)
	s.do(&record.RemoveTask{ID: "row"})
	s.state.Step(&record.RaiseLevel{Level: level})
	s.reload()
	return s
}

func retryOfRow(job string) *record.Replace {
	return &record.Replace{Job: job, Round: 1, Task: "row", Last: true, Items: []record.Replacement{{ID: "row/r1"}}}
}

// wantTask checks the state, the job and the body of a task after a restart.
func (s *scene) wantTask(id, want string) {
	s.t.Helper()
	s.reload()
	got := "nothing"
	if x := s.state.Task(id); x != nil {
		got = fmt.Sprintf("%s in %q with %s", x.State, x.Job, x.ReadBody())
	}
	if got != want {
		s.t.Fatalf("level %d: task %s is %s, want %s", s.state.Level, id, got, want)
	}
	if err := s.state.CheckRecords(func() error { return nil }); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) wantCounts(job, want string) {
	s.t.Helper()
	j := s.state.Job(job)
	if got := fmt.Sprintf("%d tasks, %d succeeded, %d failed", j.Total, j.Succeeded, j.Failed); got != want {
		s.t.Errorf("job %s has %s, want %s", job, got, want)
	}
}

func TestNewTaskTakesTheIDOfARemovedOne(t *testing.T) {
	for name, c := range map[string]struct {
		job    string
		submit func(*scene, *record.Submit)
	}{
		"a client": {"", func(s *scene, c *record.Submit) { s.state.Step(c) }},
		"a client in another job": {"second", func(s *scene, c *record.Submit) {
			s.do(&record.OpenJob{ID: "second"})
			c.Inputs = 1
			s.state.Step(c)
			s.state.Step(&record.SealJob{ID: "second", Total: 1})
		}},
		"a subtask":                {"", func(s *scene, c *record.Submit) { s.mapOne("second", c) }},
		"a subtask in another job": {"second", func(s *scene, c *record.Submit) { s.mapOne("second", c) }},
		"two equal subtasks":       {"second", func(s *scene, c *record.Submit) { s.mapOne("second", c, new(*c)) }},
	} {
		for _, body := range []string{"old", "new"} {
			t.Run(name+" with the "+body+" body", func(t *testing.T) {
				s := newRemovedRow(t, since.FreedIDs-1)
				c.submit(s, rowTask(c.job, body))
				s.wantTask("row", `failed in "first" with old`)

				s = newRemovedRow(t, since.FreedIDs)
				c.submit(s, rowTask(c.job, body))
				s.wantTask("row", fmt.Sprintf("running in %q with %s", c.job, body))
				if parent := s.state.Task("second.0"); parent != nil && len(parent.Causes) > 0 {
					t.Errorf("the parent has the causes %q", parent.Causes)
				}
				s.end("row", record.Permanent)
				s.wantParked(1)
				s.wait(2 * record.Retention)
				s.wantTask("row", "nothing")
				s.wantParked(0)
			})
		}
	}
}

func TestOpenJobTakesTheIDOfItsRemovedTaskAgain(t *testing.T) {
	for _, bySubtask := range []bool{false, true} {
		s := newScene(t, 4)
		s.do(&record.RaiseLevel{Level: since.FreedIDs})
		s.do(&record.OpenJob{ID: "j"})
		s.do(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 1})
		s.do(rowTask("j", "old"))
		s.end("row", record.Permanent)
		s.refused(rowTask("j", "old"), record.Duplicate, "") // it is not removed yet
		s.do(&record.RemoveTask{ID: "row"})
		if bySubtask {
			s.do(&record.SealJob{ID: "j", Total: 2})
			s.submitFrom("j.0", rowTask("j", "new"))
		} else {
			s.do(rowTask("j", "new"))
			s.submitFrom("j.0")
		}
		s.wantTask("row", `running in "j" with new`)
		s.end("row", record.Success)
		s.wantCounts("j", "3 tasks, 2 succeeded, 1 failed")
	}
}

func TestFirstJobLeavesTheNewTaskAlone(t *testing.T) {
	s := newRemovedRow(t, since.FreedIDs)
	s.mapOne("second", rowTask("second", "new"))
	s.end("row", record.Success)
	s.wantCounts("second", "2 tasks, 2 succeeded, 0 failed")

	if lost := s.state.Unfinished("first", 0, 9); len(lost) != 1 || s.state.TaskToRetry(lost[0]) != nil {
		t.Errorf("the retry of the first job finds %+v, and must know that this task is gone", lost)
	}
	s.refused(retryOfRow("first"), record.Duplicate, "")
	s.wantTask("row/r1", "nothing")
	s.wantCounts("first", "2 tasks, 1 succeeded, 1 failed")

	s.do(&record.RemoveJob{ID: "first"})
	s.wantTask("row", `succeeded in "second" with new`)
	s.do(&record.RemoveJob{ID: "second"})
	s.wantTask("row", "nothing")
}

func TestRemovedTaskStaysUntilANewOneExists(t *testing.T) {
	s := newRemovedRow(t, since.FreedIDs)
	s.refused(rowTask("unknown", "new"), record.NotFound, "no open job")
	s.refused(rowTask("first", "old"), record.Duplicate, "") // the script of the first job starts again
	s.mapOne("second", rowTask("second", "new"), &record.Submit{ID: "no name", Kind: record.Run})
	s.wantState("second.0", record.Failed)
	s.mapOne("third", rowTask("third", "new"), rowTask("third", "other"))
	if cause := s.wantState("third.0", record.Failed).NewestCause(); !strings.Contains(cause, "a second time") {
		t.Errorf("two different subtasks with one ID fail with %q", cause)
	}
	s.wantTask("row", `failed in "first" with old`)

	s.do(retryOfRow("first"))
	s.end("row/r1", record.Success)
	s.wantCounts("first", "2 tasks, 2 succeeded, 0 failed")
}

func TestRetryTakesTheIDOfARemovedReplacement(t *testing.T) {
	s := newRemovedRow(t, since.FreedIDs)
	s.do(retryOfRow("first"))
	s.end("row/r1", record.Permanent)
	s.do(&record.Replace{Job: "first", Round: 2, Task: "row/r1", Last: true, Items: []record.Replacement{{ID: "row/r2"}}})
	s.end("row/r2", record.Permanent)
	s.do(&record.RemoveTask{ID: "row/r2"})
	s.mapOne("second", rowTask("second", "new"))
	s.end("row", record.Permanent)

	first := retryOfRow("second")
	first.Last = false
	s.do(first)
	s.wantTask("row/r1", `running in "second" with `)
	s.end("row/r1", record.Permanent)
	s.do(&record.RemoveTask{ID: "row/r1"})
	s.do(retryOfRow("second")) // a repeated command creates no second task
	s.wantCounts("second", "2 tasks, 1 succeeded, 1 failed")
}

func TestRemovedBatchOrResultKeepsItsID(t *testing.T) {
	for name, c := range map[string]struct {
		id        string
		done      uint64
		isRetried bool
	}{
		"a batch":                     {id: "j.0"},
		"a task with results":         {id: "own", done: 1},
		"a retried task with results": {id: "own", done: 1, isRetried: true},
	} {
		for level, parent := range map[uint64]record.TaskState{since.FreedIDs - 1: record.Succeeded, since.FreedIDs: record.Failed} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				s := newScene(t, 4)
				s.do(&record.RaiseLevel{Level: level})
				s.do(&record.OpenJob{ID: "j"})
				s.do(&record.Submit{ID: c.id, Job: "j", Kind: record.Run, Inputs: 2})
				s.do(&record.SealJob{ID: "j", Total: 1})
				s.do(&record.Complete{Task: c.id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Permanent, InputsDone: c.done})
				if c.isRetried {
					s.do(&record.Replace{Job: "j", Round: 1, Task: c.id, Last: true, Items: []record.Replacement{{ID: c.id + "/1/r1"}}})
				}
				s.do(&record.RemoveTask{ID: c.id})

				s.mapOne("second", &record.Submit{ID: c.id, Job: "second", Kind: record.Run})
				s.wantState("second.0", parent)
				s.refused(&record.Submit{ID: c.id, Job: "j", Kind: record.Run, Inputs: 2}, record.Duplicate, "")
				if level >= since.FreedIDs {
					s.refused(&record.Submit{ID: c.id, Kind: record.Run}, record.Conflict, "job j still needs its removed task")
				}
				s.wantTask(c.id, `failed in "j" with `)
			})
		}
	}
}

func TestPausedFarmTakesNoRemovedID(t *testing.T) {
	s := newRemovedRow(t, since.FreedIDs)
	if got := s.state.submitInPause(rowTask("", "old")); got != refusedInPause {
		t.Errorf("a paused farm treats the new task as %v", got)
	}
	if !s.state.submitAdds(rowTask("", "old")) {
		t.Error("a farm with full disks takes the new task for a repetition")
	}
}

func TestStepTakesTheIDOfARemovedTask(t *testing.T) {
	s := newRemovedRow(t, since.FreedIDs)
	s.refused(&record.OpenStep{ID: "row", Group: trio, Rounds: 1, Task: &record.Submit{Kind: record.Run}}, record.Conflict, "use another ID for the loop")
	s.do(&record.OpenStep{ID: "row", Group: trio[:1], Watched: true})
	s.do(&record.Submit{ID: "row", Namespace: trio[0], Kind: record.Run, Body: []byte("new"), Step: "row"})
	s.wantTask("row", `running in "" with new`)
}

func TestRemovedTaskKeepsItsIDForItsReplacement(t *testing.T) {
	for name, continueRetry := range map[string]func(*scene){
		"it runs":          func(*scene) {},
		"it has succeeded": func(s *scene) { s.end("row/r1", record.Success) },
		"it is parked":     func(s *scene) { s.end("row/r1", record.Permanent) },
		"a second retry has succeeded": func(s *scene) {
			s.end("row/r1", record.Permanent)
			s.do(&record.RemoveTask{ID: "row/r1"})
			s.do(&record.Replace{Job: "first", Round: 2, Task: "row/r1", Last: true, Items: []record.Replacement{{ID: "row/r2"}}})
			s.end("row/r2", record.Success)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRemovedRow(t, since.FreedIDs)
			s.do(retryOfRow("first"))
			continueRetry(s)
			s.mapOne("second", rowTask("second", "old"))
			s.wantCounts("second", "1 tasks, 1 succeeded, 0 failed")
			s.mapOne("third", rowTask("third", "other"))
			s.wantState("third.0", record.Failed)
			s.refused(rowTask("", "old"), record.Duplicate, "")
			s.wantTask("row", `failed in "first" with old`)
		})
	}
}

func TestNewTaskReplacesASubtaskWhoseReplacementIsRemoved(t *testing.T) {
	fail := func(s *scene) { s.end("row", record.Permanent) }
	remove := func(s *scene) {
		fail(s)
		s.do(&record.RemoveTask{ID: "row"})
	}
	cancel := func(s *scene) {
		s.do(&record.Cancel{ID: "row"})
		s.end("row", record.Stopped)
		s.wantState("row", record.Cancelled)
	}
	for name, c := range map[string]struct {
		endRow      func(*scene)
		replacement record.Status
	}{
		"both have failed":                     {fail, record.Permanent},
		"both have failed, and are removed":    {remove, record.Permanent},
		"the subtask was cancelled":            {cancel, record.Permanent},
		"a cancelled subtask has been retried": {cancel, record.Success},
		"the replacement has succeeded":        {fail, record.Success},
		"the removed subtask has been retried": {remove, record.Success},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, 4)
			s.do(&record.RaiseLevel{Level: since.FreedIDs})
			s.mapOne("first", rowTask("first", "old"))
			c.endRow(s)
			s.do(retryOfRow("first"))
			s.end("row/r1", c.replacement)
			s.mapOne("second", rowTask("second", "old"))
			s.wantCounts("second", "1 tasks, 1 succeeded, 0 failed")

			s.do(&record.PurgeTask{ID: "row/r1"})
			s.mapOne("third", rowTask("third", "old"))
			s.wantTask("row", `running in "third" with old`)
			s.wantTask("row/r1", "nothing") // so no retry of the first job runs the row too
			s.wantParked(0)
		})
	}
}

// A retry gives each input its own task.
func TestReplacedSubtaskWithSeveralInputsKeepsItsID(t *testing.T) {
	s := newRemovedRow(t, since.FreedIDs)
	s.do(&record.Replace{Job: "first", Round: 1, Task: "row", Last: true, Items: []record.Replacement{{ID: "row/0/r1"}, {ID: "row/1/r1"}}})
	s.mapOne("running", rowTask("running", "old"))
	s.wantCounts("running", "1 tasks, 1 succeeded, 0 failed")

	s.end("row/0/r1", record.Success)
	s.end("row/1/r1", record.Permanent)
	s.mapOne("parked", rowTask("parked", "old"))
	s.wantCounts("parked", "1 tasks, 1 succeeded, 0 failed")

	s.do(&record.RemoveTask{ID: "row/1/r1"})
	s.mapOne("removed", rowTask("removed", "old"))
	s.wantCounts("removed", "1 tasks, 0 succeeded, 1 failed")
	s.wantTask("row", `failed in "first" with old`)
}

func TestRemovedIDDoesNotHideAHeldUniqueKey(t *testing.T) {
	s := newRemovedRow(t, since.FreedIDs)
	s.do(&record.Submit{ID: "holder", Kind: record.Run, Options: &record.TaskOptions{Unique: keyModes["running"]}})
	row := rowTask("", "new")
	row.Options = &record.TaskOptions{Unique: keyModes["running"]}
	s.mapOne("second", row)
	s.wantTask("row", `failed in "first" with old`)
	if got := s.state.Task("second.0").Options.Remarks.Get().Duplicates; !slices.Equal(got, []string{"row", "holder"}) {
		t.Errorf("the parent records the duplicates %v", got)
	}
}

func TestRemovedFoldKeepsItsID(t *testing.T) {
	s := newScene(t, 4)
	s.do(&record.RaiseLevel{Level: since.FreedIDs})
	s.do(&record.OpenJob{ID: "j", Fold: "sum"})
	s.do(&record.Submit{ID: "own", Job: "j", Kind: record.Run, Inputs: 1})
	s.submitFrom("own")
	s.end("own/fold", record.Permanent)
	s.do(&record.RemoveTask{ID: "own/fold"})
	s.refused(&record.Submit{ID: "own/fold", Kind: record.Run}, record.Conflict, "still needs")
}

// Only a retry of that message lets the loop continue.
func TestRemovedMessageOfAFailedLoopKeepsItsID(t *testing.T) {
	s := newSceneOfLevel(t, since.FreedIDs)
	s.do(&record.OpenJob{ID: "j"})
	s.do(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 1})
	s.do(loopOf(1, false))
	c := s.logReport(s.state.Head("c0").ID)
	c.Submits = []*record.Submit{{ID: "row", Job: "j", Namespace: "c1", Kind: record.Run}}
	s.do(c)
	s.do(s.logReport(s.state.Head("c1").ID))
	s.do(s.logReport(s.state.Head("c2").ID))
	s.end("row", record.Permanent)
	s.do(&record.ChangeStep{ID: "row", Change: record.SkipMessage})
	s.refused(rowTask("", "new"), record.Conflict, "still needs")
}

func TestCancelledSubtaskKeepsItsIDUntilItsReplacementIsPurged(t *testing.T) {
	for level, want := range map[uint64]string{since.FreedIDs - 1: `cancelled in "first" with old`, since.FreedIDs: `running in "third" with old`} {
		s := newScene(t, 4)
		s.do(&record.RaiseLevel{Level: since.KeptFailures})
		s.mapOne("first", rowTask("first", "old"))
		s.do(&record.Cancel{ID: "row"})
		s.end("row", record.Stopped)
		s.do(retryOfRow("first"))
		s.end("row/r1", record.Success)
		s.state.Step(&record.RaiseLevel{Level: level})
		s.mapOne("second", rowTask("second", "old"))
		s.wantTask("row", `cancelled in "first" with old`)

		s.do(&record.PurgeTask{ID: "row/r1"})
		s.mapOne("third", rowTask("third", "old"))
		s.wantTask("row", want)
	}
}
