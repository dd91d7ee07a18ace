package scheduler

import (
	"bytes"

	"farm/internal/work/source"
	"farm/internal/work/warning/caution"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// ---- records ----

func settingsOf(l placement.Limits) record.LimiterSettings {
	return record.LimiterSettings{Concurrency: l.Concurrency, Rate: record.Rate(l.Rate)}
}

// maxUniques returns the greatest number of held unique keys. From the level QueueLimits on, the
// tasks of one full queue cannot hold them all.
func maxUniques(level uint64) int {
	if level < since.QueueLimits {
		return record.MaxUniques
	}
	return record.MaxLiveTotal
}

// createTask creates the task of a submission that is allowed. parent is the task that submitted
// it, or nil for a client's submission.
func (s *State) createTask(c *record.Submit, parent *record.Task, by string) *record.Task {
	t := &record.Task{ID: c.ID, Namespace: c.Namespace, Job: c.Job, Kind: c.Kind, Body: c.Body, Timeout: c.Timeout,
		Retries: c.Retries, Priority: c.Priority, By: by, Attempt: c.Attempts}
	if !c.Options.None() {
		t.Options = c.Options.Clone()
		t.Options.Binding = c.Binding
	}
	if c.Delay > 0 {
		t.NotBefore = s.Clock + c.Delay
	}
	if parent != nil {
		t.Parent, t.Depth = parent.ID, c.DepthOf(parent, s.moment())
	}
	setTimes(t, s.tasks, s.moment())
	t.RecordSource(c, parent, s.moment())
	if parent != nil {
		s.access.InheritOutsiders(t, parent, s.Level)
		t.RecordSentFrom(parent, s.Level)
		s.namespaces.MarkOwnMessage(t, parent, s.Level)
		t.SetOrigin(c, parent, s.moment())
	}
	t.MarkUnrelatedID(parent, s.Level)
	t.MarkLateStart(s.Clock)
	s.access.MarkCaller(t)
	s.linkToStep(t, c, parent)
	if c.Naming != (record.Naming{}) && parent == nil {
		t.EnsureOptions().SetLedgerFacts(&record.LedgerFacts{Naming: c.Naming})
	}
	if s.steps.StepOf(t).ContinuesFailure(t) {
		t.Attempt = max(t.Attempt, 1)
	}
	if parent != nil {
		s.deferredTasks.RecordRoute(t, parent)
		t.RecordSender(parent, s.Level)
		s.receipts.FollowSubtask(t, parent)
	}
	if c.Kind == record.PatchChunks {
		s.blobs.Chunks.PinBody(t.Body)
	}
	if c.Job != "" {
		j := s.jobs.FindOpen(c.Job)
		j.Total++
		j.Receive(c, s.Level)
		j.Inputs += c.Inputs
		if parent != nil {
			j.Spawned++
		}
		if j.CutsOff(t) {
			s.beginSweep(j, s.Order+1)
		}
		s.jobs.Touch(j)
	}
	if t.Options.UniqueOrNil() != nil {
		s.uniqueKeys.Hold(t, s.Clock, s.Level)
	}
	s.addTask(t)
	return t
}

// addTask makes a new task live, with a copy of its body.
func (s *State) addTask(t *record.Task) {
	s.setBody(t, t.Body)
	t.Submitted = s.Clock
	s.blobs.Hold(t.Options.AttachedOrNil())
	s.makeLive(t)
}

// makeLive makes a new or finished task live.
func (s *State) makeLive(t *record.Task) {
	s.Order++
	t.Order = s.Order
	t.State = record.Queued
	s.tasks.Add(t)
	s.live.Add(t)
	s.dependencies.Add(t, 1)
	s.otherTimers.Add(t)
	s.beginCall(t)
	s.steps.EnterStep(t, s.Clock)
	s.joinPlacement(t)
	s.touch(t)
	if t.Home() != "" {
		s.namespaces.Open(t.Namespace, s.Clock)
	}
	s.deadlines.Add(t)
	switch {
	case s.isOverdue(t):
		s.failAtDeadline(t)
	case s.awaitsEarlier(t):
	case !s.mustWait(t):
		s.enqueueWhenDue(t)
	}
}

// enqueueWhenDue queues a task at once, or when its time comes and its step admits it.
func (s *State) enqueueWhenDue(t *record.Task) {
	if s.buffersMessage(t) {
		return
	}
	if t.NotBefore > s.due() {
		s.delay(t)
		return
	}
	s.arrive(t)
}

func (s *State) delay(t *record.Task) {
	s.delayed.Add(t)
	if t.Home() != "" {
		s.namespaces.Get(t.Namespace).Delayed++
	}
}

// enqueue adds a task to its queue, or to the queues of its namespaces.
func (s *State) enqueue(t *record.Task) {
	t.Ready = s.Clock
	switch {
	case s.steps.AwaitsStore(t, s.Level):
		s.deferTask(t, t.Order)
	case t.IsTransaction():
		s.takePlaces(t)
	case t.Namespace == "":
		s.addCandidate(t)
	default:
		n := s.namespaces.Open(t.Namespace, s.Clock)
		s.joinNamespaceQueue(n, t)
		s.enqueueNamespace(n)
	}
}

// enqueueAgain queues a task that already has a position in its namespace.
func (s *State) enqueueAgain(t *record.Task) {
	if t.Home() == "" {
		s.enqueue(t)
		return
	}
	s.enqueueNamespace(s.namespaces.Get(t.Namespace))
}

// assign starts an attempt. shared means that it uses the slot of an earlier task of its namespace
// or series.
func (s *State) assign(t *record.Task, w *record.Worker, shared bool) {
	s.assignments++
	t.Seq = s.assignments
	t.State = record.Running
	if s.Level >= since.OwnBacklogs && t.StartsLate() { // a backoff will overwrite NotBefore
		t.EnsureOptions().StartsLate = true
	}
	t.Attempt = t.NextAttempt()
	t.RecordRanVersion(s.Level)
	t.Worker, t.Incarnation = w.ID, w.Incarnation
	t.SetStarted(s.Clock)
	t.DropResumable()
	t.Usage = record.AttemptUsage{}
	s.memory.Waits.Remove(t)
	s.endPostponement(t)
	if t.Home() != "" {
		t.Epoch = s.namespaces.Get(t.Namespace).Epoch
	}
	s.jobs.StartInJob(t, s.Level)
	s.health.Release(t)
	s.health.RecordProbe(t, w, s.Clock)
	s.placement.Book(s.workers.Attach(t, w, shared, s.Level))
	s.uniqueKeys.Release(t, true)
	s.touch(t)
	s.emit(record.Effect{Kind: record.Assigned, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: t.Attempt})
	if len(t.Places) > 0 && !shared {
		s.scheduleSeries(t.Places[0])
	}
}

// unassign takes a running task from its worker. The task keeps its position in its namespace,
// unless it is a transaction.
func (s *State) unassign(t *record.Task) {
	s.endSpeculation(t)
	s.retention.Observer.Unassigned(t)
	served := uint64(0)
	if s.Level >= since.FairKeys && t.Placing.HasKey() || s.placement.TakesTurns(&t.Placing) {
		s.Order++
		served = s.Order
	}
	series := t.Series()
	shared := len(series) > 1
	if n := s.namespaces.Get(t.Home()); n != nil {
		n.Running--
		shared = n.Running > 0
	}
	s.placement.Release(s.workers.Detach(t, shared, s.Level), served)
	if len(series) > 1 && series[0] == t {
		s.restartAge(series[1])
	}
	if t.InAdvance() {
		t.Options.Sharing.InAdvance = false
	}
	s.leavePlaces(t)
}

// requeue changes a running task to queued. It keeps its position in its namespace. The caller
// must queue it for assignment.
func (s *State) requeue(t *record.Task) {
	s.revokeFollowers(t)
	s.unassign(t)
	t.State = record.Queued
	s.touch(t)
	if n := s.namespaces.Get(t.Home()); n != nil {
		s.sortRequeued(n)
	}
}

// finish makes a task final. In the same entry it stores the finished record, updates the job,
// and creates a fold task if necessary.
func (s *State) finish(t *record.Task, st record.TaskState, outcome []byte) {
	if t.State == record.Running {
		s.unassign(t)
	}
	t.DropResumable()
	s.blocked.DropCondition(t)
	s.dequeue(t)
	s.deadlines.Remove(t)
	s.placement.Leave(&t.Placing)
	s.otherTimers.Remove(t)
	s.messages.EndCall(t)
	t.DropFailedAttempts()
	t.DropPlace()
	s.memory.Waits.Remove(t)
	s.uniqueKeys.Release(t, false)
	if t.Kind == record.PatchChunks {
		s.blobs.Chunks.UnpinBody(t.Body)
	}
	s.blobs.Chunks.Pin(t.LargeResult)
	t.State, t.Outcome, t.Finished = st, outcome, s.Clock
	if j := s.pipelines.StageOf(t); j != nil {
		s.dependencies.Await(t, "")
		if st == record.Failed {
			t.CountSkipped(j)
		}
	}
	t.RecallCauses() // the clients that wait for the task read it without the lock
	s.markReplied(t)
	s.retention.Bindings().MarkEnded(t)
	s.steps.FollowEnd(t, s.Clock)
	s.leaveStep(t)
	s.memory.Count(t)
	switch st {
	case record.Succeeded:
		s.ended.succeeded++
		s.receipts.FollowSuccess(t)
	case record.Failed:
		isOutdated := s.Level >= since.OutdatedUncounted && t.Outdated()
		if !isOutdated && !t.OnlySkipped() {
			s.ended.failed++
		}
	default:
		if s.Level < since.UncountedDrops || !t.IsVoid() {
			s.ended.cancelled++
		}
	}
	s.tasks.Remove(t)
	s.live.Remove(t)
	s.dependencies.Add(t, -1)
	if t.Stored {
		s.rec.Delete("q/" + t.ID)
	}
	s.storeFinished(t)
	s.emit(record.Effect{Kind: record.TaskEnded, Task: t})
	s.dependencies.End(t)
	if t.Job != "" {
		s.countJob(s.jobs.FindOpen(t.Job), t)
	} else if t.Namespace != "" {
		s.recordEndOfBegin(t)
	}
}

// dequeue removes a task from all queues.
func (s *State) dequeue(t *record.Task) {
	if t.Blocked() {
		s.blocked.Remove(t)
		s.delayed.DropWaitLimit(t)
		return
	}
	held := t.Awaiting
	if held {
		s.stopWaiting(t)
	}
	if t.Home() == "" {
		s.delayed.Remove(t)
		s.placement.Dequeue(&t.Placing)
		s.leavePlaces(t)
		return
	}
	n := s.namespaces.Get(t.Home())
	if t.IsDelayed() {
		s.delayed.Remove(t)
		if !t.InBackoff(s.due()) {
			n.Delayed--
		}
	}
	if held {
		s.removeIfUnused(n)
		return
	}
	n.Dequeue(s.placement)
	if n.Running > 0 && n.Tasks[0] == t {
		s.restartAge(n.Tasks[1]) // it was assigned in advance
	}
	n.Remove(t)
	s.enqueueNamespace(n)
	s.removeIfUnused(n)
}

// taskEncoder encodes tasks. Several records share one allocation, to save time.
type taskEncoder struct{ buffer []byte }

const (
	taskBufferBytes  = 64 << 10
	usualRecordBytes = 1 << 10 // usual greatest size of a record without body and outcome, in bytes
)

// record encodes a task. The result has no spare capacity.
func (e *taskEncoder) record(t *record.Task) []byte {
	need := len(t.Body) + len(t.Outcome) + usualRecordBytes
	switch {
	case need > taskBufferBytes/8:
		return t.Append(make([]byte, 0, need))
	case cap(e.buffer)-len(e.buffer) < need:
		e.buffer = make([]byte, 0, taskBufferBytes)
	}
	at, capacity := len(e.buffer), cap(e.buffer)
	b := t.Append(e.buffer)
	if cap(b) != capacity { // the record did not fit, and append allocated a new array
		return bytes.Clone(b[at:])
	}
	e.buffer = b
	return b[at:len(b):len(b)]
}

// renew moves a queued task to the end of the order. Unfinished background operations know their
// tasks by the order, so they reach this one now.
func (s *State) renew(t *record.Task) {
	s.redate(t)
	if n := s.pending.CancellationOf(t); n != nil {
		s.live.ApplyCause(t, n, s.Level)
		t.Cancelling = true
		s.cancelled = append(s.cancelled, t)
	}
	s.live.Remove(t)
	s.Order++
	t.Order = s.Order
	s.live.Add(t)
}

// LiveFrom calls fn in ascending order for live tasks whose Order is greater than behind. It
// stops after look tasks, or if fn returns false. last is the Order of the last task, and more
// reports whether others follow.
func (s *State) LiveFrom(behind uint64, look int, fn func(*record.Task) bool) (last uint64, more bool) {
	return s.live.Page(behind, look, fn)
}

// setBody stores a copy of the body of a task. A task that is new must become live next.
func (s *State) setBody(t *record.Task, body []byte) {
	x := record.SeparateBody{Number: s.Order + 1, Size: uint64(len(body)), Rec: s.rec}
	isNew := t.Order == 0
	switch {
	case t.Separate != nil:
		x.Number = t.Separate.Number
	case !isNew || len(body) < record.SeparateBodyBytes || t.Kind != record.Run || s.Level < since.SeparateBodies:
		t.Body = bytes.Clone(body)
		return
	}
	t.Body, t.Separate = nil, new(x)
	s.rec.Put(x.Key(), append([]byte{record.RecordVersion}, body...))
	t.KeepMethod()
}

// optionsAllowed checks the options of a submission, also against the state.
func (s *State) optionsAllowed(c *record.Submit) record.Result {
	o := c.Options
	if r := record.FirstRefusal(o.Allowed(s.moment().Horizon()), s.access.KindAllowed(o, s.Level)); r.Code != record.OK || o == nil {
		return r
	}
	if c.Kind != record.Run && (o.Queue != "" || o.Key != "" || len(o.Needs) > 0 || o.Work != "" || o.Requires != nil) {
		return record.Refuse(record.Invalid, "no worker carries this kind of task out: it has no queue, key or needs")
	}
	if c.Job != "" && o.Unique != nil {
		return record.Refuse(record.Invalid, "a task of a job cannot have a unique key")
	}
	if r := record.FirstRefusal(o.LossLimitAllowed(s.Level), c.FingerprintAllowed(s.Level)); r.Code != record.OK {
		return r
	}
	if r := o.Attached.PlainAllowed(s.Level); r.Code != record.OK {
		return r
	}
	return record.FirstRefusal(s.queues.RequirementsAllowed(o, s.Level), s.queues.TaskAllowed(o, s.Level))
}

// farm knows the history of a task, but not whether its work is still wanted. So it advises no
// retry, and shows the facts that speak against one. They depend on the time and on other records,
// so they are derived for each read, and no rule of the state machine depends on them.
// record/task_source.go keeps the events that they need.

// Cautions returns the codes of package caution for a failed or cancelled task, and the reason why
// a retry would be refused, or "". now is the log time, which can be later than the last entry.
func (s *State) Cautions(t *record.Task, now int64) (codes []string, refusal string) {
	now = max(now, s.Clock)
	refusal = s.refusalOfRetry(t)
	followed := record.LaterEventList{Rec: s.rec}.Of(t)
	add := func(code string, applies bool) {
		if applies {
			codes = append(codes, code)
		}
	}
	add(caution.Seen, t.MayBeSeen())
	add(caution.Unique, t.Options.UniqueOrNil() != nil)
	add(caution.Early, t.Attempt == 0 && t.NotBefore > now && t.StartOfRetry(s.moment()) == 0)
	hasPassedDeadline := t.Deadline() > 0 && t.Deadline() <= now
	add(caution.Late, followed&record.DeadlineRemoval != 0 || hasPassedDeadline)
	add(caution.Once, t.LossLimit() == 1 || t.Failure().Kind == source.Interrupted)
	add(caution.NoNamespace, followed&record.NamespaceRemoval != 0 || s.namespaces.RetryCreatesNamespace(t))
	add(caution.Overtaken, followed&record.LaterMessage != 0)
	add(caution.Refused, refusal != "")
	return codes, refusal
}

// refusalOfRetry returns the reason why a retry in bulk would leave a task as it is, or "".
func (s *State) refusalOfRetry(t *record.Task) string {
	trial := *t // retryAllowed notes the states of the dependencies in the options
	if t.Options != nil {
		trial.Options = new(*t.Options)
	}
	return record.FirstRefusal(s.retryAllowed(&trial), s.selectionAllowsRetry(t)).Detail
}

// KeyHasSucceeded reports whether a task with the unique key of a failed or cancelled task has
// succeeded since that failure. isKnown is false if the task has no key, or has ended at an earlier
// level.
func (s *State) KeyHasSucceeded(t *record.Task) (hasSucceeded, isKnown bool) {
	return record.LaterEventList{Rec: s.rec}.Of(t)&record.KeySuccess != 0, t.LaterEvents().Watched&record.KeySuccess != 0
}
