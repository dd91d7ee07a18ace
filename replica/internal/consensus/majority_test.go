package consensus

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/testutil/faketime"
	"farm/replica/internal/logtypes"
)

const (
	// longStep is the duration of a slow step of a snapshot: many election timeouts, and more than
	// rpcTimeout.
	longStep = 30 * time.Second
	// recoveryLimit is the time in which a majority must work again in these tests.
	recoveryLimit = 4 * stuckAfter
	// The state of a laggingCluster has stateChunks different chunks of chunkBytes. That is more
	// than a connection buffers.
	stateChunks = 32
	chunkBytes  = 64 << 10
	stateBytes  = stateChunks * chunkBytes
)

// slowSnapshots delays the snapshots that a node receives.
type slowSnapshots struct {
	raft.SnapshotStore
	beforeWrite   func(bytes int) // can be nil
	beforeRestore func()          // can be nil
	received      atomic.Int32    // number of snapshots that have begun to arrive
}

func (s *slowSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, cIndex, t)
	s.received.Add(1)
	return slowSink{sink, s}, err
}

func (s *slowSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if id != "state" && s.beforeRestore != nil {
		s.beforeRestore()
	}
	return s.SnapshotStore.Open(id)
}

type slowSink struct {
	raft.SnapshotSink
	of *slowSnapshots
}

func (k slowSink) Write(p []byte) (int, error) {
	if k.of.beforeWrite != nil {
		k.of.beforeWrite(len(p))
	}
	return k.SnapshotSink.Write(p)
}

func (m *member) snapshots() *slowSnapshots { return m.config.Snapshots.(*slowSnapshots) }

// sleepFor takes the share of longStep that belongs to some bytes of the state.
func sleepFor(bytes int) { time.Sleep(longStep * time.Duration(bytes) / stateBytes) }

// slowSender returns a value for link.beforeData with which one snapshot takes longStep.
func slowSender() func(sent int) {
	before := 0
	return func(sent int) {
		sleepFor(sent - before)
		before = sent
	}
}

// laggingCluster has followers that are cut off, and need a snapshot.
type laggingCluster struct {
	*cluster
	first   *member // the leader
	lagging []*member
	current []*member // the other followers
}

func newLaggingCluster(t *testing.T, nodes, lagging int) *laggingCluster {
	var machines []*fsm.Machine
	for range nodes {
		machines = append(machines, openMachine(t))
	}
	c := &laggingCluster{cluster: newFakeCluster(t, nodes, func(i int, c *Config) {
		useMachine(c, machines[i], LogStoreWAL)
		c.Snapshots = &slowSnapshots{SnapshotStore: c.Snapshots}
		// While the log is empty after a restore, raft can take a snapshot of its own, which would
		// count as received.
		c.SnapshotInterval = 24 * time.Hour
		c.CommitTimeout = 200 * time.Millisecond // fewer messages make the long waits cheap
	})}
	c.first = c.leader()
	followers := c.others(c.first)
	c.lagging, c.current = followers[:lagging], followers[lagging:]
	c.isolate(c.lagging, true)
	for i := range stateChunks {
		if _, err := c.first.Propose(withTimeout(t), upload(chunkBytes, byte(i)).AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range append([]*member{c.first}, c.current...) {
		eventually(t, "a log without the next entry of the lagging followers", func() bool {
			m.flushAndCut(t)
			base, _ := m.log.bounds()
			return base > stateChunks/2
		})
	}
	return c
}

func (c *cluster) isolate(members []*member, cut bool) {
	for _, m := range members {
		c.net.isolate(m.config.ID, cut)
	}
}

// leaveBareMajority reconnects the lagging followers. When their snapshots have begun, it cuts off
// as many other followers as the cluster can lose.
func (c *laggingCluster) leaveBareMajority() {
	c.isolate(c.lagging, false)
	c.awaitSnapshots()
	c.isolate(c.current[:len(c.members)/2], true)
}

func (c *laggingCluster) awaitSnapshots() {
	for _, m := range c.lagging {
		eventually(c.t, "a snapshot", func() bool { return m.snapshots().received.Load() > 0 })
	}
}

// awaitWrite waits until one of the members commits a command.
func awaitWrite(t *testing.T, members ...*member) {
	t.Helper()
	eventuallyWithin(t, recoveryLimit, "the majority to commit a command", func() bool {
		return slices.ContainsFunc(members, func(m *member) bool {
			if _, ready := m.IsLeader(); !ready {
				return false
			}
			_, err := m.Propose(withTimeout(t), upload(1, 1).AppendTo(nil))
			return err == nil
		})
	})
}

func (c *laggingCluster) expectSnapshots(want int32) {
	c.t.Helper()
	for _, m := range c.lagging {
		if got := m.snapshots().received.Load(); got != want {
			c.t.Errorf("%s has received %d snapshots, want %d", m.config.ID, got, want)
		}
	}
}

func (l *link) setBeforeData(before func(sent int)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.beforeData = before
}

// The leader needs followers for its majority that receive a long snapshot. It keeps its term,
// answers reads, and commits when the snapshots have arrived.
func TestBareMajorityOutlastsALongSnapshot(t *testing.T) {
	slowSteps := map[string]func(leader, follower *member){
		"sending":   func(leader, _ *member) { leader.link.setBeforeData(slowSender()) },
		"storing":   func(_, follower *member) { follower.snapshots().beforeWrite = sleepFor },
		"restoring": func(_, follower *member) { follower.snapshots().beforeRestore = func() { time.Sleep(longStep) } },
	}
	for _, test := range []struct {
		step           string
		nodes, lagging int
	}{{"sending", 3, 1}, {"storing", 3, 1}, {"restoring", 3, 1}, {"storing", 5, 2}, {"restoring", 5, 1}} {
		t.Run(fmt.Sprintf("%s to %d of %d", test.step, test.lagging, test.nodes), func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				c := newLaggingCluster(t, test.nodes, test.lagging)
				for _, m := range c.lagging {
					slowSteps[test.step](c.first, m)
				}
				term := c.first.Stats().Term
				c.leaveBareMajority()
				time.Sleep(longStep / 2)
				if err := c.first.ReadBarrier(withTimeout(t)); err != nil {
					t.Errorf("a read during the snapshot: %v", err)
				}
				awaitWrite(t, c.members...)
				if got := c.first.Stats().Term; got != term {
					t.Errorf("the term has risen from %d to %d", term, got)
				}
				c.expectSnapshots(1)
				for _, m := range c.lagging {
					awaitSameLog(t, c.first, m)
				}
			})
		})
	}
}

