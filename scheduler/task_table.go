package scheduler

// taskTable finds tasks by their ID. Live tasks are in memory, and finished ones only in the records.
type taskTable struct {
	rec  Records
	byID map[string]*TaskRecord // the live tasks
}

// find returns a live or finished task, or nil.
func (l taskTable) find(id string) *TaskRecord {
	if t := l.byID[id]; t != nil {
		return t
	}
	b := l.rec.Get("t/" + id)
	if b == nil {
		return nil
	}
	return mustTask(b).in(l.rec)
}
