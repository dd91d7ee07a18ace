package program_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/internal/worker/internal/program"
	"farm/tasks"
)

// seen is the result of the function Steps.
type seen struct {
	process, files string
	temporary      int
}

func parseSeen(t testing.TB, result []byte) (s seen) {
	t.Helper()
	var text string
	if err := json.Unmarshal(result, &text); err != nil {
		t.Fatal(err)
	}
	open, end := strings.Index(text, "["), strings.Index(text, "]")
	s.process, s.files = text[:open-1], text[open+1:end]
	if _, err := fmt.Sscan(text[end+1:], &s.temporary); err != nil {
		t.Fatal(err)
	}
	return s
}

// job gives a machine the tasks of one job, one after the other.
type job struct {
	*machine
	tasks     int
	keepFiles bool
	last      *api.Complete
}

// newJob starts a job. All have the same ID. memory can be 0.
func (m *machine) newJob(memory int64) *job {
	spec := &api.JobSpec{Call: "Steps"}
	m.adjust = func(a *api.Assign) {
		a.Job, a.Spec, a.Resources = "job", spec, &api.Resources{Memory: memory}
		spec = nil
	}
	return &job{machine: m}
}

func (j *job) nextTask() string {
	j.tasks++
	return fmt.Sprintf("j%p.%d", j, j.tasks)
}

// steps runs one task with these inputs, which must succeed.
func (j *job) steps(inputs ...string) (list []seen) {
	j.Helper()
	work := &api.Work{KeepFiles: j.keepFiles}
	for _, in := range inputs {
		work.Inputs = append(work.Inputs, encode(in)[0])
	}
	j.assign(j.nextTask(), work)
	j.last = j.await(func(in *api.FromWorker) bool { return len(in.Completes) > 0 }).Completes[0]
	if j.last.Ending != api.Ending_SUCCESS {
		j.Fatalf("the report for %q is %v", inputs, j.last)
	}
	j.say(&api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: j.last.Task, Attempt: 1}}})
	for _, r := range j.last.Outcome.Results {
		list = append(list, parseSeen(j, r))
	}
	return list
}

// generated runs random inputs in batches of random sizes, and returns the inputs and their
// results.
func (j *job) generated(random *rand.Rand, choices ...string) (inputs []string, results []seen) {
	j.Helper()
	for range 6 {
		first := len(inputs)
		for range 1 + random.IntN(4) {
			inputs = append(inputs, choices[random.IntN(len(choices))])
		}
		results = append(results, j.steps(inputs[first:]...)...)
	}
	return inputs, results
}

func TestRemainsLastExactlyAsLongAsTheJob(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	var processes []string
	for seed := range seeds.Range(1, 4) {
		choices := []string{"", "database", "tidy-temp", []string{"create", "linger"}[seed%2]}
		inputs, results := m.newJob(0).generated(rand.New(rand.NewPCG(seed, 0)), choices...)
		want := seen{process: results[0].process}
		for i, got := range results {
			want.files = map[string]string{"create": "new"}[inputs[i]]
			if got != want {
				t.Fatalf("seed %d: input %d of %q sees %+v, want %+v", seed, i, inputs, got, want)
			}
		}
		if slices.Contains(processes, want.process) {
			t.Fatalf("seed %d: the job has the process of an earlier one with its ID", seed)
		}
		processes = append(processes, want.process)
	}
}

func TestLingeringGoroutineGivesNoInputItsFiles(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	for seed := range seeds.Range(1, 4) {
		inputs, results := m.newJob(0).generated(rand.New(rand.NewPCG(seed, 0)), "linger", "linger", "stray-file", "create", "database")
		for i, got := range results {
			if want := map[string]string{"create": "new"}[inputs[i]]; got.files != want {
				t.Fatalf("seed %d: input %d of %q has the files %q", seed, i, inputs, got.files)
			}
		}
	}
}

func TestLingeringGoroutineActsForNoOtherInput(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	for step, subtasks := range map[string]int{"submit stray-submit": 1, "submit stray-file": 1, "stray-panic": 0} {
		j := m.newJob(0)
		j.steps("linger")
		j.steps(step)
		if got := len(j.last.Submits); got != subtasks {
			t.Errorf("%s in a later task: %d subtasks", step, got)
		}
		if subtasks == 0 {
			continue
		}
		j.steps("submit linger", step, "")
		if got := len(j.last.Submits); got != 1+subtasks {
			t.Errorf("%s in the same task: %d subtasks", step, got)
		}
	}
	u := use(t, sample)
	u.texts(tasks.Task{Call: "Steps", Inputs: encode("linger", "stray-checkpoint")})
}

func TestOutputBesideALingeringGoroutineIsMarked(t *testing.T) {
	tier.Nightly(t)
	j := startMachine(t, 0).newJob(0)
	for _, c := range []struct {
		steps  string
		marked bool
	}{{"database", false}, {"linger stray-print", false}, {"", false}, {"stray-print", true}} {
		j.steps(c.steps)
		if got := string(j.last.Outcome.Stderr); strings.Contains(got, "goroutines of earlier calls") != c.marked {
			t.Errorf("%q: standard error is %q", c.steps, got)
		}
	}
}

