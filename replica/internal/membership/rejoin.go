package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/replica/internal/background"
	"farm/replica/internal/consensus"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
)

// rejoin waits until a restarted member hears from the leader. It stops waiting after RemindAfter,
// or after one heartbeat timeout if no reachable node knows a leader. It returns an error if the
// farm has removed this node, or if Config.Join leads to another farm.
func (n *Members) rejoin(ctx context.Context) error {
	if err := n.checkJoin(ctx); err != nil {
		return err
	}
	// A newcomer has a token, but does not know the keys of a secured farm yet.
	if n.keys.Newcomer() && slices.ContainsFunc(n.peers.Probe(ctx, n.memberAddresses()), func(p peers.Probe) bool { return errors.Is(p.Err, credential.ErrOpenFarm) }) {
		return fmt.Errorf(`%w: node %s is a member of a running open farm: start it without --secret and --token, and run "farm secure"`, errs.ErrJoin, n.store.ID)
	}
	for begun := time.Now(); ; {
		done, err := n.CheckContact(ctx)
		if done || isLasting(err) {
			return err
		}
		leaderless := errors.Is(err, errNoLeader)
		if waited := time.Since(begun); waited > background.RemindAfter || leaderless && waited > n.cfg.Heartbeat {
			return nil // keepContact tries again
		}
		if leaderless && n.isFirstCandidate(ctx) {
			n.store.Raft.Campaign()
		}
		if !n.pauseToJoin(ctx, begun) {
			return fmt.Errorf("%w: %w", errs.ErrJoin, err)
		}
	}
}

// isFirstCandidate reports whether this node should start an election without the usual wait: all
// voters answer, none knows a leader, and this one has applied the most entries. The ID decides a
// tie, so that the votes do not split.
func (n *Members) isFirstCandidate(ctx context.Context) bool {
	applied := n.store.FSM.Applied()
	for _, s := range n.store.Raft.Servers() {
		if !s.Voter || s.ID == n.store.ID {
			continue
		}
		i := n.MemberInfo(ctx, s)
		if i == nil || i.Leader != "" || i.Applied > applied || i.Applied == applied && i.Id < n.store.ID {
			return false
		}
	}
	return true
}

// keepContact keeps this member in contact with the others until ctx ends. It stops the node if
// the farm has removed it. It also warns when the disk is nearly full.
func (n *Members) keepContact(ctx context.Context) {
	alone := background.NewReminder(n.log, "this node has no contact with its farm")
	disk := background.NewReminder(n.log, "the disk is getting full")
	tick := time.NewTicker(contactEvery)
	defer tick.Stop()
	for unwanted := 0; ; { // number of checks in which the farm has refused this node
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if d := n.folder.ReadDisk(n.store.FSM, n.log); d.Free < 2*d.Needed {
			disk.Say(fmt.Errorf("%s to take new work", d))
		} else {
			disk.Over()
		}
		done, err := n.CheckContact(ctx)
		switch {
		case done:
			alone.Over()
			unwanted = 0
		case isLasting(err) && ctx.Err() == nil:
			// When a node returns with a new folder, the leader removes it and then adds it
			// again. Between these steps the node seems to be removed.
			unwanted++
			if unwanted < 2 {
				continue
			}
			n.stopRefused(err)
			return
		default:
			alone.Say(err)
		}
	}
}

const contactEvery = time.Second

// stopRefused stops the node because its farm refuses it.
func (n *Members) stopRefused(why error) {
	n.log.Error("this node stops", "error", why)
	go func() { // Stop waits for the caller's goroutine
		limit, cancel := context.WithTimeout(context.Background(), 5*peers.Timeout)
		defer cancel()
		_ = n.cfg.Stop(limit, why)
	}()
}

// errNoLeader means that no reachable node knows a leader.
var errNoLeader = errors.New("there is no leader")

// isLasting reports whether CheckContact would return the error again and again.
func isLasting(err error) bool { return errors.Is(err, ErrRemoved) || errors.Is(err, errs.ErrJoin) }

