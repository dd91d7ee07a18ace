package leases

import (
	"slices"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A lost worker that connects again can resume its attempts, as long as no other attempts have
// replaced them. So the leader must not send that worker a revocation: the instruction could wait
// in a frozen connection, and make the worker drop its attempts just before it connects again. The
// leader ends the session instead.

// maxHeld limits the attempts that a worker can resume, and with them the size of its WorkerUp.
const maxHeld = 4 * record.MaxSlots

// Held returns the attempts that a connecting worker has begun and could resume.
func Held(hello *api.Hello) (held []record.AttemptRef) {
	for _, a := range hello.Began[:min(len(hello.Began), maxHeld)] {
		held = append(held, record.AttemptRef{Task: a.GetTask(), Number: a.GetAttempt()})
	}
	return held
}

// lostSinceHello reports whether a worker has lost an attempt after its WorkerUp, the command
// that has recorded its Hello. The worker then needs another WorkerUp to resume the attempt.
func lostSinceHello(state *scheduler.State, hello *api.Hello) bool {
	return slices.ContainsFunc(Held(hello), func(a record.AttemptRef) bool {
		return state.IsLive(a.Task) && state.Task(a.Task).Resumable(hello.Worker, hello.Incarnation, a.Number)
	})
}

// giveUp ends the stream of a worker that has lost attempts.
func (s *Session) giveUp() {
	s.givenUp = true
	s.link.End(ErrGivenUp)
}

// handleRevocation tells the worker to abandon a revoked attempt. If the worker could still resume
// the attempt, handleRevocation ends the session instead.
func (s *Session) handleRevocation(effect *record.Effect) {
	if effect.Task.Resumable(effect.Worker, effect.Incarnation, effect.Attempt) {
		s.giveUp()
		return
	}
	s.revoke(effect.Task.ID, effect.Attempt, effect.Namespace)
}
