package scheduler

import "slices"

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
