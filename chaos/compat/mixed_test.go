package compat

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/released"
	"farm/localfarm"
	"farm/scheduler/record"
	"farm/tasks"
)

// mixedLimit limits the duration of a test on slow machines.
const mixedLimit = 8 * time.Minute

// currentBuild is the name of this version in messages.
const currentBuild = "the current build"

// mixed is a farm whose nodes run different versions.
type mixed struct {
	*tasks.Client
	t      *testing.T
	ctx    context.Context // ends when another goroutine fails the test
	fail   context.CancelCauseFunc
	nodes  *localfarm.Cluster
	builds []string // version of each node
	begun  time.Time
	dir    string // current folder of commands
	old    string // path of the farm command of the last release
}

// Numbers of the nodes of a mixed farm that get this version last and first. A third node lies
// between them.
const (
	oldNode = 0
	newNode = 2
)

// startMixed starts a secured farm with three nodes of the last release. Any of them can be the
// leader.
func startMixed(t *testing.T) *mixed {
	t.Helper()
	old := releaseBinary(t)
	ctx, cancel := context.WithTimeout(t.Context(), mixedLimit)
	t.Cleanup(cancel)
	ctx, fail := context.WithCancelCause(ctx)
	builds := slices.Repeat([]string{released.Last.Version}, 3)
	m := &mixed{t: t, ctx: ctx, fail: fail, builds: builds, begun: time.Now(), dir: t.TempDir(), old: old}
	var err error
	m.nodes, err = localfarm.Start(ctx, localfarm.ClusterOptions{
		Dir: t.TempDir(), Binary: old, Args: []string{"--slots", "2"},
		OnExit: func(i int, err error) { m.fail(m.ending(i, err)) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.nodes.Stop(); err != nil {
			t.Error(err)
		}
	})
	m.Client, err = tasks.Options{Timeout: time.Minute, Token: m.nodes.Token()}.Dial(ctx, m.nodes.Addrs()...)
	m.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			m.logUnfinished()
		}
		_ = m.Close()
	})
	return m
}

// logUnfinished logs the unfinished tasks and the reasons why they wait.
func (m *mixed) logUnfinished() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, state := range []tasks.State{tasks.Running, tasks.Queued} {
		list, err := m.List(ctx, tasks.Filter{State: state, Limit: 20})
		if err != nil {
			m.t.Logf("the %s tasks are unknown: %v", state, err)
		}
		for _, i := range list {
			if i, err := m.Get(ctx, i.ID); err == nil {
				m.t.Logf("task %s is %s: namespace %q, handler %q, attempt %d on %q, waits for %q, causes %q", i.ID, i.State, i.Namespace, i.Handler, i.Attempt, i.Worker, i.Waiting, i.Causes)
			}
		}
	}
}

// describe returns the name and the version of node i.
func (m *mixed) describe(i int) string {
	return fmt.Sprintf("node n%d (%s)", i+1, m.builds[i])
}

// exitDiverged is the exit status of a node whose state differs from its peers' states.
// Nodes compare their states every few seconds, often before this test does.
const exitDiverged = "exit status 72"

// advice is the end of messages about different states.
const advice = "a rule of the scheduler must not change while a node of the last release is a member"

// ending explains why node i ended unexpectedly.
func (m *mixed) ending(i int, err error) error {
	if strings.Contains(err.Error(), exitDiverged) {
		return fmt.Errorf("%s computed another state than the other nodes from the same log: %s. %w", m.describe(i), advice, err)
	}
	return fmt.Errorf("%s has ended: %w", m.describe(i), err)
}

func (m *mixed) note(format string, args ...any) {
	m.t.Logf("%5.1fs: "+format, append([]any{time.Since(m.begun).Seconds()}, args...)...)
}

// must fails the test if err is not nil. If ctx has ended, it reports the cause of that
// instead.
func (m *mixed) must(err error) {
	m.t.Helper()
	if err == nil {
		return
	}
	if cause := context.Cause(m.ctx); cause != nil {
		err = cause
	}
	m.t.Fatal(err)
}

