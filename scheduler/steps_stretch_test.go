package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/dev/seeds"
)

// stretchScene is a scene whose worker keeps drafts. Each cell appends its round to the log of its
// namespace, and sends that round to the next namespace.
type stretchScene struct {
	*scene
	drafts      map[string]keptDraft // by namespace
	incarnation uint64
	sendsTo     string // each cell also sends to this namespace, unless it is empty
}

type keptDraft struct {
	stretch, epoch, count uint64
	log                   string
}

func newStretchScene(t *testing.T) *stretchScene {
	s := &stretchScene{scene: newSceneOfLevel(t, storedStretches), incarnation: 2}
	s.restartWorker()
	return s
}

func (s *stretchScene) restartWorker() {
	s.incarnation++
	s.drafts = map[string]keptDraft{}
	s.do(&WorkerUp{Worker: "w", Node: "w", Incarnation: s.incarnation, Slots: 8, Has: []string{"level:10", "level:9"}})
}

func stretchedLoop(rounds uint64, resume bool) *OpenStep {
	c := loopOf(rounds, resume)
	c.StoreEvery = 60 * second
	return c
}

// logAfter returns the log of each member after some rounds.
func logAfter(rounds uint64) string {
	log := ">"
	for round := range rounds {
		log += fmt.Sprintf(" %d m%[1]d", round+1)
	}
	return log
}

// run returns the report of a task.
func (s *stretchScene) run(t *TaskRecord) *Complete {
	c := s.logReport(t.ID)
	d, kept := s.state.DraftOf(t), s.drafts[t.Namespace]
	if d.Count == 0 {
		kept = keptDraft{stretch: d.Stretch, epoch: t.Epoch, log: s.logOf(t.Namespace)}
	}
	if kept.stretch != d.Stretch || kept.epoch != t.Epoch || kept.count != d.Count {
		c.Status, c.Delta = DraftLost, Delta{}
		return c
	}
	switch round, position, _ := s.state.RoundOf(t); {
	case d.Stores:
	case t.isCell():
		kept.log += fmt.Sprint(" ", round)
		for _, name := range strings.Fields(trio[(position+1)%len(trio)] + " " + s.sendsTo) {
			c.Submits = append(c.Submits, &Submit{ID: t.ID + "/" + name, Namespace: name, Kind: Run, Body: fmt.Append(nil, "m", round)})
		}
	default:
		kept.log += " " + string(t.Body)
	}
	c.Stretch, c.Draft, c.Delta = d.Stretch, d.Count, logDelta(kept.log)
	if d.Stretch != 0 && !d.Stores {
		c.Delta = Delta{}
	}
	kept.count++
	s.drafts[t.Namespace] = kept
	return c
}

func (s *stretchScene) loop() *StepInfo { return s.state.StepInfo("l", nil) }

// runUntil runs tasks until a condition holds, or none is left.
func (s *stretchScene) runUntil(holds func(*StepInfo) bool) {
	for list := s.heads(); len(list) > 0 && !holds(s.loop()); list = s.heads() {
		s.state.Step(s.run(list[0]))
		s.reload()
	}
}

func (s *stretchScene) runToRound(round uint64) {
	s.runUntil(func(x *StepInfo) bool { return x.RunningRound == round })
}

func (s *stretchScene) runToEnd() { s.runUntil(func(*StepInfo) bool { return false }) }

func (s *stretchScene) wantRounds(state TaskState, done uint64) {
	s.t.Helper()
	if x := s.loop(); x.State != state || x.Done != done {
		s.t.Fatalf("the loop is %+v, want %s after %d rounds", x, state, done)
	}
	for _, name := range trio {
		s.wantLog(name, logAfter(done))
	}
}

