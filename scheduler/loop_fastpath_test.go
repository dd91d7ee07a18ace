package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// These tests play the leader of the loop "l", which has 30 rounds. Round 1 is ordinary, so its
// first fast-path run begins with round 2. Superstep 0 of a round runs the parts, and superstep 1
// delivers their messages.

const fastPathLoopRounds = 30

func newFastPathScene(t *testing.T) *storeIntervalScene {
	s := newStoreIntervalSceneOfLevel(t, since.FastPathRounds)
	s.mayUseFastPath = true
	t.Cleanup(func() {
		if err := CheckInvariants(s.state); err != nil {
			t.Error(err)
		}
	})
	return s
}

// newFastPath returns a scene in which the first fast-path run has just begun.
func newFastPath(t *testing.T) *storeIntervalScene {
	s := newFastPathScene(t)
	s.do(intervalLoop(fastPathLoopRounds, false))
	s.runToEnd()
	return s
}

// fastPath returns the fast-path run that waits for the leader.
func (s *storeIntervalScene) fastPath() record.FastPathInfo {
	s.t.Helper()
	list := s.state.FastPaths(s.now)
	if len(list) != 1 || list[0].Ended {
		s.t.Fatalf("the sprints are %+v, and the loop is %+v", list, s.loop())
	}
	return list[0]
}

// progress returns the next command of the leader.
func (s *storeIntervalScene) progress(round uint64, outputs ...record.FastPathOutput) *record.AdvanceFastPath {
	s.t.Helper()
	v := s.fastPath()
	return &record.AdvanceFastPath{Loop: "l", FastPath: v.Number, Serial: v.Told + 1, Round: round, Notes: outputs}
}

func (s *storeIntervalScene) endFastPath(round uint64, end record.FastPathEnd) {
	s.t.Helper()
	c := s.progress(round)
	c.End = &end
	s.do(c)
	s.reload()
}

// runFastPathToSuccess lets each further fast-path run execute all rounds, and checks the result.
func (s *storeIntervalScene) runFastPathToSuccess() {
	s.t.Helper()
	for s.runToEnd(); len(s.state.FastPaths(0)) > 0; s.runToEnd() {
		s.endFastPath(s.loop().Rounds, record.FastPathEnd{Superstep: 1})
	}
	s.wantRounds(record.Succeeded, s.loop().Rounds)
}

func (s *storeIntervalScene) wantFastPathFrom(round uint64) {
	s.t.Helper()
	s.runToEnd()
	if got := s.fastPath().Round; got != round {
		s.t.Fatalf("a sprint begins in round %d, want %d", got, round)
	}
}

func callOutputOf(round, position uint64, isPart bool, o *api.Outcome) record.FastPathOutput {
	b, _ := proto.Marshal(o)
	return record.FastPathOutput{Round: round, Position: position, IsPart: isPart, Outcome: b}
}

func (s *storeIntervalScene) wantOutput(token *record.Token, want string) {
	s.t.Helper()
	var got []string
	for _, e := range s.state.LoopHistory("l", token, record.LoopHistoryQuery{Output: true}).Output {
		got = append(got, fmt.Sprint(e.Round, e.Scope.Namespace, ":", e.Text))
	}
	if strings.Join(got, " ") != want {
		s.t.Errorf("the output is %q, want %q", got, want)
	}
}

func TestFastPathHasNoTasks(t *testing.T) {
	s := newFastPath(t)
	s.do(s.progress(17))
	s.reload()
	x := s.loop()
	if x.RunningRound != 17 || x.Cells+x.Messages != 0 || x.Blocked != "" || s.state.NextDeadline() <= s.now {
		t.Errorf("the loop is %+v, and the next deadline is %d", x, s.state.NextDeadline())
	}
	for _, task := range s.state.Finished("", "", 100) {
		if strings.HasPrefix(task.ID, "l/o") {
			t.Errorf("task %s is kept", task.ID)
		}
	}
	s.wantRounds(record.Running, 1)
	s.refused(&record.ChangeStep{ID: "l", Change: record.RemoveStep}, record.Conflict, "still runs")
	s.refused(&record.ChangeStep{ID: "l", Change: record.UndoStep}, record.Conflict, "still runs")
	s.runFastPathToSuccess()
	s.wantLosses(0, "")
}