// The only other node of a lagging follower must first win an election with its vote. The restore
// outlasts the deadline of the snapshot, and the time for which the follower answers heartbeats.
func TestMajorityRecoversFromARestoreOfAnyLength(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newLaggingCluster(t, 3, 1)
		follower := c.lagging[0]
		follower.snapshots().beforeRestore = func() { time.Sleep(3 * stuckAfter) }
		c.isolate([]*member{c.first}, true)
		c.isolate(c.lagging, false)
		awaitWrite(t, c.current[0], follower)
		c.expectSnapshots(1)
	})
}

// A follower of an earlier release answers nothing during a snapshot, so its leader steps down.
func TestLeaderFinishesItsSnapshotAfterSteppingDown(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newLaggingCluster(t, 3, 1)
		follower := c.lagging[0]
		follower.snapshots().beforeWrite = sleepFor
		follower.snapshots().beforeRestore = func() { c.isolate(c.lagging, false) }
		c.leaveBareMajority()
		c.isolate(c.lagging, true) // only new messages fail
		eventually(t, "the leader to step down", func() bool { return !leads(c.first) })
		awaitWrite(t, c.first, follower)
		c.expectSnapshots(1)
	})
}

// A leader that stops does not wait for a snapshot, although its commands do.
func TestLeaderStopsDuringASnapshot(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newLaggingCluster(t, 3, 1)
		c.lagging[0].snapshots().beforeWrite = sleepFor
		c.leaveBareMajority()
		proposed := make(chan error, 1)
		go func() {
			_, err := c.first.Propose(t.Context(), upload(1, 1).AppendTo(nil))
			proposed <- err
		}()
		eventually(t, "an entry that waits", func() bool { return c.first.raft.LastIndex() > c.first.raft.CommitIndex() })
		if err := c.first.Shutdown(); err != nil {
			t.Errorf("stopping the leader: %v", err)
		}
		if err := <-proposed; !errors.Is(err, ErrUnknown) {
			t.Errorf("the command ends with %v, want an unknown outcome", err)
		}
		time.Sleep(longStep) // lets the follower store what it has received
	})
}

// The leader freezes in the middle of a snapshot, and its connection stays open. The other two
// nodes are a majority.
func TestFollowerLeavesTheSnapshotOfAFrozenLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newLaggingCluster(t, 3, 1)
		c.first.link.setBeforeData(func(sent int) {
			if sent > stateBytes/2 {
				<-t.Context().Done()
			}
		})
		c.isolate(c.lagging, false)
		c.awaitSnapshots()
		c.isolate([]*member{c.first}, true)
		awaitWrite(t, c.current[0], c.lagging[0])
	})
}

