package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/internal/work/names"
	"farm/replica/internal/background"
	"farm/replica/internal/consensus"
	"farm/replica/internal/copies"
	"farm/replica/internal/errs"
	"farm/replica/internal/folder"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
	"farm/replica/internal/raftstore"
	"farm/replica/internal/security"
	"farm/scheduler/record"
)

var (
	// ErrRemoved means that the farm has removed the node of this data folder.
	ErrRemoved = errors.New("this node was removed from its farm")
	// ErrOutdated means that the node has started from another copy of the data folder since
	// this copy was made.
	ErrOutdated = errors.New("the data folder is an outdated copy")
)

// promoteEvery is the time between two checks whether new members have caught up. A member
// becomes a voter if it has applied all entries that the leader had applied at the previous
// check. It is then close enough to the leader not to delay decisions. Ongaro describes this
// method, with rounds, in section 4.2.1 of "Consensus: Bridging Theory and Practice" (2014).
const promoteEvery = 200 * time.Millisecond

// Members keeps this node in contact with the other members of its cluster. The leader also checks
// their versions, clocks and disks.
type Members struct {
	api.UnimplementedPeersServer
	// DefaultSpace is set by each CheckDisks to the disk space for files that tasks keep by
	// default. Set it before the node starts.
	DefaultSpace *atomic.Uint64

	cfg    Config
	store  *raftstore.Store
	folder *folder.Folder
	keys   *security.Keyring
	guard  *security.Guard
	peers  *peers.Pool
	copies *copies.Keeper
	life   *background.Group // the node's goroutines; its context ends when the node stops
	log    *slog.Logger

	membershipMu background.Mutex // held during changes of the members, their keys and the feature level
	clockOffsets clockOffsets
	isClockWrong atomic.Bool // true while the wall clock is wrong and the node has logged that
	disks        disks
	memories     nodeMemories
	leaderLink   leaderLink
	takeovers    takeovers
}

// Config has the settings of a member.
type Config struct {
	Join            []string // API addresses of nodes of the cluster
	BootstrapExpect int      // number of nodes that found a new cluster together
	RefuseOpen      bool     // the operator has not asked for an open farm; see ErrNoSecret
	Level           uint64   // highest feature level that the node agrees to
	Version         string
	Heartbeat       time.Duration // heartbeat timeout of raft

	Stop     func(ctx context.Context, reason error) error // stops the node
	Memory   func() uint64                                 // returns the bytes that the node can use, or 0
	Describe func(*api.NodeInfo)                           // adds the figures of the node's other parts

	// BeforeHandOver prepares the node's other parts, and then calls a function that ends its
	// leadership.
	BeforeHandOver func(ctx context.Context, handOver func(context.Context) error) error
}

// New returns the membership of a node. CheckOutdated and PrepareToLead work at once, and the
// other methods need the log of the store.
func New(cfg Config, nodeStore *raftstore.Store, data *folder.Folder, keys *security.Keyring, guard *security.Guard,
	pool *peers.Pool, keeper *copies.Keeper, life *background.Group, log *slog.Logger) *Members {
	return &Members{cfg: cfg, store: nodeStore, folder: data, keys: keys, guard: guard,
		peers: pool, copies: keeper, life: life, log: log, takeovers: takeovers{}}
}

// Start starts the goroutines that run from the beginning.
func (m *Members) Start() {
	m.life.Run(m.watchDivergence, m.promoteMembers, m.raiseLevelWhenPossible, m.checkMachines, m.watchLeader)
}

// Enter waits until this node is a member of a cluster that has had a leader, has reached the
// floor (the lowest feature level at which a node serves), and knows its keys. It then records this
// start. The node must already serve calls.
func (m *Members) Enter(ctx context.Context) error {
	if err := m.joinOrFound(ctx); err != nil {
		return err
	}
	if err := m.awaitCluster(ctx); err != nil {
		return err
	}
	m.life.Run(m.keepContact, m.checkAdvertised)
	if err := m.awaitFloor(ctx); err != nil {
		return err
	}
	if err := m.awaitSecured(ctx); err != nil {
		return err
	}
	m.warnIfOpen()
	m.warnIfSecretInvalid()
	m.awaitLevel(ctx)
	return m.recordStart(ctx)
}

