package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"farm/fsm"
	"farm/replica/internal/backups"
	"farm/replica/internal/consensus"
	"farm/replica/internal/copies"
	"farm/replica/internal/dispatch"
	"farm/replica/internal/folder"
	"farm/replica/internal/membership"
	"farm/replica/internal/monitor"
	"farm/replica/internal/peers"
	"farm/replica/internal/raftstore"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/replica/internal/service"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
	"farm/replica/internal/values"
	"farm/replica/internal/watch"
	"farm/scheduler"
)

// This file creates the parts of a node, and connects them. Node.becomeMember calls its functions
// in this order: openData, which ends with createParts, then openRaft, and then startParts.

// openData opens the data folder and the state, and creates the parts of the node.
func (n *Node) openData() (err error) {
	if n.folder, err = folder.Open(n.cfg.Data, n.cfg.ID, n.cfg.fileSystem); err != nil {
		return err
	}
	if n.folder.Starts != (folder.Starts{}) { // the folder has recorded a start before
		n.restartedAt = time.Now()
	}
	n.log = n.cfg.Logger.With("node", n.folder.ID)
	if n.keys, err = security.OpenKeyring(n.cfg.Data, n.folder.ID, n.cfg.Token); err != nil {
		return err
	}
	n.store = &raftstore.Store{Store: store.Store{ID: n.folder.ID, Instance: n.folder.Instance}}
	n.peers = peers.NewPool(n.store.Cluster, n.keys.Handshake)
	n.guard = security.NewGuard(n.keys, &n.store.Store, n.peers, n.log)
	if err := n.listenWeb(); err != nil { // before the state loads, which can take long
		return err
	}
	n.observer.Log = monitor.NewTaskLog(n.log)
	n.group.Run(n.observer.Log.Run)
	if n.observer.Tracer, err = monitor.NewTracer(n.cfg.Traces, n.store.ID, n.cfg.Version, n.store.Clock.LogTime, n.log); err != nil {
		return err
	}
	chunkPool := peers.NewPool(n.store.Cluster, n.keys.Handshake) // transfers of chunks get connections of their own
	if n.copies, err = copies.New(n.store, n.folder, n.peers, chunkPool, n.group, n.log); err != nil {
		return err
	}
	if err := n.store.OpenState(fsm.MachineOptions{Dir: n.cfg.Data, OnApply: n.onApply, Chunks: n.copies, Logger: n.log}); err != nil {
		return err
	}
	// The clock and the keyring continue from the state that was loaded.
	n.store.FSM.View(n.store.Clock.FollowState)
	n.keys.Learn(n.store.Trust())
	// The node has a token that cannot found a farm, and does not know the keys of a farm yet.
	canOnlyJoin := n.keys.Newcomer() && n.keys.Founding() == nil
	if canOnlyJoin && len(n.cfg.Join) == 0 {
		return fmt.Errorf(`%w: this token is for a farm that exists: name its nodes with --join, or start a new farm with a file from "farm secret create"`, ErrConfig)
	}
	n.group.Run(n.guard.FollowTrust)
	n.createParts()
	return nil
}

