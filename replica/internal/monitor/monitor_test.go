package monitor

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"farm/fsm"
	"farm/internal/base/net/traceparent"
	"farm/internal/chunk"
	"farm/scheduler"
	"farm/scheduler/record"
)

// observedState is a scheduler with a clock that the test sets.
type observedState struct {
	testing.TB
	observer Observer
	state    *scheduler.State
	follows  bool
	views    int
}

func newObserved(t testing.TB) *observedState {
	state, err := scheduler.Load(record.MapRecords{})
	if err != nil {
		t.Fatal(err)
	}
	o := &observedState{TB: t, state: state}
	o.observer.Metrics = NewMetrics(func(s Scrape) {
		s.Farm(func(fn func(*scheduler.State)) { o.views++; fn(state) }, state.Clock)
	})
	o.apply(1, &record.RaiseLevel{Level: record.NewestLevel})
	return o
}

// apply applies an entry some seconds after the previous one.
func (o *observedState) apply(after int64, commands ...record.Command) fsm.Applied {
	o.state.Advance(o.state.Clock + after*1e9)
	a := fsm.Applied{State: o.state, Commands: commands}
	for _, c := range commands {
		a.Results = append(a.Results, o.state.Step(c))
	}
	a.Effects = o.state.Effects()
	o.observer.Observe(a, !o.follows)
	return a
}

func (o *observedState) expect(lines ...string) (all string) {
	o.Helper()
	w := httptest.NewRecorder()
	o.observer.Metrics.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	all = w.Body.String()
	for _, line := range lines {
		series, want, _ := strings.Cut(line, " ")
		_, rest, _ := strings.Cut(all, "\nfarm_"+series+" ")
		if got, _, _ := strings.Cut(rest, "\n"); got != want {
			o.Errorf("farm_%s is %q, want %q", series, got, want)
		}
	}
	return all
}

func submit(id, queue string, timing record.Timing) *record.Submit {
	return &record.Submit{ID: id, Kind: record.Run, Retries: 1, Options: &record.TaskOptions{Queue: queue, Timing: timing}}
}

func report(id string, attempt uint32, status record.Status, cause string) *record.Complete {
	return &record.Complete{Task: id, Attempt: attempt, Worker: "w", Incarnation: 1, Status: status, Cause: cause, Duration: 2e9}
}

var (
	atOnce   record.Timing
	workerUp = &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1}
)

func TestMetricsOfATask(t *testing.T) {
	o := newObserved(t)
	o.apply(0, submit("a", "q", atOnce))
	o.apply(5, workerUp)
	o.expect(`task_wait_seconds_sum{queue="q"} 5`, `tasks{queue="q",state="running"} 1`, `slots{kind="cell",state="busy"} 1`, `limit_used{kind="refuses",limit="tasks"} 1`)
	o.apply(2, report("a", 1, record.Failure, "panic: no"), report("a", 1, record.Success, "")) // the second one is stale
	o.apply(9, &record.WorkerLost{Worker: "w", Incarnation: 1, Guess: true})
	o.apply(3)
	o.expect(`queue_oldest_waiting_seconds{queue="q"} 3`, `attempts_lost_total 1`)
	o.apply(0, workerUp)
	o.apply(2, report("a", 3, record.Failure, "any text: no"))
	o.expect(`task_wait_seconds_sum{queue="q"} 8`, `task_run_seconds_sum{queue="q"} 4`, `retries_total{queue="q"} 1`, `attempts_lost_total 1`,
		`failures_total{cause="panic",queue="q"} 1`, `failures_total{cause="other",queue="q"} 1`,
		`tasks_finished_total{queue="q",state="failed"} 1`, `tasks{queue="q",state="parked"} 1`)

	o.apply(0, submit("late", "q", record.Timing{Within: 1e9}))
	o.apply(2)
	o.follows = true
	o.apply(0, submit("b", "q", atOnce), report("b", 1, record.Success, ""))
	o.expect(`failures_total{cause="expired",queue="q"} 1`, `tasks_finished_total{queue="q",state="succeeded"} 0`)
}

