package values

import (
	"context"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// The state can list a chunk whose file has disappeared from the disks. The functions here detect
// that, so that a sender uploads the chunk again or a reader learns of the loss.

const (
	// onDiskCacheTime is the time for which a node trusts its last look at the files of a value.
	// Thousands of submissions in a row can have the same program.
	onDiskCacheTime = 100 * time.Millisecond
	// lossSearchTime limits the time for which IsLost asks other nodes.
	lossSearchTime = time.Second
)

// onDiskCache has the values whose files were on the disk a moment ago. The ID of a value is the
// hash of the hashes in its manifest. All entries expire together.
type onDiskCache struct {
	mu    sync.Mutex
	since time.Time // when ids was created
	ids   map[chunk.Hash]bool
}

func (s *onDiskCache) has(id chunk.Hash) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ids[id] && time.Since(s.since) < onDiskCacheTime
}

func (s *onDiskCache) add(id chunk.Hash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.since) >= onDiskCacheTime {
		s.since, s.ids = time.Now(), map[chunk.Hash]bool{}
	}
	s.ids[id] = true
}

// NeedsAgain reports whether a sender must upload some of a task's programs or files again,
// although the state knows their hashes. The attachments can be nil.
func (v *Values) NeedsAgain(attached *api.Attachments) bool {
	if attached == nil {
		return false
	}
	for _, executable := range attached.Program {
		if v.lacksFiles(executable.GetContent()) {
			return true
		}
	}
	return v.lacksFiles(attached.Shared) || v.lacksFiles(attached.Input)
}

// lacksFiles reports whether the file of one of a value's chunks is not on this node's disk. m can
// be nil.
func (v *Values) lacksFiles(m *api.Manifest) bool {
	if m.GetSize() < chunk.MinBytes { // so short a value is in the log, and has no file
		return false
	}
	id := chunk.HashOf(m.Hashes)
	if v.onDisk.has(id) {
		return false
	}
	hashes, _ := chunk.ParseHashes(m.Hashes) // the conversion of the request refuses a malformed manifest
	if len(v.files.Absent(hashes)) > 0 {
		return true
	}
	v.onDisk.add(id)
	return false
}

// IsLost reports whether a chunk of a value is known to be on no disk. m can be nil.
func (v *Values) IsLost(m *chunk.Manifest) bool {
	if m == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(v.ctx, lossSearchTime)
	defer cancel()
	// A read of the absent chunks asks the other nodes for them.
	err := v.ReadChunks(ctx, v.files.Absent(m.Chunks), func(chunk.Hash, []byte) {})
	return transfer.IsLost(err)
}

// HasLosses reports whether this node has sought any chunk on the other nodes in vain.
func (v *Values) HasLosses() bool { return v.files.HasLosses() }
