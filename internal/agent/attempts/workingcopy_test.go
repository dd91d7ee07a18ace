package attempts

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/base/wire/changes"
	"farm/internal/chunk"
)

// reportBox is an outbox that also keeps the last report.
type reportBox struct {
	outbox
	last *api.Complete
}

func (o *reportBox) ReportSoon(c *api.Complete) { o.Report(c) }
func (o *reportBox) Report(c *api.Complete)     { o.last = c }

// storeIntervalTest runs the tasks of one store interval in the namespace n, which begins at
// version 1.
type storeIntervalTest struct {
	*Tracker
	out   *reportBox
	tasks uint64
	load  *api.Load // for the next assignment
}

func newStoreIntervalTest(items ...*api.Item) *storeIntervalTest {
	out := &reportBox{}
	return &storeIntervalTest{Tracker: New(out, 1), out: out, load: &api.Load{Version: 1, Items: items}}
}

// assign assigns the next task of the store interval, and returns its ID.
func (s *storeIntervalTest) assign(stores bool) string {
	id, place := fmt.Sprint("t", s.tasks), &api.StepPlace{Stretch: 7, Draft: s.tasks, Stores: stores}
	s.Handle(assign(&api.Assign{Task: id, Namespace: "n", Epoch: 1, Load: s.load, Step: place}), time.Time{})
	s.tasks++
	s.load = nil
	return id
}

// start assigns and starts the next task of the store interval.
func (s *storeIntervalTest) start() *Attempt {
	s.assign(false)
	a := s.Next()
	s.Start(a, noExecution{}, time.Time{})
	return a
}

func successOf(a *Attempt) Report {
	return Report{Complete: &api.Complete{Task: a.Task, Attempt: 1, Ending: api.Ending_SUCCESS}}
}

// succeed ends a running task with the given changes.
func (s *storeIntervalTest) succeed(a *Attempt, d ItemDelta) {
	r := successOf(a)
	r.SetChanges(d, 0)
	s.Finish(a, r, time.Time{})
}

// run lets a task succeed with the given changes, and settles it.
func (s *storeIntervalTest) run(d ItemDelta) {
	a := s.start()
	s.succeed(a, d)
	s.settle(a, 2)
}

func TestStoreHasAllChangesOfTheWorkingCopy(t *testing.T) {
	s := newStoreIntervalTest(&api.Item{Key: "v/same", Value: []byte("0")}, &api.Item{Key: "v/old", Value: []byte("0")})
	s.run(ItemDelta{Put: map[string][]byte{"v/a": []byte("1"), "v/brief": []byte("1")}, Delete: []string{"v/old"}})
	s.run(ItemDelta{Put: map[string][]byte{"v/a": []byte("2")}, Delete: []string{"v/brief"}})
	if c := s.out.last; len(c.Put)+len(c.Delete) > 0 || c.Stretch != 7 || c.Draft != 1 {
		t.Errorf("the second report is %v", c)
	}
	s.assign(true)
	if a := s.Next(); a != nil {
		t.Fatal("an executor gets the store of a draft without a keeper")
	}
	c := s.out.last
	hasChanges := len(c.Put) == 1 && string(c.Put[0].Value) == "2" && slices.Equal(c.Delete, []string{"v/old"})
	if !hasChanges || c.Base != 1 || c.Draft != 2 {
		t.Errorf("the store is %v", c)
	}
}

// The farm has never seen the base of the patch.
func TestOnlyTheStoreUploadsChunks(t *testing.T) {
	var value []byte
	for i := range 1 << 18 {
		value = fmt.Append(value, i*i)
	}
	s := newStoreIntervalTest()
	s.run(ItemDelta{Put: map[string][]byte{"v/a": value}})
	var d ItemDelta
	patch := changes.Patch{{From: 9, To: 10, Bytes: []byte("x")}}
	d.PutLarge("v/a", s.namespaces["n"].Large["v/a"].Patch(patch, chunk.Short))
	s.run(d)
	if s.HasUploads(Small) {
		t.Fatal("a task in a stretch uploads its variables")
	}
	s.assign(true)
	s.Next()
	var uploaded []byte
	chunks := map[chunk.Hash][]byte{}
	for _, c := range s.TakeUploads(Small)[0].Upload().Chunks {
		chunks[c.Hash] = c.Bytes
	}
	for _, h := range d.Large["v/a"].manifest.Chunks {
		uploaded = append(uploaded, chunks[h]...)
	}
	if !bytes.Equal(uploaded, patch.Apply(value)) {
		t.Errorf("the upload has %d of %d bytes", len(uploaded), len(value))
	}
}

