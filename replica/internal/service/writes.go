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
func (n *Service) Write(c *route.Call) {
	if n.values.NeedsAgain(attachedTo(c.Call)) { // the client must upload a chunk of its attachments again
		c.FailWith(warning.MissingChunks("the leader has no intact file for a chunk"))
		return
	}
	switch op := c.Op.(type) {
	case *api.Call_Submit:
		n.submit(c, op.Submit)
	case *api.Call_Cancel:
		n.cancelTask(c, op.Cancel.GetId())
	case *api.Call_Set:
		if n.admitSets(c, op.Set.GetId(), op.Set) {
			n.changeItem(c, op.Set, false)
		}
	case *api.Call_Delete:
		n.changeItem(c, &api.SetKey{Id: op.Delete.GetId(), Namespace: op.Delete.GetNamespace(), Key: op.Delete.GetKey(),
			Rendezvous: op.Delete.GetRendezvous()}, true)
	case *api.Call_Commit:
		if n.admitSets(c, op.Commit.GetId(), op.Commit.GetAccess().GetSets()...) {
			n.life.Go(func() { n.commitSets(c, op.Commit) })
		}
	case *api.Call_Drop:
		n.submitNamespaceTask(c, op.Drop, record.Drop, dropBody(op.Drop))
	case *api.Call_Restore:
		n.submitNamespaceTask(c, op.Restore, record.Restore, restoreBody(op.Restore))
	case *api.Call_Fork:
		n.submitNamespaceTask(c, op.Fork, record.Fork, record.ForkBody(op.Fork.GetFrom()))
	case *api.Call_Import:
		n.importItems(c, op.Import)
	case *api.Call_DrainWorker:
		n.operate(c, apiconv.DrainWorker(op.DrainWorker, n.showWorker(op.DrainWorker.GetWorker())))
	case *api.Call_OpenJob:
		n.openJob(c, op.OpenJob)
	case *api.Call_CancelJob:
		n.life.Go(func() { n.cancelUnlessContinued(c, op.CancelJob) })
	case *api.Call_RemoveJob:
		n.life.Go(func() { n.removeJob(c, op.RemoveJob.GetId()) })
	case *api.Call_ChangeTasks:
		n.life.Go(func() { n.changeTasks(c, op.ChangeTasks) })
	case *api.Call_RetryJob:
		n.life.Go(func() { n.retryJob(c, op.RetryJob) })
	case *api.Call_Secure:
		n.life.Go(func() { n.changeTrust(c, n.offerTokens) })
	case *api.Call_RequireTokens:
		n.life.Go(func() { n.changeTrust(c, n.requireTokens) })
	case *api.Call_RotateAuthority:
		n.life.Go(func() { n.changeTrust(c, n.rotateAuthority) })
	default: // the router has refused unknown calls
		n.operate(c, apiconv.OperationOf(c.Call))
	}
}

// dropBody returns the body of the task that removes a namespace. The byte 1 also cancels the
// timers that others have set for the namespace.
func dropBody(q *api.DropNamespace) []byte {
	if q.GetCancel() {
		return []byte{1}
	}
	return nil
}

// attachedTo returns the attachments of a call, or nil.
func attachedTo(c *api.Call) *api.Attachments {
	return cmp.Or(c.GetSubmit().GetAttached(), c.GetOpenJob().GetSpec().GetAttached(), c.GetPutSchedule().GetSchedule().GetTask().GetAttached(),
		c.GetDeploy().GetDeployment().GetProgram().GetAttached(), c.GetOpenStep().GetTask().GetAttached())
}

// operate applies the command of an operation, and answers the call with the result.
func (n *Service) operate(c *route.Call, o *apiconv.Operation) {
	var cmd record.Command
	var err error
	now := n.store.Clock.CalendarTime()
	var concernsLoops bool
	n.store.FSM.View(func(s *scheduler.State) {
		cmd, err = o.Command(s, now)
		isPossible := err == nil && cmd != nil
		// Loops that the command affects must first commit their rounds.
		concernsLoops = isPossible && len(s.StoresBefore(cmd).Loops) > 0 && s.Permits(c.By, cmd).Code == record.OK
	})
	switch refused, hasCode := errors.AsType[*transfer.RefusedError](err); {
	case hasCode:
		c.FailWith(refused.Err)
	case err != nil:
		c.Fail(api.Code_INVALID, "%v", err)
	case cmd == nil: // the node is stopping
		n.router.Forward(c)
	case concernsLoops:
		n.life.Go(func() {
			if n.awaitStores(c, cmd) {
				n.proposeOperation(c, o, cmd)
			}
		})
	default:
		n.proposeOperation(c, o, cmd)
	}
}

func (n *Service) proposeOperation(c *route.Call, o *apiconv.Operation, cmd record.Command) {
	n.store.Propose(c.Request(cmd), func(r record.Result, err error) {
		if err == nil && o.Accepted(r) && n.stillCancels(cmd) {
			n.life.Go(func() { n.answerOperation(c, o, r, n.finishCancelling(cmd)) })
			return
		}
		if err == nil && r.Leftover { // only a failed loop whose namespaces were removed is in the way
			n.life.Go(func() { n.replaceLoop(c, r) })
			return
		}
		n.answerOperation(c, o, r, err)
	})
}

// replaceLoop removes the failed loop that has the ID of a call, and then starts the call again.
// The removal of its tasks can take many log entries, which the command of the new loop cannot wait
// for.
func (n *Service) replaceLoop(c *route.Call, refusal record.Result) {
	removal := &record.ChangeStep{ID: c.GetOpenStep().GetId(), Change: record.RemoveStep}
	if n.store.Commit(n.life.Ctx, record.WithToken(c.By, removal)) != nil || n.finishCancelling(removal) != nil {
		n.refuse(c, refusal)
		return
	}
	n.router.Forward(c)
}

// stillCancels reports whether a command has tasks left to cancel, which later log entries do.
func (n *Service) stillCancels(cmd record.Command) (more bool) {
	n.store.FSM.View(func(s *scheduler.State) { more = s.StillCancels(cmd) })
	return more
}

// finishCancelling returns when a command has reached all its tasks, on which the next call of its
// client may rely.
func (n *Service) finishCancelling(cmd record.Command) (err error) {
	for err == nil && n.stillCancels(cmd) {
		err = n.store.Commit(n.life.Ctx, &record.Tick{}) // each further log entry continues the work
	}
	return err
}

// answerOperation answers a call with the result of its operation's command.
func (n *Service) answerOperation(c *route.Call, o *apiconv.Operation, r record.Result, err error) {
	switch {
	case err != nil:
		n.router.Retry(c, err)
	case o.Accepted(r):
		n.show(c, o.Reply)
	default:
		n.refuse(c, o.Explain(r))
	}
}

// refuse answers a call that can have attachments with the refusal of its command.
func (n *Service) refuse(c *route.Call, r record.Result) {
	if r.Code == record.Missing {
		c.FailWith(warning.MissingChunks(r.Detail))
		return
	}
	if r.JobStopped {
		c.FailWith(apiconv.JobStopped(r))
		return
	}
	if r.Code == record.Conflict {
		n.refuseConflict(c, r)
		return
	}
	if r.Code == record.Denied {
		n.store.FSM.View(func(s *scheduler.State) { r = security.ExplainTakenID(s, c.Limited, c.Call, r) })
	}
	c.Refuse(r)
}
