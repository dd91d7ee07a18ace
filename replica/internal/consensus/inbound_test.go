package consensus

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/chunk"
	"farm/internal/testutil/faketime"
	"farm/scheduler/record"
)

// scriptedLeader sends the messages of a leader to one follower.
type scriptedLeader struct {
	t    *testing.T
	net  *ackTransport
	to   *member
	term uint64
	log  []*raft.Log // entry i is log[i-1]
}

// newScriptedLeader starts an empty node, which follows any leader.
func newScriptedLeader(t *testing.T, change func(*Config)) (*scriptedLeader, *cluster) {
	c := &cluster{t: t, net: &network{}}
	m := c.add(0, func(_ int, c *Config) { change(c) })
	t.Cleanup(c.stop)
	return &scriptedLeader{t: t, net: newTestTransport(t), to: m}, c
}

// lead begins a new term with the first keep entries of the log, and adds entries up to last.
func (l *scriptedLeader) lead(keep, last uint64) {
	l.term++
	l.log = slices.Clone(l.log[:keep])
	for i := keep + 1; i <= last; i++ {
		data := fsm.EncodeEntry(int64(i), []record.Command{upload(int(i), byte(l.term))})
		l.log = append(l.log, &raft.Log{Index: i, Term: l.term, Data: data})
	}
}

var scriptedHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("l"), Addr: []byte("l")}

// send sends the entries after prev up to last, and reports whether the follower accepts them.
func (l *scriptedLeader) send(prev, last, commit uint64) bool {
	req := &raft.AppendEntriesRequest{RPCHeader: scriptedHeader, Term: l.term, PrevLogEntry: prev, Entries: l.log[prev:last], LeaderCommitIndex: commit}
	if prev > 0 {
		req.PrevLogTerm = l.log[prev-1].Term
	}
	var resp raft.AppendEntriesResponse
	if err := l.net.AppendEntries("n0", raft.ServerAddress(l.to.Address()), req, &resp); err != nil {
		l.t.Error(err)
	}
	return resp.Success
}

// stateAt returns the leader's state after an entry.
func (l *scriptedLeader) stateAt(index uint64) *fsm.Machine {
	m := openMachine(l.t)
	m.ApplyBatch(l.log[:index])
	if _, _, err := m.Hash(withTimeout(l.t)); err != nil {
		l.t.Fatal(err)
	}
	return m
}

// sendSnapshot sends the state after an entry, and reports whether the follower accepts it.
func (l *scriptedLeader) sendSnapshot(index uint64) (bool, error) {
	meta, data, err := l.stateAt(index).Snapshots().Open("state")
	if err != nil {
		l.t.Fatal(err)
	}
	defer data.Close()
	req := &raft.InstallSnapshotRequest{RPCHeader: scriptedHeader, SnapshotVersion: meta.Version, Term: l.term,
		LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: meta.Size, Configuration: raft.EncodeConfiguration(meta.Configuration)}
	var resp raft.InstallSnapshotResponse
	err = l.net.InstallSnapshot("n0", raft.ServerAddress(l.to.Address()), req, &resp, data)
	return resp.Success, err
}

// finish sends the entries after prev one by one, and checks that the follower then has the
// leader's state, and no entry that differs from the leader's.
func (l *scriptedLeader) finish(prev uint64) {
	l.t.Helper()
	last := uint64(len(l.log))
	if !l.send(prev, prev, last) {
		l.t.Fatalf("the follower refuses a message without entries after entry %d", prev)
	}
	for i := prev; i < last; i++ {
		if !l.send(i, i+1, last) {
			l.t.Fatalf("the follower refuses entry %d", i+1)
		}
	}
	if err := l.to.machine().WaitApplied(withTimeout(l.t), last); err != nil {
		l.t.Fatal(err)
	}
	_, want := l.stateAt(last).Chain()
	if _, got := l.to.machine().Chain(); got != want {
		l.t.Error("the follower has applied other entries than the leader")
	}
	for _, want := range l.log {
		var got raft.Log
		if l.to.log.GetLog(want.Index, &got) == nil && got.Term != want.Term {
			l.t.Errorf("the follower keeps entry %d of term %d, but the leader has term %d", got.Index, got.Term, want.Term)
		}
	}
}

