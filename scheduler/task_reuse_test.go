package scheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"farm/internal/chunk"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// reuseScene is a secured farm with one worker, in which each task has a job of its own.
type reuseScene struct {
	*securedState
	alice, bob string
}

func newReuseScene(t *testing.T, level uint64) *reuseScene {
	s := &reuseScene{securedState: newSecuredState(t)}
	s.want(record.OK, "", &record.RaiseLevel{Level: level})
	s.alice, s.bob = s.admin, s.create(record.Grant{Name: "bob", Role: record.RoleAdmin, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: 64, Has: runsEverything})
	return s
}

// reusing returns a command that asks for an earlier result. change can be nil.
func reusing(id string, change func(*record.TaskOptions)) *record.Submit {
	o := workOptions(kinds.Command, nil)
	o.Fingerprint = &record.WorkFingerprint{Sum: chunk.Hash{1}, Reuse: true}
	if change != nil {
		change(o)
	}
	return &record.Submit{ID: id, Job: id, Kind: record.Run, Inputs: 1, Options: o}
}

// submit submits a task, and checks from which task it has its result.
func (s *reuseScene) submit(token, id, from string, change func(*record.TaskOptions)) {
	s.t.Helper()
	s.want(record.OK, token, &record.OpenJob{ID: id, Work: string(kinds.Command)})
	s.want(record.OK, token, reusing(id, change))
	s.want(record.OK, token, &record.SealJob{ID: id, Inputs: 1})
	s.state = mustLoad(s.state.settled())
	t, j, reused := s.state.Task(id), s.state.Job(id), uint64(min(len(from), 1))
	if t.ReusedFrom() != from || t.State.Final() != (from != "") || j.Reuse.Inputs != reused || j.Done != reused {
		s.t.Errorf("task %s is %v with the result of %q, want that of %q; its job is %+v", id, t.State, t.ReusedFrom(), from, j)
	}
	if err := checkFiles(s.state); err != nil {
		s.t.Error(err)
	}
}

func (s *reuseScene) end(id string, c record.Complete) {
	s.t.Helper()
	c.Task, c.Attempt, c.Worker, c.Incarnation, c.Outcome = id, s.state.Task(id).Attempt, "n1", 1, []byte(id)
	s.want(record.OK, "", &c)
}

var succeeded = record.Complete{Status: record.Success, InputsDone: 1}

func TestReuseNeedsTheLevel(t *testing.T) {
	s := newReuseScene(t, since.ReusedResults-1)
	s.want(record.OK, s.alice, &record.OpenJob{ID: "a", Work: string(kinds.Command)})
	s.want(record.Invalid, s.alice, reusing("a", nil))
}

func TestReuseComparesTheWork(t *testing.T) {
	s := newReuseScene(t, since.ReusedResults)
	s.submit(s.alice, "failed", "", nil)
	s.submit(s.alice, "parent", "", nil)
	s.end("failed", record.Complete{Status: record.Permanent})
	s.end("parent", record.Complete{Status: record.Success, InputsDone: 1, Submits: []*record.Submit{{ID: "parent/1", Kind: record.Run}}})
	s.submit(s.alice, "first", "", func(o *record.TaskOptions) { o.Fingerprint.Reuse = false })
	s.end("first", succeeded)
	s.submit(s.bob, "foreign", "", nil)
	s.want(record.OK, "", uploadOf("file"))
	for i, change := range []func(*record.TaskOptions){
		func(o *record.TaskOptions) { o.Fingerprint.Reuse = false },
		func(o *record.TaskOptions) { o.Fingerprint.Sum[0]++ },
		func(o *record.TaskOptions) { o.Fingerprint.Declared[0]++ },
		func(o *record.TaskOptions) { o.Fingerprint.KeepsFiles = true },
		func(o *record.TaskOptions) { o.Attached = &record.Attachments{Input: manifestOf("file")} },
		func(o *record.TaskOptions) { o.Attached = &record.Attachments{Shared: manifestOf("file")} },
		func(o *record.TaskOptions) { o.Needs = append(o.Needs, "label:a=b") },
		func(o *record.TaskOptions) { o.Needs = append([]string{"grant:network"}, o.Needs...) },
		func(o *record.TaskOptions) { o.Requires = &record.Requirements{Amounts: resources.Amounts{CPUs: 2}} },
	} {
		s.submit(s.alice, fmt.Sprint("other", i), "", change)
	}
	s.submit(s.alice, "same", "first", func(o *record.TaskOptions) {
		o.Queue, o.Fingerprint.ForFold, o.Requires = "q", true, &record.Requirements{Amounts: resources.Amounts{CPUs: 1, Memory: 1 << 30}}
	})
	if got := string(s.state.Task("same").Outcome); got != "first" || s.state.Job("same").Finished == 0 || s.state.Job("first").Reuse.Asked || !s.state.Job("foreign").Reuse.Asked {
		t.Errorf("the outcome is %q, and the job %+v", got, s.state.Job("same"))
	}
}

