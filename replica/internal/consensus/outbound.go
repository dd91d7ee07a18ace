package consensus

import (
	"io"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// silentAfter is the time without an answer after which a leader holds no entries for a follower.
const silentAfter = 10 * time.Second

// noneNeeded is the result of oldestNeeded if the leader holds entries for no follower. It is above
// all indexes.
const noneNeeded = math.MaxUint64

// outbound is the leader's side of the transport. It records which entries each follower needs
// next, so that Raft.cutLog does not delete them: the leader "holds" these entries. Otherwise the
// entries after a snapshot could be gone when it has arrived, and the follower would get one
// snapshot after the other.
type outbound struct {
	*ackTransport // the next layer of the transport; its mu guards lastAnswer and lastFailed

	needsMu sync.Mutex // lock it before mu
	needs   map[raft.ServerID]followerNeed
}

// followerNeed is what a follower needs next from the leader.
type followerNeed struct {
	index    uint64            // the follower needs this entry and all later ones
	snapshot *snapshotTransfer // the snapshot that is on its way, or nil
}

// setNeed replaces the need of a follower. If a snapshot is still on its way to that follower, the
// snapshot is from an earlier term, and setNeed ends it.
func (o *outbound) setNeed(id raft.ServerID, need followerNeed) {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	if earlier := o.needs[id].snapshot; earlier != nil {
		earlier.close()
	}
	o.needs[id] = need
}

// AppendEntries implements raft.Transport.
func (o *outbound) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := o.ackTransport.AppendEntries(id, to, req, resp)
	if err == nil && resp.Success {
		o.recordAccepted(id, req)
	}
	return err
}

// recordAccepted records that a follower has accepted a message. The next message names the term of
// the follower's last entry, so that entry is needed too.
func (o *outbound) recordAccepted(id raft.ServerID, req *raft.AppendEntriesRequest) {
	if last := lastEntryOf(req); last > 0 { // a heartbeat names no entry
		o.setNeed(id, followerNeed{index: last})
	}
}

// lastEntryOf returns the index up to which a follower has the leader's log if it accepts a
// message.
func lastEntryOf(req *raft.AppendEntriesRequest) uint64 {
	return req.PrevLogEntry + uint64(len(req.Entries))
}

// AppendEntriesPipeline implements raft.Transport.
func (o *outbound) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := o.ackTransport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return &pipeline{AppendPipeline: p, onAccepted: func(req *raft.AppendEntriesRequest) { o.recordAccepted(id, req) }}, nil
}

// InstallSnapshot implements raft.Transport.
func (o *outbound) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	snapshot := newSnapshotTransfer(data, req.Size)
	defer snapshot.close()
	o.setNeed(id, followerNeed{index: req.LastLogIndex, snapshot: snapshot})
	err := o.ackTransport.InstallSnapshot(id, to, req, resp, snapshot)
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	if o.needs[id].snapshot != snapshot { // release or setNeed has ended this snapshot
		return err
	}
	if err == nil && resp.Success {
		o.recordAnswer(id)
		o.needs[id] = followerNeed{index: req.LastLogIndex}
	} else {
		delete(o.needs, id)
	}
	return err
}

// oldestNeeded returns the oldest entry that a follower needs, or noneNeeded.
func (o *outbound) oldestNeeded() uint64 {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	oldest := uint64(noneNeeded)
	for _, n := range o.needs {
		oldest = min(oldest, n.index)
	}
	return oldest
}

// snapshotReceivers returns the needs of the followers to which a snapshot is on its way.
func (o *outbound) snapshotReceivers() (list []followerNeed) {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	for _, n := range o.needs {
		if n.snapshot != nil {
			list = append(list, n)
		}
	}
	return list
}

// release stops holding entries for followers that are silent, and for followers that are behind
// because they need entries before oldestHeld. It returns the IDs of the followers that are behind,
// and ends the snapshots that are on their way to them.
func (o *outbound) release(oldestHeld uint64) (behind []string) {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	for id, need := range o.needs {
		switch {
		case need.snapshot == nil && o.isSilent(id):
			delete(o.needs, id)
		case need.index < oldestHeld:
			behind = append(behind, string(id))
			delete(o.needs, id)
			if need.snapshot != nil {
				need.snapshot.close() // raft reports the failed transfer
			}
		}
	}
	return behind
}

// canCommit reports whether a majority of the voters can take entries now. A voter cannot if the
// last message to it has failed, or while it receives a snapshot.
func (o *outbound) canCommit(servers []raft.Server) bool {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	o.mu.Lock()
	defer o.mu.Unlock()
	return isMajority(servers, func(id raft.ServerID) bool { return !o.lastFailed[id] && o.needs[id].snapshot == nil })
}

func (o *outbound) isSilent(id raft.ServerID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return time.Since(o.lastAnswer[id]) > silentAfter
}
