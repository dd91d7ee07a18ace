// Command gotest measures how much of Go farm supports. It runs each `// run` program of
// GOROOT/test as a cell, and compares the output with the expected output of go run.
//
// Each program runs in a child process with a time limit, because it can end its process. There
// are three classes:
//
//   - passed: the program ends without an error and prints the text of its .out file. If it has
//     none, it prints nothing. Warnings of farm do not count as output.
//   - refused: farm reports that it does not support the program.
//   - wrong: everything else, such as other output, a failure, a crash, or a program that does
//     not end.
//
// Developers and CI use this command. It needs a Go installation, and never runs a program in its
// own process.
package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/build/constraint"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	ns "farm/internal/namespace"
)

const (
	// TimeLimit is the default limit of a program's processor time, so that other load on the
	// machine has little influence. The limit of elapsed time is waitFactor times that.
	TimeLimit  = 10 * time.Second
	waitFactor = 5
	// MaxReason limits the stored reason for a program that did not pass, in bytes.
	MaxReason = 500
	// childVar is the environment variable that makes this command a child process, which runs the
	// named file itself.
	childVar = "FARM_GOTEST_FILE"
	// limitVar has the child's limit of processor time, in seconds.
	limitVar = "FARM_GOTEST_SECONDS"
	// engineVar has the name of the engine on which the child runs the program.
	engineVar = "FARM_GOTEST_ENGINE"
)

// enginePrograms is an additional value of the flag -engine. It runs programs on the virtual
// machine directly, not as cells, and so without the restrictions of cells.
const enginePrograms = "programs"

// Classes of programs.
const (
	Passed  = "passed"
	Refused = "refused"
	Wrong   = "wrong"
)

// programResult is the result of one program.
type programResult struct {
	File   string `json:"file"` // path below GOROOT/test
	Class  string `json:"class"`
	Reason string `json:"reason,omitempty"`
}

// timeLimit is the limit of a program's processor time.
var timeLimit = TimeLimit

func main() {
	if file := os.Getenv(childVar); file != "" {
		os.Exit(runChild(file))
	}
	root := flag.String("root", "", "`folder` of the programs (default GOROOT/test)")
	sample := flag.Int("sample", 1, "run every n-th program")
	out := flag.String("out", "", "write the outcomes as JSON to this `file`")
	parallel := flag.Int("parallel", 2, "number of programs that run at the same time")
	only := flag.String("only", "", "run only programs whose path contains this `text`")
	maxWrong := flag.Int("wrong", -1, "fail if more programs than this are wrong; -1 means no limit")
	flag.DurationVar(&timeLimit, "time", TimeLimit, "limit of a program's processor time")
	engine := flag.String("engine", "vm", "`engine` for cells: vm or yaegi; or "+enginePrograms+" to run on the virtual machine without the restrictions of cells")
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "gotest: unexpected argument %q: use -only to choose programs\n", flag.Arg(0))
		os.Exit(2)
	}
	if err := selectEngine(ns.ParseEngine(*engine)); err != nil {
		fmt.Fprintln(os.Stderr, "gotest:", err)
		os.Exit(1)
	}
	err := run(*root, *only, *out, *sample, *parallel, *maxWrong)
	if file := os.Getenv(exportsVar); file != "" { // selectEngine has created it
		os.Remove(file)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "gotest:", err)
		os.Exit(1)
	}
}

// selectEngine selects the engine for the child processes, which read it from their environment.
func selectEngine(engine string) error {
	switch {
	case slices.Contains(ns.Engines(), engine):
		return os.Setenv(engineVar, engine)
	case engine != enginePrograms:
		return fmt.Errorf("unknown engine %q", engine)
	}
	file, err := writeExports()
	if err != nil {
		return err
	}
	return errors.Join(os.Setenv(engineVar, engine), os.Setenv(exportsVar, file), os.Setenv(importcfgVar, file))
}

// run runs the selected programs and prints a summary. Its parameters are the flags.
func run(root, only, outFile string, sample, parallel, maxWrong int) error {
	if root == "" {
		env, err := exec.Command("go", "env", "GOROOT").Output()
		if err != nil {
			return fmt.Errorf("go env GOROOT: %w", err)
		}
		root = filepath.Join(strings.TrimSpace(string(env)), "test")
	}
	root, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	files, err := findPrograms(root)
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f string) bool { return !strings.Contains(f, only) })
	files = takeSample(files, sample)
	results := runAll(root, files, parallel)
	if outFile != "" {
		b, err := json.MarshalIndent(results, "", " ")
		if err != nil {
			return err
		}
		if err := os.WriteFile(outFile, append(b, '\n'), 0o644); err != nil {
			return err
		}
	}
	count := map[string]int{}
	for _, result := range results {
		count[result.Class]++
		if result.Class == Wrong {
			fmt.Printf("wrong  %s: %s\n", result.File, strings.ReplaceAll(result.Reason, "\n", " | "))
		}
	}
	fmt.Printf("programs %d  passed %d  refused %d  wrong %d\n", len(results), count[Passed], count[Refused], count[Wrong])
	if maxWrong >= 0 && count[Wrong] > maxWrong {
		return fmt.Errorf("%d programs are wrong, which is more than %d", count[Wrong], maxWrong)
	}
	return nil
}

// findPrograms returns the paths of the `// run` programs below root, sorted.
func findPrograms(root string) ([]string, error) {
	var files []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		// A folder with the suffix ".dir" has the files of one test with several packages.
		if d.IsDir() && strings.HasSuffix(path, ".dir") {
			return fs.SkipDir
		}
		if d.IsDir() || filepath.Ext(path) != ".go" {
			return nil
		}
		src, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		// A program that starts processes tests the installed go command, and not an engine.
		startsProcesses := bytes.Contains(src, []byte(`"os/exec"`))
		if !isMarkedRun(src) || startsProcesses {
			return nil
		}
		rel, err := filepath.Rel(root, path)
		files = append(files, rel)
		return err
	})
	slices.Sort(files)
	return files, err
}

