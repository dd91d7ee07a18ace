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

// A member that hears from no leader cannot tell why: the farm may have no leader, the node's
// address may have changed, or the farm may have removed the node. CheckContact finds that out by
// asking the other nodes, and repairs an outdated address. A restarted member calls it in rejoin,
// and a running member in keepContact.

// contactEvery is the time between two checks of the contact with the farm.
const contactEvery = time.Second

// rejoin waits until a restarted member hears from the leader. It stops waiting after RemindAfter,
// or after one heartbeat timeout if no reachable node knows a leader. It returns an error if the
// farm has removed this node, or if Config.Join leads to another farm.
func (m *Members) rejoin(ctx context.Context) error {
	if err := m.checkJoinAddresses(ctx); err != nil {
		return err
	}
	// A newcomer has a token, but does not know the keys of a secured farm yet.
	isOpen := func(probe peers.Probe) bool { return errors.Is(probe.Err, credential.ErrOpenFarm) }
	if m.keys.Newcomer() && slices.ContainsFunc(m.peers.Probe(ctx, m.memberAddresses()), isOpen) {
		return fmt.Errorf(`%w: node %s is a member of a running open farm: start it without --secret and --token, and run "farm secure"`, errs.ErrJoin, m.store.ID)
	}
	begun := time.Now()
	for {
		inContact, err := m.CheckContact(ctx)
		if inContact || isPermanent(err) {
			return err
		}
		leaderless := errors.Is(err, errNoLeader)
		waited := time.Since(begun)
		if waited > background.RemindAfter || (leaderless && waited > m.cfg.Heartbeat) {
			return nil // keepContact tries again
		}
		if leaderless && m.isFirstCandidate(ctx) {
			m.store.Raft.Campaign()
		}
		if !m.pauseToJoin(ctx, begun) {
			return fmt.Errorf("%w: %w", errs.ErrJoin, err)
		}
	}
}

// isFirstCandidate reports whether this node should start an election without the usual wait: all
// voters answer, none knows a leader, and this one has applied the most entries. The ID decides a
// tie, so that the votes do not split.
func (m *Members) isFirstCandidate(ctx context.Context) bool {
	applied := m.store.FSM.Applied()
	for _, member := range m.store.Raft.Servers() {
		if !member.Voter || member.ID == m.store.ID {
			continue
		}
		info := m.MemberInfo(ctx, member)
		if info == nil || info.Leader != "" {
			return false
		}
		winsTie := info.Applied == applied && info.Id < m.store.ID
		if info.Applied > applied || winsTie {
			return false
		}
	}
	return true
}

// keepContact keeps this member in contact with the others until ctx ends. It stops the node if
// the farm has removed it. It also warns when the disk is nearly full.
func (m *Members) keepContact(ctx context.Context) {
	contactReminder := background.NewReminder(m.log, "this node has no contact with its farm")
	diskReminder := background.NewReminder(m.log, "the disk is getting full")
	tick := time.NewTicker(contactEvery)
	defer tick.Stop()
	refusals := 0 // checks since the last contact in which the farm has refused this node
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		disk := m.folder.ReadDisk(m.store.FSM, m.log)
		if isNearlyFull := disk.Free < 2*disk.Needed; isNearlyFull {
			diskReminder.LogIfDue(fmt.Errorf("%s to take new work", disk))
		} else {
			diskReminder.Reset()
		}
		inContact, err := m.CheckContact(ctx)
		switch {
		case inContact:
			contactReminder.Reset()
			refusals = 0
		case isPermanent(err) && ctx.Err() == nil:
			// When a node returns with a new folder, the leader removes it and then adds it
			// again. Between these steps the node seems to be removed, so one refusal proves
			// nothing.
			refusals++
			if refusals < 2 {
				continue
			}
			m.stopRefused(err)
			return
		default:
			contactReminder.LogIfDue(err)
		}
	}
}

// stopRefused stops the node because its farm refuses it.
func (m *Members) stopRefused(why error) {
	m.log.Error("this node stops", "error", why)
	go func() { // Stop waits for the caller's goroutine
		ctx, cancel := context.WithTimeout(context.Background(), 5*peers.Timeout)
		defer cancel()
		_ = m.cfg.Stop(ctx, why)
	}()
}

// errNoLeader means that no reachable node knows a leader.
var errNoLeader = errors.New("there is no leader")

