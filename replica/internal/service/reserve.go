package service

import (
	"context"
	"time"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A reservation is a task that holds namespaces for a client's transaction. It is granted when it
// has its turn in all of them, and expires unless the client renews it.

// maxGrantWait is the time after which a client gets an answer although its reservation still
// waits, so that the client can renew the reservation in time.
const maxGrantWait = time.Duration(record.ReservationLease / 5)

// reserve creates or renews a reservation, and answers when it is granted.
func (s *Service) reserve(call *route.Call, req *api.Commit) {
	if len(req.Reserve) > record.MaxImports {
		call.Fail(api.Code_LIMIT, "the transaction uses %d namespaces; the limit is %d", len(req.Reserve), record.MaxImports)
		return
	}
	for _, name := range req.Reserve {
		// Without tokens, CheckNamespace checks only the name and needs no state.
		if refusal := values.CheckNamespace(nil, name); refusal != nil {
			call.FailWith(refusal)
			return
		}
	}
	cmd := record.Reserve(req.Id, req.Reserve)
	if req.Rendezvous { // a rendezvous lets the sets of a group take effect together
		cmd = record.Rendezvous(req.Id, req.Reserve[0])
	}
	s.store.Propose(call.Request(cmd), func(result record.Result, err error) {
		switch {
		case err != nil:
			s.router.Retry(call, err)
		case result.Code == record.OK:
			s.life.Go(func() { s.awaitGrant(call, req.Id) })
		case result.Code == record.Duplicate:
			call.Fail(api.Code_CONFLICT, "task %s is not a reservation that can be renewed: use another ID", req.Id)
		default:
			s.waitForRoomOrRefuse(call, result)
		}
	})
}

// awaitGrant answers with the task of a reservation as soon as it is granted or has ended. After
// maxGrantWait, the answer has the state "queued".
func (s *Service) awaitGrant(call *route.Call, id string) {
	call.ReleaseCredit()
	ctx, cancel := context.WithTimeout(s.life.Ctx, maxGrantWait)
	defer cancel()
	view := &api.Task{Id: id, State: record.Queued.String()}
	for {
		var isWaiting bool
		var applied uint64
		s.store.FSM.ViewAt(func(state *scheduler.State, index uint64) {
			applied = index
			switch task := state.Task(id); {
			case task == nil: // the reservation is gone, and the answer stays "queued"
			case task.Granted():
				view.State = record.Running.String()
			case task.State.Final():
				view = apiconv.Task(task)
			default:
				isWaiting = true
			}
		})
		// Look again after the next log entry.
		if !isWaiting || s.store.FSM.WaitApplied(ctx, applied+1) != nil {
			break
		}
	}
	s.answerTask(call, view)
}
