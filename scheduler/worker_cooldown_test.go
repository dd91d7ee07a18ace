package scheduler

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

const millisecond = record.Second / 1000

// timedFarm runs the job "job" on workers with a handler. Unlike sickFarm it gives each attempt its
// own duration.
type timedFarm struct {
	state   *State
	t       *testing.T
	records plainRecords
	// attempt returns the status and the duration of an attempt that begins now.
	attempt func(input int, worker string) (record.Status, int64)
	reloads bool // the state is loaded again after each report

	begun    map[record.AttemptRef]*timedAttempt
	inputs   map[string]int          // by task
	runs     map[int]int             // attempts by input
	reported map[string]record.Tally // by worker
}

type timedAttempt struct {
	record.Complete
	end int64
}

// newTimedFarm returns a farm whose workers w0, w1, … have the given slots.
func newTimedFarm(t *testing.T, level uint64, slots ...uint32) *timedFarm {
	f := &timedFarm{t: t, records: plainRecords{}, begun: map[record.AttemptRef]*timedAttempt{}, inputs: map[string]int{}, runs: map[int]int{}, reported: map[string]record.Tally{}}
	f.state = mustLoad(f.records)
	f.state.Advance(record.Second)
	f.state.Step(&record.RaiseLevel{Level: level})
	f.state.Step(&record.OpenJob{ID: "job"})
	for i, n := range slots {
		f.state.Step(&record.WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: n, Has: []string{"handler:h"}})
	}
	return f
}

// run submits inputs without retries, and returns the time until all have ended.
func (f *timedFarm) run(inputs int) int64 {
	began := f.state.Clock
	for i := range inputs {
		id := fmt.Sprint("job.", i)
		f.inputs[id] = i
		f.state.Step(&record.Submit{ID: id, Job: "job", Kind: record.Run, Options: &record.TaskOptions{Needs: []string{"handler:h"}}})
	}
	f.state.Step(&record.SealJob{ID: "job", Total: uint64(inputs)})
	for f.state.Job("job").Finished == 0 {
		next, due := f.nextEnd(), f.state.NextDeadline()
		switch {
		case next != nil && (due == 0 || next.end <= due):
			f.report(next)
		case due == 0:
			f.t.Fatal("the job never ends")
		default:
			f.state.Advance(due)
		}
		f.state.Effects()
		if err := f.state.health.Check(); err != nil {
			f.t.Fatal(err)
		}
	}
	return f.state.Clock - began
}

// nextEnd begins the attempts that have a slot, and returns the one that ends first, or nil.
func (f *timedFarm) nextEnd() (first *timedAttempt) {
	for _, w := range f.state.Workers() {
		tasks := w.AssignedTasks()
		for _, t := range tasks[:min(len(tasks), int(w.Slots))] {
			input, isInput := f.inputs[t.ID]
			if !isInput {
				continue
			}
			ref := record.AttemptRef{Task: t.ID, Number: t.Attempt}
			if f.begun[ref] == nil {
				status, took := f.attempt(input, w.ID)
				f.begun[ref] = &timedAttempt{record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: w.ID, Incarnation: 1, Status: status, Duration: took}, f.state.Clock + took}
				f.runs[input]++
			}
			if first == nil || f.begun[ref].end < first.end {
				first = f.begun[ref]
			}
		}
	}
	return first
}

func (f *timedFarm) report(a *timedAttempt) {
	f.state.Advance(a.end)
	f.state.Step(&a.Complete)
	x := f.reported[a.Worker]
	x.Worker = a.Worker
	if a.Status == record.Success {
		x.Done++
		x.Attempts++
		x.Micros += uint64(a.Duration / 1000)
	} else {
		x.Failures++
	}
	f.reported[a.Worker] = x
	if f.reloads {
		f.state.Settle()
		f.state = mustLoad(f.records)
	}
}

// breaks lets attempts fail after 20 ms if fails says so. The others succeed after the time took.
func (f *timedFarm) breaks(took int64, fails func(input int, worker string) bool) {
	f.attempt = func(input int, worker string) (record.Status, int64) {
		if fails(input, worker) {
			return record.Failure, 20 * millisecond
		}
		return record.Success, took
	}
}

func onFirstWorker(_ int, worker string) bool { return worker == "w0" }

// probesWithin returns the number of probes in a time: after 3, 33 and 333 seconds, and then every
// ten minutes.
func probesWithin(d int64) (n uint64) {
	for _, at := range []int64{3, 33, 333} {
		if d >= at*record.Second {
			n++
		}
	}
	return n + uint64(max(d-333*record.Second, 0)/(600*record.Second))
}

