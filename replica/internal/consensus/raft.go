package consensus

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"farm/internal/base/memory"
	"farm/replica/internal/logtypes"
)

// This file assembles, starts and stops a node. raft reaches its log, the network and the state
// machine through layers, each of which adds one thing. They are listed from raft outwards.
//
// The log:
//
//	sizedLog          knows the size of each entry, so that the log can be cut by bytes
//	cache             keeps the newest entries in memory
//	overlap           lets a leader write in the background
//	guardedStore      adds checksums, and ends the process if the disk fails
//	folder.store      a walStore or a boltStore
//
// The network:
//
//	overlapTransport  calls an entry committed only after its write in the background
//	inbound           prepares the messages that this node receives
//	outbound          records which entries each follower needs
//	ackTransport      records the answers of followers, for read barriers
//	tcpTransport      sends and receives
//
// The state machine:
//
//	overlapFSM        applies an entry only after its write in the background
//	trackingFSM       records the applied index
//	Config.FSM

const (
	// maxAppendEntries is the greatest number of entries in one message. With the default
	// MaxEntryBytes, a message has at most 8 MiB.
	maxAppendEntries = 16

	// cachedEntries and cachedBytes limit the newest entries that are kept in memory for followers
	// that are slightly behind.
	cachedEntries = 128
	cachedBytes   = 32 << 20
	// On a small node, the cache uses at most this fraction of the memory limit of the Go runtime.
	cacheMemoryDivisor = 32

	// noTimeout lets a call of raft wait for any time until raft takes the request.
	noTimeout = 0
)

// Raft is a node of the cluster. Its methods are safe for concurrent use.
type Raft struct {
	config  Config // includes the defaults
	address string // address of this node in the configuration
	raft    *raft.Raft

	// The layers around raft.
	folder   *folder
	guarded  *guardedStore
	log      *sizedLog
	acks     *ackTransport
	outbound *outbound
	inbound  *inbound
	moved    movedMembers
	tracker  *trackingFSM

	proposals *proposer
	reads     *readRounds

	leaderChanged     chan struct{}                  // see LeaderChanged
	leadershipChanges chan logtypes.LeadershipChange // see Leadership
	ready             atomic.Pointer[readiness]      // tells whether this node is ready to lead; never nil
	fatalOnce         sync.Once
	campaignMu        sync.Mutex // held during Campaign
	leaveOnce         sync.Once

	stopping chan struct{}  // closed when Shutdown starts to stop raft
	loops    sync.WaitGroup // goroutines that end after stopping is closed

	mu       sync.Mutex
	draining bool           // no goroutine may start to wait for a future
	futures  sync.WaitGroup // goroutines that wait for a future

	shutdownOnce sync.Once
	shutdownErr  error
}

// Start opens the folder and starts the node. If the node is not a member of a cluster yet, it
// waits for Bootstrap or until a leader adds it. The error can be ErrLocked, ErrLogStore,
// ErrCorrupt, an error of Validate or an error of net.Listen.
func Start(c Config) (*Raft, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c = c.withDefaults()
	log := newLogger(c.Logger, c.LogLevel)
	f, err := openFolder(c.Dir, c.LogStore, log)
	if err != nil {
		return nil, err
	}
	r, err := start(c, f, log)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return r, nil
}

// start starts a node in an open folder. After an error, the caller must close the folder.
func start(config Config, dir *folder, log hclog.Logger) (*Raft, error) {
	r := &Raft{
		config:            config,
		folder:            dir,
		leadershipChanges: make(chan logtypes.LeadershipChange, 1),
		leaderChanged:     make(chan struct{}, 1),
		stopping:          make(chan struct{}),
	}
	tcp, err := newTransport(config.Bind, config.Instance, config.Guard, &r.moved, log)
	if err != nil {
		return nil, fmt.Errorf("consensus: listening on %s: %w", config.Bind, err)
	}
	r.ready.Store(&readiness{}) // not ready to lead
	if err := r.wrapTransport(tcp); err != nil {
		return nil, errors.Join(err, tcp.Close())
	}
	r.tracker = &trackingFSM{
		BatchingFSM: config.FSM,
		node:        config.ID,
		snapshots:   config.Snapshots,
		recheck:     func() { r.reads.recheck() },
		onRestore:   r.cutAtSnapshot,
	}
	r.tracker.readConfigurationIndex()
	r.reads = r.newReads()
	if err := r.startRaft(log); err != nil {
		return nil, errors.Join(err, tcp.Close())
	}
	apply := func(entry []byte) raft.ApplyFuture { return r.raft.Apply(entry, noTimeout) }
	r.proposals = newProposer(r.config, apply, r.fatal)
	r.loops.Go(r.watchLeadership)
	r.loops.Go(r.reads.run)
	r.loops.Go(r.inbound.run)
	r.loops.Go(r.limitLog)
	r.guarded.setFatal(r.fatal)
	return r, nil
}

