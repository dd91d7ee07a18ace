package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/wave"
)

// These tests play the leader of the loop "l", which has 30 rounds. Round 1 is ordinary, so its first sprint
// begins with round 2. Wave 0 of a round runs the parts, and wave 1 delivers their messages.

const sprintedLoopRounds = 30

func newSprintScene(t *testing.T) *stretchScene {
	s := newStretchSceneOfLevel(t, sprintedRounds)
	s.maySprint = true
	t.Cleanup(func() {
		if err := CheckInvariants(s.state); err != nil {
			t.Error(err)
		}
	})
	return s
}

// newSprint returns a scene in which the first sprint has just begun.
func newSprint(t *testing.T) *stretchScene {
	s := newSprintScene(t)
	s.do(stretchedLoop(sprintedLoopRounds, false))
	s.runToEnd()
	return s
}

// sprint returns the sprint that waits for the leader.
func (s *stretchScene) sprint() SprintInfo {
	s.t.Helper()
	list := s.state.Sprints(s.now)
	if len(list) != 1 || list[0].Ended {
		s.t.Fatalf("the sprints are %+v, and the loop is %+v", list, s.loop())
	}
	return list[0]
}

// progress returns the next command of the leader.
func (s *stretchScene) progress(round uint64, notes ...SprintNote) *AdvanceSprint {
	s.t.Helper()
	v := s.sprint()
	return &AdvanceSprint{Loop: "l", Sprint: v.Number, Serial: v.Told + 1, Round: round, Notes: notes}
}

func (s *stretchScene) endSprint(round uint64, end SprintEnd) {
	s.t.Helper()
	c := s.progress(round)
	c.End = &end
	s.do(c)
	s.reload()
}

// sprintToSuccess lets each further sprint run all rounds, and checks the result.
func (s *stretchScene) sprintToSuccess() {
	s.t.Helper()
	for s.runToEnd(); len(s.state.Sprints(0)) > 0; s.runToEnd() {
		s.endSprint(s.loop().Rounds, SprintEnd{Wave: 1})
	}
	s.wantRounds(Succeeded, s.loop().Rounds)
}

func (s *stretchScene) wantSprintFrom(round uint64) {
	s.t.Helper()
	s.runToEnd()
	if got := s.sprint().Round; got != round {
		s.t.Fatalf("a sprint begins in round %d, want %d", got, round)
	}
}

func noteOf(round, position uint64, isPart bool, o *api.Outcome) SprintNote {
	b, _ := proto.Marshal(o)
	return SprintNote{Round: round, Position: position, IsPart: isPart, Outcome: b}
}

func (s *stretchScene) wantOutput(token *Token, want string) {
	s.t.Helper()
	var got []string
	for _, e := range s.state.Journal("l", token, JournalQuery{Output: true}).Output {
		got = append(got, fmt.Sprint(e.Round, e.Scope.Namespace, ":", e.Text))
	}
	if strings.Join(got, " ") != want {
		s.t.Errorf("the output is %q, want %q", got, want)
	}
}

func TestSprintHasNoTasks(t *testing.T) {
	s := newSprint(t)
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
	s.wantRounds(Running, 1)
	s.refused(&ChangeStep{ID: "l", Change: RemoveStep}, Conflict, "still runs")
	s.refused(&ChangeStep{ID: "l", Change: UndoStep}, Conflict, "still runs")
	s.sprintToSuccess()
	s.wantLosses(0, "")
}

func TestSprintReturnsToTheLogInAnyWave(t *testing.T) {
	for _, round := range []uint64{2, 3, 9, sprintedLoopRounds} {
		for last := range uint64(2) {
			s := newSprint(t)
			s.endSprint(round, SprintEnd{Wave: last})
			s.sprintToSuccess()
			s.wantLosses(0, "")
		}
	}
}

func TestNextSprintContinuesTheDrafts(t *testing.T) {
	s := newSprint(t)
	first, stretch := s.sprint().Number, s.state.steps.open["l"].stretch.number
	s.endSprint(9, SprintEnd{})
	s.wantSprintFrom(10)
	if s.sprint().Number == first || s.state.steps.open["l"].stretch.number != stretch {
		t.Errorf("the sprint is %+v", s.sprint())
	}
	s.wantRounds(Running, 1)
}

