package active

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Earlier returns the kept versions of all deployments, without the present ones.
func (l *Deployments) Earlier() []*record.Deployment {
	return slices.DeleteFunc(l.Versions(""), func(d *record.Deployment) bool {
		i, found := l.position(d.Pattern)
		return found && l.present[i].Version == d.Version
	})
}

// OtherTimers has the timers and own messages that Messages lacks, by their namespaces: cells,
// and the calls of clients. The order differs between replicas, and a task can stay after it has
// ceased to be a timer.
type OtherTimers struct{ byNamespace map[string][]*record.Task }

func (l OtherTimers) Add(t *record.Task) {
	isMessage := t.Parent != "" && t.CallsMethod()
	if t.EndsWithTimers() && !isMessage {
		l.byNamespace[t.Namespace] = append(l.byNamespace[t.Namespace], t)
		t.TimerPlace = int32(len(l.byNamespace[t.Namespace]))
	}
}

func (l OtherTimers) Remove(t *record.Task) {
	if t.TimerPlace == 0 {
		return
	}
	list := l.byNamespace[t.Namespace]
	last := len(list) - 1
	list[t.TimerPlace-1] = list[last]
	list[last].TimerPlace = t.TimerPlace
	list[last], t.TimerPlace = nil, 0
	l.byNamespace[t.Namespace] = list[:last]
	if last == 0 {
		delete(l.byNamespace, t.Namespace)
	}
}

// TasksIn returns the tasks that the removal of a namespace is about to cancel, by their Order.
func (n PendingEvent) TasksIn(messages Messages, others OtherTimers) []*record.Task {
	n.UpTo = math.MaxUint64
	list := slices.DeleteFunc(slices.Concat(messages.byNamespace[n.Name], others.byNamespace[n.Name]), func(t *record.Task) bool { return !n.Cancels(t) })
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	return list
}

// LiveWork has the parts of State that tell whether a finished task is still needed. Store only
// reads them.
type LiveWork struct {
	Tasks     Tasks
	Jobs      *Jobs
	Pipelines *Pipelines

	ordered      *OrderedTasks
	dependencies *Dependencies
}

// Tasks finds tasks by their ID. Live tasks are in memory, and finished ones only in the
// records.
type Tasks struct {
	rec  record.Records
	byID map[string]*record.Task // the live tasks
}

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

// OrderedTasks holds the tasks that are not final by Task.Order. Queries can therefore read them in
// order and in pages.
type OrderedTasks struct {
	entries []orderEntry
	gaps    int // number of entries without a task

	descendants map[string]int // number of subtasks with a derived ID, by the ID of their first ancestor
	byOrigin    map[string]int // number of messages, see subtask.go
	byAuthor    map[string]int // number of subtasks outside steps, see LedgerFacts.Author
	folds       map[string]int // number of fold tasks, by the ID of the task whose results they fold
}

type orderEntry struct {
	Order uint64
	Task  *record.Task // nil: the task was removed
}

// leastGaps is the number of gaps from which the list is compacted.
const leastGaps = 64

