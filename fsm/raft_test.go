package fsm

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"farm/scheduler"
	"farm/scheduler/record"
)

// node runs a machine with a real raft instance.
type node struct {
	t             *testing.T
	id            string
	dir           string
	m             *Machine
	log           *raftboltdb.BoltStore
	transport     *raft.InmemTransport
	raft          *raft.Raft
	fileSnapshots bool // raft keeps its snapshots in files and not in the state
	applied       int  // command entries that the machine has applied since its start
}

const raftWait = 10 * time.Second

func (n *node) start(o MachineOptions, restore bool) {
	n.t.Helper()
	o.Dir = filepath.Join(n.dir, "state")
	n.applied = 0
	o.OnApply = func(Applied) { n.applied++ }
	n.m = mustOpen(n.t, o)
	var err error
	if n.log, err = raftboltdb.New(raftboltdb.Options{Path: filepath.Join(n.dir, "raft.db"), NoSync: true}); err != nil {
		n.t.Fatal(err)
	}
	_, n.transport = raft.NewInmemTransport(raft.ServerAddress(n.id))
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(n.id)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 50*time.Millisecond, 50*time.Millisecond, 50*time.Millisecond
	c.CommitTimeout = time.Millisecond
	c.TrailingLogs = 20
	c.Logger = hclog.NewNullLogger()
	c.NoSnapshotRestoreOnStart = !restore
	c.BatchApplyCh = true
	snapshots := n.m.Snapshots()
	if n.fileSnapshots {
		if snapshots, err = raft.NewFileSnapshotStoreWithLogger(n.dir, 1, hclog.NewNullLogger()); err != nil {
			n.t.Fatal(err)
		}
	}
	if n.raft, err = raft.NewRaft(c, n.m, n.log, n.log, snapshots, n.transport); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) bootstrap() {
	n.t.Helper()
	c := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(n.id), Address: raft.ServerAddress(n.id)}}}
	if err := n.raft.BootstrapCluster(c).Error(); err != nil {
		n.t.Fatal(err)
	}
}

// waitForLeadership waits until the node is the leader and has applied all entries.
func (n *node) waitForLeadership() {
	n.t.Helper()
	eventually(n.t, "leads", func() bool { return n.raft.State() == raft.Leader })
	if err := n.raft.Barrier(raftWait).Error(); err != nil {
		n.t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), raftWait)
	defer cancel()
	for tick := time.NewTicker(time.Millisecond); !ok(); {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("timeout: %s", what)
		}
	}
}

// stop stops the node. If kill is true, changes that were not flushed are lost.
func (n *node) stop(kill bool) {
	n.t.Helper()
	if err := n.raft.Shutdown().Error(); err != nil {
		n.t.Fatal(err)
	}
	if kill {
		crash(n.t, n.m)
	} else {
		mustClose(n.t, n.m)
	}
	if err := n.log.Close(); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) snapshot() {
	n.t.Helper()
	if err := n.raft.Snapshot().Error(); err != nil {
		n.t.Fatal(err)
	}
}

// increment proposes entries that each set item n of namespace n to the next number.
func (n *node) increment(from, to int) {
	n.t.Helper()
	var last raft.ApplyFuture
	for i := from; i < to; i++ {
		c := record.Delta{Put: []record.Item{{Key: "n", Value: fmt.Append(nil, i+1)}}}
		last = n.raft.Apply(EncodeEntry(int64(i), []record.Command{
			&record.Submit{ID: fmt.Sprint("i", i), Namespace: "n", Kind: record.Patch, Body: c.Encode()}}), raftWait)
	}
	if err := last.Error(); err != nil {
		n.t.Fatal(err)
	}
	if r := last.Response().(*Response); len(r.Results) != 1 || r.Results[0].Code != record.OK {
		n.t.Fatalf("response %+v", r)
	}
}

func (n *node) count() (version uint64, value string) {
	n.m.View(func(s *scheduler.State) {
		version = s.Namespace("n").Version
		v, _ := s.Item("n", "n")
		value = string(v)
	})
	return version, value
}

