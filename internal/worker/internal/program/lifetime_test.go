package program_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent"
	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/base/process/openfiles"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/program/gobuild"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/internal/work/resources/offer"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/program"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/workdir"
)

// sampleChunks returns the manifest and the chunks of the sample program. Call use first.
var sampleChunks = sync.OnceValues(func() (*storedValue, error) { return buildChunks("sample", (*gobuild.Package).Build) })

func buildChunks(name string, build func(*gobuild.Package, context.Context, []string) ([]gobuild.Executable, error)) (*storedValue, error) {
	p, err := gobuild.Load(context.Background(), filepath.Join(shared.dir, name), gobuild.Options{})
	if err != nil {
		return nil, err
	}
	built, err := build(p, context.Background(), []string{runtime.GOARCH})
	if err != nil {
		return nil, err
	}
	defer built[0].File.Close()
	b, err := io.ReadAll(built[0].File)
	m, chunks := chunk.Split(b)
	return &storedValue{manifest: transfer.EncodeManifest(&m), chunks: chunks}, err
}

// storedValue is an agent.ChunkStore from which one value can be read.
type storedValue struct {
	agent.ChunkStore
	manifest *api.Manifest
	chunks   []chunk.Chunk
}

func (v *storedValue) Get(_ context.Context, _ []chunk.Hash, have func(chunk.Hash, []byte)) error {
	for _, c := range v.chunks {
		have(c.Hash, c.Bytes)
	}
	return nil
}

func (*storedValue) Put(context.Context, string, []chunk.Chunk) error { return nil }

// leader is a stream to a fake leader, whose messages the test writes.
type leader struct {
	ctx  context.Context
	down chan *api.ToWorker // nil breaks the stream
	up   chan *api.FromWorker
}

func (l *leader) Send(m *api.FromWorker) error {
	select {
	case l.up <- proto.CloneOf(m):
	case <-l.ctx.Done():
	}
	return nil
}

func (l *leader) Recv() (*api.ToWorker, error) {
	select {
	case m := <-l.down:
		if m != nil {
			return m, nil
		}
	case <-l.ctx.Done():
	}
	return nil, io.EOF
}

func (l *leader) CloseSend() error {
	l.down <- nil
	return nil
}

// folderBytes is what a program can write on a machine.
const folderBytes = 8 << 20

// machine is a worker for programs with one slot, without a farm.
type machine struct {
	user
	executor *program.Executor
	dir      *workdir.Dir
	sample   *storedValue
	dialled  chan *leader
	leader   *leader
	drain    func()
	checks   chan error // results for the checks of source; a check waits for one
	binder   binder
	adjust   func(*api.Assign) // changes each assignment; can be nil
}

func startMachine(t *testing.T, drainTimeout time.Duration) *machine {
	return startMachineWith(t, drainTimeout, 0)
}

// startMachineWith also sets runner.Shared.SlowSender.
func startMachineWith(t *testing.T, drainTimeout, slowSender time.Duration) *machine {
	m := &machine{user: use(t, sample), dialled: make(chan *leader), checks: make(chan error, 1)}
	built, err := sampleChunks()
	m.must(err)
	m.sample = new(*built) // a test can replace the program
	log := slog.New(slog.DiscardHandler)
	var offers offer.Offer
	offers.Memory = 1 << 30
	g := agent.New(agent.Config{ID: "w", Slots: 1, Offers: offers, Log: log, Dial: m.dial, Chunks: m.sample, ReturnAfter: time.Hour, DrainTimeout: drainTimeout, Patience: time.Hour,
		CacheBytes: 1 << 30})
	dir, err := workdir.Open(workdir.Config{Path: t.TempDir(), FolderBytes: folderBytes, Download: g.Download})
	m.must(err)
	common := runner.Shared{Agent: g, Log: log, Stored: outcome.Limits{OutputBytes: 1 << 10}, Budget: outcome.NewBudget(1 << 30), SlowSender: slowSender}
	m.executor = program.New(common, program.Config{Slots: 1, Dir: dir,
		Limits: program.Limits{MemoryBytes: 1 << 30, StackBytes: 1 << 20, RecycleBytes: 1 << 30, Timeout: time.Hour, StartTimeout: time.Hour,
			CacheBytes: 1 << 30, OverheadBytes: 1 << 30, ValueBytes: 1 << 20, DeltaBytes: 1 << 20}, CheckSource: m.checkSource, Namespaces: &m.binder})
	m.dir = dir
	g.Add(m.executor)
	ctx, drain := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- g.Run(ctx) }()
	t.Cleanup(func() {
		m.must(<-ended)
		m.must(dir.Close())
	})
	m.drain = drain
	m.connect()
	return m
}