// Add appends a task. Its Order must be the highest.
func (l *OrderedTasks) Add(t *record.Task) {
	l.countDescendant(t, 1)
	l.CountMessage(t, 1)
	l.countFold(t, 1)
	t.LiveIndex = int32(len(l.entries))
	l.entries = append(l.entries, orderEntry{t.Order, t})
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

func (l *OrderedTasks) Remove(t *record.Task) {
	l.countDescendant(t, -1)
	l.CountMessage(t, -1)
	l.countFold(t, -1)
	l.entries[t.LiveIndex].Task = nil
	l.gaps++
	if l.gaps < max(leastGaps, len(l.entries)/2) {
		return
	}
	kept := l.entries[:0]
	for _, e := range l.entries {
		if e.Task != nil {
			e.Task.LiveIndex = int32(len(kept))
			kept = append(kept, e)
		}
	}
	clear(l.entries[len(kept):])
	l.entries, l.gaps = kept, 0
}

// Where returns the live tasks for which keep returns true, in order.
func (l *OrderedTasks) Where(keep func(*record.Task) bool) []*record.Task {
	var out []*record.Task
	for _, e := range l.entries {
		if e.Task != nil && keep(e.Task) {
			out = append(out, e.Task)
		}
	}
	return out
}

// LimitsOf returns the part of a task's demand for which its attempts are booked.
func (l *Jobs) LimitsOf(t *record.Task, level uint64) placement.Demand {
	j := l.open[t.Job]
	d := placement.Demand{JobLimit: j.LimitOf(t), Turns: j.TurnsOf(t, level)}
	if o := t.Options; o != nil {
		d.Queue, d.Key, d.Requirement = o.Queue, o.Key, t.Requirement()
	}
	return d
}

func TakeFirst[T any](list *[]T) T {
	first := (*list)[0]
	clear((*list)[:1]) // the array stays in use
	*list = (*list)[1:]
	return first
}

// Limits of the different combinations of resources and duration that live tasks can have.
const (
	MaxRequirements      = 5_000
	MaxKeyedRequirements = 500 // of tasks with keys, because each start and end of such a task examines all of them
)

// RequirementsAllowed checks the requirements of a submission, also against the state.
func (l Queues) RequirementsAllowed(o *record.TaskOptions, level uint64) record.Result {
	switch r := o.Requires; {
	case r == nil:
		return record.Result{Code: record.OK}
	case level < since.Resources:
		return record.Refuse(record.Invalid, "tasks can ask for resources and state a duration only from feature level %d on", since.Resources)
	case r.Check() != nil || r.Duration < 0 || r.Duration > record.MaxAhead || r.Duration == 0 && r.None():
		return record.Refuse(record.Invalid, "the resources or the duration of the task are out of range")
	}
	return l.AddRequirements(&NewRequirements{}, o)
}

// NewRequirements has the requirements of submissions that no live task has, and those that no task
// with a key has.
type NewRequirements struct{ all, keyed []placement.RequirementKey }

// AddRequirements adds the requirements in o, and checks the limits.
func (l Queues) AddRequirements(to *NewRequirements, o *record.TaskOptions) record.Result {
	if o.Requires == nil {
		return record.Result{Code: record.OK}
	}
	key := new(o.Requires.ForPlacement()).Key()
	add := func(list *[]placement.RequirementKey, keyed bool) int {
		if l.placement.HasRequirement(key, keyed) || slices.Contains(*list, key) {
			return 0
		}
		*list = append(*list, key)
		return l.placement.Requirements(keyed) + len(*list)
	}
	switch {
	case add(&to.all, false) > MaxRequirements:
		return record.Crowded("waiting and running tasks have %d different combinations of CPUs, memory, resources and duration, which is the limit: round the amounts up to fewer sizes", MaxRequirements)
	case o.Key != "" && add(&to.keyed, true) > MaxKeyedRequirements:
		return record.Crowded("waiting and running tasks with keys have %d different combinations of CPUs, memory, resources and duration, which is the limit: round the amounts up to fewer sizes", MaxKeyedRequirements)
	}
	return record.Result{Code: record.OK}
}

// RecordUsage stores the usage in the accepted report of a task, and adds it to the task's job. The
// peak of a job leaves out its folds, because they do not get the memory for which the job asks.
func (l *Jobs) RecordUsage(t *record.Task, u record.AttemptUsage, level uint64) {
	u = u.Plausible()
	if level < since.RecordedUsage || !u.Known() {
		return
	}
	t.Usage = u
	j := l.open[t.Job]
	if j == nil {
		return
	}
	j.CPUMicros = min(j.CPUMicros+u.CPUMicros, math.MaxInt64)
	if t.FoldOf == "" {
		j.PeakKiB = max(j.PeakKiB, u.PeakKiB)
	}
	l.Touch(j)
}

// Continues reports whether the submission of a Commit renews or completes a reservation.
func (l Tasks) Continues(c *record.Submit, by string, level uint64) bool {
	t := l.byID[c.ID]
	return level >= since.Reservations && t != nil && t.Reserves() && t.By == by && len(c.Body) <= record.MaxBodyBytes
}

// PreventsSeries reports whether no transaction may be assigned in advance in a namespace. A
// blocked task must get its turn right after the change that wakes it, because a later one can make
// its condition false again.
func (b *BlockedTasks) PreventsSeries(n *record.Namespace) bool {
	return !n.Exists() || len(b.byNamespace[n.Name]) > 0
}

// AttemptOn returns the record of an attempt that the worker has, or nil.
func (l Tasks) AttemptOn(w *record.Worker, a record.AttemptRef) *record.Task {
	if t := l.byID[a.Task].LiveAttempt(a.Number); t != nil && w.IsAssigned(t) {
		return t
	}
	return nil
}

// IsUntriedAdvance reports whether a worker would get a task in advance, although it has no result
// in the task's job. If the worker is broken, it would fail all such tasks before a cooldown could
// begin. Cells need nothing of their machine.
func (l *Jobs) IsUntriedAdvance(t *record.Task, w *record.Worker, level uint64) bool {
	if w.Place.Load() < int(w.Slots) || w.Ahead() == 0 || t.Home() != "" || !record.LeadsToMachineCode(t.Options) {
		return false
	}
	j := l.TalliedJob(t, level)
	return j != nil && j.Tallies.LacksResults(w.ID)
}

// NewTasks returns a table without live tasks.
func NewTasks(rec record.Records) Tasks { return Tasks{rec: rec, byID: map[string]*record.Task{}} }

// Add enters a task that becomes live.
func (l Tasks) Add(t *record.Task) { l.byID[t.ID] = t }

// Remove forgets a task that has ended. The caller stores it as a finished one.
func (l Tasks) Remove(t *record.Task) { delete(l.byID, t.ID) }

// Live returns a live task, or nil.
func (l Tasks) Live(id string) *record.Task { return l.byID[id] }

// Len returns the number of live tasks.
func (l Tasks) Len() int { return len(l.byID) }

// Records returns the records in which the finished tasks and their indexes are.
func (l Tasks) Records() record.Records { return l.rec }

// NewOrderedTasks returns an empty list.
func NewOrderedTasks() OrderedTasks {
	return OrderedTasks{folds: map[string]int{}, descendants: map[string]int{}, byAuthor: map[string]int{}}
}

// All yields the live tasks in order. The caller must not add or remove tasks meanwhile.
func (l *OrderedTasks) All() iter.Seq[*record.Task] {
	return func(yield func(*record.Task) bool) {
		for _, e := range l.entries {
			if e.Task != nil && !yield(e.Task) {
				return
			}
		}
	}
}

// At returns the live task with the given Order, or nil.
func (l *OrderedTasks) At(order uint64) *record.Task {
	at, found := l.search(order)
	if !found {
		return nil
	}
	return l.entries[at].Task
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
		case e.Task == nil:
			continue
		case look == 0 || !on:
			return last, true
		}
		look--
		last, on = e.Order, fn(e.Task)
	}
	return last, false
}

