package leases

import (
	"fmt"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/base/wire"
	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

// A worker sends its answer to a superstep in pieces, because an answer can have many megabytes.
// The leader reserves memory at the first piece, and decodes the answer after the last.

// maxLostReason is the greatest length of superstep.Answer.Lost in a command, in characters.
const maxLostReason = 300

// arrivingAnswer is the answer whose pieces a stream is receiving.
type arrivingAnswer struct {
	joiner    superstep.Joiner
	isPartial bool // further pieces follow
	isSkipped bool // the leader does not want them
	reserved  int  // its part of the memory budget; only this field needs the lock of the SessionTable
}

// ReceivePieces handles the pieces of answers in a message of a worker. It returns commands like
// Review. After an error, the caller must end the stream.
//
// Copying and decoding can take long. So the caller must not hold the lock that guards the
// SessionTable, and passes it instead. Only one goroutine for each session may call ReceivePieces.
func (r *SessionTable) ReceivePieces(x *Session, pieces []*api.WavePiece, now time.Time, lock sync.Locker) ([]record.Command, error) {
	var out []record.Command
	for _, piece := range pieces {
		if piece.GetRest() > maxAnswer { // Rest is the size of the following pieces
			return out, superstep.ErrPieces
		}
		if piece.GetRest() > 0 && !x.arriving.isPartial {
			lock.Lock()
			if c := x.admitAnswer(piece, now); c != nil {
				out = append(out, c)
			}
			lock.Unlock()
		}
		whole, err := x.arriving.join(piece)
		if err != nil {
			return out, err
		}
		if whole == nil {
			continue
		}
		a, err := superstep.DecodeAnswer(whole)
		if err != nil {
			return out, fmt.Errorf("the answer to a wave is invalid: %w", err)
		}
		size := memoryOf(a, len(whole))
		lock.Lock()
		x.fastPaths.release(&x.arriving.reserved)
		if c := x.handleAnswer(a, size, now); c != nil {
			out = append(out, c)
		}
		lock.Unlock()
	}
	return out, nil
}

// join returns an answer after its last piece, unless the leader skips it.
func (in *arrivingAnswer) join(piece *api.WavePiece) ([]byte, error) {
	in.isPartial = piece.GetRest() > 0
	if in.isSkipped {
		in.isSkipped = in.isPartial // the skipping ends with the last piece
		return nil, nil
	}
	return in.joiner.Add(piece.GetData(), piece.GetRest(), maxAnswer)
}

// admitAnswer handles the first of several pieces. It reserves the memory for the whole answer, or
// marks the answer as skipped if it is not awaited or does not fit. It returns a command that the
// caller must propose, or nil.
func (x *Session) admitAnswer(first *api.WavePiece, now time.Time) *record.AdvanceFastPath {
	place := superstep.ReadPlace(wire.NewReader(first.Data))
	p, h := x.fastPathOf(place.FastPath)
	if p == nil || !p.awaits(h, place) {
		x.arriving.isSkipped = true
		return nil
	}
	if x.fastPaths.reserve(&x.arriving.reserved, len(first.Data)+int(first.Rest)) {
		return nil
	}
	x.arriving.isSkipped = true
	p.refuseAnswer(now)
	return p.nextCommand(now)
}

// fastPathOf returns an active fast-path run and its record of the session's worker, or nil if the
// session takes no part in that run.
func (x *Session) fastPathOf(number uint64) (*fastPath, *homeWorker) {
	p := x.fastPaths.byNumber[number]
	if p == nil || !p.isRunning() {
		return nil, nil
	}
	h := p.byWorker[x.worker]
	if h == nil || x.fastPaths.sessionOf(h) != x {
		return nil, nil
	}
	return p, h
}

// handleAnswer passes a whole answer to its fast-path run. It returns a command that the caller
// must propose, or nil.
func (x *Session) handleAnswer(a *superstep.Answer, size int, now time.Time) *record.AdvanceFastPath {
	x.fastPaths.now = now
	p, h := x.fastPathOf(a.FastPath)
	switch {
	case p == nil:
		return nil
	case a.Lost != "":
		p.lose(fmt.Sprintf("worker %s has lost the variables of the loop: %.*s", x.worker, maxLostReason, a.Lost))
	case p.awaits(h, a.Place):
		p.takeAnswer(h, a, size, now)
	default:
		p.lose("worker " + x.worker + " has answered a wave out of turn")
	}
	return p.nextCommand(now)
}
