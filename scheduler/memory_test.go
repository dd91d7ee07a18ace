package scheduler

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"weak"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
)

// checkMemoryBudget compares the memory budget with a count from the beginning.
func checkMemoryBudget(s *State) error {
	if err := cmp.Or(s.memory.Check(&s.live), s.jobs.CheckFootprint()); err != nil {
		return err
	}
	names := 0
	for name := range s.namespaces.TableForTests() {
		names += len(name)
	}
	if want := uint64(s.namespaces.Count()*record.NamespaceMemory + record.Allocated(names)); s.namespaces.Footprint() != want {
		return fmt.Errorf("the account has %d bytes of namespaces, want %d", s.namespaces.Footprint(), want)
	}
	return nil
}

// smallFarm is a state with one worker and a limit of memory.
type smallFarm struct {
	state *State
	t     *testing.T
}

func newSmallFarm(t *testing.T, limit uint64, slots uint32) smallFarm {
	f := smallFarm{mustLoad(plainRecords{}), t}
	f.must(&record.RaiseLevel{Level: record.NewestLevel}, &record.SetMemory{Bytes: limit, Node: "n1"}, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: slots})
	return f
}

func (f smallFarm) must(commands ...record.Command) {
	f.t.Helper()
	for _, c := range commands {
		if r := f.state.Step(c); r.Code != record.OK {
			f.t.Fatalf("%T: %s: %s", c, r.Code, r.Detail)
		}
	}
}

// fill submits tasks until the farm refuses one. It returns their number, and the refusal.
func (f smallFarm) fill() (int, record.Result) {
	for n := 0; ; n++ {
		if r := f.state.Step(&record.Submit{ID: fmt.Sprint("t", n), Kind: record.Run}); r.Code != record.OK {
			return n, r
		}
	}
}

func success(t *record.Task, subtasks int) *record.Complete {
	c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: record.Success, Duration: record.Second}
	for i := range subtasks {
		c.Submits = append(c.Submits, &record.Submit{ID: fmt.Sprint(t.ID, ".", i), Kind: record.Run})
	}
	return c
}

func TestFullMemoryRefusesOnlyNewWork(t *testing.T) {
	f := newSmallFarm(t, 100_000, 1)
	set := func(id, namespace string) *record.Submit {
		delta := record.Delta{Put: []record.Item{{Key: id, Value: []byte("value")}}}
		return &record.Submit{ID: id, Kind: record.Patch, Namespace: namespace, Body: delta.Encode()}
	}
	f.must(set("first", "old"), &record.Submit{ID: "gone", Kind: record.Run, Delay: record.Second}, &record.Cancel{ID: "gone"})
	accepted, refusal := f.fill()
	if !refusal.Full || !strings.Contains(refusal.Detail, "node n1") {
		t.Fatalf("the refusal does not let the client wait, or lacks the node: %+v", refusal)
	}
	f.state = mustLoad(f.state.settled())
	if room := f.state.Room(record.DefaultQueue, ""); room != 0 {
		t.Errorf("the full farm has room for %d tasks", room)
	}
	for _, x := range []struct {
		command record.Command
		want    record.Code
	}{
		{&record.Submit{ID: "more", Kind: record.Run}, record.Limit},
		{&record.Submit{ID: "t0", Kind: record.Run}, record.Duplicate},
		{&record.Retry{ID: "gone"}, record.Limit},
		{&record.OpenJob{ID: "j"}, record.OK},
		{&record.OpenJob{ID: "beyond-the-share"}, record.Limit},
		{&record.CancelJob{ID: "j"}, record.OK},
		{set("a", "new"), record.OK},
		{&record.Submit{ID: "d", Kind: record.Drop, Namespace: "new"}, record.OK},
		{set("b", "old"), record.OK},
		{&record.Submit{ID: "c", Kind: record.Drop, Namespace: "old"}, record.OK},
	} {
		if r := f.state.Step(x.command); r.Code != x.want {
			t.Errorf("%T %+v: %s, want %s", x.command, x.command, r.Code, x.want)
		}
	}
	for range accepted {
		f.must(success(f.state.Assigned("w")[0], 0))
	}
	if used := f.state.Memory().Used; used != 0 {
		t.Errorf("the empty farm counts %d bytes", used)
	}
	f.must(&record.Submit{ID: "more", Kind: record.Run})
}

