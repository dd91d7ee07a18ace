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
	isSkipped bool // the leader discards the pieces of this answer
	reserved  int  // its part of the memory budget; only this field needs the lock of the SessionTable
}

// ReceivePieces handles the pieces of answers in a message of a worker. The caller must propose the
// returned commands, and pass the outcome of each to Reviewed. After an error, the caller must end
// the stream.
//
// Copying and decoding can take long. So the caller must not hold the lock that guards the
// SessionTable, and passes it instead. Only one goroutine for each session may call ReceivePieces.
func (t *SessionTable) ReceivePieces(session *Session, pieces []*api.WavePiece, now time.Time, lock sync.Locker) ([]record.Command, error) {
	var cmds []record.Command
	for _, piece := range pieces {
		if piece.GetRest() > maxAnswer { // Rest is the size of the following pieces
			return cmds, superstep.ErrPieces
		}
		isFirstOfSeveral := piece.GetRest() > 0 && !session.arrivingAnswer.isPartial
		if isFirstOfSeveral {
			lock.Lock()
			if cmd := session.admitAnswer(piece, now); cmd != nil {
				cmds = append(cmds, cmd)
			}
			lock.Unlock()
		}
		encoded, err := session.arrivingAnswer.join(piece)
		if err != nil {
			return cmds, err
		}
		if encoded == nil {
			continue
		}
		answer, err := superstep.DecodeAnswer(encoded)
		if err != nil {
			return cmds, fmt.Errorf("the answer to a wave is invalid: %w", err)
		}
		size := memoryOf(answer, len(encoded))
		lock.Lock()
		session.fastPaths.release(&session.arrivingAnswer.reserved)
		if cmd := session.handleAnswer(answer, size, now); cmd != nil {
			cmds = append(cmds, cmd)
		}
		lock.Unlock()
	}
	return cmds, nil
}

// join adds a piece, and returns the encoded answer if that piece was the last. It returns nil for
// earlier pieces, and for a skipped answer.
func (a *arrivingAnswer) join(piece *api.WavePiece) ([]byte, error) {
	a.isPartial = piece.GetRest() > 0
	if a.isSkipped {
		a.isSkipped = a.isPartial // the skipping ends with the last piece
		return nil, nil
	}
	return a.joiner.Add(piece.GetData(), piece.GetRest(), maxAnswer)
}

// admitAnswer handles the first of several pieces. It reserves the memory for the whole answer, or
// marks the answer as skipped if it is not awaited or does not fit. It returns a command that the
// caller must propose, or nil.
func (s *Session) admitAnswer(first *api.WavePiece, now time.Time) *record.AdvanceFastPath {
	place := superstep.ReadPlace(wire.NewReader(first.Data))
	run, home := s.fastPathOf(place.FastPath)
	if run == nil || !run.awaits(home, place) {
		s.arrivingAnswer.isSkipped = true
		return nil
	}
	size := len(first.Data) + int(first.Rest)
	if s.fastPaths.reserve(&s.arrivingAnswer.reserved, size) {
		return nil
	}
	s.arrivingAnswer.isSkipped = true
	run.endAsFull(now)
	return run.nextCommand(now)
}

// fastPathOf returns an active fast-path run and its record of the session's worker, or nil if the
// session takes no part in that run.
func (s *Session) fastPathOf(number uint64) (*fastPath, *homeWorker) {
	run := s.fastPaths.byNumber[number]
	if run == nil || !run.isRunning() {
		return nil, nil
	}
	home := run.byWorker[s.worker]
	if home == nil || s.fastPaths.sessionOf(home) != s {
		return nil, nil
	}
	return run, home
}

// handleAnswer passes a whole answer to its fast-path run. It returns a command that the caller
// must propose, or nil.
func (s *Session) handleAnswer(answer *superstep.Answer, size int, now time.Time) *record.AdvanceFastPath {
	s.fastPaths.now = now
	run, home := s.fastPathOf(answer.FastPath)
	switch {
	case run == nil:
		return nil
	case answer.Lost != "":
		run.loseStoreInterval(fmt.Sprintf("worker %s has lost the variables of the loop: %.*s", s.worker, maxLostReason, answer.Lost))
	case run.awaits(home, answer.Place):
		run.takeAnswer(home, answer, size, now)
	default:
		run.loseStoreInterval("worker " + s.worker + " has answered a wave out of turn")
	}
	return run.nextCommand(now)
}
