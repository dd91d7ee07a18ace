package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func addWorker(p *Placement, id string, c Capacity, has ...string) *Worker {
	w := &Worker{ID: id, Has: has}
	p.SetCapacity(w, c)
	p.AddWorkers(w)
	return w
}

func addTask(p *Placement, order uint64, d Demand) *Task {
	t := &Task{}
	p.Join(t, d)
	p.Enqueue(t, 0, Place{Order: order})
	return t
}

// start books the next task that can start. It returns nil if there is none.
func start(p *Placement, prefer Preference) *Booking {
	for t := p.Next(true); t != nil; t = p.Next(true) {
		if w := p.Take(t, prefer); w != nil {
			b := &Booking{Task: t, Worker: w}
			p.Book(*b)
			return b
		}
	}
	return nil
}

func TestSpareSetsAreFew(t *testing.T) {
	p := New(newMemoryStore())
	for i := range 3 * maxSpareSets {
		label := fmt.Sprint("label:", i)
		addWorker(p, label, Capacity{Slots: 1}, label)
	}
	for i := range 6 * maxSpareSets {
		label := fmt.Sprint("label:", i%(3*maxSpareSets))
		task := addTask(p, 1, Demand{Needs: []string{label}})
		b := start(p, Preference{})
		if b == nil || b.Worker.ID != label {
			t.Fatalf("the task for %s has the booking %+v", label, b)
		}
		p.Release(*b, 0)
		p.Leave(task)
		if err := checkGroups(p); err != nil || len(p.groups) > 1+maxSpareSets || p.NeedsSets() != 1 {
			t.Fatalf("%d groups for %d sets, %v", len(p.groups), p.NeedsSets(), err)
		}
	}
}

func TestChoiceOfWorker(t *testing.T) {
	for _, c := range []struct {
		name       string
		loads      [2]int // of worker a with 2 slots and worker b with 4
		homeWorker string
		alone      bool
		want       string
	}{
		{name: "most free slots", want: "b"},
		{name: "first ID among equals", loads: [2]int{0, 2}, want: "a"},
		{name: "lowest load for a task that runs alone", loads: [2]int{0, 1}, alone: true, want: "a"},
		{name: "holder with a free slot", loads: [2]int{1, 0}, homeWorker: "a", want: "a"},
		{name: "free slot before a busy holder", loads: [2]int{2, 3}, homeWorker: "a", want: "b"},
		{name: "busy holder if all are busy", loads: [2]int{3, 4}, homeWorker: "a", want: "a"},
		{name: "holder without room", loads: [2]int{4, 7}, homeWorker: "a", want: "b"},
		{name: "no room", loads: [2]int{4, 8}, homeWorker: "a"},
	} {
		p := New(newMemoryStore())
		prefer := Preference{Alone: c.alone}
		for i, id := range []string{"a", "b"} {
			w := addWorker(p, id, Capacity{Slots: uint32(2 + 2*i), Ahead: 1})
			for range c.loads[i] {
				running := &Task{}
				p.Join(running, Demand{})
				p.Book(Booking{Task: running, Worker: w})
			}
			if id == c.homeWorker {
				prefer.HomeWorker = w
			}
		}
		addTask(p, 1, Demand{})
		got := ""
		if b := start(p, prefer); b != nil {
			got = b.Worker.ID
		}
		if got != c.want {
			t.Errorf("%s: the task gets worker %q, want %q", c.name, got, c.want)
		}
	}
}

