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

// Info implements api.PeersServer. It describes this node.
func (n *Members) Info(ctx context.Context, q *api.InfoRequest) (*api.NodeInfo, error) {
	if q.Barrier {
		if err := n.store.Raft.ReadBarrier(ctx); err != nil {
			return nil, err
		}
	}
	if q.LogTime != 0 { // only the leader sends its log time
		n.leaderLink.recordQuestion()
		n.store.Clock.FollowLeader(q.LogTime)
		if q.ClockAhead != nil {
			n.reportClock(*q.ClockAhead)
		}
	}
	leader, _, term := n.store.Raft.Leader()
	v := &api.NodeInfo{Id: n.store.ID, Instance: n.store.Instance, Raft: n.store.RaftAddr, Api: n.store.APIAddr, Pid: int64(os.Getpid()), Role: strings.ToLower(n.store.Raft.Stats().State), Applied: n.store.FSM.Applied(),
		Reachable: true, Term: term, Leader: leader, Version: n.cfg.Version, Level: max(n.cfg.Level, n.store.Level()), Clock: clock.Now(),
		Goroutines: uint64(runtime.NumGoroutine())}
	v.Key, v.TrustVersion = n.keys.Key[:], n.keys.TrustVersion()
	if q.Hash { // a user asks for the status
		n.copies.AwaitInventory(ctx)
	}
	v.Copies = n.copies.Report()
	v.Memory = n.cfg.Memory()
	v.CutOff = n.leaderLink.isCutOff(leader)
	n.cfg.Describe(v)
	d := n.folder.ReadDisk(n.store.FSM, n.log)
	v.Data, v.Room, v.LeastRoom = d.Path, d.Free, d.Needed
	n.store.FSM.View(func(s *scheduler.State) {
		v.Cluster = s.Cluster()
		if q.Node != "" { // the asking node wants to know its own newest recorded start
			v.Newest = startView(s.StartOf(q.Node, q.Instance))
		}
	})
	_, chain := n.store.FSM.Chain() // the hash of all applied entries
	v.LogHash = fmt.Sprintf("%x", chain[:8])
	v.Marks = markViews(n.store.FSM.Marks())
	if q.Hash {
		failpoint.At("status.before-hash", n.store.ID)
		index, sum, err := n.store.FSM.Hash(ctx)
		if err != nil {
			return nil, err
		}
		v.Applied, v.Hash = index, sum
	}
	return v, nil
}

// OwnViewTimeout limits the wait for other members when a node reports its own view.
const OwnViewTimeout = 500 * time.Millisecond

// Nodes returns the members' descriptions of themselves. If stale is true, they contain only the
// addresses. If own is true, this node asks the members, but not for their hashes, and waits for
// less time.
func (n *Members) Nodes(ctx context.Context, stale, own bool) []*api.NodeInfo {
	ask := func(s logtypes.Server) *api.NodeInfo { return n.describeWithHash(ctx, s) }
	if own {
		limited, cancel := context.WithTimeout(ctx, OwnViewTimeout)
		defer cancel()
		ask = func(s logtypes.Server) *api.NodeInfo { return n.describeMember(limited, s) }
	}
	servers := n.store.Raft.Servers()
	nodes := make([]*api.NodeInfo, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		raft, addr, _ := consensus.SplitAddress(s.Address)
		nodes[i] = &api.NodeInfo{Id: s.ID, Raft: raft, Api: addr, Role: "unknown", Voter: s.Voter}
		if stale && !own {
			continue
		}
		wg.Go(func() {
			if info := ask(s); info != nil {
				info.Voter, info.ClockAhead = s.Voter, n.clockErrors.wrong(s.ID)
				nodes[i] = info
			}
		})
	}
	wg.Wait()
	return nodes
}

// describeWithHash is describeMember with the hash of the member's state, unless its disk is too
// slow for that.
func (n *Members) describeWithHash(ctx context.Context, s logtypes.Server) *api.NodeInfo {
	plain := n.describeMember(ctx, s) // a plain request is quick, so only it tells whether the node runs
	if plain == nil {
		return nil
	}
	if hashed, err := n.peers.Ask(ctx, peers.Member(s), &api.InfoRequest{Hash: true}); err == nil {
		return hashed
	}
	return plain
}