func TestLateOpeningReportIsNotTheReportOfItsRound(t *testing.T) {
	s := newSprintScene(t)
	s.do(stretchedLoop(9, false))
	s.runToRound(2)
	late := s.reportIn("c0")
	s.do(late)
	s.runToEnd()
	s.endSprint(2, SprintEnd{})
	s.refused(late, Stale, "not the current one")
	s.sprintToSuccess()
	s.wantLosses(0, "")
}

func TestOpeningTaskMustRunNoCode(t *testing.T) {
	s := newSprintScene(t)
	s.do(stretchedLoop(9, false))
	s.runToRound(2)
	c := s.reportIn("c0")
	c.Submits = []*Submit{messageOf(s.state.Head("c0"), "c1", "early")}
	s.refused(c, Stale, "is lost")
	s.sprintToSuccess()
	s.wantLosses(1, "has run code")
}

func TestLoopsThatDoNotSprint(t *testing.T) {
	limit := func(name string) func(*stretchScene, *OpenStep) {
		return func(s *stretchScene, c *OpenStep) {
			c.Task.Options = &TaskOptions{Queue: "sim"}
			s.do(&SetQueue{Name: name, Concurrency: new(uint32(100))})
		}
	}
	for name, prepare := range map[string]func(*stretchScene, *OpenStep){
		"without the flag":         func(_ *stretchScene, c *OpenStep) { c.StoreEvery = 0 },
		"one round is left":        func(_ *stretchScene, c *OpenStep) { c.Rounds = 2 },
		"older worker":             func(s *stretchScene, _ *OpenStep) { s.replaceWorker(asMachineOfLevel10) },
		"limit for the parts":      limit("sim"),
		"limit for their messages": limit(DefaultQueue),
		"limit for the key": func(s *stretchScene, c *OpenStep) {
			c.Task.Options = &TaskOptions{Key: "k"}
			s.do(&SetQueue{Name: DefaultQueue, KeyConcurrency: new(uint32(100))})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, c := newSprintScene(t), stretchedLoop(9, false)
			prepare(s, c)
			s.do(c)
			s.wantSuccess()
			s.wantLosses(0, "")
		})
	}
	t.Run("level 10", func(t *testing.T) {
		s := newStretchScene(t)
		s.maySprint = true
		s.do(stretchedLoop(9, false))
		s.refused(&AdvanceSprint{Loop: "l", Serial: 1, Round: 1}, Stale, "not in that sprint")
		s.wantSuccess()
	})
}

func TestRoundsThatWouldGainNothingStayInTheLog(t *testing.T) {
	for name, change := range map[string]func(*Complete){
		"long calls": func(c *Complete) { c.Duration = longCall },
		"files":      func(c *Complete) { c.Files = manifestOf("frame") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSprintScene(t)
			s.do(uploadOf("frame"))
			s.do(s.loopOfMethods(9))
			for round := uint64(1); round <= 4; round++ {
				s.runToRound(round)
				c := s.reportIn("c0")
				change(c)
				s.do(c)
			}
			s.wantSprintFrom(6)
		})
	}
}

func TestSprintFollowsTheStoreForAnOccasionalFile(t *testing.T) {
	s := newSprintScene(t)
	s.do(uploadOf("frame"))
	s.do(s.loopOfMethods(sprintedLoopRounds))
	s.runToEnd()
	s.endSprint(7, SprintEnd{Wave: 1})
	c := s.reportIn("c0")
	c.Files = manifestOf("frame")
	s.do(c)
	s.wantSprintFrom(8)
	s.wantRounds(Running, 7)
}

func TestShortSprintsBecomeRarer(t *testing.T) {
	s := newSprint(t)
	for _, round := range []uint64{2, 4, 7, 12} {
		s.wantSprintFrom(round)
		s.endSprint(round, SprintEnd{})
	}
	s.wantSprintFrom(21)
	s.endSprint(23, SprintEnd{})
	s.wantSprintFrom(24)
	s.endSprint(24, SprintEnd{})
	s.wantSprintFrom(26)
	s.sprintToSuccess()
}

