package agent

import (
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
)

// A worker can ask the farm to keep waiting for its attempts while the worker is unreachable
// (--patience). The farm then does not start these attempts elsewhere at once.

// recordMessage records that a message of the leader has arrived, and how long the farm will wait
// for attempts. The caller must hold the lock.
func (a *Agent) recordMessage(m *api.ToWorker, now time.Time) {
	a.heardAt = now
	for _, instruction := range m.Instructions {
		switch do := instruction.Do.(type) {
		case *api.Instruction_Welcome:
			a.patience = 0 // a new stream has no patience until its leader confirms one
		case *api.Instruction_Patience:
			a.patience = time.Duration(do.Patience)
		}
	}
}

// warnUnanswered tells the leader that its answers to heartbeats do not arrive. The agent closes
// the connection after half a lease, and the leader must not conclude that the worker is dead. The
// caller must hold the lock.
func (a *Agent) warnUnanswered(now time.Time) {
	silence := min(now.Sub(a.heardAt), now.Sub(a.warnedAt))
	if a.cfg.Echo && a.connected && silence > a.lease/3 {
		a.warnedAt = now
		a.outbox.Add(func(m *api.FromWorker) { m.Unanswered = true })
	}
}

// Awaited reports whether the farm still waits for a running attempt, although the agent has lost
// the leader. The farm waits as long as the attempt had run before that loss, up to
// Config.Patience. The caller must hold the lock.
func (a *Agent) Awaited(attempt *attempts.Attempt) bool {
	if a.awaySince.IsZero() {
		return false
	}
	ranBeforeLoss := a.awaySince.Sub(attempt.Started)
	return time.Since(a.awaySince) < min(ranBeforeLoss, a.patience)
}

// endPatience makes Awaited false, because the agent will not connect again.
func (a *Agent) endPatience() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.patience = 0
}
