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
	// node.life changes with each crash and start.
	nodeLeads := l.node.up && l.node.life == l.life && l.node.leading
	return isOpen && nodeLeads && len(l.out) == 0 && l.onTheirWay == 0
}

// checkStopped checks that a worker that has received all its instructions has stopped its void and
// cancelled attempts. The check "live" cannot see that, because each simulated attempt ends by
// itself.
func (k *worker) checkStopped() {
	if k.link == nil || !k.link.isUpToDate() {
		return
	}
	k.link.node.machine.View(func(s *scheduler.State) {
		if w := s.Worker(k.id); w == nil || w.Incarnation != k.incarnation { // the leader is about to end the stream
			return
		}
		for _, a := range k.tracker.Attempts() {
			// It has ended, or is being stopped.
			if a.State == attempts.Reported || k.stopping[a] || k.stopsCallOf(a) {
				continue
			}
			switch t := s.Task(a.Task).LiveAttempt(a.Number); {
			case t == nil:
				k.w.fail("stop", "%s goes on with attempt %d of task %s, which is void", k.id, a.Number, a.Task)
			case t.Cancelling:
				k.w.fail("stop", "%s goes on with attempt %d of task %s, which is being cancelled", k.id, a.Number, a.Task)
			}
		}
	})
}

// checkRevoked checks that a task does not wait again after the loss of an attempt that should have
// stopped.
func (c *checker) checkRevoked(effects []record.Effect) {
	for _, e := range effects {
		if e.Kind == record.Revoked && e.Task.Cancelling && e.Task.State == record.Queued {
			c.w.fail("stop", "task %s is being cancelled, but waits for another attempt", e.Task.ID)
		}
	}
}
