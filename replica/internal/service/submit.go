package service

import (
	"slices"

	"farm/internal/api"
	"farm/internal/base/net/traceparent"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// submit proposes a submission. It answers when the task exists or, with Submit.Wait, has finished.
func (s *Service) submit(call *route.Call, req *api.Submit) {
	cmd, err := apiconv.Submit(req)
	if err != nil {
		call.Fail(api.Code_INVALID, "%v", err)
		return
	}
	// The client may wait while the farm is full. A call from the waiting room has a RoomWait.
	if req.RoomWait > 0 && call.RoomWait == nil {
		call.RoomWait = newRoomWait(req, *cmd)
		if s.waitingRoom.mustWait(call) {
			s.waitingRoom.add(call, "" /* why */)
			return
		}
	}
	if err := s.completeSubmit(cmd, req, call.By); err != nil {
		call.Fail(api.Code_INVALID, "%v", err)
		return
	}
	if req.Wait {
		s.submitAndWait(call, cmd, func(task *record.Task) { s.answerTask(call, apiconv.Task(task)) })
		return
	}
	s.store.Propose(call.Request(cmd), func(result record.Result, err error) {
		switch {
		case err != nil:
			s.router.Retry(call, err)
		case result.Code == record.OK:
			s.answerNewTask(call, req, result.Order)
		// Detail names another task that holds the unique key.
		case result.Code == record.Duplicate && result.Detail != "":
			s.answerView(call, apiconv.ShowKeyHolder(result.Detail))
		case result.Code == record.Duplicate: // a task with this ID exists
			if conflict := s.conflictingWork(cmd); conflict != "" {
				s.refuseOtherWork(call, conflict)
				return
			}
			s.answerView(call, apiconv.ShowTask(req.Id))
		default:
			s.waitForRoomOrRefuse(call, result)
		}
	})
}

// completeSubmit adds what apiconv.Submit leaves out of a command, above all what depends on the
// state. An error means that the submission is invalid.
func (s *Service) completeSubmit(cmd *record.Submit, req *api.Submit, by string) (err error) {
	if req.Job != "" || req.Reuse {
		s.store.FSM.View(func(state *scheduler.State) {
			apiconv.AddMapSpan(state, cmd, req.Work)
			apiconv.AddMembers(state, cmd, req.Members)
			err = apiconv.AddFingerprint(state, cmd, req)
		})
	}
	if err == nil && req.Namespace != "" && len(req.Work.Args) > 0 {
		s.store.FSM.View(func(state *scheduler.State) { err = apiconv.CheckArguments(state, cmd, req.Work.Args, by) })
	}
	if err != nil {
		return err
	}
	if req.Reuse && s.wouldReuseLost(cmd, by) {
		cmd.Options.Fingerprint.Reuse = false
	}
	if req.Detached {
		s.store.FSM.View(func(state *scheduler.State) { state.SetDetached(cmd) })
	}
	cmd.Naming.NoReceipt = req.NoReceipt && req.Namespace != ""
	cmd.Follows, cmd.Step = req.Follows, req.Step
	// Unreported means that the client may wait for the outcome without telling the farm.
	cmd.Unreported = !req.ReportsWaits
	cmd.Awaited = req.Awaited
	s.values.AddWritingCalls(cmd)
	s.traceSubmit(cmd, req.Trace)
	return nil
}

// wouldReuseLost reports whether a submission would get an earlier result that nobody can read. A
// task in a stage of a pipeline looks up its earlier result only later, so for such a task any lost
// chunk counts.
func (s *Service) wouldReuseLost(cmd *record.Submit, by string) bool {
	var earlier *record.Task
	var isOfStage bool
	s.store.FSM.View(func(state *scheduler.State) {
		earlier = state.WouldReuse(cmd, by)
		isOfStage = state.Pipelines.IsOpenStage(cmd.Job)
	})
	if isOfStage {
		return s.values.HasLosses()
	}
	return earlier != nil && (slices.ContainsFunc(earlier.ProductFiles(), s.values.IsLost) || s.values.IsLost(earlier.LargeResult))
}

// submitAndWait submits a task and calls the given function when the task has finished. The task
// is a client's submission, or a change of namespaces that this node has built from a client's
// request, such as a set, an import or a commit.
//
// The task can end before the result of the proposal arrives, so the waiter is registered first. It
// is held until that result shows that the ID belongs to this work. Whoever removes the waiter
// answers the call.
func (s *Service) submitAndWait(call *route.Call, cmd *record.Submit, then func(*record.Task)) {
	cmd.Awaited = true
	w := s.waiters.hold(cmd.ID, call.Stream, func(e ending) { then(e.task) })
	s.store.Propose(call.Request(cmd), func(result record.Result, err error) {
		if err == nil {
			call.ReleaseCredit()
		}
		isCreated := err == nil && result.Code == record.OK
		isIDInUse := err == nil && result.Code == record.Duplicate && result.Detail == ""
		switch {
		case isCreated:
			forgetWork(call)
			switch ended := s.waiters.release(w); {
			case ended == nil: // the waiter calls the function when the task ends
			case ended.Order != result.Order: // an earlier task with this ID has ended; Order tells them apart
				s.thenIfFinished(cmd.ID, w, then)
			case s.waiters.remove(w):
				then(ended)
			}
		case isIDInUse:
			if conflict := s.conflictingWork(cmd); conflict != "" {
				s.waiters.remove(w)
				s.refuseOtherWork(call, conflict)
				return
			}
			forgetWork(call)
			if ended := s.waiters.release(w); ended != nil && ended.Order == result.Order && s.waiters.remove(w) {
				then(ended)
				return
			}
			s.thenIfFinished(cmd.ID, w, then)
		default:
			if !s.waiters.remove(w) { // the client has left
				call.ReleaseCredit()
				return
			}
			s.handleNoTask(call, cmd, result, err)
		}
	})
}

// handleNoTask continues a call of submitAndWait whose proposal has failed or has created no task.
func (s *Service) handleNoTask(call *route.Call, cmd *record.Submit, result record.Result, err error) {
	// For a change that it has built, this node has uploaded the chunks, and uploads them again if
	// the call starts anew. But a task of the kind Run has its chunks from the client, and so do
	// the timers that an import restores from a backup.
	ownChunksExpired := result.Code == record.Missing && cmd.Kind != record.Run && cmd.Timers == nil
	// This node builds the set of a variable only if that set has no receipt. If one has appeared
	// since the node looked, a new start finds it, and answers from it.
	receiptChanged := result.Code == record.Stale
	switch {
	case err != nil:
		s.router.Retry(call, err)
	case result.Code == record.Duplicate: // Detail names another task that holds the unique key
		s.waitForKeyOwner(call, cmd, result.Detail)
	case receiptChanged, ownChunksExpired:
		s.router.Forward(call) // start again
	default:
		s.waitForRoomOrRefuse(call, result)
	}
}

// forgetWork drops the inputs of a submission whose task exists, because the call stays in memory
// until that task ends.
func forgetWork(call *route.Call) {
	if req := call.GetSubmit(); req != nil {
		req.Work = nil
	}
}

// waitForKeyOwner answers a submission with the result of the task that holds its unique key.
func (s *Service) waitForKeyOwner(call *route.Call, cmd *record.Submit, owner string) {
	var conflict string
	s.store.FSM.View(func(state *scheduler.State) { conflict = apiconv.KeyHolderConflict(state.Task(owner), cmd) })
	if conflict != "" {
		call.Fail(api.Code_CONFLICT, "%s", conflict)
		return
	}
	forgetWork(call)
	s.wait(call, &api.Wait{Id: owner})
}

// conflictingWork returns an error message if the task with the command's ID does different work.
func (s *Service) conflictingWork(cmd *record.Submit) (message string) {
	s.store.FSM.View(func(state *scheduler.State) {
		if task := state.Task(cmd.ID); task != nil {
			message = apiconv.TaskConflict(task, cmd)
		}
	})
	return message
}

// thenIfFinished calls the given function if the task has already finished and its waiter was not
// called.
func (s *Service) thenIfFinished(id string, w *waiter, then func(*record.Task)) {
	if task := s.finishedTask(id); task != nil && s.waiters.remove(w) {
		then(task)
	}
}

// finishedTask returns a task if it exists and has finished, and nil otherwise.
func (s *Service) finishedTask(id string) (finished *record.Task) {
	s.store.FSM.View(func(state *scheduler.State) {
		if task := state.Task(id); task != nil && task.State.Final() {
			finished = task
		}
	})
	return finished
}

// traceSubmit lets a task continue the trace of its client. A malformed trace is ignored.
func (s *Service) traceSubmit(cmd *record.Submit, header string) {
	if s.sendsTraces && traceparent.Parse(header).IsValid() {
		cmd.SetTrace(header)
	}
}
