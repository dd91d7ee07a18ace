package scheduler

import (
	"cmp"
	"slices"
	"strconv"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A lost worker takes its attempts with it. Their tasks are queued again, and the loss counts
// against those that had begun, because one of them may have caused it. Two further rules save the
// work of a worker that is only unreachable: the farm waits for a silent worker, and lets the
// attempts of a returning worker continue.

func (s *State) workerLost(c *record.WorkerLost) record.Result {
	w, r := s.workers.Current(c.Worker, c.Incarnation)
	if w == nil {
		return r
	}
	s.loseWorker(w, c.Began, c.Guess, c.Cause)
	s.workers.Remove(w)
	return record.Result{Code: record.OK}
}

// loseWorker takes all tasks from a lost worker. began and guess are as in record.WorkerLost.
func (s *State) loseWorker(w *record.Worker, began []record.AttemptRef, guess bool, cause string) {
	w.FastPathMembers = nil
	s.health.Forget(w)
	s.workers.ForgetUnseen(w)
	s.loseCompetitors(w, nil, cause)
	tasks := w.AssignedTasks()
	s.blame(w, w.Begun(tasks, began, guess), func(*record.Task) bool { return false }, cause)
	for _, n := range s.namespaces.LostWith(w, tasks, s.Level) {
		s.revokeNamespace(n)
	}
	s.requeueLost(tasks)
}

// blame counts the loss of a worker against the tasks that may have caused it, unless they are
// spared.
func (s *State) blame(w *record.Worker, begun []*record.Task, spared func(*record.Task) bool, cause string) {
	s.workers.RecordLost(slices.DeleteFunc(slices.Clone(begun), spared), s.Clock)
	for _, t := range slices.DeleteFunc(blamed(begun, s.Level), spared) {
		t.Losses++
		t.AddCause("worker " + w.ID + " was lost: " + cause)
		s.touch(t)
	}
}

// blamed returns the tasks against which the loss of a worker counts. begun has the tasks that had
// started there. A suspect is a task that has lost so many workers that it may be the cause.
//
// Without suspects, all tasks are blamed, and otherwise only the suspects. But a task with a high
// loss limit may have lost as many workers without being a suspect. Such a task is blamed instead
// of the suspects.
func blamed(begun []*record.Task, level uint64) []*record.Task {
	var suspects, tolerant []*record.Task
	enough := uint32(record.SuspectLosses)
	for _, t := range begun {
		if t.Suspect(level) {
			suspects = append(suspects, t)
			enough = min(enough, t.Losses)
		}
	}
	if len(suspects) == 0 {
		return begun
	}
	for _, t := range begun {
		if !t.Suspect(level) && t.Losses >= enough {
			tolerant = append(tolerant, t)
		}
	}
	if len(tolerant) > 0 {
		return tolerant
	}
	return suspects
}

// requeueLost queues or ends the tasks that a worker has lost. Those in namespaces must have been
// revoked.
func (s *State) requeueLost(tasks []*record.Task) {
	for _, t := range tasks {
		if t.State.Final() { // it was being cancelled, and an earlier transaction of its series has revoked it
			continue
		}
		if t.Home() == "" {
			s.requeueWithSuccessors(t)
		}
		if s.endIfCancelling(t) {
			continue
		}
		if t.SettleLoss(tasks) {
			s.finish(t, record.Failed, nil)
		}
	}
}

// A worker that has fallen silent may still compute. The farm therefore waits for its long
// attempts, and takes back all others. The leader decides for which attempts it waits, and for how
// long. It repeats WorkerSilent while the time passes, so the state has the time that is left, and
// a period without a leader uses none of it.
//
// A silent worker gets no tasks. It keeps the namespace of an awaited attempt, and an awaited
// transaction keeps its places in its namespace queues. The farm also waits for the store intervals
// that have working copies on the worker.

// Awaited returns the attempts of a silent worker that have not ended, and likewise its store
// intervals.
func (s *State) Awaited(w *record.Worker) []record.AwaitedAttempt {
	hasEnded := func(a record.AwaitedAttempt) bool {
		return s.tasks.AttemptOn(w, a.AttemptRef) == nil && !s.homeWorkers.NamesStoreIntervalOn(a, w, s.Level)
	}
	return slices.DeleteFunc(slices.Clone(w.Awaited), hasEnded)
}

// workerSilent takes all attempts from a silent worker, except those for which the farm waits.
func (s *State) workerSilent(c *record.WorkerSilent) record.Result {
	// w is nil for a stale incarnation, and below the level Patience.
	w, r := s.workers.Patient(c.Worker, c.Incarnation, s.Level)
	if w == nil {
		return r
	}
	if !w.Silent() {
		s.workers.BeginSilence(w)
	}
	kept := map[*record.Task]bool{}
	w.Awaited = nil
	for _, a := range c.Awaited {
		if t := s.tasks.AttemptOn(w, a.AttemptRef); t != nil && !kept[t] && !t.Cancelling && !s.namespaces.FollowsInSlot(t) {
			kept[t] = true
			w.Awaited = append(w.Awaited, a)
		} else if s.homeWorkers.NamesStoreIntervalOn(a, w, s.Level) {
			// The entry stands for a loop with working copies there.
			w.Awaited = append(w.Awaited, a)
			s.workers.MarkHomesChanged()
		}
	}
	for _, t := range w.Tasks {
		if loops.WaitForStoreInterval(w, s.steps.StoreIntervalOf(t)) != nil && !t.Cancelling {
			kept[t] = true
		}
	}
	if !w.Silent() { // nothing is left to wait for
		return s.workerLost(&c.WorkerLost)
	}
	s.workers.Changed(w)
	s.loseCompetitors(w, kept, c.Cause)
	tasks := w.AssignedTasks()
	// A task is spared if it shares the slot of an awaited attempt.
	spared := func(t *record.Task) bool { return kept[s.namespaces.FirstInSlot(t)] }
	s.blame(w, w.Begun(tasks, c.Began, c.Guess), spared, c.Cause)
	tasks = slices.DeleteFunc(tasks, func(t *record.Task) bool { return kept[t] })
	for _, t := range tasks {
		switch {
		case !w.IsAssigned(t): // it was revoked together with an earlier task
		case t.Home() != "":
			s.revokeWithSuccessors(t)
		default: // tell the worker, which may have a new session already
			s.revokeFollowers(t)
			s.emit(record.Effect{Kind: record.Revoked, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: t.Attempt})
		}
	}
	s.requeueLost(tasks)
	return r
}

// workerHeard ends the silence of a worker that has connected again.
func (s *State) workerHeard(c *record.WorkerHeard) record.Result {
	w, r := s.workers.Patient(c.Worker, c.Incarnation, s.Level)
	if w == nil {
		return r
	}
	if c.Patience < 0 || c.Patience > record.MaxPatience {
		return record.Refuse(record.Invalid, "the patience of a worker is at most %d hours", record.MaxPatience/record.Second/3600)
	}
	w.Patience, w.Awaited = c.Patience, nil
	if w.Drain {
		s.workers.MarkHomesChanged()
	}
	s.workers.Changed(w)
	for _, a := range c.Resent {
		// Started stays, because priorities, limits, pauses and unique keys were checked at that
		// time.
		if t := s.tasks.AttemptOn(w, a); t != nil && s.Clock-t.Began() > record.Second {
			t.EnsureOptions().Resent = s.Clock - t.Started
			s.ageChanged(t)
		}
	}
	return r
}

// restartAge records that a task that was assigned in advance begins only now, if it was assigned
// long ago. Other tasks keep their time, which saves a write.
func (s *State) restartAge(t *record.Task) {
	if s.Level >= since.Patience && s.Clock-t.Began() > record.Second {
		t.SetStarted(s.Clock)
		s.ageChanged(t)
	}
}

// ageChanged follows a change of the time from which an attempt's age counts. The expected end of
// the attempt changes with it.
func (s *State) ageChanged(t *record.Task) {
	s.touch(s.tasks.Live(t.ID)) // t can be a second attempt
	if w := s.workers.Get(t.Worker); t.State == record.Running {
		w.AddBusy(t)
		s.placement.SetCapacity(&w.Place, w.Capacity())
	}
}

// describeAwaitedAttempt describes the wait for a task of the worker, or returns "" if it is not
// silent. loop is the loop in whose store interval the task runs, or nil.
func describeAwaitedAttempt(w *record.Worker, t *record.Task, loop *loops.Step) string {
	describe := func(then string, left int64) string {
		return "its worker " + w.ID + ", which is silent; " + then + " within " + strconv.FormatInt((left+record.Second-1)/record.Second, 10) + " s"
	}
	if a := loops.WaitForStoreInterval(w, loop); a != nil {
		return describe("the loop repeats its rounds", a.Left)
	}
	for _, a := range w.Awaited {
		if a.Task == t.ID {
			return describe("another attempt follows", a.Left)
		}
	}
	return ""
}

// The loss of a worker only permits other attempts. A worker that returns, even after its grace
// period, names the attempts that it has begun, and those that nothing has replaced continue under
// their old numbers. That happens in the command that registers the worker, so either another
// attempt has started before and the old one stays void, or the old one is current and no other
// starts.
//
// A resumed attempt is no new start. So it ignores rates, paused queues, full disks, drains and the
// lifetime of its worker, and its loss no longer counts. It stays void in these cases:
//
//   - Its task has ended, even if a Retry has followed.
//   - One of its namespaces has changed, or another task is ahead of it in a namespace queue. A
//     cell can follow the attempt that it has followed before, but a transaction must be the first
//     of its series.
//   - Its queue or key has no capacity for one more running attempt.
//   - The worker may no longer have the task, or has got other tasks since the loss, which may use
//     its resources.

// loseResumably calls lose, which takes attempts from a worker, and makes these attempts resumable.
func (s *State) loseResumably(worker string, lose func() record.Result) record.Result {
	w := s.workers.Get(worker)
	if w == nil || s.Level < since.ReturningWorkers {
		return lose()
	}
	tasks := w.AssignedTasks()
	losses, inAdvance := make([]uint32, len(tasks)), make([]bool, len(tasks))
	for i, t := range tasks {
		losses[i], inAdvance[i] = t.Losses, t.InAdvance()
	}
	r := lose()
	for i, t := range tasks {
		if t.State == record.Queued {
			t.EnsureOptions().Resumable = &record.Resumable{Seq: s.assignments, ContentVersions: s.namespaces.ContentVersionsOf(t), Blamed: t.Losses > losses[i], InAdvance: inAdvance[i]}
			s.touch(t)
		}
	}
	return r
}

// resumeHeld decides on the resumable attempts that a worker has named when it registered, and
// reports whether there were any.
func (s *State) resumeHeld(c *record.WorkerUp) bool {
	var tasks []*record.Task
	for _, a := range c.Held {
		if t := s.tasks.Live(a.Task); t.Resumable(c.Worker, c.Incarnation, a.Number) {
			tasks = append(tasks, t)
		}
	}
	if len(tasks) == 0 || s.pause.on {
		return false
	}
	slices.SortFunc(tasks, func(a, b *record.Task) int { return cmp.Compare(a.Seq, b.Seq) })
	w := s.workers.Get(c.Worker)
	newest := uint64(0)
	for _, t := range w.Tasks {
		newest = max(newest, t.Seq)
	}
	drain := w.Drain
	w.Drain, w.Awaited = false, nil // so that stranded transactions return to their namespace queues
	s.workers.Changed(w)
	s.reviewServed()
	for _, t := range slices.Compact(tasks) {
		lost := t.Options.Resumable
		t.DropResumable()
		s.touch(t)
		if lost.InAdvance && t.Standing() == record.Aside { // an attempt of a series needs all its places
			continue
		}
		// The worker must have got no task since the loss, and the task's namespaces must be
		// unchanged.
		if lost.Seq >= newest && lost.ContentVersions == s.namespaces.ContentVersionsOf(t) && s.keepsTurn(t) && w.Place.CanResume(&t.Placing) && s.mayReceiveInputs(w, t) {
			s.resume(t, w, lost)
		}
	}
	w.Drain = drain
	if drain {
		s.workers.MarkHomesChanged()
	}
	s.workers.Changed(w)
	return true
}

// keepsTurn reports whether the namespace queues allow the last attempt of a queued task to
// continue.
func (s *State) keepsTurn(t *record.Task) bool {
	n := s.namespaces.Get(t.Home())
	switch {
	case s.mustHold(t):
		return false
	case n == nil:
		return t.Placing.IsCandidate()
	case n.Epoch != t.Epoch: // the namespace was placed again since
		return false
	case n.Running == 0:
		return t.Placing.IsCandidate()
	}
	// It must come directly behind the running tasks, which were assigned before it.
	return n.Running < len(n.Tasks) && n.Tasks[n.Running] == t && n.Tasks[n.Running-1].Seq < t.Seq
}

// resume makes a queued task Running with its last attempt.
func (s *State) resume(t *record.Task, w *record.Worker, lost *record.Resumable) {
	s.placement.Dequeue(&t.Placing)
	t.State = record.Running
	if lost.Blamed {
		t.Losses--
		t.RecallCauses()
		t.Causes = append([]string(nil), t.Causes[:len(t.Causes)-1]...) // without the cause of the loss
	}
	if lost.InAdvance {
		t.Options.Sharing.InAdvance = true
	}
	shared := false
	if n := s.namespaces.Get(t.Home()); n != nil {
		shared = n.Running > 0
		n.Running++
		n.Worker, n.Incarnation = w.ID, w.Incarnation
		s.namespaces.Touch(n)
	}
	s.health.Release(t)
	s.placement.Resume(s.workers.Attach(t, w, shared, s.Level))
	s.emit(record.Effect{Kind: record.Resumed, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: t.Attempt})
}
