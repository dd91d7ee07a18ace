package consensus

import (
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// A follower takes no entries while more than maxUnapplied bytes of committed ones wait for its
	// state machine. raft would accept gigabytes, which stay in memory and in the log.
	maxUnapplied = 32 << 20
	// unappliedPause is the time after which a follower looks at such a message again.
	unappliedPause = 10 * time.Millisecond
)

// inbound is the follower's side of the transport. It prepares the leader's messages for raft.
//
// raft assumes that a log reaches far back. If a follower lacks the entry that a message names, raft
// refuses the message. The leader then sends a snapshot, which can be older than the end of the
// follower's log, and raft refuses all later messages too (hashicorp/raft #697). inbound prevents
// both steps.
type inbound struct {
	*outbound
	log       *sizedLog
	logger    *slog.Logger
	unapplied func() uint64 // returns the size of the committed entries that are not applied
	space     func() (free, reserve uint64)
	spawn     func(func()) // starts a goroutine for which Shutdown waits
	stop      <-chan struct{}

	delayed  chan raft.RPC
	prepared chan raft.RPC
}

// newInbound returns the transport of a node whose state begins at an index.
func (r *Raft) newInbound(state uint64) *inbound {
	return &inbound{
		outbound: r.outbound, log: r.log, logger: r.config.Logger, space: r.config.Space, spawn: r.loops.Go, stop: r.stopping,
		unapplied: func() uint64 { return r.log.bytes(max(state, r.tracker.applied.Load()), r.raft.CommitIndex()) },
		delayed:   make(chan raft.RPC), prepared: make(chan raft.RPC),
	}
}

// Consumer implements raft.Transport.
func (in *inbound) Consumer() <-chan raft.RPC { return in.prepared }

// run passes messages to raft, one at a time, until the node stops.
func (in *inbound) run() {
	arrived := in.outbound.Consumer()
	for {
		var rpc raft.RPC
		select {
		case rpc = <-arrived:
		case rpc = <-in.delayed:
		case <-in.stop:
			return
		}
		switch req := rpc.Command.(type) {
		case *raft.AppendEntriesRequest:
			in.passEntries(rpc, req)
		case *raft.InstallSnapshotRequest:
			in.passSnapshot(rpc, req)
		default:
			in.send(in.prepared, rpc)
		}
	}
}

func (in *inbound) send(to chan<- raft.RPC, rpc raft.RPC) {
	select {
	case to <- rpc:
	case <-in.stop:
	}
}

func (in *inbound) passEntries(rpc raft.RPC, req *raft.AppendEntriesRequest) {
	if len(req.Entries) > 0 && in.unapplied() > maxUnapplied {
		in.spawn(func() { // heartbeats must not wait
			time.Sleep(unappliedPause)
			in.send(in.delayed, rpc)
		})
		return
	}
	base, _ := in.log.bounds()
	skipCommitted(req, base)
	in.send(in.prepared, rpc)
}

// skipCommitted removes all references to the entries up to base from a message. These entries are
// committed, so each leader whose term raft accepts has the same ones.
//
// raft commits its own last entry if the leader's commit index is beyond it. The message proves only
// that the logs are equal up to its last entry, so skipCommitted lowers the commit index to that.
func skipCommitted(req *raft.AppendEntriesRequest, base uint64) {
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, lastEntryOf(req))
	if req.PrevLogEntry > base {
		return
	}
	req.Entries = req.Entries[min(base-req.PrevLogEntry, uint64(len(req.Entries))):]
	req.PrevLogEntry, req.PrevLogTerm = 0, 0 // raft compares nothing
}

// passSnapshot passes a snapshot to raft if this node needs it and has room for it. A node that has
// the snapshot's last entry confirms the snapshot, and keeps its state and its log.
func (in *inbound) passSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	var refusal error
	has := in.hasEntry(req)
	if free, _ := in.space(); !has && free < uint64(req.Size) {
		refusal = fmt.Errorf("a copy of the state needs %d MiB, but the disk of the node has %d MiB free: make room on it", req.Size>>20, free>>20)
	} else if !has {
		in.logger.Info("this node receives a copy of the state, because it is far behind", "index", req.LastLogIndex, "bytes", req.Size)
		in.send(in.prepared, rpc)
		return
	}
	in.spawn(func() {
		_, _ = io.Copy(io.Discard, rpc.Reader) // the leader reads the answer when it has sent all data
		rpc.Respond(&raft.InstallSnapshotResponse{Term: req.Term, Success: has}, refusal)
	})
}

// hasEntry reports whether raft accepts the sender of a snapshot as its leader, and has the
// snapshot's last entry. It asks raft with a message without entries.
func (in *inbound) hasEntry(snapshot *raft.InstallSnapshotRequest) bool {
	for {
		base, last := in.log.bounds()
		if snapshot.LastLogIndex > last {
			return false
		}
		req := &raft.AppendEntriesRequest{RPCHeader: snapshot.RPCHeader, Term: snapshot.Term, PrevLogEntry: snapshot.LastLogIndex, PrevLogTerm: snapshot.LastLogTerm}
		skipCommitted(req, base)
		answer := make(chan raft.RPCResponse, 1)
		in.send(in.prepared, raft.RPC{Command: req, RespChan: answer})
		select {
		case a := <-answer:
			resp, ok := a.Response.(*raft.AppendEntriesResponse)
			if now, _ := in.log.bounds(); now == base { // otherwise a cut may have removed the entry
				return ok && resp.Success
			}
		case <-in.stop:
			return false
		}
	}
}
