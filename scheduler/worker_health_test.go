package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// avoids reports whether a task keeps away from a worker, by the rules of placement.Avoid.
func avoids(s *State, w *record.Worker, t *record.Task) bool {
	left := slices.DeleteFunc(slices.Clone(s.workers.All()), func(o *record.Worker) bool {
		lacks := slices.ContainsFunc(s.access.Tokens.NeedsOf(t), func(need string) bool { return !slices.Contains(o.Place.Has, need) })
		suits := !lacks && fitting(o, t) && o.Offer.Covers(t.Requirements().ForPlacement().Amounts)
		return !suits || o.Drain || (o.Slots == 0 && !o.Silent())
	})
	for _, rule := range s.health.Avoided(t) {
		excluded := func(o *record.Worker) bool {
			own, _ := s.health.Marks(o)
			marks := append(own, machineMarks(s, o, t.Work())...)
			return slices.Contains(marks, rule.Mark) && (rule.Worker == "" || rule.Worker == o.ID)
		}
		rest := slices.DeleteFunc(slices.Clone(left), excluded)
		if slices.ContainsFunc(rest, func(o *record.Worker) bool { return !rule.Impatient || !o.Silent() }) {
			if excluded(w) {
				return true
			}
			left = rest
		}
	}
	return false
}

// sickFarm runs one job. An attempt takes a second, unless its worker is sick.
type sickFarm struct {
	state    *State
	t        testing.TB
	sickness map[string]record.Status // by worker
	bad      map[string]bool          // tasks that fail everywhere
	attempts int
	wasAside map[string]bool
}

func newSickFarm(t testing.TB, level uint64) *sickFarm {
	f := &sickFarm{state: mustLoad(plainRecords{}), t: t, sickness: map[string]record.Status{}, bad: map[string]bool{}, wasAside: map[string]bool{}}
	f.state.Advance(record.Second)
	f.state.Step(&record.RaiseLevel{Level: level})
	f.state.Step(&record.OpenJob{ID: "job"})
	return f
}

// addWorker adds a worker. sickness is the status of all its attempts, or 0.
func (f *sickFarm) addWorker(id string, slots uint32, sickness record.Status) {
	f.state.Step(&record.WorkerUp{Worker: id, Incarnation: 1, Slots: slots})
	f.sickness[id] = sickness
}

// endLookahead gives the workers no tasks in advance, as after long attempts.
func (f *sickFarm) endLookahead() {
	for _, w := range f.state.Workers() {
		w.Average = record.Second
		f.state.workers.Changed(w)
	}
}

func (f *sickFarm) submit(tasks int, retries uint32) {
	for i := range tasks {
		f.state.Step(&record.Submit{ID: fmt.Sprint("t", i), Job: "job", Kind: record.Run, Retries: retries})
	}
}

// run ends attempts until no task is left, and returns the number of failed tasks.
func (f *sickFarm) run() uint64 {
	for round := 0; f.state.tasks.Len() > 0; round++ {
		if round == 100_000 {
			f.t.Fatalf("%d tasks never end", f.state.tasks.Len())
		}
		f.state.Advance(f.state.Clock + record.Second/10)
		for _, w := range f.state.Workers() {
			f.finishOn(w)
			if len(f.state.QuarantinedFor(w)) > 0 {
				f.wasAside[w.ID] = true
			}
		}
		f.state.Effects()
	}
	return f.state.Counts().Failed
}

// finishOn ends the attempts of a worker that are due: all of a sick one, and otherwise one for
// each slot and second.
func (f *sickFarm) finishOn(w *record.Worker) {
	status, tasks := f.sickness[w.ID], w.AssignedTasks()
	if status == 0 {
		if f.state.Clock%record.Second != 0 {
			return
		}
		status, tasks = record.Success, tasks[:min(len(tasks), int(w.Slots))]
	}
	for _, t := range tasks {
		c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: w.ID, Incarnation: w.Incarnation, Status: status, Cause: "exit: on worker " + w.ID, Duration: record.Second}
		if f.bad[t.ID] && status == record.Success {
			c.Status = record.Failure
		}
		f.attempts++
		f.state.Step(c)
	}
}

