package dashboard

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

var manyWorkers = flag.Int("workers", PageRows+5, "number of further workers in TestManyWorkers; more than a page has")

func TestSlowStepsOfATask(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	large := must(f.Run(t.Context(), tasks.Task{Namespace: "large", Source: "data := make([]byte, 2<<20)"}))(t)
	defer func() { check(t, f.Namespace("large").Drop(t.Context())) }()
	b.open("task?id=" + large.ID)
	b.see("#facts", "encoded all of data (2MiB), because it is new")
}

func TestUsageOfTasksAndJobs(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	busy := must(f.Run(t.Context(), tasks.Task{Source: "b := make([]byte, 40<<20)\nfor i := 0; i < len(b); i += 64 {\n\tb[i] = 1\n}\nlen(b)"}))(t)
	b.open("task?id=" + busy.ID)
	b.see("#peak", byteSize(busy.Usage.PeakMemory))
	b.see("#cpu", duration(busy.Usage.CPU))
	b.see("#timeline", usageText(busy.Usage))
	if *screenshots != "" {
		b.audit("task-usage")
	}
	job := must(f.JobHandle("sweep").Get(t.Context()))(t)
	b.open("job?id=sweep")
	b.see("#peak", byteSize(job.PeakMemory))
	b.see("#cpu", processorTime(job.CPUSeconds))
}

func TestWorkerWithoutTheSandboxIsMarked(t *testing.T) {
	workers := []tasks.WorkerStatus{{ID: "safe"}, {ID: "all", NoSandbox: true}, {ID: "own", NoSandbox: true, OnlyFor: "alice"}}
	data := map[string]any{"Health": &clusterHealth{Status: &tasks.Status{}}, "Filter": workerFilter{}, "Workers": paged[workerRow]{Rows: workerFilter{}.apply(workers)}}
	page := string(must(render(&screen{template: "nodes", May: &permissions{}, Data: data}, "content"))(t))
	if strings.Count(page, "without the sandbox") != 2 || strings.Count(page, "only for token alice") != 1 {
		t.Error(page)
	}
}

func TestManyWorkers(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	workers := func() int { return len(must(f.Status(t.Context()))(t).Workers) }
	await := func(n int) {
		if !eventually(func() bool { return workers() == n }) {
			t.Fatalf("the farm has %d workers, want %d", workers(), n)
		}
	}
	before := workers()
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer func() {
		stop()
		serving.Wait()
		await(before)
	}()
	mux := tasks.NewMux()
	tasks.Declare[int, struct{}]("train", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (struct{}, error) {
		<-ctx.Done()
		return struct{}{}, ctx.Err()
	})
	for i := range *manyWorkers {
		o := tasks.WorkerOptions{Name: fmt.Sprintf("lab-%04d", i), Slots: 16, CPUs: 16, Memory: 64 << 30, DrainTimeout: time.Millisecond}
		if i == PageRows {
			o.Resources = map[string][]string{"gpu": {"0", "1", "2", "3"}}
		}
		serving.Go(func() {
			if err := f.Serve(ctx, mux, o); err != nil {
				t.Error(err)
			}
		})
	}
	await(before + *manyWorkers)
	task := must(f.Submit(ctx, tasks.Task{Handler: "train", Input: []byte("1"), CPUs: 8, Memory: 20 << 30, Resources: map[string]int{"gpu": 3}}))(t)
	defer func() {
		must(f.Cancel(t.Context(), task.ID))(t)
		_, _ = task.Wait(t.Context()) // the error says that it was cancelled
		check(t, f.Drop(t.Context(), task.ID))
	}()
	last := fmt.Sprintf("lab-%04d", *manyWorkers-1)
	must(f.DrainWorker(ctx, last, false))(t)

	b.open("")
	b.see("#workers li:first-child", last)
	b.open("nodes")
	b.see("#totals", "1 draining")
	b.see("#totals", "20 GiB booked")
	b.see("#workers", fmt.Sprintf("1 to %d of %s", PageRows, count(before+*manyWorkers)))
	if *screenshots != "" {
		b.audit("workers")
	}
	b.press("#choices", "draining")
	b.until(fmt.Sprintf("$$('#workers tbody th').map((e) => e.innerText).join() == %q", last))
	b.open("nodes")
	b.fill("[name=find]", "gpu")
	b.press("#choices", "Find workers")
	b.until("$$('#workers tbody tr').length == 1")
	for _, text := range []string{"gpu: 3 of 4 booked", "– of 16\n8 booked", "of 64 GiB\n20 GiB booked"} {
		b.see("#workers", text)
	}
	if *screenshots != "" {
		b.audit("workers-found")
	}
	b.open("nodes?find=lab-&state=ready")
	b.press("#workers", "Next")
	b.see("#workers", fmt.Sprintf("of %s", count(*manyWorkers-1)))
	b.see("#workers", fmt.Sprint(PageRows+1, " to"))
}

func TestStreamOfManyWorkersHasNoUnusedSlots(t *testing.T) {
	line := &tasks.Timeline{Time: time.Unix(2, 0)}
	var workers []tasks.WorkerStatus
	for i := range maxIdleWorkers + 1 {
		workers = append(workers, tasks.WorkerStatus{ID: fmt.Sprint(i), Slots: 8})
		line.Attempts = append(line.Attempts, tasks.AttemptSpan{Worker: fmt.Sprint(i), Started: time.Unix(1, 0)})
		want := 8 * laneHeight
		if i == maxIdleWorkers {
			want = laneHeight
		}
		if got := layOutStream(line, 0, workers).Workers[0].Height; got != want {
			t.Errorf("each of %d workers has %d pixels, want %d", len(workers), got, want)
		}
	}
}
