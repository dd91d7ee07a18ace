package program

import (
	"cmp"
	"errors"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/headroom"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// A loop commits only at the end of a store interval. Until then, the changes of a namespace are
// its working copy, and a process can skip the search for changes after a call. It is then the
// stateful process of that working copy: its fields differ from receiver.held, although it would
// pass findLacking. So process.isStateful hides it from every search of the pool. Only an attempt
// for which the agent's attempts.Tracker names this very process can take it, and that attempt can
// take no other process.
//
// If the attempt stores, or needs another process, the stateful process encodes its fields instead
// of running it. The process is then an ordinary one again, and the attempt starts once more.
//
// Each process that has run a call in a working copy ends when that working copy is dropped, even
// if it has encoded its changes. Loading the stored fields would not take back its package-level
// variables: an index of a field would still have the entries of the dropped rounds.

// workingCopyCall is the part of a methodCall that concerns the working copy.
type workingCopyCall struct {
	hasStatefulProcess bool // the items lack changes, so no other process may run the call
	mayKeep            bool // the process may keep its changes without encoding them
	collects           bool // the process collects its garbage after the call, and measures itself
	encodes            bool // the stateful process encodes, and runs no method
	kept               bool // the method has succeeded, and the process has not encoded its changes
}

// takeStatefulProcess removes the process of the attempt's working copy from the pool, and decides
// whether that process encodes instead of running the call. It returns nil if the process has
// ended. The caller must hold the lock.
func (x *execution) takeStatefulProcess() *process {
	call := x.method
	call.hasStatefulProcess = true
	p, _ := x.attempt.StatefulProcess().(*process)
	i := slices.Index(x.idle, p)
	if i < 0 {
		return nil
	}
	x.idle = slices.Delete(x.idle, i, i+1)
	suits := p.key == x.key && !subprocess.Outgrows(p.heldBytes, call.storedBytes)
	call.encodes = !suits || !x.attempt.MayKeep()
	return p
}

// planKeeping decides whether the process of a call keeps its changes. The caller must hold the
// lock.
func (x *execution) planKeeping() {
	if x.process == nil { // the process of a dropped working copy must not use memory beside its successor
		x.dropIdle((*process).isAbandoned)
	}
	isPermitted := !x.method.encodes && x.attempt.MayKeep()
	x.method.mayKeep = isPermitted && (x.method.hasStatefulProcess || x.hasPlaceForStatefulProcess())
	x.method.collects = x.method.mayKeep && x.Agent.MustCollect(x.attempt.Attempt)
}

// hasPlaceForStatefulProcess reports whether the pool has room for a further stateful process. The
// eviction of such a process from a full pool would cost all rounds since the last store. The
// tracker limits the memory of these processes. The process of a deployment never gets a place. The
// caller must hold the lock.
func (x *execution) hasPlaceForStatefulProcess() bool {
	places := x.receiverPlaces // the places for processes with a namespace
	if x.attempt.Namespace.IsLargeWorkingCopy() || x.Agent.HasRoomForStatefulProcess() {
		places += x.contexts.extraPlaces
	}
	for _, other := range x.idle {
		if other.isStateful {
			places--
		}
	}
	return places > 0 && x.key.deployment == ""
}

// servesStoreIntervals reports whether a waiting process keeps a working copy, or will keep the
// next one of its namespace. Only the tracker ends such a process for its memory. The caller must
// hold the lock.
func (p *process) servesStoreIntervals() bool {
	return p.isStateful || (p.receiver != nil && p.receiver.namespace.AwaitsWorkingCopy())
}

// isAbandoned reports whether a waiting process has run rounds that are dropped, or keeps changes
// that no task will ask for. The caller must hold the lock.
func (p *process) isAbandoned() bool {
	return p.workingCopy.IsDropped() || (p.isStateful && !p.receiver.namespace.IsKeptBy(p))
}

// joinWorkingCopy ties a process to the working copy of its ended attempt. It reports whether the
// process can stay. It cannot if its call has not entered the working copy. The argument applied
// reports whether the namespace has taken the report. The caller must hold the lock.
func (x *execution) joinWorkingCopy(p *process, applied bool) bool {
	if !x.attempt.InStoreInterval() {
		return true
	}
	p.workingCopy = x.attempt.Namespace.WorkingCopy()
	return applied && x.method.succeeded && !p.workingCopy.IsDropped()
}

// planWorkingCopy sets the fields of a request that let the process keep or encode its changes.
func (c *exchange) planWorkingCopy() error {
	call, request := c.method, c.request.Method
	if call.hasStatefulProcess && !request.Current { // loading would overwrite a part of the working copy
		return &abortError{err: runner.WorkingCopyLost(runner.StatefulProcessEnded)}
	}
	call.kept = false
	request.Encode = call.encodes
	request.Keep = call.mayKeep && c.canKeep
	request.Collect = request.Keep && call.collects
	return nil
}

// checkKeeping runs after the fields have been bound for a call. New declarations must be reported
// together with their variables, so such a call cannot keep its changes. If the request has already
// told the process to keep them, the call begins again in another process.
func (c *exchange) checkKeeping() error {
	request, binding := c.request.Method, c.receiver.binding
	// A process that is not current binds once before it loads the fields and runs the method.
	precedesCall := !request.Current && c.method.binds == 1
	declares := len(binding.Put)+len(binding.Delete)+len(binding.New) > 0
	if request.Keep && precedesCall && declares {
		c.method.mayKeep = false
		return &abortError{err: errRetryInNewProcess}
	}
	return nil
}

// encodeWorkingCopy lets the stateful process encode its changes, and gives them to the tracker. It
// ends the attempt unless it returns an error.
func (x *execution) encodeWorkingCopy() error {
	p, call := x.process, x.method
	x.key = p.key
	x.memory = x.memoryOf(p.key)
	x.request.Inputs, x.request.Method.Arguments = nil, nil
	folderUnchanged := p.folderUnchanged // encoding runs no call, so its response must not change this
	failure, err := x.useProcess()
	switch {
	case errors.Is(err, errRetryInNewProcess) || p.killedFromOutside:
		return runner.WorkingCopyLost(runner.StatefulProcessEnded)
	case headroom.IsRefusal(err):
		return err
	case err != nil:
		return runner.WorkingCopyLost(runner.StatefulProcessFailed + err.Error())
	case failure != nil:
		return runner.WorkingCopyLost(runner.StatefulProcessFailed + failure.Text())
	case !call.succeeded:
		return runner.WorkingCopyLost(runner.StatefulProcessFailed + x.results.Failed[0].Message)
	}
	changes := call.changes(p.receiver)
	changes.SplitLarge()
	call.holdChanges(p.receiver, changes)
	p.folderUnchanged = folderUnchanged
	if !p.prepareForPool() {
		x.dropProcess()
	}
	x.Agent.Lock()
	defer x.Agent.Unlock()
	stays := x.detach() != nil
	applied := x.attempt.State == attempts.Running
	x.leaveSlot()
	x.attempt.Encoded(p, changes)
	if stays {
		x.keepProcess(p, applied)
	}
	x.Agent.Dispatch()
	return nil
}

// checkLoss returns the error with which an attempt ends, given the result of callAll. In a store
// interval, the loop repeats its rounds after a fault that an ordinary round would not have had.
func (x *execution) checkLoss(failure *outcome.Failure, err error) error {
	switch {
	case x.method == nil || failure == nil || x.ctx.Err() != nil:
		return err
	case x.process != nil && x.process.killedFromOutside:
		return cmp.Or(err, x.attempt.KilledInLoop(failure))
	case x.method.hasStatefulProcess && failure.Kind == outcome.Memory:
		return runner.WorkingCopyLost(runner.StatefulProcessOutgrown)
	}
	return err
}