// While one healthy worker remains, only the bad inputs fail, and only sick workers are
// quarantined.
func TestSickWorkersSpoilNoJob(t *testing.T) {
	aside := 0
	for seed := range seeds.Range(60, 600) {
		r := rand.New(rand.NewPCG(seed, 0))
		f := newSickFarm(t, record.NewestLevel)
		workers, retries := 2+r.IntN(12), uint32(0)
		healthy := r.IntN(workers)
		for i := range workers {
			sickness := []record.Status{0, record.Unfit, record.Disturbed, record.Failure}[r.IntN(4)]
			if i == healthy {
				sickness = 0
			}
			if sickness == record.Failure {
				retries++ // a task can try each such worker before the farm knows it
			}
			f.addWorker(fmt.Sprint("w", i), 1+r.Uint32N(4), sickness)
		}
		tasks := 1 + r.IntN(300)
		for range r.IntN(3) * tasks / 10 {
			f.bad[fmt.Sprint("t", r.IntN(tasks))] = true
		}
		f.submit(tasks, retries)
		if failed := f.run(); failed != uint64(len(f.bad)) {
			t.Errorf("seed %d: %d tasks have failed, but %d are bad; workers %v", seed, failed, len(f.bad), f.sickness)
		}
		for id := range f.wasAside {
			aside++
			if f.sickness[id] == 0 {
				t.Errorf("seed %d: the healthy worker %s was set aside", seed, id)
			}
		}
	}
	if aside == 0 {
		t.Error("no worker was set aside")
	}
}

// The rules of a release stay as they are.
func TestSickWorkerTakesRetriesBelowItsLevel(t *testing.T) {
	for level, want := range map[uint64]uint64{since.SickWorkers - 1: 28, since.SickWorkers: 0} {
		f := newSickFarm(t, level)
		f.addWorker("good", 2, 0)
		f.addWorker("sick", 2, record.Failure)
		f.endLookahead()
		f.submit(30, 3)
		for range 100 {
			f.finishOn(f.state.Worker("sick"))
		}
		if failed := f.run(); failed != want {
			t.Errorf("level %d: %d tasks have failed, want %d", level, failed, want)
		}
	}
}

// With many workers, a few retries are enough, and the placement stays small.
func TestHalfOfManyWorkersFail(t *testing.T) {
	f := newSickFarm(t, record.NewestLevel)
	for i := range 400 {
		f.addWorker(fmt.Sprint("w", i), 1, []record.Status{0, record.Failure}[i%2])
	}
	f.endLookahead()
	f.submit(3000, 3)
	for range 10 {
		for _, w := range f.state.Workers() {
			if f.sickness[w.ID] != 0 {
				f.finishOn(w)
			}
		}
		if n := f.state.placement.AvoidingSets(); n > workers.MaxAvoidingSets {
			t.Fatalf("%d sets avoid workers", n)
		}
	}
	if failed := f.run(); failed != 0 {
		t.Errorf("%d tasks have failed", failed)
	}
}

// A task that no worker can start fails soon, with the cause of a worker.
func TestNoWorkerIsFit(t *testing.T) {
	for _, c := range []struct{ workers, tasks, attempts int }{{1, 1, 1}, {3, 10, 30}, {300, 1, record.MaxUnfit}, {50, 1000, 1000 * (record.MaxFailedAttempts + 1)}} {
		f := newSickFarm(t, record.NewestLevel)
		for i := range c.workers {
			f.addWorker(fmt.Sprint("w", i), 1, record.Unfit)
		}
		f.submit(c.tasks, 0)
		began := f.state.Clock
		if failed := f.run(); failed != uint64(c.tasks) || f.attempts > c.attempts || f.state.Clock-began > workers.FirstQuarantine || len(f.wasAside) > 0 {
			t.Errorf("%+v: %d failed after %d attempts and %d ns; set aside: %v", c, failed, f.attempts, f.state.Clock-began, f.wasAside)
		}
		x := f.state.Task("t0")
		if cause := x.Causes[len(x.Causes)-1]; !strings.HasSuffix(cause, ": exit: on worker "+x.Worker) || strings.Contains(cause, "returned") {
			t.Errorf("%+v: the last cause is %q", c, cause)
		}
	}
}

