package service

import (
	"farm/internal/api"
	"farm/internal/base/net/traceparent"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

func (n *Service) submit(c *route.Call, s *api.Submit) {
	cmd, err := apiconv.Submit(s)
	if err != nil {
		c.Fail(api.Code_INVALID, "%v", err)
		return
	}
	if s.RoomWait > 0 && c.RoomWait == nil { // the client is willing to wait while the farm is full
		c.RoomWait = newRoomWait(s, *cmd)
		if n.waitingRoom.mustWait(c) {
			n.waitingRoom.add(c, "")
			return
		}
	}
	if s.Job != "" || s.Reuse {
		n.store.FSM.View(func(state *scheduler.State) {
			apiconv.AddMapSpan(state, cmd, s.Work)
			err = apiconv.AddFingerprint(state, cmd, s)
		})
	}
	if err == nil && s.Namespace != "" && len(s.Work.Args) > 0 {
		n.store.FSM.View(func(state *scheduler.State) { err = apiconv.CheckArguments(state, cmd, s.Work.Args, c.By) })
	}
	if err != nil {
		c.Fail(api.Code_INVALID, "%v", err)
		return
	}
	if s.Reuse && n.wouldReuseLost(cmd, c.By) {
		cmd.Options.Fingerprint.Reuse = false
	}
	if s.Detached {
		n.store.FSM.View(func(state *scheduler.State) { state.SetDetached(cmd) })
	}
	if s.NoReceipt && s.Namespace != "" {
		// The flag is set only if the farm keeps receipts at all.
		n.store.FSM.View(func(state *scheduler.State) { cmd.Naming.NoReceipt, _ = state.Ledgers().AreKept() })
	}
	cmd.Follows, cmd.Step = s.Follows, s.Step
	// Unreported means that the client may wait for the outcome without telling the farm.
	cmd.Awaited, cmd.Unreported = s.Awaited, !s.ReportsWaits
	n.values.AddWritingCalls(cmd)
	n.traceSubmit(cmd, s.Trace)
	if s.Wait {
		n.submitAndWait(c, cmd, func(t *record.Task) { n.answerTask(c, apiconv.Task(t)) })
		return
	}
	n.store.Propose(c.Request(cmd), func(r record.Result, err error) {
		switch {
		case err != nil:
			n.router.Retry(c, err)
		case r.Code == record.OK:
			n.answerNewTask(c, s, r.Order)
		// Detail names another task that holds the unique key.
		case r.Code == record.Duplicate && r.Detail != "":
			n.show(c, apiconv.ShowKeyHolder(r.Detail))
		case r.Code == record.Duplicate:
			if other := n.otherWork(cmd); other != "" {
				n.refuseOtherWork(c, other)
				return
			}
			n.show(c, apiconv.ShowTask(s.Id))
		default:
			n.refusedSubmit(c, r)
		}
	})
}

// wouldReuseLost reports whether a submission would get an earlier result that nobody can read. A
// task in a stage of a pipeline looks up its earlier result only later, so for such a task any lost
// chunk counts.
func (n *Service) wouldReuseLost(cmd *record.Submit, by string) bool {
	var earlier *record.Task
	var isOfStage bool
	n.store.FSM.View(func(s *scheduler.State) { earlier, isOfStage = s.WouldReuse(cmd, by), s.Pipelines.IsOpenStage(cmd.Job) })
	if isOfStage {
		return n.values.HasLosses()
	}
	return earlier != nil && (n.values.IsLost(earlier.OutputFiles()) || n.values.IsLost(earlier.LargeResult))
}

// submitAndWait submits a task and calls the given function when the task has finished.
func (n *Service) submitAndWait(c *route.Call, cmd *record.Submit, then func(*record.Task)) {
	cmd.Awaited = true
	w := n.waiters.hold(cmd.ID, c.Stream, func(e ending) { then(e.task) })
	n.store.Propose(c.Request(cmd), func(r record.Result, err error) {
		if err == nil {
			c.ReleaseCredit()
		}
		switch {
		case r.Code == record.OK && err == nil:
			forgetWork(c)
			// The task can have ended before this result arrived. Order tells tasks with one ID
			// apart.
			switch t := n.waiters.release(w); {
			case t == nil: // the waiter will call then
			case t.Order != r.Order: // it can be an earlier task with this ID
				n.thenIfFinished(cmd.ID, w, then)
			case n.waiters.remove(w):
				then(t)
			}
		case r.Code == record.Duplicate && r.Detail == "" && err == nil: // a task with this ID exists
			if other := n.otherWork(cmd); other != "" {
				n.waiters.remove(w)
				n.refuseOtherWork(c, other)
				return
			}
			forgetWork(c)
			if t := n.waiters.release(w); t != nil && t.Order == r.Order && n.waiters.remove(w) {
				then(t)
				return
			}
			n.thenIfFinished(cmd.ID, w, then)
		case !n.waiters.remove(w): // the client has left
			c.ReleaseCredit()
		case err != nil:
			n.router.Retry(c, err)
		case r.Code == record.Duplicate: // another task holds the unique key
			n.waitForKeyOwner(c, cmd, r.Detail)
		// Start again if a set has got a receipt meanwhile, or if chunks that the node has uploaded
		// for its own change have expired.
		case r.Code == record.Stale, r.Code == record.Missing && cmd.Kind != record.Run && cmd.Timers == nil:
			n.router.Forward(c) // a set has got a receipt, or the task's chunks have expired: start again
		default:
			n.refusedSubmit(c, r)
		}
	})
}

// forgetWork drops the inputs of a submission whose task exists, because the call stays in memory
// until that task ends.
func forgetWork(c *route.Call) {
	if s := c.GetSubmit(); s != nil {
		s.Work = nil
	}
}

// waitForKeyOwner answers a submission with the result of the task that holds its unique key.
func (n *Service) waitForKeyOwner(c *route.Call, cmd *record.Submit, owner string) {
	var other string
	n.store.FSM.View(func(s *scheduler.State) { other = apiconv.OtherKeyHolder(s.Task(owner), cmd) })
	if other != "" {
		c.Fail(api.Code_CONFLICT, "%s", other)
		return
	}
	forgetWork(c)
	n.wait(c, &api.Wait{Id: owner})
}

// otherWork returns an error message if the task with the command's ID does different work.
func (n *Service) otherWork(cmd *record.Submit) (message string) {
	n.store.FSM.View(func(s *scheduler.State) {
		if t := s.Task(cmd.ID); t != nil {
			message = apiconv.OtherTask(t, cmd)
		}
	})
	return message
}

// thenIfFinished calls the given function if the task has already finished and its waiter was not
// called.
func (n *Service) thenIfFinished(id string, w *waiter, then func(*record.Task)) {
	if t := n.finishedTask(id); t != nil && n.waiters.remove(w) {
		then(t)
	}
}

// finishedTask returns a task if it exists and has finished, and nil otherwise.
func (n *Service) finishedTask(id string) (t *record.Task) {
	n.store.FSM.View(func(s *scheduler.State) {
		if x := s.Task(id); x != nil && x.State.Final() {
			t = x
		}
	})
	return t
}

// traceSubmit lets a task continue the trace of its client. A malformed trace is ignored.
func (n *Service) traceSubmit(c *record.Submit, header string) {
	if n.traces && traceparent.Parse(header).IsValid() {
		c.SetTrace(header)
	}
}