// The files of a result last as long as any task that has them, and the input files are not needed
// again.
func TestReusedResultHasALifeOfItsOwn(t *testing.T) {
	s := newReuseScene(t, since.ReusedResults)
	withFiles := func(o *record.TaskOptions) {
		o.Fingerprint.KeepsFiles, o.Attached = true, &record.Attachments{Input: manifestOf("in")}
	}
	s.want(record.OK, "", uploadOf("in"))
	s.submit(s.alice, "a", "", withFiles)
	s.want(record.OK, "", uploadOf("out"))
	s.end("a", record.Complete{Status: record.Success, InputsDone: 1, Files: manifestOf("out")})
	s.submit(s.alice, "b", "a", withFiles)
	s.want(record.Duplicate, s.alice, reusing("b", withFiles))
	s.want(record.OK, s.alice, &record.RemoveTask{ID: "b"})
	s.submit(s.alice, "c", "a", withFiles)
	s.want(record.OK, s.alice, &record.RemoveTask{ID: "a"})
	s.submit(s.alice, "d", "a", withFiles)
	if s.state.Task("d").OutputFiles() == nil || s.state.Part(uploadOf("out").Hash) == nil {
		t.Error("the files are gone")
	}
	endEverything(s.state)
	s.want(record.OK, s.alice, &record.OpenJob{ID: "e", Work: string(kinds.Command)})
	s.want(record.Missing, s.alice, reusing("e", withFiles))
	if s.state.Part(uploadOf("out").Hash) != nil || s.state.rec.Get("t/d") != nil {
		t.Error("the files or the task remain")
	}
}

// A retry gives its result to later tasks, unless it had other CPUs.
func TestReuseOfARetry(t *testing.T) {
	for cpus, from := range []string{"a/r1", "a/r1", ""} {
		s := newReuseScene(t, since.ReusedResults)
		s.submit(s.alice, "a", "", nil)
		s.end("a", record.Complete{Status: record.Permanent})
		s.want(record.OK, "", &record.WorkerOffers{Worker: "n1", Incarnation: 1, Offer: record.Offer{Amounts: resources.Amounts{CPUs: 8, Memory: 1 << 40}}})
		s.want(record.OK, s.alice, &record.Replace{Job: "a", Round: 1, Task: "a", Items: []record.Replacement{{ID: "a/r1"}}, Last: true, CPUs: uint32(cpus)})
		s.end("a/r1", succeeded)
		s.submit(s.alice, "b", from, nil)
	}
}

// Jobs with equal inputs are open side by side, and tasks end at any time. No job gets two results
// from one run. Level 4 has that fault, and keeps it.
func TestARunServesOneInputOfAJob(t *testing.T) {
	tier.Gate(t)
	for level, wantRepeats := range map[uint64]bool{since.ReusedResults: true, since.SeparateRuns: false} {
		var reused, repeated int
		for seed := range uint64(20) {
			r, n := reuseEqualInputs(newReuseScene(t, level), rand.New(rand.NewPCG(seed, 1)))
			reused, repeated = reused+r, repeated+n
		}
		if reused < 100 || (repeated > 0) != wantRepeats {
			t.Errorf("level %d: %d inputs have reused a result, and %d got one that their job already had", level, reused, repeated)
		}
	}
}

