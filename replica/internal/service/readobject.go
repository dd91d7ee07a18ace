package service

import (
	"farm/internal/api"
	"farm/replica/internal/reads"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/scheduler/record"
)

// readObject lets a worker run a deployed method on the present state.
func (n *Service) readObject(c *route.Call, q *api.ReadObject) {
	if c.Stale {
		c.Fail(api.Code_INVALID, "the read of an object cannot be stale")
		return
	}
	if security.OnlyCalls(c.Limited) { // a token with the role "call" can be limited to some methods
		if r := c.Limited.CoversMethod(q.GetMethod()); r.Code != record.OK {
			c.Refuse(r)
			return
		}
	}
	// Free the budget of requests: reads have limits of their own, and must not keep calls out.
	c.ReleaseCredit()
	done := func(outcome *api.Task, refusal *api.Error) {
		switch {
		case refusal == nil:
			c.Reply(&api.Reply{Seq: c.Seq, Result: &api.Reply_Task{Task: outcome}})
		case refusal.Code == api.Code_NOT_LEADER:
			n.router.Forward(c)
		default:
			c.FailWith(refusal)
		}
	}
	n.dispatch.Reads.Start(reads.Request{ReadObject: q, By: c.By, Abandoned: c.IsAbandoned, Done: done})
}
