package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/replica/internal/consensus"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
	"farm/scheduler/record"
)

const (
	// joinRetryPause is the pause between two attempts to become a member.
	joinRetryPause = 100 * time.Millisecond
	// startingPause replaces it for one heartbeat timeout, in which a starting node assumes that
	// the others start too.
	startingPause = 10 * time.Millisecond
	// stateEvery is the time between two looks of a starting node at its own state.
	stateEvery = 2 * time.Millisecond
)

// pauseToJoin waits between two attempts of a node that has tried since begun. It returns false if
// ctx has ended.
func (n *Members) pauseToJoin(ctx context.Context, begun time.Time) bool {
	if time.Since(begun) > n.cfg.Heartbeat {
		return background.Sleep(ctx, joinRetryPause)
	}
	n.peers.Reconnect()
	return background.Sleep(ctx, startingPause)
}

// joinOrFound makes the node a member of a cluster. A node that is already a member only
// contacts the others. A new node founds a cluster with the nodes of Config.Join, or joins
// their cluster. joinOrFound returns when that is done, or when ctx ends.
func (n *Members) joinOrFound(ctx context.Context) error {
	if n.justRestored() {
		return n.startRestored(ctx)
	}
	if n.store.Raft.Bootstrapped() {
		return n.rejoin(ctx)
	}
	if n.lacksSecret() && len(n.cfg.Join) == 0 {
		return ErrNoSecret
	}
	waiting := background.NewReminder(n.log, "this node is not a member of a farm yet")
	for begun := time.Now(); ; {
		done, err := n.tryJoinOrFound(ctx)
		if done || errors.Is(err, errs.ErrJoin) {
			return err
		}
		waiting.Say(err)
		if !n.pauseToJoin(ctx, begun) {
			if err == nil {
				err = ctx.Err()
			}
			return fmt.Errorf("%w: %w", errs.ErrJoin, err)
		}
	}
}

// tryJoinOrFound makes one attempt to become a member. The error explains why the node is not a
// member yet.
func (n *Members) tryJoinOrFound(ctx context.Context) (done bool, err error) {
	if n.store.Raft.Bootstrapped() {
		return true, nil // another node founded the cluster, or a leader added this one
	}
	me := logtypes.Server{ID: n.store.ID, Address: n.store.Raft.Address()}
	if n.cfg.BootstrapExpect == 1 && len(n.cfg.Join) == 0 {
		return n.bootstrap([]logtypes.Server{me})
	}
	found := n.peers.Probe(ctx, n.cfg.Join)
	if err := refuseOlder(found); err != nil {
		return false, err
	}
	if err := n.guard.Enroll(ctx, found, n.cfg.BootstrapExpect > 0); err != nil {
		return false, err
	}
	servers := []logtypes.Server{me}
	var silent []string
	for _, p := range found {
		switch {
		case p.Err != nil:
			silent = append(silent, p.String())
		case p.Info.Id == n.store.ID && p.Info.Instance == n.store.Instance: // this node itself
		case p.Info.Cluster != "" || p.Info.Leader != "": // a member of an existing farm
			if err := n.guard.FetchTrust(ctx, p); err != nil {
				return false, err
			}
			member := n.peers.Locate(ctx, p)
			if err := n.refuseOlderFarm(ctx, member); err != nil {
				return false, err
			}
			return n.askToJoin(ctx, member, me)
		default: // another new node
			s := logtypes.Server{ID: p.Info.Id, Address: consensus.JoinAddress(p.Info.Raft, p.Info.Api, p.Info.Instance)}
			if !slices.Contains(servers, s) { // two names can lead to one node
				servers = append(servers, s)
			}
		}
	}
	if n.cfg.BootstrapExpect == 0 {
		return false, fmt.Errorf("no node of --join is a member of a farm, and without --bootstrap-expect this node founds none%s", noAnswer(silent))
	}
	if n.lacksSecret() { // not ErrJoin: the node keeps trying, because its farm may return
		return false, fmt.Errorf("no node of --join is a member of a farm%s; %w", noAnswer(silent), ErrNoSecret)
	}
	if len(servers) < n.cfg.BootstrapExpect {
		return false, fmt.Errorf("found %d of the %d nodes that --bootstrap-expect requires%s", len(servers), n.cfg.BootstrapExpect, noAnswer(silent))
	}
	// The node with the first ID founds the cluster. The others learn about it through raft.
	slices.SortFunc(servers, func(a, b logtypes.Server) int { return strings.Compare(a.ID, b.ID) })
	if servers[0].ID != n.store.ID {
		return false, fmt.Errorf("node %s has not founded the cluster yet", servers[0].ID)
	}
	n.log.Info("founding a new cluster", "nodes", len(servers))
	return n.bootstrap(servers)
}

