package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Each rule of store intervals has a test, in the test file beside the file of that rule. Most
// tests begin with onEachLevel, let the loop "l" run into an interval, cause one event, and compare
// the logs of the members with those of a loop without intervals. Round 1 is ordinary, so a loss in
// the first interval leaves one stored round. testdata/intervals.txt shows the commands of such a
// loop one by one.
//
// These tests are about the tasks of a store interval, so they keep its rounds in the log. The
// tests of the fast path have the rounds that leave it.

// storeIntervalScene is a scene whose worker keeps working copies. Each part of the loop "l"
// appends its round to the log of its namespace, and sends that round to the next namespace. Any
// other task appends its body.
type storeIntervalScene struct {
	*scene
	workingCopies  map[string]keptWorkingCopy // by namespace
	incarnation    uint64
	sendsTo        string // each part also sends to this namespace, unless it is empty
	mayUseFastPath bool
}

// do applies a command that must succeed.
func (s *storeIntervalScene) do(c record.Command) {
	s.t.Helper()
	s.scene.do(c)
	if !s.mayUseFastPath {
		KeepInLog(s.state, c)
	}
}

type keptWorkingCopy struct {
	storeInterval, epoch, count uint64
	log                         string
	fastPathsFrom               uint64 // round
}

// storeEvery is the StoreEvery of intervalLoop. The clock of a scene moves only when a test waits.
const storeEvery = 60 * record.Second

// onEachLevel runs a test at each feature level that has store intervals. If a level changes a
// rule, the test of that rule chooses its expectation by s.state.Level.
func onEachLevel(t *testing.T, test func(*testing.T, *storeIntervalScene)) {
	onLevelsUpTo(t, record.NewestLevel, test)
}

// beforeTheDefault is onEachLevel for a rule that the level DefaultStoreIntervals has replaced.
func beforeTheDefault(t *testing.T, test func(*testing.T, *storeIntervalScene)) {
	onLevelsUpTo(t, since.DefaultStoreIntervals-1, test)
}

func onLevelsUpTo(t *testing.T, last uint64, test func(*testing.T, *storeIntervalScene)) {
	for level := uint64(since.StoredIntervals); level <= last; level++ {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			s := newStoreIntervalSceneOfLevel(t, level)
			test(t, s)
			if err := CheckInvariants(s.state); err != nil {
				t.Error(err)
			}
		})
	}
}

// forEachCase is onEachLevel for each row of a table.
func forEachCase[T any](t *testing.T, cases map[string]T, test func(*testing.T, *storeIntervalScene, T)) {
	for name, x := range cases {
		t.Run(name, func(t *testing.T) {
			onEachLevel(t, func(t *testing.T, s *storeIntervalScene) { test(t, s, x) })
		})
	}
}

func newStoreIntervalScene(t *testing.T) *storeIntervalScene {
	return newStoreIntervalSceneOfLevel(t, since.StoredIntervals)
}

func newStoreIntervalSceneOfLevel(t *testing.T, level uint64) *storeIntervalScene {
	s := &storeIntervalScene{scene: newSceneOfLevel(t, level), incarnation: 2}
	s.restartWorker()
	return s
}

// worker returns the registration of a worker that can run everything that these tests submit.
func (s *storeIntervalScene) worker(id string) *record.WorkerUp {
	c := &record.WorkerUp{Worker: id, Node: id, Incarnation: s.incarnation, Slots: 8}
	c.Has = []string{"arch:amd64", "kind:program", "label:disk=ssd"}
	for level := uint64(since.RecordedSteps); level <= s.state.Level; level++ {
		c.Has = append(c.Has, fmt.Sprint("level:", level))
	}
	slices.Sort(c.Has)
	c.Offer.CPUs = 16
	return c
}

func (s *storeIntervalScene) restartWorker() {
	s.incarnation++
	s.workingCopies = map[string]keptWorkingCopy{}
	s.do(s.worker("w"))
}

func intervalLoop(rounds uint64, resume bool) *record.OpenStep {
	c := loopOf(rounds, resume)
	c.StoreEvery = storeEvery
	return c
}

