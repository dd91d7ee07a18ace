package scheduler

import (
	"math"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// A live call of a method in a deployed namespace points to the present version. That version
// supplies the program, the shared files, the grants and the least resources, whatever the task's
// record has. The pointer follows from the records, so a new version rewrites no waiting task.
//
// A new version revokes the running calls in the command that makes it the present one. So each
// report that Step accepts afterwards comes from the new code.
//
// The caller chooses only a method and its arguments, and the token that has deployed the program
// has chosen all the rest. So the caller needs no allowance for programs, and the subtasks have the
// rights of that other token.

// registerCall gives the call of a method its deployment, and lists it among the messages of its
// namespace. Call it when a task becomes live, before the task joins the placement.
func (s *State) registerCall(task *record.Task) {
	if task.CallsMethod() {
		task.Options.Deployment = s.DeploymentOf(task.Namespace)
		s.messages.Add(task)
	}
}

// permitsSubtask checks the rights of a subtask. The subtasks of a deployed method have those of
// the token that has deployed the program.
func (s *State) permitsSubtask(parent *record.Task, child *record.Submit) record.Result {
	r := s.permitsWork(parent.SubtaskToken(), child)
	sender := parent.Deployment()
	if r.Code == record.OK || sender == nil {
		return r
	}
	receiver := s.deployments.For(child)
	staysInService := sender == receiver || sender.SwitchesWith(receiver)
	// If the deploying token is gone, the messages within its service still pass.
	_, validity := s.access.TokenOfWork(sender.By, s.Clock, s.Level)
	if validity.Code != record.OK && staysInService {
		r = s.coversSubmit(receiver.RemainingRights(), child)
	}
	if r.Code != record.OK {
		r.Detail += "; a deployed method has the rights of the token that has deployed it"
	}
	return r
}

// neededMethod is a method that some work needs. It is zero if there is no such work.
type neededMethod struct {
	caller, method string
	advice         string // for the end of a refusal; can be empty
}

// findCaller returns work in the namespaces of the pattern that calls a matching method. It prefers
// a loop, then one of the live calls, and then a schedule. A loop comes before its parts, because
// cancelling those would make it fail.
func (s *State) findCaller(pattern string, calls []*record.Task, matches func(method string) bool) (needed neededMethod) {
	for work := range s.lastingWorkFor(forCallers) {
		method := kinds.CallIn(work.next.Body)
		if !matches(method) || !work.callsIn(pattern) {
			continue
		}
		needed = neededMethod{caller: work.label(), method: method, advice: work.howToStop()}
		if work.kind == lastingLoop {
			return needed
		}
		break // the work is a schedule, which is the result only if no live call matches
	}
	for _, task := range calls {
		// Calls that are being cancelled do not count.
		if method := kinds.CallIn(task.ReadBody()); matches(method) && s.pending.CancellationOf(task) == nil {
			return neededMethod{caller: "the waiting task " + task.ID, method: method}
		}
	}
	return needed
}

// switchCalls gives live calls a new version of their deployment, or none if version is nil. No
// attempt of an earlier version can succeed afterwards.
func (s *State) switchCalls(calls []*record.Task, version *record.Deployment) {
	// Revoke the attempts first, because the booking of an attempt depends on its version.
	for _, call := range calls {
		if call.State != record.Running {
			continue
		}
		if call.IsTransaction() { // only the report of a faulty worker makes a call a transaction
			s.revokeTransaction(call)
		} else {
			s.revokeWithSuccessors(call)
		}
	}
	for _, call := range slices.DeleteFunc(calls, func(t *record.Task) bool { return t.State.Final() }) {
		if call.Options.Resumable != nil { // a lost attempt of the old version must not continue
			call.DropResumable()
			s.touch(call)
		}
		call.Options.Deployment = version
		s.memory.Backlogs.Move(call)
		s.placement.SetAvoided(&call.Placing, nil) // UpdateRequirement needs a task that avoids no worker
		s.placement.SetPool(&call.Placing, call.DeployedPool())
		call.UpdateRequirement(s.placement)
		s.updateBars(call)   // which tokens' workers must not get it
		s.updateShares(call) // with which other calls it takes turns
	}
	s.reviewStranded() // transactions may have lost or gained their last worker
}

// A read of a deployed object has no task and no command. TakesRead gives it the rights and the
// workers that a call in the default queue would have.

// TakesRead reports whether a worker may get a read of a namespace, however busy it is.
func (s *State) TakesRead(worker *record.Worker, deployment *record.Deployment, namespace string) bool {
	lacks := func(need string) bool { return !slices.Contains(worker.Has, need) }
	if worker.Drain || worker.Slots == 0 || slices.ContainsFunc(deployment.Needs, lacks) {
		return false
	}
	if deployment.Requires != nil && !worker.Offer.Covers(deployment.Requires.Amounts) {
		return false
	}
	if worker.By == "" { // only a worker machine has a token
		return true
	}
	token := s.access.Tokens.Get(worker.By)
	return token != nil && (!token.LimitsWorkers() || token.Admits(&record.Task{Kind: record.Run, Namespace: namespace}))
}

// stopAssigningAhead handles attempts that a worker has returned for lack of a slot. The worker
// gets no more attempts in advance for the slots that these use: its ordinary slots, or the pool of
// a deployment. An empty list stands for the ordinary slots.
func (s *State) stopAssigningAhead(worker *record.Worker, returned []record.AttemptRef) {
	if len(returned) == 0 {
		s.workers.StopAhead(worker)
	}
	for _, attempt := range returned {
		var pool placement.Pool // the zero value stands for the ordinary slots
		if task := s.tasks.Live(attempt.Task); task != nil {
			pool = task.Placing.Pool()
		}
		s.workers.StopAheadIn(worker, pool)
	}
}

// dropUnusedAverages removes the workers' average durations for the pools of slots that no
// deployment has any longer.
func (s *State) dropUnusedAverages() {
	pools := map[string]bool{}
	for _, d := range s.deployments.Present() {
		pools[d.Pool.Name] = true
	}
	s.workers.DropAverages(pools)
}

// The removal of a deployment cancels all its calls, and the removal of a namespace cancels the
// messages that the namespace has sent to itself. A Drop can cancel those messages and all timers.
// An active.PendingEvent describes each such cancellation. If one log entry cannot end all its
// calls, the event stays in pending.Cancelled until the last one has ended.

// fewCalls is the number of calls that a removal cancels even beyond the work budget, so that
// ordinary objects leave no pending event.
const fewCalls = 8

// cancelCalls begins a cancellation, and returns the calls that later entries will end.
func (s *State) cancelCalls(cancellation active.PendingEvent, calls []*record.Task) (left []*record.Task) {
	cancellation.UpTo = s.Order // younger tasks are not affected
	for len(calls) > 0 && (len(calls) <= fewCalls || s.hasBudgetFor(record.Cancelling)) {
		s.cancelCall(active.TakeFirst(&calls), &cancellation)
	}
	if len(calls) == 0 {
		return nil
	}
	s.pending.Cancelled.Push(cancellation)
	for _, task := range s.runningWhere(cancellation.Cancels) { // running calls cannot wait for a later entry
		s.cancelCall(task, &cancellation)
	}
	return slices.DeleteFunc(calls, func(t *record.Task) bool { return t.State.Final() })
}

// cancelCall cancels a live call at once, also if it runs.
func (s *State) cancelCall(task *record.Task, cancellation *active.PendingEvent) {
	s.entryWork.Spend(record.Cancelling, task)
	if task.State == record.Running {
		s.revokeWithSuccessors(task)
	}
	s.live.ApplyCause(task, cancellation, s.Level)
	s.finish(task, record.Cancelled, nil /* outcome */)
}

// continueCancellations cancels further calls of the oldest pending cancellation.
func (s *State) continueCancellations() {
	var searched uint64 // Order up to which no call is left
	for !s.pending.Cancelled.IsEmpty() && s.hasBudgetFor(record.Cancelling) {
		cancellation := s.pending.Cancelled.First()
		var next *record.Task
		searched, _ = s.LiveFrom(searched, math.MaxInt, func(task *record.Task) bool {
			if cancellation.Cancels(task) {
				next = task
			}
			return next == nil
		})
		if next == nil {
			s.pending.Cancelled.Pop()
			return // the next event waits for the next entry, because each search can visit all tasks
		}
		s.cancelCall(next, cancellation)
	}
}

// HasPendingCancellations reports whether later log entries will cancel more tasks because of a command that
// the state has applied.
func (s *State) HasPendingCancellations(cmd record.Command) bool {
	return commandSpecOf(cmd).stillContinues(s, cmd)
}