// wrapTransport determines this node's address, and wraps the transport in the layers that observe
// the answers of followers.
func (r *Raft) wrapTransport(t *tcpTransport) error {
	address := r.config.Address
	if address == "" {
		address = string(t.LocalAddr())
		if tcp, err := net.ResolveTCPAddr("tcp", address); err != nil || tcp.IP.IsUnspecified() {
			return fmt.Errorf("consensus: Config.Address must be set, because peers cannot dial %s", address)
		}
	}
	address = JoinAddress(address, r.config.API, r.config.Instance)
	r.address = address
	var inner transport = t
	if hook := r.config.hooks.transport; hook != nil {
		inner = hook(inner)
	}
	r.acks = &ackTransport{
		transport: inner,
		address:   raft.ServerAddress(address),
		recheck:   func() { r.reads.recheck() },
		newestAck: map[raft.ServerID]ack{},
	}
	r.outbound = &outbound{ackTransport: r.acks, needs: map[raft.ServerID]followerNeed{}}
	return nil
}

// newReads connects the read barriers to the node. r.raft does not exist yet, so the functions look
// it up when they are called.
func (r *Raft) newReads() *readRounds {
	self := raft.ServerID(r.config.ID)
	return &readRounds{
		leads:          r.leaderTerm,
		ready:          func() readiness { return *r.ready.Load() },
		commitIndex:    func() uint64 { return r.raft.CommitIndex() },
		applied:        r.tracker.applied.Load,
		sendHeartbeats: func() { r.raft.VerifyLeader() },
		beginRound:     r.acks.beginRound,
		hasMajority: func(term, round uint64) bool {
			return r.acks.hasMajority(r.servers(), self, term, round)
		},
		changed: make(chan struct{}, 1),
		wake:    make(chan struct{}, 1),
		stop:    r.stopping,
	}
}

// startRaft repairs the log, wraps it in its layers, and starts raft. raft panics if it cannot read
// some of its data at start. If guardedStore has found an error in that data, startRaft returns
// that error instead of the panic.
func (r *Raft) startRaft(log hclog.Logger) (err error) {
	var disk store = r.folder.store
	if hook := r.config.hooks.store; hook != nil {
		disk = hook(disk)
	}
	r.guarded = newGuardedStore(disk, StallLimit)
	r.guarded.onWrite = r.config.OnWrite
	if err := errors.Join(removeSpools(r.config.Dir), prepareStart(r.guarded, r.config.Snapshots)); err != nil {
		return err
	}
	state, err := newestSnapshot(r.config.Snapshots)
	if err != nil {
		return err
	}
	writes := &overlap{guardedStore: r.guarded, replicates: r.replicates, spawn: r.loops.Go}
	maxCached := int(min(cachedBytes, memory.PartOfLimit(cacheMemoryDivisor)))
	cached := newCache(writes, cachedEntries, maxCached)
	if r.log, err = openSizedLog(cached, state, r.config.hooks.keptBytes); err != nil {
		return err
	}
	r.log.oldestNeeded = r.outbound.oldestNeeded
	r.inbound = r.newInbound(state.Index)
	defer func() {
		if p := recover(); p != nil {
			err = r.guarded.failure()
			if err == nil { // the panic has another cause
				panic(p)
			}
		}
	}()
	machine := overlapFSM{BatchingFSM: r.tracker, disk: writes}
	network := overlapTransport{transport: r.inbound, disk: writes}
	var stable raft.StableStore = writes
	r.raft, err = raft.NewRaft(r.config.raftConfig(log), machine, r.log, stable, r.config.Snapshots, network)
	if failed := r.guarded.failure(); failed != nil {
		return failed
	}
	if err != nil {
		return fmt.Errorf("consensus: %w", err)
	}
	r.observeLeaders()
	return nil
}

// raftConfig returns the configuration for hashicorp/raft.
func (c Config) raftConfig(log hclog.Logger) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.ID)
	rc.HeartbeatTimeout = c.HeartbeatTimeout
	rc.ElectionTimeout = c.ElectionTimeout
	rc.LeaderLeaseTimeout = c.LeaderLeaseTimeout
	rc.CommitTimeout = c.CommitTimeout
	rc.SnapshotThreshold = c.SnapshotThreshold
	rc.SnapshotInterval = c.SnapshotInterval
	rc.TrailingLogs = c.TrailingLogs
	rc.MaxAppendEntries = maxAppendEntries
	rc.Logger = log
	rc.NoLegacyTelemetry = true
	// The state machine's state on disk is never behind its newest snapshot.
	rc.NoSnapshotRestoreOnStart = true
	// Only Shutdown may stop raft. If raft stopped itself, some futures would never answer.
	rc.ShutdownOnRemove = false
	// This option would buffer proposals, and raft would not answer them after a shutdown.
	rc.BatchApplyCh = false
	return rc
}

