package service

import (
	"cmp"
	"errors"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/internal/work/warning"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Write carries out a call that changes the state. This node leads, or led a moment ago.
func (s *Service) Write(call *route.Call) {
	if s.values.NeedsAgain(attachedTo(call.Call)) { // the client must upload a chunk of its attachments again
		call.FailWith(warning.MissingChunks("the leader has no intact file for a chunk"))
		return
	}
	switch op := call.Op.(type) {
	case *api.Call_Submit:
		s.submit(call, op.Submit)
	case *api.Call_Cancel:
		s.cancelTask(call, op.Cancel.GetId())
	case *api.Call_Set:
		if s.admitSets(call, op.Set.GetId(), op.Set) {
			s.setVariable(call, op.Set)
		}
	case *api.Call_Delete:
		s.removeItem(call, op.Delete)
	case *api.Call_Commit:
		if s.admitSets(call, op.Commit.GetId(), op.Commit.GetAccess().GetSets()...) {
			s.life.Go(func() { s.commitSets(call, op.Commit) })
		}
	case *api.Call_Drop:
		s.submitNamespaceTask(call, op.Drop, record.Drop, dropBody(op.Drop))
	case *api.Call_Restore:
		s.submitNamespaceTask(call, op.Restore, record.Restore, restoreBody(op.Restore))
	case *api.Call_Fork:
		s.submitNamespaceTask(call, op.Fork, record.Fork, record.ForkBody(op.Fork.GetFrom()))
	case *api.Call_Import:
		s.importItems(call, op.Import)
	case *api.Call_DrainWorker:
		s.runOperation(call, apiconv.DrainWorker(op.DrainWorker, s.workerView(op.DrainWorker.GetWorker())))
	case *api.Call_OpenJob:
		s.openJob(call, op.OpenJob)
	case *api.Call_CancelJob:
		s.life.Go(func() { s.cancelUnlessContinued(call, op.CancelJob) })
	case *api.Call_RemoveJob:
		s.life.Go(func() { s.removeJob(call, op.RemoveJob.GetId()) })
	case *api.Call_ChangeTasks:
		s.life.Go(func() { s.changeTasks(call, op.ChangeTasks) })
	case *api.Call_RetryJob:
		s.life.Go(func() { s.retryJob(call, op.RetryJob) })
	case *api.Call_Secure:
		s.life.Go(func() { s.changeTrust(call, s.enableTokens) })
	case *api.Call_RequireTokens:
		s.life.Go(func() { s.changeTrust(call, s.requireTokens) })
	case *api.Call_RotateAuthority:
		s.life.Go(func() { s.changeTrust(call, s.rotateAuthority) })
	default: // package apiconv has an operation for each other call; the router has refused unknown ones
		s.runOperation(call, apiconv.OperationOf(call.Call))
	}
}

// dropBody returns the body of the task that removes a namespace. The byte 1 also cancels the
// timers that others have set for the namespace.
func dropBody(req *api.DropNamespace) []byte {
	if req.GetCancel() {
		return []byte{1}
	}
	return nil
}

// restoreBody returns the body of the task that undoes a step or restores a version.
func restoreBody(req *api.RestoreNamespace) []byte {
	if req.GetStep() != "" {
		return record.UndoBody(req.Step)
	}
	body := record.RestoreBody(req.GetVersion())
	if req.GetExpected() != 0 {
		// The expected version follows in the same encoding.
		body = append(body, record.RestoreBody(req.Expected)...)
	}
	return body
}

// attachedTo returns the attachments of a call, such as its program and files, or nil.
func attachedTo(call *api.Call) *api.Attachments {
	return cmp.Or(call.GetSubmit().GetAttached(), call.GetOpenJob().GetSpec().GetAttached(), call.GetPutSchedule().GetSchedule().GetTask().GetAttached(),
		call.GetDeploy().GetDeployment().GetProgram().GetAttached(), call.GetOpenStep().GetTask().GetAttached())
}

// runOperation carries out a call that needs only one command. The operation builds that command
// from the state, and the reply after the command has been applied.
func (s *Service) runOperation(call *route.Call, op *apiconv.Operation) {
	var cmd record.Command
	var err error
	now := s.store.Clock.CalendarTime()
	var needsStores bool
	s.store.FSM.View(func(state *scheduler.State) {
		cmd, err = op.Command(state, now)
		hasCommand := err == nil && cmd != nil
		// Loops that the command affects must first commit their rounds.
		needsStores = hasCommand && len(state.StoresBefore(cmd).Loops) > 0 && state.Permits(call.By, cmd).Code == record.OK
	})
	switch refused, isRefusal := errors.AsType[*transfer.RefusedError](err); {
	case isRefusal:
		call.FailWith(refused.Err)
	case err != nil:
		call.Fail(api.Code_INVALID, "%v", err)
	case cmd == nil: // View has not called the function, because the node is stopping
		s.router.Forward(call)
	case needsStores:
		s.life.Go(func() {
			if s.awaitStores(call, cmd) {
				s.proposeOperation(call, op, cmd)
			}
		})
	default:
		s.proposeOperation(call, op, cmd)
	}
}

// proposeOperation proposes an operation's command, and answers when that has had its whole effect.
func (s *Service) proposeOperation(call *route.Call, op *apiconv.Operation, cmd record.Command) {
	s.store.Propose(call.Request(cmd), func(result record.Result, err error) {
		if err == nil && op.Accepted(result) && s.stillCancels(cmd) {
			s.life.Go(func() {
				err := s.finishCancelling(cmd)
				s.answerOperation(call, op, result, err)
			})
			return
		}
		// Leftover means that only a failed loop, whose namespaces are gone, has a new loop's ID.
		if err == nil && result.Leftover {
			s.life.Go(func() { s.replaceLoop(call, result) })
			return
		}
		s.answerOperation(call, op, result, err)
	})
}

// replaceLoop removes the failed loop that has the ID of a call, and then starts the call again.
// The removal of its tasks can take many log entries, which the command of the new loop cannot wait
// for.
func (s *Service) replaceLoop(call *route.Call, refusal record.Result) {
	removal := &record.ChangeStep{ID: call.GetOpenStep().GetId(), Change: record.RemoveStep}
	if s.store.Commit(s.life.Ctx, record.WithToken(call.By, removal)) != nil || s.finishCancelling(removal) != nil {
		s.refuse(call, refusal)
		return
	}
	s.router.Forward(call)
}

// stillCancels reports whether a command has tasks left to cancel, which later log entries do.
func (s *Service) stillCancels(cmd record.Command) (more bool) {
	s.store.FSM.View(func(state *scheduler.State) { more = state.HasPendingCancellations(cmd) })
	return more
}

// finishCancelling returns when a command has cancelled all its tasks. The next call of the client
// may rely on that.
func (s *Service) finishCancelling(cmd record.Command) (err error) {
	for err == nil && s.stillCancels(cmd) {
		err = s.store.Commit(s.life.Ctx, &record.Tick{}) // each further log entry continues the work
	}
	return err
}

// answerOperation answers a call with the result of its operation's command.
func (s *Service) answerOperation(call *route.Call, op *apiconv.Operation, result record.Result, err error) {
	switch {
	case err != nil:
		s.router.Retry(call, err)
	case op.Accepted(result):
		s.answerView(call, op.Reply)
	default:
		s.refuse(call, op.Explain(result))
	}
}

// refuse answers a call with the refusal of its command, and adds what the client needs to react.
func (s *Service) refuse(call *route.Call, result record.Result) {
	if result.Code == record.Missing { // the client must upload chunks again
		call.FailWith(warning.MissingChunks(result.Detail))
		return
	}
	if result.JobStopped {
		call.FailWith(apiconv.JobStopped(result))
		return
	}
	if result.Code == record.Conflict {
		s.refuseConflict(call, result)
		return
	}
	if result.Code == record.Denied {
		s.store.FSM.View(func(state *scheduler.State) { result = security.ExplainTakenID(state, call.Limited, call.Call, result) })
	}
	call.Refuse(result)
}
