package features

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// programFarm is a farm of one node that allows programs and commands.
type programFarm struct {
	*tasks.Client
	ctx context.Context
}

// TestProgramsAndCommands uses them through the library, on one farm and with one build.
func TestProgramsAndCommands(t *testing.T) {
	tier.Gate(t)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	dir := t.TempDir()
	cluster, err := localfarm.Start(ctx, localfarm.ClusterOptions{Dir: filepath.Join(dir, "farm"), Binary: binary, Nodes: 1,
		Args: []string{"--slots", "4", "--allow", "programs", "--allow", "commands", "--work-dir", filepath.Join(dir, "work")}})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Stop()
	c, err := tasks.Options{Token: cluster.Token()}.Dial(ctx, cluster.Addrs()...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	f := programFarm{c, ctx}
	for s := (&tasks.Status{}); len(s.Workers) == 0 || s.Workers[0].Arch == ""; time.Sleep(10 * time.Millisecond) {
		s = must(c.Status(ctx))(t)
	}
	t.Run("command", f.testCommand)
	t.Run("map with files", f.testMapWithFiles)
	t.Run("failures and clashes", f.testFailures)
	t.Run("schedule", f.testSchedule)
	t.Run("inputs of cells", f.testInputsOfCells)
	t.Run("program", f.testProgram)
}

// must returns a function that ends a test after an error, and otherwise returns the value.
func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// folderWith returns a new folder with files, which are given as pairs of a name and a content.
func folderWith(t *testing.T, pairs ...string) string {
	dir := t.TempDir()
	for pair := range slices.Chunk(pairs, 2) {
		path := filepath.Join(dir, pair[0])
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(pair[1]), 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func expectFile(t *testing.T, dir, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
		t.Errorf("%s has %.50q (%v), want %.50q", name, got, err, want)
	}
}

// summary returns "INPUT=RESULT" or "INPUT!" for each input, and the error of the job.
func summary(results iter.Seq2[tasks.InputResult, error]) (string, error) {
	var words []string
	for x, err := range results {
		switch {
		case err != nil:
			return strings.Join(words, " "), err
		case int(x.Position) != len(words):
			return "", fmt.Errorf("result %d has the position %d", len(words), x.Position)
		case x.Err() != nil:
			words = append(words, fmt.Sprintf("%s!", x.Input))
		default:
			words = append(words, fmt.Sprintf("%s=%s", x.Input, x.Value))
		}
	}
	return strings.Join(words, " "), nil
}

func expectSummary(t *testing.T, results iter.Seq2[tasks.InputResult, error], want string) {
	t.Helper()
	if got, err := summary(results); err != nil || got != want {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

func expectConflict(t *testing.T, err error, says string) {
	t.Helper()
	if !errors.Is(err, tasks.ErrConflict) || !strings.Contains(err.Error(), says) {
		t.Errorf("got %v, want a conflict with %q", err, says)
	}
}

func (f programFarm) testCommand(t *testing.T) {
	t.Chdir(folderWith(t, "join", "#!/bin/sh\ncat data/a b >made; printf '\\377%s %s' \"$1\" \"$COLOUR\"", "disk/a", "from disk, "))
	task := tasks.Task{ID: "joined", Command: []string{"./join", "{} $x"}, Env: map[string]string{"COLOUR": "red"}, KeepFiles: true,
		Shared: map[string]string{"data": "disk"}, Files: map[string][]byte{"b": []byte("from memory")}}
	info := must(f.Run(f.ctx, task))(t)
	if out := must(tasks.CommandOutput(info.Value))(t); string(out) != "\xff{} $x red" || info.Kind != "command" || info.CreatedBytes == 0 {
		t.Errorf("output %q of %+v", out, info)
	}
	if err := f.SaveFiles(f.ctx, task.ID, "out"); err != nil {
		t.Fatal(err)
	}
	expectFile(t, "out", "made", "from disk, from memory")
	if in := must(f.TaskInput(f.ctx, task.ID))(t); !slices.Equal(in.Command, task.Command) || in.Env["COLOUR"] != "red" || !in.KeepFiles || in.SharedBytes == 0 {
		t.Errorf("input: %+v", in)
	}
	sent, ended := f.Transfers().Sent, make(chan error)
	task.ID = ""
	if err := f.RunAsync(f.ctx, task, func(_ *tasks.Info, err error) { ended <- err }); err != nil || <-ended != nil || f.Transfers().Sent != sent {
		t.Errorf("the same files again: %v, %+v", err, f.Transfers())
	}
	task.ID, task.Files = "joined", map[string][]byte{"b": []byte("other")}
	_, err := f.Submit(f.ctx, task)
	expectConflict(t, err, "files")
}

func (f programFarm) testMapWithFiles(t *testing.T) {
	large := string(bytes.Repeat([]byte("0123456789abcde\n"), 1<<16))
	dir, out := folderWith(t, "a", "1", "in/b c", "22", "large", large), t.TempDir()
	spec := tasks.Map{ID: "copies", Command: []string{"cp {} {}.copy; printf {#}; echo {} >&2"}, Shell: true, InputFiles: tasks.InputIsPath, InputDir: dir, KeepFiles: true}
	inputs := tasks.Values([]string{"a", "in/b c", "large"})
	const want = `"a"="1" "in/b c"="2" "large"="3"`
	for x, err := range f.Map(spec, inputs).ResultsWith(f.ctx, tasks.ResultOptions{OutDir: out}) {
		expectFile(t, out, "a.copy", "1")
		if err != nil || x.Stderr != "a\n" {
			t.Errorf("first result: %+v, %v", x, err)
		}
		break
	}
	expectSummary(t, f.Map(spec, inputs).ResultsWith(f.ctx, tasks.ResultOptions{OutDir: out}), want)
	sent := f.Transfers().SavedFiles
	later := t.TempDir()
	expectSummary(t, f.JobResultsWith(f.ctx, spec.ID, tasks.ResultOptions{OutDir: later}), want)
	for _, folder := range []string{out, later} {
		expectFile(t, folder, "in/b c.copy", "22")
		expectFile(t, folder, "large.copy", large)
	}
	job := must(f.JobHandle(spec.ID).Get(f.ctx))(t)
	if job.Kind != "command" || !job.KeepFiles || !strings.Contains(job.Command, "cp {} {}.copy") || f.Transfers().SavedFiles != sent+3 {
		t.Errorf("%+v, %+v", job, f.Transfers())
	}
	if err := f.Map(spec, inputs).Check(f.ctx); err != nil {
		t.Error(err)
	}
	other := spec
	other.Command = []string{"true"}
	expectConflict(t, f.Map(other, inputs).Check(f.ctx), "command")
	other = spec
	other.InputDir = folderWith(t, "a", "1", "in/b c", "23", "large", large)
	expectConflict(t, f.Map(other, inputs).Check(f.ctx), `input 1 ("in/b c")`)
	_, err := f.Map(other, inputs).Submit(f.ctx)
	expectConflict(t, err, "files")
	for _, err := range f.DropAll(f.ctx, tasks.Filter{Job: spec.ID, State: tasks.Succeeded}) {
		if err != nil {
			t.Error(err)
		}
	}
	if _, err := summary(f.JobResultsWith(f.ctx, spec.ID, tasks.ResultOptions{OutDir: later})); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("after the tasks were dropped: %v", err)
	}
}

func (f programFarm) testFailures(t *testing.T) {
	out := t.TempDir()
	// Input 2 fails until RetryJob gives it a task with another ID.
	spec := tasks.Map{ID: "flaky", Command: []string{`printf "$FARM_TASK $(cat seed)" >{}; test "$FARM_TASK" != flaky.1`}, Shell: true, KeepFiles: true,
		InputDir: folderWith(t, "seed", "7"), InputFiles: func(json.RawMessage) ([]string, error) { return []string{"seed"}, nil }}
	expectSummary(t, f.Map(spec, tasks.Values([]int{1, 2, 3})).ResultsWith(f.ctx, tasks.ResultOptions{OutDir: out}), `1="" 2! 3=""`)
	if _, err := os.Stat(filepath.Join(out, "2")); err == nil {
		t.Error("the file of a failed input has arrived")
	}
	must(f.JobHandle(spec.ID).Wait(f.ctx))(t)
	must(f.JobHandle(spec.ID).Retry(f.ctx))(t)
	expectSummary(t, f.JobResultsWith(f.ctx, spec.ID, tasks.ResultOptions{OutDir: out}), `1="" 2="" 3=""`)
	expectFile(t, out, "2", "flaky.1/r1 7")

	spec = tasks.Map{Command: []string{"printf {} >same"}, Shell: true, KeepFiles: true}
	got, err := summary(f.Map(spec, tasks.Values([]int{1, 2, 1})).ResultsWith(f.ctx, tasks.ResultOptions{OutDir: out}))
	expectConflict(t, err, "same")
	if got != `1="" 2="" 1=""` {
		t.Errorf("before the error: %s", got)
	}
	expectFile(t, out, "same", "1")
	expectFile(t, out, "farm-conflicts/input-1/same", "2")
}

func (f programFarm) testSchedule(t *testing.T) {
	must(f.Schedule(f.ctx, tasks.Schedule{Name: "show", Spec: "@yearly", Task: tasks.Task{Command: []string{"cat", "a"}, Files: map[string][]byte{"a": []byte("kept")}}}))(t)
	s := must(f.GetSchedule(f.ctx, "show"))(t)
	if s.Kind != "command" || s.SharedBytes == 0 {
		t.Errorf("%+v", s)
	}
	must(f.Schedule(f.ctx, tasks.Schedule{Name: s.Name, Spec: "0 0 29 2 *", Task: s.Task, Replace: true}))(t)
	if got := must(tasks.Result[string](f.ctx, f.Client, must(f.RunSchedule(f.ctx, s.Name))(t).ID))(t); got != "kept" {
		t.Errorf("the changed schedule prints %q", got)
	}
}

func (f programFarm) testInputsOfCells(t *testing.T) {
	spec := tasks.Map{ID: "quotients", Source: "func F(n int) int { return 6 / n }", Call: "F", Chunk: 3}
	const want = "1=6 0! 2=3 3=2 6=1"
	expectSummary(t, f.Map(spec, tasks.Values([]int{1, 0, 2, 3, 6})).ResultsWith(f.ctx, tasks.ResultOptions{}), want)
	expectSummary(t, f.JobResultsWith(f.ctx, spec.ID, tasks.ResultOptions{}), want)
}

const programSource = `package main

import (
	"fmt"
	"os"
)

var total int

func Add(n int) int { total += n; return total }

func Scale(n, by int) int { return n * by * tagged }

func Copy(path string) (int, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	return len(b), os.WriteFile(path+".copy", b, 0o644)
}

func main() {
	b, _ := os.ReadFile("greeting")
	fmt.Println(string(b), os.Args[1:])
}
`

func (f programFarm) testProgram(t *testing.T) {
	dir := folderWith(t, "go.mod", "module sample\n\ngo 1.26\n", "main.go", programSource, "tag.go", "//go:build ten\n\npackage main\n\nconst tagged = 10\n", "in", "four")
	program := must(f.Build(f.ctx, dir, tasks.BuildOptions{Tags: []string{"ten"}}))(t)
	if !slices.Equal(program.Archs(), []string{runtime.GOARCH}) || program.Size() == 0 {
		t.Errorf("%d bytes for %v", program.Size(), program.Archs())
	}
	info := must(f.Run(f.ctx, tasks.Task{Program: program, Argv: []string{"a", "b"}, Files: map[string][]byte{"greeting": []byte("hello")}}))(t)
	if info.Stdout != "hello [a b]\n" || info.Kind != "program" {
		t.Errorf("main: %+v", info)
	}
	sent := f.Transfers().Sent
	info = must(f.Run(f.ctx, tasks.Task{Program: program, Call: "Scale", Inputs: []json.RawMessage{[]byte("[2,3]")}}))(t)
	if len(info.Results) != 1 || string(info.Results[0]) != "60" || f.Transfers().Sent != sent {
		t.Errorf("a call: %+v, %+v", info, f.Transfers())
	}
	if _, err := f.Submit(f.ctx, tasks.Task{Program: program, Call: "Scales"}); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("an unknown function: %v", err)
	}
	run := f.Map(tasks.Map{Program: program, Call: "Scale", FoldNamespace: "sum", FoldCall: "Add", Files: map[string][]byte{"unused": nil}}, tasks.Values([][2]int{{1, 2}, {3, 4}}))
	expectSummary(t, run.ResultsWith(f.ctx, tasks.ResultOptions{}), "[1,2]=20 [3,4]=120")
	if sum, job := must(run.Fold(f.ctx))(t), must(f.JobHandle(run.ID).Get(f.ctx))(t); string(sum.Value) != "140" || job.Parameters != "n,by" || job.ProgramBytes != program.Size() {
		t.Errorf("the fold has %s in %+v", sum.Value, job)
	}
	out := t.TempDir()
	run = f.Map(tasks.Map{Program: program, Call: "Copy", InputFiles: tasks.InputIsPath, InputDir: dir, KeepFiles: true}, tasks.Values([]string{"in"}))
	expectSummary(t, run.ResultsWith(f.ctx, tasks.ResultOptions{OutDir: out}), `"in"=4`)
	expectFile(t, out, "in.copy", "four")
	must(f.Schedule(f.ctx, tasks.Schedule{Name: "main", Spec: "@yearly", Task: tasks.Task{Program: program, Argv: []string{"c"}}}))(t)
	if info := must(f.Run(f.ctx, must(f.GetSchedule(f.ctx, "main"))(t).Task))(t); info.Stdout != " [c]\n" {
		t.Errorf("the task of the schedule: %+v", info)
	}
}
