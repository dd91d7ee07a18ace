package service

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// answer sends a result from this node's state, and converts its times to calendar time. Results
// from other nodes are converted already, so they go to reply directly.
func (n *Service) answer(c *route.Call, r *api.Reply) {
	if c.Limited != nil { // the token of the call applies only to some names
		n.answerLimited(c, r)
		return
	}
	n.send(c, r)
}

// send is answer for a result that the token may see completely.
func (n *Service) send(c *route.Call, r *api.Reply) {
	if t := r.GetTask(); t.GetLargeResult() != nil && !c.LargeResults {
		n.inTurn(c, func() { // inlineResult clears LargeResult, so send does not come here again
			n.inlineResult(t)
			n.send(c, r)
		})
		return
	}
	apiconv.ShiftTimes(r, n.store.Clock.Shift())
	c.Reply(r)
}

func (n *Service) answerJob(c *route.Call, j *api.Job) {
	n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Job{Job: j}})
}

func (n *Service) answerTask(c *route.Call, t *api.Task) {
	n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Task{Task: t}})
}

// show answers a call from the state of this node.
func (n *Service) show(c *route.Call, view apiconv.View) {
	r := apiconv.Failure(api.Code_UNAVAILABLE, "the node is stopping")
	now := n.indexTime()
	n.store.FSM.View(func(s *scheduler.State) {
		r = view(s)
		addCautions(r, s, now)
		addWaits(r, s, c.Limited, now)
	})
	if t := r.GetTask(); t.GetState() == record.Running.String() {
		t.Progress = n.hub.LastProgress(t.Id)
	}
	r.Seq = c.Seq
	n.answer(c, r)
}

// inlineResult replaces the reference to a task's large result by the result itself, for
// clients that cannot read chunks. It omits a result that is too large for an answer.
func (n *Service) inlineResult(t *api.Task) {
	m, err := transfer.DecodeManifest(t.LargeResult)
	t.LargeResult = nil
	if err == nil && m.Size > maxAnswer-api.MaxMessage/8 { // the rest of the answer is for output and errors
		err = fmt.Errorf("it has %d bytes, too many for this version of the client: update it", m.Size)
	}
	var b []byte
	if err == nil {
		b, err = n.values.LoadItem(record.Item{Manifest: m})
	}
	var o api.Outcome
	if err == nil {
		err = proto.Unmarshal(b, &o)
	}
	if err != nil {
		t.ValueMissing = err.Error()
		return
	}
	t.Value, t.Results, t.Missing, t.Exact = o.Value, o.Results, o.Missing, api.ExactResults(&o, t.Job)
}
