package worker

import (
	"context"
	"slices"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// A loop commits only at the end of a store interval. Until then, the changes of a namespace are
// its working copy, and a child can leave them in its engine without encoding them. The child is
// then the stateful process of that working copy, and no search of the pool finds it. Only an
// attempt for which the agent's tracker names this very child gets it, and that attempt gets no
// other child. A stateful process becomes an ordinary child again by encoding its changes.
// Otherwise it ends with its working copy.
//
// A stateful process encodes its changes instead of running an attempt if that attempt cannot leave
// its changes in the engine (see mayKeep), as when it stores the working copy. It also does so if
// the code declares something, if the child cannot give the attempt the right memory, or if the
// child holds too much memory. The attempt then starts once more.

// workingCopyState is the part of a child that concerns a working copy. The agent's lock guards it.
type workingCopyState struct {
	keepsChanges bool // its engine has changes that no item has, or its running cell may leave some
	mustEncode   bool // it runs no further cell before it has encoded them
}

// prepareInStatefulProcess is Prepare for an attempt whose working copy is in a process.
func (e *cellExecutor) prepareInStatefulProcess(a *attempts.Attempt) agent.Execution {
	c, _ := a.StatefulProcess().(*child)
	if c == nil || c.retired || c.loadMode(a.Namespace) != loadNothing {
		return &failedExecution{executor: e, err: runner.WorkingCopyLost(runner.StatefulProcessEnded)}
	}
	return c
}

// newWorkingCopyRequest is newRequest for the attempt that starts in the child. It also decides
// what becomes of the changes. The caller must hold the lock.
func (c *child) newWorkingCopyRequest() *request {
	e, a := c.executor, &c.attempt
	if !c.keepsChanges {
		req := newRequest(a)
		c.keepsChanges = e.mayKeep(c, a)
		req.mayKeep = c.keepsChanges
		req.mustCollect = c.keepsChanges && e.Agent.MustCollect(a.Attempt)
		return req
	}
	// The child keeps changes. If it cannot run this attempt and keep them, it encodes them first.
	isOutgrown := subprocess.Outgrows(c.heldBytes, a.Namespace.ItemBytes)
	suits := !c.mustEncode && !isOutgrown && e.suits(c, a.Attempt)
	if !suits || !e.mayKeep(c, a) {
		return &request{kind: encodeWorkingCopy, namespace: a.Namespace.Name}
	}
	req := newRequest(a)
	req.mayKeep = true
	req.mustCollect = e.Agent.MustCollect(a.Attempt)
	return req
}

// mayKeep reports whether a child can keep the changes of an attempt. A small namespace encodes
// fast, and is not worth a child of its own. The stateful processes must leave one ordinary child
// for each slot.
func (e *cellExecutor) mayKeep(c *child, a *runner.Attempt) bool {
	if !a.MayKeep() || loadsFast(a.Namespace) {
		return false
	}
	// Setting a variable, a fold, and a cell in a deployed object need their changes as items.
	isCell := a.Work.Set == nil && !a.Assign.Fold && len(a.Assign.Receivers) == 0
	return isCell && (c.keepsChanges || e.hasPlaceForStatefulProcess(a.Namespace))
}

// hasPlaceForStatefulProcess reports whether a further child can keep the working copy of a
// namespace. Large working copies get extra places in the pool, but only while the offered memory
// suffices for their children: the tracker counts only variables, and not the processes.
func (e *cellExecutor) hasPlaceForStatefulProcess(next *attempts.CachedNamespace) bool {
	const childBytes = 12 << 20 // that a child shares with no other one
	var processes, large int    // stateful processes with the new one, and those with a large working copy
	var largeBytes int64
	count := func(ns *attempts.CachedNamespace, held int64) {
		processes++
		if ns.IsLargeWorkingCopy() {
			large++
			largeBytes += max(held, 2*ns.ItemBytes) + childBytes
		}
	}
	count(next, 0) // its child has measured nothing yet
	for _, c := range e.children {
		if c.keepsChanges {
			count(c.namespace, c.heldBytes)
		}
	}
	places := e.cfg.MaxChildren - e.cfg.Slots // each slot keeps an ordinary child
	if offersNoMemory := e.cfg.Memory == 0; offersNoMemory || largeBytes <= e.cfg.Memory {
		places += min(large, e.maxExtraChildren)
	}
	return processes <= places && (next.IsLargeWorkingCopy() || e.Agent.HasRoomForStatefulProcess())
}

// servesStoreIntervals reports whether a child keeps a working copy, or will keep the next one of
// its namespace. Only the tracker ends such a child for its memory. The caller must hold the lock.
func (c *child) servesStoreIntervals() bool { return c.keepsChanges || c.namespace.AwaitsWorkingCopy() }

// maxChildren returns the size of the pool, with the further places that large working copies use.
// The caller must hold the lock.
func (e *cellExecutor) maxChildren() int {
	large := 0
	for _, c := range e.children {
		if c.servesStoreIntervals() && c.namespace.IsLargeWorkingCopy() {
			large++
		}
	}
	return e.cfg.MaxChildren + min(large, e.maxExtraChildren)
}

// recordWorkingCopyState records whether a child keeps unencoded changes. The caller must hold the
// lock.
func (c *child) recordWorkingCopyState(res result) {
	c.keepsChanges = res.response.keepsChanges
	c.mustEncode = c.keepsChanges && (res.response.mustEncode || res.bloated)
}

// asksToEncode reports whether the child has run no code, because it must encode its changes first.
func (res result) asksToEncode() bool {
	return res.answered && res.response.keepsChanges && res.response.mustEncode
}

// passOnEncoded gives the changes of a stateful process to the tracker. The caller must hold the
// lock.
func (c *child) passOnEncoded(changes attempts.ItemDelta) {
	a, ns := &c.attempt, c.attempt.Namespace
	if a.State != attempts.Running || a.StatefulProcess() != c {
		c.namespace = nil // the namespace does not get the changes
	}
	a.Encoded(c, changes)
	c.contentID, c.declarationsHash = ns.Content, ns.DeclarationsHash
}

// isAbandoned reports whether an idle child keeps changes that no task will ask for.
func (c *child) isAbandoned() bool {
	isIdleStatefulProcess := c.keepsChanges && !c.busy
	return isIdleStatefulProcess && (c.namespace == nil || !c.namespace.IsKeptBy(c))
}

// retireAbandoned ends the processes of dropped working copies. The caller must hold the lock.
func (e *cellExecutor) retireAbandoned() {
	for _, c := range slices.Clone(e.children) {
		if c.isAbandoned() {
			e.retire(c)
			e.startSpares()
		}
	}
}

// lostRoundsError returns an error if an attempt in a loop with store intervals has ended in a way
// for which its task may not be to blame. The loop then repeats its rounds. If the task is at
// fault, it fails again in an ordinary round.
func (e *cellExecutor) lostRoundsError(cr *childRequest, res result) error {
	attempt := cr.attempt
	hasSucceeded := succeededInChild(res) && !res.exceededMemory
	mayRepeat := attempt.InStoreInterval() || attempt.Assign.Step.GetMayRepeat()
	if !mayRepeat || res.unsent || hasSucceeded {
		return nil
	}
	failure := e.failureOf(attempt, res)
	isKilled := res.death != nil && res.death.Killed() && !res.exceededMemory
	switch {
	case isKilled && res.interruption == subprocess.NotInterrupted:
		return attempt.KilledInLoop(failure)
	case res.memoryErr != nil && attempt.InStoreInterval():
		return res.memoryErr
	case cr.request.kind == encodeWorkingCopy:
		return runner.WorkingCopyLost(runner.StatefulProcessFailed + failure.Text())
	case cr.inStatefulProcess && failure.Kind == outcome.Memory:
		return runner.WorkingCopyLost(runner.StatefulProcessOutgrown)
	case cr.inStatefulProcess && failure.Kind == outcome.Internal:
		return runner.WorkingCopyLost(failure.Text())
	}
	return nil
}

// encodeWorkingCopy runs in the child, and answers a request to encode its kept changes.
func (e *liveEngine) encodeWorkingCopy(ctx context.Context, req *request) *response {
	d, err := e.namespace.EncodeWorkingCopy()
	if err != nil {
		return failureResponse(ctx, req, err)
	}
	e.forgetReplaced(delta(d))
	resp := &response{delta: delta(d)}
	if req.mayPatch {
		resp.usePatches(e.namespace.Patches())
	}
	clear(e.namespace.Patches()) // they can be as large as the variables, and would stay until the next cell
	return resp
}