// CheckContact reports whether this member hears from the leader and the cluster knows the
// member's address. If not, it tries to correct that and returns the problem.
func (n *Members) CheckContact(ctx context.Context) (bool, error) {
	me := logtypes.Server{ID: n.store.ID, Address: n.store.Raft.Address()}
	leader, _, _ := n.store.Raft.Leader()
	servers := n.store.Raft.Servers()
	at := slices.IndexFunc(servers, func(s logtypes.Server) bool { return s.ID == n.store.ID })
	if leader == "" || at < 0 {
		return false, n.findLeader(ctx, me) // this node may have been removed
	}
	if servers[at].Address == me.Address {
		return true, nil
	}
	if leader != n.store.ID { // the configuration has an old address of this node
		return n.askToJoin(ctx, peers.Leader(&n.store.Store), me)
	}
	if n.runsElsewhere(ctx, servers[at], me.Address) {
		return false, fmt.Errorf("%w: %s", errs.ErrJoin, explainRunning(servers[at], me.Address))
	}
	err := n.store.Raft.Add(ctx, me.ID, me.Address)
	return err == nil, err
}

// explainRunning explains why a node is refused if its ID belongs to a running node.
func explainRunning(running logtypes.Server, joining string) string {
	there, _, instance := consensus.SplitAddress(running.Address)
	here, _, same := consensus.SplitAddress(joining)
	if instance == same {
		return fmt.Sprintf("node %s runs at %s, and the one at %s uses a copy of its data folder: stop one of them, and delete its folder", running.ID, there, here)
	}
	return fmt.Sprintf("another node with the ID %s runs at %s", running.ID, there)
}

// findLeader asks other nodes why this one does not hear from a leader. It also exchanges
// addresses with them, because all nodes may have moved to other machines.
func (n *Members) findLeader(ctx context.Context, me logtypes.Server) error {
	found := n.peers.Probe(ctx, n.otherAddresses())
	var silent []string
	for _, p := range found {
		if p.UnknownKey() && !n.keys.Open() { // a secured farm has forgotten the key of this node
			return fmt.Errorf("%w: the node at %s no longer accepts the key of node %s. To add this machine again, start it with an empty data folder, --join and --token", ErrRemoved, p.Address, n.store.ID)
		}
		if p.Err == nil {
			p.Err = n.guard.FetchTrust(ctx, p) // the leader may have joined while this node was away
		}
		if p.Err != nil {
			silent = append(silent, p.String())
			continue
		}
		n.store.Raft.RecordAddress(consensus.JoinAddress(p.Info.Raft, p.Info.Api, p.Info.Instance))
	}
	leader, members := n.askLeader(ctx, found)
	if leader != nil && !n.isAmong(members) {
		leader, members = n.confirmMembers(ctx, leader)
	}
	if leader == nil {
		for _, p := range found {
			if p.Err == nil && !n.IsConfigured(me) {
				_, _ = n.askToJoin(ctx, n.peers.Locate(ctx, p), me) // without a leader, the node only records the address
			}
		}
		return fmt.Errorf("%w%s", errNoLeader, noAnswer(silent))
	}
	if !n.isAmong(members) {
		return fmt.Errorf("%w: node %s is no longer a member of farm %s, according to its leader %s at %s. To add this machine again, start it with an empty data folder and --join",
			ErrRemoved, n.store.ID, n.store.Cluster(), leader.Id, leader.Api)
	}
	if _, err := n.askToJoin(ctx, peerOf(leader), me); err != nil { // this node is a member, so only its address changes
		return err
	}
	if heard, _, _ := n.store.Raft.Leader(); heard != "" {
		return errors.New("this node has not caught up yet")
	}
	return fmt.Errorf("the leader %s at %s does not reach this node at %s: check that other machines can use this address, or set --advertise-raft", leader.Id, leader.Raft, n.store.RaftAddr)
}

// peerOf returns the node of a description, at the address that it advertises.
func peerOf(i *api.NodeInfo) peers.Peer { return peers.Peer{ID: i.Id, Address: i.Api} }

func (n *Members) isAmong(members []*api.NodeInfo) bool {
	return slices.ContainsFunc(members, func(m *api.NodeInfo) bool { return m.Id == n.store.ID })
}

