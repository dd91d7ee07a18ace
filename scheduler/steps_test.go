package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/work/kinds"
	"farm/internal/work/source"
)

var trio = []string{"c0", "c1", "c2"}

func newStepScene(t *testing.T) *scene {
	s := newScene(t, 8)
	s.do(&RaiseLevel{recordedSteps})
	s.do(&WorkerUp{Worker: "w", Node: "w", Incarnation: 2, Slots: 8, Has: []string{"level:10", "level:9"}})
	for _, name := range trio {
		s.setLog("init-"+name, name)
	}
	return s
}

func logDelta(text string) Delta { return Delta{Put: []Item{{Key: "v/log", Value: []byte(text)}}} }

func (s *scene) setLog(id, name string) {
	d := logDelta(">")
	s.do(&Submit{ID: id, Namespace: name, Kind: Patch, Body: d.Encode()})
}

func (s *scene) logOf(name string) string {
	it, _, _ := s.state.namespaces.item(name, "v/log")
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
	s.do(&Submit{ID: fmt.Sprint(step, "-", position), Namespace: trio[position], Kind: Run, Body: []byte(step), Step: step})
}

// logReport returns the report of a task that appends its body to the log of its namespace. It
// sends that body and its namespace to each receiver.
func (s *scene) logReport(id string, receivers ...string) *Complete {
	s.t.Helper()
	t := s.wantState(id, Running)
	c := &Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: Success, Epoch: t.Epoch,
		BaseVersion: s.state.namespaces.get(t.Namespace).Version, Delta: logDelta(s.logOf(t.Namespace) + " " + string(t.Body))}
	for i, name := range receivers {
		c.Submits = append(c.Submits, &Submit{ID: fmt.Sprint(id, "/", i), Namespace: name, Kind: Run, Body: []byte(string(t.Body) + t.Namespace)})
	}
	return c
}

// heads returns the tasks that a worker could report now.
func (s *scene) heads() []*TaskRecord {
	return s.state.live.where(func(t *TaskRecord) bool { return t.State == Running && s.state.Head(t.Namespace) == t })
}

func (s *scene) runHeads() {
	for list := s.heads(); len(list) > 0; list = s.heads() {
		s.do(s.logReport(list[0].ID))
	}
}

func TestStepsNeedTheLevel(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{recordedSteps - 1})
	s.refused(&OpenStep{ID: "a", Group: trio}, Invalid, "feature level 9")
	s.refused(&ChangeStep{ID: "a", Change: SealStep}, Invalid, "feature level 9")
}

