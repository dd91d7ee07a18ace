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
func (a *Agent) recordFailure(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.absence.since = cmp.Or(a.absence.since, time.Now())
	a.absence.cause = err
}

// warnOfAbsence logs that the agent has no leader, if a warning is due. The caller must hold the
// lock.
func (a *Agent) warnOfAbsence(now time.Time) {
	away := &a.absence
	if !a.cfg.LogAbsence || away.since.IsZero() {
		return
	}
	if now.Sub(away.since) < quietAbsence || now.Sub(away.warned) < absenceReminder {
		return
	}
	away.warned = now
	a.cfg.Log.Warn("this worker cannot reach the farm, and keeps trying", "for", now.Sub(away.since).Round(time.Second), "running", a.running, "error", away.cause)
}

// endAbsence records that a leader has accepted the agent. The caller must hold the lock.
func (a *Agent) endAbsence() {
	if !a.absence.warned.IsZero() {
		a.cfg.Log.Info("this worker has reached the farm", "after", time.Since(a.absence.since).Round(time.Second))
	}
	a.absence = absence{}
}
