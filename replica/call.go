package replica

import (
	"errors"
	"time"

	"farm/api"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/replica/consensus"
	"farm/scheduler"
)

// call is the request of a client, with the function that sends the answer. reply must be
// called exactly once and must not block. Any goroutine may call it. If the client's stream has
// ended, the call needs no answer.
type call struct {
	*api.Call
	node       *service
	stream     *stream          // the client's stream; nil if the call does not depend on one
	limited    *scheduler.Token // token of the call if it has patterns; set by authorize
	reply      func(*api.Reply)
	waitsUntil time.Time // end of the wait for a leader; zero before that wait
	roomWait   *roomWait // of a submission that may wait for room; set by the leader
}

// answer sends a result from this node's state, and converts its times to calendar time. Results
// from other nodes are converted already, so they go to reply directly.
func (c *call) answer(r *api.Reply) {
	if c.limited != nil {
		c.answerLimited(r)
		return
	}
	c.send(r)
}

// send is answer for a result that the token may see completely.
func (c *call) send(r *api.Reply) {
	if t := r.GetTask(); t.GetLargeResult() != nil && !c.LargeResults {
		c.node.goroutines.Go(func() {
			c.node.inlineResult(t)
			c.send(r)
		})
		return
	}
	apiconv.ShiftTimes(r, c.node.farmClock.shift.Load())
	c.reply(r)
}

func (c *call) fail(code api.Code, format string, args ...any) {
	c.reply(&api.Reply{Seq: c.Seq, Error: apiError(code, format, args...)})
}

func (c *call) job(j *api.Job) {
	c.answer(&api.Reply{Seq: c.Seq, Result: &api.Reply_Job{Job: j}})
}

func (c *call) task(t *api.Task) {
	c.answer(&api.Reply{Seq: c.Seq, Result: &api.Reply_Task{Task: t}})
}

// handle answers the calls of one message. The leader answers all of them itself. Other nodes
// answer only stale reads and forward the rest to the leader.
func (n *service) handle(calls []*call) {
	var reads []*call
	leads := n.leads()
	outdated := leads && n.level() < scheduler.Transactions
	for _, c := range n.authorize(calls, leads) {
		switch {
		case c.Stale && isRead(c.Call):
			n.answerStale(c)
		case !leads:
			n.forward(c)
		case isRead(c.Call):
			reads = append(reads, c)
		case outdated && apiconv.Communicates(c.Call):
			c.fail(api.Code_CONFLICT, "%v", apiconv.ErrNoTransactions)
		default:
			n.handleWrite(c)
		}
	}
	if len(reads) > 0 {
		n.goroutines.Go(func() { n.answerReads(reads) })
	}
}

// forward forwards a call to the leader. If another node has already forwarded it to this one,
// forward refuses it, and the other node looks for the leader again.
func (n *service) forward(c *call) {
	if c.Forwarded {
		c.fail(api.Code_NOT_LEADER, "node %s is not the leader", n.id)
		return
	}
	n.forwarder.add(c)
}

// handleWrite carries out a call that changes the state. This node leads, or led a moment ago.
func (n *service) handleWrite(c *call) {
	switch op := c.Op.(type) {
	case *api.Call_Submit:
		n.submit(c, op.Submit)
	case *api.Call_Cancel:
		n.cancelTask(c, op.Cancel.GetId())
	case *api.Call_Set:
		n.changeItem(c, op.Set, false)
	case *api.Call_Delete:
		n.changeItem(c, &api.SetKey{Id: op.Delete.GetId(), Namespace: op.Delete.GetNamespace(), Key: op.Delete.GetKey()}, true)
	case *api.Call_Commit:
		n.goroutines.Go(func() { n.commitSets(c, op.Commit) })
	case *api.Call_Drop:
		n.submitNamespaceTask(c, op.Drop, scheduler.Drop, nil)
	case *api.Call_Restore:
		n.submitNamespaceTask(c, op.Restore, scheduler.Restore, scheduler.RestoreBody(op.Restore.GetVersion()))
	case *api.Call_Fork:
		n.submitNamespaceTask(c, op.Fork, scheduler.Fork, scheduler.ForkBody(op.Fork.GetFrom()))
	case *api.Call_Import:
		n.importItems(c, op.Import)
	case *api.Call_DrainWorker:
		q := op.DrainWorker
		n.operate(c, apiconv.Change(&scheduler.DrainWorker{Worker: q.GetWorker(), Drain: !q.GetUndo()}, n.showWorker(q.GetWorker())))
	case *api.Call_CancelJob:
		n.goroutines.Go(func() { n.cancelJob(c, op.CancelJob.GetId()) })
	case *api.Call_ChangeTasks:
		n.goroutines.Go(func() { n.changeTasks(c, op.ChangeTasks) })
	case *api.Call_RetryJob:
		n.goroutines.Go(func() { n.retryJob(c, op.RetryJob) })
	case *api.Call_Secure:
		n.goroutines.Go(func() { n.changeTrust(c, n.offerTokens) })
	case *api.Call_RequireTokens:
		n.goroutines.Go(func() { n.changeTrust(c, n.requireTokens) })
	case *api.Call_RotateAuthority:
		n.goroutines.Go(func() { n.changeTrust(c, n.rotateAuthority) })
	default: // authorize has refused unknown calls
		n.operate(c, apiconv.OperationOf(c.Call))
	}
}

// operate applies the command of an operation, and answers the call with the result.
func (n *service) operate(c *call, o *apiconv.Operation) {
	var cmd scheduler.Command
	var err error
	now := n.farmClock.calendarTime()
	n.fsm.View(func(s *scheduler.State) { cmd, err = o.Command(s, now) })
	switch {
	case err != nil:
		c.fail(api.Code_INVALID, "%v", err)
		return
	case cmd == nil: // the node is stopping
		n.forward(c)
		return
	}
	n.propose(c.request(cmd), func(r scheduler.Result, err error) { n.answerOperation(c, o, r, err) })
}

// answerOperation answers a call with the result of its operation's command.
func (n *service) answerOperation(c *call, o *apiconv.Operation, r scheduler.Result, err error) {
	switch {
	case err != nil:
		n.retry(c, err)
	case o.Accepted(r):
		n.show(c, o.Reply)
	default:
		c.refuse(o.Explain(r))
	}
}

// show answers a call from the state of this node.
func (n *service) show(c *call, view apiconv.View) {
	r := apiconv.Failure(api.Code_UNAVAILABLE, "the node is stopping")
	n.fsm.View(func(s *scheduler.State) { r = view(s) })
	if t := r.GetTask(); t.GetState() == scheduler.Running.String() {
		t.Progress = n.hub.lastProgress(t.Id)
	}
	r.Seq = c.Seq
	c.answer(r)
}

// retry retries a call after an error, for example after a proposal without a result. All proposals
// can be repeated without harm. The wait before the retry also slows down clients while the log is
// overloaded. If the error is final, retry answers the call with it.
func (n *service) retry(c *call, err error) {
	var refused *transfer.RefusedError
	switch {
	case errors.As(err, &refused):
		c.fail(refused.Err.Code, "%s", refused.Err.Message)
	case errors.Is(err, consensus.ErrTooLarge):
		c.fail(api.Code_LIMIT, "%v", err)
	default:
		n.forward(c)
	}
}

// refuse answers a call with the reason why the scheduler refused its command.
func (c *call) refuse(r scheduler.Result) {
	c.fail(apiconv.Code(r.Code), "%s", r.Detail)
}
