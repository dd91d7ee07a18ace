package dispatch

import (
	"slices"
	"sync"

	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/replica/internal/background"
)

// outbox is the queue of a worker's stream. The batch of a fast-path run can have many megabytes,
// so it travels in pieces, and the instructions for other work pass it. But nothing passes the end
// of a fast-path run, because the tasks behind that end depend on it. An item that nothing may pass
// is a fence.
type outbox struct {
	isFilled chan struct{} // signalled while there are instructions to take

	mu     sync.Mutex
	quick  []*api.Instruction // instructions that may pass the slow items
	slow   []slowItem         // batches, and the instructions behind a fence
	fences int                // items in slow that nothing may pass

	pieces []*api.Instruction // the rest of the batch that has left slow; only take uses it
}

// slowItem is a batch, or an instruction that waits behind one.
type slowItem struct {
	batch       *superstep.Batch
	instruction *api.Instruction
}

func (i slowItem) isFence() bool {
	return i.batch == nil || i.batch.Order == superstep.End || i.batch.Order == superstep.Abandon
}

// Push implements leases.Link.
func (o *outbox) Push(i *api.Instruction) {
	o.mu.Lock()
	if o.fences == 0 {
		o.quick = append(o.quick, i)
	} else {
		o.addSlow(slowItem{instruction: i})
	}
	o.mu.Unlock()
	background.Signal(o.isFilled)
}

// PushBatch lets the goroutine of the stream encode a batch, outside all locks.
func (o *outbox) PushBatch(b *superstep.Batch) {
	o.mu.Lock()
	if b.Order == superstep.Abandon { // the leader no longer counts the memory of that fast-path run
		o.slow = slices.DeleteFunc(o.slow, func(i slowItem) bool { return !i.isFence() && i.batch.FastPath == b.FastPath })
	}
	o.addSlow(slowItem{batch: b})
	o.mu.Unlock()
	background.Signal(o.isFilled)
}

func (o *outbox) addSlow(i slowItem) {
	o.slow = append(o.slow, i)
	if i.isFence() {
		o.fences++
	}
}

// take returns the next instructions, with at most one piece of a batch. It returns none if the
// queue is empty.
func (o *outbox) take() []*api.Instruction {
	out, batch := o.dequeue(len(o.pieces) == 0)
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
		background.Signal(o.isFilled)
	}
	return out
}

// dequeue removes the quick instructions. With takesSlow, it also removes the slow items up to and
// including the first batch. A batch that is a fence has only one piece, so take returns it whole
// before any later instruction.
func (o *outbox) dequeue(takesSlow bool) (out []*api.Instruction, batch *superstep.Batch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	out, o.quick = o.quick, nil
	count := 0
	for ; takesSlow && batch == nil && count < len(o.slow); count++ {
		i := o.slow[count]
		if i.isFence() {
			o.fences--
		}
		if i.instruction != nil {
			out = append(out, i.instruction)
		}
		batch = i.batch
	}
	o.slow = slices.Delete(o.slow, 0, count)
	if len(o.slow) > 0 {
		background.Signal(o.isFilled)
	}
	return out, batch
}
