package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"farm/internal/work/resources"
)

func (f fields) amounts() resources.Amounts {
	a := resources.Amounts{CPUs: uint32(f.number("cpus", 0)), Memory: f.number("gib", 0) * resources.GiB}
	if n := f.number("gpu", 0); n > 0 {
		a.Counted = map[string]uint32{"gpu": uint32(n)}
	}
	return a
}

func (f fields) offer() Offer { return Offer{f.amounts(), f.number("ends", 0) * second} }

func (f fields) requirements() *Requirements {
	if r := (Requirements{Amounts: f.amounts(), Duration: f.number("duration", 0) * second}); !r.None() || r.Duration > 0 {
		return &r
	}
	return nil
}

func largeEnough(s *State, w *Worker, t *TaskRecord) bool {
	r := t.Requirements()
	return r == nil || w.Offer.Covers(r.Amounts) && (r.Duration == 0 || w.Offer.Ends == 0 || w.Offer.Ends-s.Clock-second >= r.TotalDuration())
}

// busyFarm is a state whose attempts end one at a time, in the order of their start.
type busyFarm struct {
	state   *State
	running []*TaskRecord
	ids     int
}

func newBusyFarm() *busyFarm {
	f := &busyFarm{state: mustLoad(plainRecords{})}
	f.state.Step(&RaiseLevel{Level: NewestLevel})
	return f
}

func (f *busyFarm) step(c Command) Result {
	f.state.Advance(f.state.Clock + 1e6)
	r := f.state.Step(c)
	for _, e := range f.state.Effects() {
		if e.Kind == Assigned {
			f.running = append(f.running, e.Task)
		}
	}
	return r
}

func (f *busyFarm) submit(c Submit) Result {
	f.ids++
	c.ID, c.Kind = fmt.Sprint("t", f.ids), Run
	return f.step(&c)
}

// endOldest completes the oldest attempt, and returns its task.
func (f *busyFarm) endOldest(took int64) *TaskRecord {
	t := takeFirst(&f.running)
	c := &Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch, Status: Success, Duration: took}
	if n := f.state.Namespace(t.Namespace); n != nil {
		c.BaseVersion = n.Version
	}
	f.step(c)
	return t
}

func asking(o TaskOptions, cpus, gpus uint32) *TaskOptions {
	o.Requires = (&Requirements{Amounts: resources.Amounts{CPUs: cpus}})
	if gpus > 0 {
		o.Requires.Counted = map[string]uint32{"gpu": gpus}
	}
	return &o
}

