package route

import (
	"farm/internal/api"
	"farm/scheduler/record"
)

// The leader checks a call against its state without a read barrier, although another node may lead
// by now and have a newer state. For a call that passes, that is safe, because its command must
// still enter the log. But a refusal, such as "unknown token", never reaches the log, and could be
// wrong. So Call.FailWith holds back such a refusal, and the router handles the call again after a
// barrier.

// staleness describes how far the state behind the answer to a call can be trusted.
type staleness struct {
	restart         func(*Call) // restarts the call; nil if the call is forwarded or is a stale read
	isCurrent       bool        // the state has all changes that were committed before the call arrived
	mayHaveOldLevel bool        // the farm can have a higher feature level than the state
	proposed        bool        // the call has made a command for the log
}

// couldExplain reports whether a refusal with this code could be the result of a state that is
// behind.
func (s staleness) couldExplain(code api.Code) bool {
	switch {
	case s.restart == nil, s.isCurrent:
		return false
	case code == api.Code_UNAVAILABLE, code == api.Code_NOT_LEADER, code == api.Code_TIMEOUT:
		return false // these errors claim nothing about the state
	case s.proposed:
		// A refusal by the log is final. But package validate can refuse the command before it
		// enters the log, because of the feature level in this node's state.
		return s.mayHaveOldLevel && code == api.Code_INVALID
	}
	return true
}

// resetStaleness prepares the calls that this node is about to handle. A call that has already
// passed a barrier stays current.
func (r *Router) resetStaleness(calls []*Call, leads bool, level uint64) {
	for _, c := range calls {
		c.staleness = staleness{isCurrent: c.staleness.isCurrent, mayHaveOldLevel: level < record.NewestLevel}
		if !leads {
			continue
		}
		if isStaleRead := c.Stale && isRead(c.Call); !isStaleRead {
			c.staleness.restart = r.restart
		}
	}
}

// OnRestart registers a function that runs if the call's refusal is held back, before the call
// starts again.
func (c *Call) OnRestart(f func()) {
	restart := c.staleness.restart
	if restart == nil {
		return
	}
	c.staleness.restart = func(c *Call) {
		f()
		restart(c)
	}
}

// restartAfterBarrier handles a call again after a barrier. It does not block.
func (r *Router) restartAfterBarrier(c *Call) {
	r.life.Go(func() {
		if r.AwaitCurrent(c) {
			r.Handle([]*Call{c})
		}
	})
}

// AwaitCurrent waits until the state has all changes that were committed before. If this node
// cannot prove that, AwaitCurrent forwards the call and returns false. A write needs it if it can
// succeed without a command.
func (r *Router) AwaitCurrent(c *Call) bool {
	if r.store.Barrier(r.life.Ctx) != nil {
		r.Forward(c)
		return false
	}
	c.staleness.isCurrent = true
	return true
}
