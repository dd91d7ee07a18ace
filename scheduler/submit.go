package scheduler

import (
	"bytes"
	"fmt"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A submission takes this way from the client's command to a task that waits:
//
//	submit          answers a repeated submission, and otherwise calls the functions below
//	withProgram     completes the options with what follows from the task's program
//	submitAllowed   checks the fields, the limits, the job, the options and the code
//	uniqueAllowed   checks that no other task holds the unique key
//	createTask      builds the task, and counts it in its job and its step
//	addTask         stores its body, and holds its files
//	makeLive        gives it its Order, and lets it wait for the tasks on which it depends
//	enqueueWhenDue  lets it wait for its step and its start time
//	arrive          lets it wait behind the buffered messages of steps, or queues it
//
// The way continues at [State.enqueue]. A task that must wait leaves the way, and the end of its
// wait calls the next function. The subtasks of a report pass submitAllowed and createTask too.
//
// All checks come before createTask. So a refused submission leaves no task and holds no file.

// submit applies a Submit. by is the ID of the client's token, or "". The client chooses the ID of
// the task, so a repeated submission finds its task and gets the code Duplicate.
func (s *State) submit(c *record.Submit, by string) record.Result {
	if c.Kind == record.Commit && s.tasks.Continues(c, by, s.Level) {
		// It renews or completes a reservation.
		return s.continueReservation(s.tasks.Live(c.ID), c.Body)
	}
	// existing is the task that answers the submission. replaced is a record with the same ID that
	// a new task can replace. Both can be nil.
	existing, replaced := s.retention.FindForClient(c, s.Level)
	answer, existing, isAnswered := s.receipts.AnswerTask(c, existing, s.Token(by), s.moment())
	if isAnswered {
		return answer
	}
	if t := existing; t != nil { // the ID is taken, usually by an earlier try of this submission
		if c.Step != "" && t.IsOfOtherStep(c.Step) {
			return loops.TakenByStep(t)
		}
		if c.Job != t.Job && s.retention.HoldOf(t, s.Level) == record.Refusing {
			// A removed failure that its job still needs.
			return keptByJob(t)
		}
		s.blobs.DropRepeatedInput(t, c)
		return record.Result{Code: record.Duplicate, Order: t.Order}
	}
	if s.steps.HasOpenLoop(c.ID) {
		return takenByLoop(c.ID)
	}
	s.makeWayFor(c) // ends or starts the tasks whose pending changes concern c
	if s.comesTooEarly(c) {
		return record.Refuse(record.NotFound, "the task must follow another one, which does not exist")
	}
	if c.Job != "" {
		j := s.Job(c.Job)
		if r := record.FirstRefusal(j.InputsAllowed(c), s.pipelines.InputsAllowed(j, c)); r.Code != record.OK {
			return r
		}
	}
	if r := record.FirstRefusal(s.steps.PartAllowed(c), s.deployments.OwnCodeAllowed(c)); r.Code != record.OK {
		return r
	}
	if r := s.steps.ReplacementAllowed(c); r.Code != record.OK {
		return r
	}
	c = s.withProgram(c, nil)
	// The task of a pipeline's stage can reuse a result only when it has the results of the earlier
	// jobs.
	isOfStage := s.pipelines.IsOpenStage(c.Job)
	if c.Options.FingerprintOrNil() != nil && c.FingerprintAllowed(s.Level).Code == record.OK {
		c = c.WithWholeFingerprint(s.jobs.FindOpen(c.Job), by, s.Level)
		if earlier := s.reusableFor(c); earlier != nil && !isOfStage {
			return s.submitReusing(c, earlier, replaced, by)
		}
	}
	if r := s.submitAllowed(c, nil, nil); r.Code != record.OK {
		return r
	}
	if u := c.Options.UniqueOrNil(); u != nil {
		if r := s.uniqueAllowed(u); r.Code != record.OK {
			return r
		}
	}
	if c.Kind == record.Drop {
		if r := s.newBatch().removalAllowed(c, by); r.Code != record.OK {
			return r
		}
	}
	if len(c.Timers) > 0 {
		return s.newBatch().importWithTimers(c, replaced, by)
	}
	s.retention.FreeID(replaced, s.moment())
	t := s.createTask(c, nil, by)
	if !isOfStage {
		s.jobs.ApplyFingerprint(t, s.Level)
	}
	return record.Result{Code: record.OK, Order: t.Order}
}

// comesTooEarly reports whether a submission follows a task that does not exist.
//
// Nodes and clients repeat each unanswered call on its own, so submissions can reach the log in any
// order. A client that sends many at once, and needs their order, lets each name the task before
// it, and sends those again that have come too early. A submission whose unique key is held creates
// no task, and so needs no turn.
func (s *State) comesTooEarly(c *record.Submit) bool {
	if c.Follows == "" || s.Level < since.FollowingTasks || s.Task(c.Follows) != nil {
		return false
	}
	u := c.Options.UniqueOrNil()
	return u == nil || s.UniqueHolder(u.Key) == ""
}

// withProgram returns a submission with all that follows from its program. If the task parent
// submits a program, that program inherits the attachments of parent, as far as it does not get
// them from their common job. A program for only one architecture needs a worker with that
// architecture. A call of a deployed method loses its own program. parent can be nil.
func (s *State) withProgram(c *record.Submit, parent *record.Task) *record.Submit {
	if s.deployments.For(c) != nil {
		return s.deployments.WithoutCode(c)
	}
	if c.Options == nil || c.Options.Work == "" || !c.Options.WorkKind().Has(kinds.Executables) {
		return c
	}
	x, o := *c, *c.Options
	x.Options = &o
	if parent != nil && parent.Options.WorkKind() == o.WorkKind() {
		from := parent.Options.Attached
		if c.Job != parent.Job || parent.Deployment() != nil {
			from = s.AttachmentsOf(parent)
		}
		o.Attached = o.Attached.Inherit(from, o.WorkKind())
	}
	if a := x.AttachmentsIn(s.jobs.FindOpen(c.Job)); a != nil && len(a.Program) == 1 {
		need := kinds.ArchCapability(a.Program[0].Arch)
		if i, found := slices.BinarySearch(o.Needs, need); !found {
			o.Needs = slices.Insert(slices.Clone(o.Needs), i, need)
		}
	}
	return &x
}

// submitAllowed checks a submission. For a submission by a task, parent is that task, and b has
// the earlier submissions of the same report.
func (s *State) submitAllowed(c *record.Submit, parent *record.Task, b *batch) record.Result {
	switch {
	case !record.ValidID(c.ID, s.Level) && !record.DerivedFrom(parent, c.ID),
		c.Namespace != "" && !record.ValidName(c.Namespace):
		return record.Refuse(record.Invalid, "a task id or namespace is not a name: %q, %q", c.ID, c.Namespace)
	case c.Kind < record.Run || c.Kind > record.Commit || c.Timeout < 0 || c.Delay < 0 || c.Delay > s.moment().Horizon() || c.Retries > record.MaxRetries:
		return record.Refuse(record.Invalid, "a field of the task is out of range")
	case c.Kind != record.Run && c.Kind != record.Commit && c.Namespace == "":
		return record.Refuse(record.Invalid, "this kind of task needs a namespace")
	case len(c.Body) > record.MaxBodyBytes:
		return record.Refuse(record.Limit, "the task's body has %d bytes, the limit is %d", len(c.Body), record.MaxBodyBytes)
	}
	if r := s.roomFor(c.Namespace); r.Code != record.OK {
		return r
	}
	if c.Kind == record.Run {
		if r := s.queues.LengthAllowed(c.Options); r.Code != record.OK {
			return r
		}
	}
	var j *record.Job
	if c.Job != "" {
		j = s.jobs.FindOpen(c.Job)
		switch {
		case j == nil:
			return record.Refuse(record.NotFound, "there is no open job %s", c.Job)
		case j.Sealed && (parent == nil || parent.Job != c.Job):
			return record.Refuse(record.Conflict, "job %s is sealed", c.Job)
		case j.Cancelled: // a job that is not cancelled accepts more tasks from its own tasks
			return record.Refuse(record.Conflict, "job %s is cancelled", c.Job)
		}
	}
	if r := record.FirstRefusal(s.optionsAllowed(c), s.importsAllowed(c)); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.timesAllowed(c, b), s.retention.KeepAllowed(c.Options)); r.Code != record.OK {
		return r
	}
	if c.Kind == record.PatchChunks {
		return record.FirstRefusal(s.codeAllowed(c, j, b), s.blobs.PatchAllowed(c, s.Level))
	}
	return s.codeAllowed(c, j, b)
}

