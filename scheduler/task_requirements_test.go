package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

func (f fields) amounts() resources.Amounts {
	a := resources.Amounts{CPUs: uint32(f.number("cpus", 0)), Memory: f.number("gib", 0) * resources.GiB}
	if n := f.number("gpu", 0); n > 0 {
		a.Counted = map[string]uint32{"gpu": uint32(n)}
	}
	return a
}

func (f fields) offer() record.Offer {
	return record.Offer{Amounts: f.amounts(), Ends: f.number("ends", 0) * record.Second}
}

func (f fields) requirements() *record.Requirements {
	if r := (record.Requirements{Amounts: f.amounts(), Duration: f.number("duration", 0) * record.Second}); !r.None() || r.Duration > 0 {
		return &r
	}
	return nil
}

func largeEnough(s *State, w *record.Worker, t *record.Task) bool {
	r := t.Requirements()
	return r == nil || (w.Offer.Covers(r.Amounts) && (r.Duration == 0 || w.Offer.Ends == 0 || w.Offer.Ends-s.Clock-record.Second >= r.TotalDuration()))
}

// busyFarm is a state whose attempts end one at a time, in the order of their start.
type busyFarm struct {
	state   *State
	running []*record.Task
	ids     int
}

func newBusyFarm() *busyFarm {
	f := &busyFarm{state: mustLoad(plainRecords{})}
	f.state.Step(&record.RaiseLevel{Level: record.NewestLevel})
	return f
}

func (f *busyFarm) step(c record.Command) record.Result {
	f.state.Advance(f.state.Clock + 1e6)
	r := f.state.Step(c)
	for _, e := range f.state.Effects() {
		if e.Kind == record.Assigned {
			f.running = append(f.running, e.Task)
		}
	}
	return r
}

func (f *busyFarm) submit(c record.Submit) record.Result {
	f.ids++
	c.ID, c.Kind = fmt.Sprint("t", f.ids), record.Run
	return f.step(&c)
}

// endOldest completes the oldest attempt, and returns its task.
func (f *busyFarm) endOldest(took int64) *record.Task {
	t := active.TakeFirst(&f.running)
	c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch, Status: record.Success, Duration: took}
	if n := f.state.Namespace(t.Namespace); n != nil {
		c.BaseVersion = n.Version
	}
	f.step(c)
	return t
}

func asking(o record.TaskOptions, cpus, gpus uint32) *record.TaskOptions {
	o.Requires = (&record.Requirements{Amounts: resources.Amounts{CPUs: cpus}})
	if gpus > 0 {
		o.Requires.Counted = map[string]uint32{"gpu": gpus}
	}
	return &o
}

