package worker

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/testutil/tier"
	"farm/internal/worker/internal/workingcopytest"
)

// loggingCells is a workingcopytest.Worker. The variable Pad makes its namespace worth a stateful
// process.
type loggingCells struct {
	*leader
	engine, last string
}

func (w *loggingCells) Say(i *api.Instruction) { w.send(i) }

func (w *loggingCells) Run(a *api.Assign, v workingcopytest.Variant, word string) *api.Complete {
	source := fmt.Sprintf("Add(%q)", word)
	switch {
	case a.Load != nil && len(a.Load.Items) == 0:
		source = `import "strings"; var Log string; var Pad = strings.Repeat("x", 1<<17)
			func Add(word string) string { old := Log; Log += word; return old }` + "\n" + source
	case v == workingcopytest.Other:
		source = fmt.Sprintf("found := %s; found", source)
	case v == workingcopytest.Fails:
		source += `; panic("on purpose")`
	}
	a.Work, w.last = encode(&api.Work{Source: source, Engine: w.engine}), a.Namespace
	w.send(assign(a))
	return w.report(a.Task, 1)
}

func (w *loggingCells) Kill() {
	w.eachChild(func(c *child) {
		if c.namespace != nil && c.namespace.Name == w.last && c.keepsChanges {
			_ = c.process.cmd.Process.Kill() // it may be dead already
		}
	})
}

func (l *leader) eachChild(f func(*child)) {
	e := l.w.cells
	e.Agent.Lock()
	defer e.Agent.Unlock()
	for _, c := range e.children {
		f(c)
	}
}

func (l *leader) countStatefulProcesses() (n int) {
	l.eachChild(func(c *child) {
		if c.keepsChanges {
			n++
		}
	})
	return n
}

func TestGeneratedStoreIntervalsOfCells(t *testing.T) {
	for _, engine := range namespace.Engines() {
		t.Run(engine, func(t *testing.T) {
			workingcopytest.Run(t, &loggingCells{leader: start(t, withRealChildren), engine: engine}, 1, 150)
		})
	}
}

// storeIntervalOfCells runs cells in the namespaces of one store interval.
type storeIntervalOfCells struct {
	*leader
	counts map[string]uint64
	memory int64 // for which the cells of run ask
}

func startStoreInterval(t *testing.T, change func(*Setup)) storeIntervalOfCells {
	l := start(t, func(c *Setup) {
		withRealChildren(c)
		change(c)
	})
	l.onReport = settleReport
	return storeIntervalOfCells{leader: l, counts: map[string]uint64{}}
}

// create runs an ordinary cell in a new namespace.
func (s storeIntervalOfCells) create(name, source string) {
	s.send(s.inNamespace(name, 1, name, source, loadOf(0, 0)))
	s.report(name, 1)
}

// run runs a cell in the store interval, or a store if there is no source.
func (s storeIntervalOfCells) run(name, source string) *api.Complete {
	task := fmt.Sprint(name, "-", s.counts[name])
	in := s.inNamespace(name, 1, task, source, nil)
	in.GetAssign().Step = &api.StepPlace{Stretch: 1, Draft: s.counts[name], Stores: source == ""}
	if s.memory > 0 {
		in.GetAssign().Resources = &api.Resources{Memory: s.memory}
	}
	s.counts[name]++
	s.send(in)
	return s.report(task, 1)
}

func TestMoreWorkingCopiesThanChildren(t *testing.T) {
	s := startStoreInterval(t, func(c *Setup) { c.Slots, c.MaxChildren = 1, 3 })
	names := []string{"a", "b", "c", "d", "e"}
	for _, name := range names {
		s.create(name, `import "strings"; n := 0; pad := strings.Repeat("x", 1<<17)`)
	}
	for round := 1; round <= 3; round++ {
		for _, name := range names {
			if c := s.run(name, "n++; n"); string(c.GetOutcome().GetValue()) != fmt.Sprint(round) {
				t.Fatalf("round %d has the report %v", round, c)
			}
		}
	}
	if n := s.countStatefulProcesses(); n != 2 {
		t.Errorf("%d children keep a draft, want 2", n)
	}
	for _, name := range names {
		if c := s.run(name, ""); len(c.Put) != 1 || c.Put[0].Key != "v/n" {
			t.Errorf("the store is %v", c)
		}
	}
	if n := s.countStatefulProcesses(); n != 0 {
		t.Errorf("%d children keep a draft after the store", n)
	}
}

