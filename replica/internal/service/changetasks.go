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
	var results []scheduler.Result
	for len(results) < len(cmds) {
		from, count := len(results), 0
		n.store.FSM.View(func(s *scheduler.State) { count = apiconv.ChangesAtOnce(s, q.Ids[from:]) })
		applied := make(chan error, 1)
		n.store.ProposeAll(n.life.Ctx, cmds[from:from+count], func(more []scheduler.Result, err error) {
			results = append(results, more...)
			applied <- err
		})
		select {
		case err = <-applied:
		case <-n.life.Ctx.Done():
			err = n.life.Ctx.Err()
		}
		if err != nil {
			n.router.Retry(c, err)
			return
		}
	}
	n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Refusals{Refusals: apiconv.Refusals(q, results)}})
}
