package leases

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

// A batch is the leader's message to one worker of a fast-path run. Its field Order says whether
// the worker must run a superstep, repeat its answer, or end or abandon the run.

// batchLink is a Link that encodes batches itself, so that large ones do not hold up the
// SessionTable. Later instructions may overtake a batch that runs a superstep, but not one that
// ends a fast-path run. Nobody may change a batch after PushBatch.
type batchLink interface{ PushBatch(*superstep.Batch) }

// sendBatch sends a batch to the worker. For a plain Link, it cuts the batch into pieces itself.
func (s *Session) sendBatch(b *superstep.Batch) {
	if link, ok := s.link.(batchLink); ok {
		link.PushBatch(b)
		return
	}
	for data, rest := range superstep.Pieces(b.Encode()) {
		s.link.Push(&api.Instruction{Do: &api.Instruction_Piece{Piece: &api.WavePiece{Data: data, Rest: rest}}})
	}
}

// repeatBatches sends a new session the batches whose answers are missing, and ends their fast-path
// runs. The earlier stream may have lost the batch or the answer. superstep.Repeat lets the worker
// recognise a batch that it has run, so that it makes no call twice.
func (s *Session) repeatBatches(now time.Time) {
	for _, run := range s.fastPaths.all() {
		home := run.byWorker[s.worker]
		if home == nil || home.incarnation != s.incarnation || !home.isAwaited {
			continue
		}
		repeated := *home.pendingBatch
		repeated.Order = superstep.Repeat
		s.sendBatch(&repeated)
		if run.isRunning() {
			run.end(now)
		}
	}
}

// sendFastPathEnd tells a worker that a fast-path run has ended. It does so once on each stream,
// before the first task that reports the results of that run. The last superstep comes from the
// state, so a new leader can tell it too, and no worker hears of an end that the log lacks.
func (s *Session) sendFastPathEnd(workingCopy record.WorkingCopy, round uint64) {
	run := s.fastPaths.getOrAdd(workingCopy.ReportsFastPath)
	run.Number = workingCopy.ReportsFastPath // the run can be new to this leader
	run.stage = ended
	if run.endSentTo[s] {
		return
	}
	run.endSentTo[s] = true
	last := superstep.Place{FastPath: workingCopy.ReportsFastPath, Round: round, Superstep: workingCopy.LastSuperstep}
	s.sendBatch(&superstep.Batch{Place: last, Order: superstep.End, Unheard: workingCopy.Unheard})
}