func TestOlderWorkerGetsNoOpeningTask(t *testing.T) {
	s := newSprintScene(t)
	s.do(stretchedLoop(9, false))
	s.runToRound(2)
	s.replaceWorker(asMachineOfLevel10)
	for _, task := range s.heads() {
		if s.state.DraftOf(task).OpensSprint != 0 {
			t.Fatalf("it has got %s", task.ID)
		}
	}
	s.wantSuccess()
	s.wantLosses(0, "")
}

func TestIdleOlderWorkerDelaysASprintByOneRound(t *testing.T) {
	s := newSprintScene(t)
	s.do(stretchedLoop(9, false))
	old := s.worker("old")
	asMachineOfLevel10(old)
	s.do(old)
	s.wantSprintFrom(3)
}

func TestWorkerWithPatternsMustCoverTheWholeGroup(t *testing.T) {
	s := newSprint(t)
	x := s.state.steps.open["l"]
	x.task.Options.Queue = "sim"
	for _, row := range []struct {
		namespaces, queues string
		hinders            bool
	}{
		{"c*", "*", false}, {"c0 c1 c2", "sim default", false}, {"other", "*", false}, {"c0", "default", false},
		{"c0 c1", "*", true}, {"c*", "sim", true},
	} {
		token := &Token{ID: "t", Grant: Grant{Role: RoleWorker, Namespaces: strings.Fields(row.namespaces), Queues: strings.Fields(row.queues)}}
		tokens := &tokenList{byID: map[string]*Token{"t": token}}
		if got := tokens.hindersSprint(&Worker{By: "t", Has: []string{"level:11"}}, x); got != row.hinders {
			t.Errorf("%+v: the result is %v", row, got)
		}
	}

	// Such a worker has joined while the opening tasks were waiting.
	token := &Token{ID: "t", Grant: Grant{Role: RoleWorker, Namespaces: []string{"c0"}, Queues: []string{"*"}}}
	tokens := &tokenList{byID: map[string]*Token{"t": token}}
	s.state.Worker("w").By = "t"
	if s.state.holders.canSprint(x, tokens) || s.state.holders.beginSprint(x, tokens, s.now) || x.stretch.phase != lost {
		t.Error("the sprint begins")
	}
	s.state.Worker("w").By = ""
	s.do(&Tick{})
}

// giveLoopAToken moves the parts of the loop to the queue "sim", and gives it a token for some queues.
func (s *stretchScene) giveLoopAToken(queues string) {
	x := s.state.steps.open["l"]
	x.by, x.task.Options.Queue = "t", "sim"
	s.state.access.tokens.put(&Token{ID: "t", Grant: Grant{Role: RoleRun, Namespaces: []string{"c*"}, Queues: []string{queues}}})
}

func TestReasonsToEndASprint(t *testing.T) {
	const goesOn, withRound, withWave = "", "round", "wave"
	for name, row := range map[string]struct {
		cause func(*stretchScene)
		want  string
	}{
		"nothing":              {func(*stretchScene) {}, goesOn},
		"stop":                 {func(s *stretchScene) { s.do(&ChangeStep{ID: "l", Change: StopStep}) }, withRound},
		"other work":           {func(s *stretchScene) { s.call("read", "c1") }, withRound},
		"work elsewhere":       {func(s *stretchScene) { s.call("read", "other") }, goesOn},
		"drain":                {func(s *stretchScene) { s.drain("w") }, withRound},
		"far end":              {func(s *stretchScene) { s.endIn("w", 20*second) }, goesOn},
		"paused queue":         {func(s *stretchScene) { s.do(&SetQueue{Name: DefaultQueue, Paused: new(true)}) }, withWave},
		"new limit":            {func(s *stretchScene) { s.do(&SetQueue{Name: DefaultQueue, Concurrency: new(uint32(9))}) }, withWave},
		"other queue":          {func(s *stretchScene) { s.do(&SetQueue{Name: "other", Paused: new(true)}) }, goesOn},
		"full disk":            {func(s *stretchScene) { s.do(&SetFull{Reason: "n1"}) }, withWave},
		"revoked token":        {func(s *stretchScene) { s.state.steps.open["l"].by = "revoked" }, withWave},
		"new worker":           {func(s *stretchScene) { s.do(s.worker("spare")) }, goesOn},
		"token for all queues": {func(s *stretchScene) { s.giveLoopAToken("*") }, goesOn},
		"token for its parts":  {func(s *stretchScene) { s.giveLoopAToken("sim") }, withWave},
		"near end, and no entry": {func(s *stretchScene) {
			s.endIn("w", 20*second)
			s.now += 18 * second
		}, withRound},
		"end, and slow rounds": {func(s *stretchScene) {
			s.endIn("w", 20*second)
			c := s.progress(3)
			c.Slowest = 9 * second
			s.do(c)
		}, withRound},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSprint(t)
			row.cause(s)
			v := s.sprint()
			if v.EndsWithRound != (row.want == withRound) || v.EndsWithWave != (row.want == withWave) || v.Lost != "" {
				t.Errorf("the sprint is %+v", v)
			}
		})
	}
}