// reuseEqualInputs submits the same work to random jobs. It counts the reused results, and those
// that a job got again.
func reuseEqualInputs(s *reuseScene, rnd *rand.Rand) (reused, repeated int) {
	type use struct{ job, run string }
	var jobs, running []string
	used := map[use]bool{}
	for n := range 60 {
		s.state.Advance(s.state.Clock + int64(rnd.IntN(2)))
		if len(running) > 0 && rnd.IntN(8) == 0 {
			s.end(running[0], succeeded)
			running = running[1:]
		}
		job := fmt.Sprint("job", n)
		if len(jobs) > 0 && rnd.IntN(4) == 0 {
			job = jobs[rnd.IntN(len(jobs))]
		} else {
			s.want(record.OK, s.alice, &record.OpenJob{ID: job, Work: string(kinds.Command)})
			jobs = append(jobs, job)
		}
		c := reusing(fmt.Sprint("task", n), nil)
		c.Job = job
		s.want(record.OK, s.alice, c)
		from := s.state.Task(c.ID).ReusedFrom()
		if from == "" {
			running = append(running, c.ID)
			used[use{job, c.ID}] = true
			continue
		}
		reused++
		if used[use{job, from}] {
			repeated++
		}
		used[use{job, from}] = true
	}
	return reused, repeated
}

// A task that must run ends the reuse of the earlier one, whether it waits, fails or is cancelled.
// Level 4 goes on with the earlier one.
func TestLaterRunEndsTheReuse(t *testing.T) {
	for level, from := range map[uint64]string{since.ReusedResults: "first", since.NamedFiles: ""} {
		for _, status := range []record.Status{record.Success, record.Permanent, record.Stopped} {
			s := newReuseScene(t, level)
			refresh := func(o *record.TaskOptions) { o.Fingerprint.Reuse = false }
			s.submit(s.alice, "first", "", nil)
			s.submit(s.alice, "slow", "", refresh)
			s.end("first", succeeded)
			if status == record.Success {
				s.submit(s.alice, "waiting", "", refresh)
			} else {
				s.end("slow", record.Complete{Status: status})
			}
			s.submit(s.alice, "last", from, nil)
		}
	}
}

func TestReuseComparesTheFilesThatARunHasLeft(t *testing.T) {
	with := func(terms record.ReuseTerms) func(*record.TaskOptions) {
		return func(o *record.TaskOptions) { o.Fingerprint.Terms = terms }
	}
	before, after := record.ReuseTerms{Named: chunk.Hash{1}}, record.ReuseTerms{Named: chunk.Hash{2}}
	for _, c := range []struct {
		left   chunk.Hash
		wanted record.ReuseTerms
		from   string
	}{
		{after.Named, after, "first"},
		{after.Named, before, ""},
		{chunk.Hash{}, before, ""}, // the worker is of an earlier release
		{after.Named, record.ReuseTerms{Named: after.Named, Job: "first"}, "first"},
		{after.Named, record.ReuseTerms{Named: after.Named, Job: "other"}, ""},
	} {
		s := newReuseScene(t, since.NamedFiles)
		s.submit(s.alice, "first", "", with(before))
		s.end("first", record.Complete{Status: record.Success, InputsDone: 1, Named: c.left})
		s.submit(s.alice, "second", c.from, with(c.wanted))
	}
	s := newReuseScene(t, since.NamedFiles-1)
	s.want(record.OK, s.alice, &record.OpenJob{ID: "a", Work: string(kinds.Command)})
	s.want(record.Invalid, s.alice, reusing("a", with(before)))
}

// Each of the equal inputs of a job reuses a run of its own, until the first one has run again.
func TestRepeatedInputsAreReused(t *testing.T) {
	s := newReuseScene(t, since.NamedFiles)
	job := func(id string, reuse bool, from ...string) {
		t.Helper()
		s.want(record.OK, s.alice, &record.OpenJob{ID: id, Work: string(kinds.Command)})
		for i, want := range from {
			c := reusing(fmt.Sprint(id, i), func(o *record.TaskOptions) { o.Fingerprint.Reuse, o.Fingerprint.Terms.Repeat = reuse, uint64(i) })
			c.Job = id
			s.want(record.OK, s.alice, c)
			s.state = mustLoad(s.state.settled())
			if got := s.state.Task(c.ID).ReusedFrom(); got != want {
				t.Fatalf("task %s has the result of %q, want that of %q", c.ID, got, want)
			}
			if want == "" {
				s.end(c.ID, succeeded)
			}
		}
	}
	job("a", true, "", "")
	job("b", true, "a0", "a1", "")
	job("c", true, "a0", "a1", "b2")
	before := s.state.Superseded(s.state.Task("b0"))
	job("d", false, "")
	if before || !s.state.Superseded(s.state.Task("b0")) || s.state.Superseded(s.state.Task("d0")) {
		t.Error("exactly the tasks before the later run must be superseded")
	}
	job("e", true, "d0", "", "")
}