func TestMessageWaitsForItsPart(t *testing.T) {
	for name, x := range map[string]struct {
		event func(*scene)
		want  string
	}{
		"the part comes":   {func(s *scene) { s.part("a", 1) }, "> a ac0"},
		"the client seals": {func(s *scene) { s.do(&ChangeStep{ID: "a", Change: SealStep}) }, "> ac0"},
		"the client dies":  {func(s *scene) { s.wait(s.state.NextDeadline() - s.now) }, "> ac0"},
		"the part waits for it": {func(s *scene) {
			s.part("a", 1)
			s.end("a-1", Blocked)
			if hasPart, _ := s.state.StepsIn("c1"); !hasPart {
				s.t.Error("a reader does not learn of the blocked part")
			}
		}, "> ac0 a"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStepScene(t)
			s.do(&OpenStep{ID: "a", Group: trio})
			s.part("a", 0)
			s.do(s.logReport("a-0", "c1"))
			s.reload()
			s.wantState("a-0/0", Queued)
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
	for i := range maxTrailSteps + 1 {
		id := fmt.Sprint("s", i)
		before = append(before, s.logOf("c0"))
		s.do(&OpenStep{ID: id, Group: trio[:2]})
		s.part(id, 0)
		s.do(s.logReport(id+"-0", append(slices.Repeat(trio[:1], 2*HistoryVersions), "c1")...)) // c1 never gets its part
		s.end(id+"-0/0", Permanent)
		s.runHeads()
	}
	for i := maxTrailSteps; i > 0; i-- {
		id := fmt.Sprint("s", i)
		s.refused(&ChangeStep{ID: fmt.Sprint("s", i-1), Change: UndoStep}, Conflict, "later work")
		s.do(&ChangeStep{ID: id, Change: UndoStep})
		s.reload()
		s.do(&Submit{ID: "undo" + id, Namespace: "c0", Kind: Restore, Body: UndoBody(id)})
		s.wantLog("c0", before[i])
		s.refused(&Retry{ID: id + "-0/0"}, NotFound, "")
		s.refused(&Retry{ID: id + "-0/20"}, NotFound, "")
		s.refused(&OpenStep{ID: id, Group: trio[:2]}, Conflict, "was undone")
	}
	s.refused(&ChangeStep{ID: "s0", Change: UndoStep}, Conflict, "the last 8 steps")
}

func loopOf(rounds uint64, resume bool) *OpenStep {
	return &OpenStep{ID: "l", Group: trio, Rounds: rounds, Resume: resume, Task: &Submit{Kind: Run, Body: []byte("x"), Timeout: 7}}
}

// roundReport lets each part send to all namespaces, and each of these messages to c0.
func (s *scene) roundReport(t *TaskRecord) *Complete {
	if t.Timeout != 7 {
		s.t.Fatalf("task %s lacks the timeout of its loop", t.ID)
	}
	return s.logReport(t.ID, map[int][]string{1: trio, 3: trio[:1]}[len(t.Body)]...)
}

// Failures, stops, small portions and restarts change neither the result nor the state of a replica.
func TestBrokenLoopEqualsUnbrokenOne(t *testing.T) {
	const (
		rounds    = 3
		firstWave = " x xc0 xc1 xc2"
		lastWave  = " xc0c0 xc1c0 xc2c0 xc0c1 xc1c1 xc2c1 xc0c2 xc1c2 xc2c2"
	)
	for seed := range uint64(12) {
		s, rnd := newStepScene(t), rand.New(rand.NewPCG(seed, 0))
		s.do(&SetMemory{Bytes: 100_000 << (seed % 2 * 10), Node: "n"})
		s.do(loopOf(rounds, false))
		for i := 0; s.state.StepInfo("l", nil).State != Succeeded; i++ {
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
		s.wantLog("c0", ">"+strings.Repeat(firstWave+lastWave, rounds))
		s.wantLog("c2", ">"+strings.Repeat(firstWave, rounds))
	}
}

func (s *scene) loopEvent(rnd *rand.Rand) Command {
	heads, failed := s.heads(), s.state.StepDetails("l", nil).Failed
	live := s.state.live.where(func(*TaskRecord) bool { return true })
	switch n := rnd.IntN(20); {
	case n == 0:
		return &ChangeStep{ID: "l", Change: StopStep}
	case n == 1 && len(live) > 0:
		return &Cancel{ID: live[rnd.IntN(len(live))].ID}
	case n < 5 && len(failed) > 0:
		return &Retry{ID: failed[rnd.IntN(len(failed))].ID}
	case len(heads) == 0:
		return loopOf(3, n%2 == 0)
	}
	c := s.roundReport(heads[rnd.IntN(len(heads))])
	if rnd.IntN(8) == 0 {
		c.Status = Permanent
	}
	return c
}

func TestLoopKeepsNothingOfItsRounds(t *testing.T) {
	recordsAfter := func(rounds uint64) int {
		s := newStepScene(t)
		idle := s.state.memoryUsed()
		s.do(loopOf(maxRounds, false))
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
		s.wait(MaxKeep)
		for key := range s.state.settled() {
			if key[0] == 'S' && !strings.HasPrefix(key, trailPrefix) && !strings.HasPrefix(key, savedPrefix) {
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
	s.end(failed, Permanent)
	s.refused(&ChangeStep{ID: "l", Change: RemoveStep}, Conflict, "still runs")
	for _, part := range s.heads() {
		s.do(s.roundReport(part))
	}
	s.wait(2 * MaxKeep)
	s.refused(&RemoveTask{ID: failed}, Conflict, "cannot continue without")
	s.do(&ChangeStep{ID: "l", Change: RemoveStep})
	if s.state.Task(failed) != nil || len(s.state.tasks.byID)+len(s.state.Loops(nil)) > 0 {
		t.Error("something of the loop is left")
	}
}

func TestLoopContinuesFromABackup(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(2, false))
	s.do(s.logReport(s.heads()[0].ID, "c1"))
	s.reload()
	if err := s.state.Refound(&Refounding{Cluster: "new", Now: s.now + Retention, FailRunning: true}); err != nil {
		t.Fatal(err)
	}
	s.do(&WorkerUp{Worker: "w", Node: "w", Incarnation: 3, Slots: 8, Has: []string{"level:9"}})
	s.do(loopOf(2, true))
	s.runHeads()
	s.wantLog("c1", "> x xc0 x")
}

func newStepBank(t *testing.T) *bank {
	s := newBank(t)
	s.want(OK, "", &RaiseLevel{recordedSteps})
	s.want(OK, "", &WorkerLost{Worker: "n1", Incarnation: 1})
	s.want(OK, "", &WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 9, Has: kinds.WithLevel(runsEverything, recordedSteps)})
	return s
}

func TestResumedLoopHasTheNewProgram(t *testing.T) {
	s := newStepBank(t)
	open := func(program string, resume bool) *OpenStep {
		return &OpenStep{ID: "l", Group: []string{"log"}, Rounds: 2, Resume: resume, Task: methodCall("", "", "A.Tick", program)}
	}
	s.want(Denied, s.web, open("v0", false))
	s.want(OK, s.ci, open("v0", false))
	s.want(Denied, s.web, &ChangeStep{ID: "l", Change: StopStep})
	s.send(s.state.Head("log").ID, methodCall("first", "log", "A.Pay", ""), methodCall("next", "log", "A.Pay", ""))
	s.report("first", Complete{Status: Permanent})
	s.want(Conflict, s.ci, open("v2", false))
	s.want(OK, s.ci, open("v2", true))
	s.wantProgram("first", "v2")
	s.wantProgram("next", "v2")
	s.send("first")

	s.want(OK, "", &RemoveToken{s.ci})
	s.send("next")
	if x := s.state.StepInfo("l", nil); x.State != Failed || x.Done != 1 {
		t.Errorf("the loop of a revoked token is %+v", x)
	}
}

func TestRoundIncludesReplies(t *testing.T) {
	s := newStepBank(t)
	s.want(OK, s.web, &OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: 1, Task: methodCall("", "", "A.Tick", "")})
	c := Complete{Status: Success}
	c.ask("l/1", "acct-1", "acct-2")
	s.report(s.state.Head("acct-1").ID, c)
	s.report("l/1", Complete{Status: Permanent, Cause: declined})
	for _, want := range []TaskState{Running, Succeeded} {
		if got := s.state.StepInfo("l", nil).State; got != want {
			t.Fatalf("the loop is %v, want %v", got, want)
		}
		if want == Running {
			s.send("l/1r")
		}
	}
}

// Scripts for release 0.8 repair such a message with "farm task retry --all --state unheard".
func TestWatchedMessageIsUnheard(t *testing.T) {
	for _, watched := range []bool{false, true} {
		s := newStepScene(t)
		s.do(&OpenStep{ID: "a", Group: trio, Watched: watched})
		s.part("a", 0)
		s.do(s.logReport("a-0", "c0"))
		s.end("a-0/0", Permanent)
		if got := s.state.Task("a-0/0").Hearing(); got != source.Unheard {
			t.Errorf("with watched = %v the failure is %v", watched, got)
		}
	}
}

func TestWithheldMessagesLeaveSpaceForTheirPart(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenStep{ID: "a", Group: trio})
	s.part("a", 0)
	s.do(s.logReport("a-0", slices.Repeat([]string{"c1"}, 100)...))
	s.do(&SetMemory{Bytes: s.state.memoryUsed() / 3, Node: "n"})
	s.refused(&Submit{ID: "other", Namespace: "c1", Kind: Run}, Limit, "")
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

func TestTrailHoldsAndReleasesChunks(t *testing.T) {
	s := newStepScene(t)
	write := func(id, text string, receivers ...string) {
		s.do(uploadOf(text))
		c := s.logReport(id, receivers...)
		c.Delta.Put = []Item{{Key: "v/large", Manifest: &programOf(text).Program[0].Content}}
		s.do(c)
	}
	for _, id := range []string{"a", "b", "c"} {
		s.do(&OpenStep{ID: id, Group: trio[:1]})
		s.part(id, 0)
		write(id+"-0", id, slices.Repeat(trio[:1], HistoryVersions+1)...)
		for i := range HistoryVersions + 1 {
			write(fmt.Sprint(id, "-0/", i), fmt.Sprint(id, i))
		}
	}
	s.wait(2 * UploadLease)
	s.do(&ChangeStep{ID: "c", Change: UndoStep})
	s.do(&Submit{ID: "undo", Namespace: "c0", Kind: Restore, Body: UndoBody("c")})
	it, _, _ := s.state.namespaces.item("c0", "v/large")
	if err := s.state.blobs.chunks.checkComplete(it.Manifest); err != nil || it.Manifest.Chunks[0] != uploadOf("b10").Hash {
		t.Errorf("the undo gives %+v and %v", it.Manifest, err)
	}
	s.do(&Submit{ID: "drop", Namespace: "c0", Kind: Drop})
	for key := range s.state.settled() {
		if strings.HasPrefix(key, "p/") || strings.HasPrefix(key, savedPrefix) {
			t.Errorf("the record %q outlasts its namespace", key)
		}
	}
}
