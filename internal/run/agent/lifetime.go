package agent

import (
	"time"

	"farm/internal/run/agent/attempts"
)

// EndBy sets Config.Ends. A leader learns of it only from the next Hello. The caller must not hold the lock.
func (g *Agent) EndBy(t time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cfg.Ends = t
	g.signalDrain()
}

// lifetime returns the time until Config.Ends as in api.Hello, where 0 means no limit. The caller must hold
// the lock.
func (g *Agent) lifetime() int64 {
	if g.cfg.Ends.IsZero() {
		return 0
	}
	return int64(max(time.Until(g.cfg.Ends), 1))
}

// outlasts reports whether an attempt has a stated duration that reaches beyond Config.Ends. The leader checks
// that too, but the attempt may have waited since. The caller must hold the lock.
func (g *Agent) outlasts(a *attempts.Attempt) bool {
	return a.Assign.Duration > 0 && !g.cfg.Ends.IsZero() && a.Assign.Duration > g.lifetime()
}

// waitWithinLifetime is like waitUntil, but gives up at the earlier one of a deadline and Config.Ends, which can
// change meanwhile.
func (g *Agent) waitWithinLifetime(deadline time.Time, done func() bool) (ok bool) {
	var ends time.Time // as the last check has seen it
	for changed := true; changed && !ok; {
		limit := deadline
		if !ends.IsZero() && ends.Before(limit) {
			limit = ends
		}
		g.waitUntil(time.Until(limit), func() bool {
			ok, changed, ends = done(), !g.cfg.Ends.Equal(ends), g.cfg.Ends
			return ok || changed
		})
	}
	return ok
}
