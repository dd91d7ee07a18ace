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

func (s *storeIntervalScene) wantStoreEvery(want int64) {
	s.t.Helper()
	if got := s.loop().StoreEvery; got != want {
		s.t.Fatalf("the interval is %d, want %d", got, want)
	}
}

func TestNewLoopStoresEveryFiveSeconds(t *testing.T) {
	s := newDefaultScene(t)
	s.do(loopOf(20, false))
	for _, done := range []uint64{1, 1, 1, 1, 1, 6, 6, 6, 6, 6, 11} {
		round := s.loop().RunningRound
		s.wait(record.Second)
		s.runToRound(round + 1)
		s.wantRounds(record.Running, done)
	}
}

func TestSlowStoresLengthenOnlyTheDefaultInterval(t *testing.T) {
	for stated, want := range map[int64][]int64{0: {20 * record.Second, 160 * record.Second, 5 * record.Second}, 6 * record.Second: {6 * record.Second, 6 * record.Second, 6 * record.Second}} {
		s := newDefaultScene(t)
		c := loopOf(1000, false)
		c.StoreEvery = stated
		s.do(c)
		for i, store := range []int64{2 * record.Second, 3600 * record.Second, record.Second / 10} {
			s.runToRound(s.loop().Done + 3)
			s.wait(s.loop().StoreEvery)
			s.runToStore()
			s.wait(store)
			s.runUntil(func(x *record.StepInfo) bool { return !x.Storing })
			s.wantStoreEvery(want[i])
		}
	}
}

func TestRoundsThatAreLongerThanTheIntervalAreOrdinary(t *testing.T) {
	for stated, took := range map[int64]int64{0: 6 * record.Second, record.Second / 1000: 0} {
		s := newDefaultScene(t)
		c := loopOf(9, false)
		c.StoreEvery = stated
		s.do(c)
		for round := range uint64(4) {
			part := s.reportIn("c0")
			part.Duration = took
			s.do(part)
			s.wantLog("c0", logAfter(round)+" "+string(rune('1'+round)))
			s.runRoundIn(took)
		}
	}
}

// roundTimes has the duration of a round, of each of its parts, and of each message.
type roundTimes struct {
	round, part, message int64
	furtherMessages      int // of each part
}

func (s *storeIntervalScene) runRoundOf(times roundTimes) {
	s.t.Helper()
	round := s.loop().RunningRound
	s.wait(times.round)
	for s.loop().RunningRound == round && !s.loop().Storing {
		task := s.heads()[0]
		report := s.run(task)
		report.Duration = times.message
		if task.IsPart() {
			report.Duration = times.part
			for i := range times.furtherMessages {
				message := messageOf(task, task.Namespace, "more")
				message.ID += fmt.Sprint("-", i)
				report.Submits = append(report.Submits, message)
			}
		}
		s.do(report)
	}
	s.runToRound(round + 1)
}

func TestOnlyTimeInCodeMakesARoundLong(t *testing.T) {
	const second, tenth = record.Second, record.Second / 10
	for name, x := range map[string]struct {
		times  roundTimes
		slots  uint32
		isLong bool
	}{
		"long parts":                 {times: roundTimes{round: 7 * second, part: 6 * second}, slots: 3, isLong: true},
		"a chain of long messages":   {times: roundTimes{round: 7 * second, message: 2 * second}, slots: 3, isLong: true},
		"parts that share a slot":    {times: roundTimes{round: 7 * second, part: 2 * second}, slots: 1, isLong: true},
		"such parts and a slow log":  {times: roundTimes{round: 7 * second, part: 2 * second}, slots: 3},
		"long parts, many messages":  {times: roundTimes{round: 8 * second, part: 6 * second, furtherMessages: 70}, slots: 3, isLong: true},
		"short parts, many messages": {times: roundTimes{round: 8 * second, message: tenth, furtherMessages: 70}, slots: 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDefaultScene(t)
			s.restartWorkerAs(func(c *record.WorkerUp) { c.Slots = x.slots })
			s.do(loopOf(9, false))
			isOrdinary := func() bool { return s.state.steps.IntervalIn("c0") == nil }
			s.runRoundOf(x.times)
			if isOrdinary() != x.isLong {
				t.Errorf("the round after such an ordinary round is ordinary: %t", isOrdinary())
			}
			s.runRoundOf(roundTimes{})
			if isOrdinary() {
				t.Fatal("no store interval has begun after a short round")
			}
			s.runRoundOf(x.times)
			if isOrdinary() != x.isLong {
				t.Errorf("the round after such a round of a store interval is ordinary: %t", isOrdinary())
			}
		})
	}
}