func TestFastPathReturnsToTheLogInAnySuperstep(t *testing.T) {
	for _, round := range []uint64{2, 3, 9, fastPathLoopRounds} {
		for last := range uint64(2) {
			s := newFastPath(t)
			s.endFastPath(round, record.FastPathEnd{Superstep: last})
			s.runFastPathToSuccess()
			s.wantLosses(0, "")
		}
	}
}

func TestNextFastPathContinuesTheWorkingCopies(t *testing.T) {
	s := newFastPath(t)
	first, interval := s.fastPath().Number, s.state.steps.Get("l").StoreInterval.Number
	s.endFastPath(9, record.FastPathEnd{})
	s.wantFastPathFrom(10)
	if s.fastPath().Number == first || s.state.steps.Get("l").StoreInterval.Number != interval {
		t.Errorf("the sprint is %+v", s.fastPath())
	}
	s.wantRounds(record.Running, 1)
}

func TestLateOpeningReportIsNotTheReportOfItsRound(t *testing.T) {
	s := newFastPathScene(t)
	s.do(intervalLoop(9, false))
	s.runToRound(2)
	late := s.reportIn("c0")
	s.do(late)
	s.runToEnd()
	s.endFastPath(2, record.FastPathEnd{})
	s.refused(late, record.Stale, "not the current one")
	s.runFastPathToSuccess()
	s.wantLosses(0, "")
}

func TestOpeningTaskMustRunNoCode(t *testing.T) {
	s := newFastPathScene(t)
	s.do(intervalLoop(9, false))
	s.runToRound(2)
	c := s.reportIn("c0")
	c.Submits = []*record.Submit{messageOf(s.state.Head("c0"), "c1", "early")}
	s.refused(c, record.Stale, "is lost")
	s.runFastPathToSuccess()
	s.wantLosses(1, "has run code")
}

func TestLoopsThatAvoidTheFastPath(t *testing.T) {
	limit := func(name string) func(*storeIntervalScene, *record.OpenStep) {
		return func(s *storeIntervalScene, c *record.OpenStep) {
			c.Task.Options = &record.TaskOptions{Queue: "sim"}
			s.do(&record.SetQueue{Name: name, Concurrency: new(uint32(100))})
		}
	}
	for name, prepare := range map[string]func(*storeIntervalScene, *record.OpenStep){
		"without the flag":         func(_ *storeIntervalScene, c *record.OpenStep) { c.StoreEvery = 0 },
		"one round is left":        func(_ *storeIntervalScene, c *record.OpenStep) { c.Rounds = 2 },
		"older worker":             func(s *storeIntervalScene, _ *record.OpenStep) { s.replaceWorker(asMachineOfLevel10) },
		"limit for the parts":      limit("sim"),
		"limit for their messages": limit(record.DefaultQueue),
		"limit for the key": func(s *storeIntervalScene, c *record.OpenStep) {
			c.Task.Options = &record.TaskOptions{Key: "k"}
			s.do(&record.SetQueue{Name: record.DefaultQueue, KeyConcurrency: new(uint32(100))})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, c := newFastPathScene(t), intervalLoop(9, false)
			prepare(s, c)
			s.do(c)
			s.wantSuccess()
			s.wantLosses(0, "")
		})
	}
	t.Run("level 10", func(t *testing.T) {
		s := newStoreIntervalScene(t)
		s.mayUseFastPath = true
		s.do(intervalLoop(9, false))
		s.refused(&record.AdvanceFastPath{Loop: "l", Serial: 1, Round: 1}, record.Stale, "not in that sprint")
		s.wantSuccess()
	})
}

