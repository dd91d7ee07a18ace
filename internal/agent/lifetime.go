package agent

import (
	"time"

	"farm/internal/agent/attempts"
)

// EndBy sets Config.Ends. A leader learns of it only from the next Hello. The caller must not hold
// the lock.
func (a *Agent) EndBy(t time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cfg.Ends = t
	a.signalDrain()
}

// MoveEnd adds d to Config.Ends, which must be set, and to the time that remains of a drain. The
// agent then opens a new stream, whose Hello tells the leader. The caller must not hold the lock.
func (a *Agent) MoveEnd(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cfg.Ends = a.cfg.Ends.Add(d)
	a.drainEnds = a.drainEnds.Add(d)
	a.lifetimeChanged = true
	a.signalDrain()
}

// lifetime returns the time until Config.Ends as in api.Hello, where 0 means no limit. The caller
// must hold the lock.
func (a *Agent) lifetime() int64 {
	if a.cfg.Ends.IsZero() {
		return 0
	}
	return int64(max(time.Until(a.cfg.Ends), 1)) // 0 would mean no limit
}

// outlasts reports whether an attempt has a stated duration that reaches beyond Config.Ends. The
// leader checks that too, but the attempt may have waited since. The caller must hold the lock.
func (a *Agent) outlasts(attempt *attempts.Attempt) bool {
	return attempt.Assign.Duration > 0 && !a.cfg.Ends.IsZero() && attempt.Assign.Duration > a.lifetime()
}

// waitWithinDrain is like waitUntil, but gives up at the end of the drain or at Config.Ends. Both
// can change meanwhile.
func (a *Agent) waitWithinDrain(done func() bool) (isDone bool) {
	// Each pass waits until the deadline that it knows, or until that deadline moves. The first
	// pass knows none, so it only reads the deadline.
	var deadline time.Time
	for {
		var hasMoved bool
		a.waitUntil(time.Until(deadline), func() bool {
			current := a.drainDeadline()
			hasMoved = !current.Equal(deadline)
			deadline = current
			isDone = done()
			return isDone || hasMoved
		})
		if isDone || !hasMoved {
			return isDone
		}
	}
}

// drainDeadline returns the end of the drain, or Config.Ends if that is earlier. The caller must
// hold the lock.
func (a *Agent) drainDeadline() time.Time {
	if !a.cfg.Ends.IsZero() && a.cfg.Ends.Before(a.drainEnds) {
		return a.cfg.Ends
	}
	return a.drainEnds
}