// Join implements api.PeersServer. The leader adds a node to the cluster, or records its new
// address. Other nodes forward the request to the leader. A new member votes only after it has
// caught up (see promoteMembers). Before that, it would count for the majority but could not
// help to reach it.
//
// A request with the field Start comes from a member that only wants to record its start (see
// starts.go). That member takes the code CONFLICT to mean that its data folder is outdated.
func (m *Members) Join(ctx context.Context, req *api.JoinRequest) (*api.JoinReply, error) {
	if !m.store.Leads() {
		m.store.Raft.RecordAddress(req.Address) // this node may need the address to elect a leader
		return m.forwardJoin(ctx, req)
	}
	m.membershipMu.Lock()
	defer m.membershipMu.Unlock()
	cluster := m.store.Cluster()
	level := m.store.Level()
	recordsStart := req.Start != nil
	switch {
	case !record.ValidName(req.Id):
		return refusalReply(api.Code_INVALID, "%v", names.Name.Check("node ID", req.Id))
	case req.Cluster != "" && req.Cluster != cluster:
		return refusalReply(api.Code_CONFLICT, "node %s belongs to cluster %s, but this is cluster %s", req.Id, req.Cluster, cluster)
	case m.store.Trust().Stage > record.StageOpen && !m.store.Trust().HasNode(req.Id):
		// The farm was secured while the request waited.
		return refusalReply(api.Code_UNAVAILABLE, "the farm does not know the key of node %s", req.Id)
	case req.Level < level:
		code := api.Code_CONFLICT
		if recordsStart { // after CONFLICT, the member would advise the removal of its folder
			code = api.Code_INVALID
		}
		return refusalReply(code, "node %s runs an older version of farm: it supports feature level %d, this farm has level %d. Start it with the version of the other nodes",
			req.Id, max(req.Level, record.FirstLevel), level)
	}
	member, isMember := findMember(m.store.Raft.Servers(), req.Id)
	if recordsStart && !isMember { // the node has been removed, and does not know it yet
		return refusalReply(api.Code_NOT_FOUND, "node %s is not a member of this farm", req.Id)
	}
	if isMember {
		switch {
		case member.Address == req.Address && recordsStart:
			return m.recordMemberStart(ctx, req)
		case member.Address == req.Address:
			return &api.JoinReply{Cluster: cluster}, nil
		case m.runsElsewhere(ctx, member, req.Address):
			return refusalReply(api.Code_CONFLICT, "%s", explainRunning(member, req.Address))
		case isOtherFolder(member.Address, req.Address):
			// The node lost its votes and acknowledged entries together with its old folder. So
			// it must not keep its vote, and returns as a new member.
			if err := m.store.Raft.Remove(ctx, req.Id); err != nil {
				return refusalReply(api.Code_UNAVAILABLE, "%v", err)
			}
		}
	}
	if err := m.store.Raft.Add(ctx, req.Id, req.Address); err != nil {
		return refusalReply(api.Code_UNAVAILABLE, "%v", err)
	}
	m.log.Info("node joined", "id", req.Id, "address", req.Address)
	return &api.JoinReply{Cluster: cluster}, nil
}

// findMember returns the member with an ID.
func findMember(members []logtypes.Server, id string) (member logtypes.Server, ok bool) {
	i := slices.IndexFunc(members, func(s logtypes.Server) bool { return s.ID == id })
	if i < 0 {
		return logtypes.Server{}, false
	}
	return members[i], true
}

// refusalReply answers Join, Remove or HandOver with a refusal. The refusal is part of the
// reply, so the gRPC error is nil.
func refusalReply(code api.Code, format string, args ...any) (*api.JoinReply, error) {
	return &api.JoinReply{Error: errs.API(code, format, args...)}, nil
}

// isOtherFolder reports whether two addresses of one node ID belong to different data folders. If
// the known address has no instance, the folder may be the same: folders of early versions had no
// instance.
func isOtherFolder(known, joining string) bool {
	_, _, knownInstance := consensus.SplitAddress(known)
	_, _, joiningInstance := consensus.SplitAddress(joining)
	return knownInstance != "" && knownInstance != joiningInstance
}

// runsElsewhere reports whether a member runs at its address, in another process than the node
// that joins from the other address. The member's address can also lead to the joining node itself,
// if it got a new instance or listens at both addresses.
func (m *Members) runsElsewhere(ctx context.Context, member logtypes.Server, joining string) bool {
	info := m.MemberInfo(ctx, member)
	return info != nil && addressOf(info) != joining
}

// MemberInfo asks a member to describe itself. It returns nil if the member does not answer.
func (m *Members) MemberInfo(ctx context.Context, member logtypes.Server) *api.NodeInfo {
	info, _ := m.peers.Info(ctx, peers.Member(member))
	return info
}

func (m *Members) forwardJoin(ctx context.Context, req *api.JoinRequest) (*api.JoinReply, error) {
	leader := peers.Leader(&m.store.Store)
	if leader.Address == "" || leader.Address == m.store.APIAddr {
		return refusalReply(api.Code_UNAVAILABLE, "there is no leader")
	}
	return m.sendJoin(ctx, leader, req)
}

// sendJoin calls Join at another node.
func (m *Members) sendJoin(ctx context.Context, to peers.Peer, req *api.JoinRequest) (*api.JoinReply, error) {
	conn, err := m.peers.Conn(to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*peers.Timeout)
	defer cancel()
	return api.NewPeersClient(conn).Join(ctx, req)
}

