package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A fold combines the results of a job in the variables of one namespace. Each task with results
// gets a fold task there: the results of j.0 go to j.0/fold. These tasks run one after another,
// like all tasks of a namespace.
//
// An ordered job creates them in the order of its inputs, so sums of floating-point numbers and
// lists are the same in each run. The results of a task that finishes early wait in [active.Jobs]
// until their turn. Other jobs create each fold task at once.
//
// Later sections of this file cover the task that begins a fold, the guard against changes by other
// jobs, and the division of a fold task that fails.

// foldResults creates the fold task for the results of a task, at once or in its turn. It returns
// false if the job is cancelled. A retry of the job then folds the results.
func (s *State) foldResults(job *record.Job, task *record.Task) bool {
	switch {
	case job.Fold == "":
		return true
	case job.Cancelled:
		return false
	case job.FoldsInTurn():
		s.jobs.QueueResults(job, task, true /* results */, s.Level)
		return true
	}
	job.Folds++
	s.retention.FreeFoldID(task, s.moment())
	s.addTask(newFoldTask(job, task, s.Level))
	return true
}

// newFoldTask returns the fold task for the results of a finished task.
func newFoldTask(job *record.Job, task *record.Task, level uint64) *record.Task {
	fold := &record.Task{
		ID: record.FoldID(task.ID), Namespace: job.Fold, Job: job.ID, FoldOf: task.ID, Kind: record.Run,
		Timeout: task.Timeout, Retries: task.Retries, Priority: task.Priority, Depth: task.Depth,
		By: job.By, Options: foldOptions(task, job.Fold), Facts: factsInJob(task, level),
	}
	// Only a worker that knows blocks can read the results of one, or refold.
	if need := kinds.LevelCapability(kinds.BlocksLevel); level >= since.PlannedFolds && (job.Refolds() || slices.Contains(task.Needs(), need)) {
		fold.EnsureOptions().Needs = []string{need}
	}
	return fold
}

// awaitsFold reports whether a finished task must stay because its job has yet to fold its results.
func (s *State) awaitsFold(task *record.Task) bool {
	hasLiveFold := s.Level >= since.DistinctFolds && s.retention.HasLiveFold(task.ID, s.Level)
	return s.jobs.HasWaitingResults(task.ID) || hasLiveFold
}

// MaxFoldsAhead is the number of fold tasks that an ordered job can have at a time. Other
// results wait in records, which need less memory than tasks.
const MaxFoldsAhead = 64

// maxResultsPerCall is the greatest number of waiting results that one call of foldNext takes.
const maxResultsPerCall = 256

// foldsAhead returns the number of fold tasks that an ordered job can have now.
func foldsAhead(job *record.Job) uint64 {
	if job.MergesFolds() { // the task takes the results that would get further tasks
		return 1
	}
	return MaxFoldsAhead
}

// foldNext creates fold tasks for the next results of an ordered job, as far as they exist, or else
// its refold task.
func (s *State) foldNext(job *record.Job) {
	for taken := 0; job.FoldTasks() < foldsAhead(job); taken++ {
		next, found := s.jobs.NextResult(job, s.Level)
		if !found {
			break
		}
		if taken == maxResultsPerCall {
			s.jobsToContinue[job.ID] = true
			return
		}
		switch taskID, hasResults := s.jobs.TakeResult(job, next); {
		case hasResults && job.Refolds():
			job.Folds-- // a refold task takes these results
			job.Plan.StartOver()
		case hasResults:
			task := s.Task(taskID)
			s.retention.FreeFoldID(task, s.moment())
			s.addTask(newFoldTask(job, task, s.Level))
		}
	}
	if job.NeedsRefoldTask() {
		// If the first task has expired, the refold task fails for lack of its results.
		first := job.ID + ".0"
		refold := newFoldTask(job, cmp.Or(s.Task(first), &record.Task{ID: first}), s.Level)
		refold.ID = record.RefoldID(first, s.Order, job.Plan.RefoldAt)
		job.Plan.Refold = record.RefoldRunning
		job.Folds++
		s.jobs.Touch(job)
		s.addTask(refold)
	}
}

