package program_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/base/wire"
	"farm/internal/program/protocol"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// process returns the name of the process that runs a task.
func (u user) process(t tasks.Task) string {
	u.Helper()
	t.Call, t.Inputs = "Leave", encode("")
	return u.texts(t)[0]
}

func pidOf(process string) int {
	text, _, _ := strings.Cut(process, "-")
	pid, _ := strconv.Atoi(text)
	return pid
}

// expectFailure fails the test unless the task has failed with the kind, and with the text in its
// message.
func (u user) expectFailure(info *tasks.Info, kind, text string) {
	u.Helper()
	if e := info.Error; e == nil || e.Kind != kind || !strings.Contains(e.Message, text) {
		u.Errorf("state %v, error %+v; want %s with %q", info.State, e, kind, text)
	}
}

func TestProcessesAreSharedOnlyAmongEqualTasks(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	token, _, err := u.CreateToken(t.Context(), tasks.TokenOptions{Name: "other" + tasks.NewID(), Role: "admin"})
	u.must(err)
	other := u
	other.Client, err = tasks.Options{Token: token}.Dial(t.Context(), shared.farm.Addrs()...)
	u.must(err)
	defer other.Close()
	first := u.process(tasks.Task{})
	for name, process := range map[string]func() string{
		"token":  func() string { return other.process(tasks.Task{}) },
		"files":  func() string { return u.process(tasks.Task{Files: map[string][]byte{"a": nil}}) },
		"grants": func() string { return u.process(tasks.Task{Grants: []string{"read:data"}}) },
		"CPUs":   func() string { return u.process(tasks.Task{CPUs: 1}) },
		"memory": func() string { return u.process(tasks.Task{Memory: 100 << 20}) },
	} {
		if a, b := process(), process(); a == first || a != b {
			t.Errorf("other %s: processes %s and %s after %s", name, a, b, first)
		}
		if again := u.process(tasks.Task{}); again != first {
			t.Errorf("after other %s: process %s instead of %s", name, again, first)
		}
	}
}

func TestReplacedGrantGetsANewProcess(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	task := tasks.Task{Grants: []string{"read:data"}}
	first := u.process(task)
	granted := filepath.Join(shared.dir, "granted")
	u.must(os.Rename(granted, granted+tasks.NewID()))
	u.must(os.Mkdir(granted, 0o700))
	if a, b := u.process(task), u.process(task); a == first || a != b {
		t.Errorf("processes %s and %s after %s", a, b, first)
	}
}

func TestProcessThatDiesInThePoolFailsNoTask(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	first := u.process(tasks.Task{})
	u.must(syscall.Kill(pidOf(first), syscall.SIGKILL))
	for syscall.Kill(pidOf(first), 0) == nil {
		time.Sleep(time.Millisecond)
	}
	if u.process(tasks.Task{}) == first {
		t.Error("the process has survived")
	}
}

func TestProcessThatComputesInThePoolEnds(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	own := map[string][]byte{"computes": nil}
	idle := u.process(tasks.Task{})
	first := u.process(tasks.Task{Files: own})
	u.must(u.run(tasks.Task{Call: "Conceal", Files: own, Inputs: encode(response(2, one))}).Err())
	for syscall.Kill(pidOf(first), 0) == nil {
		time.Sleep(time.Millisecond)
	}
	if u.process(tasks.Task{}) != idle {
		t.Error("the process has lived as long as one that rests")
	}
}

func TestRemainsDoNotOutlastATaskWithoutAJob(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	for _, what := range []string{"goroutine", "file", "memory"} {
		if before := u.texts(tasks.Task{Call: "Leave", Inputs: encode(what)})[0]; u.process(tasks.Task{}) == before {
			t.Errorf("the process was used again with its %s", what)
		}
	}
	if p := u.texts(tasks.Task{Call: "Leave", Inputs: encode("", "goroutine", "", "")}); p[0] != p[3] {
		t.Errorf("the processes of a batch: %v", p)
	}
	u.texts(tasks.Task{Call: "Leave", Inputs: encode(slices.Repeat([]any{"file"}, 1100)...)}) // more than a process can open
}