func TestRoundsThatWouldGainNothingStayInTheLog(t *testing.T) {
	for name, change := range map[string]func(*record.Complete){
		"long calls": func(c *record.Complete) { c.Duration = loops.LongCall },
		"files":      func(c *record.Complete) { c.Files = manifestOf("frame") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newFastPathScene(t)
			s.do(uploadOf("frame"))
			s.do(s.loopOfMethods(9))
			for round := uint64(1); round <= 4; round++ {
				s.runToRound(round)
				c := s.reportIn("c0")
				change(c)
				s.do(c)
			}
			s.wantFastPathFrom(6)
		})
	}
}

func TestFastPathFollowsTheStoreForAnOccasionalFile(t *testing.T) {
	s := newFastPathScene(t)
	s.do(uploadOf("frame"))
	s.do(s.loopOfMethods(fastPathLoopRounds))
	s.runToEnd()
	s.endFastPath(7, record.FastPathEnd{Superstep: 1})
	c := s.reportIn("c0")
	c.Files = manifestOf("frame")
	s.do(c)
	s.wantFastPathFrom(8)
	s.wantRounds(record.Running, 7)
}

func TestShortFastPathsBecomeRarer(t *testing.T) {
	s := newFastPath(t)
	for _, round := range []uint64{2, 4, 7, 12} {
		s.wantFastPathFrom(round)
		s.endFastPath(round, record.FastPathEnd{})
	}
	s.wantFastPathFrom(21)
	s.endFastPath(23, record.FastPathEnd{})
	s.wantFastPathFrom(24)
	s.endFastPath(24, record.FastPathEnd{})
	s.wantFastPathFrom(26)
	s.runFastPathToSuccess()
}

// Such a round would take many times as long in the log.
func TestLongRoundsOfManyMessagesKeepTheFastPath(t *testing.T) {
	for level, next := range map[uint64]uint64{since.FastPathRounds: 4, since.DefaultStoreIntervals: 3} {
		s := newStoreIntervalSceneOfLevel(t, level)
		s.mayUseFastPath = true
		loop := intervalLoop(fastPathLoopRounds, false)
		loop.StoreEvery = 5 * record.Second
		s.do(loop)
		s.wantFastPathFrom(2)
		progress := s.progress(2)
		progress.DirectMessages = 1000
		s.do(progress)
		s.reload()
		s.wait(6 * record.Second)
		s.endFastPath(2, record.FastPathEnd{Superstep: 1, Elapsed: 6 * record.Second})
		s.wantFastPathFrom(next)
	}
}

func TestOlderWorkerGetsNoOpeningTask(t *testing.T) {
	s := newFastPathScene(t)
	s.do(intervalLoop(9, false))
	s.runToRound(2)
	s.replaceWorker(asMachineOfLevel10)
	for _, task := range s.heads() {
		if s.state.WorkingCopyOf(task).OpensFastPath != 0 {
			t.Fatalf("it has got %s", task.ID)
		}
	}
	s.wantSuccess()
	s.wantLosses(0, "")
}

func TestIdleOlderWorkerDelaysAFastPathByOneRound(t *testing.T) {
	s := newFastPathScene(t)
	s.do(intervalLoop(9, false))
	old := s.worker("old")
	asMachineOfLevel10(old)
	s.do(old)
	s.wantFastPathFrom(3)
}

func TestWorkerWithPatternsMustCoverTheWholeGroup(t *testing.T) {
	s := newFastPath(t)
	x := s.state.steps.Get("l")
	x.Task.Options.Queue = "sim"
	for _, row := range []struct {
		namespaces, queues string
		hinders            bool
	}{
		{"c*", "*", false}, {"c0 c1 c2", "sim default", false}, {"other", "*", false}, {"c0", "default", false},
		{"c0 c1", "*", true}, {"c*", "sim", true},
	} {
		token := &record.Token{ID: "t", Grant: record.Grant{Role: record.RoleWorker, Namespaces: strings.Fields(row.namespaces), Queues: strings.Fields(row.queues)}}
		tokens := listOfToken(token)
		if got := loops.HindersFastPath(tokens, &record.Worker{By: "t", Has: []string{"level:11"}}, x); got != row.hinders {
			t.Errorf("%+v: the result is %v", row, got)
		}
	}

	// Such a worker has joined while the opening tasks were waiting.
	token := &record.Token{ID: "t", Grant: record.Grant{Role: record.RoleWorker, Namespaces: []string{"c0"}, Queues: []string{"*"}}}
	tokens := listOfToken(token)
	s.state.Worker("w").By = "t"
	if s.state.homeWorkers.CanUseFastPath(x, tokens) || s.state.homeWorkers.BeginFastPath(x, tokens, s.now) || x.StoreInterval.Phase != loops.Lost {
		t.Error("the sprint begins")
	}
	s.state.Worker("w").By = ""
	s.do(&record.Tick{})
}