// promoteMembers makes members voters when they have caught up, while this node leads. It also
// keeps their keys up to date. It returns when ctx ends.
func (m *Members) promoteMembers(ctx context.Context) {
	tick := time.NewTicker(promoteEvery)
	defer tick.Stop()
	noAnswerReminder := background.NewReminder(m.log, "a new node does not answer, so it cannot become a voter: check its --advertise")
	// goalIndex is the last entry that this node had applied at the previous check, or 0 if it did
	// not lead then.
	var goalIndex uint64
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if !m.store.Leads() {
			goalIndex = 0
			continue
		}
		if m.store.Trust().Stage > record.StageOpen {
			m.reconcileKeys(ctx)
		}
		applied := m.store.FSM.Applied()
		for _, member := range m.store.Raft.Servers() {
			if !member.Voter && goalIndex > 0 {
				m.promoteMember(ctx, member, goalIndex, noAnswerReminder)
			}
		}
		goalIndex = applied
	}
}

// promoteMember makes a member a voter if it has applied the log up to goalIndex, and has all
// chunks.
func (m *Members) promoteMember(ctx context.Context, member logtypes.Server, goalIndex uint64, noAnswerReminder *background.Reminder) {
	info := m.MemberInfo(ctx, member)
	_, address, instance := consensus.SplitAddress(member.Address)
	if info == nil {
		noAnswerReminder.LogIfDue(fmt.Errorf("no answer from node %s at %s", member.ID, address))
		return
	}
	if info.Instance != instance || info.Applied < goalIndex {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*peers.Timeout)
	defer cancel()
	predecessors, certain := m.findPredecessors(ctx, member)
	if !certain {
		return
	}
	// copies.Promote calls the function at a moment at which the member has all chunks.
	err := m.copies.Promote(ctx, member, info.Copies, func() error {
		if err := m.removePredecessors(ctx, predecessors, member); err != nil {
			return err
		}
		return m.store.Raft.Promote(ctx, member)
	})
	if err != nil {
		m.log.Debug("a node that caught up does not vote yet", "id", member.ID, "error", err) // the next check tries again
		return
	}
	m.log.Info("node votes", "id", member.ID, "applied", info.Applied)
}

// Remove implements api.PeersServer. The leader removes a node from the cluster.
func (m *Members) Remove(ctx context.Context, req *api.RemoveRequest) (*api.JoinReply, error) {
	if !m.store.Leads() {
		return refusalReply(api.Code_NOT_LEADER, "the leader is at %s", m.store.LeaderAPI())
	}
	if answering, remaining := m.votersWithout(ctx, req.Id); 2*answering <= remaining {
		return refusalReply(api.Code_CONFLICT, "without %s there would be %d nodes that vote, and %d of them answer, which is not a majority: bring back the others first", req.Id, remaining, answering)
	}
	// copies.Remove calls the function at a moment at which a majority of the remaining voters has
	// all chunks.
	var refusal *api.Error
	err := m.copies.Remove(ctx, req.Id, func() error {
		refusal = m.recordRemoval(ctx, req.Id)
		if refusal != nil {
			return nil
		}
		remove := func(ctx context.Context) error { return m.store.Raft.Remove(ctx, req.Id) }
		if req.Id == m.store.ID { // the removal ends this leadership
			return m.cfg.BeforeHandOver(ctx, remove)
		}
		return remove(ctx)
	})
	switch {
	case refusal != nil:
		return &api.JoinReply{Error: refusal}, nil
	case errors.Is(err, copies.ErrIncomplete):
		return refusalReply(api.Code_CONFLICT, `without %s, %v. Try again when "farm status" shows that the nodes have fetched them`, req.Id, err)
	case err != nil:
		return refusalReply(api.Code_UNAVAILABLE, "%s", errs.Reason(err))
	}
	m.reconcileKeys(ctx)
	return &api.JoinReply{Cluster: m.store.Cluster()}, nil
}

// votersWithout returns the number of voters that would remain without a member and how many of
// them answer.
func (m *Members) votersWithout(ctx context.Context, id string) (answering, remaining int) {
	answers := make(chan bool)
	for _, member := range m.store.Raft.Servers() {
		if member.Voter && member.ID != id {
			remaining++
			m.life.Go(func() { answers <- member.ID == m.store.ID || m.MemberInfo(ctx, member) != nil })
		}
	}
	for range remaining {
		if <-answers {
			answering++
		}
	}
	return answering, remaining
}

// HandOver implements api.PeersServer. The leader transfers the leadership to another node.
func (m *Members) HandOver(ctx context.Context, _ *api.HandOverRequest) (*api.JoinReply, error) {
	if !m.store.Leads() {
		return refusalReply(api.Code_NOT_LEADER, "the leader is at %s", m.store.LeaderAPI())
	}
	if err := m.cfg.BeforeHandOver(ctx, m.store.Raft.Transfer); err != nil {
		return refusalReply(api.Code_UNAVAILABLE, "%v", err)
	}
	return &api.JoinReply{Cluster: m.store.Cluster()}, nil
}
