package year

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/localfarm"
	"farm/tasks"
)

// The usual and the least memory that docs/sizing.md gives a node, in bytes.
const (
	nodeMemory      = 1 << 30
	leastNodeMemory = 512 << 20
)

// patience limits the real time of one step with all its waits.
const patience = 6 * time.Minute

// TestMain runs the tests in a process whose clocks can move, because clients check the dates of
// certificates. The nodes inherit its environment.
func TestMain(m *testing.M) {
	if os.Getenv(clock.Variable) != "" {
		os.Exit(m.Run())
	}
	if err := runWithClock(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runWithClock() error {
	dir, err := os.MkdirTemp("", "farm-year-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), clock.Variable+"="+filepath.Join(dir, "clock"))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// farm is three nodes, with a client and a worker.
type farm struct {
	*tasks.Client
	t       *testing.T
	nodes   *localfarm.Cluster
	command string                  // path of farm
	life    context.Context         // ends when a node dies, or when a step takes too long
	end     context.CancelCauseFunc // ends life
	stall   *time.Timer             // ends life; each step sets it again
}

// startFarm starts nodes with the given bytes of memory and flags.
func startFarm(t *testing.T, memory int, flags ...string) *farm {
	life, end := context.WithCancelCause(t.Context())
	f := &farm{t: t, life: life, end: end}
	f.must(calendar{start: time.Now()}.enter(0)) // an earlier test has moved the clocks
	var err error
	f.nodes, err = localfarm.Start(life, localfarm.ClusterOptions{
		Dir:    t.TempDir(),
		Binary: f.buildCappedCommand(memory),
		Args:   flags,
		Env:    []string{traceCollections},
		OnExit: func(_ int, err error) { end(err) },
	})
	f.must(err)
	t.Cleanup(func() { f.must(f.nodes.Stop()) })
	t.Cleanup(f.reportCrashes)
	f.Client, err = tasks.Options{Token: f.nodes.Token(), Timeout: patience}.Dial(life, f.nodes.Addrs()...)
	f.must(err)
	t.Cleanup(func() { f.Close() })
	f.stall = time.AfterFunc(patience, func() { end(fmt.Errorf("a step has not ended within %v", patience)) })
	t.Cleanup(func() { f.stall.Stop() })
	return f
}

var crashLine = regexp.MustCompile(`(?m)^(fatal error|panic): .*`)

// reportCrashes reports why nodes have crashed. The end of such a log has only the stacks of other
// goroutines.
func (f *farm) reportCrashes() {
	for node := range f.nodes.Nodes() {
		if line := crashLine.FindString(f.nodeLog(node)); line != "" {
			f.t.Errorf("node %d has crashed: %s", node+1, line)
		}
	}
}

// buildCappedCommand returns the path of a farm command that dies when it needs more than the given
// bytes.
func (f *farm) buildCappedCommand(memory int) string {
	binary, err := localfarm.Build(f.t.TempDir())
	f.must(err)
	f.command = binary
	script := fmt.Sprintf("#!/bin/sh\nulimit -d %d && exec \"${0%%.sh}\" \"$@\"\n", memory>>10)
	f.must(os.WriteFile(binary+".sh", []byte(script), 0o700))
	return binary + ".sh"
}

// serve runs one worker until the test ends or calls stop.
func (f *farm) serve(mux *tasks.Mux, slots int) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.Serve(ctx, mux, tasks.WorkerOptions{Slots: slots}) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			f.t.Errorf("the worker has ended: %v", err)
		}
	})
	f.t.Cleanup(stop)
	return stop
}

func (f *farm) must(err error) {
	f.t.Helper()
	if err == nil {
		return
	}
	if cause := context.Cause(f.life); cause != nil && !errors.Is(err, cause) {
		f.t.Fatalf("%v: %v", err, cause)
	}
	f.t.Fatal(err)
}

// await waits until check returns nil. Its error names the missing fact.
func (f *farm) await(check func() error) {
	f.t.Helper()
	for err := check(); err != nil; err = check() {
		select {
		case <-f.life.Done():
			f.must(err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// awaitCount waits until a count has reached a number. The patience begins again whenever the count
// rises.
func (f *farm) awaitCount(what string, want int, count func() int) {
	f.t.Helper()
	highest := 0
	f.await(func() error {
		if n := count(); n > highest {
			highest = n
			f.stall.Reset(patience)
		}
		if highest < want {
			return fmt.Errorf("%s: %d, want %d", what, highest, want)
		}
		return nil
	})
}

// awaitIdle waits until a queue has no unfinished tasks besides delayed ones.
func (f *farm) awaitIdle(queue string) {
	f.t.Helper()
	f.await(func() error {
		list, err := f.Queues(f.life)
		for _, q := range list {
			if q.Name == queue && q.Waiting+q.Running > 0 {
				return fmt.Errorf("queue %s has %d waiting and %d running tasks", queue, q.Waiting, q.Running)
			}
		}
		return err
	})
}

// awaitEqualNodes waits until all nodes answer, and have the same state.
func (f *farm) awaitEqualNodes() {
	f.t.Helper()
	f.await(func() error {
		nodes := f.status().Nodes
		for _, n := range nodes {
			if n.Hash == "" {
				return fmt.Errorf("node %s does not tell its state", n.ID)
			}
			if first := nodes[0]; n.Hash != first.Hash {
				return fmt.Errorf("node %s has state %s at entry %d, and %s has %s at %d", n.ID, n.Hash, n.Applied, first.ID, first.Hash, first.Applied)
			}
		}
		return nil
	})
}

func (f *farm) status() *tasks.Status {
	f.t.Helper()
	s, err := f.Status(f.life)
	f.must(err)
	return s
}

// follower returns the number of a node that does not lead.
func (f *farm) follower() int {
	leader := f.status().Leader
	return slices.IndexFunc(f.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID != leader })
}

// submit submits tasks, and returns their IDs.
func (f *farm) submit(list []tasks.Task) (ids []string) {
	f.t.Helper()
	for part := range slices.Chunk(list, 1000) {
		submitted, err := f.SubmitMany(f.life, part)
		f.must(err)
		for _, s := range submitted {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// nodeLog returns all that a node has printed.
func (f *farm) nodeLog(node int) string {
	b, err := os.ReadFile(f.nodes.LogPath(node))
	f.must(err)
	return string(b)
}
