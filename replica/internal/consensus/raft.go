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

const (
	// maxAppendEntries is the greatest number of entries in one message. With the default
	// MaxEntryBytes, a message has at most 8 MiB.
	maxAppendEntries = 16

	// cachedEntries and cachedBytes limit the newest entries that are kept in memory for followers
	// that are slightly behind.
	cachedEntries = 128
	cachedBytes   = 32 << 20
	cachePart     = 32 // divides the memory limit of the Go runtime, for a lower limit on a small node
)

// Raft is a node of the cluster. Its methods are safe for concurrent use.
type Raft struct {
	config      Config // includes the defaults
	address     string // address of this node in the configuration
	raft        *raft.Raft
	folder      *folder
	guard       *guard
	log         *sizedLog
	acks        *acks
	outbound    *outbound
	inbound     *inbound
	moved       moved
	tracker     *tracker
	proposals   *proposer
	reads       *reads
	leaderMoved chan struct{} // receives a value when the known leader changes
	changes     chan logtypes.LeadershipChange
	ready       atomic.Pointer[readiness]
	fatalOnce   sync.Once
	campaigning sync.Mutex
	leave       sync.Once

	stopping chan struct{} // closed when Shutdown starts to stop raft
	loops    sync.WaitGroup

	mu       sync.Mutex
	draining bool           // no goroutine may start to wait for a future
	futures  sync.WaitGroup // goroutines that wait for a future

	shutdown    sync.Once
	shutdownErr error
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

func start(c Config, f *folder, log hclog.Logger) (*Raft, error) {
	r := &Raft{config: c, folder: f, changes: make(chan logtypes.LeadershipChange, 1), leaderMoved: make(chan struct{}, 1), stopping: make(chan struct{})}
	net, err := newTransport(c.Bind, c.Instance, c.Guard, &r.moved, log)
	if err != nil {
		return nil, fmt.Errorf("consensus: listening on %s: %w", c.Bind, err)
	}
	r.ready.Store(&readiness{}) // not ready to lead
	if err := r.connect(net); err != nil {
		return nil, errors.Join(err, net.Close())
	}
	r.tracker = &tracker{BatchingFSM: c.FSM, node: c.ID, snapshots: c.Snapshots, recheck: func() { r.reads.recheck() }, restored: r.cutAtSnapshot}
	r.tracker.readConfigurationIndex()
	r.reads = r.newReads()
	if err := r.launch(log); err != nil {
		return nil, errors.Join(err, net.Close())
	}
	r.proposals = newProposer(r.config, func(entry []byte) raft.ApplyFuture { return r.raft.Apply(entry, 0) }, r.fatal)
	r.loops.Go(r.watch)
	r.loops.Go(r.reads.run)
	r.loops.Go(r.inbound.run)
	r.loops.Go(r.limitLog)
	r.guard.arm(r.fatal)
	return r, nil
}

// connect determines this node's address, and wraps the transport in the layers that observe the
// answers of followers.
func (r *Raft) connect(t *tcpTransport) error {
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
	r.acks = &acks{
		transport: inner,
		address:   raft.ServerAddress(address),
		recheck:   func() { r.reads.recheck() },
		peers:     map[raft.ServerID]ack{},
	}
	r.outbound = &outbound{acks: r.acks, needs: map[raft.ServerID]need{}}
	return nil
}

func (r *Raft) newReads() *reads {
	self := raft.ServerID(r.config.ID)
	return &reads{
		leads:          r.leads,
		ready:          func() readiness { return *r.ready.Load() },
		commitIndex:    func() uint64 { return r.raft.CommitIndex() },
		applied:        r.tracker.applied.Load,
		sendHeartbeats: func() { r.raft.VerifyLeader() },
		beginRound:     r.acks.beginRound,
		majority: func(term, round uint64) bool {
			return r.acks.majority(r.servers(), self, term, round)
		},
		changed: make(chan struct{}, 1),
		wake:    make(chan struct{}, 1),
		stop:    r.stopping,
	}
}

// launch starts raft. raft panics if it cannot read some of its data at start. If the guard has
// found an error in that data, launch returns that error instead of the panic.
func (r *Raft) launch(log hclog.Logger) (err error) {
	var disk store = r.folder.store
	if hook := r.config.hooks.store; hook != nil {
		disk = hook(disk)
	}
	r.guard = newGuard(disk, StallLimit)
	r.guard.onWrite = r.config.OnWrite
	if err := errors.Join(removeSpools(r.config.Dir), prepareStart(r.guard, r.config.Snapshots)); err != nil {
		return err
	}
	state, err := newestSnapshot(r.config.Snapshots)
	if err != nil {
		return err
	}
	writes := &overlap{guard: r.guard, replicates: r.replicates, spawn: r.loops.Go}
	cached := newCache(writes, cachedEntries, int(min(cachedBytes, memory.PartOfLimit(cachePart))))
	if r.log, err = openSizedLog(cached, state, r.config.hooks.keptBytes); err != nil {
		return err
	}
	r.log.needed = r.outbound.oldestNeeded // the log keeps the entries that a follower needs
	r.inbound = r.newInbound(state.Index)
	defer func() {
		if p := recover(); p != nil {
			if err = r.guard.failure(); err == nil {
				panic(p)
			}
		}
	}()
	r.raft, err = raft.NewRaft(r.config.raft(log), overlapFSM{r.tracker, writes}, r.log, writes, r.config.Snapshots, overlapTransport{r.inbound, writes})
	if failed := r.guard.failure(); failed != nil {
		return failed
	}
	if err != nil {
		return fmt.Errorf("consensus: %w", err)
	}
	r.observeLeaders()
	return nil
}

// raft returns the configuration for hashicorp/raft.
func (c Config) raft(log hclog.Logger) *raft.Config {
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
	// raft would not answer entries in the buffer of this channel after a shutdown.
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

// startWait runs wait, which waits for a future of raft, on a goroutine. It returns ErrStopped
// after Shutdown has set draining, because raft might not answer new futures.
func (r *Raft) startWait(wait func()) error {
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
	r.shutdown.Do(func() { r.shutdownErr = r.stop() })
	return r.shutdownErr
}

func (r *Raft) stop() error {
	r.Leave()
	r.proposals.close()
	r.tryTransfer()
	r.mu.Lock()
	r.draining = true
	r.mu.Unlock()
	drained := within(ShutdownLimit, func() {
		r.proposals.stopped.Wait()
		r.futures.Wait()
	})
	close(r.stopping)
	done := r.raft.Shutdown()
	closeErr := r.acks.Close()
	stopped := within(ShutdownLimit, func() {
		_ = done.Error() // always nil
		r.loops.Wait()
	})
	r.proposals.abandon()
	if !stopped {
		return ErrStuck
	}
	err := errors.Join(closeErr, r.guard.Close(), r.folder.lock.Close())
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

// within reports whether do returned in time. If not, do continues on its goroutine.
func within(limit time.Duration, do func()) bool {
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
