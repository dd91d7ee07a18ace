package conn

import (
	"context"

	"farm/internal/api"
)

// A busy node stops reading a stream that brings inputs. The calls with which a user looks at the
// farm or relieves it must not wait behind those inputs, so they travel as single calls.

// largeCall is the size in bytes above which a node can let a call wait.
const largeCall = 1 << 10

// isUrgent reports whether a call may overtake earlier calls.
func isUrgent(msg *api.Call) bool {
	switch msg.Op.(type) {
	case *api.Call_Status, *api.Call_Cancel, *api.Call_CancelJob, *api.Call_RemoveJob:
		return true
	case *api.Call_GetJob: // the removal of a job begins with this call
		return !msg.GetGetJob().GetWait() && !msg.Stale // a Stale read accepts any node's state
	}
	return false
}

// congestedSession returns the current session if a new call may have to wait behind other calls,
// and otherwise nil.
func (c *Conn) congestedSession() *session {
	// Credit limits the bytes of pending calls. Probe whether a small call would get credit,
	// without keeping that credit.
	hasCredit := c.pendingCredit.TryAcquire(callOverhead + largeCall)
	if hasCredit {
		c.pendingCredit.Release(callOverhead + largeCall)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// The stream is free if a call gets credit and the node has answered the newest large call, or
	// a later one.
	isFree := hasCredit && c.answeredSeq >= c.largeSeq
	if isFree || !c.hasFloor { // no call may overtake the check of the feature level
		return nil
	}
	return c.session
}

// overtake makes an urgent call outside a congested stream. It returns nil if the call must use the
// stream. That includes every refusal, because the task or job that the farm does not know can
// still be on its way in the stream.
func (c *Conn) overtake(ctx context.Context, msg *api.Call) *api.Reply {
	if !isUrgent(msg) {
		return nil
	}
	s := c.congestedSession()
	if s == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.WithCluster(ctx), c.timeout)
	defer cancel()
	msg.LargeResults = true
	r, err := api.NewFarmClient(s.client).One(ctx, msg)
	if err != nil || r.Error != nil {
		return nil
	}
	return r
}
