package apiconv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/wire"
	"farm/internal/chunk/transfer"
	"farm/internal/testutil/seeds"
	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// jobWorld plays the client, the leader and the worker of job "j", whose inputs are 0 to inputs-1.
type jobWorld struct {
	*testing.T
	*scheduler.State
	rnd         *rand.Rand
	records     record.MapRecords
	inputs      uint64
	incarnation uint64 // of the worker
	sent        uint64
	ordered     bool
	bad         map[uint64]bool // inputs that return an error
	fatal       map[uint64]bool // inputs that end their process
	failed      map[uint64]bool // inputs that have failed at least once
	folded      []uint64
	pending     *Retry
	steps       []*record.Replace // next steps of pending

	unfoldable map[uint64]bool // results for which the fold fails
	slow       map[uint64]bool // inputs after which a batch yields
	runs       map[uint64]int  // how often each input has run
	started    []uint64        // inputs in the order of their runs
}

func newJobWorld(t *testing.T, seed uint64) *jobWorld {
	return newJobWorldAt(t, seed, record.NewestLevel)
}

// newJobWorldAt begins at any level, for tests of the records that an old release has written.
func newJobWorldAt(t *testing.T, seed, level uint64) *jobWorld {
	w := newWorldWithoutJob(t, seed, level)
	w.do(&record.OpenJob{ID: "j", Fold: "f", Ordered: w.ordered})
	return w
}

func newWorldWithoutJob(t *testing.T, seed, level uint64) *jobWorld {
	w := &jobWorld{T: t, incarnation: 1, rnd: rand.New(rand.NewPCG(seed, 0)), records: record.MapRecords{}, bad: map[uint64]bool{}, fatal: map[uint64]bool{}, failed: map[uint64]bool{}}
	w.runs = map[uint64]int{}
	w.inputs, w.ordered = 1+w.rnd.Uint64N(40), w.rnd.IntN(3) > 0
	for range w.rnd.IntN(3) {
		w.bad[w.rnd.Uint64N(w.inputs)], w.fatal[w.rnd.Uint64N(w.inputs)] = true, true
	}
	w.load()
	w.do(&record.RaiseLevel{Level: level})
	w.do(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 3, Has: w.has()})
	return w
}

// isOld reports whether the world plays release 0.2, which neither counts the inputs of a job nor
// divides tasks.
func (w *jobWorld) isOld() bool { return w.Level < record.FloorLevel }

// has returns the capabilities of the worker.
func (w *jobWorld) has() []string {
	if w.isOld() {
		return nil
	}
	return []string{kinds.LevelCapability(kinds.BlocksLevel)}
}

func (w *jobWorld) load() {
	var err error
	if w.State, err = scheduler.Load(w.records); err != nil {
		w.Fatal(err)
	}
}

// do applies a command as it is read from the log.
func (w *jobWorld) do(c record.Command) record.Result {
	c, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil)))
	if err != nil {
		w.Fatal(err)
	}
	w.Advance(w.Clock + 1)
	r := w.Step(c)
	w.Effects()
	w.Settle()
	if j := w.Job("j"); j != nil {
		w.check(Job(j))
	}
	return r
}

func (w *jobWorld) check(j *api.Job) {
	if j.State == "succeeded" && (j.Done != w.inputs || len(w.folded) != int(w.inputs)) {
		w.Fatalf("the job has succeeded with %d results and %d folds of %d inputs", j.Done, len(w.folded), w.inputs)
	}
	if w.sent < w.inputs && !strings.Contains(j.Incomplete, `"--id j"`) {
		w.Fatalf("the job has %d of %d inputs, but does not say so: %v", w.sent, w.inputs, j)
	}
}

// submit submits the next batch, or seals the job.
func (w *jobWorld) submit() {
	if w.pending != nil || w.Job("j").Sealed {
		return
	}
	if w.sent == w.inputs {
		q := &api.SealJob{Id: "j", Total: w.Job("j").Total}
		if !w.isOld() {
			q.Inputs = w.sent
		}
		c, _ := sealJob(q).Command(w.State, 0)
		w.do(c)
		return
	}
	work := &api.Work{First: w.sent, Divisible: true}
	for n := 1 + w.rnd.IntN(8); n > 0 && w.sent < w.inputs; n-- {
		work.Inputs = append(work.Inputs, strconv.AppendUint(nil, w.sent, 10))
		w.sent++
	}
	c, _ := Submit(&api.Submit{Id: mapTaskID("j", work.First), Job: "j", Work: work})
	if w.ordered || !w.isOld() {
		AddMapSpan(w.State, c, work)
	}
	if r := w.do(c); r.Code != record.OK {
		w.Fatal(r)
	}
}

