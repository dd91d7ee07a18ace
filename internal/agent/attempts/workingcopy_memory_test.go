package attempts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
)

const mib = 1 << 20

// memoryTest runs the tasks of loops in many namespaces, on a worker that offers 100 MiB. The first
// direct message of a namespace names its loop, and is the number of its store interval.
type memoryTest struct {
	*Tracker
	t     *testing.T
	out   *reportBox
	tasks map[string]uint64 // in the store interval, by namespace
	round uint64
}

func newMemoryTest(t *testing.T) *memoryTest {
	out := &reportBox{}
	m := &memoryTest{Tracker: New(out, 4), t: t, out: out, tasks: map[string]uint64{}, round: 1}
	m.Limits = WorkingCopyLimits{Offered: 100 * mib, Own: 30 * mib, OwnSetting: "its --own-memory"}
	return m
}

func variableOf(bytes int) ItemDelta {
	return ItemDelta{Put: map[string][]byte{"v/a": make([]byte, bytes)}}
}

// send assigns a task. A namespace that the worker lacks is empty.
func (m *memoryTest) send(name string, place *api.StepPlace) {
	place.Round, place.Group, place.MayRepeat = m.round, []string{name[:1]}, true
	in := &api.Assign{Task: fmt.Sprint(name, "-", m.nextSequence()), Namespace: name, Epoch: 1, Step: place}
	if m.namespaces[name] == nil {
		in.Load = &api.Load{Version: 1}
	}
	m.Handle(assign(in), time.Time{})
}

// next assigns the next task of a store interval, and starts it. It returns nil if no executor gets
// a task.
func (m *memoryTest) next(name string, stores bool) *Attempt {
	m.send(name, &api.StepPlace{Stretch: uint64(name[0]), Draft: m.tasks[name], Stores: stores})
	m.tasks[name]++
	return m.startNext()
}

func (m *memoryTest) startNext() *Attempt {
	a := m.Next()
	if a != nil {
		m.Start(a, noExecution{}, time.Time{})
	}
	return a
}

// end lets a task succeed with the given changes, and returns its report.
func (m *memoryTest) end(a *Attempt, r Report, changes ItemDelta) *api.Complete {
	m.t.Helper()
	if a == nil {
		m.t.Fatalf("no task runs, and the last report is %v", m.out.last)
	}
	r.Complete = successOf(a).Complete
	r.SetChanges(changes, 0)
	m.Finish(a, r, time.Time{})
	m.settle(a, 0)
	return r.Complete
}

func (m *memoryTest) runOrdinary(name string, changes ItemDelta) *api.Complete {
	m.send(name, &api.StepPlace{})
	return m.end(m.startNext(), Report{}, changes)
}

// keep runs a task whose process keeps variables of this size.
func (m *memoryTest) keep(name string, bytes int64) *api.Complete {
	m.t.Helper()
	return m.end(m.next(name, false), Report{Process: name, Kept: true, Held: 2*bytes + runtimeBytes}, ItemDelta{})
}

// pin runs a task that encodes a new variable of this size.
func (m *memoryTest) pin(name string, bytes int) *api.Complete {
	m.t.Helper()
	return m.end(m.next(name, false), Report{}, variableOf(bytes))
}

// encode lets the process of a store encode a variable, and returns the store, which awaits its
// answer.
func (m *memoryTest) encode(a *Attempt, bytes int) *Attempt {
	changes := variableOf(bytes)
	changes.SplitLarge()
	m.Encoded(a, a.Namespace.Name, changes, time.Time{})
	m.Evict(m.workingCopies.cacheBytes)
	if !a.Namespace.AwaitsWorkingCopy() {
		m.t.Error("the executor may end the process that has just encoded")
	}
	if other := m.Next(); other != nil || a.State != Reported || a.report.Ending != api.Ending_SUCCESS {
		m.t.Fatalf("the store is %+v, and the next task %+v", a, other)
	}
	return a
}

func (m *memoryTest) wantLoss(name, cause string) {
	m.t.Helper()
	if a := m.next(name, false); a != nil {
		m.t.Fatalf("an executor gets %s", a.Task)
	}
	if c := m.out.last; c.Ending != api.Ending_DRAFT_LOST || !strings.Contains(c.Cause, cause) || c.Shortage != c.Cause {
		m.t.Fatalf("the report is %v, want a loss because %q", c, cause)
	}
}

func (m *memoryTest) hasChunks(name string) bool {
	return m.namespaces[name].Large["v/a"].Chunks() != nil
}