// checkChain compares the machine with the expected result of logs, which the test has kept.
func (n *node) checkChain(logs []*raft.Log) {
	n.t.Helper()
	hash, chain := expected(n.t, logs)
	if _, got := n.m.Chain(); got != chain {
		n.t.Errorf("the chain hash does not match the log: an entry was applied twice or not at all")
	}
	if _, got := mustHash(n.t, n.m); got != hash {
		n.t.Errorf("the state does not match the log")
	}
}

// appendNewEntries appends the new entries of the log store to logs.
func (n *node) appendNewEntries(logs []*raft.Log) []*raft.Log {
	n.t.Helper()
	from := uint64(1)
	if len(logs) > 0 {
		from = logs[len(logs)-1].Index + 1
	}
	last, err := n.log.LastIndex()
	if err != nil {
		n.t.Fatal(err)
	}
	for i := from; i <= last; i++ {
		l := &raft.Log{}
		if err := n.log.GetLog(i, l); err != nil {
			n.t.Fatal(err)
		}
		logs = append(logs, l)
	}
	return logs
}

// The test makes 150 increments and restarts the node. Whether raft then replays none, some or all
// entries, the count must be 150 and each entry must be applied exactly once.
func TestReplayIsExact(t *testing.T) {
	for _, c := range []struct {
		name     string
		every    time.Duration // between flushes
		snapshot int           // number of increments before the snapshot; 0 means no snapshot
		kill     bool
		restore  bool // raft restores its snapshot when it starts
		file     bool // raft does not know the index of the state, so it replays more
		replayed int  // increments that the machine must apply after the restart; -1 means any number
	}{
		{name: "all flushed", every: never, replayed: 0},
		{name: "nothing flushed", every: never, kill: true, replayed: 150},
		{name: "snapshot, then killed", every: never, snapshot: 100, kill: true, replayed: 50},
		{name: "snapshot, then killed, restored", every: never, snapshot: 100, kill: true, restore: true, replayed: 50},
		{name: "snapshot, all flushed", every: never, snapshot: 100, replayed: 0},
		{name: "snapshot, all flushed, restored", every: never, snapshot: 100, restore: true, replayed: 0},
		{name: "all flushed, all replayed", every: never, file: true, replayed: 0},
		{name: "nothing flushed, all replayed", every: never, file: true, kill: true, replayed: 150},
		{name: "all flushed, replayed from the snapshot", every: never, file: true, snapshot: 100, replayed: 0},
		{name: "all flushed, snapshot restored", every: never, file: true, snapshot: 100, restore: true, replayed: 0},
		{name: "flushed to the snapshot, snapshot restored", every: never, file: true, snapshot: 100, restore: true, kill: true, replayed: 50},
		{name: "flushed anywhere, all replayed", every: time.Millisecond, file: true, kill: true, replayed: -1},
		{name: "flushed anywhere", every: time.Millisecond, snapshot: 100, kill: true, replayed: -1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := &node{t: t, id: "a", dir: t.TempDir(), fileSnapshots: c.file}
			n.start(MachineOptions{FlushEvery: c.every}, c.restore)
			n.bootstrap()
			n.waitForLeadership()
			at := 100
			n.increment(0, at)
			logs := n.appendNewEntries(nil)
			if c.snapshot > 0 {
				n.snapshot()
			}
			n.increment(at, 150)
			logs = n.appendNewEntries(logs)
			n.stop(c.kill)

			n.start(MachineOptions{FlushEvery: c.every}, c.restore)
			defer n.stop(false)
			n.waitForLeadership()
			logs = n.appendNewEntries(logs)
			if v, s := n.count(); v != 150 || s != "150" {
				t.Errorf("counted %d (%s), want 150", v, s)
			}
			if c.replayed >= 0 && n.applied != c.replayed {
				t.Errorf("%d entries were applied again, want %d", n.applied, c.replayed)
			}
			n.checkChain(logs)
		})
	}
}