// A backlog fills the memory, and each of its tasks is the root of a tree.
func TestTreesFinishInFullMemory(t *testing.T) {
	tier.Gate(t)
	const limit, fanOut, depth = 1_500_000, 3, 3
	f := newSmallFarm(t, limit, 4)
	roots, _ := f.fill()
	reports := 0
	for ; len(f.state.Assigned("w")) > 0; reports++ {
		x := f.state.Assigned("w")[0]
		subtasks := fanOut
		if x.Depth == depth {
			subtasks = 0
		}
		f.must(success(x, subtasks))
		if f.state.reserveIsUsed() {
			t.Fatalf("report %d has used up the reserve", reports)
		}
	}
	want := roots * (1 + 3 + 9 + 27)
	if reports != want || f.state.Counts().Succeeded != uint64(want) {
		t.Errorf("%d attempts have made %d tasks succeed, want %d of both", reports, f.state.Counts().Succeeded, want)
	}
}

// The subtasks cannot start yet, so they become a large pool of long-lived memory. The other tasks
// wait, and none fails.
func TestSubtasksWaitForMemory(t *testing.T) {
	const limit, fanOut = 100_000, 4
	f := newSmallFarm(t, limit, 1)
	roots, _ := f.fill()
	postponed := 0
	for f.state.tasks.Len() > 0 {
		if len(f.state.Assigned("w")) == 0 {
			f.state.Advance(f.state.NextDeadline())
			continue
		}
		x := f.state.Assigned("w")[0]
		c := success(x, 0)
		if x.Depth == 0 {
			c = success(x, fanOut)
		}
		for _, child := range c.Submits {
			child.Delay = 60 * record.Second
		}
		f.must(c)
		if x.State == record.Queued {
			postponed++
		}
		if most := roots + roots/longLivedDivisor + fanOut; f.state.tasks.Len() > most {
			t.Fatalf("%d tasks are live, want at most %d", f.state.tasks.Len(), most)
		}
	}
	if postponed == 0 {
		t.Error("no task has waited for memory")
	}
	if want := uint64(roots * (1 + fanOut)); f.state.Counts().Succeeded != want {
		t.Errorf("%d tasks have succeeded and %d have failed, want %d successes", f.state.Counts().Succeeded, f.state.Counts().Failed, want)
	}
}

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the pools of earlier tests give up their memory only in a second collection
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// TestMemoryBudgetFollowsTheHeap compares the memory budget with the memory that a state needs
// beside its records.
func TestMemoryBudgetFollowsTheHeap(t *testing.T) {
	tier.Gate(t)
	const count = 7500 // the maps have just grown
	handler := func(o record.TaskOptions) *record.TaskOptions {
		o.Needs, o.Backoff, o.BackoffMax = []string{"handler:shop.mail"}, 3600*record.Second, 3600*record.Second
		return &o
	}
	value := record.Delta{Put: []record.Item{{Key: "x", Value: []byte("1")}}}
	shapes := map[string]func(name string) record.Submit{
		"cell": func(string) record.Submit { return record.Submit{Body: make([]byte, 30)} },
		"small input": func(string) record.Submit {
			return record.Submit{Body: make([]byte, 800), Options: handler(record.TaskOptions{})}
		},
		"large input": func(string) record.Submit {
			return record.Submit{Body: make([]byte, 2000), Options: handler(record.TaskOptions{})}
		},
		"timer": func(name string) record.Submit {
			return record.Submit{Delay: record.Second, Options: handler(record.TaskOptions{Unique: &record.UniqueKey{Key: name, While: record.WhileQueued}})}
		},
		"key": func(name string) record.Submit { return record.Submit{Options: handler(record.TaskOptions{Key: name})} },
		"dependency": func(string) record.Submit {
			return record.Submit{Options: handler(record.TaskOptions{Timing: record.Timing{After: []string{"first"}, AfterWhen: record.AllSucceeded}})}
		},
		"message": func(name string) record.Submit { return record.Submit{Namespace: name} },
		"namespace": func(name string) record.Submit {
			return record.Submit{Kind: record.Patch, Namespace: name, Body: value.Encode()}
		},
		"outage": func(string) record.Submit { return record.Submit{Retries: 20, Options: handler(record.TaskOptions{})} },
	}
	for shape, submission := range shapes {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		s.Step(&record.Submit{ID: "first", Kind: record.Run})
		for i := range count {
			c := submission(fmt.Sprintf("order-%012d", i))
			c.ID, c.Kind = fmt.Sprintf("%026d", i), max(c.Kind, record.Run)
			if r := s.Step(&c); r.Code != record.OK {
				t.Fatalf("%s: %s", shape, r.Detail)
			}
			s.Effects()
		}
		if shape == "outage" {
			failEach(s, 3)
		}
		compareWithHeap(t, shape, s, count)
	}
	compareWithHeap(t, "withheld", bufferedSuperstep(t, count), count)
}

