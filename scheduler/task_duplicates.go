package scheduler

import (
	"fmt"
	"slices"

	"farm/internal/work/kinds"
)

// passesKey reports whether a task that is about to succeed gives its unique key to a subtask.
func (s *State) passesKey(t *TaskRecord, c *Submit) bool {
	own, key := t.Options.unique(), c.Options.Unique.Key
	if s.Level < passedKeys || own == nil || own.Key != key || s.UniqueHolder(key) != t.ID {
		return false
	}
	// A period rules out the same work before its end. A crawler would otherwise follow the link of a page to itself for ever.
	repeats := startsInPeriod(t, c, s.moment()) && s.deployments.hasWorkOf(t, c)
	return !repeats
}

// startsInPeriod reports whether a task has its unique key for a period, within which a subtask would start.
func startsInPeriod(t *TaskRecord, c *Submit, at moment) bool {
	own, start := t.Options.unique(), at.now+c.Delay
	if c.Options.At > 0 {
		start = max(start, at.logTime(c.Options.At))
	}
	return own.While == WhilePeriod && start < t.Submitted+own.Period
}

// recordPassedKey adds a cause to a successful task whose unique key gets a second task within its period. The next page of an
// import needs that, but a crawler does not expect it. Only the first task of such a series gets the cause.
func (l taskTable) recordPassedKey(t *TaskRecord, children []*Submit, at moment) {
	own := t.Options.unique()
	if at.level < recordedPasses || own == nil {
		return
	}
	heir := withUniqueKey(children, own.Key)
	if heir == nil || !startsInPeriod(t, heir, at) {
		return
	}
	if parent := l.find(t.Parent); parent != nil {
		if u := parent.Options.unique(); u != nil && u.Key == own.Key {
			return
		}
	}
	t.addCause(fmt.Sprintf("passed: the unique key runs again within its period, with other code or input; to prevent that, do not submit subtask %s", heir.ID))
}

// heldByOtherHandler reports whether the task that holds the unique key of a subtask has another handler, so that nobody
// does the work of the subtask. sibling is the submission of the same report that gets the key, or nil.
func (s *State) heldByOtherHandler(c, sibling *Submit) bool {
	var needs []string
	switch h, _ := s.uniqueKeys.owner(c.Options.Unique.Key); {
	case sibling != nil:
		needs = sibling.Options.Needs
	case h.scope != nil:
		needs = h.scope.Needs
	case s.Task(h.task) != nil:
		needs = s.Task(h.task).Scope().Needs
	default:
		return false
	}
	return kinds.HandlerIn(needs) != kinds.HandlerIn(c.Options.Needs)
}

// explainEndedSubtasks adds a cause to a successful task if it has submitted an ID under which nothing will run: its own,
// or the ID of a failed or cancelled task.
func (r *retentionStore) explainEndedSubtasks(t *TaskRecord, submits, children []*Submit, level uint64) {
	if level < recordedDrops || len(submits) == len(children) {
		return
	}
	for _, c := range submits {
		switch x := r.holderOf(c.ID, level); {
		case x == t:
			t.addCause("dropped: a subtask has the ID of this task, so it does not run")
		case x != nil && (x.State == Failed || x.State == Cancelled):
			t.addCause(fmt.Sprintf("dropped: subtask %s does not run, because a %s task has this ID", c.ID, x.State))
		}
	}
}

// explainSnooze keeps the cause with which a worker reports that a snooze has discarded subtasks or writes.
func (t *TaskRecord) explainSnooze(cause string, level uint64) {
	if level >= recordedDrops && cause != "" && t.Options.workKind().Name == kinds.Handler {
		t.addCause(cause)
	}
}

// recordDuplicates records which submissions of a successful report create no task, because another task holds their
// unique key. children are the submissions that do create one. Call it before these exist.
func (s *State) recordDuplicates(t *TaskRecord, submits, children []*Submit) {
	if s.Level < recordedDuplicates || len(submits) == len(children) {
		return
	}
	for _, c := range submits {
		u := c.Options.unique()
		sameID := func(child *Submit) bool { return child.ID == c.ID }
		if u == nil || s.retention.holderOf(c.ID, s.Level) != nil || slices.ContainsFunc(children, sameID) {
			continue
		}
		owner, sibling := s.UniqueHolder(u.Key), withUniqueKey(children, u.Key)
		if sibling != nil {
			owner = sibling.ID
		}
		t.options().addDuplicate(c.ID, owner)
		switch {
		case s.Level < passedKeys:
		case s.heldByOtherHandler(c, sibling):
			t.addCause(fmt.Sprintf("dropped: subtask %s does not run, because task %s of another handler holds its unique key", c.ID, owner))
		case owner == t.ID:
			t.addCause(fmt.Sprintf("dropped: subtask %s does not run, because it repeats this task within the period of its unique key", c.ID))
		}
	}
}

func (o *TaskOptions) addDuplicate(subtask, owner string) {
	o.remarks = o.remarks.withDuplicates(append(o.remarks.get().duplicates, subtask, owner))
}

// withUniqueKey returns the first submission with a unique key, or nil.
func withUniqueKey(submits []*Submit, key string) *Submit {
	for _, c := range submits {
		if u := c.Options.unique(); u != nil && u.Key == key {
			return c
		}
	}
	return nil
}

// DuplicateSubtasks returns the task's submissions that created no task because of their unique key. It maps the ID
// of each to the ID of the task that held the key.
func (t *TaskRecord) DuplicateSubtasks() map[string]string {
	if t.Options == nil || t.Options.remarks.get().duplicates == nil {
		return nil
	}
	list, owners := t.Options.remarks.duplicates, map[string]string{}
	for i := 1; i < len(list); i += 2 {
		owners[list[i-1]] = list[i]
	}
	return owners
}
