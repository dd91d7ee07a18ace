package active

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Tasks finds tasks by their ID. Live tasks are in memory, and finished ones only in the
// records.
type Tasks struct {
	rec  record.Records
	byID map[string]*record.Task // the live tasks
}

// NewTasks returns a table without live tasks.
func NewTasks(rec record.Records) Tasks { return Tasks{rec: rec, byID: map[string]*record.Task{}} }

// Add enters a task that becomes live.
func (l Tasks) Add(t *record.Task) { l.byID[t.ID] = t }

// Remove forgets a task that has ended. The caller stores it as a finished one.
func (l Tasks) Remove(t *record.Task) { delete(l.byID, t.ID) }

// Live returns a live task, or nil.
func (l Tasks) Live(id string) *record.Task { return l.byID[id] }

// Find returns a live or finished task, or nil.
func (l Tasks) Find(id string) *record.Task {
	if t := l.byID[id]; t != nil {
		return t
	}
	b := l.rec.Get("t/" + id)
	if b == nil {
		return nil
	}
	return record.MustTask(b).In(l.rec)
}

// Len returns the number of live tasks.
func (l Tasks) Len() int { return len(l.byID) }

// Records returns the records in which the finished tasks and their indexes are.
func (l Tasks) Records() record.Records { return l.rec }

// AttemptOn returns the record of an attempt that the worker has, or nil.
func (l Tasks) AttemptOn(w *record.Worker, a record.AttemptRef) *record.Task {
	if t := l.byID[a.Task].LiveAttempt(a.Number); t != nil && w.IsAssigned(t) {
		return t
	}
	return nil
}

// Continues reports whether the submission of a Commit renews or completes a reservation. A
// reservation is a live task without a body that holds the namespaces of a client's transaction.
func (l Tasks) Continues(c *record.Submit, by string, level uint64) bool {
	t := l.byID[c.ID]
	return level >= since.Reservations && t != nil && t.Reserves() && t.By == by && len(c.Body) <= record.MaxBodyBytes
}

// OrderedTasks has the live tasks by Task.Order, so that rules and queries can read them in order
// and in pages. A removed task leaves a gap until the list is compacted. The table also counts the
// live tasks that refer to other tasks.
type OrderedTasks struct {
	entries []orderEntry
	gaps    int // number of entries without a task

	descendants map[string]int // number of subtasks with a derived ID, by the ID of their first ancestor
	byOrigin    map[string]int // number of messages, by their origin
	byAuthor    map[string]int // number of subtasks outside steps, by LedgerFacts.Author
	folds       map[string]int // number of fold tasks, by the ID of the task whose results they fold
}

type orderEntry struct {
	order uint64
	task  *record.Task // nil: the task was removed
}

// NewOrderedTasks returns an empty list.
func NewOrderedTasks() OrderedTasks {
	return OrderedTasks{folds: map[string]int{}, descendants: map[string]int{}, byAuthor: map[string]int{}}
}

// Add appends a task. Its Order must be the highest.
func (l *OrderedTasks) Add(t *record.Task) {
	l.countDescendant(t, 1)
	l.CountMessage(t, 1)
	l.countFold(t, 1)
	t.LiveIndex = int32(len(l.entries))
	l.entries = append(l.entries, orderEntry{t.Order, t})
}

// leastGaps is the number of gaps from which the list is compacted.
const leastGaps = 64

// Remove takes a task out of the list.
func (l *OrderedTasks) Remove(t *record.Task) {
	l.countDescendant(t, -1)
	l.CountMessage(t, -1)
	l.countFold(t, -1)
	l.entries[t.LiveIndex].task = nil
	l.gaps++
	if l.gaps < max(leastGaps, len(l.entries)/2) {
		return
	}
	kept := l.entries[:0]
	for _, e := range l.entries {
		if e.task != nil {
			e.task.LiveIndex = int32(len(kept))
			kept = append(kept, e)
		}
	}
	clear(l.entries[len(kept):])
	l.entries, l.gaps = kept, 0
}

