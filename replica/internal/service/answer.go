package service

import (
	"farm/internal/api"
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
