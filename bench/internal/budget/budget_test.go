package budget

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"farm/worker"
)

func TestMain(m *testing.M) {
	worker.Child()
	os.Exit(m.Run())
}

// path is a part of the way of a task, with the budget for one task.
type path struct {
	name string
	// prepare returns a function that can be called the given number of times.
	prepare        func(tb testing.TB, calls int) (call func())
	calls, tasks   int     // calls that the test makes, and tasks in each
	objects, bytes float64 // the budget
	margin         float64 // share by which the number of objects may differ from the budget
}

// margin is the share by which a result may differ from a budget that is not exact.
const margin = 0.04

// paths contains the budgets. docs/performance.md lists them too.
var paths = []path{
	// Client, node and worker, without the child process of the cell.
	{name: "handler", prepare: handler, calls: 60, tasks: 1, objects: 285, bytes: 19500, margin: margin},
	{name: "cell", prepare: cell, calls: 60, tasks: 1, objects: 265, bytes: 18300, margin: margin},
	{name: "set", prepare: set, calls: 60, tasks: 1, objects: 187, bytes: 11400, margin: margin},
	// Submission and completion of a task: in fsm with the write to disk, in fsm, and in scheduler.Step.
	{name: "store", prepare: store, calls: 2, tasks: storedTasks, objects: 28, bytes: 3850, margin: margin},
	{name: "apply", prepare: apply, calls: 60, tasks: 1, objects: 27, bytes: 2184},
	{name: "step", prepare: step, calls: 60, tasks: 1, objects: 15, bytes: 1248},
	// Reading a finished task from disk.
	{name: "read", prepare: read, calls: 60, tasks: 1, objects: 8, bytes: 1024},
}

func TestBudgets(t *testing.T) {
	skipInstrumented(t)
	for _, p := range paths {
		t.Run(p.name, func(t *testing.T) {
			objects, bytes := p.measure(p.prepare(t, p.calls))
			t.Logf("%.1f objects and %.0f bytes for each task", objects, bytes)
			compare(t, "objects", objects, p.objects, p.margin)
			compare(t, "bytes", bytes, p.bytes, margin)
		})
	}
}

func compare(t *testing.T, unit string, got, budget, margin float64) {
	t.Helper()
	switch {
	case got > budget*(1+margin):
		t.Errorf("a task allocates %.1f %s, but the budget is %v: find the cause as doc.go shows, or raise the budget and give the reason", got, unit, budget)
	case got < budget*(1-margin):
		t.Errorf("a task allocates only %.1f %s, so the budget of %v is too generous: lower it to %v", got, unit, budget, math.Round(got))
	}
}

// skipInstrumented skips a test if the compiler has produced other code than for a release.
func skipInstrumented(t *testing.T) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return
	}
	for _, s := range info.Settings {
		if slices.Contains([]string{"-race", "-msan", "-asan", "-cover", "-gcflags"}, s.Key) {
			t.Skipf("code that is built with %s allocates differently", s.Key)
		}
	}
}

// measure returns what this process allocates for a task.
//
// Go counts only for the whole process, so some calls include heartbeats, writes of the state, growing
// maps and the first use of a cache. All these only add. So measure counts each call separately, and
// returns a count that one call in twenty undercuts. The path store covers the work that comes later.
func (p path) measure(call func()) (objects, bytes float64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools
	counts, sizes := make([]uint64, p.calls), make([]uint64, p.calls)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range p.calls {
		call()
		runtime.ReadMemStats(&after)
		counts[i], sizes[i] = after.Mallocs-before.Mallocs, after.TotalAlloc-before.TotalAlloc
		before = after
	}
	slices.Sort(counts)
	slices.Sort(sizes)
	return float64(counts[p.calls/20]) / float64(p.tasks), float64(sizes[p.calls/20]) / float64(p.tasks)
}

// BenchmarkPaths reports averages, which include background work. An operation of store has
// storedTasks tasks.
func BenchmarkPaths(b *testing.B) {
	for _, p := range paths {
		b.Run(p.name, func(b *testing.B) {
			call := p.prepare(b, b.N+1)
			call()
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				call()
			}
			b.StopTimer()
		})
	}
}
