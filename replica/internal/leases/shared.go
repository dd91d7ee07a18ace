package leases

import (
	"fmt"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// MaxSharedBytes limits the namespaces of one transaction together, without their large values. The
// worker receives them with each attempt.
const MaxSharedBytes = 32 << 20

// itemBytes is the size of an item in a message without its key and value.
const itemBytes = 16

// PinnedFunc returns namespaces as they were at a pinned log index, or nil if the node has not kept
// that index.
type PinnedFunc func(index uint64, names []string) *scheduler.State

// sharedNamespaces returns the content of the namespaces of a transaction, or names the attempt
// from which the worker gets it.
func (x *Session) sharedNamespaces(s *scheduler.State, t *record.Task) *api.Shared {
	// InAdvance means that t was assigned while an earlier transaction with the same namespaces
	// ran. That is its predecessor, from whose result the worker continues.
	out := &api.Shared{Own: t.Namespace, InAdvance: t.InAdvance()}
	if before := t.Predecessor(); before != nil {
		out.Follows = &api.AttemptRef{Task: before.ID, Attempt: before.Attempt}
		return out
	}
	names, size := t.Namespaces(), uint64(0)
	if index := apiconv.ReadAt(t); index != 0 {
		// The task reads an earlier state, which replaces s from here on.
		present := s
		s = nil
		if x.pinned != nil {
			// A member of a running loop shows its last whole round.
			s = x.pinned(index, names).AfterRounds(names, present.Membership)
		}
		if s == nil {
			out.Refusal = fmt.Sprintf("the task reads log index %d, which the leader has not kept: read again", index)
			return out
		}
	}
	for _, name := range names {
		if n := s.Namespace(name); n != nil {
			// A large value travels only as the hashes of its chunks.
			size += n.Bytes - n.ChunkedBytes + n.Items*itemBytes + n.ChunkedBytes/chunk.MinBytes*chunk.HashBytes
		}
	}
	if size > MaxSharedBytes {
		out.Refusal = fmt.Sprintf("the namespaces of the task hold %d bytes of declarations and small values, the limit is %d", size, MaxSharedBytes)
		return out
	}
	for _, name := range names {
		out.Namespaces = append(out.Namespaces, &api.SharedNamespace{Stamp: apiconv.ContentVersion(s, name), Items: itemsSince(s, name, 0)})
	}
	return out
}

// itemsSince returns the items of a namespace that have changed after a version.
func itemsSince(s *scheduler.State, name string, version uint64) (items []*api.Item) {
	s.StoredItems(name, version, func(it record.Item, v uint64) {
		items = append(items, &api.Item{Key: it.Key, Value: it.Value, Version: v, Parts: transfer.EncodeManifest(it.Manifest)})
	})
	return items
}