func TestBrokenWorkersFailFewInputs(t *testing.T) {
	for seed := range seeds.Range(40, 400) {
		r := rand.New(rand.NewPCG(seed, 0))
		slots := make([]uint32, 2+r.IntN(5))
		for i := range slots {
			slots[i] = 1 + r.Uint32N(6)
		}
		broken := map[string]uint32{}
		for _, i := range r.Perm(len(slots))[:1+r.IntN(len(slots)-1)] {
			broken[fmt.Sprint("w", i)] = slots[i]
		}
		typical := []int64{5 * millisecond, record.Second, 3600 * record.Second}[r.IntN(3)]
		failing := []int64{millisecond, 200 * millisecond, 5 * record.Second}[r.IntN(3)]
		f := newTimedFarm(t, record.NewestLevel, slots...)
		f.reloads = seed%8 == 0
		f.attempt = func(_ int, worker string) (record.Status, int64) {
			if broken[worker] > 0 {
				return record.Failure, failing + r.Int64N(failing/2)
			}
			return record.Success, typical + r.Int64N(typical)
		}
		inputs := 50 + r.IntN(100)
		took := f.run(inputs)
		for _, id := range slices.Sorted(maps.Keys(broken)) {
			if got, most := f.reported[id].Failures, uint64(2*broken[id])+probesWithin(took); got > most {
				t.Errorf("seed %d: %s has failed %d inputs, want at most %d", seed, id, got, most)
			}
		}
		for input := range inputs {
			if f.runs[input] != 1 {
				t.Errorf("seed %d: input %d has run %d times", seed, input, f.runs[input])
			}
		}
		want := make(record.Tallies, 0, len(f.reported))
		for _, id := range slices.Sorted(maps.Keys(f.reported)) {
			want = append(want, f.reported[id])
		}
		if got := f.state.Job("job").Tallies; !reflect.DeepEqual(got, want) {
			t.Errorf("seed %d: the tallies are %v, want %v", seed, got, want)
		}
		if size := f.state.health.Size(); size.Streaks > 0 || size.Cooldowns > 0 {
			t.Errorf("seed %d: streaks have outlasted their job", seed)
		}
	}
}

// The rules of a release stay as they are.
func TestBrokenWorkerEatsJobBelowItsLevel(t *testing.T) {
	for level, want := range map[uint64]uint64{since.RestingWorkers - 1: 56, since.RestingWorkers: 6} {
		f := newTimedFarm(t, level, 2, 2, 2)
		f.breaks(6*record.Second, onFirstWorker)
		if level < since.RestingWorkers { // real workers return the tasks that they cannot start
			f.state.workers.StopAhead(f.state.Worker("w1"))
			f.state.workers.StopAhead(f.state.Worker("w2"))
		}
		f.run(60)
		if tallied := len(f.state.Job("job").Tallies) > 0; f.state.Counts().Failed != want || tallied != (level == since.RestingWorkers) {
			t.Errorf("level %d: %d inputs have failed, want %d; tallied: %v", level, f.state.Counts().Failed, want, tallied)
		}
	}
}

func TestWorkerThatBreaksLaterCoolsDown(t *testing.T) {
	f := newTimedFarm(t, record.NewestLevel, 2, 2, 2)
	f.breaks(10*record.Second, func(_ int, worker string) bool { return worker == "w0" && f.state.Clock > 30*record.Second })
	took := f.run(200)
	if most := 2*2 + workers.ManyFailures + probesWithin(took); f.state.Counts().Failed == 0 || f.state.Counts().Failed > most {
		t.Errorf("%d inputs have failed, want 1 to %d", f.state.Counts().Failed, most)
	}
}

func TestRepairedWorkerReturns(t *testing.T) {
	f := newTimedFarm(t, record.NewestLevel, 4, 1)
	f.breaks(1000*record.Second, func(_ int, worker string) bool { return worker == "w0" && f.state.Clock < 10*record.Second })
	// All four slots work a second after the probe at 33 s, long before its success.
	if took := f.run(9 + 5); f.state.Counts().Failed != 9 || took > 1035*record.Second {
		t.Errorf("%d inputs have failed, and the job took %d s", f.state.Counts().Failed, took/record.Second)
	}
}

// Cooldowns do not slow a job down if no worker does better.
func TestFailingJobEndsPromptly(t *testing.T) {
	for name, c := range map[string]struct {
		slots  []uint32
		others int // workers that are full of other work
	}{
		"one worker":                   {slots: []uint32{2}},
		"all fail":                     {slots: []uint32{1, 4, 16}},
		"the other worker is occupied": {slots: []uint32{1, 2}, others: 1},
	} {
		f := newTimedFarm(t, record.NewestLevel, c.slots[:c.others]...)
		for i := range c.others {
			f.state.Step(&record.Submit{ID: fmt.Sprint("other", i), Kind: record.Run, Options: &record.TaskOptions{Needs: []string{"handler:h"}}})
		}
		free := int64(0)
		for i := c.others; i < len(c.slots); i++ {
			f.state.Step(&record.WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: c.slots[i], Has: []string{"handler:h"}})
			free += int64(c.slots[i])
		}
		f.breaks(0, func(int, string) bool { return true })
		const inputs = 420
		if took, most := f.run(inputs), (inputs/free+3)*20*millisecond; took > most {
			t.Errorf("%s: the job took %d ms, want at most %d", name, took/millisecond, most/millisecond)
		}
	}
}

