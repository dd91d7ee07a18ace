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

// beginCall prepares a task that becomes live, before it joins the placement.
func (s *State) beginCall(t *record.Task) {
	if t.CallsMethod() {
		t.Options.Deployment = s.DeploymentOf(t.Namespace)
		s.messages.Add(t)
	}
}

// permitsSubtask checks the token of a subtask.
func (s *State) permitsSubtask(parent *record.Task, c *record.Submit) record.Result {
	r, d := s.permitsWork(parent.SubtaskToken(), c), parent.Deployment()
	if r.Code == record.OK || d == nil {
		return r
	}
	receiver := s.deployments.For(c)
	staysInService := d == receiver || d.SwitchesWith(receiver)
	// If the deploying token is gone, the messages within its service still pass.
	if _, lasts := s.access.TokenOfWork(d.By, s.Clock, s.Level); lasts.Code != record.OK && staysInService {
		r = s.coversSubmit(receiver.RemainingRights(), c)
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

// findCaller names a loop, one of the calls, or a schedule in the namespaces of the pattern, whose
// method is wanted. A loop comes before its parts, because cancelling those would make it fail.
func (s *State) findCaller(pattern string, calls []*record.Task, wanted func(method string) bool) (found neededMethod) {
	for w := range s.lasting(forCallers) {
		method := kinds.CallIn(w.next.Body)
		if !wanted(method) || !w.callsIn(pattern) {
			continue
		}
		found = neededMethod{caller: w.label(), method: method, advice: w.howToStop()}
		if w.kind == lastingLoop { // a schedule is named only if no live call needs a method
			return found
		}
		break
	}
	for _, t := range calls {
		// Calls that are being cancelled do not count.
		if method := kinds.CallIn(t.ReadBody()); wanted(method) && s.pending.CancellationOf(t) == nil {
			return neededMethod{caller: "the waiting task " + t.ID, method: method}
		}
	}
	return found
}

// switchCalls gives live calls a new version, or none. No attempt of an earlier one can succeed
// afterwards.
func (s *State) switchCalls(calls []*record.Task, d *record.Deployment) {
	for _, t := range calls { // first, because the booking of an attempt depends on its version
		switch {
		case t.State != record.Running:
		case t.IsTransaction(): // only the report of a faulty worker makes a call one
			s.revokeTransaction(t)
		default:
			s.revokeWithSuccessors(t)
		}
	}
	for _, t := range slices.DeleteFunc(calls, func(t *record.Task) bool { return t.State.Final() }) {
		if t.Options.Resumable != nil {
			t.DropResumable()
			s.touch(t)
		}
		t.Options.Deployment = d
		s.memory.Backlogs.Move(t)
		s.placement.SetAvoided(&t.Placing, nil) // SetRequirement needs a task that avoids no worker
		s.placement.SetPool(&t.Placing, t.DeployedPool())
		t.UpdateRequirement(s.placement)
		s.updateBars(t) // which tokens' workers must not get it
		s.updateSide(t) // with which other calls it takes turns
	}
	s.reviewPlaces() // transactions may have lost or gained their last worker
}

// A read of a deployed object has no task and no command. These queries give it the rights and the
// workers that a call in the default queue would have.

// TakesRead reports whether a worker may get a read of a namespace, however busy it is.
func (s *State) TakesRead(w *record.Worker, d *record.Deployment, namespace string) bool {
	lacks := func(need string) bool { return !slices.Contains(w.Has, need) }
	if w.Drain || w.Slots == 0 || slices.ContainsFunc(d.Needs, lacks) {
		return false
	}
	if d.Requires != nil && !w.Offer.Covers(d.Requires.Amounts) {
		return false
	}
	if w.By == "" { // only a worker machine has a token
		return true
	}
	token := s.access.Tokens.Get(w.By)
	return token != nil && (!token.LimitsWorkers() || token.Admits(&record.Task{Kind: record.Run, Namespace: namespace}))
}

// stopAheadAfter follows attempts that a worker has returned for lack of a slot. The worker then
// gets no more attempts in advance for the slots that these use: its ordinary slots, or the pool of
// a deployment.
func (s *State) stopAheadAfter(w *record.Worker, returned []record.AttemptRef) {
	if len(returned) == 0 {
		s.workers.StopAhead(w)
	}
	for _, a := range returned {
		var o placement.Pool
		if t := s.tasks.Live(a.Task); t != nil {
			o = t.Placing.Pool()
		}
		s.workers.StopAheadIn(w, o)
	}
}

// dropAverages removes the workers' average durations for the pools of slots that no deployment has
// any longer.
func (s *State) dropAverages() {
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
func (s *State) cancelCalls(n active.PendingEvent, calls []*record.Task) (left []*record.Task) {
	n.UpTo = s.Order // younger tasks are not affected
	for len(calls) > 0 && (len(calls) <= fewCalls || s.mayDo(record.Cancelling)) {
		s.cancelCall(active.TakeFirst(&calls), &n)
	}
	if len(calls) == 0 {
		return nil
	}
	s.pending.Cancelled.Push(n)
	for _, t := range s.runningWhere(n.Cancels) { // running calls cannot wait for a later entry
		s.cancelCall(t, &n)
	}
	return slices.DeleteFunc(calls, func(t *record.Task) bool { return t.State.Final() })
}

// cancelCall cancels a live call at once, also if it runs.
func (s *State) cancelCall(t *record.Task, n *active.PendingEvent) {
	s.entry.Spend(record.Cancelling, t)
	if t.State == record.Running {
		s.revokeWithSuccessors(t)
	}
	s.live.ApplyCause(t, n, s.Level)
	s.finish(t, record.Cancelled, nil)
}

// cancelMoreCalls continues the cancellations.
func (s *State) cancelMoreCalls() {
	for behind := uint64(0); !s.pending.Cancelled.IsEmpty() && s.mayDo(record.Cancelling); {
		n := s.pending.Cancelled.First()
		var next *record.Task
		behind, _ = s.LiveFrom(behind, math.MaxInt, func(t *record.Task) bool {
			if n.Cancels(t) {
				next = t
			}
			return next == nil
		})
		if next == nil {
			s.pending.Cancelled.Pop()
			return // the next event waits for the next entry, because each search can visit all tasks
		}
		s.cancelCall(next, n)
	}
}

// StillCancels reports whether later log entries will cancel more tasks because of a command that
// the state has applied.
func (s *State) StillCancels(c record.Command) bool { return commandSpecOf(c).stillCancels(s, c) }
