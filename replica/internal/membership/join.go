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
	// startingPause replaces joinRetryPause for one heartbeat timeout, in which a starting node
	// assumes that the others start too.
	startingPause = 10 * time.Millisecond
	// pollStateEvery is the time between two checks with which a starting node waits for its state.
	pollStateEvery = 2 * time.Millisecond
)

// pauseToJoin waits between two attempts of a node whose first attempt was at the given time. It
// returns false if ctx has ended.
func (m *Members) pauseToJoin(ctx context.Context, begun time.Time) bool {
	if time.Since(begun) > m.cfg.Heartbeat {
		return background.Sleep(ctx, joinRetryPause)
	}
	m.peers.Reconnect()
	return background.Sleep(ctx, startingPause)
}

// joinOrFound makes the node a member of a cluster. A node that is already a member only
// contacts the others. A new node founds a cluster with the nodes of Config.Join, or joins
// their cluster. joinOrFound returns when that is done, or when ctx ends.
func (m *Members) joinOrFound(ctx context.Context) error {
	if m.justRestored() {
		return m.startRestored(ctx)
	}
	if m.store.Raft.Bootstrapped() {
		return m.rejoin(ctx)
	}
	if m.lacksSecret() && len(m.cfg.Join) == 0 {
		return ErrNoSecret
	}
	waiting := background.NewReminder(m.log, "this node is not a member of a farm yet")
	begun := time.Now()
	for {
		done, err := m.tryJoinOrFound(ctx)
		if done || errors.Is(err, errs.ErrJoin) {
			return err
		}
		waiting.LogIfDue(err)
		if !m.pauseToJoin(ctx, begun) {
			if err == nil {
				err = ctx.Err()
			}
			return fmt.Errorf("%w: %w", errs.ErrJoin, err)
		}
	}
}

// tryJoinOrFound makes one attempt to become a member. done is true if no further attempt is
// needed or useful. Otherwise the error explains why the node is not a member yet. If that error is
// ErrJoin, the caller must give up too.
func (m *Members) tryJoinOrFound(ctx context.Context) (done bool, err error) {
	if m.store.Raft.Bootstrapped() {
		return true, nil // another node founded the cluster, or a leader added this one
	}
	self := logtypes.Server{ID: m.store.ID, Address: m.store.Raft.Address()}
	if m.cfg.BootstrapExpect == 1 && len(m.cfg.Join) == 0 {
		return m.bootstrap([]logtypes.Server{self})
	}
	probes := m.peers.Probe(ctx, m.cfg.Join)
	if err := refuseOlder(probes); err != nil {
		return false, err
	}
	if err := m.guard.Enroll(ctx, probes, m.cfg.BootstrapExpect > 0); err != nil {
		return false, err
	}
	founders := []logtypes.Server{self}
	var silent []string
	for _, probe := range probes {
		switch {
		case probe.Err != nil:
			silent = append(silent, probe.String())
		case m.isSelf(probe.Info):
			continue
		case probe.Info.Cluster != "" || probe.Info.Leader != "": // a member of an existing farm
			if err := m.guard.FetchTrust(ctx, probe); err != nil {
				return false, err
			}
			member := m.peers.Locate(ctx, probe)
			if err := m.refuseOlderFarm(ctx, member); err != nil {
				return false, err
			}
			return m.askToJoin(ctx, member, self)
		default: // another new node
			server := logtypes.Server{ID: probe.Info.Id, Address: addressOf(probe.Info)}
			if !slices.Contains(founders, server) { // two names can lead to one node
				founders = append(founders, server)
			}
		}
	}
	return m.tryFound(founders, silent)
}

// isSelf reports whether a description comes from a node with the ID and the data folder of this
// node.
func (m *Members) isSelf(info *api.NodeInfo) bool {
	return info.Id == m.store.ID && info.Instance == m.store.Instance
}

// addressOf returns the address that a described node has in raft's configuration.
func addressOf(info *api.NodeInfo) string {
	return consensus.JoinAddress(info.Raft, info.Api, info.Instance)
}