// compareWithHeap checks the memory budget of a state with count objects. The caller must not use
// the state afterwards.
func compareWithHeap(t *testing.T, shape string, s *State, count int) {
	s.Settle()
	records, counted := s.rec, int(s.memoryUsed())
	with := liveHeap()
	runtime.KeepAlive(s)
	needed := with - liveHeap()
	runtime.KeepAlive(records)
	t.Logf("%-12s counts %4d bytes, and needs %4d", shape, counted/count, needed/count)
	if counted < needed || counted > 2*needed {
		t.Errorf("%s: the account has %d bytes for each, and the heap %d", shape, counted/count, needed/count)
	}
}

// bufferedSuperstep returns a state whose loop buffers count messages, each on a route of its own.
func bufferedSuperstep(t *testing.T, count int) *State {
	s := newSceneOfLevel(t, record.NewestLevel)
	senders := []string{"a", "b", "c", "d", "e"}
	s.do(&record.OpenStep{ID: "l", Group: append(senders, "slow"), Rounds: 1, Task: &record.Submit{Kind: record.Run}})
	var receivers []string
	for i := range count / len(senders) {
		receivers = append(receivers, fmt.Sprint("part", i))
	}
	for _, name := range senders {
		s.wait(1)
		s.do(s.logReport(s.state.Head(name).ID, receivers...))
		s.state.Effects()
	}
	return s.state
}

// failEach lets each task of the handler fail several times, with long errors.
func failEach(s *State, times int) {
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: []string{"handler:shop.mail"}})
	outcome := make([]byte, 300)
	for range times {
		s.Advance(s.Clock + 3600*record.Second)
		for len(s.Assigned("w")) > 0 {
			c := success(s.Assigned("w")[0], 0)
			c.Status, c.Cause, c.Outcome = record.Failure, strings.Repeat("503 ", 100), outcome
			s.Step(c)
			s.Effects()
		}
	}
}

// TestFinishedTasksAreFreed checks that no list of the state keeps a finished task, whose outcome
// is part of a log entry.
func TestFinishedTasksAreFreed(t *testing.T) {
	for seed := range seeds.Range(4, 40) {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		g := newTraffic(seed, s)
		if seed%2 == 0 {
			g.share()
		}
		var finished []weak.Pointer[record.Task]
		for range 1500 {
			s.Advance(g.advance())
			s.Step(g.command())
			s.TakeLost()
			for _, e := range s.Effects() {
				if e.Kind == record.TaskEnded {
					finished = append(finished, weak.Make(e.Task))
				}
			}
		}
		s.Effects()
		s.Settle()
		runtime.GC()
		for _, p := range finished {
			if x := p.Value(); x != nil {
				t.Errorf("seed %d: the state keeps the finished task %s: %+v", seed, x.ID, x)
			}
		}
		runtime.KeepAlive(s)
	}
}

// work lets the worker make attempts until all tasks have ended. It returns the number of discarded
// reports.
func (f smallFarm) work(report func(*record.Task) *record.Complete) (discarded int) {
	f.t.Helper()
	const week = 7 * 24 * 3600 * record.Second
	for f.state.tasks.Len() > 0 {
		if f.state.Clock > week {
			f.t.Fatalf("%d tasks are left after a week, and the account has %d of %d bytes", f.state.tasks.Len(), f.state.Memory().Used, f.state.Memory().Max)
		}
		if len(f.state.Assigned("w")) == 0 {
			f.state.Advance(f.state.NextDeadline())
			continue
		}
		x := f.state.Assigned("w")[0]
		c := report(x)
		f.must(c)
		f.state.Effects()
		if c.Status == record.Success && x.State == record.Queued {
			discarded++
		}
	}
	return discarded
}

