package fuzzgen_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/engine/fuzzgen/internal/random"
	"farm/internal/engine/vm/rtype"
	ns "farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/internal/testutil/tier"
)

const (
	// cellPrograms is the number of programs that TestProgramsAsCells runs.
	cellPrograms = 100
	// How many of them an engine may refuse. The vm refuses to store a value of a local type.
	maxExcusedOnVM, maxExcusedOnYaegi = 2, 10
	// shrinkTimeout ends a smaller program that has lost the end of a loop.
	shrinkTimeout = 500 * time.Millisecond
)

// outcome is the result of a program that has run as cells.
type outcome struct {
	output string
	excuse string // the name of a refusal
	err    error  // any other error except a panic
}

// cellRunner runs programs as cells. It has two live namespaces, whose caches make later programs
// faster.
type cellRunner struct {
	engine         string
	stdout         output
	current, other *live.Loaded
}

func newCellRunner(t *testing.T, engine string) *cellRunner {
	r := &cellRunner{engine: engine}
	options := live.LoadOptions{Stdout: &r.stdout, Stderr: &r.stdout}
	r.current, r.other = live.New(options), live.New(options)
	t.Cleanup(func() {
		r.current.Close()
		r.other.Close()
	})
	return r
}

// runCells runs cells in an empty namespace. After every second cell, the namespace is restored in
// another place.
func (r *cellRunner) runCells(ctx context.Context, cells []string) error {
	items := ns.Items{}
	for pair := range slices.Chunk(cells, 2) {
		r.current, r.other = r.other, r.current
		if err := r.current.Restore(items); err != nil {
			return err
		}
		for _, source := range pair {
			if _, err := r.current.Run(ctx, ns.Run{Source: source, Engine: r.engine}); err != nil {
				return err
			}
		}
		items = r.current.Items()
	}
	return nil
}

func (r *cellRunner) run(ctx context.Context, p random.Program) (o outcome) {
	err := r.runCells(ctx, p.Cells())
	o.output = r.stdout.take()
	refusal, refused := errors.AsType[*ns.NotAllowedError](err)
	_, unstorable := errors.AsType[*ns.UnserializableError](err)
	panicked, isPanic := errors.AsType[*ns.PanicError](err)
	switch {
	case refused && !refusal.Internal:
		o.excuse = refusal.What
	case unstorable:
		o.excuse = "a value in a variable"
	case isPanic:
		o.output += "0: " + panicked.Value + "\n"
	default:
		o.err = err
	}
	return o
}

var (
	// lastPanic matches the line about a panic that ends a program.
	lastPanic = regexp.MustCompile(`(?m)(^|>)0: .*`)
	// errorText matches the text of a run-time error, which yaegi words differently.
	errorText = regexp.MustCompile(`(?m): error .*`)
)

// fault describes how an outcome differs from the output of Go. It returns "" if it is right or has
// an excuse.
func (o outcome) fault(want string) string {
	plain := func(s string) string {
		return errorText.ReplaceAllString(lastPanic.ReplaceAllString(s, "${1}0: panic"), ": error")
	}
	switch {
	case o.err != nil:
		return o.err.Error()
	case o.excuse != "" || plain(o.output) == plain(want):
		return ""
	case lastPanic.MatchString(o.output) && !lastPanic.MatchString(want):
		return "panic " + lastPanic.FindString(o.output)
	}
	return firstDifference(plain(want), plain(o.output))
}

// TestProgramsAsCells proves that each engine prints what compiled Go prints, unless it refuses a
// cell by name.
func TestProgramsAsCells(t *testing.T) {
	tier.Nightly(t)
	programs := random.Programs([]byte("cells"), cellPrograms)
	want := random.Split(runCompiled(t, random.File(programs...)))
	for engine, maxExcused := range map[string]int{ns.EngineVM: maxExcusedOnVM, ns.EngineYaegi: maxExcusedOnYaegi} {
		t.Run(engine, func(t *testing.T) {
			if err := rtype.Supported(); err != nil && engine == ns.EngineVM {
				t.Skip(err)
			}
			r := newCellRunner(t, engine)
			var excuses []string
			for i, p := range programs {
				o := r.run(t.Context(), p)
				if fault := o.fault(want[i]); fault != "" {
					t.Errorf("program %d: %s\n%s", i, fault, p)
				}
				if o.excuse != "" {
					excuses = append(excuses, o.excuse)
				}
			}
			if len(excuses) > maxExcused {
				t.Errorf("%d programs have an excuse, want at most %d: %q", len(excuses), maxExcused, excuses)
			}
		})
	}
}

// compareEngines runs a program on the vm, and then on yaegi. ok is false if the vm cannot run it.
func compareEngines(ctx context.Context, vm, yaegi *cellRunner, p random.Program, timeout time.Duration) (o outcome, fault string, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	want := vm.run(ctx, p)
	if want.err != nil || want.excuse != "" {
		return want, "", false
	}
	o = yaegi.run(ctx, p)
	return o, o.fault(want.output), ctx.Err() == nil
}

// TestSearchYaegi compares yaegi with the vm, which needs no compiler, and shrinks the programs
// that differ. Its memory grows with each program, so use several short runs with different values
// of -seed:
//
//	go test -tags slow ./internal/engine/fuzzgen -run TestSearchYaegi -search 2m -v
func TestSearchYaegi(t *testing.T) {
	tier.Nightly(t)
	end, counts := time.Now().Add(*search), map[string]int{}
	for first := *seed; time.Now().Before(end); first += programsPerFile {
		t.Run(fmt.Sprint(first), func(t *testing.T) { searchYaegi(t, first, counts) })
	}
	t.Log(counts)
}

// searchYaegi runs some programs and counts their outcomes. It has its own runners, whose caches
// grow with each program.
func searchYaegi(t *testing.T, first int, counts map[string]int) {
	vm, yaegi := newCellRunner(t, ns.EngineVM), newCellRunner(t, ns.EngineYaegi)
	for i := first; i < first+programsPerFile; i++ {
		p := random.Programs(fmt.Appendf(nil, "program %d", i), 1)[0]
		o, fault, ok := compareEngines(t.Context(), vm, yaegi, p, runTimeout)
		switch {
		case !ok && o.excuse != "":
			counts["refused by the vm"]++
		case !ok:
			t.Errorf("program %d does not run: %v\n%s", i, o.err, p)
		case fault != "":
			counts["wrong"]++
			p = random.Shrink(p, func(smaller random.Program) bool {
				other, otherFault, ok := compareEngines(t.Context(), vm, yaegi, smaller, shrinkTimeout)
				printsAddress := strings.Contains(otherFault, "0x")
				fails := ok && otherFault != "" && (other.err == nil) == (o.err == nil) && !printsAddress
				if fails {
					fault = otherFault
				}
				return fails
			})
			t.Errorf("program %d: %s\n%s", i, fault, p)
		case o.excuse != "":
			counts[o.excuse]++
		default:
			counts["right"]++
		}
	}
}