// The deadline of a large snapshot is hours away. The sender does not wait for it if the receiver
// takes no data.
func TestSnapshotEndsIfItsReceiverStandsStill(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		from, to := newTestTransport(t), newTestTransport(t)
		ended := make(chan error, 1)
		go func() {
			ended <- from.InstallSnapshot("b", to.LocalAddr(), &raft.InstallSnapshotRequest{Size: 1 << 30}, &raft.InstallSnapshotResponse{}, zeros{})
		}()
		select {
		case err := <-ended:
			if err == nil {
				t.Error("the snapshot has succeeded")
			}
		case <-time.After(2 * stuckAfter):
			t.Error("the sender still waits")
		}
	})
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// heartbeat sends a heartbeat of a term, and reports whether the follower accepts it before the
// deadline.
func (l *scriptedLeader) heartbeat(term uint64) bool {
	var resp raft.AppendEntriesResponse
	err := l.net.AppendEntries("n0", raft.ServerAddress(l.to.Address()), &raft.AppendEntriesRequest{RPCHeader: scriptedHeader, Term: term}, &resp)
	return err == nil && resp.Success
}

// While raft is busy, a follower confirms its term and nothing else. It stops doing so when it
// hangs.
func TestBusyFollowerConfirmsOnlyItsTerm(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := openMachine(t)
		restoring, resume := make(chan struct{}), make(chan struct{})
		l, _ := newScriptedLeader(t, func(c *Config) {
			useMachine(c, m, LogStoreWAL)
			c.Snapshots = &slowSnapshots{SnapshotStore: c.Snapshots, beforeRestore: func() {
				close(restoring)
				<-resume
			}}
		})
		defer close(resume)
		l.term = 4
		l.lead(0, 10)
		go func() { _, _ = l.sendSnapshot(8) }() // it ends at its deadline
		<-restoring
		if !l.heartbeat(l.term) {
			t.Error("the follower does not accept a heartbeat of its term")
		}
		for _, term := range []uint64{l.term - 1, l.term + 1} {
			if l.heartbeat(term) {
				t.Errorf("the follower is in term %d, and accepts a heartbeat of term %d", l.term, term)
			}
		}
		for name, req := range map[string]*raft.AppendEntriesRequest{
			"entries":        {RPCHeader: scriptedHeader, Term: l.term, Entries: l.log},
			"a position":     {RPCHeader: scriptedHeader, Term: l.term, PrevLogEntry: 10, PrevLogTerm: l.term},
			"a commit index": {RPCHeader: scriptedHeader, Term: l.term, LeaderCommitIndex: 10},
		} {
			if err := l.net.AppendEntries("n0", raft.ServerAddress(l.to.Address()), req, &raft.AppendEntriesResponse{}); err == nil {
				t.Errorf("the follower answers a message with %s, which raft has not seen", name)
			}
		}
		time.Sleep(stuckAfter)
		if l.heartbeat(l.term) {
			t.Error("the follower hangs, and still accepts heartbeats")
		}
	})
}

// slowWrites is a log whose writes take a second longer than the lease of the leader, once slow is
// set.
type slowWrites struct {
	store
	slow *atomic.Bool
}

func (s slowWrites) StoreLogs(logs []*raft.Log) error {
	if s.slow.Load() {
		time.Sleep(2 * time.Second)
	}
	return s.store.StoreLogs(logs)
}

// The only remaining follower needs longer than the lease to store entries, as during a copy of its
// log file.
func TestSlowWriteOfAFollowerCostsNoLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		c := newFakeCluster(t, 3, func(i int, c *Config) {
			if i == 1 {
				c.hooks.store = func(s store) store { return slowWrites{s, &slow} }
			}
		})
		leader := c.leader()
		c.isolate(c.members[2:], true)
		slow.Store(true)
		if _, err := leader.Propose(withTimeout(t), toyCommand(1, 1)); err != nil {
			t.Error(err)
		}
	})
}

// A node is away while another one joins and the leader leaves. Then it must vote for a candidate
// that it does not know.
func TestReturningNodeVotesForAMemberThatJoinedMeanwhile(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, nil)
		leader, replaced, away := c.members[0], c.members[1], c.members[2]
		c.isolate([]*member{away}, true)
		joined := c.add(3, nil)
		server := logtypes.Server{ID: joined.config.ID, Address: joined.Address()}
		for _, change := range []func() error{
			func() error { return leader.Add(withTimeout(t), server.ID, server.Address) },
			func() error { return leader.Promote(withTimeout(t), server) },
			func() error { return leader.Remove(withTimeout(t), replaced.config.ID) },
		} {
			if err := change(); err != nil {
				t.Fatal(err)
			}
		}
		c.isolate([]*member{leader, replaced}, true)
		c.isolate([]*member{away}, false)
		if _, err := c.leader(leader).Propose(withTimeout(t), toyCommand(1, 1)); err != nil {
			t.Error(err)
		}
	})
}
