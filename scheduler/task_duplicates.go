package scheduler

import (
	"fmt"
	"slices"

	"farm/internal/work/kinds"
)

// holderFits checks that the task which holds the unique key of a subtask has the same handler. Otherwise nobody would
// do the work of the subtask.
func (s *State) holderFits(c *Submit, holder string, b *batch) Result {
	key := c.Options.Unique.Key
	var needs []string
	switch h, _ := s.uniqueKeys.holder(key); {
	case b.holders[key] != "":
		needs = b.taken[holder].Options.Needs
	case h.scope != nil:
		needs = h.scope.Needs
	case s.Task(holder) != nil:
		needs = s.Task(holder).Scope().Needs
	default:
		return Result{Code: OK}
	}
	if kinds.HandlerIn(needs) != kinds.HandlerIn(c.Options.Needs) {
		return refuse(Conflict, "task %s has another handler and holds the unique key: add the handler's name to the key %q", holder, key)
	}
	return Result{Code: OK}
}

// noteEndedSubtasks adds a cause to a successful task if it has submitted an ID under which nothing will run: its own,
// or the ID of a failed or cancelled task.
func (s *State) noteEndedSubtasks(t *TaskRecord, submits, children []*Submit) {
	if s.Level < notedDrops || len(submits) == len(children) {
		return
	}
	for _, c := range submits {
		switch x := s.Task(c.ID); {
		case x == t:
			t.addCause("dropped: a subtask has the ID of this task, so it does not run")
		case x != nil && (x.State == Failed || x.State == Cancelled):
			t.addCause(fmt.Sprintf("dropped: subtask %s does not run, because a %s task has this ID", c.ID, x.State))
		}
	}
}

// noteSnoozedEffects keeps the cause with which a worker reports that a snooze has discarded subtasks or writes.
func (s *State) noteSnoozedEffects(t *TaskRecord, cause string) {
	if s.Level >= notedDrops && cause != "" && t.Options.workKind().Name == kinds.Handler {
		t.addCause(cause)
	}
}

// noteDuplicates records which submissions of a successful report create no task, because another task holds their
// unique key. children are the submissions that do create one. Call it before these exist.
func (s *State) noteDuplicates(t *TaskRecord, submits, children []*Submit) {
	if s.Level < notedDuplicates || len(submits) == len(children) {
		return
	}
	for _, c := range submits {
		u := c.Options.unique()
		sameID := func(child *Submit) bool { return child.ID == c.ID }
		if u == nil || s.Task(c.ID) != nil || slices.ContainsFunc(children, sameID) {
			continue
		}
		if t.Options == nil {
			t.Options = &TaskOptions{}
		}
		t.Options.duplicates = append(t.Options.duplicates, c.ID, s.holderAmong(children, u.Key))
	}
}

// holderAmong returns the ID of the task that holds a unique key once the children exist.
func (s *State) holderAmong(children []*Submit, key string) string {
	for _, c := range children {
		if u := c.Options.unique(); u != nil && u.Key == key {
			return c.ID
		}
	}
	return s.UniqueHolder(key)
}

// DuplicateSubtasks returns the task's submissions that created no task because of their unique key. It maps the ID
// of each to the ID of the task that held the key.
func (t *TaskRecord) DuplicateSubtasks() map[string]string {
	if t.Options == nil || len(t.Options.duplicates) == 0 {
		return nil
	}
	list, holders := t.Options.duplicates, map[string]string{}
	for i := 1; i < len(list); i += 2 {
		holders[list[i-1]] = list[i]
	}
	return holders
}
