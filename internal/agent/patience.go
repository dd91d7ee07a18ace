package agent

import (
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
)

// A worker can ask the farm to keep waiting for its attempts while the worker is unreachable
// (--patience). The farm then does not start these attempts elsewhere at once.

// hear records that a message of the leader has arrived, and how long the farm will wait for
// attempts. The caller must hold the lock.
func (g *Agent) hear(m *api.ToWorker, now time.Time) {
	g.heardAt = now
	for _, i := range m.Instructions {
		switch do := i.Do.(type) {
		case *api.Instruction_Welcome:
			g.patience = 0 // a new stream has no patience until its leader confirms one
		case *api.Instruction_Patience:
			g.patience = time.Duration(do.Patience)
		}
	}
}

// warnUnanswered tells the leader that its answers to heartbeats do not arrive. The agent closes
// the connection after half a lease, and the leader must not conclude that the worker is dead. The
// caller must hold the lock.
func (g *Agent) warnUnanswered(now time.Time) {
	if g.cfg.Echo && g.connected && min(now.Sub(g.heardAt), now.Sub(g.warnedAt)) > g.lease/3 {
		g.warnedAt = now
		g.outbox.Add(func(m *api.FromWorker) { m.Unanswered = true })
	}
}

// Awaited reports whether the farm still waits for a running attempt, although the agent has lost
// the leader. The farm waits as long as the attempt had run before that loss, up to
// Config.Patience. The caller must hold the lock.
func (g *Agent) Awaited(a *attempts.Attempt) bool {
	return !g.awaySince.IsZero() && time.Since(g.awaySince) < min(g.awaySince.Sub(a.Started), g.patience)
}

// endPatience makes Awaited false, because the agent will not connect again.
func (g *Agent) endPatience() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.patience = 0
}