// A large task starts although each small task that ends is replaced by another one, and the other
// workers stay busy meanwhile.
func TestLargeRequirementsDoNotStarve(t *testing.T) {
	var none record.TaskOptions
	keyA, keyB, limited := record.TaskOptions{Key: "a"}, record.TaskOptions{Key: "b"}, record.TaskOptions{Queue: "limited"}
	offer := record.Offer{Amounts: asking(none, 4, 4).Requires.Amounts}
	for name, c := range map[string]struct {
		large *record.TaskOptions
		small []record.Submit
		took  int64
		churn bool // a worker is replaced from time to time by one that is too small
	}{
		"plain tasks":        {large: asking(none, 4, 0), small: []record.Submit{{}}, took: record.Second},
		"work in advance":    {large: asking(none, 4, 0), small: []record.Submit{{}}, took: 20e6},
		"small requests":     {large: asking(none, 4, 0), small: []record.Submit{{Options: asking(none, 1, 0)}}, took: record.Second},
		"namespaces":         {large: asking(none, 4, 0), small: []record.Submit{{Namespace: "a"}, {Namespace: "b"}, {Namespace: "c"}}, took: 1e6},
		"GPUs":               {large: asking(none, 0, 4), small: []record.Submit{{Options: asking(none, 0, 1)}, {}}, took: record.Second},
		"keys":               {large: asking(keyA, 4, 0), small: []record.Submit{{Options: &keyA}, {Options: &keyB}}, took: record.Second},
		"a limited queue":    {large: asking(limited, 4, 0), small: []record.Submit{{Options: &limited}, {}}, took: record.Second},
		"workers that leave": {large: asking(none, 4, 0), small: []record.Submit{{}}, took: record.Second, churn: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newBusyFarm()
			f.step(&record.SetQueue{Name: "limited", Concurrency: new(uint32(2))})
			for i := range 3 {
				f.step(&record.WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: 4, Offer: offer})
			}
			for i := range 24 {
				f.submit(c.small[i%len(c.small)])
			}
			f.step(&record.Submit{ID: "large", Kind: record.Run, Options: c.large})
			for i := range 24 {
				f.submit(c.small[i%len(c.small)])
			}
			for ended := 0; f.state.Task("large").State == record.Queued; ended++ {
				if ended > 300 {
					t.Fatal("the large task still waits")
				}
				if c.churn && (ended == 22 || ended == 26) {
					w := f.state.Workers()[ended%3]
					f.running = slices.DeleteFunc(f.running, func(t *record.Task) bool { return t.Worker == w.ID })
					f.step(&record.WorkerUp{Worker: w.ID, Incarnation: 2, Slots: 4, Offer: record.Offer{Amounts: resources.Amounts{CPUs: 2}}})
				}
				old := f.endOldest(c.took)
				f.submit(record.Submit{Namespace: old.Namespace, Options: old.Options})
				if idle := 12 - len(f.running); c.small[0].Namespace == "" && idle > 4 {
					t.Fatalf("%d slots are idle", idle)
				}
			}
		})
	}
}

// The parts of a divided task, and the tasks that try its inputs again, only need the time for
// their own inputs.
func TestDurationFollowsInputs(t *testing.T) {
	f := newBusyFarm()
	f.step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Offer: record.Offer{Amounts: resources.Amounts{CPUs: 1}}})
	f.step(&record.OpenJob{ID: "j", Fold: "sum"})
	r := (&record.Requirements{Amounts: resources.Amounts{CPUs: 1}, Duration: 10 * record.Second}).ForInputs(5)
	f.step(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 5, Options: &record.TaskOptions{Requires: r}})
	want := func(id string, seconds int64) {
		t.Helper()
		if got := f.state.Task(id).Requirements().ForPlacement().Duration; got != seconds*record.Second {
			t.Errorf("task %s needs %d ns, want %d s", id, got, seconds)
		}
	}
	want("j.0", 50)
	f.step(&record.WorkerOffers{Worker: "w", Incarnation: 1, Offer: record.Offer{Amounts: r.Amounts, Ends: f.state.Clock + 40*record.Second}})
	report := &record.Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Failure, Parts: []record.Part{{ID: "j.0", Span: record.Span{First: 0, Count: 2}}, {ID: "j.2", Span: record.Span{First: 2, Count: 3}}}}
	f.step(report)
	want("j.0", 20)
	want("j.2", 30)
	report.Attempt, report.Parts = 2, nil
	if r := f.step(report); r.Code != record.OK {
		t.Fatalf("the first part does not run: %+v", r)
	}
	f.step(&record.Complete{Task: "j.2", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, InputsDone: 3})
	if fold := f.state.Task("j.2/fold"); fold.Requirements() != nil {
		t.Errorf("the fold requires %+v", fold.Requirements())
	}
	f.step(&record.Complete{Task: "j.2/fold", Attempt: 1, Worker: "w", Incarnation: 1, Epoch: 1, Status: record.Success})
	f.step(&record.SealJob{ID: "j", Inputs: 5})
	f.step(&record.Replace{Job: "j", Round: 1, Task: "j.0", Items: []record.Replacement{{ID: "j.0/0/r1"}}, Last: true})
	want("j.0/0/r1", 10)
}

func sized(mib int64) *record.TaskOptions {
	return &record.TaskOptions{Requires: &record.Requirements{Amounts: resources.Amounts{Memory: mib * resources.MiB}}}
}