// stopFolding removes the waiting results of a cancelled job, or as many as the work budget allows.
// A retry of the job folds them.
func (s *State) stopFolding(job *record.Job) {
	if !job.FoldsInTurn() {
		return
	}
	// A result that is dropped makes its task unfinished, so that a retry finds and folds it.
	markUnfinished := func(taskID string, inputs uint64) {
		s.entryWork.Spent[record.Cancelling] += record.TaskMemory
		task := s.Task(taskID) // a copy, whose InputsDone only serves unfinished.Add
		if !job.Counted() {
			return
		}
		task.InputsDone = inputs // the task's record does not contain this number
		if s.Level >= since.SpanlessFailures {
			task.InputsDone = max(inputs, 1) // a task without a span has no count, but it has results
		}
		if s.Level >= since.WholeJobs && !s.unfinished.Has(job.ID, task) {
			task.InputsDone = 0 // no failed input is left, so OnlyUnfolded must be true
		}
		s.unfinished.Add(job, task, true /* owed */)
	}
	hasBudget := func() bool { return s.hasBudgetFor(record.Cancelling) }
	s.jobs.DropResults(job, markUnfinished, hasBudget)
	if s.Level < since.WholeJobs {
		// Mark the position as lost, so that a retry folds results as they come.
		job.FoldAt = record.LastPosition - 1
	}
	delete(s.jobsToContinue, job.ID)
	if job.DropsResults(s.Level) || job.WantsDigest() {
		s.jobsToContinue[job.ID] = true
	}
}

// continueJobs continues the work of jobs that has exceeded an earlier log entry: creating fold
// tasks, dropping results, cancelling tasks, and computing the digest of a stage, a hash of the
// earlier jobs of its pipeline.
func (s *State) continueJobs() {
	if len(s.jobsToContinue) == 0 {
		return
	}
	for _, job := range s.OpenJobs() {
		// A paused farm only continues cancellations.
		isPutOff := s.pause.on && !job.CancelsInPortions(s.Level)
		if !s.jobsToContinue[job.ID] || isPutOff {
			continue
		}
		delete(s.jobsToContinue, job.ID) // each kind of work adds the job again if some is left
		if job.DropsResults(s.Level) {
			s.stopFolding(job)
		}
		if job.WantsDigest() {
			s.pipelines.ContinueDigest(job)
			if job.WantsDigest() {
				s.jobsToContinue[job.ID] = true
			} else {
				// Wake the tasks that wait for the digest.
				s.dependencies.QueueJobEvent(job, s.Order, &s.pending.Ended)
			}
		}
		// followUp cancels the next tasks of the job, if it has given up any.
		s.jobsToSweep = append(s.jobsToSweep, job)
		s.finishJobIfDone(job) // creates the next fold tasks too
	}
}

// loadJobsToContinue finds the jobs that continueJobs had to continue when the state was written.
func (s *State) loadJobsToContinue() {
	for _, job := range s.OpenJobs() {
		if job.CancelsInPortions(s.Level) || job.WantsDigest() {
			s.jobsToContinue[job.ID] = true
		}
		if !job.FoldsInTurn() || job.Resuming || job.FoldTasks() >= foldsAhead(job) {
			continue
		}
		if _, found := s.jobs.NextResult(job, s.Level); found {
			s.jobsToContinue[job.ID] = true
		}
	}
}

// The client of a map with a fold first submits the task JOB.begin, which gives the fold fresh
// variables. From the level JobRules it need not wait for that task. The job runs its inputs
// meanwhile, and lets their results wait in records, as an ordered job does. If the task does not
// succeed, the job is cancelled. The retry of the job then runs the task again.

// awaitBegin lets a new job wait for the task that begins its fold, if there is one.
func (s *State) awaitBegin(job *record.Job) {
	if s.Level < since.JobRules || job.Fold == "" {
		return
	}
	if begin := s.tasks.BeginTask(job); begin != nil {
		s.applyBeginState(job, begin)
	}
}

// recordEndOfBegin tells a job that a task has ended, if that task begins its fold.
func (s *State) recordEndOfBegin(task *record.Task) {
	id, ok := strings.CutSuffix(task.ID, names.BeginSuffix)
	if !ok {
		return
	}
	if job := s.jobs.FindOpen(id); job != nil && job.Begin == record.BeginLive {
		s.applyBeginState(job, task)
	}
}

// applyBeginState updates an open job for the state of the task that begins its fold.
func (s *State) applyBeginState(job *record.Job, begin *record.Task) {
	s.jobs.Touch(job)
	switch begin.State {
	case record.Succeeded:
		job.Begin = record.BeginDone
		job.Guard.Begin(begin)
	case record.Failed:
		job.Begin = record.BeginFailed
		job.FirstError = begin.ID
	case record.Cancelled:
		job.Begin = record.BeginCancelled
	default:
		job.Begin = record.BeginLive
	}
	if job.LacksBegin() && !job.Cancelled {
		s.markCancelled(job)
		job.Stop.SweepFrom = firstOrder // cancel all its live tasks
		s.jobsToSweep = append(s.jobsToSweep, job)
	}
	s.finishJobIfDone(job)
}

