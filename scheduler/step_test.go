package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

var trio = []string{"c0", "c1", "c2"}

func newStepScene(t *testing.T) *scene {
	s := newScene(t, 8)
	s.do(&record.RaiseLevel{Level: since.RecordedSteps})
	s.do(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: 2, Slots: 8, Has: []string{"level:10", "level:9"}})
	for _, name := range trio {
		s.setLog("init-"+name, name)
	}
	return s
}

func logDelta(text string) record.Delta {
	return record.Delta{Put: []record.Item{{Key: "v/log", Value: []byte(text)}}}
}

func (s *scene) setLog(id, name string) {
	d := logDelta(">")
	s.do(&record.Submit{ID: id, Namespace: name, Kind: record.Patch, Body: d.Encode()})
}

func (s *scene) logOf(name string) string {
	it, _, _ := s.state.namespaces.Item(name, "v/log")
	return string(it.Value)
}

func (s *scene) wantLog(name, want string) {
	s.t.Helper()
	if got := s.logOf(name); got != want {
		s.t.Fatalf("%s has the log %q, want %q", name, got, want)
	}
}

func (s *scene) part(step string, position int) {
	s.t.Helper()
	s.do(&record.Submit{ID: fmt.Sprint(step, "-", position), Namespace: trio[position], Kind: record.Run, Body: []byte(step), Step: step})
}

// logReport returns the report of a task that appends its body to the log of its namespace. It
// sends that body and its namespace to each receiver.
func (s *scene) logReport(id string, receivers ...string) *record.Complete {
	s.t.Helper()
	t := s.wantState(id, record.Running)
	c := &record.Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: record.Success, Epoch: t.Epoch,
		BaseVersion: s.state.namespaces.Get(t.Namespace).Version, Delta: logDelta(s.logOf(t.Namespace) + " " + string(t.Body))}
	for i, name := range receivers {
		c.Submits = append(c.Submits, &record.Submit{ID: fmt.Sprint(id, "/", i), Namespace: name, Kind: record.Run, Body: []byte(string(t.Body) + t.Namespace)})
	}
	return c
}

// heads returns the tasks that a worker could report now.
func (s *scene) heads() []*record.Task {
	return s.state.live.Where(func(t *record.Task) bool { return t.State == record.Running && s.state.Head(t.Namespace) == t })
}

func (s *scene) runHeads() {
	for list := s.heads(); len(list) > 0; list = s.heads() {
		s.do(s.logReport(list[0].ID))
	}
}

func TestStepsNeedTheLevel(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.RecordedSteps - 1})
	s.refused(&record.OpenStep{ID: "a", Group: trio}, record.Invalid, "feature level 9")
	s.refused(&record.ChangeStep{ID: "a", Change: record.SealStep}, record.Invalid, "feature level 9")
}

func TestMessageWaitsForItsPart(t *testing.T) {
	for name, x := range map[string]struct {
		event func(*scene)
		want  string
	}{
		"the part comes":   {func(s *scene) { s.part("a", 1) }, "> a ac0"},
		"the client seals": {func(s *scene) { s.do(&record.ChangeStep{ID: "a", Change: record.SealStep}) }, "> ac0"},
		"the client dies":  {func(s *scene) { s.wait(s.state.NextDeadline() - s.now) }, "> ac0"},
		"the part waits for it": {func(s *scene) {
			s.part("a", 1)
			s.end("a-1", record.Blocked)
			if hasPart, _ := s.state.StepsIn("c1"); !hasPart {
				s.t.Error("a reader does not learn of the blocked part")
			}
		}, "> ac0 a"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStepScene(t)
			s.do(&record.OpenStep{ID: "a", Group: trio})
			s.part("a", 0)
			s.do(s.logReport("a-0", "c1"))
			s.reload()
			s.wantState("a-0/0", record.Queued)
			x.event(s)
			s.runHeads()
			s.wantLog("c1", x.want)
			if got := s.state.StepDetails("a", nil).Overtaken; (len(got) == 1) != (x.want == "> ac0") {
				t.Errorf("the overtaken parts are %v", got)
			}
		})
	}
}

