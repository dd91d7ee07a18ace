package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
)

// testTimeout is the time after which a test gives up waiting.
const testTimeout = 2 * time.Minute

// stream is the worker's side of a connection to the fake leader.
type stream struct {
	ctx  context.Context
	l    *leader
	to   chan *api.ToWorker
	done chan struct{} // closed when the worker has sent its last message
	once sync.Once
}

func (s *stream) Send(m *api.FromWorker) error {
	// Like a network, copy the message, so that both sides share no memory.
	b, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	if s.ctx.Err() != nil {
		return s.ctx.Err()
	}
	s.l.receive(s, b)
	return nil
}

func (s *stream) Recv() (*api.ToWorker, error) {
	select {
	case m := <-s.to:
		return m, nil
	case <-s.done:
		return nil, io.EOF
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func (s *stream) CloseSend() error {
	s.once.Do(func() { close(s.done) })
	return nil
}

// received contains the messages of a worker, in order.
type received struct {
	hellos    []*api.Hello
	completes []*api.Complete
	draining  bool
	isolation string
	returns   []*api.AttemptRef
	began     []*api.AttemptRef
	forgot    []string
	outputs   []*api.Output
	progress  []*api.Progress
	messages  int
}

// streamed returns the output that arrived from one stream of a task.
func (h *received) streamed(task string, stderr bool) string {
	var b strings.Builder
	for _, o := range h.outputs {
		if o.Task == task && o.Stderr == stderr {
			b.Write(o.Data)
		}
	}
	return b.String()
}

// soFar returns a copy of the received messages. Code that reads the fields directly must
// hold mu.
func (l *leader) soFar() received {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.received
}

// leader is a fake leader. It collects the messages of the worker and sends the
// instructions of the test.
type leader struct {
	t testing.TB
	w *Worker

	mu          sync.Mutex
	cond        *sync.Cond
	unreachable bool // connecting fails
	silent      bool // the leader does not answer a Hello
	current     *stream
	breakStream context.CancelFunc
	received
	onReport func(c *api.Complete) []*api.Instruction   // returns the answer to a report; can be nil
	handle   func(m *api.FromWorker) []*api.Instruction // returns the answer to a whole message; can be nil
	order    uint64
	stopped  bool
	cancel   func() // ends the context of Run
	end      func()
}

// start starts a worker with script children and a fake leader for it.
func start(t testing.TB, change func(*Setup)) *leader {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	l := &leader{t: t}
	l.cond = sync.NewCond(&l.mu)
	cfg := Setup{ID: "w1", Node: "n1", Incarnation: 7, Slots: 2, Dial: l.dial, Command: []string{exe, fakeArg},
		Limits: Limits{ReturnAfter: time.Hour, Grace: 200 * time.Millisecond, DrainTimeout: 300 * time.Millisecond}}
	if change != nil {
		change(&cfg)
	}
	if l.w, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := l.w.Run(ctx); err != nil {
			t.Errorf("Run: %v", err)
		}
	}()
	l.cancel = cancel
	l.end = func() {
		cancel()
		select {
		case <-ended:
		case <-time.After(testTimeout):
			t.Error("Run does not return")
		}
	}
	t.Cleanup(func() {
		l.disconnect(true)
		l.end()
	})
	return l
}

// drain asks the worker to stop, and waits until it has announced that.
func (l *leader) drain() {
	l.t.Helper()
	l.cancel()
	l.await("the drain", func() bool { return l.draining })
}

// disconnect breaks the current stream. If unreachable is set, the worker cannot connect
// again.
func (l *leader) disconnect(unreachable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unreachable = unreachable
	if l.current != nil {
		l.breakStream()
		l.current = nil
	}
}

func (l *leader) dial(ctx context.Context) (leaderstream.Stream, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unreachable {
		return nil, errors.New("no leader")
	}
	ctx, cancel := context.WithCancel(ctx)
	l.current = &stream{ctx: ctx, l: l, to: make(chan *api.ToWorker, 100_000), done: make(chan struct{})}
	l.breakStream = cancel
	return l.current, nil
}

func (l *leader) receive(s *stream, b []byte) {
	m := &api.FromWorker{}
	if err := proto.Unmarshal(b, m); err != nil {
		l.t.Error(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages++
	if m.Hello != nil {
		l.hellos = append(l.hellos, m.Hello)
		if !l.silent {
			s.to <- messageOf(welcome())
		}
	}
	var answers []*api.Instruction
	for _, c := range m.Completes {
		l.completes = append(l.completes, c)
		if l.onReport != nil {
			answers = append(answers, l.onReport(c)...)
		}
	}
	if l.handle != nil {
		answers = append(answers, l.handle(m)...)
	}
	if len(answers) > 0 {
		s.to <- messageOf(answers...)
	}
	l.draining = l.draining || m.Draining
	if m.Isolation != "" {
		l.isolation = m.Isolation
	}
	l.returns = append(l.returns, m.Returns...)
	l.began = append(l.began, m.Began...)
	l.forgot = append(l.forgot, m.Forgot...)
	l.outputs = append(l.outputs, m.Outputs...)
	l.progress = append(l.progress, m.Progress...)
	l.cond.Broadcast()
}

func welcome() *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Welcome{Welcome: &api.Welcome{Lease: 1e9, Beat: 20e6}}}
}

func messageOf(i ...*api.Instruction) *api.ToWorker { return &api.ToWorker{Instructions: i} }

// send sends instructions in one message on the current stream.
func (l *leader) send(i ...*api.Instruction) {
	l.t.Helper()
	l.await("a stream", func() bool { return l.current != nil && len(l.hellos) > 0 })
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current.to <- messageOf(i...)
}

// await waits until cond returns true. It calls cond with mu held.
func (l *leader) await(what string, cond func() bool) {
	l.t.Helper()
	late := time.AfterFunc(testTimeout, func() {
		l.mu.Lock()
		l.stopped = true
		l.cond.Broadcast()
		l.mu.Unlock()
	})
	defer late.Stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	for !cond() {
		if l.stopped {
			l.t.Fatalf("timed out waiting for %s; reports: %v; returns: %v; %+v", what, l.completes, l.returns, l.w.Stats())
		}
		l.cond.Wait()
	}
}

// report waits for the report of an attempt and returns it.
func (l *leader) report(task string, attempt uint32) *api.Complete {
	l.t.Helper()
	var c *api.Complete
	l.await("the report of "+task, func() bool {
		for _, x := range l.completes {
			if x.Task == task && x.Attempt == attempt {
				c = x
			}
		}
		return c != nil
	})
	return c
}

func (l *leader) awaitStarted(task string) {
	l.t.Helper()
	l.await(task+" to start", func() bool {
		for _, r := range l.began {
			if r.Task == task {
				return true
			}
		}
		return false
	})
}

// awaitHeld waits until a script has reached the command "hold". It continues after release.
func (l *leader) awaitHeld(task string) (release func()) {
	l.t.Helper()
	pid := 0
	l.await(task+" to be held", func() bool {
		for _, p := range l.progress {
			if p.Task == task {
				pid = int(p.Done)
			}
		}
		return pid > 0
	})
	return func() {
		if err := syscall.Kill(pid, syscall.SIGUSR1); err != nil {
			l.t.Errorf("cannot release %s: %v", task, err)
		}
	}
}

func (l *leader) awaitReturn(task string) {
	l.t.Helper()
	l.await(task+" to be returned", func() bool {
		for _, r := range l.returns {
			if r.Task == task {
				return true
			}
		}
		return false
	})
}

// awaitStats waits until the figures of the worker meet a condition.
func (l *leader) awaitStats(what string, cond func(Stats) bool) {
	l.t.Helper()
	for deadline := time.Now().Add(testTimeout); !cond(l.w.Stats()); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			l.t.Fatalf("timed out waiting for %s: %+v", what, l.w.Stats())
		}
	}
}

