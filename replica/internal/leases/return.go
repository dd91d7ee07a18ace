package leases

import (
	"errors"
	"slices"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The attempts of a lost worker can continue when it returns. Until then nothing may tell the
// worker that they are void: an instruction that waits in a frozen connection would arrive just
// before the return. So the leader ends the session instead.

// ErrStopped is the reason for the end of a session if an operator has stopped its worker.
var ErrStopped = errors.New("an operator has stopped this worker")

// maxHeld limits the attempts that a worker can resume, and with them the size of its WorkerUp.
const maxHeld = 4 * record.MaxSlots

// Held returns the attempts that a connecting worker has begun and could resume.
func Held(h *api.Hello) (held []record.AttemptRef) {
	for _, a := range h.Began[:min(len(h.Began), maxHeld)] {
		held = append(held, record.AttemptRef{Task: a.GetTask(), Number: a.GetAttempt()})
	}
	return held
}

// lostSinceHello reports whether a worker has lost an attempt after its WorkerUp, so that it needs
// another WorkerUp to resume the attempt.
func lostSinceHello(s *scheduler.State, h *api.Hello) bool {
	return slices.ContainsFunc(Held(h), func(a record.AttemptRef) bool {
		return s.IsLive(a.Task) && s.Task(a.Task).Resumable(h.Worker, h.Incarnation, a.Number)
	})
}

// giveUp ends the stream of a worker that has lost attempts.
func (x *Session) giveUp() {
	x.givenUp = true
	x.link.End(ErrGivenUp)
}

// followRevocation tells the worker that an attempt is void, unless the attempt may still continue.
func (x *Session) followRevocation(e *record.Effect) {
	if e.Task.Resumable(e.Worker, e.Incarnation, e.Attempt) {
		x.giveUp()
		return
	}
	x.revoke(e.Task.ID, e.Attempt, e.Namespace)
}

// justWoke reports whether the leader has recently woken from a suspension that was longer than a
// lease. Workers have left it meanwhile, and need as much time to find it again as they have for a
// new leader.
func (v *review) justWoke() bool {
	return v.patience.now < v.patience.awakeAt
}