func TestBadInputOfAPipelineIsOneFailure(t *testing.T) {
	o := newObserved(t)
	addJob := func(id string, earlier ...record.EarlierJob) {
		input := &record.Submit{ID: id + ".0", Job: id, Kind: record.Run, Inputs: 1, Options: &record.TaskOptions{Queue: "q", Span: record.Span{Count: 1}}}
		o.apply(0, &record.OpenJob{ID: id, Earlier: earlier}, input, &record.SealJob{ID: id, Inputs: 1})
	}
	addJob("a")
	addJob("b", record.EarlierJob{ID: "a", Use: record.FromEach})
	addJob("c", record.EarlierJob{ID: "b", Use: record.FromAll})
	o.apply(900)
	o.expect(`tasks{queue="q",state="waiting"} 1`, `tasks{queue="q",state="delayed"} 2`)
	o.apply(0, workerUp)
	o.expect(`queue_oldest_waiting_seconds{queue="q"} 0`)
	o.apply(1, report("a.0", 1, record.Failure, "panic: no"))
	o.expect(`tasks_finished_total{queue="q",state="failed"} 1`, `tasks_finished_total{queue="q",state="skipped"} 2`, `tasks{queue="q",state="parked"} 1`,
		`failures_total{cause="panic",queue="q"} 1`, `failures_total{cause="other",queue="q"} 0`)
}

func TestMetricsOfReruns(t *testing.T) {
	o := newObserved(t)
	change := func(id string) {
		c := report(id, 1, record.Success, "")
		o.apply(0, &record.Submit{ID: id, Kind: record.Run, Namespace: "read"})
		n := o.state.Namespace("read")
		c.Epoch, c.BaseVersion, c.Delta.Put = n.Epoch, n.Version, []record.Item{{Key: "v", Value: []byte(id)}}
		o.apply(0, c)
	}
	attempt := func(number uint32, status record.Status) *record.Complete {
		c := report("a", number, status, "")
		c.Access = &record.Access{Reads: []record.ContentVersion{o.state.ContentVersion("read")}}
		return c
	}
	o.apply(0, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2}, submit("a", "q", atOnce))
	change("first")
	o.apply(0, attempt(1, record.Incomplete))
	o.apply(0, attempt(2, record.Blocked))
	o.apply(900)
	o.expect(`tasks{queue="q",state="delayed"} 1`, `tasks{queue="q",state="waiting"} 0`, `queue_oldest_waiting_seconds{queue="q"} 0`)
	change("second")
	late := attempt(3, record.Success)
	late.Submits = []*record.Submit{submit("a/1", "q", atOnce)}
	change("third")
	o.apply(0, late)
	o.expect(`reruns_total{cause="incomplete",queue="q"} 1`, `reruns_total{cause="blocked",queue="q"} 1`, `reruns_total{cause="outdated",queue="q"} 1`,
		`retries_total{queue="q"} 0`, `task_wait_seconds_sum{queue="q"} 0`, `tasks_finished_total{queue="q",state="succeeded"} 0`)
}

func TestWaitBeginsWhenTaskCanStart(t *testing.T) {
	o := newObserved(t)
	o.apply(0, submit("a", "retried", atOnce), submit("b", "dependent", record.Timing{After: []string{"a"}, AfterWhen: record.AllFinished}),
		submit("c", "delayed", record.Timing{At: 101e9}))
	ages := func(retried, dependent, delayed int) {
		t.Helper()
		for queue, age := range map[string]int{"retried": retried, "dependent": dependent, "delayed": delayed} {
			o.expect(fmt.Sprintf(`queue_oldest_waiting_seconds{queue=%q} %d`, queue, age))
		}
	}
	o.apply(90)
	ages(90, 0, 0)
	o.apply(0, &record.Cancel{ID: "a"})
	o.apply(10)
	o.apply(5, &record.Retry{ID: "a"})
	o.apply(1)
	ages(1, 16, 6)
}

func TestScrapeReadsTasksInPages(t *testing.T) {
	o := newObserved(t)
	for i := range 3 * tasksPerView {
		o.apply(0, submit(fmt.Sprint(i), "long", atOnce))
	}
	o.expect()
	if o.views != 1+1 {
		t.Errorf("%d views for one queue", o.views)
	}
	o.apply(1, submit("last", "short", atOnce))
	o.apply(1)
	o.views = 0
	o.expect(`queue_oldest_waiting_seconds{queue="short"} 1`, `queue_oldest_waiting_seconds{queue="long"} 2`)
	if o.views != 1+4 {
		t.Errorf("%d views for four pages", o.views)
	}
}

func TestQueueLabelsAreBounded(t *testing.T) {
	o := newObserved(t)
	use := func(after int64, queue string) {
		o.apply(after, submit(queue, queue, atOnce), &record.Cancel{ID: queue})
	}
	for i := range MaxCountedQueues + 9 {
		use(1, fmt.Sprint("q", i))
	}
	o.expect(`tasks_finished_total{queue="(other)",state="cancelled"} 10`)
	use(maxIdleTime/1e9, "new")
	if all := o.expect(`tasks_finished_total{queue="new",state="cancelled"} 1`); strings.Contains(all, `"q0"`) {
		t.Error("an idle queue still has series")
	}
}