// A replica that joins late receives the state file of another one. It keeps that state after a
// restart, although the snapshot's index is greater than the index of the last entry that the
// state machine received.
func TestInstallSnapshot(t *testing.T) {
	a := &node{t: t, id: "a", dir: t.TempDir()}
	a.start(MachineOptions{FlushEvery: never}, false)
	a.bootstrap()
	a.waitForLeadership()
	a.increment(0, 100)
	for range 30 { // more entries than the log keeps
		if err := a.raft.Barrier(raftWait).Error(); err != nil {
			t.Fatal(err)
		}
	}
	a.snapshot()
	// The log before the barriers is deleted, so raft must continue after them.
	a.stop(true)
	a.start(MachineOptions{FlushEvery: never}, false)
	defer a.stop(false)
	a.waitForLeadership()
	if a.applied != 0 {
		t.Errorf("%d entries before the snapshot were replayed", a.applied)
	}
	if first, err := a.log.FirstIndex(); err != nil || first < 100 {
		t.Fatalf("the log begins at %d (%v): the snapshot would not be needed", first, err)
	}

	b := &node{t: t, id: "b", dir: t.TempDir()}
	join := func() {
		b.start(MachineOptions{FlushEvery: never}, false)
		a.transport.Connect("b", b.transport)
		b.transport.Connect("a", a.transport)
	}
	join()
	if err := a.raft.AddNonvoter("b", "b", 0, raftWait).Error(); err != nil {
		t.Fatal(err)
	}
	a.increment(100, 110)
	same := func() {
		t.Helper()
		if err := b.m.WaitApplied(t.Context(), a.m.Applied()); err != nil {
			t.Fatal(err)
		}
		at, want := mustHash(t, a.m)
		if bt, got := mustHash(t, b.m); bt != at || got != want {
			t.Fatalf("b has hash %s at index %d, a has hash %s at index %d", got, bt, want, at)
		}
		_, chain := a.m.Chain()
		if _, got := b.m.Chain(); got != chain {
			t.Fatal("the chains differ")
		}
		if string(mustSnapshot(t, a.m)) != string(mustSnapshot(t, b.m)) {
			t.Fatal("the snapshots differ")
		}
	}
	same()
	b.stop(true)
	join()
	defer b.stop(false)
	a.increment(110, 120)
	same()
}

// raft's RecoverCluster, which repairs a cluster without a majority, works with the machine. It
// gives the state a new configuration.
func TestRecoverCluster(t *testing.T) {
	n := &node{t: t, id: "a", dir: t.TempDir()}
	n.start(MachineOptions{FlushEvery: never}, false)
	n.bootstrap()
	n.waitForLeadership()
	n.increment(0, 20)
	n.stop(true)

	m := mustOpen(t, MachineOptions{Dir: filepath.Join(n.dir, "state"), FlushEvery: never})
	log, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(n.dir, "raft.db"), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "z", hclog.NewNullLogger()
	_, trans := raft.NewInmemTransport("z")
	conf := raft.Configuration{Servers: []raft.Server{{ID: "z", Address: "z"}}}
	if err := raft.RecoverCluster(c, m, log, log, m.Snapshots(), trans, conf); err != nil {
		t.Fatal(err)
	}
	crash(t, m)
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}

	n.id = "z"
	n.start(MachineOptions{FlushEvery: never}, false)
	defer n.stop(false)
	n.waitForLeadership()
	if v, _ := n.count(); v != 20 {
		t.Errorf("counted %d, want 20", v)
	}
}

// The machine writes snapshots as streams to a raft.SnapshotStore that is not its own, and can
// restore them.
func TestForeignSnapshotStore(t *testing.T) {
	logs := newTraffic(7).logs(50)
	a := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, a)
	a.ApplyBatch(logs)
	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	store := raft.NewInmemSnapshotStore()
	sink, err := store.Create(1, logs[len(logs)-1].Index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := snap.Persist(sink); err != nil {
		t.Fatal(err)
	}
	_, rc, err := store.Open(sink.ID())
	if err != nil {
		t.Fatal(err)
	}
	b := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, b)
	if err := b.Restore(rc); err != nil {
		t.Fatal(err)
	}
	_, want := mustHash(t, a)
	if _, got := mustHash(t, b); got != want {
		t.Fatal("the restored state differs")
	}
}