// A large task starts although each small task that ends is replaced by another one, and the other workers
// stay busy meanwhile.
func TestLargeRequirementsDoNotStarve(t *testing.T) {
	var none TaskOptions
	keyA, keyB, limited := TaskOptions{Key: "a"}, TaskOptions{Key: "b"}, TaskOptions{Queue: "limited"}
	offer := Offer{Amounts: asking(none, 4, 4).Requires.Amounts}
	for name, c := range map[string]struct {
		large *TaskOptions
		small []Submit
		took  int64
		churn bool // a worker is replaced from time to time by one that is too small
	}{
		"plain tasks":        {large: asking(none, 4, 0), small: []Submit{{}}, took: second},
		"work in advance":    {large: asking(none, 4, 0), small: []Submit{{}}, took: 20e6},
		"small requests":     {large: asking(none, 4, 0), small: []Submit{{Options: asking(none, 1, 0)}}, took: second},
		"namespaces":         {large: asking(none, 4, 0), small: []Submit{{Namespace: "a"}, {Namespace: "b"}, {Namespace: "c"}}, took: 1e6},
		"GPUs":               {large: asking(none, 0, 4), small: []Submit{{Options: asking(none, 0, 1)}, {}}, took: second},
		"keys":               {large: asking(keyA, 4, 0), small: []Submit{{Options: &keyA}, {Options: &keyB}}, took: second},
		"a limited queue":    {large: asking(limited, 4, 0), small: []Submit{{Options: &limited}, {}}, took: second},
		"workers that leave": {large: asking(none, 4, 0), small: []Submit{{}}, took: second, churn: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newBusyFarm()
			f.step(&SetQueue{Name: "limited", Concurrency: new(uint32(2))})
			for i := range 3 {
				f.step(&WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: 4, Offer: offer})
			}
			for i := range 24 {
				f.submit(c.small[i%len(c.small)])
			}
			f.step(&Submit{ID: "large", Kind: Run, Options: c.large})
			for i := range 24 {
				f.submit(c.small[i%len(c.small)])
			}
			for ended := 0; f.state.Task("large").State == Queued; ended++ {
				if ended > 300 {
					t.Fatal("the large task still waits")
				}
				if c.churn && (ended == 22 || ended == 26) {
					w := f.state.Workers()[ended%3]
					f.running = slices.DeleteFunc(f.running, func(t *TaskRecord) bool { return t.Worker == w.ID })
					f.step(&WorkerUp{Worker: w.ID, Incarnation: 2, Slots: 4, Offer: Offer{Amounts: resources.Amounts{CPUs: 2}}})
				}
				old := f.endOldest(c.took)
				f.submit(Submit{Namespace: old.Namespace, Options: old.Options})
				if idle := 12 - len(f.running); c.small[0].Namespace == "" && idle > 4 {
					t.Fatalf("%d slots are idle", idle)
				}
			}
		})
	}
}

// The parts of a divided task, and the tasks that try its inputs again, only need the time for their own inputs.
func TestDurationFollowsInputs(t *testing.T) {
	f := newBusyFarm()
	f.step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Offer: Offer{Amounts: resources.Amounts{CPUs: 1}}})
	f.step(&OpenJob{ID: "j", Fold: "sum"})
	r := (&Requirements{Amounts: resources.Amounts{CPUs: 1}, Duration: 10 * second}).ForInputs(5)
	f.step(&Submit{ID: "j.0", Job: "j", Kind: Run, Inputs: 5, Options: &TaskOptions{Requires: r}})
	want := func(id string, seconds int64) {
		t.Helper()
		if got := f.state.Task(id).Requirements().forPlacement().Duration; got != seconds*second {
			t.Errorf("task %s needs %d ns, want %d s", id, got, seconds)
		}
	}
	want("j.0", 50)
	f.step(&WorkerOffers{"w", 1, Offer{r.Amounts, f.state.Clock + 40*second}})
	report := &Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: Failure, Parts: []Part{{ID: "j.0", Span: Span{0, 2}}, {ID: "j.2", Span: Span{2, 3}}}}
	f.step(report)
	want("j.0", 20)
	want("j.2", 30)
	report.Attempt, report.Parts = 2, nil
	if r := f.step(report); r.Code != OK {
		t.Fatalf("the first part does not run: %+v", r)
	}
	f.step(&Complete{Task: "j.2", Attempt: 1, Worker: "w", Incarnation: 1, Status: Success, InputsDone: 3})
	if fold := f.state.Task("j.2/fold"); fold.Requirements() != nil {
		t.Errorf("the fold requires %+v", fold.Requirements())
	}
	f.step(&Complete{Task: "j.2/fold", Attempt: 1, Worker: "w", Incarnation: 1, Epoch: 1, Status: Success})
	f.step(&SealJob{ID: "j", Inputs: 5})
	f.step(&Replace{Job: "j", Round: 1, Task: "j.0", Items: []Replacement{{ID: "j.0/0/r1"}}, Last: true})
	want("j.0/0/r1", 10)
}

func sized(mib int64) *TaskOptions {
	return &TaskOptions{Requires: &Requirements{Amounts: resources.Amounts{Memory: mib * resources.MiB}}}
}