func (l *OrderedTasks) search(order uint64) (int, bool) {
	return slices.BinarySearchFunc(l.entries, order, func(e orderEntry, order uint64) int { return cmp.Compare(e.Order, order) })
}

// HasDescendants reports whether a live subtask has derived its ID from the given one, directly or
// through other subtasks.
func (l *OrderedTasks) HasDescendants(id string) bool { return l.descendants[id] > 0 }

// MessagesFrom returns the number of live messages with an origin.
func (l *OrderedTasks) MessagesFrom(origin string) int { return l.byOrigin[origin] }

// HasAuthor reports whether a live subtask outside steps has the given [record.LedgerFacts.Author].
func (l *OrderedTasks) HasAuthor(author string) bool { return l.byAuthor[author] > 0 }

// HasAnyAuthor reports whether HasAuthor is true for some author.
func (l *OrderedTasks) HasAnyAuthor() bool { return len(l.byAuthor) > 0 }

// NewLiveWork returns a view of the given tables.
func NewLiveWork(tasks Tasks, ordered *OrderedTasks, dependencies *Dependencies, jobs *Jobs, pipelines *Pipelines) LiveWork {
	return LiveWork{Tasks: tasks, Jobs: jobs, Pipelines: pipelines, ordered: ordered, dependencies: dependencies}
}

// AwaitsFoldTask reports whether the results of a finished task wait for their turn in a fold.
func (l *LiveWork) AwaitsFoldTask(task string) bool { return l.Jobs.unfolded[task] }

// HasDependents reports whether a live task depends on a task.
func (l *LiveWork) HasDependents(task string) bool { return l.dependencies.HasDependents(task) }

// HasDescendants reports whether a live subtask has derived its ID from that of a task.
func (l *LiveWork) HasDescendants(task string) bool { return l.ordered.HasDescendants(task) }

// NewOtherTimers returns an empty table.
func NewOtherTimers() OtherTimers { return OtherTimers{map[string][]*record.Task{}} }

// NewMessages returns an empty table.
func NewMessages() Messages { return Messages{map[string][]*record.Task{}} }

// Any reports whether selects returns true for a live task.
func (l *OrderedTasks) Any(selects func(*record.Task) bool) bool {
	return slices.ContainsFunc(l.entries, func(e orderEntry) bool { return e.Task != nil && selects(e.Task) })
}

// In returns the messages to a namespace. The caller must not change the list.
func (l Messages) In(namespace string) []*record.Task { return l.byNamespace[namespace] }

// In returns the timers of a namespace. The caller must not change the list.
func (l OtherTimers) In(namespace string) []*record.Task { return l.byNamespace[namespace] }