// cancelBegin cancels the task that begins the fold of a job, unless it belongs to another token.
func (s *State) cancelBegin(job *record.Job) {
	if job.Begin != record.BeginLive {
		return
	}
	if begin := s.tasks.BeginTask(job); begin.By == job.By {
		s.cancelTask(begin)
	}
}

// repeatBegin retries the task that begins the fold of a finished job, if that task has failed or
// was cancelled. It returns that task, or nil if there was nothing to retry. If it returns a task,
// the caller must begin the retry of the job, and then call applyBeginState.
func (s *State) repeatBegin(job *record.Job) (begin *record.Task, r record.Result) {
	if !job.LacksBegin() {
		return nil, record.Result{Code: record.OK}
	}
	begin = s.tasks.BeginTask(job)
	if begin == nil || (begin.By != job.By && begin.State != record.Succeeded) {
		return nil, record.Refuse(record.Conflict, "job %s no longer has the task that begins its fold: use another ID", job.ID)
	}
	if begin.State == record.Failed || begin.State == record.Cancelled {
		if r := s.retry(&record.Retry{ID: begin.ID}); r.Code != record.OK {
			return nil, r
		}
	}
	if job.FirstError == begin.ID {
		job.FirstError = ""
	}
	return s.Task(begin.ID), record.Result{Code: record.OK}
}

// The total of a fold is in variables of a namespace that other jobs can use too. Each variable
// that a job has changed has a record with the newest change by any job, and the newest one by a
// task that begins a fold:
//
//	fv/<namespace>/<variable>
//
// Before a fold task commits, its job compares the records of its variables with its own last task.
// If another job has changed one since then, the fold is disturbed for good, and the job cannot
// succeed. A job that continues from the present variables shares them on purpose, so only a reset
// disturbs it. Changes by tasks outside jobs never do.
//
// Task.Seq orders the changes, because the tasks of a namespace commit in the order of their
// assignments.

// newFoldGuard returns the guard of a new job, or nil if it has none.
func newFoldGuard(cmd *record.OpenJob, level uint64) *record.FoldGuard {
	if !cmd.Guarded || cmd.Fold == "" || level < since.GuardedFolds {
		return nil
	}
	return &record.FoldGuard{Variables: slices.Compact(slices.Sorted(slices.Values(cmd.Variables)))}
}

// guardFold records the changes of a task that begins or continues a fold. Call it before a
// successful report takes effect.
func (s *State) guardFold(task *record.Task, report *record.Complete) {
	if s.Level < since.GuardedFolds || task.Namespace == "" {
		return
	}
	jobID, hasBeginID := strings.CutSuffix(task.ID, names.BeginSuffix)
	switch {
	case hasBeginID && task.Job == "": // the task JOB.begin, which does not belong to its job
		change := record.JobChange{Job: jobID, Seq: task.Seq}
		for _, name := range s.namespaces.ChangedVariables(task.Namespace, report.OwnDelta(task)) {
			s.namespaces.PutVariableUse(task.Namespace, name, record.VariableUse{Newest: change, Reset: change})
		}
	case task.FoldOf != "" && report.InputsDone > 0:
		s.guardFoldTask(task, report)
	}
}

// guardFoldTask updates the guard of a job before its fold task commits, and records the job as the
// last to change the variables of its report.
func (s *State) guardFoldTask(task *record.Task, report *record.Complete) {
	changed := s.namespaces.ChangedVariables(task.Namespace, report.OwnDelta(task))
	if job := s.jobs.FindOpen(task.Job); job != nil && job.Guard != nil {
		job.RecordEffects(report, changed)
		guard := job.Guard
		guard.Disturbance = s.NextDisturbance(job)
		guard.Since = task.Seq
		if len(changed) > 0 {
			// This is the version that the report is about to make.
			guard.Version = s.namespaces.GetOrEmpty(task.Namespace).Version + 1
		}
		if !guard.Fresh { // the job has not reset the variables, so it must learn their names
			guard.Learn(changed)
		}
		s.jobs.Touch(job)
	}
	for _, name := range changed {
		use := s.namespaces.VariableUse(task.Namespace, name)
		use.Newest = record.JobChange{Job: task.Job, Seq: task.Seq}
		s.namespaces.PutVariableUse(task.Namespace, name, use)
	}
}

