package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"farm/fsm"
	"farm/internal/durable"
	"farm/replica/consensus"
	"farm/replica/monitor"
	"farm/scheduler"
)

// replica is this node's copy of the log and the state, with its connections to the other nodes. All
// parts of the node use it.
type replica struct {
	cfg      Config
	log      *slog.Logger
	id       string
	instance string // random number of the data folder
	starts   starts // newest starts of this data folder; not safe for concurrent use
	raftAddr string
	apiAddr  string

	lock      *folderLock // locks the data folder
	fsm       *fsm.Machine
	raft      *consensus.Raft
	keys      *keyring
	web       webServer
	observer  monitor.Observer
	peers     peers
	farmClock farmClock
	leading   atomic.Bool // true while this node leads

	commits atomic.Uint64 // entries that were applied since the process started
	refused atomic.Uint64 // late reports that were refused since the process started
	// withdrawn counts the attempts that workers held when they connected, although the
	// attempts were no longer theirs.
	withdrawn atomic.Uint64

	ctx        context.Context // ends when the node stops
	cancel     context.CancelFunc
	goroutines sync.WaitGroup // every goroutine of the node
}

func newReplica(cfg Config) *replica {
	n := &replica{cfg: cfg}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.web.replica = n
	n.peers.cluster = n.cluster
	return n
}

// openData opens the data folder and the state. The state machine calls applied for each log entry
// that it applies.
func (n *replica) openData(applied func(fsm.Applied)) error {
	if err := durable.MkdirAll(n.cfg.Data); err != nil {
		return err
	}
	var err error
	if n.lock, err = lockDir(n.cfg.Data); err != nil {
		return err
	}
	me, err := loadIdentity(n.cfg.Data, n.cfg.ID)
	if err != nil {
		return err
	}
	n.id, n.instance = me.ID, me.Instance
	if me.Starts != nil {
		n.starts = *me.Starts
	}
	n.log = n.cfg.Logger.With("node", n.id)
	if n.keys, err = openKeyring(n.cfg.Data, n.id, n.cfg.Token); err != nil {
		return err
	}
	n.peers.handshake = n.keys.Handshake
	if err := n.web.listen(); err != nil { // before the state loads, which can take long
		return err
	}
	if err := n.startObserver(); err != nil {
		return err
	}
	onApply := func(a fsm.Applied) {
		applied(a)
		n.commits.Add(1)
		n.observer.Observe(a, n.leads())
	}
	if n.fsm, err = fsm.Open(fsm.MachineOptions{Dir: n.cfg.Data, OnApply: onApply, Logger: n.log}); err != nil {
		return err
	}
	n.fsm.View(n.farmClock.followState)
	n.keys.learn(n.trust())
	if n.keys.newcomer() && n.keys.founder == nil && len(n.cfg.Join) == 0 {
		return fmt.Errorf(`%w: this token is for a farm that exists: name its nodes with --join, or start a new farm with a file from "farm secret create"`, ErrConfig)
	}
	n.goroutines.Go(n.followTrust)
	return nil
}

// maxEntry is the largest size of a log entry in bytes. The largest command must fit: the end
// of a task with the largest change, outcome and submissions.
const maxEntry = scheduler.MaxSubmitBytes + scheduler.MaxChangeBytes + scheduler.MaxOutcome + 128<<10

// openRaft opens the log and connects it to the state.
func (n *replica) openRaft() error {
	var err error
	n.raft, err = consensus.Start(consensus.Config{
		ID:        n.id,
		Dir:       filepath.Join(n.cfg.Data, "raft"),
		Bind:      n.cfg.Raft,
		Address:   n.cfg.AdvertiseRaft,
		API:       n.apiAddr,
		Instance:  n.instance,
		Guard:     n.keys,
		FSM:       n.fsm,
		Snapshots: n.fsm.Snapshots(),
		LogStore:  n.cfg.LogStore,
		Space:     n.logSpace,
		Now:       n.farmClock.logTime,

		SnapshotThreshold: uint64(n.cfg.SnapshotEntries),
		SnapshotInterval:  n.cfg.SnapshotEvery,

		HeartbeatTimeout:   n.cfg.Heartbeat,
		ElectionTimeout:    n.cfg.Heartbeat,
		LeaderLeaseTimeout: n.cfg.Heartbeat * 4 / 7,

		MaxEntryBytes: maxEntry,
		NewEntry:      fsm.NewEntry,
		OnWrite:       n.observer.Metrics.LogWritten,
		Results:       entryResults,
		Logger:        n.log,
	})
	if errors.Is(err, consensus.ErrLogStore) {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	if err != nil {
		return err
	}
	n.raftAddr, _, _ = consensus.SplitAddress(n.raft.Address())
	folder, err := filepath.Abs(n.cfg.Data)
	if err != nil {
		folder = n.cfg.Data
	}
	if err := n.lock.keepOwner(); err != nil { // closing the lock does it again, but the node may be killed
		n.log.Warn("the owner of the data folder may be unable to start this node", "error", err)
	}
	n.log.Info("this node starts", "version", n.cfg.Version, "api", n.apiAddr, "raft", n.raftAddr, "data", folder)
	return nil
}

// entryResults returns the results of the single commands in a log entry. Package consensus
// passes them to the callers that proposed the commands.
func entryResults(response any) []consensus.Result {
	r, _ := response.(*fsm.Response)
	if r == nil {
		return nil
	}
	out := make([]consensus.Result, len(r.Results))
	for i := range r.Results {
		out[i] = &r.Results[i]
	}
	return out
}

// close closes the log, the state and the data folder, and waits until all goroutines have ended. The
// caller must first cancel the context and stop the API.
func (n *replica) close() error {
	n.web.stop()
	n.peers.close()
	var errs []error
	if n.raft != nil {
		errs = append(errs, n.raft.Shutdown())
	}
	n.goroutines.Wait()
	n.observer.Tracer.Close()
	if n.fsm != nil {
		errs = append(errs, n.fsm.Close())
	}
	if n.lock != nil {
		errs = append(errs, n.lock.Close())
	}
	return errors.Join(errs...)
}

// leads reports whether this node leads.
func (n *replica) leads() bool { return n.leading.Load() }

// leaderAPI returns the API address of the leader, or "" if the leader is unknown.
func (n *replica) leaderAPI() string {
	_, addr, _ := n.raft.Leader()
	_, a, _ := consensus.SplitAddress(addr)
	return a
}

// cluster returns the ID of the cluster, or "" if this node does not know it yet.
func (n *replica) cluster() (id string) {
	n.fsm.View(func(s *scheduler.State) { id = s.Cluster() })
	return id
}

// level returns the farm's feature level.
func (n *replica) level() (level uint64) {
	n.fsm.View(func(s *scheduler.State) { level = s.Level })
	return level
}

// isRemoved reports whether the configuration that this node knows no longer contains it.
func (n *replica) isRemoved() bool {
	servers := n.raft.Servers()
	return len(servers) > 0 && !slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.ID == n.id })
}
