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

// outbound is the leader's side of the transport. It records which entries each follower needs
// next, so that they are not cut. Otherwise the entries after a snapshot could be gone when it has
// arrived, and the follower would get one snapshot after the other.
type outbound struct {
	*acks

	needsMu sync.Mutex
	needs   map[raft.ServerID]need
}

// need is the position of a follower.
type need struct {
	index    uint64    // the follower needs this entry and all later ones
	snapshot *transfer // the snapshot that is on its way, or nil
}

// setNeed replaces the position of a follower. A snapshot that is still on its way is from an
// earlier term, and ends.
func (o *outbound) setNeed(id raft.ServerID, n need) {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	if earlier := o.needs[id].snapshot; earlier != nil {
		earlier.close()
	}
	o.needs[id] = n
}

// AppendEntries implements raft.Transport.
func (o *outbound) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := o.acks.AppendEntries(id, to, req, resp)
	if err == nil && resp.Success {
		o.accepted(id, req)
	}
	return err
}

// accepted records that a follower has accepted a message. The next message names the term of the
// follower's last entry, so that entry is needed too.
func (o *outbound) accepted(id raft.ServerID, req *raft.AppendEntriesRequest) {
	if last := lastEntryOf(req); last > 0 { // a heartbeat has none
		o.setNeed(id, need{index: last})
	}
}

// lastEntryOf returns the index up to which a follower has the leader's log if it accepts a
// message.
func lastEntryOf(req *raft.AppendEntriesRequest) uint64 {
	return req.PrevLogEntry + uint64(len(req.Entries))
}

// AppendEntriesPipeline implements raft.Transport.
func (o *outbound) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := o.acks.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return &pipeline{AppendPipeline: p, accepted: func(req *raft.AppendEntriesRequest) { o.accepted(id, req) }}, nil
}

// InstallSnapshot implements raft.Transport.
func (o *outbound) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	snapshot := newTransfer(data, req.Size)
	defer snapshot.close()
	o.setNeed(id, need{req.LastLogIndex, snapshot})
	err := o.acks.InstallSnapshot(id, to, req, resp, snapshot)
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	switch {
	case o.needs[id].snapshot != snapshot: // it was given up or replaced
	case err == nil && resp.Success:
		o.recordAnswer(id)
		o.needs[id] = need{index: req.LastLogIndex}
	default:
		delete(o.needs, id)
	}
	return err
}

// oldestNeeded returns the oldest entry that a follower needs, or the highest index if none does.
func (o *outbound) oldestNeeded() uint64 {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	oldest := uint64(math.MaxUint64)
	for _, n := range o.needs {
		oldest = min(oldest, n.index)
	}
	return oldest
}

// transfers returns the positions of the followers to which a snapshot is on its way.
func (o *outbound) transfers() (list []need) {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	for _, n := range o.needs {
		if n.snapshot != nil {
			list = append(list, n)
		}
	}
	return list
}

// release stops holding entries for followers that are silent, or that need entries before the
// given index. It returns the IDs of the second kind. It also ends the snapshots that are on their
// way to them.
func (o *outbound) release(oldest uint64) (behind []string) {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	for id, n := range o.needs {
		switch {
		case n.snapshot == nil && o.isSilent(id): // forget a silent follower, without reporting it
		case n.index >= oldest:
			continue
		default:
			behind = append(behind, string(id))
		}
		delete(o.needs, id)
		if n.snapshot != nil {
			n.snapshot.close() // raft reports the failed transfer
		}
	}
	return behind
}

// canCommit reports whether a majority of the voters remains without those whose last message has
// failed, and without those that receive a snapshot.
func (o *outbound) canCommit(servers []raft.Server) bool {
	o.needsMu.Lock()
	defer o.needsMu.Unlock()
	o.mu.Lock()
	defer o.mu.Unlock()
	return isMajority(servers, func(id raft.ServerID) bool { return !o.failed[id] && o.needs[id].snapshot == nil })
}

func (o *outbound) isSilent(id raft.ServerID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return time.Since(o.lastAnswer[id]) > silentAfter
}