func TestOutgrownStatefulProcessEncodes(t *testing.T) {
	if tier.IsRace {
		t.Skip("the race detector needs more memory than a child can have")
	}
	s := startStoreInterval(t, func(c *Setup) { c.Memory, c.Limits.MemoryBytes, c.Parts = 4<<30, 128<<20, newMemoryParts() })
	s.create("a", `import "bytes"; list := [][]byte{bytes.Repeat([]byte{1}, 1<<17)}`)
	for round := 1; round <= 3; round++ {
		if c := s.run("a", `list = append(list, bytes.Repeat([]byte{2}, 16<<20))`); c.Ending != api.Ending_SUCCESS {
			t.Fatalf("round %d has the report %v", round, c)
		}
	}
	if s.countStatefulProcesses() > 0 {
		t.Error("the memory limit of the child still follows the small stored size")
	}
}

func TestStatefulProcessWithoutMemoryIsALoss(t *testing.T) {
	if tier.IsRace {
		t.Skip("the race detector needs more memory than a child can have")
	}
	s := startStoreInterval(t, func(c *Setup) { c.Limits.MemoryBytes = 128 << 20 })
	s.create("a", `import "bytes"; list := bytes.Repeat([]byte{1}, 1<<17)`)
	s.run("a", "list[0]++")
	if c := s.run("a", `list = bytes.Repeat([]byte{2}, 8<<30)`); c.Ending != api.Ending_DRAFT_LOST || !strings.Contains(c.Cause, "memory") {
		t.Errorf("the report is %v", c)
	}
}

func TestForgottenWorkingCopyEndsItsChild(t *testing.T) {
	s := startStoreInterval(t, func(*Setup) {})
	s.create("a", `import "bytes"; list := bytes.Repeat([]byte{1}, 1<<17)`)
	s.run("a", "list[0]++")
	if s.countStatefulProcesses() != 1 {
		t.Fatal("no child keeps the draft")
	}
	s.send(&api.Instruction{Do: &api.Instruction_Forget{Forget: "a"}})
	s.awaitStats("the end of the keeper", func(st Stats) bool { return st.Died == 1 })
}

func TestKillInAnOrdinaryRound(t *testing.T) {
	s := startStoreInterval(t, func(*Setup) {})
	for mayRepeat, want := range map[bool]api.Ending{false: api.Ending_FAILURE, true: api.Ending_DISTURBED} {
		task := fmt.Sprint(mayRepeat)
		in := s.inNamespace(task, 1, task, `import "farm"; farm.Progress(1, 1); for {}`, loadOf(0, 0))
		in.GetAssign().Step = &api.StepPlace{MayRepeat: mayRepeat}
		s.send(in)
		s.awaitHeld(task) // it only waits for the progress
		s.eachChild(func(c *child) {
			if c.busy {
				_ = c.process.cmd.Process.Kill() // the report shows a failure to kill
			}
		})
		if c := s.report(task, 1); c.Ending != want {
			t.Errorf("with MayRepeat %v, the report is %v", mayRepeat, c)
		}
	}
}

// The requests of the slots add up to the whole offer, but the tasks use little of it.
func TestRequestLeavesWorkingCopiesInTheirChildren(t *testing.T) {
	s := startStoreInterval(t, func(c *Setup) { c.Slots, c.Memory = 2, 2<<30 })
	s.create("a", `import "bytes"; list := bytes.Repeat([]byte{1}, 1<<17)`)
	s.memory = 1 << 30
	s.run("a", "list[0]++")
	s.eachChild(func(c *child) { c.namespaceOverhead = 1 << 20 }) // as with larger variables
	if c := s.run("a", "list[0]++"); c.Ending != api.Ending_SUCCESS || s.countStatefulProcesses() != 1 {
		t.Errorf("%d children keep a draft after the report %v", s.countStatefulProcesses(), c)
	}
}

