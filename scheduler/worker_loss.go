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

// workerLost takes all tasks from a worker, and removes it.
func (s *State) workerLost(cmd *record.WorkerLost) record.Result {
	worker, r := s.workers.Current(cmd.Worker, cmd.Incarnation)
	if worker == nil {
		return r
	}
	s.loseWorker(worker, cmd.Began, cmd.Guess, cmd.Cause)
	s.workers.Remove(worker)
	return record.Result{Code: record.OK}
}

// loseWorker takes all tasks from a lost worker. began names the attempts that are known to have
// started. If guess is set, the first attempts that fill the worker's slots count as begun too.
func (s *State) loseWorker(worker *record.Worker, began []record.AttemptRef, guess bool, cause string) {
	worker.FastPathMembers = nil
	s.health.Forget(worker)
	s.workers.ForgetUnseen(worker)
	s.loseRedundantAttempts(worker, nil /* kept */, cause)
	tasks := worker.AssignedTasks()
	spareNone := func(*record.Task) bool { return false }
	s.blameLoss(worker, worker.Begun(tasks, began, guess), spareNone, cause)
	for _, ns := range s.namespaces.LostWith(worker, tasks, s.Level) {
		s.revokeNamespace(ns)
	}
	s.requeueLost(tasks)
}

// blameLoss counts the loss of a worker against the tasks that may have caused it, unless they are
// spared.
func (s *State) blameLoss(worker *record.Worker, begun []*record.Task, spared func(*record.Task) bool, cause string) {
	s.workers.RecordLost(slices.DeleteFunc(slices.Clone(begun), spared), s.Clock)
	for _, task := range slices.DeleteFunc(tasksToBlame(begun, s.Level), spared) {
		task.Losses++
		task.AddCause("worker " + worker.ID + " was lost: " + cause)
		s.touch(task)
	}
}

