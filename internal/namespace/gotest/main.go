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
	// childVar is the environment variable that makes this command run the named file in the same
	// process.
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
	limit := flag.Int("wrong", -1, "fail if more programs than this are wrong; -1 means no limit")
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
	err := run(*root, *only, *out, *sample, *parallel, *limit)
	if file := os.Getenv(exportsVar); file != "" {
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

func run(root, only, out string, sample, parallel, limit int) error {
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
	files, err := programs(root)
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f string) bool { return !strings.Contains(f, only) })
	files = takeSample(files, sample)
	list := runAll(root, files, parallel)
	if out != "" {
		b, err := json.MarshalIndent(list, "", " ")
		if err != nil {
			return err
		}
		if err := os.WriteFile(out, append(b, '\n'), 0o644); err != nil {
			return err
		}
	}
	count := map[string]int{}
	for _, o := range list {
		count[o.Class]++
		if o.Class == Wrong {
			fmt.Printf("wrong  %s: %s\n", o.File, strings.ReplaceAll(o.Reason, "\n", " | "))
		}
	}
	fmt.Printf("programs %d  passed %d  refused %d  wrong %d\n", len(list), count[Passed], count[Refused], count[Wrong])
	if limit >= 0 && count[Wrong] > limit {
		return fmt.Errorf("%d programs are wrong, which is more than %d", count[Wrong], limit)
	}
	return nil
}

// programs returns the paths of the `// run` programs below root, sorted.
func programs(root string) ([]string, error) {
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
		if !isRun(src) {
			return nil
		}
		rel, err := filepath.Rel(root, path)
		files = append(files, rel)
		return err
	})
	slices.Sort(files)
	return files, err
}

// isRun reports whether a file is marked as a program to run. The mark is the first comment that
// is no build constraint.
func isRun(src []byte) bool {
	for line := range bytes.Lines(src) {
		l := strings.TrimSpace(string(line))
		if strings.HasPrefix(l, "package ") {
			return false
		}
		if l == "" || constraint.IsGoBuild(l) || constraint.IsPlusBuild(l) {
			continue
		}
		return l == "// run"
	}
	return false
}

// matchesPlatform reports whether a file's build constraints match this platform.
func matchesPlatform(src []byte) bool {
	for line := range bytes.Lines(src) {
		l := strings.TrimSpace(string(line))
		if strings.HasPrefix(l, "package ") {
			break
		}
		if !constraint.IsGoBuild(l) {
			continue
		}
		x, err := constraint.Parse(l)
		if err != nil {
			return false
		}
		return x.Eval(func(tag string) bool {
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
	o := programResult{File: file}
	path := filepath.Join(root, file)
	src, err := os.ReadFile(path)
	if err != nil {
		o.Class, o.Reason = Wrong, err.Error()
		return o
	}
	if !matchesPlatform(src) {
		o.Class, o.Reason = Refused, "not for this platform, by its build constraint"
		return o
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitFactor*timeLimit)
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		o.Class, o.Reason = Wrong, err.Error()
		return o
	}
	r, w, err := os.Pipe()
	if err != nil {
		o.Class, o.Reason = Wrong, err.Error()
		return o
	}
	defer func() { _ = r.Close() }()
	c := exec.CommandContext(ctx, self)
	c.Dir = root // some programs read files of this folder
	c.Env = append(os.Environ(), childVar+"="+path, fmt.Sprintf("%s=%d", limitVar, int(timeLimit.Seconds())), "GOMEMLIMIT=1GiB")
	c.ExtraFiles = []*os.File{w} // the child writes its outcome to descriptor 3
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// The negative ID kills the child's whole process group.
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	var printed bytes.Buffer
	c.Stdout, c.Stderr = &printed, &printed
	err = c.Start()
	_ = w.Close()
	var reported programResult
	if err == nil {
		_ = json.NewDecoder(r).Decode(&reported) // empty if the child died
		err = c.Wait()
	}
	o.Class, o.Reason = classify(path, printed.Bytes(), reported, cmp.Or(ctx.Err(), cpuTimeError(c.ProcessState)), err)
	if len(o.Reason) > MaxReason {
		o.Reason = o.Reason[:MaxReason]
	}
	return o
}

// cpuTimeError returns an error if a process ended because it had used its processor time.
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
		return Wrong, fmt.Sprintf("its process died: %v: %s", exitErr, firstLines(printed))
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

func firstLines(b []byte) string {
	return string(b[:min(len(b), MaxReason/2)])
}

// difference describes the first line that differs.
func difference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range max(len(w), len(g)) {
		var a, b string
		if i < len(w) {
			a = w[i]
		}
		if i < len(g) {
			b = g[i]
		}
		if cmp.Compare(a, b) != 0 {
			return fmt.Sprintf("line %d is %.100q, not %.100q", i+1, b, a)
		}
	}
	return "line ends"
}
