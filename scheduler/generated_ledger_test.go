package scheduler_test

import . "farm/scheduler/record"

const (
	lostTask    faultKind = "an accepted task vanishes without an end"
	doubledTask faultKind = "a task succeeds twice"
)

// ledger checks that no task is lost or doubled.
type ledger struct {
	owed      map[string]bool // the IDs of the tasks of clients that have yet to end
	succeeded map[submission]bool
}

// submission tells tasks with the same ID apart.
type submission struct {
	id    string
	order uint64
}

func newLedger() *ledger { return &ledger{owed: map[string]bool{}, succeeded: map[submission]bool{}} }

func (l *ledger) follow(h *history, e *event) {
	if c, submits := e.command.(*Submit); submits && e.result.Code == OK {
		l.owed[c.ID] = true
	}
	for _, x := range e.effects {
		if x.Kind != TaskEnded {
			continue
		}
		delete(l.owed, x.Task.ID)
		s := submission{x.Task.ID, x.Task.Order}
		if l.succeeded[s] {
			h.fail(doubledTask, "%s ends again as %s", s.id, x.Task.State)
		}
		l.succeeded[s] = x.Task.State == Succeeded
	}
	for id := range l.owed {
		if !h.s.IsLive(id) {
			h.fail(lostTask, "%s is not live", id)
		}
	}
}