// until waits for a condition.
func (m *mixed) until(what string, ok func() bool) {
	m.t.Helper()
	for !ok() {
		select {
		case <-m.ctx.Done():
			m.t.Fatalf("%s: %v", what, context.Cause(m.ctx))
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// leader returns the number of the leader.
func (m *mixed) leader() (i int) {
	m.t.Helper()
	m.until("no node leads", func() bool {
		s, err := m.Status(m.ctx)
		m.must(err)
		i = slices.IndexFunc(m.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == s.Leader })
		return i >= 0
	})
	return i
}

// lead makes node i the leader by killing the current one.
func (m *mixed) lead(i int) {
	m.t.Helper()
	leader := m.leader()
	if leader == i {
		return
	}
	// The third node misses a log entry, so it cannot win the election while node i is
	// running.
	third := len(m.builds) - i - leader
	m.must(m.nodes.Terminate(third))
	m.must(m.Namespace("leader").Set(m.ctx, "number", i))
	m.must(m.nodes.Kill(leader))
	m.must(m.nodes.Restart(m.ctx, third))
	m.until(m.describe(i)+" was not elected", func() bool { return m.leader() == i })
	m.must(m.nodes.Restart(m.ctx, leader))
}

// upgrade replaces the release on node i by this version.
func (m *mixed) upgrade(i int) {
	m.t.Helper()
	m.change(i, current, currentBuild)
}

// change restarts node i with another farm command. build is the name of its version.
func (m *mixed) change(i int, binary, build string) {
	m.t.Helper()
	m.must(m.nodes.Upgrade(m.ctx, i, binary))
	m.builds[i] = build
}

// folder returns the data folder of node i.
func (m *mixed) folder(i int) string {
	return strings.TrimSuffix(m.nodes.LogPath(i), ".log")
}

// awaitWorkers waits until the workers of all nodes are connected with the leader and take tasks.
func (m *mixed) awaitWorkers() {
	m.t.Helper()
	m.until("the workers did not connect", func() bool {
		s, err := m.Status(m.ctx)
		m.must(err)
		return !slices.ContainsFunc(m.nodes.Nodes(), func(n localfarm.NodeAddresses) bool {
			return !slices.ContainsFunc(s.Workers, func(w tasks.WorkerStatus) bool { return w.ID == n.ID && w.State == "ready" })
		})
	})
}

// on calls fn while only node i runs cells.
func (m *mixed) on(i int, fn func()) {
	m.t.Helper()
	drainOthers := func(undo bool) {
		for other, n := range m.nodes.Nodes() {
			if other != i {
				_, err := m.DrainWorker(m.ctx, n.ID, undo)
				m.must(err)
			}
		}
	}
	m.awaitWorkers()
	drainOthers(false)
	fn()
	drainOthers(true)
}

// expect runs a cell, and checks the JSON of its value. The namespace can be empty.
func (m *mixed) expect(namespace, source, want string) {
	m.t.Helper()
	i, err := m.Run(m.ctx, tasks.Task{Namespace: namespace, Source: source})
	m.must(err)
	if string(i.Value) != want {
		m.t.Errorf("%s is %s on %s, want %s", source, i.Value, i.Worker, want)
	}
}

// command runs a farm command of any version with the farm, and returns its output.
func (m *mixed) command(binary string, args ...string) (string, error) {
	out, err := m.prepare(binary, args...).CombinedOutput()
	return string(out), err
}

// output runs such a command, which has to succeed, and returns its standard output.
func (m *mixed) output(binary string, args ...string) string {
	m.t.Helper()
	var stderr bytes.Buffer
	cmd := m.prepare(binary, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		m.must(fmt.Errorf("%s %q: %w\n%s%s", binary, args, err, out, &stderr))
	}
	return strings.TrimSpace(string(out))
}

func (m *mixed) expectOutput(what, got, want string) {
	m.t.Helper()
	if got != want {
		m.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// writeFile writes a file below the folder of the commands.
func (m *mixed) writeFile(name, text string) {
	m.t.Helper()
	(&dev{dir: m.dir}).writeFile(m.t, name, text)
}

// prepare returns a farm command of any version for the farm.
func (m *mixed) prepare(binary string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(m.ctx, binary, args...)
	cmd.Dir = m.dir
	cmd.Env = append(cmd.Environ(), "FARM_ADDR="+strings.Join(m.nodes.Addrs(), ","), "FARM_TOKEN="+m.nodes.Token())
	return cmd
}

// checkLevelHeld checks that the farm still has the feature level of the release. It waits
// until the status names the nodes of the release as the reason.
func (m *mixed) checkLevelHeld() {
	m.t.Helper()
	var old []string
	for i, n := range m.nodes.Nodes() {
		if m.builds[i] != currentBuild {
			old = append(old, n.ID)
		}
	}
	m.until(fmt.Sprintf("the status does not say that %q hold back the feature level", old), func() bool {
		s, err := m.Status(m.ctx)
		m.must(err)
		if s.Level != released.Last.Level {
			m.t.Fatalf("the feature level is %d while %q run release %s", s.Level, old, released.Last.Version)
		}
		return slices.Equal(slices.Sorted(slices.Values(s.HeldBackBy)), old)
	})
}

// awaitNewestLevel waits until the farm has the feature level of this version.
func (m *mixed) awaitNewestLevel() {
	m.t.Helper()
	m.until("the feature level did not rise after the last upgrade", func() bool {
		s, err := m.Status(m.ctx)
		m.must(err)
		return s.Level == record.NewestLevel
	})
	m.note("the farm has the feature level %d", record.NewestLevel)
}

// compare waits until all nodes have reported the hash of their state after the same log
// entry, and fails if the hashes differ.
func (m *mixed) compare() {
	m.t.Helper()
	hashes := map[uint64]map[string]string{} // by log entry and node
	m.until("the nodes did not reach the same log entry", func() bool {
		s, err := m.Status(m.ctx)
		m.must(err)
		for _, n := range s.Nodes {
			if n.Hash == "" { // the node did not answer
				continue
			}
			if hashes[n.Applied] == nil {
				hashes[n.Applied] = map[string]string{}
			}
			same := hashes[n.Applied]
			same[n.ID] = n.Hash
			if err := m.differ(n.Applied, same); err != nil {
				m.t.Fatal(err)
			}
			if len(same) == len(m.builds) {
				m.note("all nodes have the same state after log entry %d", n.Applied)
				return true
			}
		}
		return false
	})
}

// replay stops the farm. Then it checks that this version computes the state of each node
// again from the log, most of which the release has written.
func (m *mixed) replay() {
	m.t.Helper()
	m.must(m.nodes.Stop())
	for i := range m.builds {
		out, err := exec.CommandContext(m.ctx, current, "verify", m.folder(i)).CombinedOutput()
		if err != nil {
			m.t.Errorf("farm verify of node n%d: %v\n%s", i+1, err, out)
		}
		m.note("n%d: %s", i+1, bytes.TrimSpace(out))
	}
}

// differ returns an error that contains all hashes if they are not equal.
func (m *mixed) differ(entry uint64, hashes map[string]string) error {
	var list []string
	different := false
	first := ""
	for i, n := range m.nodes.Nodes() {
		hash, there := hashes[n.ID]
		if !there {
			continue
		}
		if first == "" {
			first = hash
		}
		different = different || hash != first
		list = append(list, fmt.Sprintf("%s has state %.12s", m.describe(i), hash))
	}
	if !different {
		return nil
	}
	return fmt.Errorf("nodes computed different states from the same log: after log entry %d %s: %s", entry, strings.Join(list, ", "), advice)
}