func TestWorkingCopyWaitsForItsSlot(t *testing.T) {
	s := newStoreIntervalTest()
	s.run(ItemDelta{})
	s.assign(false)
	s.out.outbox = nil
	s.ReturnWaiting(time.Time{}.Add(time.Hour))
	s.out.expect(t)
	s.Draining = true
	s.ReturnWaiting(time.Time{})
	s.out.expect(t)
	s.DropsWorkingCopies = true
	s.ReturnWaiting(time.Time{}.Add(time.Hour))
	s.out.expect(t, "return t1.1")
}

func TestWorkerAsksAboutIdleWorkingCopies(t *testing.T) {
	s, now := newKeptWorkingCopy(), time.Time{}
	ns := s.namespaces["n"]
	var asked []*api.DraftName
	for _, wait := range []time.Duration{idleWorkingCopyTime, 1000 * time.Hour} {
		now = now.Add(wait)
		asked = s.TakeIdleWorkingCopies(now)
		if len(asked) != 1 || asked[0].Namespace != "n" || asked[0].Stretch != 7 || !ns.IsKeptBy("keeper") {
			t.Fatalf("after %v, the worker asks about %v, and has the draft %+v", wait, asked, ns.workingCopy)
		}
		if again := s.TakeIdleWorkingCopies(now.Add(time.Second)); again != nil {
			t.Errorf("a second later, the worker asks about %v", again)
		}
	}
	s.out.outbox = nil
	s.Handle(droppedWorkingCopy(6), now)
	s.out.expect(t)
	s.Handle(droppedWorkingCopy(7), now)
	s.out.expect(t, "forgot n")
}

func TestDrainingWorkerAsksSoonAboutIdleWorkingCopies(t *testing.T) {
	s, now := newKeptWorkingCopy(), time.Time{}.Add(time.Second)
	s.Draining = true
	if asked := s.TakeIdleWorkingCopies(now); len(asked) != 1 || !s.HasWorkingCopies() {
		t.Fatalf("after a second, the worker asks about %v, and waits: %t", asked, s.HasWorkingCopies())
	}
	s.Handle(droppedWorkingCopy(7), now)
	if s.HasWorkingCopies() {
		t.Error("the drain waits for a dropped draft")
	}
}

func droppedWorkingCopy(interval uint64) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_DroppedDraft{DroppedDraft: &api.DraftName{Namespace: "n", Stretch: interval}}}
}

func TestLateAnswerLeavesAStoredWorkingCopy(t *testing.T) {
	s := newWorkingCopy()
	s.settle(s.reportStore(), 3)
	s.Handle(droppedWorkingCopy(7), time.Time{})
	s.assignOrdinary(1, nil)
	s.wantRun(t, "drafted", 2)
}

func TestReadsDoNotFollowAStore(t *testing.T) {
	committed := &api.Item{Key: "v/a", Value: []byte("committed")}
	s := newStoreIntervalTest(committed)
	s.run(ItemDelta{Put: map[string][]byte{"v/a": []byte("drafted")}})
	s.assign(true)
	s.Next()
	s.Handle(assign(&api.Assign{Read: 1, Namespace: "n", Load: &api.Load{Version: 1, Items: []*api.Item{committed}}}), time.Time{})
	s.settle(s.attempts[Key{"t1", 1}], 3)
	if c := s.reads.copies["n"]; string(c.Items["v/a"]) != "committed" || c.Version != 1 {
		t.Errorf("a read sees %q at version %d", c.Items["v/a"], c.Version)
	}
}

func TestCheckpointBelongsToItsWorkingCopy(t *testing.T) {
	bases := map[string]bool{}
	for _, place := range []*api.StepPlace{nil, {Stretch: 1}, {Stretch: 1, Draft: 1}, {Stretch: 2}} {
		bases[string(checkpointBasis(&api.Assign{Step: place}))] = true
	}
	if len(bases) != 4 {
		t.Errorf("four states have %d bases", len(bases))
	}
}