// fatal calls Config.Fatal for the first error.
func (r *Raft) fatal(err error) {
	r.fatalOnce.Do(func() { r.config.Fatal(err) })
}

// Address returns this node's address in the configuration: see JoinAddress.
func (r *Raft) Address() string { return r.address }

// LastAnswer returns the time at which a member last answered a heartbeat of this node, or zero if
// it never did.
func (r *Raft) LastAnswer(id string) time.Time {
	r.acks.mu.Lock()
	defer r.acks.mu.Unlock()
	return r.acks.lastAnswer[raft.ServerID(id)]
}

// Stats returns counters and indexes for display and metrics.
func (r *Raft) Stats() Stats {
	p := r.proposals
	p.mu.Lock()
	s := Stats{Entries: p.entries, Commands: p.commands, Waiting: p.waiting, WaitingBytes: p.waitingBytes}
	p.mu.Unlock()
	s.State = r.Role()
	s.Term = r.raft.CurrentTerm()
	s.LastLogIndex = r.raft.LastIndex()
	s.CommitIndex = r.raft.CommitIndex()
	s.AppliedIndex = r.tracker.applied.Load()
	s.ReadRounds = r.reads.rounds.Load()
	s.LogStore = r.folder.kind
	// raft offers this index only as text.
	_, _ = fmt.Sscan(r.raft.Stats()["last_snapshot_index"], &s.LastSnapshotIndex)
	return s
}

// goAwaitFuture runs wait, which waits for a future of raft, on a goroutine. It returns ErrStopped
// after Shutdown has set draining, because raft might not answer new futures.
func (r *Raft) goAwaitFuture(wait func()) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.draining {
		return ErrStopped
	}
	r.futures.Go(wait)
	return nil
}

// Shutdown transfers leadership if possible, waits for unfinished operations, and stops the node.
// When it returns, all goroutines have ended, all callbacks have been called, and the folder is
// unlocked. It returns ErrStuck if that takes too long. Further calls return the same result.
//
// The order of the steps matters:
//
//  1. Refuse new commands and those that raft has not received. They are certainly not in the log.
//  2. Transfer leadership, so that the other members can continue at once.
//  3. Wait until raft has answered all operations in flight. It commits them, or steps down when
//     its lease ends. After raft has stopped, the remaining futures would never answer.
//  4. Stop raft. Close its connections first, because its goroutines wait for them.
//  5. Close the log store, which nobody uses any more.
func (r *Raft) Shutdown() error {
	r.shutdownOnce.Do(func() { r.shutdownErr = r.stop() })
	return r.shutdownErr
}

// stop carries out the steps of Shutdown.
func (r *Raft) stop() error {
	r.Leave()
	r.proposals.close()
	r.tryTransfer()
	r.mu.Lock()
	r.draining = true
	r.mu.Unlock()
	drained := finishesWithin(ShutdownLimit, func() {
		r.proposals.loops.Wait()
		r.futures.Wait()
	})
	close(r.stopping)
	raftStopped := r.raft.Shutdown()
	closeErr := r.acks.Close() // closes the connections
	stopped := finishesWithin(ShutdownLimit, func() {
		_ = raftStopped.Error() // always nil
		r.loops.Wait()
	})
	r.proposals.abandon() // answers the commands that raft has left without an answer
	if !stopped {
		return ErrStuck
	}
	err := errors.Join(closeErr, r.guarded.Close(), r.folder.lock.Close())
	if !drained {
		err = errors.Join(ErrStuck, err)
	}
	return err
}

// tryTransfer tries for one election timeout to make another node the leader. If it fails, the
// other members elect a leader later.
func (r *Raft) tryTransfer() {
	ctx, cancel := context.WithTimeout(context.Background(), r.config.ElectionTimeout)
	defer cancel()
	if err := r.Transfer(ctx); err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrNoPeer) {
		r.config.Logger.Debug("could not transfer the leadership", "error", err)
	}
}

// finishesWithin reports whether do returned in time. If not, do continues on its goroutine.
func finishesWithin(limit time.Duration, do func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	select {
	case <-done:
		return true
	case <-time.After(limit):
		return false
	}
}
