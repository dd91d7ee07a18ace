package scheduler

import "fmt"

// TaskState is the state of a task. This comment explains the state machine of tasks. The methods in
// its file, task_life.go, are the transitions, and the other files decide when to use them.
//
// # States
//
//	Submit                      Step: a worker has capacity, it is the task's turn
//	  │    ┌────────────┐ ───────────────────────────────▶ ┌─────────────┐
//	  └──▶ │   Queued   │                                  │   Running   │
//	       └────────────┘ ◀─────────────────────────────── └─────────────┘
//	         │   │   │      Complete(Failure), retries left;   │   │   │
//	         │   │   │      Return; WorkerLost                 │   │   │
//	 Cancel, │   │   │                                         │   │   │
//	 CancelJob   │   └─ Step: not a Run, at its turn ──────┐   │   │   │
//	         │   │                                         ▼   ▼   │   │
//	         │   │                    ┌───────────┐  Complete(Success) │
//	         │   │                    │ Succeeded │ ◀──────────┘   │   │
//	         │   │                    └───────────┘                │   │
//	         │   │  what it asks for        ┌────────┐ Complete(Failure, Permanent);
//	         │   └─ cannot be done ───────▶ │ Failed │ ◀── WorkerLost too often
//	         │                              └────────┘                 │
//	         │                 ┌───────────┐  Complete(Stopped); WorkerLost
//	         └───────────────▶ │ Cancelled │ ◀── of a task being cancelled
//	                           └───────────┘
//
// A task is live until it is Succeeded, Failed or Cancelled. These states are final. A task also fails at
// its deadline, and when a task on which it depends ends in a way that rules out its start. Only a Retry
// makes a failed or cancelled task live again.
//
// Running means assigned: the worker may not have received the task yet, or may hold it behind others.
// A Cancel therefore only marks a running task as Cancelling and asks its worker to stop. The attempt
// can still succeed or fail. If it ends in a way that would let the task wait again, endIfCancelling ends the task.
//
// A queued task waits for one thing after the other, and each wait has its own place:
//
//	it waits for             place                               the wait ends in
//	other tasks              State.dependencies                  updateDependents
//	earlier jobs             State.dependencies                  awaitsEarlier
//	its step                 stepRecord.held                     admit
//	its start time, backoff  State.delayed                       startDelayed
//	withheld messages        State.latecomers                    releaseLatecomer
//	its turn                 the lines of its namespaces         enqueueNamespace, enqueueIfFirst
//	a worker and the limits  the placement, as a candidate       assignCandidates
//
// A task without namespaces has no line. A task that needs no worker never becomes a candidate: at its
// turn, carryOut executes it. During a backoff, a task keeps its place in its line unless it is a
// transaction. Two further waits take a task out of its lines: a blocked task waits for a change of a
// namespace (transaction_blocked.go), and a stranded transaction for a worker that could run it
// (transaction_stranded.go). A transaction that a limit holds back is a candidate without the places that it has
// reserved (transaction_held.go).
//
// # Transitions
//
//	createTask  makes a task of a submission. Like folds, parts and replacements, it enters through addTask.
//	makeLive    makes a new or retried task Queued behind all others, and begins its first wait.
//	enqueue     puts a task into its lines, or makes it a candidate if it has none. dequeue ends any wait.
//	assign      makes a task Running, as a new attempt on a worker. unassign frees that worker.
//	requeue     makes a running task Queued again, with its old Order. The caller begins its next wait.
//	resume      makes a task Running again with a lost attempt, whose worker has returned (worker_return.go).
//	finish      makes a live task final, stores it, and tells its job and the tasks that wait for it.
//
// An attempt that does not finish its task counts against it in only two cases. A failure uses one of the
// task's Retries, and the loss of a worker that had begun the attempt can use one of MaxLosses. An attempt
// that is returned, revoked, snoozed, divided or ended by a fault of its worker (task_fault.go) costs nothing. Neither
// does a rerun, which makes its task Queued without requeue because the task changes its lines
// (transaction_rerun.go).
//
// # Invariants
//
// These statements hold between two commands:
//
//  1. A task is live exactly if it is in State.tasks and State.live. Settle writes its record only if
//     touch has marked it, so each change of a live task needs a touch. A final task is only a record.
//  2. A running task has one current attempt, which is booked on one incarnation of one worker. assign
//     gives each attempt a new number, and complete refuses the reports of all other attempts. So a task
//     can run several times, but succeeds at most once. A straggler can have a second attempt beside the
//     current one, but only one of them is left when a report takes effect (task_second.go).
//  3. The changes, submissions and files of an attempt take effect in the command that makes its task
//     Succeeded, or never. complete checks all of them before it applies the first.
//  4. A line has the running tasks first, and then the others by Order (task_line.go). No task changes a
//     namespace while another one is first in its line. A running task builds on the changes of those
//     before it, so revoking a task also revokes those behind it.
//  5. No candidate is left that could start, unless the disks are full. The end of a task can
//     release any number of others, so finish only records that work. assignReady does it in a loop, at the end
//     of Step and Advance. Beyond a portion, later entries continue, and the affected tasks wait (portion.go).
//  6. The place of a task follows from the records. loadTask finds it again, so a replica that has just
//     loaded its state decides like one that has applied the whole log.
//
// TestGeneratedHistories, TestInvariants and package replica/internal/sim check this machine with random histories.
type TaskState uint8

