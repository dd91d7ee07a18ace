package scheduler

import "slices"

// MessageQueries answers the questions of a step's client about its messages. It reads the state, and
// needs the same lock.
type MessageQueries struct {
	tasks   taskTable
	steps   *stepStore
	blocked *blockedTasks
}

// MessageQueries returns the queries about messages.
func (s *State) MessageQueries() MessageQueries {
	return MessageQueries{tasks: s.tasks, steps: &s.steps, blocked: &s.blocked}
}

// Blocked returns the number of messages with one of the origins that wait in farm.Wait without a time limit.
func (q MessageQueries) Blocked(origins []string) (count int) {
	if len(q.blocked.byNamespace) == 0 {
		return 0
	}
	isAsked := make(map[string]bool, len(origins))
	for _, id := range origins {
		isAsked[id] = id != ""
	}
	var names []string
	for name := range q.blocked.byNamespace { // sorted below
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		for _, t := range q.blocked.byNamespace[name] {
			if isAsked[t.Origin()] && !t.isDelayed() && t.Namespaces()[0] == name { // a transaction is in several lists
				count++
			}
		}
	}
	return count
}

// FilesOfStep returns at most limit messages of a plain step that have created files within its group, and
// the cursor of the following ones or "". The first call has an empty cursor.
func (q MessageQueries) FilesOfStep(id, cursor string, limit int) (list []*TaskRecord, next string) {
	x := q.steps.find(id)
	if x == nil {
		return nil, ""
	}
	return q.withFiles(filesOfStep(x.serial), cursor, limit)
}

// FilesOfPart is like FilesOfStep for the messages to the namespace of a part.
func (q MessageQueries) FilesOfPart(id, cursor string, limit int) (list []*TaskRecord, next string) {
	t := q.tasks.find(id)
	if !t.isPart() {
		return nil, ""
	}
	return q.withFiles(filesOfReceiver(t.link().serial, t.Namespace), cursor, limit)
}

func (q MessageQueries) withFiles(prefix, cursor string, limit int) (list []*TaskRecord, next string) {
	var ids []string
	q.tasks.rec.Scan(prefix, prefix+cursor, func(key string, b []byte) bool {
		if len(ids) == limit {
			next = key[len(prefix):]
			return false
		}
		ids = append(ids, string(b[1:]))
		return true
	})
	for _, id := range ids {
		list = append(list, q.tasks.find(id))
	}
	return list, next
}
