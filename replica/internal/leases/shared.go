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

// A transaction is a cell that imports namespaces, which protobuf calls shared. It can run on any
// worker, so each of its assignments brings the items of all its namespaces.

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
func (s *Session) sharedNamespaces(state *scheduler.State, task *record.Task) *api.Shared {
	// InAdvance means that the task was assigned while an earlier transaction with the same
	// namespaces ran. That is its predecessor, from whose result the worker continues.
	shared := &api.Shared{Own: task.Namespace, InAdvance: task.InAdvance()}
	if predecessor := task.Predecessor(); predecessor != nil {
		shared.Follows = &api.AttemptRef{Task: predecessor.ID, Attempt: predecessor.Attempt}
		return shared
	}
	names := task.Namespaces()
	if index := apiconv.ReadAt(task); index != 0 { // the task reads an earlier state
		state = s.pinnedState(state, index, names)
		if state == nil {
			shared.Refusal = fmt.Sprintf("the task reads log index %d, which the leader has not kept: read again", index)
			return shared
		}
	}
	var size uint64
	for _, name := range names {
		if ns := state.Namespace(name); ns != nil {
			// A large value travels only as the hashes of its chunks.
			maxChunks := ns.ChunkedBytes / chunk.MinBytes
			size += ns.Bytes - ns.ChunkedBytes + ns.Items*itemBytes + maxChunks*chunk.HashBytes
		}
	}
	if size > MaxSharedBytes {
		shared.Refusal = fmt.Sprintf("the namespaces of the task hold %d bytes of declarations and small values, the limit is %d", size, MaxSharedBytes)
		return shared
	}
	for _, name := range names {
		shared.Namespaces = append(shared.Namespaces, &api.SharedNamespace{Stamp: apiconv.ContentVersion(state, name), Items: itemsSince(state, name, 0)})
	}
	return shared
}

// pinnedState returns the named namespaces as they were at a log index, or nil if the node has not
// kept that index. A member of a running loop shows its last whole round.
func (s *Session) pinnedState(present *scheduler.State, index uint64, names []string) *scheduler.State {
	if s.pinned == nil {
		return nil
	}
	return s.pinned(index, names).AfterRounds(names, present.Membership)
}

// itemsSince returns the items of a namespace that have changed after a version. Version 0 selects
// all items.
func itemsSince(state *scheduler.State, name string, version uint64) (items []*api.Item) {
	state.StoredItems(name, version, func(item record.Item, itemVersion uint64) {
		items = append(items, &api.Item{Key: item.Key, Value: item.Value, Version: itemVersion, Parts: transfer.EncodeManifest(item.Manifest)})
	})
	return items
}