// createParts creates the parts that need the state. Nothing applies entries before openRaft.
func (n *Node) createParts() {
	settings := membership.Config{
		Join:            n.cfg.Join,
		BootstrapExpect: n.cfg.BootstrapExpect,
		Level:           n.cfg.level,
		Version:         n.cfg.Version,
		Heartbeat:       cmp.Or(n.cfg.Heartbeat, consensus.DefaultHeartbeat),
		Stop:            n.stopWithReason,
		Describe:        n.describe,
		Memory:          n.usableMemoryFunc(),
		RefuseOpen:      n.cfg.RefuseOpen,
	}
	// This is no method value, because n.dispatch does not exist yet.
	settings.BeforeHandOver = func(ctx context.Context, handOver func(context.Context) error) error {
		return n.dispatch.WithoutFastPaths(ctx, handOver)
	}
	n.members = membership.New(settings, n.store, n.folder, n.keys, n.guard, n.peers, n.copies, n.group, n.log)
	st := &n.store.Store // the parts that serve calls get no access to Raft and the files
	vals := values.New(n.group.Ctx, st, n.copies)
	n.hub = watch.NewHub(func(id string) (live bool) {
		n.store.FSM.View(func(s *scheduler.State) { live = s.IsLive(id) })
		return live
	})
	var tracer dispatch.Tracer // a nil *monitor.Tracer would not be a nil interface
	if n.observer.Tracer != nil {
		tracer = n.observer.Tracer
	}
	n.dispatch = dispatch.New(st, n.guard, vals, n.hub, tracer, n.cfg.Heartbeat, n.group, n.log)
	n.members.DefaultSpace = n.dispatch.DefaultSpace()
	n.dispatch.Reads.Count = n.observer.Metrics.ReadEnded
	n.router = route.New(st, n.guard, n.peers, vals, n.copies, n.group)
	n.service = service.New(st, n.router, vals, n.hub, n.members, n.dispatch, tracer != nil, n.group, n.log)
	n.service.CheckCodeWith(n.codeChecker())
	n.backups = backups.New(n.store, n.folder, n.peers, n.copies, n.cfg.Version, n.log)
}

// openRaft opens the log and connects it to the state.
func (n *Node) openRaft() error {
	err := n.store.OpenRaft(consensus.Config{
		Dir:      n.folder.RaftDir(),
		Bind:     n.cfg.Raft,
		Address:  n.cfg.AdvertiseRaft,
		Guard:    n.keys,
		LogStore: n.cfg.LogStore,
		Space:    n.folder.LogSpace,
		Prepare:  n.members.PrepareToLead,

		SnapshotThreshold: uint64(n.cfg.SnapshotEntries),
		SnapshotInterval:  n.cfg.SnapshotEvery,

		HeartbeatTimeout:   n.cfg.Heartbeat,
		ElectionTimeout:    n.cfg.Heartbeat,
		LeaderLeaseTimeout: n.cfg.Heartbeat * 4 / 7, // the ratio of the defaults, 400 ms to 700 ms

		OnWrite: n.observer.Metrics.LogWritten,
		Logger:  n.log,
	})
	if errors.Is(err, consensus.ErrLogStore) {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	if err != nil {
		return err
	}
	// If root runs the node, the new files must belong to the owner of the folder. Closing the
	// folder ensures that too, but the node may be killed.
	if err := n.folder.KeepOwner(); err != nil {
		n.log.Warn("the owner of the data folder may be unable to start this node", "error", err)
	}
	n.log.Info("this node starts", "version", n.cfg.Version, "api", n.store.APIAddr, "raft", n.store.RaftAddr, "data", n.folder.Absolute())
	return nil
}

// startParts starts the goroutines of the parts, which need the log. They end with n.group.
func (n *Node) startParts() {
	n.router.Start(route.Local{Calls: n.service, Backup: n.backups.Backup, Attach: n.attachWorker})
	n.dispatch.Start()
	n.service.Start()
	n.members.Start()
	n.copies.Start()
	n.group.Run(func(ctx context.Context) { n.folder.ShrinkState(ctx, n.store.FSM, n.log) })
}

// attachWorker serves the stream of a worker, as soon as Config.AdmitWorkers permits that.
func (n *Node) attachWorker(stream streams.Worker) error {
	if n.cfg.AdmitWorkers != nil {
		select {
		case <-n.cfg.AdmitWorkers:
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
	return n.dispatch.Attach(stream)
}

// onApply passes a log entry to the parts. The state machine calls it after each entry, and holds
// the lock of the state meanwhile.
func (n *Node) onApply(entry fsm.Applied) {
	applied := store.Applied(entry)
	n.dispatch.Applied(applied)
	n.keys.Applied(applied)
	n.service.Applied(applied)
	if len(applied.Effects) > 0 && n.store.Leads() {
		n.dispatch.SendEffects(applied.State, applied.Effects)
	}
	n.commits.Add(1)
	n.observer.Observe(entry, n.store.Leads())
}
