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
//	enqueueOrDefer  lets it wait behind the buffered messages of steps, or queues it
//
// The way continues at [State.enqueue]. A task that must wait leaves the way, and the end of its
// wait calls the next function. The subtasks of a report pass submitAllowed and createTask too.
//
// All checks come before createTask. So a refused submission leaves no task and holds no file.

// submit applies a Submit. by is the ID of the client's token, or "". The client chooses the ID of
// the task, so a repeated submission finds its task and gets the code Duplicate.
func (s *State) submit(cmd *record.Submit, by string) record.Result {
	if cmd.Kind == record.Commit && s.tasks.ContinuesReservation(cmd, by, s.Level) {
		// The client renews or completes a reservation: a Commit that waits for its Body.
		return s.continueReservation(s.tasks.Live(cmd.ID), cmd.Body)
	}
	// existing is the task that answers the submission. replaced is a record with the same ID that
	// a new task can replace. Both can be nil.
	existing, replaced := s.retention.FindForClient(cmd, s.Level)
	answer, existing, isAnswered := s.receipts.AnswerTask(cmd, existing, s.Token(by), s.moment())
	if isAnswered {
		return answer
	}
	if existing != nil { // the ID is taken, usually by an earlier try of this submission
		if cmd.Step != "" && existing.IsOfOtherStep(cmd.Step) {
			return loops.RefuseTakenID(existing)
		}
		if cmd.Job != existing.Job && s.retention.HoldOf(existing, s.Level) == record.Refusing {
			// A removed failure that its job still needs.
			return refuseKeptByJob(existing)
		}
		s.blobs.DropRepeatedInput(existing, cmd)
		return record.Result{Code: record.Duplicate, Order: existing.Order}
	}
	if s.steps.HasOpenLoop(cmd.ID) {
		return refuseLoopID(cmd.ID)
	}
	// The submission is new. Catch up on the background operations that concern it, and then check
	// that it fits the work that exists.
	s.applyPendingFor(cmd)
	if s.comesTooEarly(cmd) {
		return record.Refuse(record.NotFound, "the task must follow another one, which does not exist")
	}
	if cmd.Job != "" {
		job := s.Job(cmd.Job)
		if r := record.FirstRefusal(job.InputsAllowed(cmd), s.pipelines.InputsAllowed(job, cmd)); r.Code != record.OK {
			return r
		}
	}
	if r := record.FirstRefusal(s.steps.PartAllowed(cmd), s.deployments.OwnCodeAllowed(cmd)); r.Code != record.OK {
		return r
	}
	if r := s.steps.ReplacementAllowed(cmd); r.Code != record.OK {
		return r
	}
	cmd = s.withProgram(cmd, nil /* parent */)
	// A submission with a fingerprint may get the result of a finished task with the same work. The
	// task of a pipeline's stage can do so only when it has the results of the earlier jobs.
	isOfStage := s.pipelines.IsOpenStage(cmd.Job)
	if cmd.Options.FingerprintOrNil() != nil && cmd.FingerprintAllowed(s.Level).Code == record.OK {
		cmd = cmd.WithWholeFingerprint(s.jobs.FindOpen(cmd.Job), by, s.Level)
		if earlier := s.reusableFor(cmd); earlier != nil && !isOfStage {
			return s.submitReusing(cmd, earlier, replaced, by)
		}
	}
	if r := s.submitAllowed(cmd, nil /* parent */, nil /* batch */); r.Code != record.OK {
		return r
	}
	if unique := cmd.Options.UniqueOrNil(); unique != nil {
		if r := s.uniqueAllowed(unique); r.Code != record.OK {
			return r
		}
	}
	if cmd.Kind == record.Drop {
		if r := s.newBatch().removalAllowed(cmd, by); r.Code != record.OK {
			return r
		}
	}
	if len(cmd.Timers) > 0 { // the import of a namespace from a backup
		return s.newBatch().importWithTimers(cmd, replaced, by)
	}
	s.retention.FreeID(replaced, s.moment())
	task := s.createTask(cmd, nil /* parent */, by)
	if !isOfStage {
		s.retention.ApplyFingerprint(task, s.Level)
	}
	return record.Result{Code: record.OK, Order: task.Order}
}

