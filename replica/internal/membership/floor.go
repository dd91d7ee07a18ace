package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/replica/internal/consensus"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A farm serves only from record.FloorLevel on. A state is below that floor if it is new, if an
// earlier release has written it, or while a node replays the beginning of a log. Such a node
// stores entries, applies them under the rules of their level, and votes, but does nothing else.
//
// A node that wins an election first applies all stored entries, and then raises the level to the
// floor. Only after that does it count as the leader (see PrepareToLead). So store.Leads and a
// passed read barrier both prove that the state has reached the floor, and the code of a leader
// need not check that. For example, three killed nodes of release 0.10 each replay their entries at
// level 10, and one RaiseLevel follows.
//
// That command cannot be undone, and it ends each node whose build lacks the level. So a node below
// the floor refuses to run beside such a node. It asks the other nodes for their levels before it
// changes its folder, before it joins, before it raises the level, and once a second while it
// waits. A member that does not answer does not prevent the raise, because the others could
// otherwise not serve until that member returns.

// RefuseOlder returns ErrJoin if a node of the farm answers and supports less than the floor. It
// asks the given members, and the addresses in join, where a member may have moved. If no members
// are known, each node that answers counts as one.
func RefuseOlder(ctx context.Context, pool *peers.Pool, self string, members []logtypes.Server, join []string) error {
	addresses := slices.Clone(join)
	for _, member := range members {
		address := peers.Member(member).Address
		if member.ID != self && address != "" && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	probes := pool.Probe(ctx, addresses)
	if len(members) > 0 {
		probes = slices.DeleteFunc(probes, func(probe peers.Probe) bool { return !describesMember(probe.Info, members) })
	}
	return refuseOlder(probes)
}

// describesMember reports whether a description, which can be nil, comes from one of the members.
// Another farm can have the same IDs and addresses, but not the same instances.
func describesMember(info *api.NodeInfo, members []logtypes.Server) bool {
	return slices.ContainsFunc(members, func(member logtypes.Server) bool {
		instance := instanceOf(member)
		return member.ID == info.GetId() && (instance == "" || instance == info.GetInstance())
	})
}

// refuseOlder returns ErrJoin if a probed node supports less than the floor. Release 0.N has the
// level N, and release 0.1 states no level.
func refuseOlder(probes []peers.Probe) error {
	for _, probe := range probes {
		if probe.Err != nil || probe.Info.Level >= record.FloorLevel {
			continue
		}
		return fmt.Errorf("%w: node %s at %s runs release 0.%[4]d, or has --hold-level %[4]d. "+
			"Upgrade all nodes to 0.%d first, without that flag, or stop all of them and then start this version",
			errs.ErrJoin, probe.Info.Id, probe.Address, max(probe.Info.Level, record.FirstLevel), record.FloorLevel)
	}
	return nil
}

// refuseOlderFarm returns ErrJoin if the farm of a peer has a member that answers and supports less
// than the floor. A new node checks that before it joins, because if it stopped after its
// admission, the farm would keep it as a silent member.
func (m *Members) refuseOlderFarm(ctx context.Context, peer peers.Peer) error {
	status := m.askStatus(ctx, peer)
	if status.GetLevel() >= record.FloorLevel {
		return nil
	}
	var addresses []string
	for _, node := range status.GetNodes() {
		addresses = append(addresses, node.Api)
	}
	return refuseOlder(m.peers.Probe(ctx, addresses))
}

// PrepareToLead is the consensus.Config.Prepare of the node. It gives a new cluster its ID, raises
// the feature level to the floor, and adopts the stored work. It can run before the store has its
// log.
func (m *Members) PrepareToLead(raft *consensus.Raft) error {
	ctx := m.life.Ctx
	isNew := m.store.Cluster() == ""
	if isNew {
		found := &record.FoundCluster{Cluster: store.NewClusterID()}
		if _, err := raft.Propose(ctx, store.Encode(found)); err != nil {
			return err
		}
	}
	if !m.store.ReachedFloor() {
		if err := RefuseOlder(ctx, m.peers, m.store.ID, raft.Servers(), m.cfg.Join); err != nil {
			return err // awaitFloor finds the older node too, and makes the start fail
		}
		if _, err := raft.Propose(ctx, store.Encode(&record.RaiseLevel{Level: record.FloorLevel})); err != nil {
			return err
		}
		if !isNew {
			m.logRaisedLevel(record.FloorLevel)
		}
	}
	return m.adoptWork(ctx, raft) // a restored backup can have the floor, and no receipts yet
}

// adoptWork gives receipts to the work that release 0.11 or an earlier one has stored, one portion
// in each entry. No leader may serve before the last portion, because a script that starts again
// would find neither the receipts of its work nor the marks that they replace.
func (m *Members) adoptWork(ctx context.Context, raft *consensus.Raft) error {
	waiting := background.NewReminder(m.log, "the farm serves no clients until its stored work is migrated")
	for {
		var isComplete bool
		m.store.FSM.View(func(state *scheduler.State) { _, isComplete = state.Ledgers().AreKept() })
		if isComplete {
			return nil
		}
		if _, err := raft.Propose(ctx, store.Encode(&record.AdoptWork{})); err != nil {
			return err
		}
		waiting.LogIfDue(errAdopting)
	}
}

var errAdopting = errors.New("the leader is giving receipts to the finished tasks of an earlier release")

// awaitFloor waits until the state of this node has reached the floor. It returns ErrJoin if a
// member appears that supports less.
func (m *Members) awaitFloor(ctx context.Context) error {
	waiting := background.NewReminder(m.log, "this node serves no clients until its feature level has risen")
	lastAsked := time.Now()
	for !m.store.ReachedFloor() {
		if time.Since(lastAsked) > contactEvery {
			if err := RefuseOlder(ctx, m.peers, m.store.ID, m.store.Raft.Servers(), m.cfg.Join); err != nil {
				return err
			}
			lastAsked = time.Now()
			waiting.LogIfDue(m.explainLowLevel())
		}
		if !background.Sleep(ctx, pollStateEvery) || m.life.Ctx.Err() != nil {
			return fmt.Errorf("%w: %w", errs.ErrJoin, m.explainLowLevel())
		}
	}
	return nil
}

// explainLowLevel returns the reason why the state is still below the floor.
func (m *Members) explainLowLevel() error {
	low := fmt.Sprintf("the state has feature level %d, and needs %d", m.store.Level(), record.FloorLevel)
	leader, _, _ := m.store.Raft.Leader()
	if leader == "" {
		return fmt.Errorf("%s, but %w: start a majority of the nodes with this version", low, errNoLeader)
	}
	return fmt.Errorf("%s: this node has not caught up yet, or the leader %s runs release 0.%d and waits for a silent member. In that case, upgrade %[2]s too",
		low, leader, record.FloorLevel)
}