func TestEachInputStartsInTheSameFolder(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	for want, task := range map[string]tasks.Task{
		"":         {Inputs: encode("create", "", "temp", "create", "temp")},
		"d= d/f=x": {Inputs: encode("create", "below", "change", "", "remove", "chdir", "temp", "chdir"), Files: map[string][]byte{"d/f": []byte("x")}},
	} {
		task.Call = "Soil"
		found := u.texts(task)
		for _, in := range task.Inputs { // the same across tasks
			found = append(found, u.texts(tasks.Task{Call: "Soil", Inputs: []json.RawMessage{in}, Files: task.Files})...)
		}
		for i, got := range found {
			if got != want {
				t.Errorf("input %d finds %q, want %q", i, got, want)
			}
		}
	}
}

func TestTaskNamesAFileThatItLoses(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	for inputs, want := range map[string]string{"": "", "temp,remove,chdir": "", "change": "d/f", "change,,": "d/f", ",change": "d/f"} {
		task := tasks.Task{Call: "Soil", Files: map[string][]byte{"d/f": []byte("x")}, DiscardFiles: true}
		for in := range strings.SplitSeq(inputs, ",") {
			task.Inputs = append(task.Inputs, encode(in)...)
		}
		if info := u.run(task); info.Err() != nil || info.Discarded != want {
			t.Errorf("inputs %q: %q, want %q; %v", inputs, info.Discarded, want, info.Err())
		}
	}
	if info := u.run(tasks.Task{Call: "Soil", Inputs: encode("create"), KeepFiles: true}); info.Discarded != "" || info.CreatedBytes == 0 {
		t.Errorf("with KeepFiles: %+v", info)
	}
}

func TestFunctionMain(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	main := func(args ...string) *tasks.Info { return u.run(tasks.Task{Argv: args}) }
	a, b := main("a", "b c", ""), main("a", "b c", "")
	if a.Err() != nil || !strings.HasPrefix(a.Stdout, `["a" "b c" ""] `) || a.Stdout == b.Stdout {
		t.Errorf("%v, %q, then %q", a.Err(), a.Stdout, b.Stdout)
	}
	for _, code := range []string{"1", "2", "121"} {
		u.expectFailure(main("exit", code), "exit", "exit status "+code)
	}
	info := main("panic")
	u.expectFailure(info, "crash", "panic: in main")
	if info.Error == nil || len(info.Error.Stack) == 0 || !strings.HasPrefix(info.Error.Stack[0], "sample/main.go:") {
		t.Errorf("%+v", info.Error)
	}
	if info := main("flood"); info.StdoutCut || strings.Count(info.Stdout, "0123456\n") != 1<<17 {
		t.Errorf("%d bytes of output", len(info.Stdout))
	}
	for code, exists := range []bool{true, false} {
		id := tasks.NewID()
		main("submit", id, fmt.Sprint(code))
		if info, err := u.Wait(t.Context(), id); (err == nil && info.Err() == nil) != exists {
			t.Errorf("the subtask after exit status %d: %v, %v", code, info, err)
		}
	}
	u.expectFailure(u.run(tasks.Task{Argv: []string{"close"}, Timeout: 50 * time.Millisecond}), "timeout", "50ms")
}

func TestStart(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	start := func(how string) tasks.Task {
		return tasks.Task{Call: "Square", Inputs: encode(3), Files: map[string][]byte{"init": []byte(how)}, Args: map[string]string{"a": "value"}}
	}
	u.expectFailure(u.run(start("panic")), "crash", "the program failed while it started: panic: in init")
	u.expectFailure(u.run(start("arg")), "crash", "farm.Arg: no task is running")
	if info := u.run(start("print")); info.Stdout != "in init\n" || fmt.Sprintf("%s", info.Results) != "[9]" {
		t.Errorf("%q, %s, %v", info.Stdout, info.Results, info.Err())
	}
	main := start("arg")
	main.Call, main.Inputs, main.Argv = "", nil, []string{"a"}
	if info := u.run(main); !strings.HasPrefix(info.Stdout, "value\n") {
		t.Errorf("%q, %v", info.Stdout, info.Err())
	}
}

func TestCancelEndsTheProcess(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	before := u.process(tasks.Task{})
	task, err := u.Submit(t.Context(), tasks.Task{Program: u.program, Call: "Wait"})
	u.must(err)
	var output, progress bool
	for e, err := range u.Watch(t.Context(), task.ID) {
		u.must(err)
		output, progress = output || e.Output != nil, progress || e.Progress != nil
		if output && progress {
			break
		}
	}
	_, err = u.Cancel(t.Context(), task.ID)
	u.must(err)
	if u.process(tasks.Task{}) == before || syscall.Kill(pidOf(before), 0) == nil {
		t.Error("the process has survived")
	}
}