// tasksToBlame returns the tasks against which the loss of a worker counts. begun has the tasks
// that had started there. A suspect is a task that has lost so many workers that it may be the
// cause.
//
// Without suspects, all tasks are blamed, and otherwise only the suspects. But a task with a high
// loss limit may have lost as many workers without being a suspect. Such a task is blamed instead
// of the suspects.
func tasksToBlame(begun []*record.Task, level uint64) []*record.Task {
	var suspects, tolerant []*record.Task
	fewestLosses := uint32(record.SuspectLosses)
	for _, task := range begun {
		if task.Suspect(level) {
			suspects = append(suspects, task)
			fewestLosses = min(fewestLosses, task.Losses)
		}
	}
	if len(suspects) == 0 {
		return begun
	}
	for _, task := range begun {
		if !task.Suspect(level) && task.Losses >= fewestLosses {
			tolerant = append(tolerant, task)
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
	for _, task := range tasks {
		if task.State.Final() { // it was being cancelled, and an earlier transaction of its series has revoked it
			continue
		}
		if task.Home() == "" {
			s.requeueWithSuccessors(task)
		}
		if s.endIfCancelling(task) {
			continue
		}
		if task.ApplyLossLimit(tasks) { // it has reached its limit of losses
			s.finish(task, record.Failed, nil /* outcome */)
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
func (s *State) Awaited(worker *record.Worker) []record.AwaitedAttempt {
	hasEnded := func(awaited record.AwaitedAttempt) bool {
		return s.tasks.AttemptOn(worker, awaited.AttemptRef) == nil && !s.homeWorkers.NamesStoreIntervalOn(awaited, worker, s.Level)
	}
	return slices.DeleteFunc(slices.Clone(worker.Awaited), hasEnded)
}

// workerSilent takes all attempts from a silent worker, except those for which the farm waits.
func (s *State) workerSilent(cmd *record.WorkerSilent) record.Result {
	// There is no worker for a stale incarnation, and below the level Patience.
	worker, r := s.workers.CurrentForSilence(cmd.Worker, cmd.Incarnation, s.Level)
	if worker == nil {
		return r
	}
	if !worker.Silent() {
		s.workers.BeginSilence(worker)
	}
	kept := s.recordAwaited(worker, cmd)
	if !worker.Silent() { // recordAwaited has left Awaited empty, so there is nothing to wait for
		return s.workerLost(&cmd.WorkerLost)
	}
	s.workers.Changed(worker)

	// Take all other attempts away.
	s.loseRedundantAttempts(worker, kept, cmd.Cause)
	tasks := worker.AssignedTasks()
	// A task is spared if it shares the slot of an awaited attempt.
	spared := func(t *record.Task) bool { return kept[s.namespaces.FirstInSlot(t)] }
	s.blameLoss(worker, worker.Begun(tasks, cmd.Began, cmd.Guess), spared, cmd.Cause)
	tasks = slices.DeleteFunc(tasks, func(t *record.Task) bool { return kept[t] })
	for _, task := range tasks {
		if !worker.IsAssigned(task) { // it was revoked together with an earlier task
			continue
		}
		if task.Home() != "" {
			s.revokeWithSuccessors(task)
			continue
		}
		// requeueLost queues the task. Tell the worker, which may have a new session already.
		s.revokeFollowers(task)
		s.emit(record.Effect{Kind: record.Revoked, Task: task, Worker: worker.ID, Incarnation: worker.Incarnation, Attempt: task.Attempt})
	}
	s.requeueLost(tasks)
	return r
}

// recordAwaited records what the farm waits for on a silent worker. It returns the attempts that
// the worker keeps: those that the leader awaits, and those of an awaited store interval.
func (s *State) recordAwaited(worker *record.Worker, cmd *record.WorkerSilent) map[*record.Task]bool {
	kept := map[*record.Task]bool{}
	worker.Awaited = nil
	for _, awaited := range cmd.Awaited {
		task := s.tasks.AttemptOn(worker, awaited.AttemptRef)
		if task != nil && !kept[task] && !task.Cancelling && !s.namespaces.FollowsInSlot(task) {
			kept[task] = true
			worker.Awaited = append(worker.Awaited, awaited)
		} else if s.homeWorkers.NamesStoreIntervalOn(awaited, worker, s.Level) {
			// The entry stands for a loop with working copies there.
			worker.Awaited = append(worker.Awaited, awaited)
			s.workers.MarkHomesChanged()
		}
	}
	for _, task := range worker.Tasks {
		if loops.AwaitedStoreInterval(worker, s.steps.StoreIntervalOf(task)) != nil && !task.Cancelling {
			kept[task] = true
		}
	}
	return kept
}

// workerHeard ends the silence of a worker that has connected again.
func (s *State) workerHeard(cmd *record.WorkerHeard) record.Result {
	worker, r := s.workers.CurrentForSilence(cmd.Worker, cmd.Incarnation, s.Level)
	if worker == nil {
		return r
	}
	if cmd.Patience < 0 || cmd.Patience > record.MaxPatience {
		return record.Refuse(record.Invalid, "the patience of a worker is at most %d hours", record.MaxPatience/record.Second/3600)
	}
	worker.Patience, worker.Awaited = cmd.Patience, nil
	if worker.Drain {
		s.workers.MarkHomesChanged()
	}
	s.workers.Changed(worker)
	for _, ref := range cmd.Resent {
		// The leader has sent the attempt again, so its age counts from now. Started stays, because
		// priorities, limits, pauses and unique keys were checked at that time.
		if task := s.tasks.AttemptOn(worker, ref); task != nil && s.Clock-task.Began() > record.Second {
			task.EnsureOptions().Resent = s.Clock - task.Started
			s.ageChanged(task)
		}
	}
	return r
}

// restartAge records that a task that was assigned in advance begins only now, if it was assigned
// long ago. Other tasks keep their time, which saves a write.
func (s *State) restartAge(task *record.Task) {
	if s.Level >= since.Patience && s.Clock-task.Began() > record.Second {
		task.SetStarted(s.Clock)
		s.ageChanged(task)
	}
}

// ageChanged updates the worker of an attempt whose age counts from another time now. The expected
// end of the attempt changes with that time.
func (s *State) ageChanged(task *record.Task) {
	s.touch(s.tasks.Live(task.ID)) // the argument can be a second attempt, which has no record
	if worker := s.workers.Get(task.Worker); task.State == record.Running {
		worker.AddBusy(task)
		s.placement.SetCapacity(&worker.Place, worker.Capacity())
	}
}

// describeAwaitedAttempt describes the wait for a task of the worker, or returns "" if it is not
// silent. loop is the loop in whose store interval the task runs, or nil.
func describeAwaitedAttempt(worker *record.Worker, task *record.Task, loop *loops.Step) string {
	describe := func(then string, left int64) string {
		seconds := (left + record.Second - 1) / record.Second // rounded up
		return "its worker " + worker.ID + ", which is silent; " + then + " within " + strconv.FormatInt(seconds, 10) + " s"
	}
	if awaited := loops.AwaitedStoreInterval(worker, loop); awaited != nil {
		return describe("the loop repeats its rounds", awaited.Left)
	}
	for _, awaited := range worker.Awaited {
		if awaited.Task == task.ID {
			return describe("another attempt follows", awaited.Left)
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
func (s *State) loseResumably(workerID string, lose func() record.Result) record.Result {
	worker := s.workers.Get(workerID)
	if worker == nil || s.Level < since.ReturningWorkers {
		return lose()
	}
	tasks := worker.AssignedTasks()
	// Remember what the loss is about to overwrite.
	losses, inAdvance := make([]uint32, len(tasks)), make([]bool, len(tasks))
	for i, task := range tasks {
		losses[i], inAdvance[i] = task.Losses, task.InAdvance()
	}
	r := lose()
	for i, task := range tasks {
		if task.State == record.Queued {
			task.EnsureOptions().Resumable = &record.Resumable{
				Seq:             s.assignments,
				ContentVersions: s.namespaces.ContentVersionsOf(task),
				Blamed:          task.Losses > losses[i],
				InAdvance:       inAdvance[i],
			}
			s.touch(task)
		}
	}
	return r
}

// resumeHeldAttempts decides on the resumable attempts that a worker has named when it registered,
// and reports whether there were any.
func (s *State) resumeHeldAttempts(cmd *record.WorkerUp) bool {
	var tasks []*record.Task
	for _, ref := range cmd.Held {
		if task := s.tasks.Live(ref.Task); task.Resumable(cmd.Worker, cmd.Incarnation, ref.Number) {
			tasks = append(tasks, task)
		}
	}
	if len(tasks) == 0 || s.pause.on {
		return false
	}
	slices.SortFunc(tasks, func(a, b *record.Task) int { return cmp.Compare(a.Seq, b.Seq) })
	worker := s.workers.Get(cmd.Worker)
	newestSeq := uint64(0)
	for _, task := range worker.Tasks {
		newestSeq = max(newestSeq, task.Seq)
	}
	// Suspend a drain meanwhile, so that stranded transactions return to their namespace queues.
	wasDraining := worker.Drain
	worker.Drain = false
	worker.Awaited = nil
	s.workers.Changed(worker)
	s.reviewStrandedIfNeeded()
	for _, task := range slices.Compact(tasks) {
		lost := task.Options.Resumable
		task.DropResumable()
		s.touch(task)
		if lost.InAdvance && task.Standing() == record.Aside { // an attempt of a series needs all its places
			continue
		}
		// The worker must have got no task since the loss, and the task's namespaces must be
		// unchanged.
		isUnchanged := lost.Seq >= newestSeq && lost.ContentVersions == s.namespaces.ContentVersionsOf(task)
		if isUnchanged && s.keepsTurn(task) && worker.Place.CanResume(&task.Placing) && s.mayReceiveInputs(worker, task) {
			s.resume(task, worker, lost)
		}
	}
	worker.Drain = wasDraining
	if wasDraining {
		s.workers.MarkHomesChanged()
	}
	s.workers.Changed(worker)
	return true
}

// keepsTurn reports whether the namespace queues allow the last attempt of a queued task to
// continue.
func (s *State) keepsTurn(task *record.Task) bool {
	ns := s.namespaces.Get(task.Home())
	switch {
	case s.awaitsPendingChange(task):
		return false
	case ns == nil:
		return task.Placing.IsCandidate()
	case ns.Epoch != task.Epoch: // the namespace was placed again since
		return false
	case ns.Running == 0:
		return task.Placing.IsCandidate()
	}
	// It must come directly behind the running tasks, which were assigned before it.
	return ns.Running < len(ns.Tasks) && ns.Tasks[ns.Running] == task && ns.Tasks[ns.Running-1].Seq < task.Seq
}

// resume makes a queued task Running with its last attempt.
func (s *State) resume(task *record.Task, worker *record.Worker, lost *record.Resumable) {
	s.placement.Dequeue(&task.Placing)
	task.State = record.Running
	if lost.Blamed {
		task.Losses--
		task.RecallCauses()
		task.Causes = append([]string(nil), task.Causes[:len(task.Causes)-1]...) // without the cause of the loss
	}
	if lost.InAdvance {
		task.Options.Sharing.InAdvance = true
	}
	shared := false
	if ns := s.namespaces.Get(task.Home()); ns != nil {
		shared = ns.Running > 0
		ns.Running++
		ns.Worker, ns.Incarnation = worker.ID, worker.Incarnation
		s.namespaces.Touch(ns)
	}
	s.health.Release(task)
	s.placement.Resume(s.workers.Attach(task, worker, shared, s.Level))
	s.emit(record.Effect{Kind: record.Resumed, Task: task, Worker: worker.ID, Incarnation: worker.Incarnation, Attempt: task.Attempt})
}
