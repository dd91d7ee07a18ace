package leases

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

// batchLink is a Link that encodes batches itself, so that large ones do not hold up the
// SessionTable. Later instructions may pass a batch that runs a superstep, but not the end of a
// fast-path run. Nobody changes a batch.
type batchLink interface{ PushBatch(*superstep.Batch) }

func (x *Session) sendBatch(b *superstep.Batch) {
	if link, ok := x.link.(batchLink); ok {
		link.PushBatch(b)
		return
	}
	for data, rest := range superstep.Pieces(b.Encode()) {
		x.link.Push(&api.Instruction{Do: &api.Instruction_Piece{Piece: &api.WavePiece{Data: data, Rest: rest}}})
	}
}

// repeatBatches sends a new session the batches whose answers are missing, and ends their fast-path
// runs. The earlier stream may have lost the batch or the answer. The order Repeat lets the worker
// recognise a batch that it has run, so that it makes no call twice.
func (x *Session) repeatBatches(now time.Time) {
	for _, p := range x.fastPaths.all() {
		h := p.byWorker[x.worker]
		if h == nil || h.incarnation != x.incarnation || !h.isAwaited {
			continue
		}
		repeated := *h.unheard
		repeated.Order = superstep.Repeat
		x.sendBatch(&repeated)
		if p.isRunning() {
			p.end(now)
		}
	}
}

// tellEnd tells a worker that a fast-path run has ended. It does so once on each stream, before the
// first task that reports the results of that run. The last superstep comes from the state, so a
// new leader can tell it too, and no worker hears of an end that the log lacks.
func (x *Session) tellEnd(d record.WorkingCopy, round uint64) {
	p := x.fastPaths.find(d.ReportsFastPath)
	p.Number, p.stage = d.ReportsFastPath, ended
	if p.toldEnd[x] {
		return
	}
	p.toldEnd[x] = true
	last := superstep.Place{FastPath: d.ReportsFastPath, Round: round, Superstep: d.LastSuperstep}
	x.sendBatch(&superstep.Batch{Place: last, Order: superstep.End, Unheard: d.Unheard})
}
