package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// raft waits for a timeout before it elects the first leader, and before a leader without a
// majority steps down. When a whole cluster starts or stops, the outcome is known earlier. The
// methods of this file only let raft act without waiting for the timeout.

// majorityCheckEvery is the time between two checks whether a leader still has a majority, after
// Leave.
const majorityCheckEvery = 5 * time.Millisecond

// Campaign starts an election now, unless this node has heard from a leader or voted within the
// heartbeat timeout. The election begins with a pre-vote, so it cannot depose a leader.
func (r *Raft) Campaign() {
	r.campaignMu.Lock()
	defer r.campaignMu.Unlock()
	// raft has no method for this. But a follower checks when it last heard from a leader whenever
	// the timeout becomes shorter, so raise the timeout by a nanosecond and lower it again.
	usual := r.raft.ReloadableConfig()
	longer := usual
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	_ = r.raft.ReloadConfig(longer) // neither call can fail, because both configurations are valid
	_ = r.raft.ReloadConfig(usual)
}

// Leave announces that Shutdown will follow. From then on, this node gives up its leadership as
// soon as its entries fail to reach a majority. Commands in flight and Transfer then fail at once.
// They need not wait until the leader's lease ends, or until a follower has installed a snapshot.
func (r *Raft) Leave() {
	r.leaveOnce.Do(func() { r.loops.Go(r.stepDownWithoutMajority) })
}

// stepDownWithoutMajority makes this node a follower whenever it leads but cannot commit, until the
// node stops.
func (r *Raft) stepDownWithoutMajority() {
	tick := time.NewTicker(majorityCheckEvery)
	defer tick.Stop()
	for {
		select {
		case <-r.stopping:
			return
		case <-tick.C:
		}
		term, leads := r.leaderTerm()
		if !leads {
			continue
		}
		if r.outbound.canCommit(r.servers()) {
			r.raft.VerifyLeader() // sends heartbeats, whose failures the next check sees
			continue
		}
		// raft has no method to step down. But this message, which names no leader and has no
		// entries, makes raft a follower in the same term.
		req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term}
		r.inbound.send(r.inbound.toRaft, raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)})
	}
}