// isPermanent reports whether CheckContact would return the error again and again.
func isPermanent(err error) bool { return errors.Is(err, ErrRemoved) || errors.Is(err, errs.ErrJoin) }

// CheckContact reports whether this member hears from the leader and the cluster knows the
// member's address. If not, it tries to correct that and returns the problem.
func (m *Members) CheckContact(ctx context.Context) (inContact bool, err error) {
	self := logtypes.Server{ID: m.store.ID, Address: m.store.Raft.Address()}
	leader, _, _ := m.store.Raft.Leader()
	configured, isMember := findMember(m.store.Raft.Servers(), m.store.ID)
	if leader == "" || !isMember {
		return false, m.seekLeader(ctx, self) // this node may have been removed
	}
	if configured.Address == self.Address {
		return true, nil
	}
	// The configuration has an old address of this node, which only the leader can replace.
	if leader != m.store.ID {
		return m.askToJoin(ctx, peers.Leader(&m.store.Store), self)
	}
	if m.runsElsewhere(ctx, configured, self.Address) {
		return false, fmt.Errorf("%w: %s", errs.ErrJoin, explainRunning(configured, self.Address))
	}
	err = m.store.Raft.Add(ctx, self.ID, self.Address)
	return err == nil, err
}

// explainRunning explains why a node is refused if its ID belongs to a running node.
func explainRunning(running logtypes.Server, joining string) string {
	runningAddr, _, runningInstance := consensus.SplitAddress(running.Address)
	joiningAddr, _, joiningInstance := consensus.SplitAddress(joining)
	if runningInstance == joiningInstance {
		return fmt.Sprintf("node %s runs at %s, and the one at %s uses a copy of its data folder: stop one of them, and delete its folder", running.ID, runningAddr, joiningAddr)
	}
	return fmt.Sprintf("another node with the ID %s runs at %s", running.ID, runningAddr)
}

// seekLeader asks other nodes why this one does not hear from a leader. It also exchanges
// addresses with them, because all nodes may have moved to other machines. It always returns an
// error, which has the reason.
func (m *Members) seekLeader(ctx context.Context, self logtypes.Server) error {
	probes := m.peers.Probe(ctx, m.otherAddresses())
	var silent []string
	for _, probe := range probes {
		if probe.UnknownKey() && !m.keys.Open() { // a secured farm has forgotten the key of this node
			return fmt.Errorf("%w: the node at %s no longer accepts the key of node %s. To add this machine again, start it with an empty data folder, --join and --token", ErrRemoved, probe.Address, m.store.ID)
		}
		if probe.Err == nil {
			probe.Err = m.guard.FetchTrust(ctx, probe) // the leader may have joined while this node was away
		}
		if probe.Err != nil {
			silent = append(silent, probe.String())
			continue
		}
		m.store.Raft.RecordAddress(addressOf(probe.Info))
	}
	leader, members := m.askLeader(ctx, probes)
	if leader != nil && !m.isListedIn(members) {
		leader, members = m.confirmMembers(ctx, leader)
	}
	if leader == nil {
		// If this node has moved, the others need its address for an election. A request to join
		// fails without a leader, but its receiver records the address.
		for _, probe := range probes {
			if probe.Err == nil && !m.IsConfigured(self) {
				_, _ = m.askToJoin(ctx, m.peers.Locate(ctx, probe), self)
			}
		}
		return fmt.Errorf("%w%s", errNoLeader, noAnswerSuffix(silent))
	}
	if !m.isListedIn(members) {
		return fmt.Errorf("%w: node %s is no longer a member of farm %s, according to its leader %s at %s. To add this machine again, start it with an empty data folder and --join",
			ErrRemoved, m.store.ID, m.store.Cluster(), leader.Id, leader.Api)
	}
	// This node is a member, so the request changes at most its address.
	if _, err := m.askToJoin(ctx, peerOf(leader), self); err != nil {
		return err
	}
	if leaderID, _, _ := m.store.Raft.Leader(); leaderID != "" {
		return errors.New("this node has not caught up yet")
	}
	return fmt.Errorf("the leader %s at %s does not reach this node at %s: check that other machines can use this address, or set --advertise-raft", leader.Id, leader.Raft, m.store.RaftAddr)
}

// peerOf returns the node of a description, at the address that it advertises.
func peerOf(info *api.NodeInfo) peers.Peer { return peers.Peer{ID: info.Id, Address: info.Api} }

