package service

import (
	"errors"

	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// commitSets answers the call that ends a client's transaction.
func (n *Service) commitSets(c *route.Call, q *api.Commit) {
	if len(q.GetReserve()) > 0 { // the call only reserves namespaces
		n.reserve(c, q)
		return
	}
	task, notice, err := n.planCommit(c.By, q)
	// The refusal is final only if an earlier try of this call has not reached the log. So plan
	// again on a state that is current.
	if err != nil {
		if !n.router.AwaitCurrent(c) {
			return
		}
		task, notice, err = n.planCommit(c.By, q)
	}
	repeated := false
	n.store.FSM.View(func(s *scheduler.State) {
		t := s.Task(q.GetId())
		// Reserves is true for a reservation with this ID whose commit has not arrived.
		repeated = t != nil && t.Kind == record.Commit && t.By == c.By && !t.Reserves()
	})
	switch {
	case repeated:
		n.wait(c, &api.Wait{Id: q.Id})
	case errors.Is(err, values.ErrChanged):
		c.Fail(api.Code_CONFLICT, "a namespace was changed meanwhile")
	case err != nil:
		n.router.Retry(c, err)
	default:
		n.submitAndWait(c, task, func(t *record.Task) {
			if t.Reserves() {
				c.Fail(api.Code_CONFLICT, "the reservation ended before the commit arrived")
				return
			}
			v := apiconv.Task(t)
			v.Notice = warning.Join(notice, v.Notice)
			n.answerTask(c, v)
		})
	}
}

// planCommit returns the task for a commit, and a notice if the commit ignores fields of a value.
func (n *Service) planCommit(by string, q *api.Commit) (task *record.Submit, notice string, err error) {
	planned, err := n.values.PlanAccess(q.GetAccess(), func(text string) { notice = text }, by)
	if err != nil {
		return nil, "", err
	}
	a, err := apiconv.Access(planned)
	if err != nil {
		return nil, "", err
	}
	return a.CommitTask(q.GetId()), notice, nil
}
