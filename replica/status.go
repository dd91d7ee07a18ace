package replica

import (
	"context"
	"sync"
	"time"

	"farm/api"
	"farm/replica/apiconv"
	"farm/replica/consensus"
	"farm/replica/leases"
	"farm/scheduler"
)

// ownViewTimeout limits the wait for other members when a node reports its own view.
const ownViewTimeout = 500 * time.Millisecond

func (n *service) answerStatus(c *call) {
	v := n.statusFor(n.ctx, c.Stale, c.GetStatus().GetOwn())
	n.fsm.View(func(s *scheduler.State) { v.Security = apiconv.Security(s, c.By) })
	var err error
	if c.limited != nil {
		err = c.limitStatus(v)
	}
	if err == nil && !c.Stale {
		err = n.addProblems(v, c.By, c.limited)
	}
	if err != nil {
		c.fail(api.Code_UNAVAILABLE, "%v", err)
		return
	}
	c.send(&api.Reply{Seq: c.Seq, Result: &api.Reply_Status{Status: v}})
}

// statusFor returns the status of the cluster. If stale is true, it contains only the addresses
// of the members. If own is true, this node asks the members, but not for their hashes, and reports which of
// them answer.
func (n *service) statusFor(ctx context.Context, stale, own bool) *api.Status {
	ask := func(s consensus.Server, addr string) *api.NodeInfo {
		info, err := n.peers.info(ctx, addr, true)
		if err != nil || info.Id != s.ID {
			return nil
		}
		return info
	}
	switch {
	case own:
		limited, cancel := context.WithTimeout(ctx, ownViewTimeout)
		defer cancel()
		ask = func(s consensus.Server, addr string) *api.NodeInfo {
			if s.ID == n.id {
				info, _ := n.members.Info(limited, &api.InfoRequest{}) // only a request for the hash can fail
				return info
			}
			info, err := n.peers.info(limited, addr, false)
			if err != nil || info.Id != s.ID {
				return nil
			}
			return info
		}
	case stale:
		ask = func(consensus.Server, string) *api.NodeInfo { return nil }
	}
	v := n.buildStatus(ask)
	if own {
		v.Asked = n.id
	}
	return v
}

// buildStatus combines the state of this node with the members' descriptions of themselves. ask
// returns nil if a member does not answer.
func (n *service) buildStatus(ask func(s consensus.Server, addr string) *api.NodeInfo) *api.Status {
	v := &api.Status{Cluster: n.cluster()}
	v.Leader, _, v.Term = n.raft.Leader()
	servers := n.raft.Servers()
	v.Nodes = make([]*api.NodeInfo, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		raft, addr, _ := consensus.SplitAddress(s.Address)
		v.Nodes[i] = &api.NodeInfo{Id: s.ID, Raft: raft, Api: addr, Role: "unknown", Voter: s.Voter}
		wg.Go(func() {
			if info := ask(s, addr); info != nil {
				info.Voter, info.ClockAhead = s.Voter, n.members.clockErrors.wrong(s.ID)
				v.Nodes[i] = info
			}
		})
	}
	wg.Wait()
	attached := n.dispatch.attached()
	n.fsm.View(func(s *scheduler.State) {
		v.Level, v.Full, v.RestoredFrom = s.Level, s.Full(), s.RestoredFrom()
		c := s.Counts()
		v.Queued, v.Running, v.Succeeded, v.Failed, v.Cancelled = c.Queued, c.Running, c.Succeeded, c.Failed, c.Cancelled
		v.Queues = apiconv.Queues(s, "")
		for _, w := range s.Workers() {
			v.Workers = append(v.Workers, workerView(w, attached[w.ID]))
		}
	})
	limitLabels(v.Workers)
	return v
}

// maxStatusLabels limits the labels and handlers in one status, in bytes, because every client
// requests the status once a second.
const maxStatusLabels = 2 << 20

// limitLabels removes labels and handlers when they exceed maxStatusLabels.
func limitLabels(workers []*api.WorkerInfo) {
	size := 0
	for _, w := range workers {
		for _, thing := range w.Has {
			size += len(thing) + 4
		}
		if size > maxStatusLabels {
			w.Has = nil
		}
	}
}

// attached returns the workers that have a session.
func (d *dispatcher) attached() map[string]leases.Connection {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.roster.Connections()
}