// confirmMembers asks a leader for the members after a barrier, because a deposed leader does not
// know the newest ones. It returns the same values as askLeader.
func (n *Members) confirmMembers(ctx context.Context, leader *api.NodeInfo) (*api.NodeInfo, []*api.NodeInfo) {
	if n.peers.Barrier(ctx, peerOf(leader)) != nil {
		return nil, nil
	}
	members := n.askMembers(ctx, peerOf(leader))
	if len(members) == 0 {
		return nil, nil
	}
	return leader, members
}

// IsConfigured reports whether the cluster's configuration contains a server with this ID and
// address.
func (n *Members) IsConfigured(s logtypes.Server) bool {
	return slices.ContainsFunc(n.store.Raft.Servers(), func(m logtypes.Server) bool { return m.ID == s.ID && m.Address == s.Address })
}

// memberAddresses returns the API addresses of the other members, from the cluster's
// configuration.
func (n *Members) memberAddresses() []string {
	var out []string
	for _, s := range n.store.Raft.Servers() {
		if _, address, _ := consensus.SplitAddress(s.Address); s.ID != n.store.ID && address != "" {
			out = append(out, address)
		}
	}
	return out
}

// otherAddresses returns the API addresses of the other members, and the addresses of
// Config.Join.
func (n *Members) otherAddresses() []string {
	out := n.memberAddresses()
	for _, a := range n.cfg.Join {
		if a != n.store.APIAddr && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// askLeader finds the leader through the nodes that answered, and asks it for the members.
func (n *Members) askLeader(ctx context.Context, found []peers.Probe) (leader *api.NodeInfo, members []*api.NodeInfo) {
	for _, p := range found {
		if p.Err != nil || p.Info.Leader == "" || p.Info.Leader == n.store.ID {
			continue
		}
		leader, members = p.Info, n.askMembers(ctx, n.peers.Locate(ctx, p))
		if leader.Id != leader.Leader { // the node is a follower, so ask its leader
			at := slices.IndexFunc(members, func(m *api.NodeInfo) bool { return m.Id == leader.Leader })
			if at < 0 {
				continue
			}
			named := peerOf(members[at])
			leader, _ = n.peers.Info(ctx, named)
			members = n.askMembers(ctx, named)
		}
		if leader != nil && leader.Id == leader.Leader && len(members) > 0 {
			return leader, members
		}
	}
	return nil, nil
}

// askMembers asks a node for the list of members. The list contains only their addresses.
func (n *Members) askMembers(ctx context.Context, to peers.Peer) []*api.NodeInfo {
	return n.askStatus(ctx, to).GetNodes()
}

// askStatus asks a node for the status in its own state. It returns nil if the node does not
// answer.
func (n *Members) askStatus(ctx context.Context, to peers.Peer) *api.Status {
	c, err := n.peers.Conn(to)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	r, err := api.NewFarmClient(c).One(ctx, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}})
	if err != nil {
		return nil
	}
	return r.GetStatus()
}

// checkJoin returns an error if Config.Join leads to another farm than the one in the data
// folder.
func (n *Members) checkJoin(ctx context.Context) error {
	members := n.memberAddresses()
	var silent []string
	var foreign *peers.Probe
	for _, p := range n.peers.Probe(ctx, n.cfg.Join) {
		switch {
		// The address leads to this node itself.
		case p.Err == nil && p.Info.Id == n.store.ID && p.Info.Instance == n.store.Instance:
		case p.Err == nil: // a node of this farm
			return nil
		case p.Foreign() && !slices.Contains(members, p.Address):
			foreign = &p
		default:
			silent = append(silent, p.String())
		}
	}
	if foreign != nil {
		return fmt.Errorf("%w: the data folder %s holds node %s of farm %s, but --join leads to another farm: %s. To join that one, start with an empty data folder",
			errs.ErrJoin, n.folder.Dir, n.store.ID, n.store.Cluster(), foreign)
	}
	if len(silent) > 0 && len(members) == 0 {
		n.log.Warn("no other node of --join answers: this node continues as the only member of its farm", "farm", n.store.Cluster(), "join", strings.Join(silent, ", "))
	}
	return nil
}