func TestStretchMakesOneVersion(t *testing.T) {
	s := newStretchScene(t)
	s.do(stretchedLoop(9, false))
	s.runToRound(8)
	s.wantRounds(Running, 1)
	before := s.state.Namespace("c0").Version
	s.runUntil(func(x *StepInfo) bool { return x.Storing && x.Cells == 1 })
	s.wantRounds(Running, 1)
	s.runToEnd()
	s.wantRounds(Succeeded, 9)
	if got := s.state.Namespace("c0").Version - before; got != 1 {
		t.Errorf("eight rounds have made %d versions", got)
	}
	if got := len(s.state.Finished("", "", 100)); got != 2*len(trio) {
		t.Errorf("%d tasks are kept, want the sets and the last cells", got)
	}
	s.do(&ChangeStep{ID: "l", Change: UndoStep})
	s.do(&Submit{ID: "undo", Namespace: "c0", Kind: Restore, Body: UndoBody("l")})
	s.wantLog("c0", ">")
}

func TestEventsThatEndAStretch(t *testing.T) {
	for name, x := range map[string]struct {
		event func(*stretchScene)
		state TaskState
	}{
		"the time is over":      {func(s *stretchScene) { s.wait(60 * second) }, Running},
		"a stop":                {func(s *stretchScene) { s.do(&ChangeStep{ID: "l", Change: StopStep}) }, Cancelled},
		"the flag is left out":  {func(s *stretchScene) { s.do(loopOf(100, false)) }, Running},
		"the worker will leave": {func(s *stretchScene) { s.do(&WorkerOffers{"w", s.incarnation, Offer{Ends: s.now + second}}) }, Running},
		"all vote": {func(s *stretchScene) {
			for _, cell := range s.heads() {
				c := s.run(cell)
				c.VotesToStop = true
				s.do(c)
			}
		}, Succeeded},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStretchScene(t)
			s.do(stretchedLoop(100, false))
			s.runToRound(5)
			x.event(s)
			s.runUntil(func(x *StepInfo) bool { return x.Done > 1 })
			s.wantRounds(x.state, 5)
		})
	}
}

func TestFilesEndAStretch(t *testing.T) {
	s := newBank(t)
	s.want(OK, "", &RaiseLevel{storedStretches})
	has := append(slices.Clone(runsEverything), "level:10", "level:9")
	slices.Sort(has)
	s.want(OK, "", &WorkerUp{Worker: "n1", Node: "n1", Incarnation: 2, Slots: 9, Has: has})
	s.want(OK, "", uploadOf("frame"))
	s.want(OK, "", &OpenStep{ID: "l", Group: []string{"plate"}, Rounds: 9, StoreEvery: second, Task: methodCall("", "", "A.Pay", "v1")})
	for _, c := range []Complete{{}, {}, {Files: ManifestOf("frame")}, {}} { // the last one stores
		task := s.state.Head("plate")
		d := s.state.DraftOf(task)
		c.Status, c.Stretch, c.Draft = Success, d.Stretch, d.Count
		s.report(task.ID, c)
	}
	if x := s.state.StepInfo("l", nil); x.Done != 3 || x.RunningRound != 4 {
		t.Errorf("the loop is %+v, want three stored rounds", x)
	}
}

func TestOtherTasksWaitForTheStore(t *testing.T) {
	s := newStretchScene(t)
	s.do(stretchedLoop(9, false))
	s.runToRound(5)
	s.call("first", "c1")
	s.call("second", "c1")
	if got := s.state.WaitsFor(s.wantState("first", Queued)); !strings.Contains(got, "loop l") {
		t.Errorf("the task waits for %q", got)
	}
	s.runToEnd()
	s.wantLog("c1", strings.Replace(logAfter(9), "m5", "m5 first second", 1))
	if x := s.loop(); x.Losses != 0 {
		t.Errorf("the loop is %+v", x)
	}
}

