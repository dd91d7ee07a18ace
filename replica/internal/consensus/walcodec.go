package consensus

import (
	"bytes"
	"io"
	"sync"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"

	"farm/internal/base/memory"
)

// scratchCodec is raft-wal's own codec, but encodes into reused memory. raft-wal passes Encode a
// new, empty buffer for each entry, and copies its content before StoreLogs returns. So Encode
// backs the buffer with scratch memory, and walStore.StoreLogs releases that memory after each
// call.
type scratchCodec struct {
	raftwal.BinaryCodec

	storing sync.Mutex // held during walStore.StoreLogs; guards space
	space   memory.Scratch
}

// Encode implements raftwal.Codec.
func (c *scratchCodec) Encode(l *raft.Log, w io.Writer) error {
	if b, ok := w.(*bytes.Buffer); ok && b.Len() == 0 {
		// Make the empty buffer use the scratch memory.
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