// The errors of an outage lift a full memory budget above the reserve. They end with their tasks,
// so no success is discarded.
func TestBacklogFinishesAfterOutage(t *testing.T) {
	f := newSmallFarm(t, 100_000, 1)
	f.must(&record.Submit{ID: "shop", Kind: record.Run})
	timers := success(f.state.Assigned("w")[0], 10) // they fill the next stage
	for _, timer := range timers.Submits {
		timer.Delay = 3600 * record.Second
	}
	f.must(timers)
	for n := 0; !f.state.memoryIsFull(); n++ {
		f.must(&record.Submit{ID: fmt.Sprint("t", n), Kind: record.Run, Retries: 5, Options: &record.TaskOptions{Timing: record.Timing{Backoff: record.Second, BackoffMax: record.Second}}})
	}
	discarded := f.work(func(x *record.Task) *record.Complete {
		c := success(x, 0)
		switch {
		case x.Depth == 0 && x.Failures < 4:
			c.Status, c.Cause = record.Failure, strings.Repeat("503 ", 50)
		case x.Depth == 0:
			c = success(x, 2)
		}
		return c
	})
	if discarded > 0 {
		t.Errorf("%d successes were discarded", discarded)
	}
}

// The first stage of a pipeline uses up the reserve before the second one starts, whose tasks also
// need room.
func TestPipelineFinishesBeyondReserve(t *testing.T) {
	fanOut := []int{4, 2, 0}
	f := newSmallFarm(t, 100_000, 1)
	roots, _ := f.fill()
	f.work(func(x *record.Task) *record.Complete {
		c := success(x, fanOut[x.Depth])
		for _, child := range c.Submits {
			child.Delay = record.Second
		}
		return c
	})
	if want := uint64(roots * (1 + 4 + 8)); f.state.Counts().Succeeded != want {
		t.Errorf("%d tasks have succeeded, want %d", f.state.Counts().Succeeded, want)
	}
}

// An upgrade or a smaller node can put the limit below the backlog.
func TestBacklogFinishesAboveLowerLimit(t *testing.T) {
	f := newSmallFarm(t, 150_000, 1)
	f.fill()
	f.must(&record.SetMemory{Bytes: 100_000, Node: "n2"})
	f.state = mustLoad(f.state.settled())
	f.work(func(x *record.Task) *record.Complete { return success(x, 2*(1-int(x.Depth))) })
}

func TestRunawayRecursionStopsNearReserve(t *testing.T) {
	const limit = 1_000_000
	f := newSmallFarm(t, limit, 1)
	f.must(&record.Submit{ID: "root", Kind: record.Run})
	for n := 0; len(f.state.Assigned("w")) > 0; n++ {
		c := success(f.state.Assigned("w")[0], 3)
		for i, child := range c.Submits {
			child.ID = fmt.Sprint(n, ".", i)
		}
		f.must(c)
		if used := f.state.Memory().Used; used > limit*7/4 {
			t.Fatalf("the account has %d bytes after %d reports", used, n)
		}
	}
}

func TestTransactionKeepsItsOrderBeyondReserve(t *testing.T) {
	f := newSmallFarm(t, 100_000, 1)
	delta := record.Delta{Put: []record.Item{{Key: "x", Value: []byte("1")}}}
	f.must(&record.Submit{ID: "set", Kind: record.Patch, Namespace: "account", Body: delta.Encode()}, &record.Submit{ID: "filler", Kind: record.Run})
	filler := success(f.state.Assigned("w")[0], 170)
	for _, child := range filler.Submits {
		child.Delay = 3600 * record.Second
	}
	writes := &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "account", Written: true}}}}
	f.must(&record.Submit{ID: "first", Kind: record.Run, Options: writes}, &record.Submit{ID: "second", Kind: record.Run, Namespace: "account"}, filler)
	if !f.state.reserveIsUsed() {
		t.Fatalf("the account has only %d bytes", f.state.Memory().Used)
	}
	first := f.state.Task("first")
	c := success(first, 2)
	c.Access = &record.Access{}
	f.must(c)
	if first.State != record.Succeeded {
		t.Errorf("the transaction is %s, so the later cell overtakes it: %q", first.State, first.Causes)
	}
}

// Far beyond the limit, a transaction can neither commit nor wait without being overtaken.
func TestTransactionFailsAtTwiceTheLimit(t *testing.T) {
	f := newSmallFarm(t, 100_000, 1)
	writes := &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "account", Written: true}}}}
	f.must(&record.Submit{ID: "first", Kind: record.Run, Namespace: "own", Options: writes})
	f.fill()
	f.must(&record.SetMemory{Bytes: 40_000, Node: "n1"})
	c := success(f.state.Task("first"), 2)
	c.Access = &record.Access{}
	f.must(c)
	if code, detail := f.state.Task("first").Refusal(); code != record.Limit || !strings.Contains(detail, "no memory") {
		t.Errorf("the transaction has the causes %q, want a lack of memory", f.state.Task("first").Causes)
	}
}
