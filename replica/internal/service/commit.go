package service

import (
	"errors"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// commitSets answers a Commit call. Such a call ends a client's transaction: one task checks that
// the namespaces which the client has read are unchanged, and applies its sets.
func (s *Service) commitSets(call *route.Call, req *api.Commit) {
	if len(req.GetReserve()) > 0 { // the call only reserves namespaces
		s.reserve(call, req)
		return
	}
	cmd, err := s.planCommit(call.By, req)
	// The plan can fail because the client has sent this commit before, and it has taken effect.
	// Only a state that is current shows that for sure, so wait for one, and plan again.
	if err != nil {
		if !s.router.AwaitCurrent(call) {
			return
		}
		cmd, err = s.planCommit(call.By, req)
	}
	isRepeated := false
	s.store.FSM.View(func(state *scheduler.State) {
		task := state.Task(req.GetId())
		// A reservation has the ID and the kind of the commit that it awaits, but is no repetition.
		isRepeated = task != nil && task.Kind == record.Commit && task.By == call.By && !task.IsOpenReservation()
	})
	switch {
	case isRepeated:
		s.wait(call, &api.Wait{Id: req.Id})
	case errors.Is(err, values.ErrChanged):
		call.Fail(api.Code_CONFLICT, "a namespace was changed meanwhile")
	case err != nil:
		s.router.Retry(call, err)
	default:
		s.submitAndWait(call, cmd, func(task *record.Task) {
			if task.IsOpenReservation() { // the task has ended as a mere reservation
				call.Fail(api.Code_CONFLICT, "the reservation ended before the commit arrived")
				return
			}
			s.answerTask(call, apiconv.Task(task))
		})
	}
}

// planCommit returns the task for a commit.
func (s *Service) planCommit(by string, req *api.Commit) (*record.Submit, error) {
	planned, err := s.values.PlanAccess(req.GetAccess(), by)
	if err != nil {
		return nil, err
	}
	access, err := apiconv.Access(planned)
	if err != nil {
		return nil, err
	}
	return access.CommitTask(req.GetId()), nil
}
