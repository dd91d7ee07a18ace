package attempts

import (
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// Each rule of workingcopy.go has a test here. The model in workingcopy_model_test.go checks only
// that no wrong state is committed, and a worker that loses each working copy would pass it.

// setTo returns the change of the variable a.
func setTo(value string) ItemDelta { return ItemDelta{Put: map[string][]byte{"v/a": []byte(value)}} }

// newWorkingCopy returns a test whose first task has changed the variable a from "committed" to
// "drafted".
func newWorkingCopy() *storeIntervalTest {
	s := newStoreIntervalTest(item("v/a", "committed"))
	s.run(setTo("drafted"))
	return s
}

// newKeptWorkingCopy returns a test whose first task has left its changes in the process "keeper".
func newKeptWorkingCopy() *storeIntervalTest {
	s := newStoreIntervalTest(item("v/a", "committed"))
	s.runKept("keeper")
	return s
}

// runKept lets a task succeed in a process that keeps its changes, and settles it.
func (s *storeIntervalTest) runKept(p Process) {
	a := s.start()
	r := successOf(a)
	r.Process, r.Kept = p, true
	s.Finish(a, r, time.Time{})
	s.settle(a, 2)
}

// reportStore assigns the store, which the tracker reports itself. The leader has not answered yet.
func (s *storeIntervalTest) reportStore() *Attempt {
	key := Key{s.assign(true), 1}
	s.Next()
	return s.attempts[key]
}

// assignOrdinary assigns the task "ordinary", which belongs to no store interval.
func (s *storeIntervalTest) assignOrdinary(epoch uint64, load *api.Load) {
	s.out.outbox = nil
	s.Handle(assign(&api.Assign{Task: "ordinary", Namespace: "n", Epoch: epoch, Load: load}), time.Time{})
}

// wantRun checks that an executor gets the next task, and the value and version on which it runs.
func (s *storeIntervalTest) wantRun(t *testing.T, value string, version uint64) *Attempt {
	t.Helper()
	a := s.Next()
	if a == nil {
		t.Fatalf("no task runs; the messages are %q, and the last report is %v", s.out.outbox, s.out.last)
	}
	if got := string(a.Namespace.Items["v/a"]); got != value || a.Namespace.Version != version {
		t.Fatalf("%s runs on %q at version %d, want %q at version %d", a.Task, got, a.Namespace.Version, value, version)
	}
	return a
}

// wantLoss checks that no code runs for the next task, and that its report is a loss.
func (s *storeIntervalTest) wantLoss(t *testing.T, cause string) {
	t.Helper()
	if a := s.Next(); a != nil {
		t.Fatalf("an executor gets %s", a.Task)
	}
	if c := s.out.last; c.Ending != api.Ending_DRAFT_LOST || !strings.Contains(c.Cause, cause) {
		t.Fatalf("the report is %v, want a loss because %q", c, cause)
	}
}

// wantReturn checks that the task "ordinary" goes back, and that the leader must send all items
// again.
func (s *storeIntervalTest) wantReturn(t *testing.T) {
	t.Helper()
	if a := s.Next(); a != nil {
		t.Fatalf("%s runs on %q", a.Task, a.Namespace.Items["v/a"])
	}
	s.out.expect(t, "return ordinary.1", "forgot n")
}

func TestNoCodeRunsIfTheCountsDiffer(t *testing.T) {
	for counted, cause := range map[uint64]string{
		0: "has run 2 tasks since the last store, and the farm has counted 0",
		1: "has run 2 tasks since the last store, and the farm has counted 1",
		3: "has run 2 tasks since the last store, and the farm has counted 3",
	} {
		s := newWorkingCopy()
		s.run(setTo("drafted twice"))
		s.tasks = counted
		s.assign(false)
		s.wantLoss(t, cause)
	}
}

func TestNoCodeRunsWithoutTheWorkingCopy(t *testing.T) {
	s := newStoreIntervalTest(item("v/a", "committed"))
	s.tasks = 1
	s.assign(false)
	s.wantLoss(t, "lacks the rounds")
}

func TestNoTaskContinuesAStoredWorkingCopy(t *testing.T) {
	s := newWorkingCopy()
	s.settle(s.reportStore(), 3)
	s.assign(false)
	s.wantLoss(t, "since the last store")
}

func TestTaskThatDoesNotSucceedSpoilsTheWorkingCopy(t *testing.T) {
	for name, spoil := range map[string]func(*Report){
		"a failure": func(r *Report) { r.Ending = api.Ending_PERMANENT },
		"a removal": func(r *Report) { r.Removes = true },
	} {
		t.Run(name, func(t *testing.T) {
			s := newWorkingCopy()
			a := s.start()
			r := successOf(a)
			spoil(&r)
			s.Finish(a, r, time.Time{})
			if c := s.out.last; c.Stretch != 7 || c.Draft != 1 {
				t.Errorf("the report does not name its draft: %v", c)
			}
			a.Namespace.loseWorkingCopy("a later cause")
			s.assign(false)
			s.void(a) // the next task has waited for the answer to a removal
			s.wantLoss(t, "has not succeeded")
		})
	}
}

// A new leader voids a report that its predecessor has accepted, and sends the committed items
// again.
func TestWorkingCopySurvivesANewLeader(t *testing.T) {
	s := newWorkingCopy()
	a := s.start()
	s.succeed(a, setTo("drafted twice"))
	s.void(a)
	if a.Namespace.inUse() {
		t.Error("the namespace still waits for the answer, so it could never leave the memory")
	}
	s.load = &api.Load{Version: 1, Items: []*api.Item{item("v/a", "committed")}}
	s.assign(false)
	s.wantRun(t, "drafted twice", 1)
}

func TestVoidedReportHoldsBackNoLaterOne(t *testing.T) {
	s := newWorkingCopy()
	first := s.start()
	r := successOf(first)
	r.Chunks = []chunk.Chunk{{Bytes: []byte("of a large result")}}
	s.Finish(first, r, time.Time{})
	second := s.start()
	s.succeed(second, ItemDelta{})
	if s.out.last.Task != "t0" {
		t.Fatalf("the report of %s does not wait for the upload", s.out.last.Task)
	}
	s.void(first)
	if s.out.last.Task != second.Task {
		t.Errorf("the last report is %v", s.out.last)
	}
}

// The store interval has begun on a change that the leader then refuses.
func TestWorkingCopyIsLostWithAnUndoneTaskBeforeIt(t *testing.T) {
	s := newStoreIntervalTest()
	s.assignOrdinary(1, &api.Load{Version: 1})
	ordinary := s.Next()
	s.Start(ordinary, noExecution{}, time.Time{})
	s.succeed(ordinary, setTo("refused"))
	s.run(ItemDelta{Put: map[string][]byte{"v/b": []byte("copy of refused")}})
	s.void(ordinary)
	s.assign(false)
	s.wantLoss(t, "undone a task before the stretch")
}

func TestNextStoreIntervalCanBeginBeforeTheAnswerToAStore(t *testing.T) {
	s := newWorkingCopy()
	s.reportStore()
	s.Handle(assign(&api.Assign{Task: "next", Namespace: "n", Epoch: 1, Step: &api.StepPlace{Stretch: 8}}), time.Time{})
	s.wantRun(t, "drafted", 2)
}

func TestTaskAfterAStoreContinuesItsVersion(t *testing.T) {
	for name, isAnswered := range map[string]bool{"after the answer": true, "before the answer": false} {
		t.Run(name, func(t *testing.T) {
			s := newWorkingCopy()
			store := s.reportStore()
			if isAnswered {
				s.settle(store, 3)
			}
			s.assignOrdinary(1, nil)
			s.wantRun(t, "drafted", 2)
		})
	}
}

func TestStoreWithoutChangesMakesNoVersion(t *testing.T) {
	s := newStoreIntervalTest(item("v/a", "committed"))
	s.run(ItemDelta{})
	s.settle(s.reportStore(), 2)
	s.assignOrdinary(1, nil)
	s.wantRun(t, "committed", 1)
}

// The leader has accepted this store, but has dropped it because another member has failed.
// Version 2 now stands for other content.
func TestDroppedStoreIsNoBaseForAnotherEpoch(t *testing.T) {
	s := newWorkingCopy()
	s.settle(s.reportStore(), 3)
	s.assignOrdinary(2, &api.Load{Since: 2, Version: 3, Items: []*api.Item{item("v/b", "other")}})
	s.wantReturn(t)
}

func TestNewEpochStartsFromTheCommittedItems(t *testing.T) {
	s := newWorkingCopy()
	s.run(setTo("of a size")) // as long as "committed"
	bytes := s.MemoryBytes
	s.assign(false) // it still waits when the store interval is dropped
	s.assignOrdinary(2, &api.Load{Version: 1, Items: []*api.Item{item("v/a", "committed")}})
	s.wantRun(t, "committed", 1)
	if s.Len() != 1 || s.MemoryBytes != bytes {
		t.Errorf("the worker has %d attempts and %d bytes, want 1 and %d", s.Len(), s.MemoryBytes, bytes)
	}
}

func TestOrdinaryTaskNeverRunsOnAnOpenWorkingCopy(t *testing.T) {
	t.Run("the namespace is idle", func(t *testing.T) {
		s := newWorkingCopy()
		s.assignOrdinary(1, nil)
		s.wantReturn(t)
	})
	t.Run("a task of the stretch runs", func(t *testing.T) {
		s := newWorkingCopy()
		a := s.start()
		s.assignOrdinary(1, nil)
		s.succeed(a, setTo("drafted twice"))
		s.wantReturn(t)
	})
}

func TestTaskRunsOnlyInTheStatefulProcess(t *testing.T) {
	s := newKeptWorkingCopy()
	s.runKept("keeper")
	if c := s.out.last; c.Ending != api.Ending_SUCCESS || c.Draft != 1 {
		t.Fatalf("in the keeper, the report is %v", c)
	}
	a, isReleased := s.start(), false
	if !a.MayKeep() {
		t.Error("the keeper must encode its changes")
	}
	r := successOf(a)
	r.Process, r.Release = "another process", func() { isReleased = true }
	s.Finish(a, r, time.Time{})
	s.wantLoss(t, "has not run in the process")
	if !isReleased {
		t.Error("the files of the replaced report stay")
	}
}

func TestStatefulProcessEncodesItsChangesForTheStore(t *testing.T) {
	s := newKeptWorkingCopy()
	s.assign(true)
	a := s.wantRun(t, "committed", 1)
	if !a.Stores() || a.StatefulProcess() != "keeper" || a.MayKeep() {
		t.Fatalf("the attempt is %+v", a)
	}
	s.Start(a, noExecution{}, time.Time{})
	s.Encoded(a, "keeper", setTo("kept"), time.Time{})
	s.Next()
	if c := s.out.last; c.Task != a.Task || len(c.Put) != 1 || string(c.Put[0].Value) != "kept" {
		t.Errorf("the last report is %v", c)
	}
}

func TestNoProcessKeepsChangesAfterAnEarlyEncoding(t *testing.T) {
	s := newKeptWorkingCopy()
	s.Encoded(s.start(), "keeper", setTo("kept"), time.Time{})
	if a := s.wantRun(t, "kept", 1); a.StatefulProcess() != nil || a.MayKeep() {
		t.Errorf("the attempt has the keeper %v, and may keep changes: %t", a.StatefulProcess(), a.MayKeep())
	}
}

func TestChangesOfAnotherProcessDoNotEnterTheWorkingCopy(t *testing.T) {
	s := newKeptWorkingCopy()
	s.Encoded(s.start(), "another process", setTo("foreign"), time.Time{})
	if a := s.wantRun(t, "committed", 1); a.StatefulProcess() != "keeper" {
		t.Errorf("the attempt has the keeper %v", a.StatefulProcess())
	}
}

func TestAttemptThatIsStoppedDuringAnEncodingGoesBack(t *testing.T) {
	s := newKeptWorkingCopy()
	a := s.start()
	s.stop(a)
	s.out.outbox = nil
	s.Encoded(a, "keeper", setTo("kept"), time.Time{})
	s.out.expect(t, "return t1.1")
}

// An executor ends the processes that keep no working copy.
func TestStatefulProcessIsNeededOnlyWhileItsWorkingCopyIsOpen(t *testing.T) {
	s := newKeptWorkingCopy()
	ns := s.namespaces["n"]
	if !ns.IsKeptBy("keeper") || ns.IsKeptBy("another process") {
		t.Errorf("the draft is %+v", ns.workingCopy)
	}
	ns.loseWorkingCopy("killed")
	if ns.IsKeptBy("keeper") {
		t.Error("a lost draft needs its keeper")
	}
}

func TestEndedWorkingCopyIsEvictedLikeAnyNamespace(t *testing.T) {
	for name, end := range map[string]func(*storeIntervalTest){
		"stored": func(s *storeIntervalTest) { s.settle(s.reportStore(), 3) },
		"lost":   func(s *storeIntervalTest) { s.loseStoreInterval(7, "too large") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newWorkingCopy()
			end(s)
			s.Handle(assign(&api.Assign{Task: "x", Namespace: "other", Load: &api.Load{Version: 1}}), time.Time{})
			s.ReturnWaiting(time.Time{})
			s.out.outbox = nil
			s.Evict(s.MemoryBytes - 1)
			s.out.expect(t, "forgot n")
		})
	}
}

