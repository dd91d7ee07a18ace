package consensus

import (
	"bytes"
	"io"
	"sync"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"

	"farm/internal/base/memory"
)

// leanCodec is raft-wal's own codec, but encodes into borrowed memory. raft-wal passes a new buffer
// for each entry, and copies its content before StoreLogs returns. So the memory can be reused
// after each call.
type leanCodec struct {
	raftwal.BinaryCodec

	storing sync.Mutex // held during StoreLogs
	space   memory.Scratch
}

// Encode implements raftwal.Codec.
func (c *leanCodec) Encode(l *raft.Log, w io.Writer) error {
	if b, ok := w.(*bytes.Buffer); ok && b.Len() == 0 {
		// Make the empty buffer use the borrowed memory.
		*b = *bytes.NewBuffer(c.space.Take(len(l.Data) + len(l.Extensions) + entryOverhead))
	}
	return c.BinaryCodec.Encode(l, w)
}

// StoreLog implements raft.LogStore.
func (s walStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (s walStore) StoreLogs(logs []*raft.Log) error {
	s.codec.storing.Lock()
	defer s.codec.storing.Unlock()
	defer s.codec.space.Release()
	return s.WAL.StoreLogs(logs)
}
