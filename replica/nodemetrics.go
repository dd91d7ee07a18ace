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

// This file has what a node measures about itself: its metrics for Prometheus, the usage of its
// limits, and the figures that it adds to the status of the farm.

// metricsCollector reads the present values of a node for each scrape.
type metricsCollector struct {
	*Node
	lastApplied sync.Map // newest applied log index (uint64) that each member has reported, by its ID
}

func (c *metricsCollector) collect(scrape monitor.Scrape) {
	scrape.Gauge("farm_node_info", "Always 1. The labels describe the node.", 1, "id", c.store.ID, "version", c.cfg.Version)
	scrape.Gauge("farm_feature_level", "Feature level of the farm.", float64(c.store.Level()))
	c.collectRaft(scrape)
	c.collectResources(scrape)
	if c.serving.Load() && c.worker != nil {
		stats := c.worker.Stats()
		for state, count := range map[string]int{"busy": stats.Children - stats.IdleChildren, "idle": stats.IdleChildren} {
			scrape.Gauge("farm_child_processes", "Processes that run cells: busy or idle.", float64(count), "state", state)
		}
		scrape.Counter("farm_child_starts_total", "Processes that the node has started for cells.", stats.Started)
		scrape.Gauge("farm_child_resident_bytes", "Sum of the resident memory of the processes that run cells.", float64(c.worker.ChildMemory()))
	}
	if c.store.Leads() {
		scrape.Farm(c.store.FSM.View, c.store.Clock.LogTime())
		c.collectMembers(scrape)
		scrape.Gauge("farm_lost_chunks", "Chunks of which no node has an intact copy; 0 while a node does not answer.", float64(c.service.Problems.LostChunks.Load()))
		for _, kind := range problem.Kinds {
			scrape.Gauge("farm_problems", "Problems that farm status lists.", float64(c.service.Problems.Count(kind)), "kind", string(kind))
		}
	}
}

func (c *metricsCollector) collectRaft(scrape monitor.Scrape) {
	stats := c.store.Raft.Stats()
	scrape.Flag("farm_raft_has_leader", "1 if the node knows a leader.", c.store.LeaderAPI() != "")
	scrape.Flag("farm_raft_is_leader", "1 if the node leads.", c.store.Leads())
	scrape.Gauge("farm_raft_term", "Term of the node. It rises with each election.", float64(stats.Term))
	scrape.Gauge("farm_raft_commit_index", "Newest log entry that the node knows to be committed.", float64(stats.CommitIndex))
	scrape.Gauge("farm_raft_applied_index", "Newest log entry in the state of the node.", float64(c.store.FSM.Applied()))
	scrape.Counter("farm_raft_commits_total", "Committed entries that the node has applied since its start.", c.commits.Load())
	scrape.Counter("farm_raft_proposals_total", "Commands that the node has proposed.", stats.Commands)
}

func (c *metricsCollector) collectResources(scrape monitor.Scrape) {
	if disk := c.folder.ReadDisk(c.store.FSM, c.log); disk.Needed > 0 { // Needed is 0 if the space is unknown
		c.store.FSM.View(func(state *scheduler.State) {
			if state.Full() != "" { // a farm that refuses work needs more space to take work again
				disk.Needed = store.SpaceToResume(disk.Needed)
			}
		})
		scrape.Gauge("farm_disk_free_bytes", "Space that the node can still use.", float64(disk.Free))
		scrape.Gauge("farm_disk_needed_bytes", "Free space that the node needs to take new work.", float64(disk.Needed))
	}
	scrape.Limits(c.limitUsages()...)
}

// collectMembers adds the leader's view of the members, which it asks in parallel.
func (c *metricsCollector) collectMembers(scrape monitor.Scrape) {
	ctx, cancel := context.WithTimeout(c.group.Ctx, membership.OwnViewTimeout)
	defer cancel()
	leaderApplied := c.store.FSM.Applied()
	var wg sync.WaitGroup
	for _, member := range c.store.Raft.Servers() {
		wg.Go(func() {
			isSelf := member.ID == c.store.ID
			isUp := isSelf || time.Since(c.store.Raft.LastAnswer(member.ID)) < dispatch.LeaseTime
			scrape.Flag("farm_raft_member_up", "1 if the member answers the heartbeats of the leader.", isUp, "member", member.ID)
			if isSelf {
				c.lastApplied.Store(c.store.ID, leaderApplied)
			} else if isUp {
				if info := c.members.MemberInfo(ctx, member); info != nil {
					c.lastApplied.Store(member.ID, info.Applied)
				}
			}
			// A silent member keeps its last known index.
			if applied, ok := c.lastApplied.Load(member.ID); ok {
				lag := leaderApplied - min(leaderApplied, applied.(uint64))
				scrape.Gauge("farm_raft_member_lag_entries", "Entries that the leader has applied and the member has not.", float64(lag), "member", member.ID)
			}
		})
	}
	wg.Wait()
}

// describe adds to the node's description of itself: the numbers of refused reports and withdrawn
// attempts, the limits that are nearly reached, and the time since a restart.
func (n *Node) describe(info *api.NodeInfo) {
	info.Refused, info.Withdrawn = n.dispatch.LateWork()
	info.NearLimits = service.NearLimits(n.limitUsages())
	if !n.restartedAt.IsZero() {
		info.SinceRestart = int64(time.Since(n.restartedAt))
	}
}

// usableMemoryFunc returns a function that tells how many bytes of memory the node can use. The
// answer can change with the number of members. A soft limit such as GOMEMLIMIT does not count.
func (n *Node) usableMemoryFunc() func() uint64 {
	machine := offer.Enforced()
	machine.Memory = cmp.Or(n.cfg.memory, machine.Memory)
	// The nodes of a local farm share the machine's memory, unless the limit is for this process.
	hasOwnLimit := strings.HasPrefix(machine.MemorySource, "ulimit") || machine.MemorySource == offer.OwnSource
	return func() uint64 {
		if hasOwnLimit || !n.copies.Report().GetShared() { // Shared is true in a local farm
			return uint64(machine.Memory)
		}
		nodes := max(len(n.store.Raft.Servers()), 1)
		return uint64(machine.Memory) / uint64(nodes)
	}
}

// limitUsages returns the usage of the limits that are in force for this node.
func (n *Node) limitUsages() []record.LimitUsage {
	stats := n.store.Raft.Stats()
	list := []record.LimitUsage{
		record.Usage("proposals", stats.Waiting, consensus.DefaultMaxWaiting),
		record.Usage("proposal_bytes", stats.WaitingBytes, consensus.DefaultMaxWaitingBytes),
		record.Usage("held_calls", n.router.Held(), route.MaxHeld),
		record.Usage("connections", n.connections.Load(), int64(n.granted.Connections)),
		record.Usage("watches", n.hub.OpenWatches.Load(), watch.MaxWatchers),
	}
	if file, err := os.Stat(filepath.Join(n.cfg.Data, "state.db")); err == nil {
		list = append(list, record.Usage("state_bytes", file.Size(), n.store.FSM.MaxBytes()))
	}
	return list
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
	return &countedConn{Conn: c, onClose: sync.OnceFunc(func() { l.open.Add(-1) })}, nil
}

type countedConn struct {
	net.Conn
	onClose func()
}

func (c *countedConn) Close() error {
	c.onClose()
	return c.Conn.Close()
}
