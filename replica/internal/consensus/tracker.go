package consensus

import (
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"farm/internal/base/failpoint"
)

// trackingFSM wraps Config.FSM, and records the index of an entry after Config.FSM has applied it.
// raft's own AppliedIndex advances before that.
type trackingFSM struct {
	raft.BatchingFSM
	node               string             // ID of this node, for the failpoint
	snapshots          raft.SnapshotStore // snapshots of the same state machine
	applied            atomic.Uint64      // index of the last applied command or configuration
	configurationIndex atomic.Uint64      // index of the last applied configuration; see Raft.Promote
	recheck            func()             // called after each batch, to wake the read barriers
	onRestore          func() error       // called after a snapshot was installed
}

// ApplyBatch implements raft.BatchingFSM.
func (t *trackingFSM) ApplyBatch(logs []*raft.Log) []any {
	failpoint.At("log.before-apply", t.node)
	responses := t.BatchingFSM.ApplyBatch(logs)
	for _, l := range logs {
		if l.Type == raft.LogConfiguration {
			t.configurationIndex.Store(l.Index)
		}
	}
	if len(logs) > 0 {
		t.applied.Store(logs[len(logs)-1].Index)
		t.recheck()
	}
	return responses
}

// Restore implements raft.FSM.
func (t *trackingFSM) Restore(from io.ReadCloser) error {
	if err := t.BatchingFSM.Restore(from); err != nil {
		return err
	}
	t.readConfigurationIndex()
	return t.onRestore()
}

// readConfigurationIndex reads the index of the last configuration from the newest snapshot.
func (t *trackingFSM) readConfigurationIndex() {
	if list, err := t.snapshots.List(); err == nil && len(list) > 0 {
		t.configurationIndex.Store(list[0].ConfigurationIndex)
	}
}

// Apply implements raft.FSM.
func (t *trackingFSM) Apply(l *raft.Log) any { return t.ApplyBatch([]*raft.Log{l})[0] }
