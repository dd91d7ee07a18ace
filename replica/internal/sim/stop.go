package sim

import (
	"farm/internal/agent/attempts"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file checks that attempts really stop: those of cancelled tasks, and void ones, which the
// farm has taken away from their worker.

// isUpToDate reports whether the worker has received all that the leader has to tell it.
func (l *link) isUpToDate() bool {
	isOpen := l.session != nil && !l.ended && !l.broken
	nodeLeads := l.isNodeAlive() && l.node.leading
	return isOpen && nodeLeads && len(l.unsent) == 0 && l.inFlight == 0
}

// checkStopped checks that a worker that has received all its instructions has stopped its void and
// cancelled attempts. The check "live" cannot see that, because each simulated attempt ends by
// itself.
func (w *worker) checkStopped() {
	if w.link == nil || !w.link.isUpToDate() {
		return
	}
	w.link.node.machine.View(func(s *scheduler.State) {
		if actual := s.Worker(w.id); actual == nil || actual.Incarnation != w.incarnation { // the leader is about to end the stream
			return
		}
		for _, a := range w.tracker.Attempts() {
			// It has ended, or is being stopped.
			if a.State == attempts.Reported || w.stopping[a] || w.stopsCallOf(a) {
				continue
			}
			switch attempt := s.Task(a.Task).LiveAttempt(a.Number); {
			case attempt == nil:
				w.world.fail("stop", "%s goes on with attempt %d of task %s, which is void", w.id, a.Number, a.Task)
			case attempt.Cancelling:
				w.world.fail("stop", "%s goes on with attempt %d of task %s, which is being cancelled", w.id, a.Number, a.Task)
			}
		}
	})
}

// checkRevoked checks that a task does not wait again after the loss of an attempt that should have
// stopped.
func (c *checker) checkRevoked(effects []record.Effect) {
	for _, effect := range effects {
		if effect.Kind == record.Revoked && effect.Task.Cancelling && effect.Task.State == record.Queued {
			c.world.fail("stop", "task %s is being cancelled, but waits for another attempt", effect.Task.ID)
		}
	}
}