func TestUndoOfManySteps(t *testing.T) {
	s := newStepScene(t)
	var before []string
	for i := range record.MaxUndoLogSteps + 1 {
		id := fmt.Sprint("s", i)
		before = append(before, s.logOf("c0"))
		s.do(&record.OpenStep{ID: id, Group: trio[:2]})
		s.part(id, 0)
		s.do(s.logReport(id+"-0", append(slices.Repeat(trio[:1], 2*record.HistoryVersions), "c1")...)) // c1 never gets its part
		s.end(id+"-0/0", record.Permanent)
		s.runHeads()
	}
	for i := record.MaxUndoLogSteps; i > 0; i-- {
		id := fmt.Sprint("s", i)
		s.refused(&record.ChangeStep{ID: fmt.Sprint("s", i-1), Change: record.UndoStep}, record.Conflict, "later work")
		s.do(&record.ChangeStep{ID: id, Change: record.UndoStep})
		s.reload()
		s.do(&record.Submit{ID: "undo" + id, Namespace: "c0", Kind: record.Restore, Body: record.UndoBody(id)})
		s.wantLog("c0", before[i])
		s.refused(&record.Retry{ID: id + "-0/0"}, record.NotFound, "")
		s.refused(&record.Retry{ID: id + "-0/20"}, record.NotFound, "")
		s.refused(&record.OpenStep{ID: id, Group: trio[:2]}, record.Conflict, "was undone")
	}
	s.refused(&record.ChangeStep{ID: "s0", Change: record.UndoStep}, record.Conflict, "the last 8 steps")
}

func loopOf(rounds uint64, resume bool) *record.OpenStep {
	return &record.OpenStep{ID: "l", Group: trio, Rounds: rounds, Resume: resume, Task: &record.Submit{Kind: record.Run, Body: []byte("x"), Timeout: 7}}
}

// roundReport lets each part send to all namespaces, and each of these messages to c0.
func (s *scene) roundReport(t *record.Task) *record.Complete {
	if t.Timeout != 7 {
		s.t.Fatalf("task %s lacks the timeout of its loop", t.ID)
	}
	return s.logReport(t.ID, map[int][]string{1: trio, 3: trio[:1]}[len(t.Body)]...)
}

// Failures, stops, small work budgets and restarts change neither the result nor the state of a
// replica.
func TestBrokenLoopEqualsUnbrokenOne(t *testing.T) {
	const (
		rounds         = 3
		firstSuperstep = " x xc0 xc1 xc2"
		lastSuperstep  = " xc0c0 xc1c0 xc2c0 xc0c1 xc1c1 xc2c1 xc0c2 xc1c2 xc2c2"
	)
	for seed := range uint64(12) {
		s, rnd := newStepScene(t), rand.New(rand.NewPCG(seed, 0))
		s.do(&record.SetMemory{Bytes: 100_000 << (seed % 2 * 10), Node: "n"})
		s.do(loopOf(rounds, false))
		for i := 0; s.state.StepInfo("l", nil).State != record.Succeeded; i++ {
			if i == 2000 {
				t.Fatalf("seed %d: the loop hangs: %+v", seed, s.state.StepInfo("l", nil))
			}
			restarted := s.state.twin()
			s.wait(1)
			restarted.state.Advance(s.now)
			c := s.loopEvent(rnd)
			s.state.Step(c)
			restarted.state.Step(c)
			for _, err := range []error{restarted.same(s.state), checkTasks(s.state), checkLive(s.state)} {
				if err != nil {
					t.Fatalf("seed %d, after %+v: %v", seed, c, err)
				}
			}
		}
		s.wantLog("c0", ">"+strings.Repeat(firstSuperstep+lastSuperstep, rounds))
		s.wantLog("c2", ">"+strings.Repeat(firstSuperstep, rounds))
	}
}

func (s *scene) loopEvent(rnd *rand.Rand) record.Command {
	heads, failed := s.heads(), s.state.StepDetails("l", nil).Failed
	live := s.state.live.Where(func(*record.Task) bool { return true })
	switch n := rnd.IntN(20); {
	case n == 0:
		return &record.ChangeStep{ID: "l", Change: record.StopStep}
	case n == 1 && len(live) > 0:
		return &record.Cancel{ID: live[rnd.IntN(len(live))].ID}
	case n < 5 && len(failed) > 0:
		return &record.Retry{ID: failed[rnd.IntN(len(failed))].ID}
	case len(heads) == 0:
		return loopOf(3, n%2 == 0)
	}
	c := s.roundReport(heads[rnd.IntN(len(heads))])
	if rnd.IntN(8) == 0 {
		c.Status = record.Permanent
	}
	return c
}

