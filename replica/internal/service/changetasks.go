package service

import (
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// changeTasks changes many tasks, and answers when every change is accepted or refused. If the
// leader changes meanwhile, the whole call is repeated. Changes that were made already stay as
// they are.
func (s *Service) changeTasks(call *route.Call, req *api.ChangeTasks) {
	cmds, err := apiconv.TaskCommands(req)
	if err != nil {
		call.Fail(api.Code_INVALID, "%v", err)
		return
	}
	for i, cmd := range cmds {
		if retry, ok := cmd.(*record.Retry); ok {
			retry.Selected = true // clients use this call only for tasks that a filter has selected
		}
		cmds[i] = call.Request(cmd)
	}
	s.store.ProposeAll(s.life.Ctx, cmds, func(results []record.Result, err error) {
		if err != nil {
			s.router.Retry(call, err)
			return
		}
		refusals := apiconv.Refusals(req, results)
		if req.Change != "retry" {
			s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Refusals{Refusals: refusals}})
			return
		}
		s.answerView(call, func(state *scheduler.State) *api.Reply {
			refusals.FollowedJobs = apiconv.FollowedJobs(state, req.Ids)
			return &api.Reply{Result: &api.Reply_Refusals{Refusals: refusals}}
		})
	})
}
