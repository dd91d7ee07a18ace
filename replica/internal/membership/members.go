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
	life   *background.Group
	log    *slog.Logger

	joining     background.Mutex // held while a node is added and while the feature level is raised
	clockErrors clockErrors
	clockWrong  atomic.Bool // true while the wall clock is wrong and the node has logged that
	disks       disks
	memories    memories
	leaderLink  leaderLink
	takeovers   takeovers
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
func New(cfg Config, st *raftstore.Store, data *folder.Folder, keys *security.Keyring, g *security.Guard, others *peers.Pool, files *copies.Keeper, life *background.Group, log *slog.Logger) *Members {
	return &Members{cfg: cfg, store: st, folder: data, keys: keys, guard: g, peers: others, copies: files, life: life, log: log, takeovers: takeovers{}}
}

// Start starts the goroutines that run from the beginning.
func (n *Members) Start() {
	n.life.Run(n.watchDivergence, n.promoteMembers, n.followLevel, n.checkMachines, n.watchLeader)
}

// Enter waits until this node is a member of a cluster that has had a leader, has reached the
// floor, and knows its keys. The node must already serve calls.
func (n *Members) Enter(ctx context.Context) error {
	if err := n.joinOrFound(ctx); err != nil {
		return err
	}
	if err := n.awaitCluster(ctx); err != nil {
		return err
	}
	n.life.Run(n.keepContact, n.checkAdvertised)
	if err := n.awaitFloor(ctx); err != nil {
		return err
	}
	if err := n.awaitSecured(ctx); err != nil {
		return err
	}
	n.warnIfOpen()
	n.warnIfSecretInvalid()
	n.awaitLevel(ctx)
	return n.recordStart(ctx)
}

// Join implements api.PeersServer. The leader adds a node to the cluster, or records its new
// address. Other nodes forward the request to the leader. A new member votes only after it has
// caught up (see promoteMembers). Before that, it would count for the majority but could not
// help to reach it.
func (n *Members) Join(ctx context.Context, q *api.JoinRequest) (*api.JoinReply, error) {
	if !n.store.Leads() {
		n.store.Raft.RecordAddress(q.Address) // this node may need the address to elect a leader
		return n.forwardJoin(ctx, q)
	}
	n.joining.Lock()
	defer n.joining.Unlock()
	cluster := n.store.Cluster()
	switch level := n.store.Level(); {
	case !record.ValidName(q.Id):
		return refuseMember(api.Code_INVALID, "%v", names.Name.Check("node ID", q.Id))
	case q.Cluster != "" && q.Cluster != cluster:
		return refuseMember(api.Code_CONFLICT, "node %s belongs to cluster %s, but this is cluster %s", q.Id, q.Cluster, cluster)
	case n.store.Trust().Stage > record.StageOpen && !n.store.Trust().HasNode(q.Id): // the farm was secured while the request waited
		return refuseMember(api.Code_UNAVAILABLE, "the farm does not know the key of node %s", q.Id)
	case q.Level < level:
		code := api.Code_CONFLICT
		// A request with Start comes from a member that records its start. That member would take a
		// conflict for an outdated folder, and advise its removal.
		if q.Start != nil {
			code = api.Code_INVALID
		}
		return refuseMember(code, "node %s runs an older version of farm: it supports feature level %d, this farm has level %d. Start it with the version of the other nodes",
			q.Id, max(q.Level, record.FirstLevel), level)
	}
	servers := n.store.Raft.Servers()
	if q.Start != nil && !slices.ContainsFunc(servers, func(s logtypes.Server) bool { return s.ID == q.Id }) {
		// The node has been removed, and does not know it yet. It would take a conflict for an
		// outdated folder.
		return refuseMember(api.Code_NOT_FOUND, "node %s is not a member of this farm", q.Id)
	}
	for _, s := range servers {
		switch {
		case s.ID != q.Id: // another member
		case s.Address == q.Address && q.Start != nil:
			return n.recordMemberStart(ctx, q)
		case s.Address == q.Address:
			return &api.JoinReply{Cluster: cluster}, nil
		case n.runsElsewhere(ctx, s, q.Address):
			return refuseMember(api.Code_CONFLICT, "%s", explainRunning(s, q.Address))
		case otherFolder(s.Address, q.Address):
			// The node lost its votes and acknowledged entries together with its old folder. So
			// it must not keep its vote, and returns as a new member.
			if err := n.store.Raft.Remove(ctx, q.Id); err != nil {
				return refuseMember(api.Code_UNAVAILABLE, "%v", err)
			}
		}
	}
	if err := n.store.Raft.Add(ctx, q.Id, q.Address); err != nil {
		return refuseMember(api.Code_UNAVAILABLE, "%v", err)
	}
	n.log.Info("node joined", "id", q.Id, "address", q.Address)
	return &api.JoinReply{Cluster: cluster}, nil
}

// refuseMember answers Join, Remove or HandOver with a refusal. The refusal is part of the
// reply, so the gRPC error is nil.
func refuseMember(code api.Code, format string, args ...any) (*api.JoinReply, error) {
	return &api.JoinReply{Error: errs.API(code, format, args...)}, nil
}

// otherFolder reports whether two addresses of one node ID belong to different data folders. If
// address a has no instance, the folder may be the same: folders of early versions had no
// instance.
func otherFolder(a, b string) bool {
	_, _, one := consensus.SplitAddress(a)
	_, _, other := consensus.SplitAddress(b)
	return one != "" && one != other
}