func (m *machine) dial(ctx context.Context) (leaderstream.Stream, error) {
	l := &leader{ctx: ctx, down: make(chan *api.ToWorker, 10), up: make(chan *api.FromWorker, 1000)}
	select {
	case m.dialled <- l:
		return l, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (m *machine) checkSource(ctx context.Context, _ *namespace.Submission) error {
	select {
	case err := <-m.checks:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// connect accepts the next stream, and returns its Hello.
func (m *machine) connect() *api.Hello {
	m.leader = <-m.dialled
	hello := m.await(func(in *api.FromWorker) bool { return in.Hello != nil }).Hello
	m.say(&api.Instruction{Do: &api.Instruction_Welcome{Welcome: &api.Welcome{Lease: int64(time.Hour), Beat: int64(time.Hour)}}})
	return hello
}

func (m *machine) say(i *api.Instruction) {
	m.leader.down <- &api.ToWorker{Instructions: []*api.Instruction{i}}
}

// await skips messages up to the first one that meets a condition.
func (m *machine) await(ok func(*api.FromWorker) bool) *api.FromWorker {
	m.Helper()
	for limit := time.After(time.Minute); ; {
		select {
		case in := <-m.leader.up:
			if ok(in) {
				return in
			}
		case <-limit:
			m.Fatal("the message has not arrived")
		}
	}
}

// assign sends a task. The first letter of its ID is its token.
func (m *machine) assign(task string, w *api.Work) {
	work, err := proto.Marshal(w)
	m.must(err)
	a := &api.Assign{Task: task, Attempt: 1, By: task[:1], Kind: string(kinds.Program), Work: work,
		Attached: &api.Attachments{Program: []*api.Executable{{Arch: runtime.GOARCH, Content: m.sample.manifest}}}}
	if m.adjust != nil {
		m.adjust(a)
	}
	m.say(&api.Instruction{Do: &api.Instruction_Assign{Assign: a}})
}

// hold starts a call that waits for SIGUSR1, and returns its process.
func (m *machine) hold(task string) (pid int) { return m.holdIn(task, &api.Work{Call: "Hold"}) }

// holdIn is like hold, for any work that reports its process.
func (m *machine) holdIn(task string, w *api.Work) (pid int) {
	m.assign(task, w)
	return int(m.await(func(in *api.FromWorker) bool { return len(in.Progress) > 0 && in.Progress[0].Task == task }).Progress[0].Done)
}

// success waits for the next report, which must be a success, and acknowledges it.
func (m *machine) success() *api.Outcome {
	m.Helper()
	r := m.await(func(in *api.FromWorker) bool { return len(in.Completes) > 0 }).Completes[0]
	if r.Ending != api.Ending_SUCCESS {
		m.Fatalf("the report is %v", r)
	}
	m.say(&api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: r.Task, Attempt: 1}}})
	return r.Outcome
}

// warm runs a short task, and returns its process, which then waits in the pool.
func (m *machine) warm(task string) (pid int) {
	m.Helper()
	m.assign(task, &api.Work{Call: "Leave", Inputs: [][]byte{[]byte(`""`)}})
	var process string
	m.must(json.Unmarshal(m.success().Results[0], &process))
	return pidOf(process)
}

func (m *machine) awaitDeath(pid int) {
	m.Helper()
	for begun := time.Now(); syscall.Kill(pid, 0) == nil; time.Sleep(time.Millisecond) {
		if time.Since(begun) > program.IdleTime/2 {
			m.Fatalf("process %d still runs", pid)
		}
	}
}

func TestDrainingWaitsForACall(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, time.Hour)
	idle, pid := m.warm("a"), m.hold("held")
	m.drain()
	m.await(func(in *api.FromWorker) bool { return in.Draining })
	m.must(syscall.Kill(pid, syscall.SIGUSR1))
	m.success()
	m.awaitDeath(pid)
	m.awaitDeath(idle)
}