// loopOfMethods is intervalLoop with methods of the program "v1", which it uploads.
func (s *storeIntervalScene) loopOfMethods(rounds uint64) *record.OpenStep {
	s.do(uploadOf("v1"))
	c := intervalLoop(rounds, false)
	c.Task = methodCall("", "", "A.Step", "v1")
	return c
}

// beginInRound begins a loop of nine rounds, and runs it until the parts of a round are assigned.
func (s *storeIntervalScene) beginInRound(round uint64) {
	s.t.Helper()
	s.do(intervalLoop(9, false))
	s.runToRound(round)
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
func (s *storeIntervalScene) run(t *record.Task) *record.Complete {
	c := s.logReport(t.ID)
	d, kept := s.state.WorkingCopyOf(t), s.workingCopies[t.Namespace]
	if d.Count == 0 {
		kept = keptWorkingCopy{storeInterval: d.StoreInterval, epoch: t.Epoch, log: s.logOf(t.Namespace)}
	}
	if kept.storeInterval != d.StoreInterval || kept.epoch != t.Epoch || kept.count != d.Count {
		c.Status, c.Delta = record.WorkingCopyLost, record.Delta{}
		return c
	}
	switch round, position, _ := s.state.RoundOf(t); {
	case d.Stores:
	case d.OpensFastPath != 0:
		kept.fastPathsFrom = round
	case d.ReportsFastPath != 0 && d.LastSuperstep > 0:
		kept.log += strings.TrimPrefix(logAfter(round), logAfter(kept.fastPathsFrom-1))
	case d.ReportsFastPath != 0:
		kept.log += strings.TrimPrefix(logAfter(round-1), logAfter(kept.fastPathsFrom-1))
		fallthrough // the last superstep has run the parts
	case t.IsPart() && strings.HasPrefix(t.ID, "l/"):
		kept.log += fmt.Sprint(" ", round)
		for _, name := range strings.Fields(trio[(position+1)%len(trio)] + " " + s.sendsTo) {
			c.Submits = append(c.Submits, messageOf(t, name, fmt.Sprint("m", round)))
		}
	case t.FoldOf != "":
		kept.log += " fold"
	case t.CallsMethod():
		kept.log += " " + kinds.CallIn(t.Body)
	default:
		kept.log += " " + string(t.Body)
	}
	c.StoreInterval, c.WorkingCopy, c.Delta = d.StoreInterval, d.Count, logDelta(kept.log)
	if d.StoreInterval != 0 && !d.Stores {
		c.Delta = record.Delta{}
	}
	kept.count++
	s.workingCopies[t.Namespace] = kept
	return c
}

// messageOf returns a message of the same kind as its sender, which appends a word to the
// receiver's log.
func messageOf(sender *record.Task, receiver, word string) *record.Submit {
	id := sender.ID + "/" + receiver
	if sender.CallsMethod() {
		return methodCall(id, receiver, word, "")
	}
	return &record.Submit{ID: id, Namespace: receiver, Kind: record.Run, Body: []byte(word)}
}

// reportIn returns the report of the first task of a namespace, for a test to change and apply.
func (s *storeIntervalScene) reportIn(namespace string) *record.Complete {
	s.t.Helper()
	t := s.state.Head(namespace)
	if t == nil {
		s.t.Fatalf("%s has no task, and the loop is %+v", namespace, s.loop())
	}
	return s.run(t)
}

// runIn lets the first task of each namespace succeed, all in the same log entry.
func (s *storeIntervalScene) runIn(namespaces ...string) {
	s.t.Helper()
	for _, name := range namespaces {
		s.do(s.reportIn(name))
	}
}

func (s *storeIntervalScene) loop() *record.StepInfo { return s.state.StepInfo("l", nil) }

// runUntil runs tasks until a condition holds, or nothing is left to do at the present time.
// It loads the state again after each report.
func (s *storeIntervalScene) runUntil(holds func(*record.StepInfo) bool) {
	s.t.Helper()
	for range 2000 {
		list, next := s.heads(), s.state.NextDeadline()
		switch {
		case holds(s.loop()):
			return
		case len(list) > 0:
			s.state.Step(s.run(list[0]))
			s.reload()
		case next != 0 && next <= s.now:
			s.nextEntry()
		default:
			return
		}
	}
	s.t.Fatalf("the loop does not come to rest: %+v", s.loop())
}

// nextEntry begins a log entry, which has new work budgets.
func (s *storeIntervalScene) nextEntry() { s.wait(0) }

func (s *storeIntervalScene) runToRound(round uint64) {
	s.t.Helper()
	s.runUntil(func(x *record.StepInfo) bool { return x.RunningRound == round })
}

// runToStore runs tasks until a store begins.
func (s *storeIntervalScene) runToStore() {
	s.t.Helper()
	s.runUntil(func(x *record.StepInfo) bool { return x.Storing })
}

func (s *storeIntervalScene) runToEnd() {
	s.t.Helper()
	s.runUntil(func(*record.StepInfo) bool { return false })
}

// runToHalfAppliedStore runs the loop until its store is decided, but only c0 shows it. Each member
// reports as many bytes as one entry applies.
func (s *storeIntervalScene) runToHalfAppliedStore() {
	s.t.Helper()
	large := record.Item{Key: "v/state", Value: make([]byte, loops.StorePortions*s.smallWorkBudget())}
	s.runToStore()
	for _, name := range trio {
		c := s.reportIn(name)
		c.Delta.Put = append(c.Delta.Put, large)
		s.do(c)
	}
	s.wantLog("c0", logAfter(s.loop().RunningRound))
	s.wantLog("c1", logAfter(s.loop().Done))
}

// asFailure turns a report into that of a task that has panicked.
func asFailure(c *record.Complete) *record.Complete {
	c.Status, c.Delta, c.Cause = record.Failure, record.Delta{}, "panic: x"
	return c
}

func (s *storeIntervalScene) failInRound(round uint64) *record.Task {
	s.t.Helper()
	s.runToRound(round)
	failed := s.heads()[1]
	s.state.Step(asFailure(s.run(failed)))
	s.reload()
	return failed
}

// loseWorkingCopy lets the worker report that it lacks the working copy of c0.
func (s *storeIntervalScene) loseWorkingCopy() {
	s.t.Helper()
	c := s.reportIn("c0")
	c.Status, c.Delta, c.Cause = record.WorkingCopyLost, record.Delta{}, "killed"
	s.refused(c, record.Stale, "is lost")
}

// wantRounds checks the state of the loop, and that all members show exactly its stored rounds.
func (s *storeIntervalScene) wantRounds(state record.TaskState, done uint64) {
	s.t.Helper()
	if x := s.loop(); x.State != state || x.Done != done {
		s.t.Fatalf("the loop is %+v, want %s after %d rounds", x, state, done)
	}
	for _, name := range trio {
		s.wantLog(name, logAfter(done))
	}
}

// wantFailureIn runs a loop that has failed in its first store interval, and checks the round that
// it then shows.
func (s *storeIntervalScene) wantFailureIn(round uint64) {
	s.t.Helper()
	s.runToEnd()
	if s.state.Level < since.DefaultStoreIntervals {
		s.wantRounds(record.Failed, 1)
		return
	}
	s.wantRounds(record.Failed, round-1)
}

// wantLosses checks the number of losses, and a part of the cause of the last loss.
func (s *storeIntervalScene) wantLosses(count uint64, cause string) {
	s.t.Helper()
	if x := s.loop(); x.Losses != count || !strings.Contains(x.LastLoss, cause) {
		s.t.Fatalf("the loop has %d losses, the last because %q; want %d because %q", x.Losses, x.LastLoss, count, cause)
	}
}

// wantRepetition checks that the first store interval is lost for a cause, and that the loop still
// ends with the right result.
func (s *storeIntervalScene) wantRepetition(cause string) {
	s.t.Helper()
	s.wantLosses(1, cause)
	s.wantRounds(record.Running, 1)
	s.wantSuccess()
	s.wantLosses(1, cause)
}

// wantSuccess runs the loop to its end, and checks its result.
func (s *storeIntervalScene) wantSuccess() {
	s.t.Helper()
	s.runToEnd()
	s.wantRounds(record.Succeeded, s.loop().Rounds)
}
