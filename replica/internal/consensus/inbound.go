package consensus

import (
	"fmt"
	"io"
	"log/slog"
	"slices"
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
// raft assumes that a log reaches far back. If a follower lacks the entry that a message names,
// raft refuses the message. The leader then sends a snapshot, which can be older than the end of
// the follower's log, and raft refuses all later messages too (hashicorp/raft #697). inbound
// prevents both steps.
type inbound struct {
	*outbound
	log       *sizedLog
	logger    *slog.Logger
	unapplied func() uint64 // returns the size of the committed entries that are not applied
	term      func() uint64 // returns the term that raft has stored
	servers   func() []raft.Server
	space     func() (free, reserve uint64)
	spawn     func(func()) // starts a goroutine for which Shutdown waits
	stop      <-chan struct{}

	delayed  chan raft.RPC // messages that had to wait, and that run receives again
	prepared chan raft.RPC // messages for raft

	// passLong uses these for one message after the other.
	answers chan raft.RPCResponse
	busy    *time.Timer
}

// newInbound returns the transport of a node whose state at the start contains the log up to the
// given index.
func (r *Raft) newInbound(state uint64) *inbound {
	return &inbound{
		outbound: r.outbound, log: r.log, logger: r.config.Logger, space: r.config.Space, spawn: r.loops.Go, stop: r.stopping,
		unapplied: func() uint64 { return r.log.bytes(max(state, r.tracker.applied.Load()), r.raft.CommitIndex()) },
		term:      func() uint64 { return r.raft.CurrentTerm() }, servers: r.servers,
		delayed: make(chan raft.RPC), prepared: make(chan raft.RPC),
		answers: make(chan raft.RPCResponse, 1), busy: time.NewTimer(busyAfter),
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
		case *raft.RequestPreVoteRequest:
			in.passCandidate(rpc, &req.RPCHeader)
		case *raft.RequestVoteRequest:
			in.passCandidate(rpc, &req.RPCHeader)
		default:
			in.send(in.prepared, rpc)
		}
	}
}

// passCandidate passes a request for a vote to raft, also if this node does not know the candidate
// as a voter. raft would refuse it. But the candidate may have joined while this node was away, and
// only a leader could say so.
//
// The safety of Raft does not depend on that check. raft still compares the logs, and refuses while
// it knows a leader. It records a vote under the address of the candidate, and uses the ID for
// nothing else, so the ID of any voter will do.
func (in *inbound) passCandidate(rpc raft.RPC, candidate *raft.RPCHeader) {
	servers := in.servers()
	if i := slices.IndexFunc(servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter }); i >= 0 {
		candidate.ID = []byte(servers[i].ID)
	}
	in.send(in.prepared, rpc)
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
	base, _ := in.log.bounds() // all entries up to base have been cut from the log
	skipCommitted(req, base)
	in.passLong(rpc, entriesStuck)
}

// skipCommitted removes all references to the entries up to base from a message. These entries are
// committed, so each leader whose term raft accepts has the same ones.
//
// raft commits its own last entry if the leader's commit index is beyond it. The message proves
// only that the logs are equal up to its last entry, so skipCommitted lowers the commit index to
// that.
func skipCommitted(req *raft.AppendEntriesRequest, base uint64) {
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, lastEntryOf(req))
	if req.PrevLogEntry > base {
		return
	}
	req.Entries = req.Entries[min(base-req.PrevLogEntry, uint64(len(req.Entries))):]
	req.PrevLogEntry, req.PrevLogTerm = 0, 0 // so that raft compares no previous entry
}

// passSnapshot passes a snapshot to raft if this node needs it and has space for it. A node that
// has the snapshot's last entry confirms the snapshot, and keeps its state and its log.
func (in *inbound) passSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	free, _ := in.space()
	switch {
	// Send raft a made-up heartbeat first. It lets raft store the sender's term, which
	// answerHeartbeat needs. If raft refuses it, the snapshot is of an earlier term. raft would
	// refuse that too, but read all of it first.
	case !in.accepts(&raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}):
		in.skipSnapshot(rpc, false, nil)
	case in.hasEntry(req):
		in.skipSnapshot(rpc, true, nil)
	case free < uint64(req.Size):
		in.skipSnapshot(rpc, false, fmt.Errorf("a copy of the state needs %d MiB, but the disk of the node has %d MiB free: make room on it", req.Size>>20, free>>20))
	default:
		in.logger.Info("this node receives a copy of the state, because it is far behind", "index", req.LastLogIndex, "bytes", req.Size)
		snapshot := &installation{data: rpc.Reader, size: req.Size}
		rpc.Reader = snapshot
		in.passLong(rpc, snapshot.stuck)
	}
}

// skipSnapshot answers a snapshot that raft does not get. confirmed tells the leader that this node
// has the snapshot's content. refusal can be nil.
func (in *inbound) skipSnapshot(rpc raft.RPC, confirmed bool, refusal error) {
	in.spawn(func() {
		_, _ = io.Copy(io.Discard, rpc.Reader) // the leader reads the answer when it has sent all data
		rpc.Respond(&raft.InstallSnapshotResponse{Term: in.term(), Success: confirmed}, refusal)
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
		has := in.accepts(req)
		if now, _ := in.log.bounds(); now == base { // otherwise a cut may have removed the entry
			return has
		}
	}
}

// accepts passes a message without entries to raft, and reports whether raft accepts it.
func (in *inbound) accepts(req *raft.AppendEntriesRequest) bool {
	answer := make(chan raft.RPCResponse, 1)
	in.send(in.prepared, raft.RPC{Command: req, RespChan: answer})
	select {
	case a := <-answer:
		resp, ok := a.Response.(*raft.AppendEntriesResponse)
		return ok && resp.Success
	case <-in.stop:
		return false
	}
}
