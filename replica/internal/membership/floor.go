package membership

import (
	"context"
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
	"farm/scheduler/record"
)

// A farm serves only from record.FloorLevel on. A state is below that floor if it is new, if an
// earlier release has written it, or while a node replays the beginning of a log. Such a node
// stores entries, applies them under the rules of their level, and votes, but does nothing else.
//
// A node that wins an election first applies all stored entries, and then raises the level to the
// floor. Only after that does it count as the leader (see PrepareToLead). So store.Leads and a
// passed read barrier both prove the floor, and the code of a leader never asks for it. For
// example, three killed nodes of release 0.10 each replay their entries at level 10, and one
// RaiseLevel follows.
//
// That command cannot be undone, and it ends each node whose build lacks the level. So a node below
// the floor refuses to run beside such a node. It asks before it changes its folder, before it
// joins, before it raises the level, and once a second while it waits. A silent member holds
// nothing back, because the others could not serve until it returns.

// RefuseOlder returns ErrJoin if a node of the farm answers and supports less than the floor. It
// asks the given members, and the addresses in join, where a member may have moved. If no members
// are known, each node that answers counts as one.
func RefuseOlder(ctx context.Context, ask *peers.Pool, self string, members []logtypes.Server, join []string) error {
	addresses := slices.Clone(join)
	for _, s := range members {
		if address := peers.Member(s).Address; s.ID != self && address != "" && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	found := ask.Probe(ctx, addresses)
	if len(members) > 0 {
		found = slices.DeleteFunc(found, func(p peers.Probe) bool { return !describesMember(p.Info, members) })
	}
	return refuseOlder(found)
}

// describesMember reports whether a description, which can be nil, comes from one of the members.
// Another farm can have the same IDs and addresses, but not the same instances.
func describesMember(i *api.NodeInfo, members []logtypes.Server) bool {
	return slices.ContainsFunc(members, func(s logtypes.Server) bool {
		instance := instanceOf(s)
		return s.ID == i.GetId() && (instance == "" || instance == i.GetInstance())
	})
}

// refuseOlder returns ErrJoin if a probed node supports less than the floor. Release 0.N has the
// level N, and release 0.1 states no level.
func refuseOlder(found []peers.Probe) error {
	for _, p := range found {
		if p.Err != nil || p.Info.Level >= record.FloorLevel {
			continue
		}
		return fmt.Errorf("%w: node %s at %s runs release 0.%[4]d, or has --hold-level %[4]d. "+
			"Upgrade all nodes to 0.%d first, without that flag, or stop all of them and then start this version",
			errs.ErrJoin, p.Info.Id, p.Address, max(p.Info.Level, record.FirstLevel), record.FloorLevel)
	}
	return nil
}

// refuseOlderFarm returns ErrJoin if the farm of a peer has a member that answers and supports less
// than the floor. A new node that left after its admission would remain a silent member.
func (n *Members) refuseOlderFarm(ctx context.Context, of peers.Peer) error {
	farm := n.askStatus(ctx, of)
	if farm.GetLevel() >= record.FloorLevel {
		return nil
	}
	var addresses []string
	for _, m := range farm.GetNodes() {
		addresses = append(addresses, m.Api)
	}
	return refuseOlder(n.peers.Probe(ctx, addresses))
}

// PrepareToLead is the consensus.Config.Prepare of the node. It gives a new cluster its ID, and
// raises the feature level to the floor. It can run before the store has its log.
func (n *Members) PrepareToLead(log *consensus.Raft) error {
	ctx, isNew := n.life.Ctx, n.store.Cluster() == ""
	if isNew {
		if _, err := log.Propose(ctx, store.Encode(&record.FoundCluster{Cluster: store.NewClusterID()})); err != nil {
			return err
		}
	}
	if n.store.ReachedFloor() {
		return nil
	}
	if err := RefuseOlder(ctx, n.peers, n.store.ID, log.Servers(), n.cfg.Join); err != nil {
		return err // awaitFloor finds the older node too, and makes the start fail
	}
	if _, err := log.Propose(ctx, store.Encode(&record.RaiseLevel{Level: record.FloorLevel})); err != nil {
		return err
	}
	if !isNew {
		n.logRise(record.FloorLevel)
	}
	return nil
}

// awaitFloor waits until the state of this node has reached the floor. It returns ErrJoin if a
// member appears that supports less.
func (n *Members) awaitFloor(ctx context.Context) error {
	waiting := background.NewReminder(n.log, "this node serves no clients until its feature level has risen")
	for asked := time.Now(); !n.store.ReachedFloor(); {
		if time.Since(asked) > contactEvery {
			if err := RefuseOlder(ctx, n.peers, n.store.ID, n.store.Raft.Servers(), n.cfg.Join); err != nil {
				return err
			}
			asked = time.Now()
			waiting.Say(n.explainLowLevel())
		}
		if !background.Sleep(ctx, stateEvery) || n.life.Ctx.Err() != nil {
			return fmt.Errorf("%w: %w", errs.ErrJoin, n.explainLowLevel())
		}
	}
	return nil
}

// explainLowLevel returns the reason why the state is still below the floor.
func (n *Members) explainLowLevel() error {
	low := fmt.Sprintf("the state has feature level %d, and needs %d", n.store.Level(), record.FloorLevel)
	leader, _, _ := n.store.Raft.Leader()
	if leader == "" {
		return fmt.Errorf("%s, but %w: start a majority of the nodes with this version", low, errNoLeader)
	}
	return fmt.Errorf("%s: this node has not caught up yet, or the leader %s runs release 0.%d and waits for a silent member. In that case, upgrade %[2]s too",
		low, leader, record.FloorLevel)
}
