package dispatch

import (
	"slices"
	"sync"

	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/replica/internal/background"
)

// outbox is the queue of the instructions for one worker. It has a quick lane and a slow lane.
//
// The slow lane exists for the batches of fast-path runs, which carry the messages of a superstep.
// A batch can have many megabytes, so it travels in pieces, and the instructions for other work
// pass it in the quick lane. But nothing may pass the batch that ends a fast-path run, because the
// tasks behind that end depend on it. Such a batch is a "fence": later instructions queue behind it
// in the slow lane, and are fences themselves.
type outbox struct {
	filled chan struct{} // signalled while there are instructions to take

	mu     sync.Mutex
	quick  []*api.Instruction // instructions that may pass the slow items
	slow   []slowItem         // batches, and the instructions behind a fence
	fences int                // items in slow that nothing may pass

	pieces []*api.Instruction // the unsent pieces of the batch that is on its way; only take uses it
}

// slowItem is either a batch, or an instruction that waits behind a fence.
type slowItem struct {
	batch       *superstep.Batch
	instruction *api.Instruction
}

// isFence reports whether later instructions must wait behind the item.
func (i slowItem) isFence() bool {
	return i.batch == nil || i.batch.Order == superstep.End || i.batch.Order == superstep.Abandon
}

// Push implements leases.Link.
func (o *outbox) Push(instruction *api.Instruction) {
	o.mu.Lock()
	if o.fences == 0 {
		o.quick = append(o.quick, instruction)
	} else {
		o.addSlow(slowItem{instruction: instruction})
	}
	o.mu.Unlock()
	background.Signal(o.filled)
}

// PushBatch queues a batch. take encodes it later, on the goroutine of the stream and outside all
// locks.
func (o *outbox) PushBatch(b *superstep.Batch) {
	o.mu.Lock()
	if b.Order == superstep.Abandon {
		// Drop the queued batches of the abandoned run, whose memory the leader no longer counts.
		o.slow = slices.DeleteFunc(o.slow, func(item slowItem) bool { return !item.isFence() && item.batch.FastPath == b.FastPath })
	}
	o.addSlow(slowItem{batch: b})
	o.mu.Unlock()
	background.Signal(o.filled)
}

func (o *outbox) addSlow(item slowItem) {
	o.slow = append(o.slow, item)
	if item.isFence() {
		o.fences++
	}
}

// take returns the next instructions, with at most one piece of a batch. It returns none if the
// queue is empty.
func (o *outbox) take() []*api.Instruction {
	readyForBatch := len(o.pieces) == 0
	out, batch := o.dequeue(readyForBatch)
	if batch != nil {
		for data, rest := range superstep.Pieces(batch.Encode()) {
			o.pieces = append(o.pieces, &api.Instruction{Do: &api.Instruction_Piece{Piece: &api.WavePiece{Data: data, Rest: rest}}})
		}
	}
	if len(o.pieces) > 0 {
		out = append(out, o.pieces[0])
		o.pieces = slices.Delete(o.pieces, 0, 1)
	}
	if len(o.pieces) > 0 {
		background.Signal(o.filled) // so that the stream returns for the next piece
	}
	return out
}

// dequeue removes the quick instructions. If readyForBatch is true, it also removes the slow items
// up to and including the first batch. A batch that is a fence has only one piece, so take returns
// it whole before any later instruction.
func (o *outbox) dequeue(readyForBatch bool) (out []*api.Instruction, batch *superstep.Batch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	out = o.quick
	o.quick = nil
	taken := 0
	for readyForBatch && batch == nil && taken < len(o.slow) {
		item := o.slow[taken]
		taken++
		if item.isFence() {
			o.fences--
		}
		if item.instruction != nil {
			out = append(out, item.instruction)
		}
		batch = item.batch
	}
	o.slow = slices.Delete(o.slow, 0, taken)
	if len(o.slow) > 0 {
		background.Signal(o.filled)
	}
	return out, batch
}
