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
func (n *Service) reserve(c *route.Call, q *api.Commit) {
	if len(q.Reserve) > record.MaxImports {
		c.Fail(api.Code_LIMIT, "the transaction uses %d namespaces; the limit is %d", len(q.Reserve), record.MaxImports)
		return
	}
	for _, name := range q.Reserve {
		// Without tokens, CheckNamespace checks only the name and needs no state.
		if e := values.CheckNamespace(nil, name); e != nil {
			c.FailWith(e)
			return
		}
	}
	task := record.Reserve(q.Id, q.Reserve)
	if q.Rendezvous { // a rendezvous lets the sets of a group take effect together
		task = record.Rendezvous(q.Id, q.Reserve[0])
	}
	n.store.Propose(c.Request(task), func(r record.Result, err error) {
		switch {
		case err != nil:
			n.router.Retry(c, err)
		case r.Code == record.OK:
			n.life.Go(func() { n.awaitGrant(c, q.Id) })
		case r.Code == record.Duplicate:
			c.Fail(api.Code_CONFLICT, "task %s is not a reservation that can be renewed: use another ID", q.Id)
		default:
			n.refusedSubmit(c, r)
		}
	})
}

// awaitGrant answers with a reservation when it no longer waits, or after maxGrantWait.
func (n *Service) awaitGrant(c *route.Call, id string) {
	c.ReleaseCredit()
	ctx, cancel := context.WithTimeout(n.life.Ctx, maxGrantWait)
	defer cancel()
	task := &api.Task{Id: id, State: record.Queued.String()}
	for waits := true; waits; {
		var applied uint64
		waits = false
		n.store.FSM.ViewAt(func(s *scheduler.State, index uint64) {
			switch t := s.Task(id); {
			case t == nil: // the reservation is gone, and the answer stays "queued"
			case t.Granted():
				task.State = record.Running.String()
			case t.State.Final():
				task = apiconv.Task(t)
			default:
				waits, applied = true, index
			}
		})
		waits = waits && n.store.FSM.WaitApplied(ctx, applied+1) == nil // look again after the next log entry
	}
	n.answerTask(c, task)
}