// A handler can write to a namespace that it has not announced, if that line is empty.
func TestTransactionCannotWriteUnderADraft(t *testing.T) {
	s := newStretchScene(t)
	s.do(stretchedLoop(9, false))
	s.runToRound(5)
	s.do(s.run(s.heads()[0]))
	s.do(&Submit{ID: "tx", Kind: Run, Options: &TaskOptions{Sharing: &Sharing{Imports: []Import{{Name: "other"}}}}})
	tx := s.wantState("tx", Running)
	s.do(&Complete{Task: tx.ID, Attempt: tx.Attempt, Worker: tx.Worker, Incarnation: tx.Incarnation, Status: Success,
		Access: &Access{Writes: []Write{{Namespace: "c0", Delta: logDelta("overwritten")}}}})
	s.wantState("tx", Queued)
	s.wantRounds(Running, 1)
}

func TestOnlyStoredRoundsLeaveTheGroup(t *testing.T) {
	s := newStretchScene(t)
	s.do(stretchedLoop(9, false))
	s.runToRound(4)
	s.sendsTo = "outside"
	s.runUntil(func(*StepInfo) bool { return s.state.Head("outside") != nil })
	s.wantLog("c0", logAfter(3)+" 4")
	s.runToRound(8)
	if got := s.loop().StoresBecause; !strings.Contains(got, "leave the group") {
		t.Errorf("the loop stores because %q", got)
	}
	s.runToEnd()
	s.wantRounds(Succeeded, 9)
}

func (s *stretchScene) failInRound(round uint64) *TaskRecord {
	s.runToRound(round)
	failed := s.heads()[1]
	c := s.run(failed)
	c.Status, c.Delta, c.Cause = Failure, Delta{}, "panic: x"
	s.state.Step(c)
	s.reload()
	return failed
}

func TestFailureDropsTheStretch(t *testing.T) {
	for name, repair := range map[string]func(id string) Command{
		"retry":  func(id string) Command { return &Retry{ID: id} },
		"resume": func(string) Command { return stretchedLoop(9, true) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStretchScene(t)
			s.do(stretchedLoop(9, false))
			failed := s.failInRound(7)
			s.do(&ChangeStep{ID: "l", Change: StopStep})
			s.wantRounds(Failed, 1)
			x := s.state.StepDetails("l", nil)
			if x.FailedRound != 7 || len(x.Failed) != 1 || x.Failed[0].ID != failed.ID {
				t.Fatalf("the loop is %+v", x)
			}
			s.wantState(x.CellIDs[0], Succeeded) // the results belong to the stored round
			if _, loops := s.state.StepsIn("c0"); len(loops) != 1 || x.CellIDs[1] != failed.ID {
				t.Errorf("readers learn of the loops %q, and the cells are %q", loops, x.CellIDs)
			}
			s.do(repair(failed.ID))
			s.do(stretchedLoop(9, false))
			s.runToEnd()
			s.wantRounds(Succeeded, 9)
		})
	}
}

// The repeated rounds would send the message again, so its removal must not seem to work.
func TestMessageOfADroppedStretchIsNotSkipped(t *testing.T) {
	s := newStretchScene(t)
	s.do(stretchedLoop(9, false))
	s.runToRound(4)
	for _, cell := range s.heads() {
		s.do(s.run(cell))
	}
	message := s.failInRound(4)
	s.refused(&PurgeTask{ID: message.ID}, Conflict, "without --store-every")
	s.refused(&ChangeStep{ID: message.ID, Change: SkipMessage}, Conflict, "without --store-every")
	s.wantRounds(Failed, 1)
}

func TestRetriesRepeatTheStretch(t *testing.T) {
	s := newStretchScene(t)
	c := stretchedLoop(9, false)
	c.Task.Retries = 1
	s.do(c)
	s.failInRound(6)
	s.failInRound(7)
	if x := s.loop(); x.State != Running || x.Losses != 2 || !strings.Contains(x.LastLoss, "panic: x") {
		t.Fatalf("the loop is %+v", x)
	}
	s.failInRound(7)
	s.wantRounds(Failed, 3)
}