// giveLoopAToken moves the parts of the loop to the queue "sim", and gives it a token for some
// queues.
func (s *storeIntervalScene) giveLoopAToken(queues string) {
	x := s.state.steps.Get("l")
	x.By, x.Task.Options.Queue = "t", "sim"
	s.state.access.Tokens.Put(&record.Token{ID: "t", Grant: record.Grant{Role: record.RoleRun, Namespaces: []string{"c*"}, Queues: []string{queues}}})
}

func TestReasonsToEndAFastPath(t *testing.T) {
	const goesOn, withRound, withSuperstep = "", "round", "wave"
	for name, row := range map[string]struct {
		cause func(*storeIntervalScene)
		want  string
	}{
		"nothing":        {func(*storeIntervalScene) {}, goesOn},
		"stop":           {func(s *storeIntervalScene) { s.do(&record.ChangeStep{ID: "l", Change: record.StopStep}) }, withRound},
		"other work":     {func(s *storeIntervalScene) { s.call("read", "c1") }, withRound},
		"work elsewhere": {func(s *storeIntervalScene) { s.call("read", "other") }, goesOn},
		"drain":          {func(s *storeIntervalScene) { s.drain("w") }, withRound},
		"far end":        {func(s *storeIntervalScene) { s.endIn("w", 20*record.Second) }, goesOn},
		"paused queue":   {func(s *storeIntervalScene) { s.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)}) }, withSuperstep},
		"new limit": {func(s *storeIntervalScene) {
			s.do(&record.SetQueue{Name: record.DefaultQueue, Concurrency: new(uint32(9))})
		}, withSuperstep},
		"other queue":          {func(s *storeIntervalScene) { s.do(&record.SetQueue{Name: "other", Paused: new(true)}) }, goesOn},
		"full disk":            {func(s *storeIntervalScene) { s.do(&record.SetFull{Reason: "n1"}) }, withSuperstep},
		"revoked token":        {func(s *storeIntervalScene) { s.state.steps.Get("l").By = "revoked" }, withSuperstep},
		"new worker":           {func(s *storeIntervalScene) { s.do(s.worker("spare")) }, goesOn},
		"token for all queues": {func(s *storeIntervalScene) { s.giveLoopAToken("*") }, goesOn},
		"token for its parts":  {func(s *storeIntervalScene) { s.giveLoopAToken("sim") }, withSuperstep},
		"near end, and no entry": {func(s *storeIntervalScene) {
			s.endIn("w", 20*record.Second)
			s.now += 18 * record.Second
		}, withRound},
		"end, and slow rounds": {func(s *storeIntervalScene) {
			s.endIn("w", 20*record.Second)
			c := s.progress(3)
			c.Slowest = 9 * record.Second
			s.do(c)
		}, withRound},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFastPath(t)
			row.cause(s)
			v := s.fastPath()
			if v.EndsWithRound != (row.want == withRound) || v.EndsWithSuperstep != (row.want == withSuperstep) || v.Lost != "" {
				t.Errorf("the sprint is %+v", v)
			}
		})
	}
}

func TestFastPathKnowsItsLastRoundAndItsTime(t *testing.T) {
	s := newFastPath(t)
	if v := s.fastPath(); v.Last != fastPathLoopRounds || v.Until != s.now+storeEvery {
		t.Errorf("the sprint is %+v at %d", v, s.now)
	}
	s.wait(storeEvery)
	s.endFastPath(9, record.FastPathEnd{Superstep: 1})
	s.wantFastPathFrom(10)
	s.wantRounds(record.Running, 9)
}

