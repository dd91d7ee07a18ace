package route

import (
	"farm/internal/api"
	"farm/scheduler/record"
)

// The leader checks and plans a call from its state, without a barrier, because the log confirms
// the result. A refusal never reaches the log, and another node may lead by now. So Call.FailWith
// holds back such a refusal, and the router handles the call again after a barrier.

// doubt describes how far the state behind the answer to a call can be trusted.
type doubt struct {
	again    func(*Call) // restarts the call; nil if the call is forwarded or is a stale read
	current  bool        // the state has all changes that were committed before the call arrived
	lowLevel bool        // the farm can have a higher feature level than the state
	proposed bool        // the call has made a command for the log
}

// covers reports whether a refusal with this code could be the result of a state that is behind.
func (d doubt) covers(code api.Code) bool {
	switch {
	case d.again == nil, d.current:
		return false
	case code == api.Code_UNAVAILABLE, code == api.Code_NOT_LEADER, code == api.Code_TIMEOUT:
		return false
	// The log has refused the command, which is final. But package validate can refuse it before,
	// by the feature level in this node's state.
	case d.proposed:
		return d.lowLevel && code == api.Code_INVALID
	}
	return true
}

// beginDoubt prepares the calls that this node is about to handle.
func (n *Router) beginDoubt(calls []*Call, leads bool, level uint64) {
	for _, c := range calls {
		c.doubt = doubt{current: c.doubt.current, lowLevel: level < record.NewestLevel}
		if leads && (!c.Stale || !isRead(c.Call)) {
			c.doubt.again = n.again
		}
	}
}

// OnRestart makes the call run f if its refusal is held back, before it starts again.
func (c *Call) OnRestart(f func()) {
	again := c.doubt.again
	if again == nil {
		return
	}
	c.doubt.again = func(c *Call) {
		f()
		again(c)
	}
}

// handleAgain handles a call again after a barrier. It does not block.
func (n *Router) handleAgain(c *Call) {
	n.life.Go(func() {
		if n.AwaitCurrent(c) {
			n.Handle([]*Call{c})
		}
	})
}

// AwaitCurrent waits until the state has all changes that were committed before. If this node
// cannot prove that, AwaitCurrent forwards the call and returns false. A write needs it if it can
// succeed without a command.
func (n *Router) AwaitCurrent(c *Call) bool {
	if n.store.Barrier(n.life.Ctx) != nil {
		n.Forward(c)
		return false
	}
	c.doubt.current = true
	return true
}
