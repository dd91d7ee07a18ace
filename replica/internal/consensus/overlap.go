package consensus

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// overlap is a layer of the log store that lets a leader write commands to its disk while its
// followers write them to theirs. raft sends entries only after StoreLogs has returned, so a commit
// would wait for two disks in a row.
//
// On a leader, StoreLogs therefore returns before the write ends. raft counts the leader's copy at
// once, so it can regard an entry as committed too early. Three rules keep that from having any
// effect:
//
//   - The state machine gets an entry only after its write (see overlapFSM). All results, reads and
//     snapshots come from the state machine.
//   - Messages to followers call an entry committed only after its write (see overlapTransport).
//   - Every other use of the disk waits for the write. A node stores a new term before it votes or
//     answers another leader, so it never confirms an entry that is not durable.
//
// If the leader crashes before the write ends, the followers can have an entry that it lacks. That
// is an ordinary uncommitted entry: the node leads again only in a later term.
type overlap struct {
	*guardedStore
	replicates func() bool  // reports whether this node leads and has followers
	spawn      func(func()) // starts a goroutine for which Shutdown waits

	// newest is the last write that StoreLogs did not wait for, or nil. All earlier writes have
	// succeeded.
	newest atomic.Pointer[logWrite]
}

// logWrite is a write of entries in the background.
type logWrite struct {
	first uint64 // index of its first entry
	done  chan struct{}
	err   error // valid once done is closed
}

// hasSucceeded reports whether the entries are durable. It does not wait.
func (w *logWrite) hasSucceeded() bool {
	select {
	case <-w.done:
		return w.err == nil
	default:
		return false
	}
}

// waitForAll waits until all stored entries are durable.
func (o *overlap) waitForAll() error {
	return o.waitFor(math.MaxUint64)
}

// waitFor waits until the stored entries up to an index are durable.
func (o *overlap) waitFor(index uint64) error {
	write := o.newest.Load()
	if write == nil || index < write.first {
		return nil
	}
	<-write.done
	return write.err
}

// capToDurable lowers an index to the last durable entry, if the entry at that index still waits
// for the disk or its write has failed.
func (o *overlap) capToDurable(index uint64) uint64 {
	write := o.newest.Load()
	if write == nil || write.hasSucceeded() {
		return index
	}
	return min(index, write.first-1)
}

// StoreLog implements raft.LogStore.
func (o *overlap) StoreLog(l *raft.Log) error { return o.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. On a leader with followers, it writes commands in the
// background. It waits for other entries, such as configurations, because raft acts on them without
// the state machine.
//
// Only raft's main loop calls StoreLogs, and only that loop changes the role of the node, so the
// role cannot change during the call.
func (o *overlap) StoreLogs(logs []*raft.Log) error {
	if err := o.waitForAll(); err != nil {
		return err
	}
	isNoCommand := func(l *raft.Log) bool { return l.Type != raft.LogCommand }
	if len(logs) == 0 || slices.ContainsFunc(logs, isNoCommand) || !o.replicates() {
		return o.guardedStore.StoreLogs(logs)
	}
	write := &logWrite{first: logs[0].Index, done: make(chan struct{})}
	o.newest.Store(write)
	o.spawn(func() {
		write.err = o.guardedStore.StoreLogs(logs)
		close(write.done)
	})
	return nil
}

// GetLog implements raft.LogStore.
func (o *overlap) GetLog(index uint64, l *raft.Log) error {
	if err := o.waitFor(index); err != nil {
		return err
	}
	return o.guardedStore.GetLog(index, l)
}

// FirstIndex implements raft.LogStore.
func (o *overlap) FirstIndex() (uint64, error) {
	if err := o.waitForAll(); err != nil {
		return 0, err
	}
	return o.guardedStore.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (o *overlap) LastIndex() (uint64, error) {
	if err := o.waitForAll(); err != nil {
		return 0, err
	}
	return o.guardedStore.LastIndex()
}

// DeleteRange implements raft.LogStore.
func (o *overlap) DeleteRange(from, to uint64) error {
	if err := o.waitForAll(); err != nil {
		return err
	}
	return o.guardedStore.DeleteRange(from, to)
}

// Set implements raft.StableStore.
func (o *overlap) Set(key, value []byte) error {
	if err := o.waitForAll(); err != nil {
		return err
	}
	return o.guardedStore.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (o *overlap) SetUint64(key []byte, value uint64) error {
	if err := o.waitForAll(); err != nil {
		return err
	}
	return o.guardedStore.SetUint64(key, value)
}

// overlapFSM passes entries to the state machine when they are durable on this node.
type overlapFSM struct {
	raft.BatchingFSM
	disk *overlap
}

// ApplyBatch implements raft.BatchingFSM. After a failed write it applies nothing, because the
// process is ending.
func (f overlapFSM) ApplyBatch(logs []*raft.Log) []any {
	if len(logs) > 0 && f.disk.waitFor(logs[len(logs)-1].Index) != nil {
		return make([]any, len(logs))
	}
	return f.BatchingFSM.ApplyBatch(logs)
}

// Apply implements raft.FSM.
func (f overlapFSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// overlapTransport lowers the commit index in messages to the entries that are durable on this
// node.
type overlapTransport struct {
	transport
	disk *overlap
}

// AppendEntries implements raft.Transport.
func (t overlapTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	req.LeaderCommitIndex = t.disk.capToDurable(req.LeaderCommitIndex)
	return t.transport.AppendEntries(id, to, req, resp)
}

// AppendEntriesPipeline implements raft.Transport.
func (t overlapTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.transport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return overlapPipeline{p, t.disk}, nil
}

// overlapPipeline is a pipeline of an overlapTransport.
type overlapPipeline struct {
	raft.AppendPipeline
	disk *overlap
}

// AppendEntries implements raft.AppendPipeline.
func (p overlapPipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	req.LeaderCommitIndex = p.disk.capToDurable(req.LeaderCommitIndex)
	return p.AppendPipeline.AppendEntries(req, resp)
}

// replicates reports whether this node leads and has followers. Without followers, a leader gains
// nothing from a write in the background.
func (r *Raft) replicates() bool {
	return r.raft.State() == raft.Leader && r.outbound.oldestNeeded() != noneNeeded
}