// runsElsewhere reports whether member s runs at its address, in another process than the node
// that joins. The address can also lead to the joining node itself, if it got a new instance or
// listens at both addresses.
func (n *Members) runsElsewhere(ctx context.Context, s logtypes.Server, joining string) bool {
	i := n.MemberInfo(ctx, s)
	return i != nil && consensus.JoinAddress(i.Raft, i.Api, i.Instance) != joining
}

// MemberInfo asks a member to describe itself. It returns nil if the member does not answer.
func (n *Members) MemberInfo(ctx context.Context, s logtypes.Server) *api.NodeInfo {
	i, _ := n.peers.Info(ctx, peers.Member(s))
	return i
}

func (n *Members) forwardJoin(ctx context.Context, q *api.JoinRequest) (*api.JoinReply, error) {
	leader := peers.Leader(&n.store.Store)
	if leader.Address == "" || leader.Address == n.store.APIAddr {
		return refuseMember(api.Code_UNAVAILABLE, "there is no leader")
	}
	return n.sendJoin(ctx, leader, q)
}

// sendJoin calls Join at another node.
func (n *Members) sendJoin(ctx context.Context, to peers.Peer, q *api.JoinRequest) (*api.JoinReply, error) {
	c, err := n.peers.Conn(to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*peers.Timeout)
	defer cancel()
	return api.NewPeersClient(c).Join(ctx, q)
}

// promoteMembers makes members voters when they have caught up, while this node leads. It also
// keeps their keys up to date. It returns when ctx ends.
func (n *Members) promoteMembers(ctx context.Context) {
	tick := time.NewTicker(promoteEvery)
	defer tick.Stop()
	silent := background.NewReminder(n.log, "a new node does not answer, so it cannot become a voter: check its --advertise")
	var goal uint64 // last entry that this node had applied at the previous check; 0 if it did not lead then
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if !n.store.Leads() {
			goal = 0
			continue
		}
		if n.store.Trust().Stage > record.StageOpen {
			n.reconcileKeys(ctx)
		}
		applied := n.store.FSM.Applied()
		for _, s := range n.store.Raft.Servers() {
			if !s.Voter && goal > 0 {
				n.promoteMember(ctx, s, goal, silent)
			}
		}
		goal = applied
	}
}

// promoteMember makes a member a voter if it has applied entry goal, and has all chunks.
func (n *Members) promoteMember(ctx context.Context, s logtypes.Server, goal uint64, silent *background.Reminder) {
	i := n.MemberInfo(ctx, s)
	_, address, instance := consensus.SplitAddress(s.Address)
	if i == nil {
		silent.Say(fmt.Errorf("no answer from node %s at %s", s.ID, address))
	}
	if i == nil || i.Instance != instance || i.Applied < goal {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*peers.Timeout)
	defer cancel()
	predecessors, certain := n.findPredecessors(ctx, s)
	if !certain {
		return
	}
	err := n.copies.Promote(ctx, s, i.Copies, func() error {
		if err := n.removePredecessors(ctx, predecessors, s); err != nil {
			return err
		}
		return n.store.Raft.Promote(ctx, s)
	})
	if err != nil {
		n.log.Debug("a node that caught up does not vote yet", "id", s.ID, "error", err) // the next check tries again
		return
	}
	n.log.Info("node votes", "id", s.ID, "applied", i.Applied)
}

// Remove implements api.PeersServer. The leader removes a node from the cluster.
func (n *Members) Remove(ctx context.Context, q *api.RemoveRequest) (*api.JoinReply, error) {
	if !n.store.Leads() {
		return refuseMember(api.Code_NOT_LEADER, "the leader is at %s", n.store.LeaderAPI())
	}
	if there, remaining := n.votersWithout(ctx, q.Id); 2*there <= remaining {
		return refuseMember(api.Code_CONFLICT, "without %s there would be %d nodes that vote, and %d of them answer, which is not a majority: bring back the others first", q.Id, remaining, there)
	}
	var refusal *api.Error
	err := n.copies.Remove(ctx, q.Id, func() error {
		refusal = n.recordRemoval(ctx, q.Id)
		if refusal != nil {
			return nil
		}
		remove := func(ctx context.Context) error { return n.store.Raft.Remove(ctx, q.Id) }
		if q.Id == n.store.ID {
			return n.cfg.BeforeHandOver(ctx, remove)
		}
		return remove(ctx)
	})
	switch {
	case refusal != nil:
		return &api.JoinReply{Error: refusal}, nil
	case errors.Is(err, copies.ErrIncomplete):
		return refuseMember(api.Code_CONFLICT, `without %s, %v. Try again when "farm status" shows that the nodes have fetched them`, q.Id, err)
	case err != nil:
		return refuseMember(api.Code_UNAVAILABLE, "%s", errs.Reason(err))
	}
	n.reconcileKeys(ctx)
	return &api.JoinReply{Cluster: n.store.Cluster()}, nil
}

// votersWithout returns the number of voters that would remain without a member and how many of
// them answer.
func (n *Members) votersWithout(ctx context.Context, id string) (answering, remaining int) {
	answers := make(chan bool)
	for _, s := range n.store.Raft.Servers() {
		if s.Voter && s.ID != id {
			remaining++
			n.life.Go(func() { answers <- s.ID == n.store.ID || n.MemberInfo(ctx, s) != nil })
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
func (n *Members) HandOver(ctx context.Context, _ *api.HandOverRequest) (*api.JoinReply, error) {
	if !n.store.Leads() {
		return refuseMember(api.Code_NOT_LEADER, "the leader is at %s", n.store.LeaderAPI())
	}
	if err := n.cfg.BeforeHandOver(ctx, n.store.Raft.Transfer); err != nil {
		return refuseMember(api.Code_UNAVAILABLE, "%v", err)
	}
	return &api.JoinReply{Cluster: n.store.Cluster()}, nil
}