// NextDisturbance returns the disturbance that the fold of a job has, or would have after a further
// result.
func (s *State) NextDisturbance(job *record.Job) record.Disturbance {
	guard := job.Guard
	switch {
	case guard == nil || guard.Since == 0: // no task of the job has changed the namespace yet
		return record.Disturbance{}
	case job.Disturbed():
		return guard.Disturbance
	}
	for _, name := range guard.Variables {
		use := s.namespaces.VariableUse(job.Fold, name)
		last := use.Reset
		if guard.Fresh { // a job that has reset the variables shares them with no other
			last = use.Newest
		}
		if last.Seq > guard.Since {
			return record.Disturbance{Job: last.Job}
		}
	}
	// Only a removal lowers the version.
	return record.Disturbance{Removed: s.namespaces.GetOrEmpty(job.Fold).Version < guard.Version}
}

// A fold task takes the results of a batch in one transaction. If that fails, the task is divided,
// so that in the end only single results fail. The attempt has no effect, and uses no retry.
//
// New tasks get the first results. The task itself keeps the last ones, because the farm keeps the
// results for as long as it is live. It moves behind the new tasks, and so do the later fold tasks
// of the job. All of them keep their [record.KeptPlace] in the wait for a worker.

// dividesFold reports whether an attempt that ends with the given status divides a fold task. parts
// is the division that the leader has added to the report. The attempt must have failed, and the
// parts must keep to the limits and have free IDs.
func (s *State) dividesFold(task *record.Task, status record.Status, parts []record.Part) bool {
	switch {
	case task.FoldOf == "" || len(parts) < 2 || len(parts) > record.MaxParts || s.Level < since.JobRules:
		return false
	case status != record.Failure && status != record.Permanent:
		return false
	case task.Cancelling:
		return false
	case s.jobs.FindOpen(task.Job) == nil || parts[0].ID != task.ID || s.tasks.Len()+len(parts) > maxLive(s.Level):
		return false
	}
	taken := map[string]bool{}
	for i, part := range parts {
		if len(part.Body) > record.MaxBodyBytes {
			return false
		}
		if i > 0 { // a new task, which needs a free ID; parts[0] is the task itself
			hasFoldID := strings.HasPrefix(part.ID, task.FoldOf+"/") && record.IsFoldID(part.ID)
			if !hasFoldID || taken[part.ID] || s.Task(part.ID) != nil {
				return false
			}
		}
		taken[part.ID] = true
	}
	return true
}

// divideFold ends an attempt without effect, and queues the parts of its task.
func (s *State) divideFold(task *record.Task, report *record.Complete, parts []record.Part) {
	s.retention.Observer.Reported(task, withoutEffect(report))
	s.blocked.DropCondition(task)
	s.requeueWithSuccessors(task)
	s.setBody(task, parts[0].Body)
	job := s.jobs.FindOpen(task.Job)
	// These are the task itself and the fold tasks behind it.
	laterFolds := s.live.Where(func(t *record.Task) bool {
		isFoldOfJob := t.Job == job.ID && t.FoldOf != ""
		return isFoldOfJob && t.Order >= task.Order && t.State == record.Queued && !t.IsDelayed()
	})
	job.Folds += uint64(len(parts) - 1)
	s.jobs.Touch(job)
	for _, part := range parts[1:] {
		added := s.copyTask(task, part.ID, part.Body)
		// The namespace queue orders fold tasks, so they need no position.
		inheritPlace(added, task, 0 /* position */, s.Level)
		s.addTask(added)
	}
	for _, later := range laterFolds {
		s.dequeue(later)
		// A new Order puts the task behind the parts in its namespace queue. In the wait for a
		// worker, it keeps the place of its old Order.
		inheritPlace(later, later, 0 /* position */, s.Level)
		s.renewOrder(later)
		s.touch(later)
		s.enqueueOrDefer(later)
	}
}

// FoldIsGivenUp reports whether a task belongs to a broken fold: one that has failed for
// MaxVainFolds results without any success. Such a task is not divided, because each result would
// get a task only to fail again. It must not succeed either, because the size of batches would then
// decide which results count.
//
// A retry of the job tries each result. A retry of the task gets its chance too, because the user
// may have mended the fold.
func (s *State) FoldIsGivenUp(task *record.Task) bool {
	if task.FoldOf == "" || s.Level < since.ResumedFolds {
		return false
	}
	job := s.jobs.FindOpen(task.Job)
	// Round counts the retries of the job.
	isBroken := job != nil && job.Round == 0 && job.Folded == 0 && job.FoldFailed >= record.MaxVainFolds
	// A retry resets Failures, but keeps the earlier outcomes.
	isRetried := task.Failures == 0 && len(task.Earlier)+task.History.Outcomes() > 0
	return isBroken && !isRetried
}