// comesTooEarly reports whether a submission follows a task that does not exist.
//
// Nodes and clients repeat each unanswered call on its own, so submissions can reach the log in any
// order. A client that sends many at once, and needs their order, lets each name the task before
// it, and sends those again that have come too early. A submission whose unique key is held creates
// no task, and so needs no turn.
func (s *State) comesTooEarly(cmd *record.Submit) bool {
	if cmd.Follows == "" || s.Level < since.FollowingTasks || s.Task(cmd.Follows) != nil {
		return false
	}
	unique := cmd.Options.UniqueOrNil()
	return unique == nil || s.UniqueHolder(unique.Key) == ""
}

// withProgram returns the submission with all that follows from its program, and does not change
// the original. parent can be nil.
//
//   - A call of a deployed method loses its own program.
//   - The subtask of a program inherits the attachments of its parent, as far as it does not get
//     them from their common job.
//   - A program for only one architecture needs a worker with that architecture.
func (s *State) withProgram(cmd *record.Submit, parent *record.Task) *record.Submit {
	if s.deployments.For(cmd) != nil {
		return s.deployments.WithoutCode(cmd)
	}
	if cmd.Options == nil || cmd.Options.Work == "" || !cmd.Options.WorkKind().Has(kinds.Executables) {
		return cmd
	}
	completed, options := *cmd, *cmd.Options
	completed.Options = &options
	if parent != nil && parent.Options.WorkKind() == options.WorkKind() {
		inherited := parent.Options.Attached
		if cmd.Job != parent.Job || parent.Deployment() != nil {
			inherited = s.AttachmentsOf(parent)
		}
		options.Attached = options.Attached.Inherit(inherited, options.WorkKind())
	}
	if attached := completed.AttachmentsIn(s.jobs.FindOpen(cmd.Job)); attached != nil && len(attached.Program) == 1 {
		need := kinds.ArchCapability(attached.Program[0].Arch)
		if i, found := slices.BinarySearch(options.Needs, need); !found {
			options.Needs = slices.Insert(slices.Clone(options.Needs), i, need)
		}
	}
	return &completed
}

// submitAllowed checks a submission. For a subtask, parent is the task that submits it, and batch
// has the earlier submissions of the same report. Both are nil for the submission of a client.
func (s *State) submitAllowed(cmd *record.Submit, parent *record.Task, batch *submitBatch) record.Result {
	hasValidID := record.ValidID(cmd.ID, s.Level) || record.DerivedFrom(parent, cmd.ID)
	switch {
	case !hasValidID, cmd.Namespace != "" && !record.ValidName(cmd.Namespace):
		return record.Refuse(record.Invalid, "a task id or namespace is not a name: %q, %q", cmd.ID, cmd.Namespace)
	case cmd.Kind < record.Run || cmd.Kind > record.Commit || cmd.Timeout < 0 || cmd.Delay < 0 || cmd.Delay > s.moment().Horizon() || cmd.Retries > record.MaxRetries:
		return record.Refuse(record.Invalid, "a field of the task is out of range")
	case cmd.Kind != record.Run && cmd.Kind != record.Commit && cmd.Namespace == "":
		return record.Refuse(record.Invalid, "this kind of task needs a namespace")
	case len(cmd.Body) > record.MaxBodyBytes:
		return record.Refuse(record.Limit, "the task's body has %d bytes, the limit is %d", len(cmd.Body), record.MaxBodyBytes)
	}
	if r := s.checkTaskLimits(cmd.Namespace); r.Code != record.OK {
		return r
	}
	if cmd.Kind == record.Run {
		if r := s.queues.LengthAllowed(cmd.Options); r.Code != record.OK {
			return r
		}
	}
	var job *record.Job
	if cmd.Job != "" {
		job = s.jobs.FindOpen(cmd.Job)
		switch {
		case job == nil:
			return record.Refuse(record.NotFound, "there is no open job %s", cmd.Job)
		case job.Sealed && (parent == nil || parent.Job != cmd.Job): // its own tasks can still add subtasks
			return record.Refuse(record.Conflict, "job %s is sealed", cmd.Job)
		case job.Cancelled:
			return record.Refuse(record.Conflict, "job %s is cancelled", cmd.Job)
		}
	}
	if r := record.FirstRefusal(s.optionsAllowed(cmd), s.importsAllowed(cmd)); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.timesAllowed(cmd, batch), s.retention.KeepAllowed(cmd.Options)); r.Code != record.OK {
		return r
	}
	if cmd.Kind == record.PatchChunks {
		return record.FirstRefusal(s.codeAllowed(cmd, job, batch), s.blobs.PatchAllowed(cmd, s.Level))
	}
	return s.codeAllowed(cmd, job, batch)
}