// countPausesAfterLateProbes adds up the long pauses that workers earn if their second or a later
// probe fails with an input that counts. About one farm in a thousand has such bad luck, and cannot
// tell it from a broken machine.
func (f *timedFarm) countPausesAfterLateProbes(counts func(input int) bool) (sum *int64) {
	sum = new(int64)
	failedAt := map[string]int64{} // by worker, if its last attempt fails
	attempt := f.attempt
	f.attempt = func(input int, worker string) (record.Status, int64) {
		status, took := attempt(input, worker)
		last, hasFailed := failedAt[worker]
		delete(failedAt, worker)
		if status != record.Failure {
			return status, took
		}
		failedAt[worker] = f.state.Clock
		pause := f.state.Clock - last
		isLateProbe := hasFailed && pause >= 30*record.Second
		if isLateProbe && counts(input) {
			*sum += min(10*pause, 600*record.Second)
		}
		return status, took
	}
	return sum
}

// The oracle is a plain list schedule, which gives each input to the slot that is free first.
func TestBadInputsCostAMoment(t *testing.T) {
	for seed := range seeds.Range(40, 400) {
		r := rand.New(rand.NewPCG(seed, 1))
		slots := []uint32{1 + r.Uint32N(4), 1 + r.Uint32N(4), 1 + r.Uint32N(4)}
		bad := make([]bool, 150)
		for i := range bad {
			bad[i] = r.IntN(5) == 0
		}
		const took = 600 * record.Second
		delay := 40 * record.Second
		inRun := func(input int) bool { return seed%2 == 0 && input >= 60 && input < 120 }
		if seed%2 == 0 { // A run of bad inputs looks like a broken machine, until a second worker meets it.
			delay += took
		}
		f := newTimedFarm(t, record.NewestLevel, slots...)
		f.breaks(took, func(input int, _ string) bool { return bad[input] || inRun(input) })
		freeAt := make([]int64, slots[0]+slots[1]+slots[2])
		for input := range bad {
			_, d := f.attempt(input, "")
			freeAt[slices.Index(freeAt, slices.Min(freeAt))] += d
		}
		unluckyPauses := f.countPausesAfterLateProbes(func(input int) bool { return !inRun(input) })
		got := f.run(len(bad))
		if most := slices.Max(freeAt) + delay + *unluckyPauses; got > most {
			t.Errorf("seed %d: the job took %d s, want at most %d", seed, got/record.Second, most/record.Second)
		}
	}
}

func TestRaisedRetriesFinishTheJobElsewhere(t *testing.T) {
	f := newTimedFarm(t, since.RaisedRetries-1, 2, 2)
	if r := f.state.Step(&record.RaiseRetries{ID: "job", Retries: 1}); r.Code != record.Invalid {
		t.Errorf("below its level: %v", r)
	}
	f.state.Step(&record.RaiseLevel{Level: since.RaisedRetries})
	for _, c := range []struct {
		record.RaiseRetries
		want record.Code
	}{{record.RaiseRetries{ID: "job", Retries: 1}, record.OK}, {record.RaiseRetries{ID: "job", Retries: 0}, record.Duplicate}, {record.RaiseRetries{ID: "job", Retries: record.MaxRetries + 1}, record.Invalid}, {record.RaiseRetries{ID: "none", Retries: 1}, record.NotFound}} {
		if r := f.state.Step(&c.RaiseRetries); r.Code != c.want {
			t.Errorf("%v: %v, want %v", c.RaiseRetries, r, c.want)
		}
	}
	f.reloads = true
	f.breaks(record.Second, onFirstWorker)
	f.run(20)
	if f.state.Counts().Failed > 0 || f.reported["w0"].Failures == 0 {
		t.Errorf("%d inputs have failed, after the attempts %v", f.state.Counts().Failed, f.reported)
	}
}

func TestTalliesAndStreaksAreBounded(t *testing.T) {
	f := newTimedFarm(t, record.NewestLevel, slices.Repeat([]uint32{1}, record.MaxTallies+10)...)
	f.breaks(record.Second, onFirstWorker)
	f.run(2 * record.MaxTallies)
	if n := len(f.state.Job("job").Tallies); n != record.MaxTallies {
		t.Errorf("the job has %d tallies", n)
	}
	one := newSickFarm(t, record.NewestLevel)
	one.addWorker("sick", 1, record.Failure)
	for i := range 2 * workers.MaxTrackRecords {
		job := fmt.Sprint("j", i)
		one.state.Step(&record.OpenJob{ID: job})
		one.state.Step(&record.Submit{ID: job + ".0", Job: job, Kind: record.Run})
		one.run()
	}
	if n := one.state.health.Size().Streaks; n != workers.MaxTrackRecords {
		t.Errorf("the worker has %d streaks", n)
	}
}
