package compat

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/internal/released"
	"farm/internal/testutil/tier"
)

// documentedProgram is a module whose program and tests follow the manual of the last release.
const documentedProgram = "testdata/bakery"

// The program compiles with this version, and prints the same text as with the last release.
func TestDocumentedProgram(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	checkDocumentedProgram(t, buildDocumentedProgram(t), current, current)
}

// The tests of that program pass with the packages taskstest and farmtest of this version.
func TestDocumentedProgramsTests(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	goInModule(t, documentedProgram, "test", "-count=1", "-vet=off", ".")
}

// The program also works if only its library or only its farm has been upgraded. It is a client and
// a worker.
func TestDocumentedProgramBesideTheRelease(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	old := releaseBinary(t)
	t.Run("farm of the release", func(t *testing.T) { checkDocumentedProgram(t, buildDocumentedProgram(t), old, current) })
	t.Run("library of the release", func(t *testing.T) {
		program := filepath.Join(t.TempDir(), "program")
		needHistory(t, released.Last.BuildProgram(t.Context(), documentedProgram, program))
		checkDocumentedProgram(t, program, current, current)
	})
}

func buildDocumentedProgram(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "program")
	goInModule(t, documentedProgram, "run", "-exec", "cp -f", ".", program)
	return program
}

// checkDocumentedProgram runs the compiled program with a farm of the given command. The program
// also restores a backup of an embedded farm, and starts the result with the command for copies.
func checkDocumentedProgram(t *testing.T, program, binary, forCopies string) {
	needConfinement(t)
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(documentedProgram)); err != nil { // farm compiles a package of the module
		t.Fatal(err)
	}
	cmd := startDevOf(t, binary, dir, nil, "-n", "1").program(t, program, forCopies)
	cmd.Stderr = t.Output()
	got, err := cmd.Output()
	if want := readFile(t, filepath.Join(dir, "expected.txt")); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the program ended with %v and printed:\n%s\nIt must print:\n%s", err, got, want)
	}
}

// squareProgram has a function for jobs, and a function main for schedules.
const squareProgram = `package main

func Square(n int) int { return n * n }

func main() {}
`

// A job and a schedule of a program that the last release has stored continue when this version
// repeats their commands, although it compiles another executable from the same source.
func TestRepeatedCommandsOfTheRelease(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needConfinement(t)
	old := releaseBinary(t)
	stopped := &dev{dir: t.TempDir()}
	stopped.writeFile(t, "square/square.go", squareProgram)
	job := args{"map", "--id", "squares", "--chunk", "1", "--call", "Square", "./square"}
	schedule := args{"cron", "add", "yearly", "@yearly", "./square"}
	// The commands compile, which can take longer than commandTimeout.
	run := func(t *testing.T, farm *dev, binary, input string, command args) (string, error) {
		cmd := farm.program(t, binary, command...)
		cmd.Stdin, cmd.Stderr = strings.NewReader(input), t.Output()
		out, err := cmd.Output()
		return string(out), err
	}
	t.Run("the release stores them", func(t *testing.T) {
		farm := startDevOf(t, old, stopped.dir, nil, "-n", "1")
		if _, err := run(t, farm, old, "1\n2\nthree\n", job); err == nil {
			t.Error("the job has got all its inputs")
		}
		farm.mustRun(t, "job", "show", "squares")
		if _, err := run(t, farm, old, "", schedule); err != nil {
			t.Error(err)
		}
	})
	if t.Failed() {
		return
	}

	farm := startDev(t, stopped.dir, nil, "-n", "1")
	if got, err := run(t, farm, current, "1\n2\n3\n4\n", job); err != nil || got != "1\n4\n9\n16\n" {
		t.Errorf("the continued job has printed %q: %v", got, err)
	}
	if _, err := run(t, farm, current, "", schedule); err != nil {
		t.Errorf("the repeated schedule: %v", err)
	}
	farm.mustRun(t, "task", "wait", farm.mustRun(t, "cron", "run-now", "-o", "{{.id}}", "yearly"))

	farm.writeFile(t, "square/square.go", strings.Replace(squareProgram, "n * n", "n * n * n", 1))
	for _, command := range []args{job, schedule} {
		_, err := run(t, farm, current, "1\n2\n3\n4\n", command)
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != exitRefused {
			t.Errorf("farm %q with other code must be a conflict, but has ended with %v", command, err)
		}
	}
}

// building lets one test at a time build a program, so that a second one finds it in Go's cache.
var building sync.Mutex

// buildProgram compiles a list of files with the current library, and returns the path of the
// program. Like localfarm.Build, it uses "go run", which keeps the linked program in the cache.
func buildProgram(t *testing.T, files ...string) string {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	program := filepath.Join(t.TempDir(), "program")
	line := slices.Concat([]string{"run", "-exec", "cp -f"}, files, []string{program})
	if out, err := exec.CommandContext(t.Context(), "go", line...).CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return program
}

// buildStoredService compiles a file from the data of a release. It corrects the import of the
// library first, as a user does after "make module-path".
func buildStoredService(t *testing.T, file string) string {
	t.Helper()
	const archived, present = `"farm` + `/tasks"`, `"farm/tasks"` // the rename changes only the second
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, []byte(strings.ReplaceAll(string(text), archived, present)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return buildProgram(t, file)
}

// goInModule runs the go command in the folder of a module that imports the current library.
func goInModule(t *testing.T, dir string, args ...string) {
	t.Helper()
	checkout, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	workspace := "GOWORK=" + filepath.Join(t.TempDir(), "go.work")
	for _, line := range [][]string{{"work", "init", checkout, filepath.Join(checkout, "chaos", "compat", dir)}, args} {
		cmd := exec.CommandContext(t.Context(), "go", line...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), workspace)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %q: %v\n%s", line, err, out)
		}
	}
}
