package moved

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	ns "farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/internal/testutil/testcells"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// These flags set the size of the tests. "-move-cells 2000 -move-nodes-every 10" takes some
// minutes.
var (
	moveCells      = flag.Int("move-cells", 60, "number of cells after which the namespace moves")
	moveNodesEvery = flag.Int("move-nodes-every", 25, "cells after which a node is killed instead of its child processes")
	failRuns       = flag.Int("fail-runs", 2, "number of namespaces in TestFailuresChangeNothing")
	moveSeed       = flag.Uint64("move-seed", 1, "seed of the cells and faults")
)

// TestMovedNamespace compares three namespaces that run the same cells: one outside farm, one
// that never moves, and one that moves after every cell, because its process or node is
// killed. All items must be equal, the results and variables must be those of compiled Go, and
// pointers that shared a value must still share it.
func TestMovedNamespace(t *testing.T) {
	tier.Nightly(t)
	for _, engine := range ns.Engines() {
		t.Run(engine, func(t *testing.T) { movedNamespace(t, engine) })
	}
}

func movedNamespace(t *testing.T, engine string) {
	c, cl := start(t)
	ctx := limited(t, 10*time.Minute)
	cells := append(testcells.Declarations(), testcells.Cells(*moveSeed, *moveCells)...)
	t.Logf("seed %d, %d cells", *moveSeed, len(cells))

	local := live.New(live.LoadOptions{})
	defer local.Close()
	m := mover{t: t, cluster: c, ctx: ctx}
	compiled := runCompiled(ctx, t, cells)
	var results []string
	for i, src := range cells {
		r, err := local.Run(ctx, ns.Run{Source: src, Engine: engine})
		if err != nil {
			t.Fatalf("cell %d, in this process: %v\n%s", i, err, src)
		}
		results = append(results, compiled[i].wantedValue(r))
	}
	run := func(name string, after func(i int, worker string)) {
		for i, src := range cells {
			info, err := cl.Run(ctx, tasks.Task{Namespace: name, Source: src, Engine: engine})
			if err != nil {
				t.Fatalf("cell %d, %s: %v\n%s", i, name, err, src)
			}
			if string(info.Value) != results[i] {
				t.Errorf("cell %d, %s:\n%s\n%s, want %s", i, name, src, info.Value, results[i])
			}
			// A task can be sent to a dead node, but not to a dead child process.
			if info.Attempt > 1 && (name == "still" || i%*moveNodesEvery != 0) {
				t.Errorf("cell %d, %s took %d attempts: %v", i, name, info.Attempt, info.Causes)
			}
			after(i, info.Worker)
		}
	}
	run("still", func(int, string) {})
	run("moved", m.move)
	if m.killedProcesses == 0 || m.killedNodes == 0 || m.workers() < 2 {
		t.Errorf("the namespace did not move enough: killed %d child processes and %d nodes, it was on %d workers", m.killedProcesses, m.killedNodes, m.workers())
	}
	t.Logf("killed %d child processes and %d nodes; the namespace was on %v", m.killedProcesses, m.killedNodes, slices.Sorted(maps.Keys(m.cellsByWorker)))

	want := local.Items()
	for _, name := range []string{"still", "moved"} {
		checkNamespace(ctx, t, cl.Namespace(name), want, compiled[len(cells)-1])
	}
	for _, name := range []string{"still", "moved"} {
		if info, err := cl.Run(ctx, tasks.Task{Namespace: name, Source: testcells.Check}); err != nil || string(info.Value) != `""` {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	if err := awaitSameReplicas(ctx, cl, 3); err != nil {
		t.Fatal(err)
	}
}

// checkNamespace checks that a namespace has the items of want, and the variables of compiled Go.
func checkNamespace(ctx context.Context, t *testing.T, n *tasks.Namespace, want ns.Items, compiled compiledState) {
	t.Helper()
	got, err := n.Items(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if g, w := hashOf(got), hashOf(want); g != w {
		t.Errorf("%s has the hash %s, want %s", n.Name(), g, w)
		d := ns.Diff(want, got)
		t.Errorf("different or additional items %v, missing items %v", slices.Sorted(maps.Keys(d.Put)), d.Delete)
	}
	for _, name := range testcells.VariableNames() {
		checkVariable(ctx, t, n, name, want, compiled.Variables[name])
	}
}

func hashOf(items map[string][]byte) string {
	h := sha256.New()
	for _, k := range slices.Sorted(maps.Keys(items)) {
		fmt.Fprintf(h, "%d %s %d ", len(k), k, len(items[k]))
		h.Write(items[k])
	}
	return hex.EncodeToString(h.Sum(nil))
}

// mover moves a namespace by killing the processes in which it lives.
type mover struct {
	t       *testing.T
	cluster *localfarm.Cluster
	ctx     context.Context

	down                         []int          // killed nodes that are not restarted yet
	cellsByWorker                map[string]int // number of cells by worker
	killedProcesses, killedNodes int
}

func (m *mover) workers() int { return len(m.cellsByWorker) }

// move kills the processes in which the namespace lives after its i-th cell: the child
// processes of the worker's node, or the node itself. It first restarts the nodes that it
// killed earlier, so that two nodes always run.
func (m *mover) move(i int, worker string) {
	if m.cellsByWorker == nil {
		m.cellsByWorker = map[string]int{}
	}
	m.cellsByWorker[worker]++
	at := slices.IndexFunc(m.cluster.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == worker })
	if at < 0 {
		m.t.Fatalf("worker %q does not belong to a node", worker)
	}
	for _, d := range m.down {
		if err := m.cluster.Restart(m.ctx, d); err != nil {
			m.t.Fatal(err)
		}
	}
	m.down = nil
	if (i+1)%*moveNodesEvery != 0 {
		m.killedProcesses += killChildProcesses(m.t, m.cluster.PID(at))
		return
	}
	end := m.cluster.Kill
	m.killedNodes++
	if m.killedNodes%2 == 0 {
		end = m.cluster.Terminate
	}
	if err := end(at); err != nil {
		m.t.Fatal(err)
	}
	m.down = []int{at}
}

// killChildProcesses kills the child processes of a node, waits for their ends, and returns their
// number. It first waits until none of them is busy starting, because a worker delays the
// next start after a failed one.
func killChildProcesses(t *testing.T, node int) int {
	t.Helper()
	deadline := time.Now().Add(2 * time.Second)
	for idle := 0; idle < 2 && time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		idle++
		if slices.ContainsFunc(childProcesses(node), busy) {
			idle = 0
		}
	}
	pids := childProcesses(node)
	for _, pid := range pids {
		kill(t, pid)
	}
	return len(pids)
}

// kill kills a process and waits until it has ended completely.
func kill(t *testing.T, pid int) {
	t.Helper()
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil {
		t.Fatal(err)
	}
	n := 0
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		n, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 10_000)
	}
	if n != 1 {
		t.Fatalf("process %d did not end after kill -9: %v", pid, err)
	}
}

// childProcesses returns the child processes of a node that hold namespaces.
func childProcesses(node int) (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", node))
	for _, list := range lists {
		b, _ := os.ReadFile(list)
		for f := range strings.FieldsSeq(string(b)) {
			cmd, _ := os.ReadFile(filepath.Join("/proc", f, "cmdline"))
			if pid, err := strconv.Atoi(f); err == nil && bytes.Contains(cmd, []byte("farm-context")) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// processorTime returns the processor time that a process has used, or 0 if it has ended.
func processorTime(pid int) (sum time.Duration) {
	const utime, stime, tick = 11, 12, 10 * time.Millisecond // positions after the name, and their unit
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(b), ") ")
	for i, field := range strings.Fields(rest) {
		if n, err := strconv.Atoi(field); err == nil && (i == utime || i == stime) {
			sum += time.Duration(n) * tick
		}
	}
	return sum
}

// busy reports whether a thread of a process is running.
func busy(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	return slices.ContainsFunc(threads, func(path string) bool {
		b, _ := os.ReadFile(path)
		_, rest, _ := strings.Cut(string(b), ") ") // the process name can contain spaces, but ends here
		return strings.HasPrefix(rest, "R") || strings.HasPrefix(rest, "D")
	})
}
