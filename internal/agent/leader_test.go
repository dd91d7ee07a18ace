package agent

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"farm/internal/agent/attempts"
	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/work/kinds"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testTimeout is the time after which a test gives up waiting. Tests that run an agent use the
// clock of package synctest.
const testTimeout = 30 * time.Second

// stream is a connection to a fake leader.
type stream struct {
	t      *testing.T
	ctx    context.Context
	down   chan *api.ToWorker
	broken chan error

	mu    sync.Mutex
	heard *api.FromWorker // all messages merged
}

func (s *stream) Send(m *api.FromWorker) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Resize != nil {
		s.heard.Resize = nil // Merge would ignore 0 slots
	}
	proto.Merge(s.heard, m)
	return nil
}

func (s *stream) Recv() (*api.ToWorker, error) {
	select {
	case m := <-s.down:
		return m, nil
	case err := <-s.broken:
		return nil, err
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func (s *stream) CloseSend() error {
	s.broken <- io.EOF
	return nil
}

func (s *stream) say(i ...*api.Instruction) { s.down <- &api.ToWorker{Instructions: i} }

// await waits until the messages so far meet a condition, and returns them.
func (s *stream) await(what string, ok func(*api.FromWorker) bool) (m *api.FromWorker) {
	s.t.Helper()
	eventually(s.t, what, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		m = proto.CloneOf(s.heard)
		return ok(m)
	})
	return m
}

// awaitReturns waits until the agent has returned exactly these tasks.
func (s *stream) awaitReturns(tasks ...string) {
	s.t.Helper()
	s.await("the returned attempts", func(m *api.FromWorker) bool { return slices.Equal(tasksOf(m.Returns), tasks) })
}

// awaitReports waits until the agent has reported exactly these tasks.
func (s *stream) awaitReports(tasks ...string) []*api.Complete {
	s.t.Helper()
	return s.await("the reports", func(m *api.FromWorker) bool { return slices.Equal(tasksOf(m.Completes), tasks) }).Completes
}

func tasksOf[T interface{ GetTask() string }](list []T) (tasks []string) {
	for _, x := range list {
		tasks = append(tasks, x.GetTask())
	}
	return tasks
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func soon[T any](t *testing.T, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(testTimeout):
		t.Fatal("not in time")
	}
	return v
}

const lease = time.Hour

func welcome() *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Welcome{Welcome: &api.Welcome{Lease: int64(lease), Beat: int64(time.Hour)}}}
}

func assign(task string, kind kinds.Name) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Assign{Assign: &api.Assign{Task: task, Attempt: 1, Kind: string(kind)}}}
}

func settle(task string) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: task, Attempt: 1}}}
}

func void(task string) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Voided{Voided: &api.AttemptRef{Task: task, Attempt: 1}}}
}

func stop(task string) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Stop{Stop: &api.AttemptRef{Task: task, Attempt: 1}}}
}

// rig is an agent whose leaders and executors the test controls.
type rig struct {
	*Agent
	t       *testing.T
	streams chan *stream
	events  chan string // calls of the executors, such as "start a"
	cancel  func()      // ends the context of Run
	ended   chan error  // result of Run

	started map[string]*attempts.Attempt // guarded by the agent's lock
}

// newRig returns an agent with one slot, whose timeouts expire only if the test calls tick.
func newRig(t *testing.T, change func(*Config)) *rig {
	r := &rig{t: t, streams: make(chan *stream), events: make(chan string, 100), ended: make(chan error, 1), started: map[string]*attempts.Attempt{}}
	cfg := Config{ID: "w", Slots: 1, Log: slog.New(slog.DiscardHandler), Dial: r.dial, ReturnAfter: time.Hour}
	if change != nil {
		change(&cfg)
	}
	r.Agent = New(cfg)
	return r
}

func (r *rig) dial(ctx context.Context) (leaderstream.Stream, error) {
	s := &stream{t: r.t, ctx: ctx, down: make(chan *api.ToWorker, 100), broken: make(chan error, 2), heard: &api.FromWorker{}}
	select {
	case r.streams <- s:
		return s, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// run runs the agent with the executors, and returns its first stream.
func (r *rig) run(executors ...Executor) *stream {
	for _, e := range executors {
		r.Add(e)
	}
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { r.ended <- r.Run(ctx) })
	r.t.Cleanup(running.Wait)
	s, _ := r.accept()
	s.say(welcome())
	return s
}

// accept returns the next stream and its Hello.
func (r *rig) accept() (*stream, *api.Hello) {
	r.t.Helper()
	s := soon(r.t, r.streams)
	return s, s.await("the Hello", func(m *api.FromWorker) bool { return m.Hello != nil }).Hello
}

// expect checks the next calls of the executors.
func (r *rig) expect(events ...string) {
	r.t.Helper()
	for _, want := range events {
		if got := soon(r.t, r.events); got != want {
			r.t.Fatalf("%q, want %q", got, want)
		}
	}
}

// expectNothing checks that the executors have had no further calls.
func (r *rig) expectNothing() {
	r.t.Helper()
	r.do(func() {})
	synctest.Wait()
	if len(r.events) > 0 {
		r.t.Fatalf("unexpected %q", <-r.events)
	}
}

// do changes something as an executor does.
func (r *rig) do(change func()) {
	r.Lock()
	defer r.Unlock()
	change()
	r.Dispatch()
}

func success(task string) attempts.Report {
	return attempts.Report{Complete: &api.Complete{Task: task, Attempt: 1, Ending: api.Ending_SUCCESS}}
}

func (r *rig) finish(task string) { r.do(func() { r.Finish(r.started[task], success(task)) }) }

func (r *rig) awaitStats(what string, ok func(Stats) bool) {
	r.t.Helper()
	eventually(r.t, what, func() bool {
		r.Lock()
		defer r.Unlock()
		return ok(r.Stats())
	})
}

// manual is an executor whose attempts run until the test ends them.
type manual struct {
	*rig
	kind    kinds.Name
	unready bool
}

func (r *rig) manual(kind kinds.Name) *manual { return &manual{rig: r, kind: kind} }

func (e *manual) Kind() kinds.Name       { return e.kind }
func (e *manual) Capabilities() []string { return []string{"kind:" + string(e.kind), "shared"} }

func (e *manual) Prepare(a *attempts.Attempt) Execution {
	if e.unready {
		return nil
	}
	return manualRun{e, a.Task}
}

type manualRun struct {
	*manual
	task string
}

func (x manualRun) Start(a *attempts.Attempt) {
	x.started[x.task] = a
	x.events <- "start " + x.task + " as " + string(x.kind)
}

func (x manualRun) Cancel()  { x.events <- "cancel " + x.task }
func (x manualRun) Discard() { x.events <- "discard " + x.task }

// yielding is like manual, but can be interrupted.
type yielding struct{ *manual }

func (e yielding) Interrupt(why Reason) {
	e.events <- map[Reason]string{LeaderLost: "leader lost", DrainOver: "drain over"}[why]
}