func TestSprintKnowsItsLastRoundAndItsTime(t *testing.T) {
	s := newSprint(t)
	if v := s.sprint(); v.Last != sprintedLoopRounds || v.Until != s.now+interval {
		t.Errorf("the sprint is %+v at %d", v, s.now)
	}
	s.wait(interval)
	s.endSprint(9, SprintEnd{Wave: 1})
	s.wantSprintFrom(10)
	s.wantRounds(Running, 9)
}

func TestRoundThatASprintHasBegunCountsForThePace(t *testing.T) {
	s := newSprint(t)
	s.wait(7 * second)
	s.endSprint(9, SprintEnd{Elapsed: 5 * second})
	s.wait(3 * second)
	s.runToEnd()
	if got := s.state.steps.open["l"].stretch.pace.round; got != 8*second {
		t.Errorf("a round takes %d", got)
	}
}

func TestDrainDuringASprintCostsNoRound(t *testing.T) {
	s := newSprint(t)
	s.do(s.progress(8))
	s.drain("w")
	if got := s.unstoredOn("w"); got != len(trio) {
		t.Errorf("the worker waits for %d drafts", got)
	}
	s.endSprint(9, SprintEnd{Wave: 1})
	s.runToEnd()
	s.wantRounds(Running, 9)
	s.wantLosses(0, "")
}

func TestVotesOfASprintEndItsLoop(t *testing.T) {
	s := newSprint(t)
	s.endSprint(9, SprintEnd{Wave: 1})
	for _, name := range trio {
		c := s.reportIn(name)
		c.VotesToStop = true
		s.do(c)
	}
	s.runToEnd()
	s.wantRounds(Succeeded, 9)
}

func TestFailureInASprintNamesItsRound(t *testing.T) {
	s := newSprint(t)
	s.endSprint(9, SprintEnd{Wave: 1})
	s.do(asFailure(s.reportIn("c1")))
	s.runToEnd()
	s.wantRounds(Failed, 1)
	if x := s.state.StepDetails("l", nil); x.FailedRound != 9 || x.Losses != 0 || x.Failed[0].ID != x.CellIDs[1] {
		t.Errorf("the loop is %+v", x)
	}
	s.do(stretchedLoop(sprintedLoopRounds, true))
	s.sprintToSuccess()
}