func TestStoreIntervalsReturnAfterRoundsWithEffects(t *testing.T) {
	s := newDefaultScene(t)
	s.do(loopOf(9, false))
	for round := uint64(1); round <= 4; round++ {
		s.runToRound(round)
		c := s.reportIn("c0")
		c.Undraftable = true
		s.do(c)
	}
	s.runToRound(9)
	s.wantRounds(record.Running, 5)
}

func TestLoopsThatMustNotRepeatHaveNoStoreIntervals(t *testing.T) {
	for name, x := range map[string]struct {
		options *record.TaskOptions
		stated  int64
	}{
		"a grant":                    {options: &record.TaskOptions{Needs: []string{"grant:network"}}},
		"a limit of losses":          {options: &record.TaskOptions{FailAfterLosses: 1}},
		"that limit with the flag":   {options: &record.TaskOptions{FailAfterLosses: 1}, stated: storeEvery},
		"an import despite the flag": {options: &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "a"}}}}, stated: storeEvery},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDefaultScene(t)
			c := loopOf(9, false)
			c.Task.Options, c.StoreEvery = x.options, x.stated
			s.do(c)
			s.wantStoreEvery(0)
		})
	}
}

func TestOnlyNewLoopsHaveTheDefault(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.DefaultStoreIntervals-1)
	s.do(loopOf(9, false))
	s.do(&record.RaiseLevel{Level: since.DefaultStoreIntervals})
	s.do(loopOf(10, false))
	s.wantStoreEvery(0)

	s = newDefaultScene(t)
	s.beginInRound(3)
	s.wantStoreEvery(storeEvery)
	s.do(loopOf(9, false))
	s.wantStoreEvery(loops.DefaultStoreEvery)
	s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	s.runToEnd()
	if c, r := s.state.RetryOfLoop("l", ""); r.Code != record.OK || c.StoreEvery != 0 {
		t.Errorf("a retry would set the interval: %+v, %+v", c, r)
	}
}

// restartWorkerAs replaces the worker of a scene by a changed one.
func (s *storeIntervalScene) restartWorkerAs(change func(*record.WorkerUp)) {
	s.incarnation++
	c := s.worker("w")
	change(c)
	slices.Sort(c.Has)
	s.do(c)
}

func withoutSandbox(c *record.WorkerUp) { c.Has = append(c.Has, kinds.NoSandboxCapability("")) }

func ofRelease011(c *record.WorkerUp) {
	c.Node, c.Has = "", slices.DeleteFunc(c.Has, func(has string) bool { return has == kinds.LevelCapability(since.DefaultStoreIntervals) })
}

func TestSomeWorkersHoldRoundsBackOnlyWithTheFlag(t *testing.T) {
	for name, x := range map[string]struct {
		change    func(*record.WorkerUp)
		isMethod  bool
		stated    int64
		wantsDone uint64
	}{
		"methods without a sandbox":  {change: withoutSandbox, isMethod: true, wantsDone: 4},
		"the same with the flag":     {change: withoutSandbox, isMethod: true, stated: storeEvery, wantsDone: 1},
		"cells without a sandbox":    {change: withoutSandbox, wantsDone: 1},
		"release 0.11":               {change: ofRelease011, wantsDone: 4},
		"release 0.11 with the flag": {change: ofRelease011, stated: storeEvery, wantsDone: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDefaultScene(t)
			s.restartWorkerAs(x.change)
			c := loopOf(9, false)
			if x.isMethod {
				c = s.loopOfMethods(9)
			}
			c.StoreEvery = x.stated
			s.do(c)
			s.runToRound(5)
			s.wantRounds(record.Running, x.wantsDone)
		})
	}
}

func TestFlagIsNamedOnceIfAMissingSandboxCostsMostOfTheSpeed(t *testing.T) {
	for computing, want := range map[int64]int{record.Second / 100: 1, record.Second / 5: 0} {
		s := newDefaultScene(t)
		s.restartWorkerAs(withoutSandbox)
		c := s.loopOfMethods(30)
		c.StoreEvery = 0
		s.do(c)
		for range 20 {
			part := s.reportIn("c0")
			part.Duration = computing
			s.do(part)
			s.runRoundIn(record.Second / 4)
		}
		warnings := s.state.steps.Histories.Find(s.state.steps.Get("l").Serial).Warnings()
		if len(warnings) != want || (want > 0 && !strings.Contains(warnings[0].Text, "--store-every")) {
			t.Errorf("parts of %d ns have the warnings %+v, want %d", computing, warnings, want)
		}
	}
}