func TestLargeWorkingCopiesGetFurtherChildren(t *testing.T) {
	s := startStoreInterval(t, func(c *Setup) { c.Slots, c.MaxChildren, c.Parts = 1, 1, newMemoryParts() })
	s.w.agent.Lock()
	s.w.cells.maxExtraChildren = 2
	s.w.agent.Unlock()
	for _, name := range []string{"a", "b", "c"} {
		s.create(name, fmt.Sprintf("list := make([]byte, %d)", attempts.LargeWorkingCopyBytes))
		s.run(name, "list[0]++")
	}
	if n := s.countStatefulProcesses(); n != 2 {
		t.Errorf("%d children keep a draft, want 2", n)
	}
	s.send(&api.Instruction{Do: &api.Instruction_Forget{Forget: "a"}})
	s.send(&api.Instruction{Do: &api.Instruction_Forget{Forget: "b"}})
	s.awaitStats("the end of the further children", func(st Stats) bool { return st.Children == 1 })
}

func TestStatefulProcessNoticesGrowthBetweenCells(t *testing.T) {
	s := startStoreInterval(t, func(c *Setup) { c.Memory, c.Parts = 64<<20, newMemoryParts() })
	s.create("a", `import "bytes"; list := [][]byte{bytes.Repeat([]byte{1}, 1<<20)}`)
	for round := 1; round <= 5; round++ {
		c := s.run("a", `list = append(list, bytes.Repeat([]byte{2}, 8<<20))`)
		namesLimit := strings.Contains(c.Shortage, "--memory of 64 MiB permits stretches up to 28 MiB")
		isEarly, isLate := round <= 2 && namesLimit, round == 5 && !namesLimit
		if c.Ending != api.Ending_SUCCESS || isEarly || isLate {
			t.Errorf("round %d has the report %v", round, c)
		}
	}
}

// The stateful process must not count the arrays of earlier rounds, and must store the last one.
func TestReplacedArrayIsNoGrowth(t *testing.T) {
	s := startStoreInterval(t, func(c *Setup) { c.Memory, c.Parts = 64<<20, newMemoryParts() })
	s.create("a", `import "bytes"; list := make([]byte, 22<<20)`)
	for round := 1; round <= 4; round++ {
		if c := s.run("a", `list = bytes.Clone(list); list[0]++`); c.Ending != api.Ending_SUCCESS || c.Shortage != "" {
			t.Fatalf("round %d has the report %v", round, c)
		}
	}
	if c := s.run("a", ""); len(c.Put) != 1 || c.Put[0].Key != "v/list" {
		t.Errorf("the store is %v", c)
	}
}

// A cell that declares a variable leaves its working copy in the worker's own process.
func TestIdleChildrenLeaveRoomForPinnedWorkingCopies(t *testing.T) {
	s := startStoreInterval(t, func(c *Setup) { c.Memory, c.Limits.CacheBytes, c.Parts = 200*mib, 42*mib, newMemoryParts() })
	for _, name := range []string{"a", "b", "c"} {
		s.create(name, `import "bytes"; list := bytes.Repeat([]byte{1}, 28<<20)`)
		if c := s.run(name, "list[0]++; declared := 1"); c.Ending != api.Ending_SUCCESS || c.Shortage != "" {
			t.Fatalf("the report is %v", c)
		}
	}
	if c := s.run("c", "list[0]++; another := 1"); c.Ending != api.Ending_SUCCESS {
		t.Fatalf("the report is %v", c)
	}
	loaded := 0
	s.eachChild(func(c *child) {
		if c.namespace != nil {
			loaded++
		}
	})
	if loaded == 3 {
		t.Error("each namespace still has its child")
	}
	if c := s.run("a", "int(list[0])"); string(c.GetOutcome().GetValue()) != "2" {
		t.Errorf("after the end of its child, the report is %v", c)
	}
}