func TestFullCacheShedsChunksAndKeepsWorkingCopies(t *testing.T) {
	m := newMemoryTest(t)
	m.runOrdinary("a1", variableOf(5*mib))
	m.runOrdinary("a2", variableOf(5*mib))
	m.runOrdinary("cached", variableOf(5*mib))
	m.keep("a1", 5*mib)
	m.pin("a2", 6*mib)
	m.Evict(12 * mib)
	if !m.hasChunks("a1") || m.namespaces["cached"] == nil {
		t.Error("a draft takes its memory from the cache")
	}
	m.Evict(0)
	if m.hasChunks("a1") || !m.hasChunks("a2") || m.namespaces["cached"] != nil || m.MemoryBytes > 7*mib {
		t.Errorf("the worker has %d bytes, and not exactly the chunks that the farm lacks", m.MemoryBytes)
	}
	m.keep("a1", 5*mib)
	m.pin("a2", 6*mib)
}

func TestFullCacheVisitsOnlyWhatItEvicts(t *testing.T) {
	m := newMemoryTest(t)
	m.runOrdinary("cached", variableOf(mib))
	m.recent.PushFront("a visit to this entry panics")
	m.keep("a1", mib)
	m.Evict(mib)
	if m.namespaces["cached"] != nil {
		t.Error("the cache stays too full")
	}
}

func TestRunningTaskKeepsItsChunks(t *testing.T) {
	m := newMemoryTest(t)
	m.runOrdinary("a1", variableOf(mib))
	m.next("a1", false)
	m.Evict(0)
	if !m.hasChunks("a1") {
		t.Error("the process cannot load the variable")
	}
}

func TestStoresPassThroughTheCacheInPortions(t *testing.T) {
	m := newMemoryTest(t)
	m.Limits.Own = mib // a store is no reason for a loss
	m.Evict(7 * mib)
	m.keep("a1", 5*mib)
	m.keep("a2", 5*mib)
	first := m.next("a1", true)
	if m.next("a2", true) != nil {
		t.Fatal("both stores run")
	}
	m.encode(first, 5*mib)
	m.MakeRoom(0)
	if !m.hasChunks("a1") {
		t.Error("the worker has shed a variable before the farm has accepted it")
	}
	m.settle(first, 0)
	second := m.startNext()
	if second == nil || m.hasChunks("a1") {
		t.Fatalf("after the first store, the second is %+v, or the first keeps its chunks", second)
	}
	m.encode(second, 5*mib)
	if !m.namespaces["a1"].AwaitsWorkingCopy() {
		t.Error("the first namespace has lost its process")
	}
}

func TestDrainKeepsAStoreThatWaitsForAnother(t *testing.T) {
	m := newMemoryTest(t)
	m.Evict(7 * mib)
	m.keep("a1", 5*mib)
	m.keep("a2", 5*mib)
	first := m.next("a1", true)
	if m.next("a2", true) != nil {
		t.Fatal("both stores run")
	}
	m.Draining = true
	m.ReturnWaiting(time.Time{})
	m.encode(first, 5*mib)
	m.settle(first, 0)
	m.ReturnWaiting(time.Time{})
	if m.Returned > 0 || !m.HasWorkingCopies() || m.startNext() == nil {
		t.Errorf("the drain has returned %d attempts, or the second store does not follow", m.Returned)
	}
}

func TestStoredNamespacesMakeRoomForWorkingCopies(t *testing.T) {
	m := newMemoryTest(t)
	m.keep("a1", 30*mib)
	m.settle(m.encode(m.next("a1", true), 5*mib), 0)
	m.keep("b1", 10*mib)
	m.Evict(100 * mib)
	if m.namespaces["a1"] == nil {
		t.Fatal("a namespace that fits has left")
	}
	m.keep("b1", 20*mib)
	m.Evict(100 * mib)
	if m.namespaces["a1"] != nil {
		t.Error("the processes of both loops stay")
	}
}

