package worker

import (
	"cmp"
	"fmt"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/headroom"
	"farm/internal/base/wire"
	"farm/internal/base/wire/changes"
	"farm/internal/base/wire/frame"
	"farm/internal/chunk"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// A child sends a patch in place of a large item that it has changed in part. The worker applies
// the patch to its list of chunks, and hashes only the chunks that differ. Package track explains
// where patches come from.

// itemPatch is the change of a large item.
type itemPatch struct {
	baseBytes int // size of the base, which is the item before the change
	edits     changes.Patch
}

func appendItemPatch(b []byte, p itemPatch) []byte {
	b = wire.AppendUint(b, uint64(p.baseBytes))
	b = wire.AppendUint(b, uint64(len(p.edits)))
	for _, e := range p.edits {
		b = wire.AppendUint(b, uint64(e.From))
		b = wire.AppendUint(b, uint64(e.To))
		b = wire.AppendBytes(b, e.Bytes)
	}
	return b
}

func readItemPatches(r *wire.Reader) map[string]itemPatch {
	return frame.ReadMap(r, func() itemPatch {
		p := itemPatch{baseBytes: int(r.Uint())}
		for range r.Count() {
			p.edits = append(p.edits, changes.Edit{From: int(r.Uint()), To: int(r.Uint()), Bytes: r.Bytes()})
		}
		return p
	})
}

// usePatches runs in the child. It replaces large items of the delta by their patches, unless a
// patch has half of its item or more.
func (resp *response) usePatches(patches map[string]changes.Patch) {
	for key, edits := range patches {
		size := len(resp.delta.Put[key])
		baseBytes := size - edits.Growth()
		if min(size, baseBytes) >= chunk.LargeBytes && edits.NewBytes() < size/2 {
			delete(resp.delta.Put, key)
			resp.patches = putItem(resp.patches, key, itemPatch{baseBytes: baseBytes, edits: edits})
		}
	}
}

// fetchBases fetches the items that a response patches, if the worker has dropped their chunks to
// save memory.
func (e *cellExecutor) fetchBases(p *process, cr *childRequest, resp *response) error {
	var bases map[string]*attempts.LargeItem
	for key := range resp.patches {
		if base := cr.largeItems[key]; base != nil && base.Chunks() == nil {
			bases = putItem(bases, key, base)
		}
	}
	if bases == nil {
		return nil
	}
	interrupted := func() bool { return p.link.End() != subprocess.NotInterrupted }
	return e.Agent.FetchItems(e.runContext, cr.attempt.Attempt, bases, interrupted)
}

// applyPatches applies the patches of a response, and puts the new items into resp.patched. If a
// patch is invalid, the response gets a failure. The error is a *headroom.Error.
func (e *cellExecutor) applyPatches(p *process, resp *response, cr *childRequest) error {
	bases := cr.largeItems
	var chunkBytes int64 // estimated size of the chunks that the patches change
	var editBytes int64  // new bytes in the patches themselves
	for key, patch := range resp.patches {
		if base := bases[key]; base != nil {
			chunkBytes += base.PatchBytes(patch.edits)
			editBytes += int64(patch.edits.NewBytes())
		}
	}
	resp.reservedBytes = p.link.ReserveMore(e.Budget, resp.reservedBytes, chunkBytes)
	if len(resp.patches) == 0 {
		return nil
	}
	if err := cmp.Or(p.budgetEntry.Receive(chunkBytes+editBytes, editBytes), headroom.Check(chunkBytes)); err != nil {
		return err
	}
	for key, patch := range resp.patches {
		// Patch returns nil for a missing base too.
		item := bases[key].Patch(patch.edits, chunk.Long)
		if item == nil || bases[key].Size() != patch.baseBytes {
			resp.failure = &outcome.Failure{Kind: outcome.Internal, Message: fmt.Sprintf("the cell's process has sent an invalid change of %.64q", key)}
			resp.retireChild = true
			return nil
		}
		resp.patched = putItem(resp.patched, key, item)
	}
	return nil
}

// changes returns all changes of the task's own namespace.
func (resp *response) changes(cr *childRequest) attempts.ItemDelta {
	d := attempts.ItemDelta{Put: resp.delta.Put, Delete: resp.delta.Delete, Cutting: chunk.Long, Bases: cr.largeItems}
	for key, item := range resp.patched {
		d.PutLarge(key, item)
	}
	return d
}
