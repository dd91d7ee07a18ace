package agent

import (
	"time"

	"farm/internal/agent/attempts"
)

// EndBy sets Config.Ends. A leader learns of it only from the next Hello. The caller must not hold
// the lock.
func (g *Agent) EndBy(t time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cfg.Ends = t
	g.signalDrain()
}

// MoveEnd adds d to Config.Ends, which must be set, and to the time that remains of a drain. The
// agent then opens a new stream, whose Hello tells the leader. The caller must not hold the lock.
func (g *Agent) MoveEnd(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cfg.Ends, g.drainEnds, g.endMoved = g.cfg.Ends.Add(d), g.drainEnds.Add(d), true
	g.signalDrain()
}

// lifetime returns the time until Config.Ends as in api.Hello, where 0 means no limit. The caller
// must hold the lock.
func (g *Agent) lifetime() int64 {
	if g.cfg.Ends.IsZero() {
		return 0
	}
	return int64(max(time.Until(g.cfg.Ends), 1)) // 0 would mean no limit
}

// outlasts reports whether an attempt has a stated duration that reaches beyond Config.Ends. The
// leader checks that too, but the attempt may have waited since. The caller must hold the lock.
func (g *Agent) outlasts(a *attempts.Attempt) bool {
	return a.Assign.Duration > 0 && !g.cfg.Ends.IsZero() && a.Assign.Duration > g.lifetime()
}

// waitWithinDrain is like waitUntil, but gives up at the end of the drain or at Config.Ends. Both
// can change meanwhile.
func (g *Agent) waitWithinDrain(done func() bool) (ok bool) {
	var limit time.Time // as the last check has seen it
	// Each pass waits until the last seen limit. The first pass has the zero limit, and only reads
	// the real one.
	for changed := true; changed && !ok; {
		g.waitUntil(time.Until(limit), func() bool {
			current := g.drainEnds
			if !g.cfg.Ends.IsZero() && g.cfg.Ends.Before(current) {
				current = g.cfg.Ends
			}
			ok, changed, limit = done(), !current.Equal(limit), current
			return ok || changed
		})
	}
	return ok
}