// An outage that hits all workers quarantines none of them.
func TestOutageQuarantinesNobody(t *testing.T) {
	f := newSickFarm(t, record.NewestLevel)
	f.addWorker("a", 4, record.Failure)
	f.addWorker("b", 4, record.Failure)
	for i := range 8 {
		f.state.Step(&record.Submit{ID: fmt.Sprint("t", i), Job: "job", Kind: record.Run, Retries: 1, Options: &record.TaskOptions{Timing: record.Timing{Backoff: 100 * record.Second, BackoffMax: 100 * record.Second}}})
	}
	f.finishOn(f.state.Worker("a"))
	f.finishOn(f.state.Worker("b"))
	clear(f.sickness)
	f.state.Advance(f.state.Clock + 100*record.Second)
	f.finishOn(f.state.Worker("a"))
	if got := f.state.QuarantinedFor(f.state.Worker("b")); f.state.Counts().Succeeded != 4 || len(got) > 0 {
		t.Errorf("%d tasks have succeeded, and b is set aside for %v", f.state.Counts().Succeeded, got)
	}
}

// The track records and the works for which workers pause have limits.
func TestHealthIsBounded(t *testing.T) {
	f := newSickFarm(t, record.NewestLevel)
	f.addWorker("sick0", 1, record.Unfit)
	f.addWorker("sick1", 1, record.Unfit)
	f.addWorker("sick2", 1, record.Unfit)
	f.addWorker("well", 1, 0)
	for i := range 2 * workers.MaxPausingWorks {
		job := fmt.Sprint("j", i)
		f.state.Step(&record.OpenJob{ID: job})
		f.state.Step(&record.Submit{ID: job + ".0", Job: job, Kind: record.Run})
		failed := f.run()
		if size := f.state.health.Size(); failed > 0 || size.Works > workers.MaxPausingWorks || size.Failures > workers.MaxTrackRecords {
			t.Fatalf("job %d: %d failed, and the health has the size %+v", i, failed, size)
		}
	}
	for range 5 {
		f.state.Advance(f.state.Clock + workers.LongestPause)
	}
	f.state.health.EachDeadline(func(at int64) { t.Errorf("an idle farm has a review at %d", at) })
	if works := f.state.rec.Get("H"); works != nil {
		t.Errorf("an idle farm has the works %x", works)
	}
}

// A healthy worker gets retries again when the task that failed there has succeeded elsewhere.
func TestOneFailureIdlesNoWorker(t *testing.T) {
	f := newSickFarm(t, record.NewestLevel)
	f.addWorker("a", 1, 0)
	f.addWorker("b", 1, 0)
	f.addWorker("sick", 1, record.Failure)
	f.endLookahead()
	f.submit(100, 3)
	for range 100 {
		f.finishOn(f.state.Worker("sick"))
	}
	f.sickness["a"] = record.Failure
	f.finishOn(f.state.Worker("a"))
	f.sickness["a"] = 0
	began := f.state.Clock
	if failed := f.run(); failed > 0 || f.state.Clock-began > 52*record.Second {
		t.Errorf("%d tasks have failed, and two workers took %d s for 100 tasks", failed, (f.state.Clock-began)/record.Second)
	}
}

// BenchmarkHalfOfAllWorkersFail runs five tasks for each worker of the largest farm.
func BenchmarkHalfOfAllWorkersFail(b *testing.B) {
	for b.Loop() {
		f := newSickFarm(b, record.NewestLevel)
		for i := range record.MaxWorkers {
			f.addWorker(fmt.Sprint("w", i), 1, []record.Status{0, record.Failure}[i%2])
		}
		f.endLookahead()
		f.submit(5*record.MaxWorkers, 3)
		if failed := f.run(); failed > 0 {
			b.Fatalf("%d tasks have failed", failed)
		}
	}
}

// BenchmarkQuarantineInFullQueue measures the command that quarantines the first worker, which
// moves all tasks of its work.
func BenchmarkQuarantineInFullQueue(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		f := newSickFarm(b, record.NewestLevel)
		f.addWorker("sick", 1, record.Unfit)
		f.addWorker("well", 1, 0)
		f.endLookahead()
		f.submit(record.MaxLive, 0)
		f.finishOn(f.state.Worker("sick"))
		f.finishOn(f.state.Worker("well"))
		b.StartTimer()
		f.finishOn(f.state.Worker("well"))
		if len(f.state.QuarantinedFor(f.state.Worker("sick"))) == 0 {
			b.Fatal("the worker is not set aside")
		}
	}
}
