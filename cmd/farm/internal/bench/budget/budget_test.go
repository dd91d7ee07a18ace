package budget

import (
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"farm/internal/testutil/tier"
	"farm/internal/worker"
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
	exact          bool    // the number of objects is the same in each run
}

// Shares by which a result may be above and below a budget that is not exact. On a busy machine,
// some tasks need up to 4 % less, so a budget is the highest result of several runs.
const (
	above = 0.04
	below = 0.08
)

// paths contains the budgets.
var paths = []path{
	// Client, node and worker, without the child process of the cell.
	{name: "handler", prepare: handler, calls: 60, tasks: 1, objects: 300, bytes: 27750},
	{name: "cell", prepare: cell, calls: 60, tasks: 1, objects: 256, bytes: 23700},
	{name: "set", prepare: set, calls: 60, tasks: 1, objects: 193, bytes: 12780},
	// Submission and completion of a task: in fsm with the write to disk, in fsm, and in
	// scheduler.Step.
	{name: "store", prepare: store, calls: 2, tasks: storedTasks, objects: 23, bytes: 4440},
	{name: "apply", prepare: apply, calls: 60, tasks: 1, objects: 22, bytes: 2936, exact: true},
	{name: "step", prepare: step, calls: 60, tasks: 1, objects: 10, bytes: 1312, exact: true},
	// Reading a finished task from disk.
	{name: "read", prepare: read, calls: 60, tasks: 1, objects: 8, bytes: 1248, exact: true},
}

func TestBudgets(t *testing.T) {
	tier.Gate(t)
	skipInstrumented(t)
	for _, p := range paths {
		t.Run(p.name, func(t *testing.T) {
			objects, bytes := p.measure(p.prepare(t, p.calls))
			t.Logf("%.1f objects and %.0f bytes for each task", objects, bytes)
			compare(t, "objects", objects, p.objects, p.exact)
			compare(t, "bytes", bytes, p.bytes, false)
		})
	}
}

func compare(t *testing.T, unit string, got, budget float64, exact bool) {
	t.Helper()
	least, most := budget*(1-below), budget*(1+above)
	if exact {
		least, most = budget, budget
	}
	switch {
	case got > most:
		t.Errorf("a task allocates %.1f %s, but the budget is %v: find the cause as doc.go shows, or raise the budget and give the reason", got, unit, budget)
	case got < least:
		t.Errorf("a task allocates only %.1f %s, so the budget of %v is too generous: lower it to the highest result of several runs", got, unit, budget)
	}
}

// sameCode is the value of -gcflags in CI. It only leaves out the data for debuggers.
const sameCode = "all=-dwarf=false"

// skipInstrumented skips a test if the compiler has produced other code than for a release.
func skipInstrumented(t *testing.T) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return
	}
	for _, s := range info.Settings {
		if slices.Contains([]string{"-race", "-msan", "-asan", "-cover", "-gcflags"}, s.Key) && s.Value != sameCode {
			if os.Getenv("FARM_TEST_TOOLS") == "required" {
				t.Fatalf("the budgets cannot be checked with %s=%s", s.Key, s.Value)
			}
			t.Skipf("code that is built with %s allocates differently", s.Key)
		}
	}
}

// measure returns what this process allocates for a task.
//
// Go counts only for the whole process, so some calls include heartbeats, writes of the state,
// growing maps and the first use of a cache. All these only add. So measure counts each call
// separately, and returns a count that one call in twenty undercuts. The path store covers the work
// that comes later.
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
