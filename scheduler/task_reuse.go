package scheduler

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Two rules keep the farm from doing the same work twice. A submission with a
// [record.WorkFingerprint] can get the result of a finished task with the same work, and then
// succeeds at once. A submission with a [record.UniqueKey] creates no task while another task holds
// that key.

// reusableFor returns the finished task whose result a submission gets, or nil.
func (s *State) reusableFor(cmd *record.Submit) *record.Task {
	fingerprint := cmd.Options.Fingerprint
	if !fingerprint.Reuse {
		return nil
	}
	ids := active.NewReusableTasks(s.rec).List(fingerprint.Key()) // the finished tasks with the same work
	if len(ids) == 0 && s.Level >= since.CachedResults {
		return s.retention.CachedFor(fingerprint, s.Level)
	}
	if s.Level >= since.SeparateRuns && s.tasks.MayHaveServed(ids, s.jobs.FindOpen(cmd.Job)) {
		// No two inputs of a job may get their result from the same run.
		return nil
	}
	for _, id := range slices.Backward(ids) {
		// An outdated repeat has copied the result of an equal input of its job, which has run
		// again since.
		if task := s.Task(id); task.Satisfies(fingerprint, s.Level) && !s.tasks.IsOutdatedRepeat(task) {
			return task
		}
	}
	return nil
}

// submitReusing creates a task that succeeds at once, with the result of an earlier task. The farm
// need not have the input files of the submission. replaced is a finished task whose ID the new
// task takes, or nil.
func (s *State) submitReusing(cmd *record.Submit, earlier, replaced *record.Task, by string) record.Result {
	options := *cmd.Options
	options.Attached = options.Attached.WithoutInput()
	withoutInput := *cmd
	withoutInput.Options = &options
	if r := s.submitAllowed(&withoutInput, nil /* parent */, nil /* batch */); r.Code != record.OK {
		return r
	}
	s.retention.FreeID(replaced, s.moment())
	task := s.createTask(&withoutInput, nil /* parent */, by)
	// byDefault means that the client has not asked for the output files.
	byDefault := s.Level >= since.DefaultFiles && !cmd.Options.Fingerprint.KeepsFiles
	s.blobs.KeepOutputFiles(task, earlier.OutputFiles(), byDefault, s.Clock)
	// The task records all its attachments, so that a repeated client call can be compared, but
	// holds none.
	task.Options.Attached = cmd.Options.Attached
	task.Options.Released = cmd.Options.Attached != nil
	// Any upload of the input was in vain, as for a repeated submission. This call ends the leases
	// of its chunks, but only if Released is set.
	s.blobs.DropRepeatedInput(task, cmd)
	s.jobs.ReuseResult(earlier, task, s.Level)
	s.finish(task, record.Succeeded, bytes.Clone(earlier.Outcome))
	return record.Result{Code: record.OK, Order: task.Order}
}

// WouldReuse returns the finished task whose result a submission with the given token would get
// now, or nil. It returns nil for the stage of a pipeline, whose fingerprint depends on results
// that may not exist yet.
func (s *State) WouldReuse(cmd *record.Submit, by string) *record.Task {
	if cmd.Options.FingerprintOrNil() == nil || s.pipelines.IsOpenStage(cmd.Job) {
		return nil
	}
	return s.reusableFor(s.withProgram(cmd, nil /* parent */).WithWholeFingerprint(s.jobs.FindOpen(cmd.Job), by, s.Level))
}

// Superseded reports whether the result of a successful task is no longer offered for reuse,
// usually because a later task with the same work has run.
func (s *State) Superseded(task *record.Task) bool {
	if !task.Reusable() {
		return false
	}
	ids := active.NewReusableTasks(s.rec).List(task.Options.Fingerprint.Key())
	if slices.Contains(ids, task.ID) {
		return false
	}
	if len(ids) == 0 { // a later run has left no reusable result, or the listed tasks were removed
		return true
	}
	// The list has only the newest tasks, so it can have dropped this task and still offer its
	// result. It has then dropped the task that has run too, which is the oldest. All listed tasks
	// share one result, so the first speaks for all.
	run := cmp.Or(task.ReusedFrom(), task.ID)
	return s.Task(ids[0]).ReusedFrom() != run
}

// passesKey reports whether a task that is about to succeed gives its unique key to a subtask.
func (s *State) passesKey(parent *record.Task, child *record.Submit) bool {
	parentKey, key := parent.Options.UniqueOrNil(), child.Options.Unique.Key
	if s.Level < since.PassedKeys || parentKey == nil || parentKey.Key != key || s.UniqueHolder(key) != parent.ID {
		return false
	}
	// A key for a period does not pass to the same work within that period. A crawler would
	// otherwise follow the link of a page to itself for ever.
	repeats := active.StartsInPeriod(parent, child, s.moment()) && s.deployments.HasWorkOf(parent, child)
	return !repeats
}

// recordDuplicates records which submissions of a successful report create no task, because another
// task holds their unique key. children are the submissions that do create one. Call it before
// these exist.
func (s *State) recordDuplicates(parent *record.Task, submits, children []*record.Submit) {
	if s.Level < since.RecordedDuplicates || len(submits) == len(children) {
		return
	}
	for _, submitted := range submits {
		unique := submitted.Options.UniqueOrNil()
		sameID := func(child *record.Submit) bool { return child.ID == submitted.ID }
		// Skip a submission that has no unique key, whose ID is already taken, or that creates a
		// task.
		if unique == nil || s.retention.HolderOf(submitted.ID, s.Level) != nil || slices.ContainsFunc(children, sameID) {
			continue
		}
		owner := s.UniqueHolder(unique.Key)
		sibling := active.WithUniqueKey(children, unique.Key) // a subtask of the same report
		if sibling != nil {
			owner = sibling.ID
		}
		parent.EnsureOptions().AddDuplicate(submitted.ID, owner)
		if s.Level < since.PassedKeys {
			continue
		}
		// Explain the two cases in which nobody does the work of the subtask.
		switch {
		case s.heldByOtherHandler(submitted, sibling):
			parent.AddCause(fmt.Sprintf("dropped: subtask %s does not run, because task %s of another handler holds its unique key", submitted.ID, owner))
		case owner == parent.ID:
			parent.AddCause(fmt.Sprintf("dropped: subtask %s does not run, because it repeats this task within the period of its unique key", submitted.ID))
		}
	}
}

// heldByOtherHandler reports whether the task that holds the unique key of a subtask has another
// handler, so that nobody does the work of the subtask. sibling is the submission of the same
// report that gets the key, or nil.
func (s *State) heldByOtherHandler(child, sibling *record.Submit) bool {
	var needs []string
	switch holder, _ := s.uniqueKeys.Owner(child.Options.Unique.Key); {
	case sibling != nil:
		needs = sibling.Options.Needs
	case holder.Scope != nil:
		needs = holder.Scope.Needs
	case s.Task(holder.Task) != nil:
		needs = s.Task(holder.Task).Scope().Needs
	default:
		return false
	}
	return kinds.HandlerIn(needs) != kinds.HandlerIn(child.Options.Needs)
}