func TestLossesOfASprint(t *testing.T) {
	for cause, lose := range map[string]func(*stretchScene){
		"the leader has changed": func(s *stretchScene) {
			c := s.progress(9)
			c.Serial, c.Lost = 1, "the leader has changed"
			s.do(c)
		},
		"c0 was lost": func(s *stretchScene) {
			s.restartWorker()
			c := s.progress(9)
			c.Lost = s.sprint().Lost
			s.do(c)
		},
		"lowered its rounds": func(s *stretchScene) {
			s.do(stretchedLoop(10, false))
			s.do(s.progress(11))
		},
		"miscounted": func(s *stretchScene) { s.do(s.progress(7)) },
		"miscounted the": func(s *stretchScene) {
			c := s.progress(9)
			c.Serial++
			s.do(c)
		},
		"miscounted the rounds": func(s *stretchScene) { s.do(s.progress(9, SprintNote{Round: 9, Position: 3})) },
		"miscounted the rounds since": func(s *stretchScene) {
			c := s.progress(9)
			c.End = &SprintEnd{Wave: MaxMessageDepth}
			s.do(c)
		},
	} {
		t.Run(cause, func(t *testing.T) {
			s := newSprint(t)
			s.do(s.progress(8))
			late := s.progress(9)
			s.state.Effects()
			lose(s)
			isDrop := func(e Effect) bool { return e.Kind == SprintDropped && e.Version == late.Sprint }
			if !slices.ContainsFunc(s.state.Effects(), isDrop) {
				t.Error("the workers do not learn it")
			}
			s.refused(late, Stale, "not in that sprint")
			s.wantRounds(Running, 1)
			s.wantSprintFrom(3)
			s.refused(late, Stale, "not in that sprint")
			s.sprintToSuccess()
			s.wantLosses(1, cause)
		})
	}
}

func TestRestoredFarmRepeatsTheRoundsOfASprint(t *testing.T) {
	s := newSprint(t)
	s.do(&FoundCluster{Cluster: "old"})
	s.do(s.progress(8))
	s.reload()
	if err := s.state.Refound(&Refounding{Cluster: "new", Taken: s.now, Now: s.now}); err != nil {
		t.Fatal(err)
	}
	s.restartWorker()
	c := s.progress(8)
	c.Lost = s.sprint().Lost
	s.do(c)
	s.sprintToSuccess()
	s.wantLosses(1, "was lost")
}

func TestNotesOfASprintReachTheJournalOnce(t *testing.T) {
	s := newSprintScene(t)
	loop := stretchedLoop(9, false)
	loop.Task.Options = &TaskOptions{Queue: "sim"}
	s.do(loop)
	s.runToEnd()
	c := s.progress(4,
		noteOf(2, 0, true, &api.Outcome{Value: []byte("2"), Stdout: []byte("a")}),
		noteOf(2, 1, true, &api.Outcome{Value: []byte("7"), Notice: "slow"}),
		noteOf(3, 0, true, &api.Outcome{Value: []byte("3")}),
		noteOf(3, 0, false, &api.Outcome{Value: []byte("8"), Stdout: []byte("b")}))
	s.do(c)
	s.refused(c, Duplicate, "")
	s.wantOutput(nil, "2c0:a 3c0:b")
	j := s.state.Journal("l", nil, JournalQuery{Series: true})
	if fmt.Sprint(j.SeriesRounds, j.SeriesValues) != "[2 3] [2 3]" || len(j.Warnings) != 1 {
		t.Errorf("the journal is %+v", j)
	}

	// The messages have the default queue, like their tasks would.
	token := &Token{ID: "t", Grant: Grant{Role: RoleRun, Namespaces: []string{"c*"}, Queues: []string{"sim"}}}
	s.wantOutput(token, "2c0:a")
	if got := s.state.steps.journals.find(s.state.steps.open["l"].serial).value.scope; !strings.Contains(got, "sim") {
		t.Errorf("the value has the scope %q", got)
	}
}

func TestReportBringsOnlyTheNotesThatTheLeaderLacks(t *testing.T) {
	for unheard, want := range map[string]string{"w": "9c0:note", "other": ""} {
		s := newSprint(t)
		s.endSprint(9, SprintEnd{Wave: 1, Unheard: []string{unheard}})
		c := s.reportIn("c0")
		c.Outcome = noteOf(9, 0, true, &api.Outcome{Value: []byte("9"), Stdout: []byte("told before")}).Outcome
		c.Notes = [][]byte{noteOf(9, 0, false, &api.Outcome{Stdout: []byte("note")}).Outcome}
		if d := s.state.DraftOf(s.state.Head("c0")); d.Unheard != (want != "") || d.LastWave != 1 {
			t.Errorf("the draft is %+v", d)
		}
		s.do(c)
		s.wantOutput(nil, want)
		if j := s.state.Journal("l", nil, JournalQuery{}); j.Value != "9" {
			t.Errorf("the value is %q", j.Value)
		}
	}
}