func encode(w *api.Work) []byte {
	b, err := proto.Marshal(w)
	if err != nil {
		panic(err)
	}
	return b
}

func (l *leader) nextOrder() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.order++
	return l.order
}

// inPrivate returns an instruction that assigns a cell in a private namespace.
func (l *leader) inPrivate(task, source string) *api.Instruction {
	return assign(&api.Assign{Task: task, Attempt: 1, Work: encode(&api.Work{Source: source}), Order: l.nextOrder()})
}

// inNamespace returns an instruction that assigns a cell in a namespace.
func (l *leader) inNamespace(ns string, epoch uint64, task, source string, load *api.Load) *api.Instruction {
	return assign(&api.Assign{Task: task, Attempt: 1, Namespace: ns, Epoch: epoch, Work: encode(&api.Work{Source: source}), Load: load, Order: l.nextOrder()})
}

func assign(a *api.Assign) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Assign{Assign: a}}
}

func settled(task string, attempt uint32) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: task, Attempt: attempt}}}
}

func voided(task string, attempt uint32) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Voided{Voided: &api.AttemptRef{Task: task, Attempt: attempt}}}
}

func stopTask(task string) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Stop{Stop: &api.AttemptRef{Task: task, Attempt: 1}}}
}

func loadOf(version, since uint64, items ...string) *api.Load {
	l := &api.Load{Version: version, Since: since}
	for i := 0; i < len(items); i += 2 {
		l.Items = append(l.Items, &api.Item{Key: items[i], Value: []byte(items[i+1])})
	}
	return l
}

func settleReport(c *api.Complete) []*api.Instruction {
	return []*api.Instruction{settled(c.Task, c.Attempt)}
}

func changedItem(c *api.Complete, key string) string {
	for _, it := range c.Put {
		if it.Key == key {
			return string(it.Value)
		}
	}
	return fmt.Sprintf("no %s in %v", key, c.Put)
}
