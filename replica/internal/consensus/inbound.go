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
	// unappliedPause is the time after which a follower looks again at a message that it has not
	// taken.
	unappliedPause = 10 * time.Millisecond
)

// inbound is the follower's side of the transport. Its method run receives all messages from the
// network, and adjusts, delays or answers them before raft sees them.
//
// Its main task is to let raft work with a short log. raft assumes that a log reaches far back. If
// a follower has cut the entry that a message names, raft refuses the message. The leader then
// sends a snapshot, which can be older than the end of the follower's log, and raft refuses all
// later messages too (hashicorp/raft #697). skipCommitted prevents the first refusal, and
// passSnapshot the second.
type inbound struct {
	*outbound      // the next layer of the transport
	log            *sizedLog
	logger         *slog.Logger
	unappliedBytes func() uint64                 // returns the size of the committed entries that are not applied
	term           func() uint64                 // returns the term that raft has stored
	servers        func() []raft.Server          // returns the members in the newest configuration
	space          func() (free, reserve uint64) // see Config.Space
	spawn          func(func())                  // starts a goroutine for which Shutdown waits
	stop           <-chan struct{}

	delayed chan raft.RPC // messages that had to wait, and that run receives again
	toRaft  chan raft.RPC // messages for raft

	// passWithHeartbeats reuses these for each message.
	answers   chan raft.RPCResponse
	busyTimer *time.Timer
}

// newInbound returns the follower's side of the transport. stateIndex is the last entry that the
// state contains at the start.
func (r *Raft) newInbound(stateIndex uint64) *inbound {
	return &inbound{
		outbound: r.outbound,
		log:      r.log,
		logger:   r.config.Logger,
		unappliedBytes: func() uint64 {
			applied := max(stateIndex, r.tracker.applied.Load())
			return r.log.bytesBetween(applied, r.raft.CommitIndex())
		},
		term:      func() uint64 { return r.raft.CurrentTerm() }, // r.raft does not exist yet
		servers:   r.servers,
		space:     r.config.Space,
		spawn:     r.loops.Go,
		stop:      r.stopping,
		delayed:   make(chan raft.RPC),
		toRaft:    make(chan raft.RPC),
		answers:   make(chan raft.RPCResponse, 1),
		busyTimer: time.NewTimer(busyAfter),
	}
}

// Consumer implements raft.Transport.
func (in *inbound) Consumer() <-chan raft.RPC { return in.toRaft }

// fromNetwork returns the channel on which the messages of other nodes arrive.
func (in *inbound) fromNetwork() <-chan raft.RPC { return in.outbound.Consumer() }

// run passes messages to raft, one at a time, until the node stops.
func (in *inbound) run() {
	arrived := in.fromNetwork()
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
			in.send(in.toRaft, rpc)
		}
	}
}

// passCandidate passes a request for a vote to raft, with the ID of a known voter in place of the
// candidate's ID. raft refuses a candidate that it does not know as a voter. But the candidate may
// have joined while this node was away, and only a leader could tell this node so.
//
// The safety of Raft does not depend on that check. raft still compares the logs, and refuses while
// it knows a leader. It records a vote under the address of the candidate, and uses the ID for
// nothing else, so the ID of any voter will do.
func (in *inbound) passCandidate(rpc raft.RPC, candidate *raft.RPCHeader) {
	servers := in.servers()
	if i := slices.IndexFunc(servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter }); i >= 0 {
		candidate.ID = []byte(servers[i].ID)
	}
	in.send(in.toRaft, rpc)
}

// send sends a message on a channel, unless the node stops first.
func (in *inbound) send(to chan<- raft.RPC, rpc raft.RPC) {
	select {
	case to <- rpc:
	case <-in.stop:
	}
}

// passEntries passes entries or a heartbeat to raft. It delays entries while the state machine is
// too far behind.
func (in *inbound) passEntries(rpc raft.RPC, req *raft.AppendEntriesRequest) {
	if len(req.Entries) > 0 && in.unappliedBytes() > maxUnapplied {
		in.spawn(func() { // in a goroutine, because heartbeats must not wait behind this message
			time.Sleep(unappliedPause)
			in.send(in.delayed, rpc)
		})
		return
	}
	base, _ := in.log.bounds() // all entries up to base have been cut from the log
	skipCommitted(req, base)
	in.passWithHeartbeats(rpc, isAppendStuck)
}

