package scheduler

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/work/kinds"
)

func (s *stretchScene) wantStoreEvery(want int64) {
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
		s.wait(second)
		s.runToRound(round + 1)
		s.wantRounds(Running, done)
	}
}

func TestSlowStoresLengthenOnlyTheDefaultInterval(t *testing.T) {
	for stated, want := range map[int64][]int64{0: {20 * second, 160 * second, 5 * second}, 6 * second: {6 * second, 6 * second, 6 * second}} {
		s := newDefaultScene(t)
		c := loopOf(1000, false)
		c.StoreEvery = stated
		s.do(c)
		for i, store := range []int64{2 * second, 3600 * second, second / 10} {
			s.runToRound(s.loop().Done + 3)
			s.wait(s.loop().StoreEvery)
			s.runToStore()
			s.wait(store)
			s.runUntil(func(x *StepInfo) bool { return !x.Storing })
			s.wantStoreEvery(want[i])
		}
	}
}

func TestRoundsThatAreLongerThanTheIntervalAreOrdinary(t *testing.T) {
	for stated, took := range map[int64]int64{0: 6 * second, second / 1000: 0} {
		s := newDefaultScene(t)
		c := loopOf(9, false)
		c.StoreEvery = stated
		s.do(c)
		for round := range uint64(4) {
			s.runIn("c0")
			s.wantLog("c0", logAfter(round)+" "+string(rune('1'+round)))
			s.runRoundIn(took)
		}
	}
}

func TestStretchesReturnAfterRoundsWithEffects(t *testing.T) {
	s := newDefaultScene(t)
	s.do(loopOf(9, false))
	for round := uint64(1); round <= 4; round++ {
		s.runToRound(round)
		c := s.reportIn("c0")
		c.Undraftable = true
		s.do(c)
	}
	s.runToRound(9)
	s.wantRounds(Running, 5)
}

func TestLoopsThatMustNotRepeatHaveNoStretches(t *testing.T) {
	for name, x := range map[string]struct {
		options *TaskOptions
		stated  int64
	}{
		"a grant":                    {options: &TaskOptions{Needs: []string{"grant:network"}}},
		"a limit of losses":          {options: &TaskOptions{FailAfterLosses: 1}},
		"that limit with the flag":   {options: &TaskOptions{FailAfterLosses: 1}, stated: interval},
		"an import despite the flag": {options: &TaskOptions{Sharing: &Sharing{Imports: []Import{{Name: "a"}}}}, stated: interval},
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
	s := newStretchSceneOfLevel(t, FloorLevel)
	s.do(loopOf(9, false))
	s.do(&RaiseLevel{Level: defaultStretches})
	s.do(loopOf(10, false))
	s.wantStoreEvery(0)

	s = newDefaultScene(t)
	s.beginInRound(3)
	s.wantStoreEvery(interval)
	s.do(loopOf(9, false))
	s.wantStoreEvery(defaultInterval)
	s.do(&ChangeStep{ID: "l", Change: StopStep})
	s.runToEnd()
	if c, r := s.state.RetryOfLoop("l", ""); r.Code != OK || c.StoreEvery != 0 {
		t.Errorf("a retry would set the interval: %+v, %+v", c, r)
	}
}

// restartWorkerAs replaces the worker of a scene by a changed one.
func (s *stretchScene) restartWorkerAs(change func(*WorkerUp)) {
	s.incarnation++
	c := s.worker("w")
	change(c)
	slices.Sort(c.Has)
	s.do(c)
}

func withoutSandbox(c *WorkerUp) { c.Has = append(c.Has, kinds.NoSandboxCapability("")) }

func ofTheLastRelease(c *WorkerUp) {
	c.Node, c.Has = "", slices.DeleteFunc(c.Has, func(has string) bool { return has == kinds.LevelCapability(defaultStretches) })
}

func TestSomeWorkersHoldRoundsBackOnlyWithTheFlag(t *testing.T) {
	for name, x := range map[string]struct {
		change    func(*WorkerUp)
		isMethod  bool
		stated    int64
		wantsDone uint64
	}{
		"methods without a sandbox":      {change: withoutSandbox, isMethod: true, wantsDone: 4},
		"the same with the flag":         {change: withoutSandbox, isMethod: true, stated: interval, wantsDone: 1},
		"cells without a sandbox":        {change: withoutSandbox, wantsDone: 1},
		"the last release":               {change: ofTheLastRelease, wantsDone: 4},
		"the last release with the flag": {change: ofTheLastRelease, stated: interval, wantsDone: 1},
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
			s.wantRounds(Running, x.wantsDone)
		})
	}
}

func TestFlagIsNamedOnceIfAMissingSandboxCostsMostOfTheSpeed(t *testing.T) {
	for computing, want := range map[int64]int{second / 100: 1, second / 5: 0} {
		s := newDefaultScene(t)
		s.restartWorkerAs(withoutSandbox)
		c := s.loopOfMethods(30)
		c.StoreEvery = 0
		s.do(c)
		for range 20 {
			part := s.reportIn("c0")
			part.Duration = computing
			s.do(part)
			s.runRoundIn(second / 4)
		}
		warnings := s.state.steps.journals.find(s.state.steps.open["l"].serial).warnings()
		if len(warnings) != want || (want > 0 && !strings.Contains(warnings[0].Text, "--store-every")) {
			t.Errorf("parts of %d ns have the warnings %+v, want %d", computing, warnings, want)
		}
	}
}