func TestLoopKeepsNothingOfItsRounds(t *testing.T) {
	recordsAfter := func(rounds uint64) int {
		s := newStepScene(t)
		idle := s.state.memoryUsed()
		s.do(loopOf(record.MaxRounds, false))
		for list := s.heads(); len(list) > 0; list = s.heads() {
			round, position, _ := s.state.RoundOf(list[0])
			c := s.roundReport(list[0])
			c.VotesToStop = round == rounds || position != int(round%3) // votes do not carry over
			s.do(c)
			s.wait(1)
		}
		if x := s.state.StepInfo("l", nil); !x.Agreed || x.Done != rounds || s.state.memoryUsed() != idle {
			t.Errorf("got %+v and %d bytes, want %d rounds and %d bytes", x, s.state.memoryUsed(), rounds, idle)
		}
		records := len(s.state.settled())
		s.wait(record.MaxKeep)
		for key := range s.state.settled() {
			if key[0] == 'S' && !strings.HasPrefix(key, record.UndoLogPrefix) && !strings.HasPrefix(key, record.SavedPrefix) {
				t.Errorf("the record %q does not expire", key)
			}
		}
		return records
	}
	if few, many := recordsAfter(4), recordsAfter(40); few != many {
		t.Errorf("4 rounds leave %d records, and 40 leave %d", few, many)
	}
}

func TestFailedLoopStaysUntilItsRemoval(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(2, false))
	failed := s.heads()[0].ID
	s.end(failed, record.Permanent)
	s.refused(&record.ChangeStep{ID: "l", Change: record.RemoveStep}, record.Conflict, "still runs")
	for _, part := range s.heads() {
		s.do(s.roundReport(part))
	}
	s.wait(2 * record.MaxKeep)
	s.refused(&record.RemoveTask{ID: failed}, record.Conflict, "cannot continue without")
	s.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
	if s.state.Task(failed) != nil || s.state.tasks.Len()+len(s.state.Loops(nil)) > 0 {
		t.Error("something of the loop is left")
	}
}

func TestLoopContinuesFromABackup(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(2, false))
	s.do(s.logReport(s.heads()[0].ID, "c1"))
	s.reload()
	if err := s.state.RestoreFarm(&record.FarmRestore{Cluster: "new", Now: s.now + record.Retention, FailRunning: true}); err != nil {
		t.Fatal(err)
	}
	s.do(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: 3, Slots: 8, Has: []string{"level:9"}})
	s.do(loopOf(2, true))
	s.runHeads()
	s.wantLog("c1", "> x xc0 x")
}

func newStepBank(t *testing.T) *bank {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.RecordedSteps})
	s.want(record.OK, "", &record.WorkerLost{Worker: "n1", Incarnation: 1})
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 9, Has: kinds.WithLevel(runsEverything, since.RecordedSteps)})
	return s
}

func TestResumedLoopHasTheNewProgram(t *testing.T) {
	s := newStepBank(t)
	open := func(program string, resume bool) *record.OpenStep {
		return &record.OpenStep{ID: "l", Group: []string{"log"}, Rounds: 2, Resume: resume, Task: methodCall("", "", "A.Tick", program)}
	}
	s.want(record.Denied, s.web, open("v0", false))
	s.want(record.OK, s.ci, open("v0", false))
	s.want(record.Denied, s.web, &record.ChangeStep{ID: "l", Change: record.StopStep})
	s.send(s.state.Head("log").ID, methodCall("first", "log", "A.Pay", ""), methodCall("next", "log", "A.Pay", ""))
	s.report("first", record.Complete{Status: record.Permanent})
	s.want(record.Conflict, s.ci, open("v2", false))
	s.want(record.OK, s.ci, open("v2", true))
	s.wantProgram("first", "v2")
	s.wantProgram("next", "v2")
	s.send("first")

	s.want(record.OK, "", &record.RemoveToken{ID: s.ci})
	s.send("next")
	if x := s.state.StepInfo("l", nil); x.State != record.Failed || x.Done != 1 {
		t.Errorf("the loop of a revoked token is %+v", x)
	}
}