func TestTaskLogNeverBlocks(t *testing.T) {
	for level, want := range map[slog.Level]int{slog.LevelInfo: MaxTaskLines, slog.LevelDebug: bufferedLines} {
		var out strings.Builder
		o := newObserved(t)
		o.observer.Log = NewTaskLog(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level})))
		o.apply(0, workerUp)
		for i := range bufferedLines {
			o.apply(0, submit(fmt.Sprint(i), "q", atOnce), report(fmt.Sprint(i), 1, record.Permanent, "panic: private"))
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		o.observer.Log.Run(ctx)
		text := out.String()
		if got := strings.Count(text, " task="); got != want || !strings.Contains(text, "omitted=") || strings.Contains(text, "private") {
			t.Errorf("%v: %d lines, want %d: %.500s", level, got, want, text)
		}
	}
}

func TestTasksDoNotWaitForCollector(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
	defer server.Close()
	defer close(release)
	var out strings.Builder
	o := newObserved(t)
	tracer, err := NewTracer(TraceConfig{Endpoint: server.URL, Sample: 1}, "n1", "", func() int64 { return 0 }, slog.New(slog.NewTextHandler(&out, nil)))
	if err != nil {
		t.Fatal(err)
	}
	o.observer.Tracer = tracer
	for i := range 2 * MaxQueuedSpans {
		o.apply(0, submit(fmt.Sprint(i), "q", atOnce))
	}
	tracer.Close()
	if !strings.Contains(out.String(), "cannot export traces") {
		t.Errorf("log: %s", &out)
	}
}

func TestSpansOfOneEntryAreBounded(t *testing.T) {
	o, recorder := newObserved(t), tracetest.NewSpanRecorder()
	const queue = 1000 // less than the tasks that one entry can cancel
	o.apply(0, &record.OpenJob{ID: "job"})
	for i := range queue + 10 {
		o.apply(0, &record.Submit{ID: fmt.Sprint(i), Kind: record.Run, Job: "job"})
	}
	spans := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)).Tracer("")
	o.observer.Tracer = &Tracer{spans: spans, queueSize: queue, sampler: sdktrace.AlwaysSample(), logTime: func() int64 { return 0 }}
	o.apply(1, &record.CancelJob{ID: "job"})
	if len(recorder.Ended()) != queue {
		t.Errorf("%d spans", len(recorder.Ended()))
	}
}

func TestMalformedResourceAttributesOnlyWarn(t *testing.T) {
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "zone=a,production")
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	var out strings.Builder
	tracer, err := NewTracer(TraceConfig{Endpoint: server.URL, Sample: 1}, "n1", "", nil, slog.New(slog.NewTextHandler(&out, nil)))
	tracer.Close()
	if err != nil || !strings.Contains(out.String(), "OTEL_RESOURCE_ATTRIBUTES") {
		t.Errorf("%v, log: %s", err, &out)
	}
}

func TestFoldContinuesTraceOfItsTask(t *testing.T) {
	o, tracer := newObserved(t), &Tracer{sampler: sdktrace.TraceIDRatioBased(0.5)}
	const tasks = 200
	sampled := 0
	for i := range tasks {
		id := fmt.Sprint(i)
		o.apply(0, submit(id, "q", atOnce))
		origin := tracer.origin(o.state, &record.Task{ID: id + "/fold", FoldOf: id})
		if got, want := traceparent.Format(origin), tracer.RunSpan(o.state, o.state.Task(id)); got != want {
			t.Fatalf("the fold comes from %q, not from %q", got, want)
		}
		if origin.IsSampled() {
			sampled++
		}
	}
	if sampled < tasks/3 || sampled > 2*tasks/3 {
		t.Errorf("%d of %d tasks are sampled", sampled, tasks)
	}
}

// wholeTask returns an entry with all events of one task.
func wholeTask(o *observedState) fsm.Applied {
	o.observer.Log = NewTaskLog(slog.New(slog.NewTextHandler(o.Output(), nil)))
	return o.apply(0, workerUp, submit("a", "q", atOnce), report("a", 1, record.Success, ""))
}

func TestObservingAllocatesNothing(t *testing.T) {
	o := newObserved(t)
	entry := wholeTask(o)
	if n := testing.AllocsPerRun(100, func() { o.observer.Observe(entry, true) }); n > 0 {
		t.Errorf("%v allocations for a task", n)
	}
}

func BenchmarkObserveTask(b *testing.B) {
	o := newObserved(b)
	entry := wholeTask(o)
	b.ReportAllocs()
	for b.Loop() {
		o.observer.Observe(entry, true)
	}
}