func TestCheckpoints(t *testing.T) {
	tier.Gate(t)
	u := use(t, sample)
	if got := u.texts(tasks.Task{Call: "Resume", Inputs: encode(7, 8), Retries: 4, Backoff: -1}); !slices.Equal(got, []string{"7 {2 NaN} 5", "8 {2 NaN} 5"}) {
		t.Error(got)
	}
}

func TestMemory(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	touch := func(n int) *tasks.Info { return u.run(tasks.Task{Call: "Touch", Inputs: encode(n), Memory: 64 << 20}) }
	if info := touch(40); info.Err() != nil || info.Usage.PeakMemory < 40<<20 || info.Usage.CPU <= 0 {
		t.Errorf("%v, %+v", info.Err(), info.Usage)
	}
	for _, n := range []int{120, 500} { // below and above the limit of the kernel
		u.expectFailure(touch(n), "memory", "out of memory: limit 64MiB")
	}
}

func TestResultOfAnotherTask(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	id := u.run(tasks.Task{Source: "6*7"}).ID
	info := u.run(tasks.Task{Call: "After", Inputs: encode(id, "other"), After: []string{id}})
	u.expectFailure(info, "call", "does not run after task other")
	if len(info.Results) == 0 || string(info.Results[0]) != "42" {
		t.Errorf("%s", info.Results)
	}
}

func TestSubtaskWithOptions(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	parent := u.run(tasks.Task{Call: "SubmitOnce"})
	u.must(parent.Err())
	child, err := u.Get(t.Context(), parent.ID+"/1")
	u.must(err)
	if child.Options.FailAfterLosses != 1 {
		t.Errorf("the subtask has the options %+v", child.Options)
	}
}

func TestSubtasks(t *testing.T) {
	tier.Gate(t)
	u := use(t, sample)
	submit := func(task string) *tasks.Info {
		return u.run(tasks.Task{Call: "Submit", Inputs: []json.RawMessage{[]byte(task)}, Grants: []string{"read:data"}, Files: map[string][]byte{"f": []byte("x")}})
	}
	for task, want := range map[string]string{
		`{"Call": "Soil", "Inputs": ["\"\""], "Priority": 3}`:                  `program [read:data] ["data= f=x"] <nil>`,
		`{"Source": "func F() int { return 1 }", "Call": "F", "Engine": "vm"}`: `cell [] [1] <nil>`,
		`{"Call": "Missing"}`: `program [read:data] [] compile: Missing is not a function`,
	} {
		info := submit(task)
		u.must(info.Err())
		var answer [2]string
		u.must(json.Unmarshal(info.Results[0], &answer))
		sub, err := u.Wait(t.Context(), answer[0])
		if sub == nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%s %s %s %v", sub.Kind, sub.Grants, sub.Results, sub.Err()); !strings.HasPrefix(got, want) || !strings.Contains(answer[1], "submit after the last checkpoint") {
			t.Errorf("%s: %s, want %s; checkpoint: %s", task, got, want, answer[1])
		}
	}
	for task, want := range map[string]string{
		`{}`: "set Source, Call or Handler", `{"Call": "F", "InJob": true}`: "does not belong to a job", `{"Call": "F", "Inputs": ["{"]}`: "input 1 is not valid JSON",
		`{"Call": "F", "Retries": -1}`: "Retries", `{"Call": "F", "Files": {"a": ""}}`: "no Files",
	} {
		u.expectFailure(submit(task), "invalid", want)
	}
	u.expectFailure(u.run(tasks.Task{Call: "Split", Inputs: encode(501)}), "limit", "501 is over the limit of 500")
	run, _ := u.mapAll(tasks.Map{Call: "Split"}, encode(3))
	if job, err := u.JobHandle(run.ID).Wait(t.Context()); err != nil || job.Succeeded != 8 {
		t.Errorf("%+v, %v", job, err)
	}
}

var one = protocol.Result{JSON: []byte("1")}

// response returns the response to the request with this number.
func response(number uint64, results ...protocol.Result) []byte {
	return (&protocol.Response{Number: number, Results: results}).Append(nil)
}

// The real response follows the forged one, and must not become the result of the next task.
func TestSurplusResponseHarmsNoLaterTask(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	own := map[string][]byte{"surplus": nil}
	u.must(u.run(tasks.Task{Call: "Forge", Files: own, Inputs: encode([]any{protocol.FrameResponse, response(1, one), 1})}).Err())
	if info := u.run(tasks.Task{Call: "Square", Files: own, Inputs: encode(3)}); fmt.Sprintf("%s", info.Results) != "[9]" || info.Attempt != 1 {
		t.Errorf("%s, %v", info.Results, info.Err())
	}
}