// A follower has entries 1 to 10, of which those after 6 were never committed. It accepts the
// entries after a snapshot at any position.
func TestSnapshotMeetsAConflictingLog(t *testing.T) {
	forEachStore(t, func(t *testing.T, kind string) {
		for _, index := range []uint64{3, 6, 8, 10, 12} {
			for _, restart := range []bool{false, true} {
				t.Run(fmt.Sprint(index, restart), func(t *testing.T) {
					faketime.Test(t, func(t *testing.T) {
						m := openMachine(t)
						l, c := newScriptedLeader(t, func(c *Config) { useMachine(c, m, kind) })
						l.lead(0, 10)
						l.send(0, 10, 5)
						l.lead(6, 14)
						if ok, err := l.sendSnapshot(index); !ok || err != nil {
							t.Fatalf("the follower refuses the snapshot: %v", err)
						}
						if restart {
							if err := l.to.Shutdown(); err != nil {
								t.Fatal(err)
							}
							c.start(l.to)
							l.net = newTestTransport(t)
						}
						l.finish(index)
					})
				})
			}
		}
	})
}

// The leader has missed the answers to entries 3 to 10, and the follower has cut most of them. It
// accepts them again, or a snapshot of some of them, and keeps the entries that it has confirmed.
func TestLeaderIsBehindTheCutOfAFollower(t *testing.T) {
	forEachStoreInFakeTime(t, func(t *testing.T, kind string) {
		m := openMachine(t)
		l, _ := newScriptedLeader(t, func(c *Config) { useMachine(c, m, kind) })
		l.lead(0, 14)
		l.send(0, 10, 8)
		if err := m.WaitApplied(withTimeout(t), 8); err != nil {
			t.Fatal(err)
		}
		l.to.flushAndCut(t)
		if err := l.to.log.cut(7); err != nil {
			t.Fatal(err)
		}
		for _, index := range []uint64{9, 7, 4} {
			if ok, err := l.sendSnapshot(index); !ok || err != nil {
				t.Fatalf("the follower refuses a snapshot at entry %d: %v", index, err)
			}
			if last, err := l.to.guarded.LastIndex(); last != 10 || err != nil || m.Applied() != 8 {
				t.Fatalf("after a snapshot at entry %d the state ends with entry %d, and the log with %d, %v", index, m.Applied(), last, err)
			}
		}
		l.term--
		if ok, _ := l.sendSnapshot(4); ok || l.send(2, 5, 5) {
			t.Error("the follower accepts the leader of an earlier term")
		}
		l.term++
		if !l.send(2, 11, 8) {
			t.Error("the follower refuses entries on both sides of its cut")
		}
		l.finish(2)
	})
}

func TestSnapshotNeedsDiskSpace(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := openMachine(t)
		l, _ := newScriptedLeader(t, func(c *Config) {
			useMachine(c, m, LogStoreWAL)
			c.Space = func() (uint64, uint64) { return 100, 0 }
		})
		l.lead(0, 10)
		if ok, err := l.sendSnapshot(10); ok || err == nil || !strings.Contains(err.Error(), "make room") {
			t.Errorf("a snapshot that does not fit: accepted %v, %v", ok, err)
		}
	})
}

// A follower whose state machine is behind answers heartbeats, but takes no further entries.
func TestSlowStateMachineHoldsEntriesBack(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		l, _ := newScriptedLeader(t, func(*Config) {})
		release := l.to.toy.hold()
		defer release()
		const full = maxUnapplied/chunk.MaxBytes + 1
		l.term = 1
		for i, data := uint64(1), make([]byte, chunk.MaxBytes); i <= full+1; i++ {
			l.log = append(l.log, &raft.Log{Index: i, Term: 1, Data: data})
		}
		l.send(0, full, full)
		accepted := make(chan bool, 1)
		go func() { accepted <- l.send(full, full+1, full) }()
		select {
		case rpc := <-l.to.inbound.delayed:
			if !l.send(0, 0, 0) {
				t.Error("the follower refuses a heartbeat")
			}
			release()
			l.to.inbound.delayed <- rpc
		case <-accepted:
			t.Fatal("the follower has answered before its state machine continued")
		}
		if !<-accepted {
			t.Error("the follower refuses the entry")
		}
	})
}