// checkTaskLimits checks that one more task fits into the state and into a namespace. An empty name
// means no namespace.
func (s *State) checkTaskLimits(namespace string) record.Result {
	if s.tasks.Len() >= maxLive(s.Level) {
		return record.NoRoom("%d tasks are waiting or running, which is the limit", s.tasks.Len())
	}
	if namespace == "" {
		return record.Result{Code: record.OK}
	}
	ns := s.namespaces.Get(namespace)
	if ns == nil && s.namespaces.Count() >= record.NamespaceLimit(s.Level) {
		return record.Refuse(record.Limit, "there are %d namespaces, which is the limit", s.namespaces.Count())
	}
	if ns != nil && len(ns.Tasks) >= record.MaxNamespaceQueue {
		return record.NoRoom("%s", fullNamespaceQueue(ns.Name, len(ns.Tasks), s.Level))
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
func (s *State) optionsAllowed(cmd *record.Submit) record.Result {
	options := cmd.Options
	if r := record.FirstRefusal(options.Allowed(s.moment().Horizon()), s.access.KindAllowed(options, s.Level)); r.Code != record.OK || options == nil {
		return r
	}
	asksForWorker := options.Queue != "" || options.Key != "" || len(options.Needs) > 0 || options.Work != "" || options.Requires != nil
	if cmd.Kind != record.Run && asksForWorker {
		return record.Refuse(record.Invalid, "no worker carries this kind of task out: it has no queue, key or needs")
	}
	if cmd.Job != "" && options.Unique != nil {
		return record.Refuse(record.Invalid, "a task of a job cannot have a unique key")
	}
	if r := record.FirstRefusal(options.LossLimitAllowed(s.Level), cmd.FingerprintAllowed(s.Level)); r.Code != record.OK {
		return r
	}
	if r := options.Attached.PlainAllowed(s.Level); r.Code != record.OK {
		return r
	}
	return record.FirstRefusal(s.queues.RequirementsAllowed(options, s.Level), s.queues.TaskAllowed(options, s.Level))
}

// timesAllowed checks the times and dependencies of a submission against the state.
func (s *State) timesAllowed(cmd *record.Submit, batch *submitBatch) record.Result {
	if cmd.Options == nil {
		return record.Result{Code: record.OK}
	}
	timing := &cmd.Options.Timing
	horizon := s.moment().Horizon()
	const day = 24 * 3600 * record.Second
	latest := s.Today() + horizon
	switch {
	case timing.Deadline > latest:
		return record.Refuse(record.Invalid, "the deadline of the task is more than %d days ahead", horizon/day)
	case timing.At > latest:
		return record.Refuse(record.Invalid, "the time at which the task is to start is more than %d days ahead", horizon/day)
	}
	return s.dependenciesAllowed(cmd.ID, timing, batch)
}

// codeAllowed checks the attachments of a submission, and that it has code to run. job is its open
// job, and batch is as for submitAllowed.
func (s *State) codeAllowed(cmd *record.Submit, job *record.Job, batch *submitBatch) record.Result {
	if cmd.CallsMethod() {
		if r := s.deployments.CallAllowed(cmd.Namespace, cmd.Options, cmd.Body, s.Level); r.Code != record.OK {
			return r
		}
	}
	if r := attachmentsAllowed(&s.blobs, cmd, batch, s.Level); r.Code != record.OK {
		return r
	}
	if s.deployments.For(cmd) != nil { // the deployment has the program
		return record.Result{Code: record.OK}
	}
	return cmd.ProgramAllowed(job)
}

// attachmentsAllowed checks the attachments of a submission. earlier has the earlier submissions of
// the same report, and can be nil.
func attachmentsAllowed(store *blobs.Store, cmd *record.Submit, earlier *submitBatch, level uint64) record.Result {
	options := cmd.Options
	if options.AttachedOrNil() == nil {
		return record.Result{Code: record.OK}
	}
	added := &blobs.NewFiles{}
	if earlier != nil {
		added = &earlier.files
	}
	return store.AdmitAttachments(options.Attached, options.WorkKind(), added, level)
}

// uniqueAllowed checks that no task holds a unique key. Otherwise the result has the code
// Duplicate, and its Detail is the ID of that task.
func (s *State) uniqueAllowed(unique *record.UniqueKey) record.Result {
	if id := s.UniqueHolder(unique.Key); id != "" {
		r := record.Result{Code: record.Duplicate, Detail: id}
		if task := s.Task(id); task != nil {
			r.Order = task.Order
		}
		return r
	}
	if s.uniqueKeys.Len() >= maxUniques(s.Level) {
		return record.RefuseTemporarily("%d unique keys are held, which is the limit", s.uniqueKeys.Len())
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
func (s *State) createTask(cmd *record.Submit, parent *record.Task, by string) *record.Task {
	task := &record.Task{
		ID: cmd.ID, Namespace: cmd.Namespace, Job: cmd.Job, Kind: cmd.Kind, Body: cmd.Body, By: by,
		Timeout: cmd.Timeout, Retries: cmd.Retries, Priority: cmd.Priority, Attempt: cmd.Attempts,
	}
	if !cmd.Options.None() {
		task.Options = cmd.Options.Clone()
		task.Options.Binding = cmd.Binding
	}
	if cmd.Delay > 0 {
		task.NotBefore = s.Clock + cmd.Delay
	}
	if parent != nil {
		task.Parent = parent.ID
		task.Depth = cmd.DepthOf(parent, s.moment())
	}
	setTimes(task, s.tasks, s.moment())
	// Record where the task comes from, which decides its rights, its order and its receipts.
	task.RecordSource(cmd, parent, s.moment()) // why the task exists, and whether a client waits
	if parent != nil {
		s.access.InheritOutsiders(task, parent, s.Level)
		task.RecordSentFrom(parent, s.Level)
		s.namespaces.MarkOwnMessage(task, parent, s.Level)
		task.SetOrigin(cmd, parent, s.moment())
	}
	task.MarkUnrelatedID(parent, s.Level)
	task.MarkLateStart(s.Clock)
	s.access.MarkCaller(task) // what the caller of a deployed method may do
	s.linkToStep(task, cmd, parent)
	if cmd.Naming != (record.Naming{}) && parent == nil { // how its ID relates to receipts
		task.EnsureOptions().SetLedgerFacts(&record.LedgerFacts{Naming: cmd.Naming})
	}
	if s.steps.StepOf(task).ContinuesFailure(task) {
		// It may replace a task that has failed in a lost store interval.
		task.Attempt = max(task.Attempt, 1)
	}
	if parent != nil {
		s.deferredTasks.RecordRoute(task, parent)
		task.RecordSender(parent, s.Level)
		s.receipts.AttributeSubtask(task, parent)
	}
	// Take what the task uses: the chunks of its body, its count in its job, and its unique key.
	if cmd.Kind == record.PatchChunks {
		s.blobs.Chunks.PinBody(task.Body)
	}
	if cmd.Job != "" {
		job := s.jobs.FindOpen(cmd.Job)
		job.Total++
		job.Receive(cmd, s.Level)
		job.Inputs += cmd.Inputs
		if parent != nil {
			job.Spawned++
		}
		if job.CutsOff(task) { // the job has stopped before these inputs
			s.beginSweep(job, s.Order+1) // s.Order+1 is the Order that the task is about to get
		}
		s.jobs.Touch(job)
	}
	if task.Options.UniqueOrNil() != nil {
		s.uniqueKeys.Hold(task, s.Clock, s.Level)
	}
	s.addTask(task)
	return task
}

// setTimes converts the start time and the deadline of a submitted task from calendar time to log
// time. It also records the present states of the task's dependencies.
func setTimes(task *record.Task, tasks active.Tasks, at record.Moment) {
	options := task.Options
	if options == nil {
		return
	}
	if start := options.At; start > 0 {
		options.At = 0
		start = at.LogTime(start)
		if start > at.Now && start > task.NotBefore {
			task.NotBefore = start
			if at.Level >= since.Calendar {
				options.At = start // kept, so that a correction of the calendar can move it
			}
		}
	}
	if options.Deadline > 0 {
		options.Deadline = at.LogTime(options.Deadline)
	}
	task.SetDeadline(at.Now)
	recordEndStates(task, tasks)
}

// addTask makes a new task live, with a copy of its body.
func (s *State) addTask(task *record.Task) {
	s.setBody(task, task.Body)
	task.Submitted = s.Clock
	s.blobs.Hold(task.Options.AttachedOrNil())
	s.makeLive(task)
}

// setBody gives a task a copy of a body. A large body of a new task goes into a record of its own,
// so that it needs no memory. A task that is new must become live next.
func (s *State) setBody(task *record.Task, body []byte) {
	isNew := task.Order == 0
	getsRecord := isNew && len(body) >= record.SeparateBodyBytes && task.Kind == record.Run && s.Level >= since.SeparateBodies
	if task.Separate == nil && !getsRecord {
		task.Body = bytes.Clone(body)
		return
	}
	number := s.Order + 1 // the Order that makeLive gives a new task
	if task.Separate != nil {
		number = task.Separate.Number
	}
	task.Body = nil
	task.Separate = &record.SeparateBody{Number: number, Size: uint64(len(body)), Rec: s.rec}
	s.rec.Put(task.Separate.Key(), append([]byte{record.RecordVersion}, body...))
	task.KeepMethod() // the name of its method stays in memory
}

// makeLive makes a new or finished task Queued behind all others, and begins its first wait.
func (s *State) makeLive(task *record.Task) {
	s.Order++
	task.Order = s.Order
	task.State = record.Queued
	s.tasks.Add(task)
	s.live.Add(task)
	s.dependencies.Add(task, 1)
	s.otherTimers.Add(task)
	s.registerCall(task)
	s.steps.EnterStep(task, s.Clock)
	s.joinPlacement(task)
	s.touch(task)
	if task.Home() != "" {
		s.namespaces.Open(task.Namespace, s.Clock)
	}
	s.deadlines.Add(task)
	if s.isOverdue(task) {
		s.failAtDeadline(task)
		return
	}
	// The task can have to wait for the earlier jobs of its pipeline, and for its dependencies.
	// Both calls can also end it.
	if !s.awaitsEarlier(task) && !s.mustWait(task) {
		s.enqueueWhenDue(task)
	}
}

// joinPlacement tells the placement what a live task needs of a worker, and which limits apply to
// it. The task cannot start before addCandidate.
func (s *State) joinPlacement(task *record.Task) {
	if task.Kind != record.Run {
		return
	}
	demand := s.jobs.LimitsOf(task, s.Level)
	demand.Needs = s.access.Tokens.NeedsOf(task)
	demand.Avoid = s.health.Avoided(task)
	demand.Pool = task.DeployedPool()
	// The side tells whether a client waits for a deployed call. It is 0 for other tasks, which get
	// their turns only from the level CommonTurns on.
	if side := task.OwnSide(s.Level); side != 0 || s.Level >= since.CommonTurns {
		demand.Turns = loops.TurnsIn(task, side, s.jobs.FindOpen(task.Job), s.steps.StepOf(task), s.Level)
	}
	task.Placing.Owner = task
	s.placement.Join(&task.Placing, demand)
}

// enqueueWhenDue queues a task at once, or when its time comes and its step releases it.
func (s *State) enqueueWhenDue(task *record.Task) {
	if s.buffersMessage(task) {
		return
	}
	if task.NotBefore > s.delayClock() {
		s.delay(task)
		return
	}
	s.enqueueOrDefer(task)
}

// delay lets a task wait until its NotBefore. startDelayed ends the wait.
func (s *State) delay(task *record.Task) {
	s.delayed.Add(task)
	if task.Home() != "" {
		s.namespaces.Get(task.Namespace).Delayed++
	}
}

// enqueueOrDefer queues a task that enters its namespace queues for the first time. If the task
// would pass a buffered message, a round or a store, it becomes a deferred task instead, and waits
// outside these queues. A fold task follows only a store and other fold tasks, because divideFold
// puts them into their order.
func (s *State) enqueueOrDefer(task *record.Task) {
	place := s.steps.PlaceOf(task)
	var mustFollow bool
	if task.FoldOf != "" {
		mustFollow = s.deferredTasks.HasFoldFor(task)
	} else {
		mustFollow = s.deferredTasks.MustFollow(task, place, s.Level)
	}
	if !mustFollow {
		s.enqueue(task)
		return
	}
	s.deferTask(task, place)
}