// TestRates checks the times at which waiting tasks start.
func TestRates(t *testing.T) {
	const ms = second / 1000
	for _, c := range []struct {
		rate Rate
		want []int64 // start times
	}{
		{Rate{Count: 2, Period: second}, []int64{0, 500 * ms, 1000 * ms, 1500 * ms}},
		{Rate{Count: 2, Period: second, Burst: 3}, []int64{0, 0, 0, 500 * ms}},
		{Rate{Count: 3, Period: second}, []int64{0, 333_333_334, 666_666_668, 1_000_000_002}},
		{Rate{Count: 100, Period: second}, []int64{0, 0, 0, 10 * ms}}, // within grain
	} {
		p := New(newMemoryStore())
		addWorker(p, "w", Capacity{Slots: 9})
		p.SetQueue(DefaultQueue, Settings{Limits: Limits{Rate: c.rate}}, false)
		for i := range c.want {
			addTask(p, uint64(i), Demand{})
		}
		var got []int64
		for now := int64(0); len(got) == 0 || now > 0; now = p.NextDeadline() {
			p.SetTime(now)
			p.Expire()
			for start(p, Preference{}) != nil {
				got = append(got, now)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: tasks start at %v, want %v", c.rate, got, c.want)
		}
	}
}

func TestWaitsFor(t *testing.T) {
	p := New(newMemoryStore())
	order := uint64(0)
	want := func(d Demand, obstacle Obstacle, text string) {
		t.Helper()
		order++
		x := addTask(p, order, d)
		if start(p, Preference{}) != nil || p.Obstacle(x) != obstacle || p.Describer().WaitsFor(x) != text {
			t.Errorf("%+v waits for %q (%d), want %q (%d)", d, p.Describer().WaitsFor(x), p.Obstacle(x), text, obstacle)
		}
		p.Dequeue(x)
		p.Leave(x)
	}
	want(Demand{}, NoWorker, "a worker, there is none")
	addWorker(p, "h", Capacity{}, "handler:resize")
	want(Demand{}, NoWorker, "a worker without handlers, there is none")
	want(Demand{Needs: []string{"handler:resize"}}, NoWorker, "a worker with handler resize, all are busy or draining")
	want(Demand{Needs: []string{"label:gpu=1"}}, NoWorker, "label gpu=1, no worker has it")
	want(Demand{Needs: []string{"handler:resize", "label:gpu=1"}}, NoWorker, "handler resize, label gpu=1, no worker has all of them")

	addWorker(p, "w", Capacity{Slots: 1})
	p.SetQueue("q", Settings{Limits: Limits{Rate: Rate{Count: 1, Period: second}}, KeyLimits: Limits{Concurrency: 1}}, true)
	addTask(p, 0, Demand{Queue: "q", Key: "k"})
	start(p, Preference{})
	want(Demand{}, NoWorker, "a worker, all are busy or draining")
	want(Demand{Queue: "q", Key: "k"}, KeyLimit, "key k of queue q, 1 of at most 1 run")
	want(Demand{Queue: "q"}, QueueLimit, "queue q, its rate allows the next task in 1000 ms")
	p.SetQueue("q", Settings{Paused: true}, true)
	want(Demand{Queue: "q"}, Paused, "queue q, it is paused")
}

// A limiter without candidates has no timer, so nothing unblocks it when its rate allows the next
// task.
func TestWaitNamesNoRateThatHasAllowedIt(t *testing.T) {
	limits := Limits{Rate: Rate{Count: 1, Period: second}}
	for _, settings := range []Settings{{Limits: limits}, {KeyLimits: limits}} {
		p, d := New(newMemoryStore()), Demand{Queue: "q", Key: "k"}
		addWorker(p, "w", Capacity{Slots: 1})
		p.SetQueue("q", settings, true)
		addTask(p, 1, d)
		start(p, Preference{})
		x := addTask(p, 2, d)
		p.Dequeue(x)
		p.SetTime(2 * second)
		p.Expire()
		if got := p.Describer().WaitsFor(x); p.Obstacle(x) != NoWorker || got != "a worker, all are busy or draining" {
			t.Errorf("with %+v, the task waits for %q (%d)", settings, got, p.Obstacle(x))
		}
	}
}

func TestWaitNamesOnlyLevelsThatExcludeAWorker(t *testing.T) {
	p := New(newMemoryStore())
	addWorker(p, "h", Capacity{}, "handler:resize")
	addWorker(p, "new", Capacity{}, "level:9")
	x := addTask(p, 1, Demand{Needs: []string{"level:9"}})
	if got := p.Describer().WaitsFor(x); got != "a worker, all are busy or draining" {
		t.Errorf("all workers have the level: %q", got)
	}
	addWorker(p, "old", Capacity{Slots: 1})
	if got := p.Describer().WaitsFor(x); got != "a worker with level 9, all are busy or draining" {
		t.Errorf("an idle worker lacks the level: %q", got)
	}
}

// A task that passes through an existing bucket needs no memory.
func TestNoAllocations(t *testing.T) {
	p := New(newMemoryStore())
	addWorker(p, "w", Capacity{Slots: 1})
	for _, d := range []Demand{{}, {Queue: "q", Key: "k"}} {
		p.Join(&Task{}, d)
		var x Task
		n := testing.AllocsPerRun(100, func() {
			p.Join(&x, d)
			p.Enqueue(&x, 0, Place{Order: 1})
			b := Booking{Task: &x, Worker: p.Take(p.Next(true), Preference{})}
			p.Book(b)
			p.Release(b, 1)
			p.Leave(&x)
		})
		if n > 0 {
			t.Errorf("%+v: %v allocations for a task", d, n)
		}
	}
}

// passSingle runs a single task of an owner from its arrival to its end.
func passSingle(p *Placement, x *Task, owner string) {
	p.Join(x, Demand{Turns: Turns{OfOwner: Share{Owner: owner}, Role: Single}})
	p.Enqueue(x, 0, Place{Order: 1})
	b := Booking{Task: x, Worker: p.Take(p.Next(true), Preference{})}
	p.Book(b)
	p.Release(b, 1)
	p.Leave(x)
}

func TestSingleTasksInSequenceNeedNoMemory(t *testing.T) {
	p := New(newMemoryStore())
	addWorker(p, "w", Capacity{Slots: 1})
	var x Task
	n := testing.AllocsPerRun(100, func() {
		passSingle(p, &x, "ann")
		passSingle(p, &x, "bob")
	})
	if n > 0 {
		t.Errorf("%v allocations for two tasks", n)
	}
}

func TestFormerOwnersAreFewAndNoCompetitors(t *testing.T) {
	p := New(newMemoryStore())
	addWorker(p, "w", Capacity{Slots: 1})
	for i := range 2 * maxSpareBuckets {
		passSingle(p, &Task{}, strings.Repeat("a", i+1))
	}
	if len(p.owners) > maxSpareBuckets {
		t.Errorf("%d owners remain", len(p.owners))
	}
	ofJob := addTask(p, 1, Demand{Turns: Turns{OfOwner: Share{Owner: "bob"}}})
	hasCompetitor := p.TakesTurns(ofJob)
	if hasCompetitor || len(p.shares) != 1 {
		t.Errorf("a job alone takes turns: %t, among %d shares", hasCompetitor, len(p.shares))
	}
}