// work ends one attempt, and reports whether there was one.
func (w *jobWorld) work() bool {
	running := slices.DeleteFunc(slices.Clone(w.Assigned("w")), func(t *record.Task) bool { return t.FoldOf != "" && w.Head("f") != t })
	if len(running) == 0 {
		return false
	}
	t := running[w.rnd.IntN(len(running))]
	c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: w.incarnation, Status: record.Success}
	if t.FoldOf != "" {
		c.Epoch, c.BaseVersion = w.Namespace("f").Epoch, w.Namespace("f").Version
	}
	before := w.folded
	switch {
	case t.Cancelling && (t.FoldOf != "" || w.rnd.IntN(2) == 0):
		c.Status = record.Stopped
	case t.FoldOf != "":
		w.fold(t, c)
		w.foldFurther(t, c)
		if c.Status == record.Success && w.Job("j").Plan != nil && !slices.Equal(w.folded, before) { // a worker reports only a change
			c.Delta.Put = []record.Item{{Key: "v/total", Value: fmt.Append(nil, w.folded)}}
		}
	default:
		w.call(t, c)
	}
	if MayDivide(c) && !w.isOld() {
		AddParts(w.State, c)
	}
	if r := w.do(c); r.Code != record.OK {
		w.Fatal(r)
	}
	if t.FoldOf != "" && w.Task(t.ID).State != record.Succeeded {
		w.folded = before
	}
	return true
}

func (w *jobWorld) fold(t *record.Task, c *record.Complete) {
	var o api.Outcome
	var a api.Assign
	if t.IsRefold() { // it has only further results
		return
	}
	if err := proto.Unmarshal(w.Task(t.FoldOf).Outcome, &o); err != nil {
		w.Fatal(err)
	}
	work, _ := Work(t)
	transfer.FoldInputs(&a, &o, work.FoldPart)
	for _, r := range a.Results {
		n, _ := strconv.ParseUint(string(r), 10, 64)
		if !w.foldOne(n, c) {
			return
		}
	}
	c.InputsDone = 1
}

// foldOne folds the result of an input, or else makes the report a failure.
func (w *jobWorld) foldOne(n uint64, c *record.Complete) (ok bool) {
	if w.unfoldable[n] {
		c.Status, c.InputsDone = record.Failure, 0
		c.Outcome, _ = proto.Marshal(&api.Outcome{Failed: []*api.InputError{{}}})
		return false
	}
	w.folded = append(w.folded, n)
	return true
}

// call fills the report of an attempt that returns each input as its result.
func (w *jobWorld) call(t *record.Task, c *record.Complete) {
	work, _ := Work(t)
	o := &api.Outcome{}
	for i, in := range work.Inputs {
		n := work.First + uint64(i)
		if i > 0 && w.slow[n-1] {
			c.Yield = &record.Yield{Unstarted: uint32(len(work.Inputs) - i)}
			work.Inputs = work.Inputs[:i]
			break
		}
		w.runs[n]++
		w.started = append(w.started, n)
		if w.fatal[n] {
			o, c.Status, c.InputsDone = &api.Outcome{}, record.Failure, 0
			break
		}
		o.Results = append(o.Results, in)
		if w.bad[n] {
			o.Results[i], o.Failed, c.Status = nil, append(o.Failed, &api.InputError{Index: uint32(i)}), record.Failure
			continue
		}
		c.InputsDone++
	}
	for i := range work.Inputs {
		n := work.First + uint64(i)
		w.failed[n] = w.failed[n] || w.bad[n] || w.fatal[n] || (w.isOld() && c.Status != record.Success)
	}
	c.Outcome, _ = proto.Marshal(o)
}

// retry takes one step of a retry, so that other events happen between its steps.
func (w *jobWorld) retry(resume bool) {
	if w.pending == nil {
		w.pending = &Retry{Request: &api.RetryJob{Id: "j", Round: w.Job("j").Round + 1, Resume: resume, FoldAnyOrder: w.Job("j").Plan == nil}}
	}
	for over := false; len(w.steps) == 0 && !over; {
		w.steps, over, _ = w.pending.NextSteps(w.State)
	}
	if len(w.steps) == 0 || w.do(w.steps[0]).Code != record.OK {
		w.pending, w.steps = nil, nil
		return
	}
	w.steps = w.steps[1:]
}

// finish runs everything that is possible without a retry.
func (w *jobWorld) finish() {
	for w.pending != nil {
		w.retry(true)
	}
	for !w.Job("j").Sealed {
		w.submit()
	}
	for w.work() {
	}
}