// The states of a task. Succeeded, Failed and Cancelled are final.
const (
	Queued    TaskState = iota + 1 // waits for a worker, a time, a limit or other tasks
	Running                        // assigned to a worker, which runs it now or soon
	Succeeded                      // its outcome and its changes are committed
	Failed                         // failed, with no retry left
	Cancelled                      // cancelled before it succeeded
)

var stateNames = [...]string{"", "queued", "running", "succeeded", "failed", "cancelled"}

// String returns the state as in JSON and on the command line.
func (s TaskState) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// Final reports whether the task has ended. Only a Retry changes a final task.
func (s TaskState) Final() bool { return s >= Succeeded }

// createTask creates the task of a submission that is allowed. parent is the task that submitted
// it, or nil for a client's submission.
func (s *State) createTask(c *Submit, parent *TaskRecord, by string) *TaskRecord {
	t := &TaskRecord{ID: c.ID, Namespace: c.Namespace, Job: c.Job, Kind: c.Kind, Body: c.Body, Timeout: c.Timeout,
		Retries: c.Retries, Priority: c.Priority, By: by, Attempt: c.attempts}
	if !c.Options.None() {
		t.Options = c.Options.clone()
		t.Options.tie = c.tie
	}
	if c.Delay > 0 {
		t.NotBefore = s.Clock + c.Delay
	}
	if parent != nil {
		t.Parent, t.Depth = parent.ID, c.depthOf(parent, s.moment())
	}
	t.setTimes(s.tasks, s.moment())
	t.recordSource(c, parent, s.moment())
	if parent != nil {
		s.access.inheritOutsiders(t, parent, s.Level)
		t.recordSentFrom(parent, s.Level)
		s.namespaces.markOwnMessage(t, parent, s.Level)
		t.setOrigin(c, parent, s.moment())
	}
	t.markNamesake(parent, s.Level)
	t.markLateStart(s.Clock)
	s.access.markCaller(t)
	s.linkToStep(t, c, parent)
	if c.Naming != (Naming{}) && parent == nil {
		t.options().setLedgerFacts(&ledgerFacts{Naming: c.Naming})
	}
	if s.steps.of(t).continuesFailure(t) {
		t.Attempt = max(t.Attempt, 1)
	}
	if parent != nil {
		s.latecomers.recordRoute(t, parent)
		t.recordSender(parent, s.Level)
		s.ledgers.followSubtask(t, parent)
	}
	if c.Kind == PatchChunks {
		s.blobs.chunks.pinBody(t.Body)
	}
	if c.Job != "" {
		j := s.jobs.open[c.Job]
		j.Total++
		j.receive(c, s.Level)
		j.Inputs += c.Inputs
		if parent != nil {
			j.Spawned++
		}
		if j.cutsOff(t) {
			s.beginSweep(j, s.Order+1)
		}
		s.jobs.touch(j)
	}
	if t.Options.unique() != nil {
		s.uniqueKeys.hold(t, s.Clock, s.Level)
	}
	s.addTask(t)
	return t
}