func TestFullWaveIsExplained(t *testing.T) {
	s := newSprint(t)
	s.endSprint(9, SprintEnd{IsFull: true})
	if list := s.state.Journal("l", nil, JournalQuery{}).Warnings; len(list) != 1 || list[0].Text != fullWaveNotice {
		t.Errorf("the warnings are %+v", list)
	}
}

func TestRoundsOfASprintEndTheStreakOfStores(t *testing.T) {
	s := newSprint(t)
	for i := range uint64(explainedStreak) {
		s.call(fmt.Sprint("read", i), "c0")
		s.endSprint(s.sprint().Round+6, SprintEnd{Wave: 1})
		s.do(&Cancel{ID: fmt.Sprint("read", i)})
		s.state.steps.open["l"].stretch.wanted = byFiles
		s.runToEnd()
	}
	if x := s.loop(); x.Done != 22 || x.StoresBecause != "" {
		t.Errorf("the loop is %+v", x)
	}
}

func (s *stretchScene) reportWithMessages(count int) *Complete {
	c := s.reportIn("c0")
	for i := range count {
		c.Submits = append(c.Submits, &Submit{ID: fmt.Sprint("l/m", i), Namespace: "c1", Kind: Run})
	}
	return c
}

func TestReportOfASprintHasTheMessagesOfManyCalls(t *testing.T) {
	if maxUndelivered != wave.MaxUndelivered || maxUndeliveredBytes != wave.MaxUndeliveredBytes {
		t.Error("the workers have other limits")
	}
	s := newSprint(t)
	s.endSprint(9, SprintEnd{Wave: 5})
	c := s.reportWithMessages(maxBroadcast + 1)
	for _, message := range c.Submits {
		message.Body = make([]byte, MaxSubmitBytes/maxBroadcast)
	}
	s.do(c)
	if got := s.state.Task("l/m0"); got == nil || got.Depth != 6 {
		t.Errorf("the first message is %+v", got)
	}
}

func TestLogRepeatsTheRoundsOfAnOversizedReport(t *testing.T) {
	const cause = "the messages and the output of namespace c0 in one wave did not fit into the log at once"
	for detail, report := range map[string]func(*stretchScene) *Complete{
		"the task submits": func(s *stretchScene) *Complete { return s.reportWithMessages(maxUndelivered + 1) },
		"it has sent too much": func(s *stretchScene) *Complete {
			c := s.reportIn("c0")
			c.Status, c.Oversized, c.Cause = DraftLost, true, "it has sent too much"
			return c
		},
	} {
		t.Run(detail, func(t *testing.T) {
			s := newSprint(t)
			s.endSprint(25, SprintEnd{Wave: 1})
			s.refused(report(s), Stale, "is lost")
			s.runToRound(5)
			s.wantRounds(Running, 4)
			if got := s.loop().StoresBecause; got != cause {
				t.Errorf("the loop stores because %q", got)
			}
			s.wantSprintFrom(26)
			s.sprintToSuccess()
			s.wantLosses(1, cause+": "+detail)
		})
	}
}

// A process that dies after an hour must not cost many hours of rounds in the log.
func TestOtherLossesKeepNoRoundsInTheLog(t *testing.T) {
	for shortage, next := range map[string]uint64{"": 3, "too large": 2 + roundsAfterShortage} {
		s := newSprint(t)
		s.endSprint(25, SprintEnd{Wave: 1})
		c := s.reportIn("c0")
		c.Status, c.Shortage = DraftLost, shortage
		s.refused(c, Stale, "is lost")
		s.wantSprintFrom(next)
	}
}

func TestFullMemoryDoesNotHoldUpTheReportOfASprint(t *testing.T) {
	s := newSprint(t)
	s.do(&SetMemory{Bytes: 1, Node: "n1"})
	if !s.sprint().EndsWithRound {
		t.Error("the sprint goes on")
	}
	s.endSprint(9, SprintEnd{Wave: 1})
	if x := s.loop(); x.Cells == 0 {
		t.Errorf("the loop is %+v", x)
	}
}
