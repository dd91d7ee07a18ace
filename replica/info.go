package replica

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"

	"farm/api"
	"farm/internal/clock"
	"farm/scheduler"
)

// Info implements api.PeersServer. It describes this node.
func (n *members) Info(ctx context.Context, q *api.InfoRequest) (*api.NodeInfo, error) {
	if q.Barrier {
		if err := n.raft.ReadBarrier(ctx); err != nil {
			return nil, err
		}
	}
	if q.LogTime != 0 {
		n.farmClock.followLeader(q.LogTime)
		if q.ClockAhead != nil {
			n.reportClock(*q.ClockAhead)
		}
	}
	leader, _, term := n.raft.Leader()
	v := &api.NodeInfo{Id: n.id, Instance: n.instance, Raft: n.raftAddr, Api: n.apiAddr, Pid: int64(os.Getpid()), Role: strings.ToLower(n.raft.Stats().State), Applied: n.fsm.Applied(),
		Reachable: true, Term: term, Leader: leader, Version: n.cfg.Version, Level: max(n.cfg.level, n.level()), Clock: clock.Now(),
		Refused: n.refused.Load(), Withdrawn: n.withdrawn.Load(), Goroutines: uint64(runtime.NumGoroutine())}
	v.Key, v.TrustVersion = n.keys.key[:], n.keys.settled.Load()
	v.NearLimits = nearLimits(n.limits())
	d := n.readDisk()
	v.Data, v.Room, v.LeastRoom = d.folder, d.free, d.needed
	n.fsm.View(func(s *scheduler.State) {
		v.Cluster = s.Cluster()
		if q.Node != "" {
			v.Newest = startView(s.StartOf(q.Node, q.Instance))
		}
	})
	_, chain := n.fsm.Chain()
	v.LogHash = fmt.Sprintf("%x", chain[:8])
	v.Marks = markViews(n.fsm.Marks())
	if q.Hash {
		index, sum, err := n.fsm.Hash(ctx)
		if err != nil {
			return nil, err
		}
		v.Applied, v.Hash = index, sum
	}
	return v, nil
}
