package scheduler

import (
	"slices"
	"strings"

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

// foldResults creates the fold task for the results of t, at once or in its turn. It returns
// false if the job is cancelled. A retry of the job then folds the results.
func (s *State) foldResults(j *record.Job, t *record.Task) bool {
	switch {
	case j.Fold == "":
		return true
	case j.Cancelled:
		return false
	case j.FoldsInTurn():
		s.jobs.QueueResults(j, t, true, s.Level)
		return true
	}
	j.Folds++
	s.createFoldTask(j, t)
	return true
}

// createFoldTask creates the fold task for the results of t.
func (s *State) createFoldTask(j *record.Job, t *record.Task) {
	s.retention.FreeFoldID(t, s.moment())
	s.addTask(&record.Task{ID: record.FoldID(t.ID), Namespace: j.Fold, Job: j.ID, FoldOf: t.ID, Kind: record.Run, Timeout: t.Timeout, Retries: t.Retries, Priority: t.Priority,
		Depth: t.Depth, By: j.By, Options: foldOptions(t, j.Fold), Facts: factsInJob(t, s.Level)})
}

// awaitsFold reports whether a finished task must stay because its job has yet to fold its results.
func (s *State) awaitsFold(t *record.Task) bool {
	hasLiveFold := s.Level >= since.DistinctFolds && s.retention.HasLiveFold(t.ID, s.Level)
	return s.jobs.HasWaitingResults(t.ID) || hasLiveFold
}

// MaxFoldsAhead is the number of fold tasks that an ordered job can have at a time. Other
// results wait in records, which need less memory than tasks.
const MaxFoldsAhead = 64

// maxFoldSteps is the number of waiting records that one call of foldNext removes.
const maxFoldSteps = 256

// foldNext creates fold tasks for the next results of an ordered job, as far as they exist.
func (s *State) foldNext(j *record.Job) {
	for step := 0; j.FoldTasks() < MaxFoldsAhead; step++ {
		next, found := s.jobs.NextResult(j, s.Level)
		if !found {
			return
		}
		if step == maxFoldSteps {
			s.folding[j.ID] = true // foldMore continues in the next log entry
			return
		}
		if task, hasResults := s.jobs.TakeResult(j, next); hasResults {
			s.createFoldTask(j, s.Task(task))
		}
	}
}

// stopFolding removes the waiting results of a cancelled job, or as many as the work budget allows.
// A retry of the job folds them.
func (s *State) stopFolding(j *record.Job) {
	if !j.FoldsInTurn() {
		return
	}
	// A result that is dropped makes its task unfinished, so that a retry finds and folds it.
	dropped := func(task string, inputs uint64) {
		s.entry.Spent[record.Cancelling] += record.TaskMemory
		if t := s.Task(task); j.Counted() {
			t.InputsDone = inputs // the task's record does not contain this number
			if s.Level >= since.SpanlessFailures {
				t.InputsDone = max(inputs, 1) // a task without a span has no count, but it has results
			}
			if s.Level >= since.WholeJobs && !s.unfinished.Has(j.ID, t) {
				t.InputsDone = 0 // no failed input is left, so OnlyUnfolded must be true
			}
			s.unfinished.Add(j, t, true) // true: its results are not folded yet
		}
	}
	s.jobs.DropResults(j, dropped, func() bool { return s.mayDo(record.Cancelling) })
	if s.Level < since.WholeJobs {
		// Mark the position as lost, so that a retry folds results as they come.
		j.FoldAt = record.LastPosition - 1
	}
	delete(s.folding, j.ID)
	if j.DropsResults(s.Level) || j.WantsDigest() {
		s.folding[j.ID] = true
	}
}

// foldMore continues the work of jobs that has exceeded an earlier log entry: creating fold tasks,
// dropping results, cancelling tasks, and computing the digest of a stage, a hash of the earlier
// jobs of its pipeline.
func (s *State) foldMore() {
	if len(s.folding) == 0 {
		return
	}
	for _, j := range s.OpenJobs() {
		// A paused farm only continues cancellations.
		isPutOff := s.pause.on && !j.CancelsInPortions(s.Level)
		if s.folding[j.ID] && !isPutOff {
			delete(s.folding, j.ID)
			if j.DropsResults(s.Level) {
				s.stopFolding(j)
			}
			if j.WantsDigest() {
				s.pipelines.ContinueDigest(j)
				if j.WantsDigest() {
					s.folding[j.ID] = true
				} else {
					// Wake the tasks that wait for the digest.
					s.dependencies.Announce(j, s.Order, &s.pending.Ended)
				}
			}
			// followUp cancels the next tasks of the job, if it has given up any.
			s.stopping = append(s.stopping, j)
			s.endJob(j) // calls foldNext
		}
	}
}

// loadFolding finds the jobs that foldMore had to continue when the state was written.
func (s *State) loadFolding() {
	for _, j := range s.OpenJobs() {
		if j.CancelsInPortions(s.Level) || j.WantsDigest() {
			s.folding[j.ID] = true
		}
		if !j.FoldsInTurn() || j.Resuming || j.FoldTasks() >= MaxFoldsAhead {
			continue
		}
		if _, found := s.jobs.NextResult(j, s.Level); found {
			s.folding[j.ID] = true
		}
	}
}

// The client of a map with a fold first submits the task JOB.begin, which gives the fold fresh
// variables. From the level JobRules it need not wait for that task. The job runs its inputs
// meanwhile, and lets their results wait in records, as an ordered job does. If the task does not
// succeed, the job is cancelled. The retry of the job then runs the task again.

// awaitBegin lets a new job follow the task that begins its fold, if there is one.
func (s *State) awaitBegin(j *record.Job) {
	if s.Level < since.JobRules || j.Fold == "" {
		return
	}
	if t := s.tasks.BeginTask(j); t != nil {
		s.followBegin(j, t)
	}
}

// recordEndOfBegin tells a job that a task has ended, if that task begins its fold.
func (s *State) recordEndOfBegin(t *record.Task) {
	id, ok := strings.CutSuffix(t.ID, names.BeginSuffix)
	if !ok {
		return
	}
	if j := s.jobs.FindOpen(id); j != nil && j.Begin == record.BeginLive {
		s.followBegin(j, t)
	}
}

// followBegin updates an open job for the state of the task that begins its fold.
func (s *State) followBegin(j *record.Job, t *record.Task) {
	s.jobs.Touch(j)
	switch t.State {
	case record.Succeeded:
		j.Begin = record.BeginDone
		j.Guard.Begin(t)
	case record.Failed:
		j.Begin, j.FirstError = record.BeginFailed, t.ID
	case record.Cancelled:
		j.Begin = record.BeginCancelled
	default:
		j.Begin = record.BeginLive
	}
	if j.LacksBegin() && !j.Cancelled {
		s.markCancelled(j)
		j.Stop.SweepFrom = 1 // cancel all its live tasks, from the first Order on
		s.stopping = append(s.stopping, j)
	}
	s.endJob(j)
}

// cancelBegin cancels the task that begins the fold of a job, unless it belongs to another token.
func (s *State) cancelBegin(j *record.Job) {
	if j.Begin != record.BeginLive {
		return
	}
	if t := s.tasks.BeginTask(j); t.By == j.By {
		s.cancelTask(t)
	}
}

// repeatBegin retries the task that begins the fold of a finished job, if that task has failed or
// was cancelled. It returns that task, or nil if the job lacks no such task. If it returns a task,
// the caller must begin the retry of the job, and then call followBegin.
func (s *State) repeatBegin(j *record.Job) (t *record.Task, r record.Result) {
	if !j.LacksBegin() {
		return nil, record.Result{Code: record.OK}
	}
	t = s.tasks.BeginTask(j)
	if t == nil || (t.By != j.By && t.State != record.Succeeded) {
		return nil, record.Refuse(record.Conflict, "job %s no longer has the task that begins its fold: use another ID", j.ID)
	}
	if t.State == record.Failed || t.State == record.Cancelled {
		if r := s.retry(&record.Retry{ID: t.ID}); r.Code != record.OK {
			return nil, r
		}
	}
	if j.FirstError == t.ID {
		j.FirstError = ""
	}
	return s.Task(t.ID), record.Result{Code: record.OK}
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
func newFoldGuard(c *record.OpenJob, level uint64) *record.FoldGuard {
	if !c.Guarded || c.Fold == "" || level < since.GuardedFolds {
		return nil
	}
	return &record.FoldGuard{Variables: slices.Compact(slices.Sorted(slices.Values(c.Variables)))}
}

// guardFold records the changes of a task that begins or continues a fold. Call it before a
// successful report takes effect.
func (s *State) guardFold(t *record.Task, c *record.Complete) {
	if s.Level < since.GuardedFolds || t.Namespace == "" {
		return
	}
	begun, named := strings.CutSuffix(t.ID, names.BeginSuffix)
	switch {
	case named && t.Job == "": // the task JOB.begin, which does not belong to its job
		change := record.JobChange{Job: begun, Seq: t.Seq}
		for _, name := range s.namespaces.ChangedVariables(t.Namespace, c.OwnDelta(t)) {
			s.namespaces.PutVariableUse(t.Namespace, name, record.VariableUse{Newest: change, Reset: change})
		}
	case t.FoldOf != "" && c.InputsDone > 0:
		s.guardFoldTask(t, c.OwnDelta(t))
	}
}

func (s *State) guardFoldTask(t *record.Task, delta *record.Delta) {
	changed := s.namespaces.ChangedVariables(t.Namespace, delta)
	if j := s.jobs.FindOpen(t.Job); j != nil && j.Guard != nil {
		g := j.Guard
		g.Disturbance, g.Since = s.NextDisturbance(j), t.Seq
		if len(changed) > 0 {
			// This is the version that the report is about to make.
			g.Version = s.namespaces.GetOrEmpty(t.Namespace).Version + 1
		}
		if !g.Fresh { // the job has not reset the variables, so it must learn their names
			g.Learn(changed)
		}
		s.jobs.Touch(j)
	}
	for _, name := range changed {
		u := s.namespaces.VariableUse(t.Namespace, name)
		u.Newest = record.JobChange{Job: t.Job, Seq: t.Seq}
		s.namespaces.PutVariableUse(t.Namespace, name, u)
	}
}

// NextDisturbance returns the disturbance that the fold of a job has, or would have after a further
// result.
func (s *State) NextDisturbance(j *record.Job) record.Disturbance {
	g := j.Guard
	switch {
	case g == nil || g.Since == 0: // no task of the job has changed the namespace yet
		return record.Disturbance{}
	case j.Disturbed():
		return g.Disturbance
	}
	for _, name := range g.Variables {
		u := s.namespaces.VariableUse(j.Fold, name)
		last := u.Reset
		if g.Fresh { // a job that has reset the variables shares them with no other
			last = u.Newest
		}
		if last.Seq > g.Since {
			return record.Disturbance{Job: last.Job}
		}
	}
	// Only a removal lowers the version.
	return record.Disturbance{Removed: s.namespaces.GetOrEmpty(j.Fold).Version < g.Version}
}

// A fold task takes the results of a batch in one transaction. If that fails, the task is divided,
// so that in the end only single results fail. The attempt has no effect, and uses no retry.
//
// New tasks get the first results. The task itself keeps the last ones, because the farm keeps the
// results for as long as it is live. It moves behind the new tasks, and so do the later fold tasks
// of the job. All of them keep their [record.KeptPlace] in the wait for a worker.

// dividesFold reports whether an attempt that ends with the given status divides a fold task.
func (s *State) dividesFold(t *record.Task, status record.Status, parts []record.Part) bool {
	switch {
	case t.FoldOf == "" || len(parts) < 2 || len(parts) > record.MaxParts || s.Level < since.JobRules:
		return false
	case status != record.Failure && status != record.Permanent, t.Cancelling:
		return false
	case s.jobs.FindOpen(t.Job) == nil || parts[0].ID != t.ID || s.tasks.Len()+len(parts) > maxLive(s.Level):
		return false
	}
	taken := map[string]bool{}
	for i, p := range parts {
		named := strings.HasPrefix(p.ID, t.FoldOf+"/") && record.IsFoldID(p.ID)
		if len(p.Body) > record.MaxBodyBytes || (i > 0 && (!named || taken[p.ID] || s.Task(p.ID) != nil)) {
			return false
		}
		taken[p.ID] = true
	}
	return true
}

// divideFold ends an attempt without effect, and queues the parts of its task.
func (s *State) divideFold(t *record.Task, c *record.Complete, parts []record.Part) {
	s.retention.Observer.Reported(t, &record.Complete{Status: record.Incomplete, Duration: c.Duration})
	s.blocked.DropCondition(t)
	s.requeueWithSuccessors(t)
	s.setBody(t, parts[0].Body)
	j := s.jobs.FindOpen(t.Job)
	behind := s.live.Where(func(x *record.Task) bool {
		return x.Job == j.ID && x.FoldOf != "" && x.Order >= t.Order && x.State == record.Queued && !x.IsDelayed()
	})
	j.Folds += uint64(len(parts) - 1)
	s.jobs.Touch(j)
	for _, p := range parts[1:] {
		n := s.copyTask(t, p.ID, p.Body)
		// The namespace queue orders fold tasks, so they need no position.
		inheritPlace(n, t, 0, s.Level)
		s.addTask(n)
	}
	for _, x := range behind {
		s.dequeue(x)
		inheritPlace(x, x, 0, s.Level) // the new Order only moves it within its namespace queue
		s.renew(x)                     // a new Order, behind the parts
		s.touch(x)
		s.arrive(x)
	}
}

// FoldIsGivenUp reports whether a task belongs to a broken fold: one that has failed for
// MaxVainFolds results without any success. Such a task is not divided, because each result would
// get a task only to fail again. It must not succeed either, because the size of batches would then
// decide which results count.
//
// A retry of the job tries each result. A retry of the task gets its chance too, because the user
// may have mended the fold.
func (s *State) FoldIsGivenUp(t *record.Task) bool {
	if t.FoldOf == "" || s.Level < since.ResumedFolds {
		return false
	}
	j := s.jobs.FindOpen(t.Job)
	isBroken := j != nil && j.Round == 0 && j.Folded == 0 && j.FoldFailed >= record.MaxVainFolds
	// A retry resets Failures, but keeps the earlier outcomes.
	isRetried := t.Failures == 0 && len(t.Earlier)+t.History.Outcomes() > 0
	return isBroken && !isRetried
}