// tryFound founds a cluster of new nodes, if they are enough and it is this node's turn. silent
// describes the nodes that have not answered. The results are those of tryJoinOrFound.
func (m *Members) tryFound(founders []logtypes.Server, silent []string) (done bool, err error) {
	if m.cfg.BootstrapExpect == 0 {
		return false, fmt.Errorf("no node of --join is a member of a farm, and without --bootstrap-expect this node founds none%s", noAnswerSuffix(silent))
	}
	if m.lacksSecret() { // not ErrJoin: the node keeps trying, because its farm may return
		return false, fmt.Errorf("no node of --join is a member of a farm%s; %w", noAnswerSuffix(silent), ErrNoSecret)
	}
	if len(founders) < m.cfg.BootstrapExpect {
		return false, fmt.Errorf("found %d of the %d nodes that --bootstrap-expect requires%s", len(founders), m.cfg.BootstrapExpect, noAnswerSuffix(silent))
	}
	// The node with the first ID founds the cluster. The others learn about it through raft.
	slices.SortFunc(founders, func(a, b logtypes.Server) int { return strings.Compare(a.ID, b.ID) })
	if founders[0].ID != m.store.ID {
		return false, fmt.Errorf("node %s has not founded the cluster yet", founders[0].ID)
	}
	m.log.Info("founding a new cluster", "nodes", len(founders))
	return m.bootstrap(founders)
}

// bootstrap founds a cluster with the given members. The results are those of tryJoinOrFound.
func (m *Members) bootstrap(servers []logtypes.Server) (done bool, err error) {
	err = m.store.Raft.Bootstrap(servers)
	if errors.Is(err, consensus.ErrAlreadyBootstrapped) {
		return false, err // another node has founded the cluster; the next attempt notices that
	}
	if err == nil {
		m.store.Raft.Campaign() // the others cannot, because only this node knows the members
	}
	return true, err
}

// askToJoin asks another node to add this node to the cluster, or to record its new
// address. If the error is ErrJoin, the cluster refuses this node. After other errors, a later
// attempt can succeed.
func (m *Members) askToJoin(ctx context.Context, to peers.Peer, self logtypes.Server) (joined bool, err error) {
	req := &api.JoinRequest{Id: self.ID, Address: self.Address, Cluster: m.store.Cluster(), Level: record.NewestLevel}
	reply, err := m.sendJoin(ctx, to, req)
	switch {
	case err != nil:
		return false, fmt.Errorf("%s: %s", to.Address, errs.Reason(err))
	case reply.Error == nil:
		return true, nil
	case reply.Error.Code == api.Code_UNAVAILABLE:
		return false, fmt.Errorf("%s: %s", to.Address, reply.Error.Message)
	}
	return false, fmt.Errorf("%w: %s", errs.ErrJoin, reply.Error.Message)
}

// awaitCluster waits until this node knows the ID of its cluster. The first leader chooses the
// ID.
func (m *Members) awaitCluster(ctx context.Context) error {
	waiting := background.NewReminder(m.log, "this node is a member, but has no state yet")
	for m.store.Cluster() == "" {
		if waiting.Due() {
			_, err := m.CheckContact(ctx)
			waiting.LogIfDue(err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: no leader was elected: %w", errs.ErrJoin, ctx.Err())
		case <-time.After(pollStateEvery):
		}
	}
	return nil
}

// checkAdvertised logs a warning if the advertised API address does not lead to this node. Before
// it warns, it keeps trying until a name server can know the present IP address.
func (m *Members) checkAdvertised(ctx context.Context) {
	const pause = 2 * time.Second // a connection that has failed before the node served is open by then
	deadline := time.Now().Add(max(pause, maxStaleTime(m.store.APIAddr)))
	probe := m.peers.Probe(ctx, []string{m.store.APIAddr})[0]
	for probe.Info.GetInstance() != m.store.Instance && time.Now().Before(deadline) && background.Sleep(ctx, pause) {
		probe = m.peers.Probe(ctx, []string{m.store.APIAddr})[0]
	}
	switch {
	case ctx.Err() != nil:
		return // the node stops
	case probe.Err != nil:
		m.log.Warn("this node cannot reach itself at the address that it advertises: correct --advertise", "address", m.store.APIAddr, "because", errs.Reason(probe.Err))
	case probe.Info.Instance != m.store.Instance:
		m.log.Warn("the address that this node advertises leads to another node: correct --advertise", "address", m.store.APIAddr, "other", probe.Info.Id)
	}
}

// noAnswerSuffix returns the end of an error message that lists the nodes without an answer.
func noAnswerSuffix(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return "; no answer from " + strings.Join(nodes, ", ")
}