func TestLimitOfRequirements(t *testing.T) {
	f := newBusyFarm()
	f.step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	f.submit(Submit{})
	for i := range int64(MaxRequirements - 1) {
		f.state.Step(&Submit{ID: fmt.Sprint("s", i), Kind: Run, Options: sized(1 + i), Delay: second})
	}
	f.step(&Complete{Task: "t1", Attempt: 1, Worker: "w", Incarnation: 1, Status: Success,
		Submits: []*Submit{{ID: "t1/1", Kind: Run, Options: sized(9001)}, {ID: "t1/2", Kind: Run, Options: sized(9002)}}})
	if code, _ := f.state.Task("t1").Refusal(); code != Limit {
		t.Errorf("a task that submits two new sizes: %q", f.state.Task("t1").Causes)
	}
	for _, c := range []struct {
		mib  int64
		want Code
	}{{9001, OK}, {9002, Limit}, {9001, OK}} {
		if r := f.submit(Submit{Options: sized(c.mib)}); r.Code != c.want {
			t.Errorf("%d MiB: %+v", c.mib, r)
		}
	}
	f.step(&Cancel{ID: "s0"})
	if r := f.submit(Submit{Options: sized(9002)}); r.Code != OK {
		t.Errorf("after the end of a size: %+v", r)
	}
}

func TestLimitOfKeyedRequirements(t *testing.T) {
	f := newBusyFarm()
	submit := func(mib int64, key string, want Code) {
		t.Helper()
		o := sized(mib)
		o.Key = key
		if r := f.submit(Submit{Options: o}); r.Code != want {
			t.Fatalf("%d MiB with the key %q: %+v", mib, key, r)
		}
	}
	for i := range int64(MaxKeyedRequirements) {
		submit(1+i, "a", OK)
	}
	submit(1, "b", OK)
	submit(9001, "", OK)
	submit(9001, "a", Limit)
	f.step(&Cancel{ID: "t2"})
	submit(9001, "a", OK)
}

// BenchmarkRequirements measures the end of one task and the submission of another, each in an entry of its own.
// The farm has MaxWorkers full workers of different sizes, and nearly MaxLive waiting tasks.
func BenchmarkRequirements(b *testing.B) {
	for _, c := range []struct {
		name        string
		sizes, keys int
	}{{"no sizes", 0, 0}, {"1 size", 1, 0}, {"50 sizes", 50, 0}, {"5000 sizes", MaxRequirements, 0},
		{"1000 keys with 50 sizes", 50, 1000}, {"2 keys with 500 sizes", MaxKeyedRequirements, 2}} {
		b.Run(c.name, func(b *testing.B) {
			f, random := newBusyFarm(), rand.New(rand.NewPCG(1, 2))
			next := func() Submit {
				o := &TaskOptions{}
				if c.sizes > 0 {
					n := random.IntN(c.sizes)
					o = sized(int64(1024 + n*15_000/c.sizes))
					o.Requires.CPUs = uint32(1 + n%4)
				}
				if c.keys > 0 {
					o.Key = fmt.Sprint(random.IntN(c.keys))
				}
				return Submit{Options: o}
			}
			for i := range MaxWorkers {
				offer := resources.Amounts{CPUs: uint32(4 + i%3*2), Memory: int64(16_000+3*i) * resources.MiB}
				f.step(&WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: offer.CPUs, Offer: Offer{Amounts: offer}})
				f.state.Worker(fmt.Sprint("w", i)).Average = second
				f.step(&WorkerSlots{fmt.Sprint("w", i), 1, offer.CPUs})
			}
			for f.state.Queue(DefaultQueue).Waiting < 20 {
				f.submit(next())
			}
			for i := range MaxLive - len(f.state.tasks.byID) - 1 { // without a round for each, which would take long
				c := next()
				c.ID, c.Kind = fmt.Sprint("w", i), Run
				f.state.submit(&c, "")
			}
			f.step(&Tick{})
			for b.Loop() {
				f.endOldest(second)
				if r := f.submit(next()); r.Code != OK {
					b.Fatal(r)
				}
			}
		})
	}
}