// isListedIn reports whether this node is one of the members.
func (m *Members) isListedIn(members []*api.NodeInfo) bool {
	return slices.ContainsFunc(members, func(member *api.NodeInfo) bool { return member.Id == m.store.ID })
}

// confirmMembers asks a leader for the members after a barrier, because a deposed leader does not
// know the newest ones. It returns the same values as askLeader.
func (m *Members) confirmMembers(ctx context.Context, leader *api.NodeInfo) (*api.NodeInfo, []*api.NodeInfo) {
	if m.peers.Barrier(ctx, peerOf(leader)) != nil {
		return nil, nil
	}
	members := m.askMembers(ctx, peerOf(leader))
	if len(members) == 0 {
		return nil, nil
	}
	return leader, members
}

// IsConfigured reports whether the cluster's configuration contains a server with this ID and
// address.
func (m *Members) IsConfigured(server logtypes.Server) bool {
	member, isMember := findMember(m.store.Raft.Servers(), server.ID)
	return isMember && member.Address == server.Address
}

// memberAddresses returns the API addresses of the other members, from the cluster's
// configuration.
func (m *Members) memberAddresses() []string {
	var addresses []string
	for _, member := range m.store.Raft.Servers() {
		if _, address, _ := consensus.SplitAddress(member.Address); member.ID != m.store.ID && address != "" {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// otherAddresses returns the API addresses of the other members, and the addresses of
// Config.Join.
func (m *Members) otherAddresses() []string {
	addresses := m.memberAddresses()
	for _, address := range m.cfg.Join {
		if address != m.store.APIAddr && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// askLeader finds the leader through the nodes that answered, and asks it for the members. It
// returns nil if it finds no leader other than this node.
func (m *Members) askLeader(ctx context.Context, probes []peers.Probe) (leader *api.NodeInfo, members []*api.NodeInfo) {
	for _, probe := range probes {
		if probe.Err != nil || probe.Info.Leader == "" || probe.Info.Leader == m.store.ID {
			continue
		}
		leader, members = probe.Info, m.askMembers(ctx, m.peers.Locate(ctx, probe))
		if leader.Id != leader.Leader { // the node is a follower, so ask its leader
			at := slices.IndexFunc(members, func(member *api.NodeInfo) bool { return member.Id == leader.Leader })
			if at < 0 {
				continue
			}
			leaderPeer := peerOf(members[at])
			leader, _ = m.peers.Info(ctx, leaderPeer)
			members = m.askMembers(ctx, leaderPeer)
		}
		if leader != nil && leader.Id == leader.Leader && len(members) > 0 {
			return leader, members
		}
	}
	return nil, nil
}

// askMembers asks a node for the list of members. The list contains only their addresses.
func (m *Members) askMembers(ctx context.Context, to peers.Peer) []*api.NodeInfo {
	return m.askStatus(ctx, to).GetNodes()
}

// askStatus asks a node for the status in its own state. It returns nil if the node does not
// answer.
func (m *Members) askStatus(ctx context.Context, to peers.Peer) *api.Status {
	conn, err := m.peers.Conn(to)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	reply, err := api.NewFarmClient(conn).One(ctx, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}})
	if err != nil {
		return nil
	}
	return reply.GetStatus()
}

// checkJoinAddresses returns an error if Config.Join leads to another farm than the one in the data
// folder.
func (m *Members) checkJoinAddresses(ctx context.Context) error {
	members := m.memberAddresses()
	var silent []string
	var foreign *peers.Probe
	for _, probe := range m.peers.Probe(ctx, m.cfg.Join) {
		switch {
		case probe.Err == nil && m.isSelf(probe.Info):
			continue
		case probe.Err == nil: // a node of this farm
			return nil
		case probe.Foreign() && !slices.Contains(members, probe.Address):
			// At the address of a member, a foreign node is no mistake in Config.Join.
			foreign = &probe
		default:
			silent = append(silent, probe.String())
		}
	}
	if foreign != nil {
		return fmt.Errorf("%w: the data folder %s holds node %s of farm %s, but --join leads to another farm: %s. To join that one, start with an empty data folder",
			errs.ErrJoin, m.folder.Dir, m.store.ID, m.store.Cluster(), foreign)
	}
	if len(silent) > 0 && len(members) == 0 {
		m.log.Warn("no other node of --join answers: this node continues as the only member of its farm", "farm", m.store.Cluster(), "join", strings.Join(silent, ", "))
	}
	return nil
}
