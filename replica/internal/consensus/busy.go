package consensus

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"farm/internal/base/process"
)

// raft's main loop answers no heartbeat while it stores entries, waits for the state machine, or
// receives and restores a snapshot. A leader that needs this follower for its majority would step
// down after its lease. So inbound, the follower's side of the transport, answers heartbeats while
// raft is busy with such a message.
//
// That is not the shortcut for heartbeats that raft offers, which changes the term and the role
// beside the main loop. inbound changes nothing, and accepts only heartbeats of the term that raft
// has stored. Such an answer confirms no entry. It tells the leader that this node was in no later
// term when the heartbeat arrived, which is true, and is all that a read barrier needs.

const (
	// busyAfter is the time for which heartbeats wait for raft. Most messages take less.
	busyAfter = 20 * time.Millisecond
	// stuckAfter is the time without progress after which a follower counts as hung. It is more
	// than the slowest disk needs for a message, or for one transaction of a restore.
	stuckAfter = time.Minute
)

// passWithHeartbeats passes a message to raft, and answers heartbeats until raft has answered that
// message. Other messages are postponed. While isStuck returns true, heartbeats are postponed too,
// so that the leader notices that this node hangs.
func (in *inbound) passWithHeartbeats(rpc raft.RPC, isStuck func(begun time.Time) bool) {
	// Intercept raft's answer, to learn when raft is free again.
	replyTo := rpc.RespChan
	rpc.RespChan = in.answers
	in.send(in.toRaft, rpc)
	begun := time.Now()
	in.busyTimer.Reset(busyAfter)
	defer in.busyTimer.Stop()
	var arrived <-chan raft.RPC // nil until busyAfter is over
	for {
		select {
		case answer := <-in.answers:
			replyTo <- answer
			return
		case <-in.busyTimer.C:
			arrived = in.fromNetwork()
		case other := <-arrived:
			if isStuck(begun) || !in.answerHeartbeat(other) {
				in.postpone(other)
			}
		case <-in.stop:
			return
		}
	}
}

// postpone puts a message aside until raft is free, when inbound.run receives it again.
func (in *inbound) postpone(rpc raft.RPC) {
	in.spawn(func() { in.send(in.delayed, rpc) })
}

// answerHeartbeat accepts a message if it is a heartbeat of the current term, and reports whether
// it did.
func (in *inbound) answerHeartbeat(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || !isHeartbeat(req) || req.Term != in.term() {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{Term: req.Term, Success: true}, nil)
	return true
}

// isHeartbeat reports whether a message says nothing about the log.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return lastEntryOf(req) == 0 && req.LeaderCommitIndex == 0
}

// isAppendStuck reports whether a message with entries takes too long.
func isAppendStuck(begun time.Time) bool { return time.Since(begun) > stuckAfter }

// incomingSnapshot is the data of a snapshot that raft installs. It records how far raft has read.
type incomingSnapshot struct {
	data     io.Reader
	size     int64
	received atomic.Int64
	lastRead atomic.Pointer[time.Time]
}

// Read implements io.Reader.
func (s *incomingSnapshot) Read(p []byte) (int, error) {
	n, err := s.data.Read(p)
	s.received.Add(int64(n))
	s.lastRead.Store(new(time.Now()))
	return n, err
}

// isStuck reports whether the installation, which started at begun, has made no progress for too
// long.
func (s *incomingSnapshot) isStuck(begun time.Time) bool {
	lastProgress := begun
	if t := s.lastRead.Load(); t != nil {
		lastProgress = *t
	}
	limit := stuckAfter
	if s.received.Load() == s.size {
		// The state machine now loads the state, which shows no progress and can read all of it
		// from the disk.
		limit += process.WriteAllowance(int(s.size))
	}
	return time.Since(lastProgress) > limit
}
