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
	// seenTime is the time for which a node trusts its last look at the files of a value. Thousands
	// of submissions in a row can have the same program.
	seenTime = 100 * time.Millisecond
	// lossSearchTime limits the time for which IsLost asks other nodes.
	lossSearchTime = time.Second
)

// seenValues has the values whose files were on the disk a moment ago, by the hash of their hashes.
type seenValues struct {
	mu    sync.Mutex
	since time.Time
	ids   map[chunk.Hash]bool
}

func (s *seenValues) has(id chunk.Hash) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ids[id] && time.Since(s.since) < seenTime
}

func (s *seenValues) add(id chunk.Hash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.since) >= seenTime {
		s.since, s.ids = time.Now(), map[chunk.Hash]bool{}
	}
	s.ids[id] = true
}

// NeedsAgain reports whether a sender must send some attachments again although the state knows
// their hashes. a can be nil.
func (n *Values) NeedsAgain(a *api.Attachments) bool {
	if a == nil {
		return false
	}
	for _, x := range a.Program {
		if n.lacksFiles(x.GetContent()) {
			return true
		}
	}
	// PlainShared and PlainInput are copies without file attributes, from clients of release 0.11.
	return n.lacksFiles(a.Shared) || n.lacksFiles(a.Input) || n.lacksFiles(a.PlainShared) || n.lacksFiles(a.PlainInput)
}

func (n *Values) lacksFiles(m *api.Manifest) bool {
	if m.GetSize() < chunk.MinBytes { // so short a value is in the log, and has no file
		return false
	}
	id := chunk.HashOf(m.Hashes)
	if n.seen.has(id) {
		return false
	}
	hashes, _ := chunk.ParseHashes(m.Hashes) // the conversion of the request refuses a malformed manifest
	if len(n.copies.Absent(hashes)) > 0 {
		return true
	}
	n.seen.add(id)
	return false
}

// IsLost reports whether a chunk of a value is known to be on no disk. m can be nil.
func (n *Values) IsLost(m *chunk.Manifest) bool {
	if m == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, lossSearchTime)
	defer cancel()
	return transfer.IsLost(n.ReadChunks(ctx, n.copies.Absent(m.Chunks), func(chunk.Hash, []byte) {}))
}

// HasLosses reports whether this node has sought any chunk on the other nodes in vain.
func (n *Values) HasLosses() bool { return n.copies.HasLosses() }