// roomFor checks that one more task fits into the state and into a namespace. An empty name
// means no namespace.
func (s *State) roomFor(space string) record.Result {
	if s.tasks.Len() >= maxLive(s.Level) {
		return record.NoRoom("%d tasks are waiting or running, which is the limit", s.tasks.Len())
	}
	if space == "" {
		return record.Result{Code: record.OK}
	}
	n := s.namespaces.Get(space)
	if n == nil && s.namespaces.Count() >= record.NamespaceLimit(s.Level) {
		return record.Refuse(record.Limit, "there are %d namespaces, which is the limit", s.namespaces.Count())
	}
	if n != nil && len(n.Tasks) >= record.MaxNamespaceQueue {
		return record.NoRoom("%s", fullNamespaceQueue(n.Name, len(n.Tasks), s.Level))
	}
	return record.Result{Code: record.OK}
}

// maxLive returns the greatest number of tasks that are not final.
func maxLive(level uint64) int {
	if level < since.QueueLimits {
		return record.MaxLive
	}
	return record.MaxLiveTotal
}

// fullNamespaceQueue returns the reason why a namespace takes no more tasks.
func fullNamespaceQueue(name string, tasks int, level uint64) string {
	text := fmt.Sprintf("%d tasks wait in namespace %s, which is the limit", tasks, name)
	if level >= since.Transactions {
		text += " for tasks and undelivered messages"
	}
	return text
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

// timesAllowed checks the times and dependencies of a submission against the state.
func (s *State) timesAllowed(c *record.Submit, b *batch) record.Result {
	if c.Options == nil {
		return record.Result{Code: record.OK}
	}
	o := &c.Options.Timing
	horizon := s.moment().Horizon()
	switch most := s.Today() + horizon; {
	case o.Deadline > most:
		return record.Refuse(record.Invalid, "the deadline of the task is more than %d days ahead", horizon/record.Second/24/3600)
	case o.At > most:
		return record.Refuse(record.Invalid, "the time at which the task is to start is more than %d days ahead", horizon/record.Second/24/3600)
	}
	return s.afterAllowed(c.ID, o, b)
}

// codeAllowed checks the attachments of a submission, and that it has code to run. j is its open
// job, and b is as for submitAllowed.
func (s *State) codeAllowed(c *record.Submit, j *record.Job, b *batch) record.Result {
	if c.CallsMethod() {
		if r := s.deployments.CallAllowed(c.Namespace, c.Options, c.Body, s.Level); r.Code != record.OK {
			return r
		}
	}
	if r := attachmentsAllowed(&s.blobs, c, b, s.Level); r.Code != record.OK || s.deployments.For(c) != nil {
		return r
	}
	return c.ProgramAllowed(j)
}

// attachmentsAllowed checks the attachments of a submission. earlier has the earlier submissions of
// the same report, and can be nil.
func attachmentsAllowed(b *blobs.Store, c *record.Submit, earlier *batch, level uint64) record.Result {
	o := c.Options
	if o.AttachedOrNil() == nil {
		return record.Result{Code: record.OK}
	}
	added := &blobs.NewFiles{}
	if earlier != nil {
		added = &earlier.files
	}
	return b.AdmitAttachments(o.Attached, o.WorkKind(), added, level)
}

// uniqueAllowed checks that no task holds a unique key. Otherwise the result has the code
// Duplicate and names the owner.
func (s *State) uniqueAllowed(u *record.UniqueKey) record.Result {
	if id := s.UniqueHolder(u.Key); id != "" {
		r := record.Result{Code: record.Duplicate, Detail: id}
		if t := s.Task(id); t != nil {
			r.Order = t.Order
		}
		return r
	}
	if s.uniqueKeys.Len() >= maxUniques(s.Level) {
		return record.Crowded("%d unique keys are held, which is the limit", s.uniqueKeys.Len())
	}
	return record.Result{Code: record.OK}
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
	t.RecordSource(c, parent, s.moment()) // why the task exists, and whether a client waits
	if parent != nil {
		s.access.InheritOutsiders(t, parent, s.Level)
		t.RecordSentFrom(parent, s.Level)
		s.namespaces.MarkOwnMessage(t, parent, s.Level)
		t.SetOrigin(c, parent, s.moment())
	}
	t.MarkUnrelatedID(parent, s.Level)
	t.MarkLateStart(s.Clock)
	s.access.MarkCaller(t) // what the caller of a deployed method may do
	s.linkToStep(t, c, parent)
	if c.Naming != (record.Naming{}) && parent == nil {
		t.EnsureOptions().SetLedgerFacts(&record.LedgerFacts{Naming: c.Naming})
	}
	if s.steps.StepOf(t).ContinuesFailure(t) {
		// It may replace a task that has failed in a lost store interval.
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
		if j.CutsOff(t) { // the job has stopped before these inputs
			s.beginSweep(j, s.Order+1) // s.Order+1 is the Order that the task is about to get
		}
		s.jobs.Touch(j)
	}
	if t.Options.UniqueOrNil() != nil {
		s.uniqueKeys.Hold(t, s.Clock, s.Level)
	}
	s.addTask(t)
	return t
}

// setTimes computes the log times of a submitted task.
func setTimes(t *record.Task, tasks active.Tasks, at record.Moment) {
	o := t.Options
	if o == nil {
		return
	}
	if start := o.At; start > 0 {
		o.At = 0
		start = at.LogTime(start)
		if start > at.Now && start > t.NotBefore {
			t.NotBefore = start
			if at.Level >= since.Calendar {
				o.At = start // kept, so that a correction of the calendar can move it
			}
		}
	}
	if o.Deadline > 0 {
		o.Deadline = at.LogTime(o.Deadline)
	}
	t.SetDeadline(at.Now)
	recordEndStates(t, tasks)
}

// addTask makes a new task live, with a copy of its body.
func (s *State) addTask(t *record.Task) {
	s.setBody(t, t.Body)
	t.Submitted = s.Clock
	s.blobs.Hold(t.Options.AttachedOrNil())
	s.makeLive(t)
}

// setBody stores a copy of the body of a task. A task that is new must become live next.
func (s *State) setBody(t *record.Task, body []byte) {
	// s.Order+1 is the Order that makeLive gives a new task.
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

// makeLive makes a new or finished task Queued behind all others, and begins its first wait.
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
	case s.awaitsEarlier(t): // a task of a pipeline has ended, or waits for earlier jobs
	case !s.mustWait(t): // for the tasks on which it depends
		s.enqueueWhenDue(t)
	}
}