func (l *OrderedTasks) countDescendant(t *record.Task, by int) {
	if author := t.LedgerFacts().Author; author != "" {
		record.AddToCount(l.byAuthor, author, by)
	}
	root, _, derived := strings.Cut(t.ID, "/")
	if derived && t.Parent != "" {
		record.AddToCount(l.descendants, root, by)
	}
}

func (l *OrderedTasks) countFold(t *record.Task, by int) {
	if t.FoldOf != "" {
		record.AddToCount(l.folds, t.FoldOf, by)
	}
}

// All yields the live tasks in order. The caller must not add or remove tasks meanwhile.
func (l *OrderedTasks) All() iter.Seq[*record.Task] {
	return func(yield func(*record.Task) bool) {
		for _, e := range l.entries {
			if e.task != nil && !yield(e.task) {
				return
			}
		}
	}
}

// Where returns the live tasks for which keep returns true, in order.
func (l *OrderedTasks) Where(keep func(*record.Task) bool) []*record.Task {
	var out []*record.Task
	for _, e := range l.entries {
		if e.task != nil && keep(e.task) {
			out = append(out, e.task)
		}
	}
	return out
}

// Any reports whether selects returns true for a live task.
func (l *OrderedTasks) Any(selects func(*record.Task) bool) bool {
	return slices.ContainsFunc(l.entries, func(e orderEntry) bool { return e.task != nil && selects(e.task) })
}

// At returns the live task with the given Order, or nil.
func (l *OrderedTasks) At(order uint64) *record.Task {
	at, found := l.search(order)
	if !found {
		return nil
	}
	return l.entries[at].task
}

// Page calls fn in ascending order for the live tasks whose Order is greater than behind. It stops
// after look tasks, or if fn returns false. last is the Order of the last task, and more reports
// whether others follow.
func (l *OrderedTasks) Page(behind uint64, look int, fn func(*record.Task) bool) (last uint64, more bool) {
	at, _ := l.search(behind + 1)
	last = behind
	on := true
	for _, e := range l.entries[at:] {
		switch {
		case e.task == nil:
			continue
		case look == 0 || !on:
			return last, true
		}
		look--
		last, on = e.order, fn(e.task)
	}
	return last, false
}

func (l *OrderedTasks) search(order uint64) (int, bool) {
	return slices.BinarySearchFunc(l.entries, order, func(e orderEntry, order uint64) int { return cmp.Compare(e.order, order) })
}

// HasDescendants reports whether a live subtask has derived its ID from the given one, directly or
// through other subtasks.
func (l *OrderedTasks) HasDescendants(id string) bool { return l.descendants[id] > 0 }

// HasAuthor reports whether a live subtask outside steps does the work of an author, which is a
// client's task or step with a chosen ID.
func (l *OrderedTasks) HasAuthor(author string) bool { return l.byAuthor[author] > 0 }

// HasAnyAuthor reports whether HasAuthor is true for some author.
func (l *OrderedTasks) HasAnyAuthor() bool { return len(l.byAuthor) > 0 }

// LiveWork is the view through which package retention learns whether unfinished work still needs a
// finished task or job.
type LiveWork struct {
	Tasks     Tasks
	Jobs      *Jobs
	Pipelines *Pipelines

	ordered      *OrderedTasks
	dependencies *Dependencies
}

// NewLiveWork returns a view of the given tables.
func NewLiveWork(tasks Tasks, ordered *OrderedTasks, dependencies *Dependencies, jobs *Jobs, pipelines *Pipelines) LiveWork {
	return LiveWork{Tasks: tasks, Jobs: jobs, Pipelines: pipelines, ordered: ordered, dependencies: dependencies}
}

// AwaitsFoldTask reports whether the results of a finished task wait for their turn in a fold.
func (l *LiveWork) AwaitsFoldTask(task string) bool { return l.Jobs.HasWaitingResults(task) }

// HasDependents reports whether a live task depends on a task.
func (l *LiveWork) HasDependents(task string) bool { return l.dependencies.HasDependents(task) }

// HasDescendants reports whether a live subtask has derived its ID from the ID of a task.
func (l *LiveWork) HasDescendants(task string) bool { return l.ordered.HasDescendants(task) }
