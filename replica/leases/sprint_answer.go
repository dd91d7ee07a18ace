package leases

import (
	"fmt"
	"sync"
	"time"

	"farm/api"
	"farm/internal/wire"
	"farm/internal/work/wave"
	"farm/scheduler"
)

// maxLostReason is the greatest length of wave.Answer.Lost in a command, in characters.
const maxLostReason = 300

// arrivingAnswer is the answer whose pieces a stream is receiving.
type arrivingAnswer struct {
	joiner    wave.Joiner
	isPartial bool // further pieces follow
	isSkipped bool // the leader does not want them
	reserved  int  // its part of the account; only this field needs the lock of the Roster
}

// ReceivePieces handles the pieces of answers in a message of a worker. It returns commands like Review. After an
// error, the caller must end the stream.
//
// Copying and decoding can take long. So the caller must not hold the lock that guards the Roster, and passes it
// instead. Only one goroutine for each session may call ReceivePieces.
func (r *Roster) ReceivePieces(x *Session, pieces []*api.WavePiece, now time.Time, lock sync.Locker) ([]scheduler.Command, error) {
	var out []scheduler.Command
	for _, piece := range pieces {
		whole, err := x.joinPiece(piece, now, lock)
		if err != nil {
			return out, err
		}
		if whole == nil {
			continue
		}
		a, err := wave.DecodeAnswer(whole)
		if err != nil {
			return out, fmt.Errorf("the answer to a wave is invalid: %w", err)
		}
		size := memoryOf(a, len(whole))
		lock.Lock()
		x.sprints.release(&x.arriving.reserved)
		if c := x.handleAnswer(a, size, now); c != nil {
			out = append(out, c)
		}
		lock.Unlock()
	}
	return out, nil
}

// joinPiece returns an answer after its last piece, unless the leader skips it.
func (x *Session) joinPiece(piece *api.WavePiece, now time.Time, lock sync.Locker) ([]byte, error) {
	in, rest := &x.arriving, piece.GetRest()
	if rest > maxAnswer {
		return nil, wave.ErrPieces
	}
	if !in.isPartial {
		in.isSkipped = false
		if rest > 0 {
			lock.Lock()
			in.isSkipped = !x.admitAnswer(piece.Data, len(piece.Data)+int(rest), now)
			lock.Unlock()
		}
	}
	in.isPartial = rest > 0
	if in.isSkipped {
		return nil, nil
	}
	return in.joiner.Add(piece.GetData(), rest, maxAnswer)
}

// admitAnswer reserves the memory for an answer of several pieces, and reports whether the leader wants it.
func (x *Session) admitAnswer(head []byte, size int, now time.Time) bool {
	place := wave.ReadPlace(wire.NewReader(head))
	p, h := x.sprintOf(place.Sprint)
	if p == nil || !p.awaits(h, place) {
		return false
	}
	if !x.sprints.reserve(&x.arriving.reserved, size) {
		p.refuseAnswer(now)
		return false
	}
	return true
}

// sprintOf returns a running sprint and its holder for the worker, or nil if the session has no part in it.
func (x *Session) sprintOf(number uint64) (*sprint, *holder) {
	p := x.sprints.byNumber[number]
	if p == nil || !p.isRunning() {
		return nil, nil
	}
	h := p.byWorker[x.worker]
	if h == nil || x.sprints.sessionOf(h) != x {
		return nil, nil
	}
	return p, h
}

// handleAnswer returns the command that an answer makes due, or nil.
func (x *Session) handleAnswer(a *wave.Answer, size int, now time.Time) *scheduler.AdvanceSprint {
	x.sprints.now = now
	p, h := x.sprintOf(a.Sprint)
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