// joinPlacement tells the placement what a live task needs of a worker, and which limits apply to
// it. The task cannot start before addCandidate.
func (s *State) joinPlacement(t *record.Task) {
	if t.Kind != record.Run {
		return
	}
	d := s.jobs.LimitsOf(t, s.Level)
	d.Needs, d.Avoid = s.access.Tokens.NeedsOf(t), s.health.Avoided(t)
	d.Pool = t.DeployedPool()
	// The side tells whether a client waits for a deployed call. It is 0 for other tasks.
	if side := t.OwnSide(s.Level); side != 0 || s.Level >= since.CommonTurns {
		d.Turns = loops.TurnsIn(t, side, s.jobs.FindOpen(t.Job), s.steps.StepOf(t), s.Level)
	}
	t.Placing.Owner = t
	s.placement.Join(&t.Placing, d)
}

// enqueueWhenDue queues a task at once, or when its time comes and its step releases it.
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

// delay lets a task wait until its NotBefore. startDelayed ends the wait.
func (s *State) delay(t *record.Task) {
	s.delayed.Add(t)
	if t.Home() != "" {
		s.namespaces.Get(t.Namespace).Delayed++
	}
}

// arrive queues a task that enters its namespace queues for the first time. If the task would pass
// a buffered message, a round or a store, it becomes a deferred task instead, and waits outside
// these queues. A fold task follows only a store and other fold tasks, because divideFold puts them
// into their order.
func (s *State) arrive(t *record.Task) {
	place := s.steps.PlaceOf(t)
	follows := s.deferredTasks.HasFoldFor(t)
	if t.FoldOf == "" {
		follows = s.deferredTasks.MustFollow(t, place, s.Level)
	}
	if !follows {
		s.enqueue(t)
		return
	}
	s.deferTask(t, place)
}
