package consensus

import (
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"farm/internal/base/failpoint"
)

// tracker is the state machine that raft calls. It counts entries after Config.FSM has applied
// them. raft's own AppliedIndex counts them before.
type tracker struct {
	raft.BatchingFSM
	node               string             // ID of this node
	snapshots          raft.SnapshotStore // snapshots of the same state machine
	applied            atomic.Uint64      // index of the last applied command or configuration
	configurationIndex atomic.Uint64      // index of the last applied configuration
	recheck            func()             // called after each batch
	restored           func() error       // called after a snapshot was installed
}

func (t *tracker) ApplyBatch(logs []*raft.Log) []any {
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
func (t *tracker) Restore(from io.ReadCloser) error {
	if err := t.BatchingFSM.Restore(from); err != nil {
		return err
	}
	t.readConfigurationIndex()
	return t.restored()
}

// readConfigurationIndex reads the index of the last configuration from the newest snapshot.
func (t *tracker) readConfigurationIndex() {
	if list, err := t.snapshots.List(); err == nil && len(list) > 0 {
		t.configurationIndex.Store(list[0].ConfigurationIndex)
	}
}

func (t *tracker) Apply(l *raft.Log) any { return t.ApplyBatch([]*raft.Log{l})[0] }
