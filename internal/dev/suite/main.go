// Suite runs one part of the tests, for the Makefile, and prints a line for each package as it ends.
//
//	go run ./internal/dev/suite exact|short|outer|long|gate|rest|search [flags of go test]
//	go run ./internal/dev/suite list exact|short|outer|long|gate|rest|search
//
// One rule divides the tests, by the calls that they and their helpers in test files make:
//
//   - A test is long if it starts real nodes, the go command or a browser, unless it runs under
//     testing/synctest. All other tests are short.
//   - The part short has the short tests of the core. The part exact has the short tests that compare
//     with golden files, or check pages and imports. The part outer has all other short tests.
//   - A test that calls testing.Short, or gets cases from rapid or package seeds, is scaled. The parts exact,
//     short, outer and gate run it with the flag -short, and the other parts run it in full.
//   - The parts gate and rest together run what the part long runs.
//   - The tables in short.go and gate.go divide the tests.
//
// The last line of a doc comment can make an exception:
//
//	//farm:long   for a test or helper that is slow for another reason
//	//farm:short  for one of the few tests that prove farm from end to end in "make test"
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
)

const usage = `usage: go run ./internal/dev/suite exact|short|outer|long|gate|rest|search [flags of go test]
       go run ./internal/dev/suite list exact|short|outer|long|gate|rest|search`

// lastPackage starts hundreds of workers at once. Beside the fault tests, which come first, it can
// starve their nodes and its own.
const lastPackage = "farm/bench"

// farmsPerProcessor limits the long tests that run at once, because starved nodes lose their leader.
const farmsPerProcessor = 2

// execVerb is the first argument with which "go test" calls this program for each test binary.
const execVerb = "exec"

func main() {
	args := os.Args[1:]
	var err error
	switch {
	case len(args) >= 1 && isPart(args[0]):
		err = run(os.Stdout, part(args[0]), args[1:])
	case len(args) == 2 && args[0] == "list" && isPart(args[1]):
		err = list(os.Stdout, part(args[1]))
	case len(args) >= 3 && args[0] == execVerb:
		err = execTests(args[1], args[2:])
	default:
		fmt.Fprintln(os.Stderr, usage)
		os.Exit(2)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func isPart(name string) bool {
	return slices.Contains([]part{exact, short, outer, long, gate, rest, search}, part(name))
}

// list prints the tests of a part.
func list(out io.Writer, p part) error {
	tests, err := newPlan(p)
	for _, pkg := range tests {
		for _, test := range pkg.Tests {
			fmt.Fprintln(out, pkg.ImportPath, test)
		}
	}
	return err
}

// run runs the tests of a part, in the module of the current folder.
func run(out io.Writer, p part, flags []string) error {
	tests, err := newPlan(p)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "farm-suite-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	planFile := filepath.Join(dir, "plan.json")
	if err := tests.save(planFile); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	// The go command must not reuse results, because it does not know the source of the programs that
	// tests start. Vet is a part of "make lint".
	args := []string{"-count=1", "-vet=off", "-timeout=1h", fmt.Sprintf("-exec='%s' %s '%s'", self, execVerb, planFile)}
	args = append(args, p.flags(runtime.GOMAXPROCS(0))...)
	// The farms of tests announce their tokens in this folder, and must not find the logins of the user.
	config := "FARM_CONFIG_DIR=" + filepath.Join(dir, "config")
	if err := goTest(newReport(out), config, slices.Concat(args, flags, p.inOrder(tests))); err != nil {
		return fmt.Errorf("go test: %w", err)
	}
	return nil
}

// flags returns the flags of "go test" for a part.
func (p part) flags(processors int) []string {
	if p == exact || p == short || p == outer {
		// One more package than processors fills the time in which a test waits.
		return []string{"-short", fmt.Sprint("-p=", processors+1)}
	}
	return []string{fmt.Sprint("-short=", p == gate), fmt.Sprint("-p=", farmsPerProcessor), fmt.Sprint("-parallel=", processors)}
}

// inOrder returns the import paths of a plan, in the order in which their tests start.
func (p part) inOrder(tests plan) []string {
	var packages []string
	for _, pkg := range tests {
		packages = append(packages, pkg.ImportPath)
	}
	if p == short || p == outer {
		slices.SortStableFunc(packages, func(a, b string) int { return startRank(a) - startRank(b) })
	}
	if i := slices.Index(packages, lastPackage); i >= 0 {
		packages = append(slices.Delete(packages, i, i+1), lastPackage)
	}
	return packages
}

// goTest runs "go test" with one more variable, and passes its events to r. With -json the go command prints
// them at once. Otherwise it holds back the line of a package until all earlier packages have ended.
func goTest(r *report, variable string, args []string) error {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Env = append(os.Environ(), variable)
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	events, done := bufio.NewReader(pipe), make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() { r.breakSilence(done) })
	for err == nil {
		var line string
		line, err = events.ReadString('\n')
		r.add(line)
	}
	close(done)
	watcher.Wait()
	r.printSummary()
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, cmd.Wait())
}
