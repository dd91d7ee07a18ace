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
func (s *Service) refuseConflict(call *route.Call, result record.Result) {
	refusal := apiconv.Refusal(result)
	s.store.FSM.View(func(state *scheduler.State) {
		anew := result.Anew
		// Result.Anew lists what the user must stop and remove to begin anew. The scheduler sets it
		// for a step or loop that does not fit its receipts. Any other conflict of named work means
		// that the script has been edited.
		if id, namespaces := namedWork(call.Call); anew == nil && id != "" {
			anew = state.Ledgers().RestartAdvice(id, namespaces)
		}
		if anew != nil {
			refusal.Replay = &api.Replay{Cause: result.Detail, Stop: anew.Stop, Remove: anew.Remove, KeepsId: anew.KeepsID, NeedsNewIds: anew.NeedsNewIDs,
				CancelTimers: anew.CancelsTimers(state.Timers), Missing: anew.Missing, Edited: result.Anew == nil}
		}
	})
	call.FailWith(refusal)
}

// refuseOtherWork answers a call whose ID belongs to other work.
func (s *Service) refuseOtherWork(call *route.Call, text string) {
	s.refuseConflict(call, record.Result{Code: record.Conflict, Detail: text})
}

// namedWork returns the ID under which a call can have receipts, or "", and their namespaces.
func namedWork(call *api.Call) (id string, namespaces []string) {
	switch op := call.Op.(type) {
	case *api.Call_OpenStep:
		return op.OpenStep.GetId(), op.OpenStep.GetNamespaces()
	case *api.Call_Submit:
		if q := op.Submit; !q.GetNoReceipt() {
			return cmp.Or(q.GetStep(), q.GetId()), []string{q.GetNamespace()}
		}
	case *api.Call_Set:
		if req := op.Set; req.GetName() != "" {
			return req.Name + "=" + req.Key, []string{req.Namespace} // a set has a receipt for each variable
		}
	}
	return "", nil
}
