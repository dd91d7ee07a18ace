// Suite runs one half of the tests, for "make test" and "make test-long", and prints a line for each
// package as it ends.
//
//	go run ./internal/dev/suite short|long [flags of go test]
//
// The file long.txt names the long tests. One half runs with -run and the other with -skip of the same
// pattern, so each test runs in exactly one of them. Tests never know in which half they are.
package main

import (
	"bufio"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
)

//go:embed long.txt
var longList string

// lastPackage starts hundreds of workers at once. Beside the fault tests, which come first, it can
// starve their nodes and its own.
const lastPackage = "farm/bench"

func main() {
	if len(os.Args) < 2 || os.Args[1] != "short" && os.Args[1] != "long" {
		fmt.Fprintln(os.Stderr, "usage: go run ./internal/dev/suite short|long [flags of go test]")
		os.Exit(2)
	}
	if err := run(os.Stdout, parseList(longList), os.Args[1] == "long", os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

// run runs the listed tests of the module in the current folder if long is set, and otherwise all others.
func run(out io.Writer, listed list, long bool, flags []string) error {
	packages, err := listed.packages()
	if err != nil {
		return err
	}
	selection := []string{"-skip", listed.pattern(), "./..."}
	if long {
		if i := slices.Index(packages, lastPackage); i >= 0 {
			packages = append(slices.Delete(packages, i, i+1), lastPackage)
		}
		selection = append([]string{"-run", listed.pattern()}, packages...)
	}
	r := newReport(out)
	// The go command must not reuse results, because it does not know the source of the programs that
	// tests start. Vet is a part of "make lint".
	if err := goTest(r, slices.Concat([]string{"-count=1", "-vet=off", "-timeout=30m"}, flags, selection)); err != nil {
		return fmt.Errorf("go test: %w", err)
	}
	if long {
		return listed.checkFound(r.started)
	}
	return nil
}

// goTest runs "go test" and passes its events to r. With -json the go command prints them at once.
// Otherwise it holds back the line of a package until all earlier packages have ended.
func goTest(r *report, args []string) error {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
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