func TestEndedLoopLeavesOrdinaryNamespaces(t *testing.T) {
	m := newMemoryTest(t)
	m.Evict(7 * mib)
	m.keep("a1", 5*mib)
	m.keep("a2", 5*mib)
	m.keep("b1", mib)
	m.settle(m.encode(m.next("a1", true), 5*mib), 0)
	first, now := m.namespaces["a1"], time.Time{}.Add(idleWorkingCopyTime)
	m.TakeIdleWorkingCopies(now)
	if !first.AwaitsWorkingCopy() {
		t.Error("the first member loses its process while the store goes on")
	}
	m.settle(m.encode(m.next("a2", true), 5*mib), 0)
	last := m.namespaces["a2"]
	now = now.Add(idleWorkingCopyTime)
	last.workingCopy.lastUsed = now
	m.TakeIdleWorkingCopies(now)
	if first.AwaitsWorkingCopy() || !last.AwaitsWorkingCopy() {
		t.Errorf("the idle member awaits a draft: %v; the one that has just stored: %v", first.AwaitsWorkingCopy(), last.AwaitsWorkingCopy())
	}
	m.TakeIdleWorkingCopies(now.Add(idleWorkingCopyTime))
	m.Evict(mib)
	if len(m.namespaces) != 1 || m.workingCopies.all != mib {
		t.Errorf("the worker keeps %d namespaces, and counts %+v", len(m.namespaces), m.workingCopies.workingCopyBytes)
	}
	m.keep("b1", mib)
}

func TestYoungStoreIntervalGivesWay(t *testing.T) {
	m := newMemoryTest(t)
	m.runOrdinary("b1", variableOf(6*mib))
	m.keep("a1", 45*mib)
	m.wantLoss("b1", "its loops have 51 MiB of variables, but its --memory of 100 MiB permits stretches up to 45 MiB")
	m.keep("a1", 60*mib)
	m.Evict(0)
	m.keep("a1", 60*mib)
}

func TestWorkingCopyGivesWayOnlyToMemoryInUse(t *testing.T) {
	m := newMemoryTest(t)
	m.keep("a1", 30*mib)
	m.keep("b1", 10*mib)
	m.Booked.Add(&Attempt{}, 100*mib, 20*mib)
	m.Evict(0)
	m.keep("a1", 30*mib)
	m.Booked.Add(&Attempt{}, 10*mib, 50*mib)
	m.Evict(0)
	m.Evict(0)
	m.keep("b1", 10*mib)
	m.wantLoss("a1", "while tasks use 30 MiB")
}

func TestOwnProcessHasItsLimit(t *testing.T) {
	m := newMemoryTest(t)
	m.keep("b1", mib)
	m.pin("a1", 39*mib)
	m.Evict(0)
	m.pin("a2", 2*mib)
	m.Evict(0)
	m.keep("b1", mib)
	m.wantLoss("a1", "its own process has 41 MiB of unstored variables, but its --own-memory permits 30 MiB")
	if m.workingCopies.pinned > mib || m.MemoryBytes > mib {
		t.Errorf("the worker keeps %d bytes, and counts %+v", m.MemoryBytes, m.workingCopies.workingCopyBytes)
	}
}

func (m *memoryTest) wantShortage(c *api.Complete, want string) {
	m.t.Helper()
	if !strings.Contains(c.Shortage, want) || (want == "") != (c.Shortage == "") {
		m.t.Errorf("%s has the shortage %q, want %q", c.Task, c.Shortage, want)
	}
}

func TestReportNamesTheLimitThatWorkingCopiesExceed(t *testing.T) {
	m := newMemoryTest(t)
	m.wantShortage(m.keep("a1", 20*mib), "")
	m.wantShortage(m.keep("b1", 25*mib), "")
	m.wantShortage(m.keep("b1", 26*mib), "its loops have 47 MiB of variables, but its --memory of 100 MiB permits stretches up to 45 MiB")
	m.wantShortage(m.keep("b1", mib), "")
	m.Booked.Rounds = 60 * mib
	m.wantShortage(m.keep("b1", mib), "up to 20 MiB while tasks use 60 MiB")
	m.Booked.Rounds, m.Limits.Own = 0, 3*mib
	m.wantShortage(m.pin("c1", 2*mib), "")
	m.wantShortage(m.pin("c2", 2*mib), "its own process has 4 MiB of unstored variables, but its --own-memory permits 3 MiB")
}

func TestOrdinaryRoundShowsThatAStoreIntervalWouldNotFit(t *testing.T) {
	m := newMemoryTest(t)
	m.keep("b1", 40*mib)
	run := func(name, want string) {
		t.Helper()
		m.wantShortage(m.runOrdinary(name, variableOf(3*mib)), want)
		m.Evict(0)
	}
	run("a1", "")
	run("a1", "") // a message
	run("a2", "its loops have 46 MiB")
	m.round++
	run("a1", "its loops have 46 MiB")
	m.round++ // a2 has moved to another worker
	run("a1", "")
}
