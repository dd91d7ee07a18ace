package taskindex

import (
	"flag"
	"fmt"
	"runtime"
	"testing"
	"time"

	"farm/internal/api"
	"farm/scheduler/record"
)

var benchTasks = flag.Int("tasks", record.MaxFinished, "number of finished tasks in benchmarks; a tenth as many wait")

func benchID(i int) string { return fmt.Sprintf("t-%024d", i) }

// BenchmarkTask measures the scheduler's work for one task, with and without the index.
func BenchmarkTask(b *testing.B) {
	for _, indexed := range []bool{false, true} {
		b.Run(fmt.Sprint("indexed=", indexed), func(b *testing.B) {
			f := withWorker(b)
			if !indexed {
				f.state.Observe(nil)
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				f.pass(time.Microsecond)
				f.run(benchID(i), "", inMail)
				if i%1000 == 0 {
					f.state.Settle()
				}
			}
		})
	}
}

// largeState returns a state in which each hundredth task has failed.
func largeState(b *testing.B) *indexedState {
	f := withWorker(b)
	for i := range *benchTasks {
		cause := ""
		f.pass(100 * time.Microsecond)
		if i%100 == 0 {
			cause = fmt.Sprint("error: no user ", i)
			f.state.Settle()
		}
		f.run(benchID(i), cause, record.TaskOptions{Queue: fmt.Sprint("q", i%7), Key: fmt.Sprint("k", i%1000)})
	}
	for i := range *benchTasks / 10 {
		f.apply(submit(fmt.Sprint("w", i), record.TaskOptions{Queue: fmt.Sprint("q", i%7), Needs: []string{"label:gpu=1"}}))
	}
	if n := f.ask(overviewCall, nil).GetOverview().Tasks; int(n["succeeded"]+n["failed"]) != min(*benchTasks, record.MaxFinished) {
		b.Fatalf("the farm keeps %v", n)
	}
	return f
}

func heapBytes() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// BenchmarkQueries measures queries on a large state whose records are in memory.
func BenchmarkQueries(b *testing.B) {
	f := largeState(b)
	early := f.state.Task(benchID(*benchTasks / 10))
	for _, c := range []struct {
		name string
		call *api.Call
	}{
		{"overview", overviewCall},
		{"first page", searchCall(&api.SearchTasks{})},
		{"late page", searchCall(&api.SearchTasks{List: &api.ListTasks{From: cursor{finished: position{early.Finished, early.ID}}.String()}})},
		{"failed", searchCall(&api.SearchTasks{List: &api.ListTasks{State: "failed"}})},
		{"unknown key", searchCall(&api.SearchTasks{List: &api.ListTasks{Key: "none"}})},
		{"text", searchCall(&api.SearchTasks{Text: "needle"})},
		{"count queue", searchCall(&api.SearchTasks{Count: true, List: &api.ListTasks{Queue: "q1"}})},
		{"count worker", searchCall(&api.SearchTasks{Count: true, Worker: "w"})},
		{"count key", searchCall(&api.SearchTasks{Count: true, List: &api.ListTasks{Key: "k1"}})},
		{"count since", searchCall(&api.SearchTasks{Count: true, Since: early.Finished})},
		{"attempts", &api.Call{Op: &api.Call_ListAttempts{ListAttempts: &api.ListAttempts{}}}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				f.ask(c.call, nil)
			}
		})
	}
	b.Run("census", func(b *testing.B) {
		for b.Loop() {
			f.pass(time.Minute)
			f.index.newReader(b.Context(), nil, f.now).renewCensus()
		}
	})
	b.Run("build", func(b *testing.B) {
		for b.Loop() {
			f.index.data = nil
			f.index.Build(b.Context())
		}
		with := heapBytes()
		f.index.data.table = table{}
		b.ReportMetric((with-heapBytes())/float64(*benchTasks), "B/task")
	})
}
