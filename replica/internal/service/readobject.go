package service

import (
	"farm/internal/api"
	"farm/replica/internal/reads"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/scheduler/record"
)

// readObject lets a worker run a deployed method without a task or log entry: see package reads.
func (s *Service) readObject(call *route.Call, req *api.ReadObject) {
	if call.Stale {
		call.Fail(api.Code_INVALID, "the read of an object cannot be stale")
		return
	}
	if security.OnlyCalls(call.Limited) { // a token with the role "call" can be limited to some methods
		if result := call.Limited.CoversMethod(req.GetMethod()); result.Code != record.OK {
			call.Refuse(result)
			return
		}
	}
	// Free the budget of requests: reads have limits of their own, and must not keep calls out.
	call.ReleaseCredit()
	done := func(outcome *api.Task, refusal *api.Error) {
		switch {
		case refusal == nil:
			call.Reply(&api.Reply{Seq: call.Seq, Result: &api.Reply_Task{Task: outcome}})
		case refusal.Code == api.Code_NOT_LEADER:
			s.router.Forward(call)
		default:
			call.FailWith(refusal)
		}
	}
	s.dispatch.Reads.Start(reads.Request{ReadObject: req, By: call.By, Abandoned: call.IsAbandoned, Done: done})
}