// addTask makes a new task live, with a copy of its body.
func (s *State) addTask(t *TaskRecord) {
	s.setBody(t, t.Body)
	t.Submitted = s.Clock
	s.blobs.hold(t.Options.attached())
	s.makeLive(t)
}

// makeLive makes a new or finished task live.
func (s *State) makeLive(t *TaskRecord) {
	s.Order++
	t.Order = s.Order
	t.State = Queued
	s.tasks.byID[t.ID] = t
	s.live.add(t)
	s.dependencies.add(t, 1)
	s.otherTimers.add(t)
	s.beginCall(t)
	s.steps.enterStep(t, s.Clock)
	s.joinPlacement(t)
	s.touch(t)
	if t.Home() != "" {
		s.namespaces.open(t.Namespace, s.Clock)
	}
	s.deadlines.add(t)
	switch {
	case s.isOverdue(t):
		s.failAtDeadline(t)
	case s.awaitsEarlier(t):
	case !s.mustWait(t):
		s.enqueueWhenDue(t)
	}
}

// enqueueWhenDue queues a task at once, or when its time comes and its step admits it.
func (s *State) enqueueWhenDue(t *TaskRecord) {
	if s.withholds(t) {
		return
	}
	if t.NotBefore > s.due() {
		s.delay(t)
		return
	}
	s.arrive(t)
}

func (s *State) delay(t *TaskRecord) {
	s.delayed.add(t)
	if t.Home() != "" {
		s.namespaces.get(t.Namespace).delayed++
	}
}

// enqueue adds a task to its queue, or to the lines of its namespaces.
func (s *State) enqueue(t *TaskRecord) {
	t.ready = s.Clock
	switch {
	case s.steps.keepsOut(t, s.Level):
		s.waitAsLatecomer(t, t.Order)
	case t.IsTransaction():
		s.takePlaces(t)
	case t.Namespace == "":
		s.addCandidate(t)
	default:
		n := s.namespaces.open(t.Namespace, s.Clock)
		s.joinLine(n, t)
		s.enqueueNamespace(n)
	}
}

// enqueueAgain queues a task that already has a position in its namespace.
func (s *State) enqueueAgain(t *TaskRecord) {
	if t.Home() == "" {
		s.enqueue(t)
		return
	}
	s.enqueueNamespace(s.namespaces.get(t.Namespace))
}

// assign starts an attempt. shared means that it uses the slot of an earlier task of its namespace or series.
func (s *State) assign(t *TaskRecord, w *Worker, shared bool) {
	s.Seq++
	t.seq = s.Seq
	t.State = Running
	if s.Level >= ownBacklogs && t.startsLate() { // a backoff will overwrite NotBefore
		t.options().startsLate = true
	}
	t.Attempt = t.nextAttempt()
	t.recordRanVersion(s.Level)
	t.Worker, t.Incarnation = w.ID, w.Incarnation
	t.setStarted(s.Clock)
	t.dropResumable()
	t.Usage = AttemptUsage{}
	s.memory.waits.remove(t)
	s.endPostponement(t)
	if t.Home() != "" {
		t.Epoch = s.namespaces.get(t.Namespace).Epoch
	}
	s.jobs.startInJob(t, s.Level)
	s.health.release(t)
	s.health.recordProbe(t, w, s.Clock)
	s.placement.Book(s.workers.attach(t, w, shared, s.Level))
	s.uniqueKeys.release(t, true)
	s.touch(t)
	s.emit(Effect{Kind: Assigned, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: t.Attempt})
	if len(t.places) > 0 && !shared {
		s.scheduleSeries(t.places[0])
	}
}

