package conn

import (
	"fmt"
	"time"

	"farm/internal/base/net/slowlink"
)

// checkTimeouts ends calls that have timed out and streams that have gone silent, and repeats the
// question for the members. It runs until the connection is closed.
func (c *Conn) checkTimeouts() {
	tick := time.NewTimer(checkInterval)
	defer tick.Stop()
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.wakeTimeouts:
			c.mu.Lock()
			tick.Reset(c.nextCheck(time.Now()))
			c.mu.Unlock()
			continue
		case <-tick.C:
		}
		c.mu.Lock()
		now := time.Now()
		c.checkSession(now)
		c.refreshMembers(now)
		late := c.removeAllPending(func(call *Call) bool { return !call.internal && c.timedOut(call, now) })
		tick.Reset(c.nextCheck(now))
		c.mu.Unlock()
		for _, call := range late {
			call.done(nil, c.withLastError(fmt.Errorf("%w: no answer within %v", ErrUnavailable, c.timeout)))
		}
	}
}

// nextCheck returns the time until checkTimeouts has work. Without pending calls, that is the next
// question for the members. While the client is idle, nextCheck sets timeoutsAsleep, so that a new
// call wakes checkTimeouts. The caller must hold mu.
func (c *Conn) nextCheck(now time.Time) time.Duration {
	c.timeoutsAsleep = c.idle()
	switch {
	case len(c.pending) > 0:
		return checkInterval * time.Duration(c.intervalFactor())
	case c.session == nil || c.membersCall == nil:
		return c.askInterval()
	}
	return max(c.membersCall.started.Add(c.askInterval()).Sub(now), checkInterval)
}

// timedOut reports whether a call has timed out. A short call may take c.timeout from its start.
// For a long call, only the time without a usable node counts. A call that waits behind a slow
// transfer has more time. The caller must hold mu.
func (c *Conn) timedOut(call *Call, now time.Time) bool {
	since := call.started
	// A call that is held back until a node states the feature level gets no extra time, even if it
	// is long.
	if c.holdsBack(call) {
		return now.Sub(since) > c.timeout
	}
	if call.refusedSince.Before(c.lastAccepted) {
		call.refusedSince = time.Time{} // the farm works again, and the repeated call waits behind other inputs
	}
	refusedTooLong := !call.refusedSince.IsZero() && now.Sub(call.refusedSince) > c.timeout
	// A slow transfer is making progress, and this call's answer may be waiting behind it.
	isBehindTransfer := now.Sub(c.lastTransfer) <= c.timeout && now.Sub(since) < slowlink.Allowance(maxPending)
	if isBehindTransfer && !refusedTooLong {
		return false
	}
	if call.long {
		if !call.sent.IsZero() && now.Sub(call.sent) > c.timeout/3*2 {
			// The node has kept the repeated call for long, so it has accepted it.
			call.refusedSince = time.Time{}
		}
		switch {
		case !call.refusedSince.IsZero(): // nodes answer, but cannot serve the call
			since = call.refusedSince
		case c.downSince.IsZero(): // a node works on the call
			return false
		case c.downSince.After(call.started): // the connection was lost during the call
			since = c.downSince
		}
	}
	return now.Sub(since) > c.timeout
}

// checkSession ends the session if the node does not answer the client's own question in time, or
// if it is silent although a short call waits. The caller must hold mu.
func (c *Conn) checkSession(now time.Time) {
	s := c.session
	if s == nil {
		return
	}
	c.observeTransfer(s, now)
	if now.Sub(c.lastTransfer) <= memberTimeout { // a slow transfer excuses the node's silence
		return
	}
	isOverdue := func(call *Call, limit time.Duration) bool { return !call.sent.IsZero() && now.Sub(call.sent) > limit }
	if c.awaitsMembers() && isOverdue(c.membersCall, c.answerTimeout()) {
		c.stalls = min(c.stalls+1, maxStalls)
		s.fail(ErrStalled)
		return
	}
	if now.Sub(s.lastReply) <= stallTimeout || now.Sub(c.lastTransfer) <= stallTimeout {
		return
	}
	for _, call := range c.pending {
		if !call.long && isOverdue(call, stallTimeout+slowlink.Allowance(call.size)) { // the links between nodes can be slow too
			s.fail(ErrStalled)
			return
		}
	}
}

// withLastError adds the last error of a stream or call to err, because it is the likely reason.
func (c *Conn) withLastError(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastErr == nil {
		return err
	}
	return fmt.Errorf("%w (%w)", err, c.lastErr)
}