// isMarkedRun reports whether a file is marked as a program to run: its first line, apart from
// blank lines and build constraints, is "// run".
func isMarkedRun(src []byte) bool {
	for line := range bytes.Lines(src) {
		text := strings.TrimSpace(string(line))
		if strings.HasPrefix(text, "package ") {
			return false
		}
		if text == "" || constraint.IsGoBuild(text) || constraint.IsPlusBuild(text) {
			continue
		}
		return text == "// run"
	}
	return false
}

// matchesPlatform reports whether a file's build constraints match this platform.
func matchesPlatform(src []byte) bool {
	for line := range bytes.Lines(src) {
		text := strings.TrimSpace(string(line))
		if strings.HasPrefix(text, "package ") {
			break
		}
		if !constraint.IsGoBuild(text) {
			continue
		}
		expr, err := constraint.Parse(text)
		if err != nil {
			return false
		}
		return expr.Eval(func(tag string) bool {
			return tag == runtime.GOOS || tag == runtime.GOARCH || tag == "gc" || tag == "unix" || strings.HasPrefix(tag, "go1.")
		})
	}
	return true
}

// takeSample returns every n-th file.
func takeSample(files []string, n int) []string {
	var out []string
	for i := 0; i < len(files); i += max(n, 1) {
		out = append(out, files[i])
	}
	return out
}

// runAll runs the programs, several at a time, and returns their results in the order of the files.
func runAll(root string, files []string, parallel int) []programResult {
	list := make([]programResult, len(files))
	next := make(chan int)
	var wg sync.WaitGroup
	for range max(parallel, 1) {
		wg.Go(func() {
			for i := range next {
				list[i] = runOne(root, files[i])
			}
		})
	}
	for i := range files {
		next <- i
	}
	close(next)
	wg.Wait()
	return list
}

// runOne runs one program in a child process.
func runOne(root, file string) programResult {
	result := programResult{File: file}
	path := filepath.Join(root, file)
	src, err := os.ReadFile(path)
	if err != nil {
		result.Class, result.Reason = Wrong, err.Error()
		return result
	}
	if !matchesPlatform(src) {
		result.Class, result.Reason = Refused, "not for this platform, by its build constraint"
		return result
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitFactor*timeLimit)
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		result.Class, result.Reason = Wrong, err.Error()
		return result
	}
	fromChild, toParent, err := os.Pipe()
	if err != nil {
		result.Class, result.Reason = Wrong, err.Error()
		return result
	}
	defer func() { _ = fromChild.Close() }()
	cmd := exec.CommandContext(ctx, self)
	cmd.Dir = root // some programs read files of this folder
	cmd.Env = append(os.Environ(), childVar+"="+path, fmt.Sprintf("%s=%d", limitVar, int(timeLimit.Seconds())), "GOMEMLIMIT=1GiB")
	cmd.ExtraFiles = []*os.File{toParent} // the child writes its outcome to outcomeFD
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// The negative ID kills the child's whole process group.
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	var printed bytes.Buffer
	cmd.Stdout, cmd.Stderr = &printed, &printed
	err = cmd.Start()
	_ = toParent.Close()
	var reported programResult
	if err == nil {
		_ = json.NewDecoder(fromChild).Decode(&reported) // empty if the child died
		err = cmd.Wait()
	}
	timeout := cmp.Or(ctx.Err(), cpuTimeError(cmd.ProcessState))
	result.Class, result.Reason = classify(path, printed.Bytes(), reported, timeout, err)
	if len(result.Reason) > MaxReason {
		result.Reason = result.Reason[:MaxReason]
	}
	return result
}

// cpuTimeError returns an error if a process ended because it had used its processor time. The
// system counts that limit in whole seconds, so the comparison allows one second less.
func cpuTimeError(p *os.ProcessState) error {
	if p != nil && !p.Success() && p.UserTime()+p.SystemTime() > timeLimit-time.Second {
		return context.DeadlineExceeded
	}
	return nil
}

// classify returns the class of a program. reported is the outcome that its child process sent,
// and exitErr the error with which that process ended.
func classify(path string, printed []byte, reported programResult, timeout, exitErr error) (class, reason string) {
	switch {
	case timeout != nil:
		return Wrong, "it does not end: stopped after " + timeLimit.String()
	case reported.Class == "":
		return Wrong, fmt.Sprintf("its process died: %v: %s", exitErr, beginning(printed))
	case reported.Class != Passed:
		return reported.Class, reported.Reason
	}
	want, err := os.ReadFile(strings.TrimSuffix(path, ".go") + ".out")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Wrong, err.Error()
	}
	if !bytes.Equal(bytes.ReplaceAll(printed, []byte("\r\n"), []byte("\n")), want) {
		return Wrong, "other output: " + difference(string(want), string(printed))
	}
	return Passed, ""
}

func beginning(b []byte) string {
	return string(b[:min(len(b), MaxReason/2)])
}

// difference describes the first line that differs.
func difference(want, got string) string {
	wantLines, gotLines := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range max(len(wantLines), len(gotLines)) {
		var wantLine, gotLine string
		if i < len(wantLines) {
			wantLine = wantLines[i]
		}
		if i < len(gotLines) {
			gotLine = gotLines[i]
		}
		if wantLine != gotLine {
			return fmt.Sprintf("line %d is %.100q, not %.100q", i+1, gotLine, wantLine)
		}
	}
	return "line ends" // the texts differ only in the number of their final line breaks
}
