package service

import (
	"farm/api"
	"farm/internal/work/feature"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
)

// changeTasks changes many tasks, and answers when every change is accepted or refused. If the
// leader changes meanwhile, the whole call is repeated. Changes that were made already stay as
// they are.
func (n *Service) changeTasks(c *route.Call, q *api.ChangeTasks) {
	if q.Change == "purge" && n.store.Level() < scheduler.RetentionByOutcome { // the command would stop the nodes of earlier releases
		c.Fail(api.Code_INVALID, "%v", feature.Purge.Refusal())
		return
	}
	cmds, err := apiconv.TaskCommands(q)
	if err != nil {
		c.Fail(api.Code_INVALID, "%v", err)
		return
	}
	hasFinalAnswers := feature.FinalAnswers.In(n.store.Level())
	for i, cmd := range cmds {
		if retry, ok := cmd.(*scheduler.Retry); ok {
			retry.Selected = hasFinalAnswers // the clients of all releases use this call only for selections
		}
		cmds[i] = c.Request(cmd)
	}
	n.store.ProposeAll(n.life.Ctx, cmds, func(results []scheduler.Result, err error) {
		if err != nil {
			n.router.Retry(c, err)
			return
		}
		n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Refusals{Refusals: apiconv.Refusals(q, results)}})
	})
}