func TestRemainsThatEndAProcess(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	for _, c := range []struct {
		steps            string
		keepFiles, lasts bool
	}{{"database", true, true}, {"temp", false, false}, {"linger", true, false}, {"linger create", false, false}, {"journal", false, false}} {
		j := m.newJob(0)
		j.keepFiles = c.keepFiles
		first, second := j.steps(c.steps)[0], j.steps(c.steps)[0]
		if (first.process == second.process) != c.lasts || first.files != second.files {
			t.Errorf("%+v: first %+v, then %+v", c, first, second)
		}
	}
	got := m.newJob(0).steps("goroutines", "goroutines", "goroutines", "")
	if got[0].process != got[2].process || got[2].process == got[3].process {
		t.Errorf("leaked goroutines: %+v", got)
	}
}

// Each call finds exactly what it would find as the first call of a process: its own files, and a
// cache that is filled once.
func TestCallFindsTheTemporaryFilesOfANewProcess(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	want := map[string]int{"temp": 1, "cache": 1, "temp cache": 2}
	j := m.newJob(0)
	inputs, results := j.generated(rand.New(rand.NewPCG(1, 0)), "", "home", "temp", "cache", "temp cache")
	for i, got := range results {
		if got.temporary != want[inputs[i]] {
			t.Errorf("input %d of %q finds %d files", i, inputs, got.temporary)
		}
	}
	got := j.steps("cache", "cache")
	if notice := j.last.Outcome.Notice; got[1].temporary != 1 || !strings.Contains(notice, "os.UserCacheDir") {
		t.Errorf("the calls see %+v, and the notice is %q", got, notice)
	}
}

func TestCallFindsOnlyItsOwnTemporaryFilesAndThoseOfInit(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	task := tasks.Task{Call: "Steps", Inputs: encode("temp", "temp", "temp"), Files: map[string][]byte{"init": []byte("temp")}}
	for _, result := range u.run(task).Results {
		if got := parseSeen(t, result); got.temporary != 2 {
			t.Errorf("the call sees %+v", got)
		}
	}
}

func TestFilesOfInitLast(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	for how, want := range map[string]seen{"temp": {files: "init new", temporary: 1}, "file": {files: "init new of-init"}} {
		task := tasks.Task{Call: "Steps", Inputs: encode("create", "create"), Files: map[string][]byte{"init": []byte(how)}}
		for _, result := range append(u.run(task).Results, u.run(task).Results...) {
			got := parseSeen(t, result)
			if got.files != want.files || got.temporary != want.temporary {
				t.Errorf("%s: %+v", how, got)
			}
		}
	}
}

func TestRemainsFailNoLaterInput(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	j := m.newJob(200 << 20)
	first := j.steps("memory")[0]
	if j.steps("")[0] != first {
		t.Error("the process has not lasted with its memory")
	}
	j.steps("more-memory")

	j = m.newJob(0)
	first = j.steps("disk")[0]
	if got := j.steps("disk")[0]; got.process == first.process {
		t.Errorf("after a full folder: %+v", got)
	}
	j.assign(j.nextTask(), &api.Work{Inputs: [][]byte{[]byte(`"disk disk"`)}})
	r := m.await(func(in *api.FromWorker) bool { return len(in.Completes) > 0 }).Completes[0]
	if !strings.Contains(r.GetOutcome().GetError().GetMessage(), "--folder-size") {
		t.Errorf("an input that is too large by itself: %v", r)
	}
}

func TestTemporaryFilesEndWithTheirProcess(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	for name, end := range map[string]func(j *job, pid int){
		"killed": func(_ *job, pid int) { m.must(syscall.Kill(pid, syscall.SIGKILL)) },
		"idle":   func(*job, int) { m.executor.Tick(time.Now().Add(2 * program.IdleTime)) },
		"voided": func(j *job, _ int) {
			task := j.nextTask()
			m.hold(task)
			m.say(&api.Instruction{Do: &api.Instruction_Voided{Voided: &api.AttemptRef{Task: task, Attempt: 1}}})
		},
	} {
		j := m.newJob(0)
		pid := pidOf(j.steps("database linger disk")[0].process)
		folder, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
		m.must(err)
		end(j, pid)
		m.awaitDeath(pid)
		if got := j.steps("temp")[0]; got.temporary != 1 {
			t.Errorf("%s: the next process sees %+v", name, got)
		}
		for begun := time.Now(); exists(folder + ".tmp"); time.Sleep(time.Millisecond) {
			if time.Since(begun) > program.IdleTime/2 {
				t.Fatalf("%s: the temporary folder remains", name)
			}
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// The leader sends the description of a job again after its end, and the worker takes that for
// another job.
func TestJobThatHasEndedLeavesNoProcess(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	run, results := u.mapAll(tasks.Map{Call: "Refuse"}, encode(1))
	_, err := u.JobHandle(run.ID).Wait(t.Context())
	u.must(err)
	_, err = u.JobHandle(run.ID).Retry(t.Context())
	u.must(err)
	_, err = u.JobHandle(run.ID).Wait(t.Context())
	u.must(err)
	for r, err := range u.JobResultsWith(t.Context(), run.ID, tasks.ResultOptions{}) {
		u.must(err)
		if r.Error.Message == results[0].Error.Message {
			t.Errorf("both rounds have run in process %s", r.Error.Message)
		}
	}
}
