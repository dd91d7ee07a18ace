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

// taskPrefix and an ID form the key of a finished task's record.
const taskPrefix = "t/"

// NewTasks returns a table without live tasks.
func NewTasks(rec record.Records) Tasks { return Tasks{rec: rec, byID: map[string]*record.Task{}} }

// Add enters a task that becomes live.
func (ts Tasks) Add(task *record.Task) { ts.byID[task.ID] = task }

// Remove forgets a task that has ended. The caller stores it as a finished one.
func (ts Tasks) Remove(task *record.Task) { delete(ts.byID, task.ID) }

// Live returns a live task, or nil.
func (ts Tasks) Live(id string) *record.Task { return ts.byID[id] }

// Find returns a live or finished task, or nil.
func (ts Tasks) Find(id string) *record.Task {
	if task := ts.byID[id]; task != nil {
		return task
	}
	b := ts.rec.Get(taskPrefix + id)
	if b == nil {
		return nil
	}
	return record.MustDecodeTask(b).In(ts.rec) // In lets the task read its further records
}

// Len returns the number of live tasks.
func (ts Tasks) Len() int { return len(ts.byID) }

// Records returns the records in which the finished tasks and their indexes are.
func (ts Tasks) Records() record.Records { return ts.rec }

// AttemptOn returns the record of an attempt that the worker has, or nil.
func (ts Tasks) AttemptOn(worker *record.Worker, attempt record.AttemptRef) *record.Task {
	if task := ts.byID[attempt.Task].LiveAttempt(attempt.Number); task != nil && worker.IsAssigned(task) {
		return task
	}
	return nil
}

// ContinuesReservation reports whether a submission renews or completes a reservation of the token by. A
// client that runs a transaction itself first submits a reservation: a live task without a body
// that holds the namespaces. It then sends its changes under the same ID.
func (ts Tasks) ContinuesReservation(cmd *record.Submit, by string, level uint64) bool {
	task := ts.byID[cmd.ID]
	isOwnReservation := level >= since.Reservations && task != nil && task.IsOpenReservation() && task.By == by
	return isOwnReservation && len(cmd.Body) <= record.MaxBodyBytes
}

// OrderedTasks has the live tasks by Task.Order, so that rules and queries can read them in order
// and in pages. A removed task leaves a gap until the list is compacted. The table also counts the
// live tasks that refer to other tasks.
type OrderedTasks struct {
	entries []orderEntry
	gaps    int // number of entries without a task

	descendants map[string]int // number of subtasks with an ID such as "a/1/2", by its root "a"
	byOrigin    map[string]int // number of messages, by the client's task that has caused them
	byAuthor    map[string]int // number of subtasks outside steps, by their author; see HasAuthor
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
func (o *OrderedTasks) Add(task *record.Task) {
	o.countReferences(task, 1)
	task.LiveIndex = int32(len(o.entries))
	o.entries = append(o.entries, orderEntry{order: task.Order, task: task})
}

// minGapsToCompact keeps a short list from being compacted all the time.
const minGapsToCompact = 64

// Remove takes a task out of the list. When half of the entries are gaps, it compacts the list.
func (o *OrderedTasks) Remove(task *record.Task) {
	o.countReferences(task, -1)
	o.entries[task.LiveIndex].task = nil
	o.gaps++
	if o.gaps >= max(minGapsToCompact, len(o.entries)/2) {
		o.compact()
	}
}

// compact closes the gaps in the list.
func (o *OrderedTasks) compact() {
	kept := o.entries[:0]
	for _, entry := range o.entries {
		if entry.task != nil {
			entry.task.LiveIndex = int32(len(kept))
			kept = append(kept, entry)
		}
	}
	clear(o.entries[len(kept):])
	o.entries = kept
	o.gaps = 0
}

// countReferences adds delta, which is 1 or -1, to each count in which a task belongs.
func (o *OrderedTasks) countReferences(task *record.Task, delta int) {
	if author := task.LedgerFacts().Author; author != "" {
		record.AddToCount(o.byAuthor, author, delta)
	}
	if root, _, isDerived := strings.Cut(task.ID, "/"); isDerived && task.Parent != "" {
		record.AddToCount(o.descendants, root, delta)
	}
	o.CountMessage(task, delta)
	if task.FoldOf != "" {
		record.AddToCount(o.folds, task.FoldOf, delta)
	}
}

// All yields the live tasks in order. The caller must not add or remove tasks meanwhile.
func (o *OrderedTasks) All() iter.Seq[*record.Task] {
	return func(yield func(*record.Task) bool) {
		for _, entry := range o.entries {
			if entry.task != nil && !yield(entry.task) {
				return
			}
		}
	}
}

// Where returns the live tasks for which keep returns true, in order.
func (o *OrderedTasks) Where(keep func(*record.Task) bool) []*record.Task {
	var tasks []*record.Task
	for _, entry := range o.entries {
		if entry.task != nil && keep(entry.task) {
			tasks = append(tasks, entry.task)
		}
	}
	return tasks
}

// Any reports whether selects returns true for a live task.
func (o *OrderedTasks) Any(selects func(*record.Task) bool) bool {
	return slices.ContainsFunc(o.entries, func(entry orderEntry) bool { return entry.task != nil && selects(entry.task) })
}

// At returns the live task with the given Order, or nil.
func (o *OrderedTasks) At(order uint64) *record.Task {
	i, found := o.search(order)
	if !found {
		return nil
	}
	return o.entries[i].task
}

// Page calls visit in ascending order for the live tasks whose Order is greater than after. It
// stops at the limit, or when visit returns false. last is the Order of the last visited task, and
// more reports whether others follow.
func (o *OrderedTasks) Page(after uint64, limit int, visit func(*record.Task) bool) (last uint64, more bool) {
	start, _ := o.search(after + 1)
	last = after
	wantsMore := true
	for _, entry := range o.entries[start:] {
		if entry.task == nil {
			continue
		}
		if limit == 0 || !wantsMore {
			return last, true
		}
		limit--
		last = entry.order
		wantsMore = visit(entry.task)
	}
	return last, false
}

func (o *OrderedTasks) search(order uint64) (int, bool) {
	return slices.BinarySearchFunc(o.entries, order, func(entry orderEntry, order uint64) int { return cmp.Compare(entry.order, order) })
}

// HasDescendants reports whether a live subtask has derived its ID from the given one, directly or
// through other subtasks.
func (o *OrderedTasks) HasDescendants(id string) bool { return o.descendants[id] > 0 }

// HasAuthor reports whether a live subtask outside steps does the work of an author, which is a
// client's task or step with a chosen ID.
func (o *OrderedTasks) HasAuthor(author string) bool { return o.byAuthor[author] > 0 }

// HasAnyAuthor reports whether HasAuthor is true for some author.
func (o *OrderedTasks) HasAnyAuthor() bool { return len(o.byAuthor) > 0 }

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
func (w *LiveWork) AwaitsFoldTask(task string) bool { return w.Jobs.HasWaitingResults(task) }

// HasDependents reports whether a live task depends on a task.
func (w *LiveWork) HasDependents(task string) bool { return w.dependencies.HasDependents(task) }

// HasDescendants reports whether a live subtask has derived its ID from the ID of a task.
func (w *LiveWork) HasDescendants(task string) bool { return w.ordered.HasDescendants(task) }