func (w *jobWorld) play(steps int) {
	for range steps {
		switch x := w.rnd.IntN(30); {
		case x < 7:
			w.submit()
		case x < 19:
			w.work()
		case x == 19:
			w.do(&record.CancelJob{ID: "j"})
		case x == 20:
			w.load()
		case x == 22: // the worker is killed
			w.do(&record.WorkerLost{Worker: "w", Incarnation: w.incarnation})
			w.incarnation++
			w.do(&record.WorkerUp{Worker: "w", Incarnation: w.incarnation, Slots: 3, Has: w.has()})
		case x == 21:
			w.pending, w.steps = nil, nil // the client and the leader die
		default:
			w.retry(x < 27)
		}
	}
}

// A job succeeds only if each input has a result, whatever is cancelled, retried and divided, also
// if release 0.2 began it. It can always be continued, and it folds each result once and in order.
func TestJobSucceedsOnlyWithAllResults(t *testing.T) {
	for seed := range seeds.Range(40, 400) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			const levelOfRelease = 2
			level := uint64(record.NewestLevel)
			if seed%4 == 0 {
				level = levelOfRelease
			}
			w := newJobWorldAt(t, seed, level)
			if w.isOld() {
				for range w.rnd.IntN(20) {
					w.submit()
					w.work()
				}
				w.do(&record.CancelJob{ID: "j"})
				for range w.rnd.IntN(5) {
					w.work()
				}
				w.do(&record.RaiseLevel{Level: record.NewestLevel})
			}
			w.play(w.rnd.IntN(150))
			w.bad, w.fatal = nil, nil
			for _, resume := range []bool{true, true, false} {
				w.retry(resume)
				w.finish()
			}
			if j := Job(w.Job("j")); j.State != "succeeded" || j.Incomplete != "" {
				t.Fatalf("the job cannot be continued: %v", j)
			}
			if all := slices.Compact(slices.Sorted(slices.Values(w.folded))); len(all) != int(w.inputs) {
				t.Fatalf("folded %v of %d inputs", w.folded, w.inputs)
			}
			if good := slices.DeleteFunc(w.folded, func(n uint64) bool { return w.failed[n] }); w.ordered && !slices.IsSorted(good) {
				t.Fatalf("folded in the order %v", good)
			}
		})
	}
}

// Whatever the batches are, only the inputs fail that would fail alone.
func TestDividedTasksFailAlone(t *testing.T) {
	for seed := range seeds.Range(20, 100) {
		w := newJobWorld(t, seed)
		w.finish()
		want, got := maps.Clone(w.bad), map[uint64]bool{}
		maps.Copy(want, w.fatal)
		for _, f := range jobFailures(w.State, &api.ListFailures{Job: "j"}).Failures {
			got[f.Position] = true
		}
		if j := w.Job("j"); !maps.Equal(got, want) || j.Finished == 0 || int(j.Done) != int(w.inputs)-len(want) || len(w.folded) != int(j.Done) {
			t.Fatalf("seed %d: the inputs %v have failed, not %v: %+v", seed, got, want, j)
		}
	}
}

// A result that expires between the cancellation and the retry of its job is missing in the fold.
func TestJobWithExpiredResultFails(t *testing.T) {
	w := newJobWorld(t, 0)
	w.inputs, w.sent, w.bad, w.fatal = 1, 1, nil, nil
	c, _ := Submit(&api.Submit{Id: "j.0", Job: "j", Keep: 1e9, Work: &api.Work{Inputs: [][]byte{[]byte("0")}}})
	w.do(c)
	w.submit()
	w.do(&record.CancelJob{ID: "j"})
	w.do(&record.Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, InputsDone: 1})
	w.Advance(w.Clock + 2e9)
	w.retry(false)
	w.finish()
	if j := Job(w.Job("j")); j.State != "failed" {
		t.Errorf("%v", j)
	}
}

// A client can repeat its submission after farm has divided the task.
func TestDividedTaskIsTheSameWork(t *testing.T) {
	inputs := [][]byte{[]byte("1"), []byte("2")}
	asked := &api.Work{Inputs: inputs}
	if !sameInputs(&api.Work{Inputs: inputs[:1], DividedAfter: 1}, asked) || sameInputs(&api.Work{Inputs: inputs[:1]}, asked) ||
		sameInputs(&api.Work{Inputs: inputs[1:], DividedAfter: 1}, asked) {
		t.Error("only the first inputs of a divided task may stand for all")
	}
}