func TestStretchesRefuse(t *testing.T) {
	s := newStepScene(t)
	s.refused(stretchedLoop(3, false), Invalid, "feature level 10")
	s.do(&RaiseLevel{storedStretches})
	for text, change := range map[string]func(*OpenStep){
		"needs --rounds":   func(c *OpenStep) { c.Rounds, c.Task = 0, nil },
		"must be positive": func(c *OpenStep) { c.StoreEvery = -1 },
		"at most 24 hours": func(c *OpenStep) { c.StoreEvery = maxStoreEvery + 1 },
		"for the network":  func(c *OpenStep) { c.Task.Options = &TaskOptions{Needs: []string{"grant:network"}} },
		"for writing":      func(c *OpenStep) { c.Task.Options = &TaskOptions{Needs: []string{"grant:write:out"}} },
		"have no limit":    func(c *OpenStep) { c.Task.Options = &TaskOptions{FailAfterLosses: 1} },
		"cannot import":    func(c *OpenStep) { c.Task.Options = &TaskOptions{Sharing: &Sharing{Imports: []Import{{Name: "a"}}}} },
	} {
		c := stretchedLoop(3, false)
		change(c)
		s.refused(c, Invalid, text)
	}
}

func TestEarlyEffectsFailInEachRound(t *testing.T) {
	for text, change := range map[string]func(*Complete){
		"farm.Wait":      func(c *Complete) { c.Status = Blocked },
		"timers":         func(c *Complete) { c.Submits[0].Delay = second },
		"choose the IDs": func(c *Complete) { c.Submits[0].ID = "mine" },
		"unique keys":    func(c *Complete) { c.Submits[0].Options = &TaskOptions{Unique: &UniqueKey{Key: "k"}} },
		"requests":       func(c *Complete) { c.Replies = []string{c.Submits[0].ID} },
	} {
		for _, round := range []uint64{1, 4} {
			s := newStretchScene(t)
			s.do(stretchedLoop(9, false))
			s.runToRound(round)
			c := s.run(s.heads()[0])
			change(c)
			s.do(c)
			if got := s.wantState(c.Task, Failed).newestCause(); !strings.Contains(got, text) {
				t.Errorf("in round %d, the cause is %q, want %q", round, got, text)
			}
		}
	}
}

// Whatever is lost, the namespaces show one round between two stretches, and the loop ends.
func TestLossesChangeNoResult(t *testing.T) {
	const rounds = 25
	for seed := range seeds.Range(30, 300) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		s := newStretchScene(t)
		if seed%2 == 0 {
			s.do(&SetMemory{Bytes: MemoryForSmallPortions, Node: "n1"})
		}
		s.do(stretchedLoop(rounds, false))
		for i := 0; s.loop().State == Running; i++ {
			if i == 100_000 {
				t.Fatalf("seed %d: the loop does not end: %+v", seed, s.loop())
			}
			s.disturb(rnd)
			if x := s.state.steps.open["l"]; x != nil && x.stretch.canBeLost() {
				s.wantRounds(Running, x.done)
			}
		}
		s.wantRounds(Succeeded, rounds)
		if err := CheckInvariants(s.state); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// disturb lets one thing happen, which is usually the report of a task.
func (s *stretchScene) disturb(rnd *rand.Rand) {
	list := s.heads()
	switch choice := rnd.IntN(100); {
	case choice < 1:
		s.restartWorker()
	case choice < 2:
		delete(s.drafts, trio[rnd.IntN(len(trio))])
	case choice < 10:
		s.reload()
	case choice < 30 || len(list) == 0:
		s.wait(rnd.Int64N(4 * second))
	case choice < 31: // the task runs, but its report is lost
		t := list[rnd.IntN(len(list))]
		s.run(t)
		s.do(&Return{Worker: t.Worker, Incarnation: t.Incarnation, Attempts: []AttemptRef{{t.ID, t.Attempt}}})
	default:
		s.state.Step(s.run(list[rnd.IntN(len(list))]))
	}
}
