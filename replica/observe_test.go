package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/net/traceparent"
	"farm/internal/testutil/tier"
	"farm/replica/internal/monitor"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

const clientSpan = "00-11111111111111111111111111111111-2222222222222222-01"

// spanCollector receives OTLP.
type spanCollector struct {
	url   string
	mu    sync.Mutex
	spans map[string]*tracepb.Span // by traceparent
}

func startCollector(t *testing.T) *spanCollector {
	c := &spanCollector{spans: map[string]*tracepb.Span{}}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var q collectorpb.ExportTraceServiceRequest
		body, _ := io.ReadAll(r.Body)
		if err := proto.Unmarshal(body, &q); err != nil || r.URL.Path != "/v1/traces" {
			t.Errorf("%s: %v", r.URL, err)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, s := range q.ResourceSpans[0].ScopeSpans[0].Spans {
			id := fmt.Sprintf("00-%x-%x-01", s.TraceId, s.SpanId)
			if c.spans[id] != nil || s.EndTimeUnixNano < s.StartTimeUnixNano || time.Since(time.Unix(0, int64(s.StartTimeUnixNano))).Abs() > time.Hour {
				t.Errorf("the span is repeated or has wrong times: %v", s)
			}
			c.spans[id] = s
		}
	}))
	t.Cleanup(server.Close)
	c.url = server.URL
	return c
}

// pathLocked returns the names from the root to a span.
func (c *spanCollector) pathLocked(id string) string {
	switch s := c.spans[id]; {
	case id == clientSpan:
		return "client"
	case s == nil:
		return "unknown"
	case len(s.ParentSpanId) == 0:
		return s.Name
	default:
		return c.pathLocked(fmt.Sprintf("00-%x-%x-01", s.TraceId, s.ParentSpanId)) + "/" + s.Name
	}
}

func startTraced(t *testing.T, cfg Config) (*Node, *tasks.Client) {
	cfg.Heartbeat = 20 * time.Millisecond
	n, err := Start(testContext(t), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stopNode(t, n) })
	eventually(t, "the level", func() bool { return n.store.Level() == record.NewestLevel })
	c, err := tasks.Options{NoToken: true}.Dial(testContext(t), n.API())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return n, c
}

func TestTraceFollowsTasksAcrossRestart(t *testing.T) {
	tier.Nightly(t)
	collector, ctx := startCollector(t), testContext(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := Config{Data: t.TempDir(), Listen: freeAddr(t), Raft: freeAddr(t), Traces: monitor.TraceConfig{Endpoint: collector.url, Sample: 1}}
	n, c := startTraced(t, cfg)
	task := tasks.Task{ID: "a", Handler: "h", Retries: 1, Backoff: time.Millisecond}
	must(c.Submit(traceparent.Into(ctx, clientSpan), task))
	stopNode(t, n)

	n, c = startTraced(t, cfg)
	unsampled := traceparent.Into(ctx, "00-33333333333333333333333333333333-4444444444444444-00")
	must(c.Run(unsampled, tasks.Task{Source: "1"})) // waits for the new worker; the old one would lose the child
	mux := tasks.NewMux()
	tasks.Declare[any, string]("h", tasks.Task{}).Handle(mux, func(ctx context.Context, _ any) (string, error) {
		if tasks.FromContext(ctx).Number == 1 {
			return "", errors.New("not yet")
		}
		_, err := tasks.FromContext(ctx).Submit(tasks.Task{ID: "child", Source: "1"})
		return traceparent.From(ctx), err
	})
	serving, stop := context.WithCancel(ctx)
	defer stop()
	served := make(chan error, 1)
	go func() { served <- c.Serve(serving, mux, tasks.WorkerOptions{}) }()
	must(c.Run(unsampled, task)) // another trace is no conflict
	inHandler, err := tasks.Result[string](ctx, c, "a")
	must(nil, err)
	must(c.Wait(ctx, "child"))
	must(c.Submit(ctx, tasks.Task{ID: "root", Handler: "missing"}))
	must(c.Cancel(ctx, "root"))
	stop()
	<-served
	stopNode(t, n)

	collector.mu.Lock()
	defer collector.mu.Unlock()
	var got []string
	for id, s := range collector.spans {
		got = append(got, collector.pathLocked(id)+" "+s.Status.GetMessage())
	}
	slices.Sort(got)
	const a, child = "client/submit h", "client/submit h/run h/submit cell"
	want := []string{a + " ", a + "/commit h ", a + "/commit h ", a + "/run h ", a + "/run h error",
		child + " ", child + "/commit cell ", child + "/run cell ", child + "/wait cell ",
		a + "/wait h ", a + "/wait h ", "submit missing ", "submit missing/wait missing "}
	if !slices.Equal(got, want) {
		t.Errorf("spans:\n%q\nwant:\n%q", got, want)
	}
	if s := collector.spans[inHandler]; s.GetName() != "run h" || s.Kind != tracepb.Span_SPAN_KIND_CONSUMER || len(s.Links) != 1 {
		t.Errorf("the handler has run in the span %q: %v", inHandler, s)
	}
}

func TestTraceIsDropped(t *testing.T) {
	tier.Nightly(t)
	on := monitor.TraceConfig{Endpoint: startCollector(t).url}
	for name, c := range map[string]struct {
		cfg   Config
		trace string
	}{
		"without an endpoint": {Config{}, clientSpan},
		"if it is malformed":  {Config{Traces: on}, "x" + clientSpan[1:]},
	} {
		c.cfg.Data = t.TempDir()
		n, _ := startTraced(t, c.cfg)
		r := dial(t, n.API()).call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "a", Work: &api.Work{Source: "1"}, Wait: true, Trace: c.trace}}})
		var task *record.Task
		n.store.FSM.View(func(s *scheduler.State) { task = s.Task("a") })
		if task == nil || !task.State.Final() || task.Options != nil {
			t.Errorf("%s: %v, %+v", name, r, task)
		}
	}
}