func TestRoundIncludesReplies(t *testing.T) {
	s := newStepBank(t)
	s.want(record.OK, s.web, &record.OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: 1, Task: methodCall("", "", "A.Tick", "")})
	c := record.Complete{Status: record.Success}
	ask(&c, "l/1", "acct-1", "acct-2")
	s.report(s.state.Head("acct-1").ID, c)
	s.report("l/1", record.Complete{Status: record.Permanent, Cause: declined})
	for _, want := range []record.TaskState{record.Running, record.Succeeded} {
		if got := s.state.StepInfo("l", nil).State; got != want {
			t.Fatalf("the loop is %v, want %v", got, want)
		}
		if want == record.Running {
			s.send("l/1r")
		}
	}
}

// Scripts for release 0.8 repair such a message with "farm task retry --all --state unheard".
func TestWatchedMessageIsUnheard(t *testing.T) {
	for _, watched := range []bool{false, true} {
		s := newStepScene(t)
		s.do(&record.OpenStep{ID: "a", Group: trio, Watched: watched})
		s.part("a", 0)
		s.do(s.logReport("a-0", "c0"))
		s.end("a-0/0", record.Permanent)
		if got := s.state.Task("a-0/0").Hearing(); got != source.Unheard {
			t.Errorf("with watched = %v the failure is %v", watched, got)
		}
	}
}

func TestBufferedMessagesLeaveSpaceForTheirPart(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenStep{ID: "a", Group: trio})
	s.part("a", 0)
	s.do(s.logReport("a-0", slices.Repeat([]string{"c1"}, 100)...))
	s.do(&record.SetMemory{Bytes: s.state.memoryUsed() / 3, Node: "n"})
	s.refused(&record.Submit{ID: "other", Namespace: "c1", Kind: record.Run}, record.Limit, "")
	s.part("a", 1)
	if s.state.Namespace("c1").Queue() > 10 {
		t.Error("one entry has admitted more than a portion")
	}
	for s.state.NextDeadline() == s.now {
		s.wait(1)
	}
	s.runHeads()
	s.wantLog("c1", "> a"+strings.Repeat(" ac0", 100))
}

func TestUndoLogHoldsAndReleasesChunks(t *testing.T) {
	s := newStepScene(t)
	write := func(id, text string, receivers ...string) {
		s.do(uploadOf(text))
		c := s.logReport(id, receivers...)
		c.Delta.Put = []record.Item{{Key: "v/large", Manifest: &programOf(text).Program[0].Content}}
		s.do(c)
	}
	for _, id := range []string{"a", "b", "c"} {
		s.do(&record.OpenStep{ID: id, Group: trio[:1]})
		s.part(id, 0)
		write(id+"-0", id, slices.Repeat(trio[:1], record.HistoryVersions+1)...)
		for i := range record.HistoryVersions + 1 {
			write(fmt.Sprint(id, "-0/", i), fmt.Sprint(id, i))
		}
	}
	s.wait(2 * record.UploadLease)
	s.do(&record.ChangeStep{ID: "c", Change: record.UndoStep})
	s.do(&record.Submit{ID: "undo", Namespace: "c0", Kind: record.Restore, Body: record.UndoBody("c")})
	it, _, _ := s.state.namespaces.Item("c0", "v/large")
	if err := s.state.blobs.Chunks.CheckComplete(it.Manifest); err != nil || it.Manifest.Chunks[0] != uploadOf("b10").Hash {
		t.Errorf("the undo gives %+v and %v", it.Manifest, err)
	}
	s.do(&record.Submit{ID: "drop", Namespace: "c0", Kind: record.Drop})
	for key := range s.state.settled() {
		if strings.HasPrefix(key, "p/") || strings.HasPrefix(key, record.SavedPrefix) {
			t.Errorf("the record %q outlasts its namespace", key)
		}
	}
}