func TestRoundThatAFastPathHasBegunCountsForThePace(t *testing.T) {
	s := newFastPath(t)
	s.wait(7 * record.Second)
	s.endFastPath(9, record.FastPathEnd{Elapsed: 5 * record.Second})
	s.wait(3 * record.Second)
	s.runToEnd()
	if got := s.state.steps.Get("l").StoreInterval.Pace.Round; got != 8*record.Second {
		t.Errorf("a round takes %d", got)
	}
}

func TestDrainDuringAFastPathCostsNoRound(t *testing.T) {
	s := newFastPath(t)
	s.do(s.progress(8))
	s.drain("w")
	if got := s.unstoredOn("w"); got != len(trio) {
		t.Errorf("the worker waits for %d drafts", got)
	}
	s.endFastPath(9, record.FastPathEnd{Superstep: 1})
	s.runToEnd()
	s.wantRounds(record.Running, 9)
	s.wantLosses(0, "")
}

func TestVotesOfAFastPathEndItsLoop(t *testing.T) {
	s := newFastPath(t)
	s.endFastPath(9, record.FastPathEnd{Superstep: 1})
	for _, name := range trio {
		c := s.reportIn(name)
		c.VotesToStop = true
		s.do(c)
	}
	s.runToEnd()
	s.wantRounds(record.Succeeded, 9)
}

func TestFailureOnTheFastPathNamesItsRound(t *testing.T) {
	s := newFastPath(t)
	s.endFastPath(9, record.FastPathEnd{Superstep: 1})
	s.do(asFailure(s.reportIn("c1")))
	s.runToEnd()
	s.wantRounds(record.Failed, 1)
	if x := s.state.StepDetails("l", nil); x.FailedRound != 9 || x.Losses != 0 || x.Failed[0].ID != x.CellIDs[1] {
		t.Errorf("the loop is %+v", x)
	}
	s.do(intervalLoop(fastPathLoopRounds, true))
	s.runFastPathToSuccess()
}

func TestLossesOfAFastPath(t *testing.T) {
	for cause, lose := range map[string]func(*storeIntervalScene){
		"the leader has changed": func(s *storeIntervalScene) {
			c := s.progress(9)
			c.Serial, c.Lost = 1, "the leader has changed"
			s.do(c)
		},
		"c0 was lost": func(s *storeIntervalScene) {
			s.restartWorker()
			c := s.progress(9)
			c.Lost = s.fastPath().Lost
			s.do(c)
		},
		"lowered its rounds": func(s *storeIntervalScene) {
			s.do(intervalLoop(10, false))
			s.do(s.progress(11))
		},
		"miscounted": func(s *storeIntervalScene) { s.do(s.progress(7)) },
		"miscounted the": func(s *storeIntervalScene) {
			c := s.progress(9)
			c.Serial++
			s.do(c)
		},
		"miscounted the rounds": func(s *storeIntervalScene) { s.do(s.progress(9, record.FastPathOutput{Round: 9, Position: 3})) },
		"miscounted the rounds since": func(s *storeIntervalScene) {
			c := s.progress(9)
			c.End = &record.FastPathEnd{Superstep: record.MaxMessageDepth}
			s.do(c)
		},
	} {
		t.Run(cause, func(t *testing.T) {
			s := newFastPath(t)
			s.do(s.progress(8))
			late := s.progress(9)
			s.state.Effects()
			lose(s)
			isDrop := func(e record.Effect) bool { return e.Kind == record.FastPathDropped && e.Version == late.FastPath }
			if !slices.ContainsFunc(s.state.Effects(), isDrop) {
				t.Error("the workers do not learn it")
			}
			s.refused(late, record.Stale, "not in that sprint")
			s.wantRounds(record.Running, 1)
			s.wantFastPathFrom(3)
			s.refused(late, record.Stale, "not in that sprint")
			s.runFastPathToSuccess()
			s.wantLosses(1, cause)
		})
	}
}