func TestCallThatOutlastsDrainingIsReturned(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	pid := m.hold("held")
	m.drain()
	if in := m.await(func(in *api.FromWorker) bool { return len(in.Returns)+len(in.Completes) > 0 }); len(in.Completes) > 0 {
		t.Errorf("the attempt has a report: %v", in.Completes)
	}
	m.awaitDeath(pid)
}

// The farm can be patient with a silent worker only if the call continues there.
func TestCallOutlivesTheConnection(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	pid := m.hold("held")
	m.leader.down <- nil
	if hello := m.connect(); hello.Patience != int64(time.Hour) || len(hello.Began) != 1 {
		t.Errorf("the next stream begins with %v", hello)
	}
	m.must(syscall.Kill(pid, syscall.SIGUSR1))
	m.success()

	pid = m.hold("void")
	m.say(&api.Instruction{Do: &api.Instruction_Voided{Voided: &api.AttemptRef{Task: "void", Attempt: 1}}}) // the patience is over
	m.awaitDeath(pid)
}

func TestIdleProcessExpires(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	begun, pid := time.Now(), m.warm("a")
	m.executor.Tick(begun.Add(program.IdleTime))
	m.must(syscall.Kill(pid, 0))
	if again := m.warm("a2"); again != pid {
		t.Errorf("process %d has replaced %d too early", again, pid)
	}
	m.executor.Tick(time.Now().Add(program.IdleTime + time.Second))
	m.awaitDeath(pid)
}

// Each token needs a process of its own. Nothing but the bound ends one that waits.
func TestPoolIsBounded(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	var pids []int
	for i := range program.IdlePerSlot + 1 {
		pids = append(pids, m.warm(fmt.Sprint(i, "-first")))
	}
	for i := 1; i < len(pids); i++ {
		if again := m.warm(fmt.Sprint(i, "-again")); again != pids[i] {
			t.Errorf("process %d has replaced %d, for which the pool has room", again, pids[i])
		}
	}
	if m.warm("0-again") == pids[0] {
		t.Fatalf("the pool of one slot has kept %d processes", len(pids))
	}
	m.awaitDeath(pids[0])
}

func TestCheckOfSourceThatGivesNoAnswer(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	submit := &api.Work{Call: "Submit", Inputs: [][]byte{[]byte(`{"Source": "1"}`)}}
	ended := func(in *api.FromWorker) bool { return len(in.Returns)+len(in.Completes) > 0 }
	m.checks <- context.DeadlineExceeded
	m.assign("slow", submit)
	if r := m.await(ended).Completes; len(r) != 1 || r[0].Ending != api.Ending_FAILURE || r[0].Outcome.Error.Kind != outcome.Timeout {
		t.Errorf("a check without an end: %v", r)
	}
	m.say(&api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: "slow", Attempt: 1}}})

	m.checks <- syscall.EAGAIN
	m.assign("fault", submit)
	if in := m.await(ended); len(in.Completes) != 1 || in.Completes[0].Ending != api.Ending_DISTURBED {
		t.Errorf("a fault of the worker: %v", in)
	}
}

func TestOpenFilesOfAProcessAreCounted(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	m.warm("a")
	before := openFiles(t)
	m.warm("b")
	added := slices.DeleteFunc(openFiles(t), func(file string) bool { return slices.Contains(before, file) })
	// The watch of a folder opens further files during each measurement.
	for begun := time.Now(); len(added) > openfiles.PerProgram && time.Since(begun) < program.IdleTime/2; time.Sleep(time.Millisecond) {
		open := openFiles(t)
		added = slices.DeleteFunc(added, func(file string) bool { return !slices.Contains(open, file) })
	}
	if len(added) > openfiles.PerProgram {
		t.Errorf("a process has the files %q, but package openfiles counts %d", added, openfiles.PerProgram)
	}
}

// openFiles describes the descriptors of this process, without the connections and the data of the
// shared farm.
func openFiles(t *testing.T) (files []string) {
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		if target, err := os.Readlink("/proc/self/fd/" + e.Name()); err == nil && !strings.HasPrefix(target, "socket:") && !strings.HasPrefix(target, shared.dir) {
			files = append(files, e.Name()+" "+target)
		}
	}
	return files
}
