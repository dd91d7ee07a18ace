package replica

import (
	"cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/internal/work/resources/offer"
	"farm/replica/internal/consensus"
	"farm/replica/internal/dispatch"
	"farm/replica/internal/membership"
	"farm/replica/internal/monitor"
	"farm/replica/internal/route"
	"farm/replica/internal/service"
	"farm/replica/internal/store"
	"farm/replica/internal/watch"
	"farm/scheduler"
	"farm/scheduler/record"
)

// metrics reads the present values of a node for each scrape.
type metrics struct {
	*Node
	reported sync.Map // newest index that each member has reported, by its ID
}

func (n *metrics) collect(s monitor.Scrape) {
	s.Gauge("farm_node_info", "Always 1. The labels describe the node.", 1, "id", n.store.ID, "version", n.cfg.Version)
	s.Gauge("farm_feature_level", "Feature level of the farm.", float64(n.store.Level()))
	n.collectRaft(s)
	n.collectResources(s)
	if n.serving.Load() && n.worker != nil {
		w := n.worker.Stats()
		for state, count := range map[string]int{"busy": w.Children - w.IdleChildren, "idle": w.IdleChildren} {
			s.Gauge("farm_child_processes", "Processes that run cells: busy or idle.", float64(count), "state", state)
		}
		s.Counter("farm_child_starts_total", "Processes that the node has started for cells.", w.Started)
		s.Gauge("farm_child_resident_bytes", "Sum of the resident memory of the processes that run cells.", float64(n.worker.ChildMemory()))
	}
	if n.store.Leads() {
		s.Farm(n.store.FSM.View, n.store.Clock.LogTime())
		n.collectMembers(s)
		s.Gauge("farm_lost_chunks", "Chunks of which no node has an intact copy; 0 while a node does not answer.", float64(n.service.Problems.LostChunks.Load()))
		for _, kind := range problem.Kinds {
			s.Gauge("farm_problems", "Problems that farm status lists.", float64(n.service.Problems.Count(kind)), "kind", string(kind))
		}
	}
}

func (n *metrics) collectRaft(s monitor.Scrape) {
	r := n.store.Raft.Stats()
	s.Flag("farm_raft_has_leader", "1 if the node knows a leader.", n.store.LeaderAPI() != "")
	s.Flag("farm_raft_is_leader", "1 if the node leads.", n.store.Leads())
	s.Gauge("farm_raft_term", "Term of the node. It rises with each election.", float64(r.Term))
	s.Gauge("farm_raft_commit_index", "Newest log entry that the node knows to be committed.", float64(r.CommitIndex))
	s.Gauge("farm_raft_applied_index", "Newest log entry in the state of the node.", float64(n.store.FSM.Applied()))
	s.Counter("farm_raft_commits_total", "Committed entries that the node has applied since its start.", n.commits.Load())
	s.Counter("farm_raft_proposals_total", "Commands that the node has proposed.", r.Commands)
}

func (n *metrics) collectResources(s monitor.Scrape) {
	if d := n.folder.ReadDisk(n.store.FSM, n.log); d.Needed > 0 { // Needed is 0 if the space is unknown
		n.store.FSM.View(func(state *scheduler.State) {
			if state.Full() != "" { // a farm that refuses work needs more space to take work again
				d.Needed = store.SpaceToResume(d.Needed)
			}
		})
		s.Gauge("farm_disk_free_bytes", "Space that the node can still use.", float64(d.Free))
		s.Gauge("farm_disk_needed_bytes", "Free space that the node needs to take new work.", float64(d.Needed))
	}
	s.Limits(n.limitUsages()...)
}

// describe adds counters and nearly reached limits to the node's description of itself.
func (n *Node) describe(v *api.NodeInfo) {
	v.Refused, v.Withdrawn = n.dispatch.LateWork()
	v.NearLimits = service.NearLimits(n.limitUsages())
	if !n.restarted.IsZero() {
		v.SinceRestart = int64(time.Since(n.restarted))
	}
}

// memoryShare returns a function for the memory that the node can use. A soft limit such as
// GOMEMLIMIT does not count.
func (n *Node) memoryShare() func() uint64 {
	machine := offer.Enforced()
	machine.Memory = cmp.Or(n.cfg.memory, machine.Memory)
	// The nodes of a local farm share the machine's memory, unless the limit is their own.
	isOwn := strings.HasPrefix(machine.MemorySource, "ulimit") || machine.MemorySource == offer.OwnSource
	return func() uint64 {
		if isOwn || !n.copies.Report().GetShared() { // Shared is true in a local farm
			return uint64(machine.Memory)
		}
		return uint64(machine.Memory) / uint64(max(len(n.store.Raft.Servers()), 1))
	}
}

// limitUsages returns the usage of the limits that are in force for this node.
func (n *Node) limitUsages() []record.LimitUsage {
	r := n.store.Raft.Stats()
	list := []record.LimitUsage{
		record.Usage("proposals", r.Waiting, consensus.DefaultMaxWaiting),
		record.Usage("proposal_bytes", r.WaitingBytes, consensus.DefaultMaxWaitingBytes),
		record.Usage("held_calls", n.router.Held(), route.MaxHeld),
		record.Usage("connections", n.connections.Load(), int64(n.granted.Connections)),
		record.Usage("watches", n.hub.OpenWatches.Load(), watch.MaxWatchers),
	}
	if file, err := os.Stat(filepath.Join(n.cfg.Data, "state.db")); err == nil {
		list = append(list, record.Usage("state_bytes", file.Size(), n.store.FSM.MaxBytes()))
	}
	return list
}

// collectMembers adds the leader's view of the members. A silent member keeps its last known index.
func (n *metrics) collectMembers(s monitor.Scrape) {
	ctx, cancel := context.WithTimeout(n.life.Ctx, membership.OwnViewTimeout)
	defer cancel()
	own := n.store.FSM.Applied()
	var wg sync.WaitGroup
	for _, member := range n.store.Raft.Servers() {
		wg.Go(func() {
			up := member.ID == n.store.ID || time.Since(n.store.Raft.LastAnswer(member.ID)) < dispatch.LeaseTime
			s.Flag("farm_raft_member_up", "1 if the member answers the heartbeats of the leader.", up, "member", member.ID)
			if member.ID == n.store.ID {
				n.reported.Store(n.store.ID, own)
			} else if up {
				if info := n.members.MemberInfo(ctx, member); info != nil {
					n.reported.Store(member.ID, info.Applied)
				}
			}
			if index, known := n.reported.Load(member.ID); known {
				s.Gauge("farm_raft_member_lag_entries", "Entries that the leader has applied and the member has not.", float64(own-min(own, index.(uint64))), "member", member.ID)
			}
		})
	}
	wg.Wait()
}

// countingListener counts its open connections.
type countingListener struct {
	net.Listener
	open *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.open.Add(1)
	return &countedConn{c, sync.OnceFunc(func() { l.open.Add(-1) })}, nil
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c *countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}