// awaitCluster waits until this node knows the ID of its cluster. The first leader chooses the
// ID.
func (n *Members) awaitCluster(ctx context.Context) error {
	waiting := background.NewReminder(n.log, "this node is a member, but has no state yet")
	for n.store.Cluster() == "" {
		if waiting.Due() {
			_, err := n.CheckContact(ctx)
			waiting.Say(err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: no leader was elected: %w", errs.ErrJoin, ctx.Err())
		case <-time.After(stateEvery):
		}
	}
	return nil
}

// checkAdvertised logs a warning if the advertised API address does not lead to this node. It first
// waits until a name server can know the present IP address.
func (n *Members) checkAdvertised(ctx context.Context) {
	const pause = 2 * time.Second // a connection that has failed before the node served is open by then
	end := time.Now().Add(max(pause, outdatedFor(n.store.APIAddr)))
	p := n.peers.Probe(ctx, []string{n.store.APIAddr})[0]
	for p.Info.GetInstance() != n.store.Instance && time.Now().Before(end) && background.Sleep(ctx, pause) {
		p = n.peers.Probe(ctx, []string{n.store.APIAddr})[0]
	}
	switch {
	case ctx.Err() != nil:
	case p.Err != nil:
		n.log.Warn("this node cannot reach itself at the address that it advertises: correct --advertise", "address", n.store.APIAddr, "because", errs.Reason(p.Err))
	case p.Info.Instance != n.store.Instance:
		n.log.Warn("the address that this node advertises leads to another node: correct --advertise", "address", n.store.APIAddr, "other", p.Info.Id)
	}
}

// noAnswer returns the end of an error message that lists the nodes without an answer.
func noAnswer(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return "; no answer from " + strings.Join(nodes, ", ")
}

func (n *Members) bootstrap(servers []logtypes.Server) (bool, error) {
	err := n.store.Raft.Bootstrap(servers)
	if errors.Is(err, consensus.ErrAlreadyBootstrapped) {
		return false, err // another node has founded the cluster; the next attempt notices that
	}
	if err == nil {
		n.store.Raft.Campaign() // the others cannot, because only this node knows the members
	}
	return true, err
}

// askToJoin asks another node to add this node to the cluster, or to record its new
// address. If the error is ErrJoin, the cluster refuses this node. After other errors, a later
// attempt can succeed.
func (n *Members) askToJoin(ctx context.Context, to peers.Peer, me logtypes.Server) (bool, error) {
	r, err := n.sendJoin(ctx, to, &api.JoinRequest{Id: me.ID, Address: me.Address, Cluster: n.store.Cluster(), Level: record.NewestLevel})
	switch {
	case err != nil:
		return false, fmt.Errorf("%s: %s", to.Address, errs.Reason(err))
	case r.Error == nil:
		return true, nil
	case r.Error.Code == api.Code_UNAVAILABLE:
		return false, fmt.Errorf("%s: %s", to.Address, r.Error.Message)
	}
	return false, fmt.Errorf("%w: %s", errs.ErrJoin, r.Error.Message)
}
