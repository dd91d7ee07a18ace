package service

import (
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler/record"
)

// changeTasks changes many tasks, and answers when every change is accepted or refused. If the
// leader changes meanwhile, the whole call is repeated. Changes that were made already stay as
// they are.
func (n *Service) changeTasks(c *route.Call, q *api.ChangeTasks) {
	cmds, err := apiconv.TaskCommands(q)
	if err != nil {
		c.Fail(api.Code_INVALID, "%v", err)
		return
	}
	for i, cmd := range cmds {
		if retry, ok := cmd.(*record.Retry); ok {
			retry.Selected = true // clients use this call only for tasks that a filter has chosen
		}
		cmds[i] = c.Request(cmd)
	}
	n.store.ProposeAll(n.life.Ctx, cmds, func(results []record.Result, err error) {
		if err != nil {
			n.router.Retry(c, err)
			return
		}
		n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Refusals{Refusals: apiconv.Refusals(q, results)}})
	})
}