func TestNonsenseFailsOnlyItsTask(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	own := map[string][]byte{"nonsense": nil} // each case gets a new process
	for name, frame := range map[string][]any{
		"type":             {99, nil, 1},
		"ready":            {protocol.FrameReady, []byte{1}, 1},
		"no results":       {protocol.FrameResponse, response(1), 1},
		"two results":      {protocol.FrameResponse, response(1, one, one), 1},
		"no JSON":          {protocol.FrameResponse, response(1, protocol.Result{JSON: []byte("{")}), 1},
		"no UTF-8":         {protocol.FrameResponse, response(1, protocol.Result{JSON: []byte("\"\xff\"")}), 1},
		"no fold":          {protocol.FrameResponse, response(1, protocol.Result{JSON: one.JSON, Encoded: one.JSON}), 1},
		"other request":    {protocol.FrameResponse, response(0, one), 1},
		"cleaning":         {protocol.FrameClean, nil, 1},
		"progress":         {protocol.FrameProgress, []byte{1}, 1},
		"subtask":          {protocol.FrameSubmit, wire.AppendString([]byte{0}, "["), 1},
		"input of subtask": {protocol.FrameSubmit, wire.AppendString([]byte{1}, `{"Call":"F"}`), 1},
	} {
		t.Log(name)
		u.expectFailure(u.run(tasks.Task{Call: "Forge", Files: own, Inputs: encode(frame)}), "crash", "broke its connection")
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 12 {
		b := []byte{byte(1 + random.IntN(12)), 0, 0, 0, byte(random.IntN(8))}
		for range random.IntN(16) {
			b = append(b, byte(random.IntN(256)>>random.IntN(8)))
		}
		if info := u.run(tasks.Task{Call: "Scribble", Inputs: encode(b)}); info.Error == nil || info.Attempt != 1 {
			t.Errorf("%v: %+v", b, info)
		}
	}
	u.process(tasks.Task{})
}

// A program can describe only the fields of farm.Task.
func TestForgedSubtaskGetsNoRights(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	id := tasks.NewID()
	forged := fmt.Sprintf(`{"ID": %q, "Call": "Square", "Inputs": ["2"], "Kind": "command", "Grants": ["read:data"], "Needs": ["grant:read:data"], "Argv": ["true"]}`, id)
	u.must(u.run(tasks.Task{Call: "Forge", Inputs: encode([]any{protocol.FrameSubmit, wire.AppendString([]byte{0}, forged), 1})}).Err())
	if sub, err := u.Wait(t.Context(), id); err != nil || sub.Kind != "program" || len(sub.Grants) > 0 {
		t.Errorf("%+v, %v", sub, err)
	}
}

// spin is the function Spin of the program.
func spin(steps int) (x uint64) {
	for i := range steps {
		x = (x^x>>29)*0xbf58476d1ce4e5b9 + uint64(i)
	}
	return x
}

// BenchmarkComputeBound reports the time of a job as a multiple of the time of the same calls in
// this process.
func BenchmarkComputeBound(b *testing.B) {
	const inputs, steps = 20, 200_000_000
	u := use(b, sample)
	var plain, job time.Duration
	for b.Loop() {
		began := time.Now()
		var want uint64
		for range inputs {
			want = spin(steps)
		}
		plain, began = plain+time.Since(began), time.Now()
		for r, err := range u.Map(tasks.Map{Program: u.program, Call: "Spin"}, tasks.Values(slices.Repeat([]int{steps}, inputs))).Results(b.Context()) {
			if err != nil || string(r) != fmt.Sprint(want) {
				b.Fatalf("%s, %v", r, err)
			}
		}
		job += time.Since(began)
	}
	b.ReportMetric(job.Seconds()/plain.Seconds(), "times-plain")
}

func TestFilesAtHomeAreReportedOnce(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	for _, c := range [][2]string{{".settings", ""}, {"result", "$HOME/result"}, {"", ""}} {
		if info := u.run(tasks.Task{Call: "WriteAtHome", Inputs: encode(c[0])}); info.Err() != nil || info.Discarded != c[1] {
			t.Errorf("after %q, the task has discarded %q: %v", c[0], info.Discarded, info.Err())
		}
	}
}
