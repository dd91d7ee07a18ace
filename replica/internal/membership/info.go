package membership

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/base/clock"
	"farm/internal/base/failpoint"
	"farm/replica/internal/consensus"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
	"farm/scheduler"
)

// Info implements api.PeersServer. It describes this node. Nodes call it for all that they want to
// know about each other, and the leader's call also brings the log time.
func (m *Members) Info(ctx context.Context, req *api.InfoRequest) (*api.NodeInfo, error) {
	if req.Barrier {
		if err := m.store.Raft.ReadBarrier(ctx); err != nil {
			return nil, err
		}
	}
	if req.LogTime != 0 { // only the leader sends its log time
		m.leaderLink.recordLeaderCall()
		m.store.Clock.FollowLeader(req.LogTime)
		if req.ClockAhead != nil {
			m.logClockChange(*req.ClockAhead)
		}
	}
	leader, _, term := m.store.Raft.Leader()
	info := &api.NodeInfo{
		Id: m.store.ID, Instance: m.store.Instance, Raft: m.store.RaftAddr, Api: m.store.APIAddr,
		Pid: int64(os.Getpid()), Role: strings.ToLower(m.store.Raft.Stats().State),
		Applied: m.store.FSM.Applied(), Reachable: true, Term: term, Leader: leader,
		Version: m.cfg.Version, Level: max(m.cfg.Level, m.store.Level()),
		Clock: clock.Now(), Goroutines: uint64(runtime.NumGoroutine()),
	}
	info.Key, info.TrustVersion = m.keys.Key[:], m.keys.TrustVersion()
	if req.Hash { // only a user asks for the hash, and should also see complete figures of the chunks
		m.copies.AwaitInventory(ctx)
	}
	info.Copies = m.copies.Report()
	info.Memory = m.cfg.Memory()
	info.CutOff = m.leaderLink.isCutOff(leader)
	m.cfg.Describe(info)
	disk := m.folder.ReadDisk(m.store.FSM, m.log)
	info.Data, info.Room, info.LeastRoom = disk.Path, disk.Free, disk.Needed
	m.store.FSM.View(func(state *scheduler.State) {
		info.Cluster = state.Cluster()
		if req.Node != "" { // the asking node wants to know its own newest recorded start
			info.Newest = startToProto(state.StartOf(req.Node, req.Instance))
		}
	})
	_, chain := m.store.FSM.Chain() // the hash of all applied entries
	const shownHashBytes = 8
	info.LogHash = fmt.Sprintf("%x", chain[:shownHashBytes])
	info.Marks = marksToProto(m.store.FSM.Marks())
	if req.Hash {
		failpoint.At("status.before-hash", m.store.ID)
		index, sum, err := m.store.FSM.Hash(ctx)
		if err != nil {
			return nil, err
		}
		info.Applied, info.Hash = index, sum
	}
	return info, nil
}

// OwnViewTimeout limits the wait for other members when a node reports its own view.
const OwnViewTimeout = 500 * time.Millisecond

// Nodes returns a description of each member. The flags choose how much it finds out:
//
//   - With ownView, it asks the members, but not for their hashes, and waits only OwnViewTimeout.
//   - With only stale, it asks nobody, and returns only what raft's configuration has.
//   - With neither, it asks the members, also for the hashes of their states.
func (m *Members) Nodes(ctx context.Context, stale, ownView bool) []*api.NodeInfo {
	describe := func(member logtypes.Server) *api.NodeInfo { return m.describeWithHash(ctx, member) }
	if ownView {
		limited, cancel := context.WithTimeout(ctx, OwnViewTimeout)
		defer cancel()
		describe = func(member logtypes.Server) *api.NodeInfo { return m.describeMember(limited, member) }
	}
	servers := m.store.Raft.Servers()
	nodes := make([]*api.NodeInfo, len(servers))
	var wg sync.WaitGroup
	for i, member := range servers {
		raftAddr, apiAddr, _ := consensus.SplitAddress(member.Address)
		nodes[i] = &api.NodeInfo{Id: member.ID, Raft: raftAddr, Api: apiAddr, Role: "unknown", Voter: member.Voter}
		if stale && !ownView {
			continue
		}
		wg.Go(func() {
			if info := describe(member); info != nil {
				info.Voter = member.Voter
				info.ClockAhead = m.clockOffsets.aheadIfWrong(member.ID)
				nodes[i] = info
			}
		})
	}
	wg.Wait()
	return nodes
}

// describeWithHash is describeMember with the hash of the member's state, unless its disk is too
// slow for that.
func (m *Members) describeWithHash(ctx context.Context, member logtypes.Server) *api.NodeInfo {
	plain := m.describeMember(ctx, member) // a plain request is quick, so only it tells whether the node runs
	if plain == nil {
		return nil
	}
	if hashed, err := m.peers.Ask(ctx, peers.Member(member), &api.InfoRequest{Hash: true}); err == nil {
		return hashed
	}
	return plain
}
