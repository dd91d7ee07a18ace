package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// raft waits for a timeout before it elects the first leader, and before a leader without a
// majority steps down. When a whole cluster starts or stops, the outcome is known earlier. The
// methods of this file only let raft act without waiting for the timeout.

// leaveEvery is the time between two checks whether a leader that leaves still has a majority.
const leaveEvery = 5 * time.Millisecond

// Campaign starts an election now, unless this node has heard from a leader or voted within the
// heartbeat timeout. The election begins with a pre-vote, so it cannot depose a leader.
func (r *Raft) Campaign() {
	r.campaigning.Lock()
	defer r.campaigning.Unlock()
	// raft has no method for this. But a follower checks its contact whenever the timeout becomes
	// shorter, so raise the timeout by a nanosecond and lower it again.
	usual := r.raft.ReloadableConfig()
	longer := usual
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	_ = r.raft.ReloadConfig(longer) // both are valid
	_ = r.raft.ReloadConfig(usual)
}

// Leave announces that Shutdown will follow. From then on, this node gives up its leadership as
// soon as its entries fail to reach a majority. Commands in flight and Transfer then end without a
// wait for the lease, or for a snapshot.
func (r *Raft) Leave() {
	r.leave.Do(func() { r.loops.Go(r.stepDownWhenAlone) })
}

func (r *Raft) stepDownWhenAlone() {
	tick := time.NewTicker(leaveEvery)
	defer tick.Stop()
	for {
		select {
		case <-r.stopping:
			return
		case <-tick.C:
		}
		switch term, leads := r.leads(); {
		case !leads:
		case r.outbound.canCommit(r.servers()):
			r.raft.VerifyLeader() // sends heartbeats
		default:
			// This message names no leader and has no entries. It makes raft a follower in the same
			// term.
			req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term}
			r.inbound.send(r.inbound.prepared, raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)})
		}
	}
}
