package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxSilence   = 20 * time.Second // time without output after which the report prints what is running
	slowestShown = 10               // number of tests whose durations the summary shows
)

// event is a line of "go test -json". Test is empty in the events of a whole package.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// report prints the result of each package, and the output of the tests that fail.
type report struct {
	mu      sync.Mutex
	out     io.Writer
	began   time.Time
	printed time.Time                  // time of the last output
	running map[string]*runningPackage // by import path
	ended   []event                    // last events of tests, without subtests
}

// runningPackage is a package whose tests have not ended.
type runningPackage struct {
	latest string              // test that has started or continued last
	output map[string][]string // by test; a test that has ended has no entry
}

func newReport(out io.Writer) *report {
	return &report{out: out, began: time.Now(), printed: time.Now(), running: map[string]*runningPackage{}}
}

func (r *report) print(lines ...string) {
	for _, line := range lines {
		fmt.Fprint(r.out, line)
		r.printed = time.Now()
	}
}

// add handles a line of "go test -json".
func (r *report) add(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var e event
	if json.Unmarshal([]byte(line), &e) != nil {
		e.Output = line
	}
	if e.Package == "" { // a message of the compiler or the go command
		r.print(e.Output)
		return
	}
	p := r.running[e.Package]
	if p == nil {
		p = &runningPackage{output: map[string][]string{}}
		r.running[e.Package] = p
	}
	switch e.Action {
	case "run", "cont":
		p.latest = e.Test
	case "output":
		p.output[e.Test] = append(p.output[e.Test], e.Output)
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.endPackage(p, e)
		} else {
			r.endTest(p, e)
		}
	}
}

func (r *report) endTest(p *runningPackage, e event) {
	if e.Action == "fail" {
		// The messages follow the name of the test, as they do without -json.
		r.print(fmt.Sprintf("--- FAIL: %s (%.2fs)\n", e.Test, e.Elapsed))
		r.print(slices.DeleteFunc(p.output[e.Test], func(line string) bool {
			return strings.HasPrefix(line, "=== ") || strings.HasPrefix(line, "--- FAIL: "+e.Test+" ")
		})...)
	}
	delete(p.output, e.Test)
	if !strings.Contains(e.Test, "/") {
		r.ended = append(r.ended, e)
	}
}

func (r *report) endPackage(p *runningPackage, e event) {
	delete(r.running, e.Package)
	switch e.Action {
	case "pass":
		r.print(fmt.Sprintf("ok  \t%s\t%.3fs\n", e.Package, e.Elapsed))
	case "fail":
		// After a panic or a timeout, the cause is in the output of a test that has not ended. The
		// lines of the package itself have the empty name, and come last.
		for _, test := range slices.Backward(slices.Sorted(maps.Keys(p.output))) {
			r.print(p.output[test]...)
		}
	}
}

// breakSilence prints what is running after each maxSilence without output, until done is closed.
func (r *report) breakSilence(done <-chan struct{}) {
	for tick := time.Tick(time.Second); ; {
		select {
		case <-done:
			return
		case now := <-tick:
			r.printRunning(now)
		}
	}
}

// printRunning prints the running packages with their latest tests, if the report has been silent for maxSilence.
func (r *report) printRunning(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.printed) < maxSilence {
		return
	}
	var names []string
	for _, pkg := range slices.Sorted(maps.Keys(r.running)) {
		names = append(names, strings.TrimSpace(pkg+" "+r.running[pkg].latest))
	}
	r.print(fmt.Sprintf("... \t%v\t%s\n", now.Sub(r.began).Round(time.Second), cmp.Or(strings.Join(names, ", "), "compiling")))
}

// printSummary prints the slowest tests, the failed and the skipped tests, and the totals.
func (r *report) printSummary() {
	slices.SortStableFunc(r.ended, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	r.print(fmt.Sprintf("\nThe run took %v. Its slowest tests:\n", time.Since(r.began).Round(time.Second)))
	for _, e := range r.ended[:min(len(r.ended), slowestShown)] {
		r.print(fmt.Sprintf("%6.1fs %s %s\n", e.Elapsed, e.Package, e.Test))
	}
	count := map[string]int{}
	for _, e := range r.ended {
		count[e.Action]++
		if e.Action != "pass" {
			r.print(fmt.Sprintf("%s\t%s %s\n", strings.ToUpper(e.Action), e.Package, e.Test))
		}
	}
	r.print(fmt.Sprintf("%d passed, %d failed, %d skipped\n", count["pass"], count["fail"], count["skip"]))
}
