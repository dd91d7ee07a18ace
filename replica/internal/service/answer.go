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

// answer sends a reply from this node's state, without what the token of the call must not see.
func (s *Service) answer(call *route.Call, reply *api.Reply) {
	if call.Limited != nil { // the token of the call applies only to some names
		s.answerLimited(call, reply)
		return
	}
	s.send(call, reply)
}

// send sends a reply that the token may see completely, with its log times as calendar times.
func (s *Service) send(call *route.Call, reply *api.Reply) {
	if task := reply.GetTask(); task.GetLargeResult() != nil && !call.LargeResults { // the client cannot read chunks
		s.startLongRead(call, func() { // inlineResult clears LargeResult, so send does not come here again
			s.inlineResult(task)
			s.send(call, reply)
		})
		return
	}
	apiconv.ShiftTimes(reply, s.store.Clock.Shift())
	call.Reply(reply)
}

func (s *Service) answerJob(call *route.Call, job *api.Job) {
	s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Job{Job: job}})
}

func (s *Service) answerTask(call *route.Call, task *api.Task) {
	s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Task{Task: task}})
}

// answerView answers a call with the reply that a view builds from the state of this node. It adds
// what the state alone does not know: texts that depend on the present time, and a task's progress.
func (s *Service) answerView(call *route.Call, view apiconv.View) {
	reply := apiconv.ErrorReply(api.Code_UNAVAILABLE, "the node is stopping")
	now := s.indexTime()
	s.store.FSM.View(func(state *scheduler.State) {
		reply = view(state)
		addCautions(reply, state, now)
		addWaits(reply, state, call.Limited, now)
	})
	if task := reply.GetTask(); task.GetState() == record.Running.String() {
		task.Progress = s.hub.LastProgress(task.Id)
	}
	reply.Seq = call.Seq
	s.answer(call, reply)
}

// inlineResult replaces the reference to a task's large result by the result itself, for
// clients that cannot read chunks. It omits a result that is too large for an answer.
func (s *Service) inlineResult(task *api.Task) {
	outcome, err := s.loadOutcome(task.LargeResult)
	task.LargeResult = nil
	if err != nil {
		task.ValueMissing = err.Error()
		return
	}
	task.Value, task.Results, task.Missing = outcome.Value, outcome.Results, outcome.Missing
	task.Exact = api.ExactResults(outcome, task.Job)
}

// loadOutcome reads a large result from its chunks, provided that it fits into an answer.
func (s *Service) loadOutcome(largeResult *api.Manifest) (*api.Outcome, error) {
	manifest, err := transfer.DecodeManifest(largeResult)
	if err != nil {
		return nil, err
	}
	if manifest.Size > maxAnswerBytes-api.MaxMessage/8 { // the rest of the answer is for output and errors
		return nil, fmt.Errorf("it has %d bytes, too many for this version of the client: update it", manifest.Size)
	}
	encoded, err := s.values.LoadItem(record.Item{Manifest: manifest})
	if err != nil {
		return nil, err
	}
	outcome := &api.Outcome{}
	return outcome, proto.Unmarshal(encoded, outcome)
}
