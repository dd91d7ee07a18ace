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
func (s *State) reusableFor(c *record.Submit) *record.Task {
	f := c.Options.Fingerprint
	if !f.Reuse {
		return nil
	}
	ids := active.NewReusableTasks(s.rec).List(f.Key())
	if s.Level >= since.SeparateRuns && s.tasks.MayHaveServed(ids, s.jobs.FindOpen(c.Job)) {
		// No two inputs of a job may get their result from the same run.
		return nil
	}
	for _, id := range slices.Backward(ids) {
		// An outdated repeat has copied an input that has run again since.
		if t := s.Task(id); t.Satisfies(f, s.Level) && !s.tasks.IsOutdatedRepeat(t) {
			return t
		}
	}
	return nil
}

// submitReusing creates a task with the result of an earlier one. The farm need not have its input
// files.
func (s *State) submitReusing(c *record.Submit, earlier, replaced *record.Task, by string) record.Result {
	x, o := *c, *c.Options
	x.Options, o.Attached = &o, c.Options.Attached.WithoutInput()
	if r := s.submitAllowed(&x, nil, nil); r.Code != record.OK {
		return r
	}
	s.retention.FreeID(replaced, s.moment())
	t := s.createTask(&x, nil, by)
	byDefault := s.Level >= since.DefaultFiles && !c.Options.Fingerprint.KeepsFiles
	s.blobs.KeepOutputFiles(t, earlier.OutputFiles(), byDefault, s.Clock)
	// The task records all its attachments, so that a repeated client call can be compared, but
	// holds none.
	t.Options.Attached, t.Options.Released = c.Options.Attached, c.Options.Attached != nil
	s.blobs.DropRepeatedInput(t, c)
	s.jobs.PassResult(earlier, t, s.Level)
	s.finish(t, record.Succeeded, bytes.Clone(earlier.Outcome))
	return record.Result{Code: record.OK, Order: t.Order}
}

// WouldReuse returns the finished task whose result a submission with the given token would get
// now, or nil. It returns nil for the stage of a pipeline, whose fingerprint depends on results
// that may not exist yet.
func (s *State) WouldReuse(c *record.Submit, by string) *record.Task {
	if c.Options.FingerprintOrNil() == nil || s.pipelines.IsOpenStage(c.Job) {
		return nil
	}
	return s.reusableFor(s.withProgram(c, nil).WithWholeFingerprint(s.jobs.FindOpen(c.Job), by, s.Level))
}

// Superseded reports whether a later task with the same work has ended the reuse of a successful
// one.
func (s *State) Superseded(t *record.Task) bool {
	if !t.Reusable() {
		return false
	}
	ids := active.NewReusableTasks(s.rec).List(t.Options.Fingerprint.Key())
	if slices.Contains(ids, t.ID) {
		return false
	}
	// A listed task that has its result from the same run has only taken the place of t.
	return len(ids) == 0 || s.Task(ids[0]).ReusedFrom() != cmp.Or(t.ReusedFrom(), t.ID)
}

// passesKey reports whether a task that is about to succeed gives its unique key to a subtask.
func (s *State) passesKey(t *record.Task, c *record.Submit) bool {
	own, key := t.Options.UniqueOrNil(), c.Options.Unique.Key
	if s.Level < since.PassedKeys || own == nil || own.Key != key || s.UniqueHolder(key) != t.ID {
		return false
	}
	// A period rules out the same work before its end. A crawler would otherwise follow the link of
	// a page to itself for ever.
	repeats := active.StartsInPeriod(t, c, s.moment()) && s.deployments.HasWorkOf(t, c)
	return !repeats
}

// recordDuplicates records which submissions of a successful report create no task, because another
// task holds their unique key. children are the submissions that do create one. Call it before
// these exist.
func (s *State) recordDuplicates(t *record.Task, submits, children []*record.Submit) {
	if s.Level < since.RecordedDuplicates || len(submits) == len(children) {
		return
	}
	for _, c := range submits {
		u := c.Options.UniqueOrNil()
		sameID := func(child *record.Submit) bool { return child.ID == c.ID }
		if u == nil || s.retention.HolderOf(c.ID, s.Level) != nil || slices.ContainsFunc(children, sameID) {
			continue
		}
		owner, sibling := s.UniqueHolder(u.Key), active.WithUniqueKey(children, u.Key)
		if sibling != nil {
			owner = sibling.ID
		}
		t.EnsureOptions().AddDuplicate(c.ID, owner)
		switch {
		case s.Level < since.PassedKeys: // these levels add no cause
		case s.heldByOtherHandler(c, sibling):
			t.AddCause(fmt.Sprintf("dropped: subtask %s does not run, because task %s of another handler holds its unique key", c.ID, owner))
		case owner == t.ID:
			t.AddCause(fmt.Sprintf("dropped: subtask %s does not run, because it repeats this task within the period of its unique key", c.ID))
		}
	}
}

// heldByOtherHandler reports whether the task that holds the unique key of a subtask has another
// handler, so that nobody does the work of the subtask. sibling is the submission of the same
// report that gets the key, or nil.
func (s *State) heldByOtherHandler(c, sibling *record.Submit) bool {
	var needs []string
	switch h, _ := s.uniqueKeys.Owner(c.Options.Unique.Key); {
	case sibling != nil:
		needs = sibling.Options.Needs
	case h.Scope != nil:
		needs = h.Scope.Needs
	case s.Task(h.Task) != nil:
		needs = s.Task(h.Task).Scope().Needs
	default:
		return false
	}
	return kinds.HandlerIn(needs) != kinds.HandlerIn(c.Options.Needs)
}