// The worst case: the only waiting task is behind many delayed ones.
func BenchmarkScrape100kTasks(b *testing.B) {
	o := newObserved(b)
	for i := range 100_000 {
		o.apply(0, submit(fmt.Sprint(i), "q", record.Timing{At: int64(time.Hour)}))
	}
	o.apply(0, submit("last", "q", atOnce))
	for b.Loop() {
		o.expect()
	}
}

func TestWorkerThatIsQuarantined(t *testing.T) {
	o := newObserved(t)
	o.apply(0, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1}, &record.WorkerUp{Worker: "x", Incarnation: 1, Slots: 1}, submit("a", "q", atOnce))
	o.apply(0, report("a", 1, record.Unfit, "exit: cannot start"))
	elsewhere := report("a", 2, record.Success, "")
	elsewhere.Worker = "x"
	o.apply(0, elsewhere)
	o.expect(`worker_set_aside{cause="exit",worker="w"} 1`, `reruns_total{cause="worker",queue="q"} 1`, `retries_total{queue="q"} 0`)
}

func TestRealRetention(t *testing.T) {
	o := newObserved(t)
	o.apply(0, workerUp)
	o.expect(`retention_seconds{class="tasks"} 604800`, `limit_max{kind="refuses",limit="kept_tasks"} 2e+06`)
	// The tasks share one value, whose size counts for each of them.
	data := make([]byte, chunk.MaxBytes)
	result := &chunk.Manifest{Size: record.MaxResultBytes}
	for range record.MaxResultBytes / chunk.MaxBytes {
		result.Chunks = append(result.Chunks, chunk.HashOf(data))
	}
	o.apply(0, &record.Upload{Hash: chunk.HashOf(data), Bytes: data})
	const tasks = record.MaxFinishedBytes / record.MaxResultBytes // one too many, because their records count too
	for i := range tasks {
		done := report(fmt.Sprint(i), 1, record.Success, "")
		done.LargeResult = result
		o.apply(1, submit(done.Task, "q", atOnce), done)
	}
	o.expect(fmt.Sprint(`retention_seconds{class="tasks"} `, tasks-1), `retention_seconds{class="jobs"} 604800`, `retention_seconds{class="failed"} 604800`)
}

func TestAnswersAreNoFailures(t *testing.T) {
	var out strings.Builder
	o := newObserved(t)
	o.observer.Log = NewTaskLog(slog.New(slog.NewTextHandler(&out, nil)))
	program := []byte("program")
	manifest, _ := chunk.Split(program)
	attached := &record.Attachments{Program: []record.Executable{{Arch: "amd64", Content: manifest}}}
	o.apply(0, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: []string{"arch:amd64", "kind:program"}},
		&record.Upload{Hash: chunk.HashOf(program), Bytes: program},
		&record.Deploy{Deployment: record.Deployment{Pattern: "a", Needs: []string{"kind:program"}, Attached: attached, Methods: []string{"A.Pay"}}})
	for id, cause := range map[string]string{"answer": "error: insufficient funds", "bug": "call: panic"} {
		options := &record.TaskOptions{Work: "program", Needs: []string{"kind:program"}}
		o.apply(0, &record.Submit{ID: id, Namespace: "a", Kind: record.Run, Retries: 1, Body: []byte("\x12\x05A.Pay"), Options: options})
		for attempt := range uint32(2) {
			failure := report(id, attempt+1, record.Failure, cause)
			failure.Epoch = o.state.Task(id).Epoch
			o.apply(0, failure)
			o.apply(3600, &record.Tick{})
		}
	}
	all := o.expect(`tasks_finished_total{queue="default",state="failed"} 2`, `tasks{queue="default",state="parked"} 1`,
		`failures_total{cause="call",queue="default"} 2`, `failures_total{cause="error",queue="default"} 0`)
	if strings.Contains(all, `cause=""`) {
		t.Error("the answers are failures without a cause")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	o.observer.Log.Run(ctx)
	if text := out.String(); strings.Contains(text, "task=answer") || !strings.Contains(text, "task=bug") {
		t.Errorf("the log must have only the bug: %s", text)
	}
}

func TestSpansHaveTheNameOfTheirWork(t *testing.T) {
	recorder := tracetest.NewSpanRecorder()
	tracer := &Tracer{spans: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)).Tracer("")}
	for want, options := range map[string]*record.TaskOptions{
		"run cell": nil, "run program": {Work: "program"}, "run command": {Work: "command"}, "run resize": {Needs: []string{"handler:resize"}},
	} {
		recorder.Reset()
		e := &taskEvent{task: &record.Task{ID: "a", Options: options}}
		tracer.export(trace.SpanContext{}, e, opRun, time.Time{}, time.Time{})
		if got := recorder.Ended()[0].Name(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