func TestLimitOfRequirements(t *testing.T) {
	f := newBusyFarm()
	f.step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	f.submit(record.Submit{})
	for i := range int64(active.MaxRequirements - 1) {
		f.state.Step(&record.Submit{ID: fmt.Sprint("s", i), Kind: record.Run, Options: sized(1 + i), Delay: record.Second})
	}
	f.step(&record.Complete{Task: "t1", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success,
		Submits: []*record.Submit{{ID: "t1/1", Kind: record.Run, Options: sized(9001)}, {ID: "t1/2", Kind: record.Run, Options: sized(9002)}}})
	if code, _ := f.state.Task("t1").Refusal(); code != record.Limit {
		t.Errorf("a task that submits two new sizes: %q", f.state.Task("t1").Causes)
	}
	for _, c := range []struct {
		mib  int64
		want record.Code
	}{{9001, record.OK}, {9002, record.Limit}, {9001, record.OK}} {
		if r := f.submit(record.Submit{Options: sized(c.mib)}); r.Code != c.want {
			t.Errorf("%d MiB: %+v", c.mib, r)
		}
	}
	f.step(&record.Cancel{ID: "s0"})
	if r := f.submit(record.Submit{Options: sized(9002)}); r.Code != record.OK {
		t.Errorf("after the end of a size: %+v", r)
	}
}

func TestLimitOfKeyedRequirements(t *testing.T) {
	f := newBusyFarm()
	submit := func(mib int64, key string, want record.Code) {
		t.Helper()
		o := sized(mib)
		o.Key = key
		if r := f.submit(record.Submit{Options: o}); r.Code != want {
			t.Fatalf("%d MiB with the key %q: %+v", mib, key, r)
		}
	}
	for i := range int64(active.MaxKeyedRequirements) {
		submit(1+i, "a", record.OK)
	}
	submit(1, "b", record.OK)
	submit(9001, "", record.OK)
	submit(9001, "a", record.Limit)
	f.step(&record.Cancel{ID: "t2"})
	submit(9001, "a", record.OK)
}

// BenchmarkRequirements measures the end of one task and the submission of another, each in an
// entry of its own. The farm has MaxWorkers full workers of different sizes, and nearly MaxLive
// waiting tasks.
func BenchmarkRequirements(b *testing.B) {
	for _, c := range []struct {
		name        string
		sizes, keys int
	}{{"no sizes", 0, 0}, {"1 size", 1, 0}, {"50 sizes", 50, 0}, {"5000 sizes", active.MaxRequirements, 0},
		{"1000 keys with 50 sizes", 50, 1000}, {"2 keys with 500 sizes", active.MaxKeyedRequirements, 2}} {
		b.Run(c.name, func(b *testing.B) {
			f, random := newBusyFarm(), rand.New(rand.NewPCG(1, 2))
			next := func() record.Submit {
				o := &record.TaskOptions{}
				if c.sizes > 0 {
					n := random.IntN(c.sizes)
					o = sized(int64(1024 + n*15_000/c.sizes))
					o.Requires.CPUs = uint32(1 + n%4)
				}
				if c.keys > 0 {
					o.Key = fmt.Sprint(random.IntN(c.keys))
				}
				return record.Submit{Options: o}
			}
			for i := range record.MaxWorkers {
				offer := resources.Amounts{CPUs: uint32(4 + i%3*2), Memory: int64(16_000+3*i) * resources.MiB}
				f.step(&record.WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: offer.CPUs, Offer: record.Offer{Amounts: offer}})
				f.state.Worker(fmt.Sprint("w", i)).Average = record.Second
				f.step(&record.WorkerSlots{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: offer.CPUs})
			}
			for f.state.Queue(record.DefaultQueue).Waiting < 20 {
				f.submit(next())
			}
			for i := range record.MaxLive - f.state.tasks.Len() - 1 { // without a round for each, which would take long
				c := next()
				c.ID, c.Kind = fmt.Sprint("w", i), record.Run
				f.state.submit(&c, "")
			}
			f.step(&record.Tick{})
			for b.Loop() {
				f.endOldest(record.Second)
				if r := f.submit(next()); r.Code != record.OK {
					b.Fatal(r)
				}
			}
		})
	}
}
