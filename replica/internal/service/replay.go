package service

import (
	"cmp"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A script that names its work can run again, and then skips the work for which the namespaces have
// receipts. That is a replay. It ends in a conflict if the script or the namespaces have changed
// meanwhile.

// refuseConflict answers a call with a conflict. If the call belongs to a script that starts again,
// the answer tells how that script can begin anew.
func (n *Service) refuseConflict(c *route.Call, r record.Result) {
	e := apiconv.Refusal(r)
	n.store.FSM.View(func(s *scheduler.State) {
		a := r.Anew
		// Anew tells how to begin anew. The scheduler sets it for a step or loop that does not fit
		// its receipts. For other named work, the script has been edited.
		if id, namespaces := namedWork(c.Call); a == nil && id != "" {
			a = s.Ledgers().AnewAfterEdit(id, namespaces)
		}
		if a != nil {
			e.Replay = &api.Replay{Cause: r.Detail, Stop: a.Stop, Remove: a.Remove, KeepsId: a.KeepsID, NeedsNewIds: a.NeedsNewIDs,
				CancelTimers: a.CancelsTimers(s.Timers), Missing: a.Missing, Edited: r.Anew == nil}
		}
	})
	c.FailWith(e)
}

// refuseOtherWork answers a call whose ID belongs to other work.
func (n *Service) refuseOtherWork(c *route.Call, text string) {
	n.refuseConflict(c, record.Result{Code: record.Conflict, Detail: text})
}

// namedWork returns the ID under which a call can have receipts, or "", and their namespaces.
func namedWork(c *api.Call) (id string, namespaces []string) {
	switch op := c.Op.(type) {
	case *api.Call_OpenStep:
		return op.OpenStep.GetId(), op.OpenStep.GetNamespaces()
	case *api.Call_Submit:
		if q := op.Submit; !q.GetNoReceipt() {
			return cmp.Or(q.GetStep(), q.GetId()), []string{q.GetNamespace()}
		}
	case *api.Call_Set:
		if q := op.Set; q.GetName() != "" {
			return q.Name + "=" + q.Key, []string{q.Namespace}
		}
	}
	return "", nil
}