func TestRestoredFarmRepeatsTheRoundsOfAFastPath(t *testing.T) {
	s := newFastPath(t)
	s.do(&record.FoundCluster{Cluster: "old"})
	s.do(s.progress(8))
	s.reload()
	if err := s.state.RestoreFarm(&record.FarmRestore{Cluster: "new", Taken: s.now, Now: s.now}); err != nil {
		t.Fatal(err)
	}
	s.restartWorker()
	c := s.progress(8)
	c.Lost = s.fastPath().Lost
	s.do(c)
	s.runFastPathToSuccess()
	s.wantLosses(1, "was lost")
}

func TestCallOutputsOfAFastPathReachTheLoopHistoryOnce(t *testing.T) {
	s := newFastPathScene(t)
	loop := intervalLoop(9, false)
	loop.Task.Options = &record.TaskOptions{Queue: "sim"}
	s.do(loop)
	s.runToEnd()
	c := s.progress(4,
		callOutputOf(2, 0, true, &api.Outcome{Value: []byte("2"), Stdout: []byte("a")}),
		callOutputOf(2, 1, true, &api.Outcome{Value: []byte("7"), Notice: "slow"}),
		callOutputOf(3, 0, true, &api.Outcome{Value: []byte("3")}),
		callOutputOf(3, 0, false, &api.Outcome{Value: []byte("8"), Stdout: []byte("b")}))
	s.do(c)
	s.refused(c, record.Duplicate, "")
	s.wantOutput(nil, "2c0:a 3c0:b")
	j := s.state.LoopHistory("l", nil, record.LoopHistoryQuery{Series: true})
	if fmt.Sprint(j.SeriesRounds, j.SeriesValues) != "[2 3] [2 3]" || len(j.Warnings) != 1 {
		t.Errorf("the journal is %+v", j)
	}

	// The messages have the default queue, like their tasks would.
	token := &record.Token{ID: "t", Grant: record.Grant{Role: record.RoleRun, Namespaces: []string{"c*"}, Queues: []string{"sim"}}}
	s.wantOutput(token, "2c0:a")
	if got := s.state.steps.Histories.Find(s.state.steps.Get("l").Serial).Value.Scope; !strings.Contains(got, "sim") {
		t.Errorf("the value has the scope %q", got)
	}
}

func TestReportBringsOnlyTheCallOutputsThatTheLeaderLacks(t *testing.T) {
	for unheard, want := range map[string]string{"w": "9c0:note", "other": ""} {
		s := newFastPath(t)
		s.endFastPath(9, record.FastPathEnd{Superstep: 1, Unheard: []string{unheard}})
		c := s.reportIn("c0")
		c.Outcome = callOutputOf(9, 0, true, &api.Outcome{Value: []byte("9"), Stdout: []byte("told before")}).Outcome
		c.Notes = [][]byte{callOutputOf(9, 0, false, &api.Outcome{Stdout: []byte("note")}).Outcome}
		if d := s.state.WorkingCopyOf(s.state.Head("c0")); d.Unheard != (want != "") || d.LastSuperstep != 1 {
			t.Errorf("the draft is %+v", d)
		}
		s.do(c)
		s.wantOutput(nil, want)
		if j := s.state.LoopHistory("l", nil, record.LoopHistoryQuery{}); j.Value != "9" {
			t.Errorf("the value is %q", j.Value)
		}
	}
}

func TestFullSuperstepIsExplained(t *testing.T) {
	s := newFastPath(t)
	s.endFastPath(9, record.FastPathEnd{IsFull: true})
	if list := s.state.LoopHistory("l", nil, record.LoopHistoryQuery{}).Warnings; len(list) != 1 || list[0].Text != loops.FullSuperstepNotice {
		t.Errorf("the warnings are %+v", list)
	}
}

