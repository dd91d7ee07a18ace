package agent

import (
	"cmp"
	"time"
)

const (
	// quietAbsence is the time without a leader that is not worth a warning, because an election
	// can take as long.
	quietAbsence = 2 * time.Second
	// absenceReminder is the time between two warnings about one absence.
	absenceReminder = time.Minute
)

// absence is a period in which the agent has no leader, including the period after its start.
type absence struct {
	since  time.Time // zero while the agent has a leader
	warned time.Time // of the newest warning; zero before the first one
	cause  error     // of the newest failure of a stream; can be nil
}

// recordFailure records why a stream has failed. The caller must not hold the lock.
func (g *Agent) recordFailure(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.absence.since, g.absence.cause = cmp.Or(g.absence.since, time.Now()), err
}

// warnOfAbsence logs that the agent has no leader, if a warning is due. The caller must hold the
// lock.
func (g *Agent) warnOfAbsence(now time.Time) {
	a := &g.absence
	if !g.cfg.LogAbsence || a.since.IsZero() || now.Sub(a.since) < quietAbsence || now.Sub(a.warned) < absenceReminder {
		return
	}
	a.warned = now
	g.cfg.Log.Warn("this worker cannot reach the farm, and keeps trying", "for", now.Sub(a.since).Round(time.Second), "running", g.running, "error", a.cause)
}

// endAbsence records that a leader has accepted the agent. The caller must hold the lock.
func (g *Agent) endAbsence() {
	if !g.absence.warned.IsZero() {
		g.cfg.Log.Info("this worker has reached the farm", "after", time.Since(g.absence.since).Round(time.Second))
	}
	g.absence = absence{}
}