// skipCommitted removes all references to the entries up to base from a message, because the log no
// longer has them. These entries are committed, so each leader whose term raft accepts has the same
// entries. skipCommitted also limits the commit index of every message to the message's last entry.
func skipCommitted(req *raft.AppendEntriesRequest, base uint64) {
	// raft commits its own last entry if the leader's commit index is beyond that entry. But the
	// message proves only that the logs are equal up to the last entry of the message.
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, lastEntryOf(req))
	if req.PrevLogEntry > base {
		return
	}
	alreadyCut := min(base-req.PrevLogEntry, uint64(len(req.Entries)))
	req.Entries = req.Entries[alreadyCut:]
	req.PrevLogEntry, req.PrevLogTerm = 0, 0 // so that raft compares no previous entry
}

// passSnapshot passes a snapshot to raft if this node needs it and has space for it. A node that
// has the snapshot's last entry confirms the snapshot, and keeps its state and its log.
func (in *inbound) passSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	free, _ := in.space()
	// A made-up heartbeat lets raft store the sender's term, which answerHeartbeat needs during the
	// installation. If raft refuses the heartbeat, the snapshot is of an earlier term. raft would
	// refuse the snapshot too, but only after reading all of it.
	heartbeat := &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}
	switch {
	case !in.raftAccepts(heartbeat):
		in.skipSnapshot(rpc, snapshotRefused, nil)
	case in.hasLastEntryOf(req):
		in.skipSnapshot(rpc, snapshotConfirmed, nil)
	case free < uint64(req.Size):
		noSpace := fmt.Errorf("a copy of the state needs %d MiB, but the disk of the node has %d MiB free: make room on it", req.Size>>20, free>>20)
		in.skipSnapshot(rpc, snapshotRefused, noSpace)
	default:
		in.logger.Info("this node receives a copy of the state, because it is far behind", "index", req.LastLogIndex, "bytes", req.Size)
		snapshot := &incomingSnapshot{data: rpc.Reader, size: req.Size}
		rpc.Reader = snapshot
		in.passWithHeartbeats(rpc, snapshot.isStuck)
	}
}

// The answers to a snapshot.
const (
	snapshotConfirmed = true // this node has the content of the snapshot
	snapshotRefused   = false
)

// skipSnapshot discards a snapshot and answers it in place of raft. refusal is an error for the
// leader to log, or nil.
func (in *inbound) skipSnapshot(rpc raft.RPC, confirmed bool, refusal error) {
	in.spawn(func() {
		_, _ = io.Copy(io.Discard, rpc.Reader) // the leader reads the answer when it has sent all data
		rpc.Respond(&raft.InstallSnapshotResponse{Term: in.term(), Success: confirmed}, refusal)
	})
}

// hasLastEntryOf reports whether raft accepts the sender of a snapshot as its leader, and has the
// snapshot's last entry. It asks raft with a message without entries.
func (in *inbound) hasLastEntryOf(snapshot *raft.InstallSnapshotRequest) bool {
	for {
		base, last := in.log.bounds()
		if snapshot.LastLogIndex > last {
			return false
		}
		req := &raft.AppendEntriesRequest{RPCHeader: snapshot.RPCHeader, Term: snapshot.Term, PrevLogEntry: snapshot.LastLogIndex, PrevLogTerm: snapshot.LastLogTerm}
		skipCommitted(req, base)
		accepted := in.raftAccepts(req)
		if baseAfter, _ := in.log.bounds(); baseAfter == base {
			return accepted
		}
		// A cut may have removed the entry meanwhile, so ask again.
	}
}

// raftAccepts passes a message without entries to raft, and reports whether raft accepts it.
func (in *inbound) raftAccepts(req *raft.AppendEntriesRequest) bool {
	answers := make(chan raft.RPCResponse, 1)
	in.send(in.toRaft, raft.RPC{Command: req, RespChan: answers})
	select {
	case answer := <-answers:
		resp, ok := answer.Response.(*raft.AppendEntriesResponse)
		return ok && resp.Success
	case <-in.stop:
		return false
	}
}