func TestRoundsOfAFastPathEndTheStreakOfStores(t *testing.T) {
	s := newFastPath(t)
	for i := range uint64(loops.ExplainedStreak) {
		s.call(fmt.Sprint("read", i), "c0")
		s.endFastPath(s.fastPath().Round+6, record.FastPathEnd{Superstep: 1})
		s.do(&record.Cancel{ID: fmt.Sprint("read", i)})
		s.state.steps.Get("l").StoreInterval.Wanted = loops.ByFiles
		s.runToEnd()
	}
	if x := s.loop(); x.Done != 22 || x.StoresBecause != "" {
		t.Errorf("the loop is %+v", x)
	}
}

func (s *storeIntervalScene) reportWithMessages(count int) *record.Complete {
	c := s.reportIn("c0")
	for i := range count {
		c.Submits = append(c.Submits, &record.Submit{ID: fmt.Sprint("l/m", i), Namespace: "c1", Kind: record.Run})
	}
	return c
}

func TestReportOfAFastPathHasTheMessagesOfManyCalls(t *testing.T) {
	if loops.MaxUndelivered != superstep.MaxUndelivered || loops.MaxUndeliveredBytes != superstep.MaxUndeliveredBytes {
		t.Error("the workers have other limits")
	}
	s := newFastPath(t)
	s.endFastPath(9, record.FastPathEnd{Superstep: 5})
	c := s.reportWithMessages(record.MaxBroadcast + 1)
	for _, message := range c.Submits {
		message.Body = make([]byte, record.MaxSubmitBytes/record.MaxBroadcast)
	}
	s.do(c)
	if got := s.state.Task("l/m0"); got == nil || got.Depth != 6 {
		t.Errorf("the first message is %+v", got)
	}
}

func TestLogRepeatsTheRoundsOfAnOversizedReport(t *testing.T) {
	const cause = "the messages and the output of namespace c0 in one wave did not fit into the log at once"
	for detail, report := range map[string]func(*storeIntervalScene) *record.Complete{
		"the task submits": func(s *storeIntervalScene) *record.Complete { return s.reportWithMessages(loops.MaxUndelivered + 1) },
		"it has sent too much": func(s *storeIntervalScene) *record.Complete {
			c := s.reportIn("c0")
			c.Status, c.Oversized, c.Cause = record.WorkingCopyLost, true, "it has sent too much"
			return c
		},
	} {
		t.Run(detail, func(t *testing.T) {
			s := newFastPath(t)
			s.endFastPath(25, record.FastPathEnd{Superstep: 1})
			s.refused(report(s), record.Stale, "is lost")
			s.runToRound(5)
			s.wantRounds(record.Running, 4)
			if got := s.loop().StoresBecause; got != cause {
				t.Errorf("the loop stores because %q", got)
			}
			s.wantFastPathFrom(26)
			s.runFastPathToSuccess()
			s.wantLosses(1, cause+": "+detail)
		})
	}
}

// A process that dies after an hour must not cost many hours of rounds in the log.
func TestOtherLossesKeepNoRoundsInTheLog(t *testing.T) {
	for shortage, next := range map[string]uint64{"": 3, "too large": 2 + loops.RoundsAfterShortage} {
		s := newFastPath(t)
		s.endFastPath(25, record.FastPathEnd{Superstep: 1})
		c := s.reportIn("c0")
		c.Status, c.Shortage = record.WorkingCopyLost, shortage
		s.refused(c, record.Stale, "is lost")
		s.wantFastPathFrom(next)
	}
}

func TestFullMemoryDoesNotHoldUpTheReportOfAFastPath(t *testing.T) {
	s := newFastPath(t)
	s.do(&record.SetMemory{Bytes: 1, Node: "n1"})
	if !s.fastPath().EndsWithRound {
		t.Error("the sprint goes on")
	}
	s.endFastPath(9, record.FastPathEnd{Superstep: 1})
	if x := s.loop(); x.Cells == 0 {
		t.Errorf("the loop is %+v", x)
	}
}

// listOfToken returns a list with only one token.
func listOfToken(t *record.Token) *access.TokenList {
	control := access.New(plainRecords{})
	control.Tokens.Put(t)
	return &control.Tokens
}