func TestWorkingCopyCountsAsMemory(t *testing.T) {
	s := newWorkingCopy()
	before := s.MemoryBytes
	s.run(setTo("drafted" + strings.Repeat("x", 1000)))
	if got := s.MemoryBytes - before; got != 1000 {
		t.Errorf("1000 further bytes count as %d", got)
	}
}

func TestStoreWithoutChunksHasWholeValues(t *testing.T) {
	value := strings.Repeat("x", 1<<20)
	s := newWorkingCopy()
	s.NoChunks = true
	a := s.start()
	r := successOf(a)
	r.Changes = setTo(value)
	s.Finish(a, r, time.Time{})
	s.reportStore()
	if put := s.out.last.Put; len(put) != 1 || string(put[0].Value) != value {
		t.Errorf("the store has %d items, or not the whole value", len(put))
	}
}

func TestReadBorrowsNoFieldsOfAWorkingCopy(t *testing.T) {
	load := firstVersion(kinds.TinyObjectBytes)
	s := newStoreIntervalTest(load.Items...)
	s.run(ItemDelta{Put: map[string][]byte{"v/n": []byte("2")}})
	r := &reader{Tracker: s.Tracker, t: t, clock: time.Now()}
	r.read("n", load)
	if a := r.expectReads("n1")[0]; a.Lender != nil {
		t.Error("the read uses the fields of the calls")
	}
}