// unassign takes a running task from its worker. The task keeps its position in its namespace,
// unless it is a transaction.
func (s *State) unassign(t *TaskRecord) {
	s.endRace(t)
	s.retention.observer.Unassigned(t)
	served := uint64(0)
	if s.Level >= FairKeys && t.placing.HasKey() || s.placement.TakesTurns(&t.placing) {
		s.Order++
		served = s.Order
	}
	series := t.series()
	shared := len(series) > 1
	if n := s.namespaces.get(t.Home()); n != nil {
		n.running--
		shared = n.running > 0
	}
	s.placement.Release(s.workers.detach(t, shared, s.Level), served)
	if len(series) > 1 && series[0] == t {
		s.restartAge(series[1])
	}
	if t.InAdvance() {
		t.Options.Sharing.inAdvance = false
	}
	s.leavePlaces(t)
}

// requeue changes a running task to queued. It keeps its position in its namespace. The caller
// must queue it for assignment.
func (s *State) requeue(t *TaskRecord) {
	s.revokeFollowers(t)
	s.unassign(t)
	t.State = Queued
	s.touch(t)
	if n := s.namespaces.get(t.Home()); n != nil {
		s.sortRequeued(n)
	}
}

// finish makes a task final. In the same entry it stores the finished record, updates the job,
// and creates a fold task if necessary.
func (s *State) finish(t *TaskRecord, st TaskState, outcome []byte) {
	if t.State == Running {
		s.unassign(t)
	}
	t.dropResumable()
	s.blocked.dropCondition(t)
	s.dequeue(t)
	s.deadlines.remove(t)
	s.placement.Leave(&t.placing)
	s.otherTimers.remove(t)
	s.messages.endCall(t)
	t.dropSetbacks()
	t.dropPlace()
	s.memory.waits.remove(t)
	s.uniqueKeys.release(t, false)
	if t.Kind == PatchChunks {
		s.blobs.chunks.unpinBody(t.Body)
	}
	s.blobs.chunks.pin(t.LargeResult)
	t.State, t.Outcome, t.Finished = st, outcome, s.Clock
	if j := s.Pipelines.stageOf(t); j != nil {
		s.dependencies.await(t, "")
		if st == Failed {
			t.countSkipped(j)
		}
	}
	t.recallCauses() // the clients that wait for the task read it without the lock
	s.markReplied(t)
	s.retention.ties().markEnded(t)
	s.steps.followEnd(t, s.Clock)
	s.leaveStep(t)
	s.memory.count(t)
	switch st {
	case Succeeded:
		s.Succeeded++
		s.ledgers.followSuccess(t)
	case Failed:
		isOutdated := s.Level >= OutdatedUncounted && t.Outdated()
		if !isOutdated && !t.OnlySkipped() {
			s.Failed++
		}
	default:
		if s.Level < uncountedDrops || !t.isVoid() {
			s.Cancelled++
		}
	}
	delete(s.tasks.byID, t.ID)
	s.live.remove(t)
	s.dependencies.add(t, -1)
	if t.stored {
		s.rec.Delete("q/" + t.ID)
	}
	s.storeFinished(t)
	s.emit(Effect{Kind: TaskEnded, Task: t})
	s.dependencies.end(t)
	if t.Job != "" {
		s.countJob(s.jobs.open[t.Job], t)
	} else if t.Namespace != "" {
		s.recordEndOfBegin(t)
	}
}

// dequeue removes a task from all queues.
func (s *State) dequeue(t *TaskRecord) {
	if t.Blocked() {
		s.blocked.remove(t)
		s.delayed.dropWaitLimit(t)
		return
	}
	held := t.awaiting
	if held {
		s.stopWaiting(t)
	}
	if t.Home() == "" {
		s.delayed.remove(t)
		s.placement.Dequeue(&t.placing)
		s.leavePlaces(t)
		return
	}
	n := s.namespaces.get(t.Home())
	if t.isDelayed() {
		s.delayed.remove(t)
		if !t.inBackoff(s.due()) {
			n.delayed--
		}
	}
	if held {
		s.removeIfUnused(n)
		return
	}
	n.dequeue(s.placement)
	if n.running > 0 && n.tasks[0] == t {
		s.restartAge(n.tasks[1]) // it was assigned in advance
	}
	n.remove(t)
	s.enqueueNamespace(n)
	s.removeIfUnused(n)
}
