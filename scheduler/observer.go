package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
)

// Observer follows the attempts and the finished tasks of a state, so that a node can keep an index
// of them. The state calls it in the middle of a step. It must change nothing and must not call the
// state, except for DeploymentOf and Owes.
type Observer interface {
	// Reported announces the accepted report of a running task. Unassigned follows for that task.
	Reported(t *TaskRecord, c *Complete)
	// Unassigned announces the end of the current attempt, for any reason.
	Unassigned(t *TaskRecord)
	// Retained announces a task that has just become final.
	Retained(t *TaskRecord)
	// Removed announces that a finished task has expired, or was removed or retried.
	Removed(id string, finished int64)
}

// hearingObserver is an Observer that also follows Hearing, Handling and Owes, which can change for a finished task.
type hearingObserver interface{ Heard(t *TaskRecord) }

func (r *retentionStore) announceChange(t *TaskRecord) {
	if o, ok := r.observer.(hearingObserver); ok {
		o.Heard(t)
	}
}

// Observe sets the only observer. Queries do not use it, so they can run meanwhile.
func (s *State) Observe(o Observer) {
	if o == nil {
		o = noObserver{}
	}
	s.retention.observer = o
}

type noObserver struct{}

func (noObserver) Reported(*TaskRecord, *Complete) {}
func (noObserver) Unassigned(*TaskRecord)          {}
func (noObserver) Retained(*TaskRecord)            {}
func (noObserver) Removed(string, int64)           {}

// ListedBefore returns the IDs in one page of the list of finished tasks, the newest first. below is
// math.MaxUint64 for the newest page, and then the previous value of next, which is 0 at the end.
func (s *State) ListedBefore(below uint64) (ids []string, next uint64) {
	list := lookup{from: &s.retention.finished}
	for n := min(below, s.retention.finished.next); n > s.retention.finished.first; {
		n--
		if l := list.at(n); l.isTask() {
			ids = append(ids, l.id)
		}
		if n%pageEntries == 0 {
			return ids, n
		}
	}
	return ids, 0
}

// ShelvedFrom returns the IDs of some finished tasks on the shelves that have ended until a log time, the oldest first. from is
// empty at first, and then the previous value of next, which is empty at the end.
func (s *State) ShelvedFrom(from string, until int64) (ids []string, next string) {
	for _, e := range s.retention.shelves.tasksFrom(from, until, keysPerScan) {
		ids = append(ids, e.id)
		if len(ids) == keysPerScan {
			next = keyAfter(&e.listed)
		}
	}
	return ids, next
}

// KeptIDs returns the IDs of the finished tasks that are neither in the list nor on a shelf. A task can move from the
// list to a shelf, and from both to these, but not back.
func (s *State) KeptIDs() []string {
	ids := make([]string, len(s.retention.kept.byExpiry))
	for i, k := range s.retention.kept.byExpiry {
		ids[i] = k.id
	}
	return ids
}

// LiveAt returns the live task with the given Order, or nil.
func (s *State) LiveAt(order uint64) *TaskRecord {
	at, found := slices.BinarySearchFunc(s.live.entries, order, func(e liveEntry, order uint64) int { return cmp.Compare(e.order, order) })
	if !found {
		return nil
	}
	return s.live.entries[at].task
}

// Scope returns the properties that decide which tokens see the task.
func (t *TaskRecord) Scope() Scope { return scopeOf(t.By, t.Kind, t.Namespace, t.Options) }

// AppendKey appends bytes that are equal only for equal scopes.
func (x Scope) AppendKey(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendString(b, x.By), x.Namespace), x.Queue)
	return appendStrings(appendStrings(b, x.Needs), x.Imports)
}
