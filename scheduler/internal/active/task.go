package active

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Earlier returns the kept versions of all deployments, without the present ones.
func (l *DeploymentList) Earlier() []*record.Deployment {
	return slices.DeleteFunc(l.Versions(""), func(d *record.Deployment) bool {
		i, found := l.Position(d.Pattern)
		return found && l.Present[i].Version == d.Version
	})
}

// OtherTimers has the timers and own messages that MessageList lacks, by their namespaces: cells,
// and the calls of clients. The order differs between replicas, and a task can stay after it has
// ceased to be a timer.
type OtherTimers map[string][]*record.Task

func (l OtherTimers) Add(t *record.Task) {
	isMessage := t.Parent != "" && t.CallsMethod()
	if t.EndsWithTimers() && !isMessage {
		l[t.Namespace] = append(l[t.Namespace], t)
		t.TimerPlace = int32(len(l[t.Namespace]))
	}
}

func (l OtherTimers) Remove(t *record.Task) {
	if t.TimerPlace == 0 {
		return
	}
	list := l[t.Namespace]
	last := len(list) - 1
	list[t.TimerPlace-1] = list[last]
	list[last].TimerPlace = t.TimerPlace
	list[last], t.TimerPlace = nil, 0
	l[t.Namespace] = list[:last]
	if last == 0 {
		delete(l, t.Namespace)
	}
}

// TasksIn returns the tasks that the removal of a namespace is about to cancel, by their Order.
func (n PendingEvent) TasksIn(messages MessageList, others OtherTimers) []*record.Task {
	n.UpTo = math.MaxUint64
	list := slices.DeleteFunc(slices.Concat(messages[n.Name], others[n.Name]), func(t *record.Task) bool { return !n.Cancels(t) })
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	return list
}

// LiveWork has the parts of State that tell whether a finished task is still needed. Store only
// reads them.
type LiveWork struct {
	Tasks       TaskTable
	Jobs        *JobTable
	Pipelines   *Pipelines
	Unfolded    map[string]bool
	Folds       map[string]int // see LiveList.Folds
	Descendants map[string]int // see LiveList.Descendants
	Dependents  map[string]int // see Dependencies.Count
}

// TaskTable finds tasks by their ID. Live tasks are in memory, and finished ones only in the
// records.
type TaskTable struct {
	Rec  record.Records
	ByID map[string]*record.Task // the live tasks
}

// Find returns a live or finished task, or nil.
func (l TaskTable) Find(id string) *record.Task {
	if t := l.ByID[id]; t != nil {
		return t
	}
	b := l.Rec.Get("t/" + id)
	if b == nil {
		return nil
	}
	return record.MustTask(b).In(l.Rec)
}

// LiveList holds the tasks that are not final by Task.Order. Queries can therefore read them in
// order and in pages.
type LiveList struct {
	Entries []LiveEntry
	Gaps    int // number of entries without a task

	Descendants map[string]int // number of subtasks with a derived ID, by the ID of their first ancestor
	ByOrigin    map[string]int // number of messages, see subtask.go
	ByAuthor    map[string]int // number of subtasks outside steps, see LedgerFacts.Author
	Folds       map[string]int // number of fold tasks, by the ID of the task whose results they fold
}

type LiveEntry struct {
	Order uint64
	Task  *record.Task // nil: the task was removed
}

// leastGaps is the number of gaps from which the list is compacted.
const leastGaps = 64

// Add appends a task. Its Order must be the highest.
func (l *LiveList) Add(t *record.Task) {
	l.countDescendant(t, 1)
	l.CountMessage(t, 1)
	l.countFold(t, 1)
	t.LiveIndex = int32(len(l.Entries))
	l.Entries = append(l.Entries, LiveEntry{t.Order, t})
}

func (l *LiveList) countDescendant(t *record.Task, by int) {
	if author := t.LedgerFacts().Author; author != "" {
		record.AddToCount(l.ByAuthor, author, by)
	}
	root, _, derived := strings.Cut(t.ID, "/")
	if derived && t.Parent != "" {
		record.AddToCount(l.Descendants, root, by)
	}
}

func (l *LiveList) countFold(t *record.Task, by int) {
	if t.FoldOf != "" {
		record.AddToCount(l.Folds, t.FoldOf, by)
	}
}

func (l *LiveList) Remove(t *record.Task) {
	l.countDescendant(t, -1)
	l.CountMessage(t, -1)
	l.countFold(t, -1)
	l.Entries[t.LiveIndex].Task = nil
	l.Gaps++
	if l.Gaps < max(leastGaps, len(l.Entries)/2) {
		return
	}
	kept := l.Entries[:0]
	for _, e := range l.Entries {
		if e.Task != nil {
			e.Task.LiveIndex = int32(len(kept))
			kept = append(kept, e)
		}
	}
	clear(l.Entries[len(kept):])
	l.Entries, l.Gaps = kept, 0
}

// Where returns the live tasks for which keep returns true, in order.
func (l *LiveList) Where(keep func(*record.Task) bool) []*record.Task {
	var out []*record.Task
	for _, e := range l.Entries {
		if e.Task != nil && keep(e.Task) {
			out = append(out, e.Task)
		}
	}
	return out
}

// LimitsOf returns the part of a task's demand for which its attempts are booked.
func (l *JobTable) LimitsOf(t *record.Task, level uint64) placement.Demand {
	j := l.Open[t.Job]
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
func (l QueueList) RequirementsAllowed(o *record.TaskOptions, level uint64) record.Result {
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
func (l QueueList) AddRequirements(to *NewRequirements, o *record.TaskOptions) record.Result {
	if o.Requires == nil {
		return record.Result{Code: record.OK}
	}
	key := new(o.Requires.ForPlacement()).Key()
	add := func(list *[]placement.RequirementKey, keyed bool) int {
		if l.Placement.HasRequirement(key, keyed) || slices.Contains(*list, key) {
			return 0
		}
		*list = append(*list, key)
		return l.Placement.Requirements(keyed) + len(*list)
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
func (l *JobTable) RecordUsage(t *record.Task, u record.AttemptUsage, level uint64) {
	u = u.Plausible()
	if level < since.RecordedUsage || !u.Known() {
		return
	}
	t.Usage = u
	j := l.Open[t.Job]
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
func (l TaskTable) Continues(c *record.Submit, by string, level uint64) bool {
	t := l.ByID[c.ID]
	return level >= since.Reservations && t != nil && t.Reserves() && t.By == by && len(c.Body) <= record.MaxBodyBytes
}

// PreventsSeries reports whether no transaction may be assigned in advance in a namespace. A
// blocked task must get its turn right after the change that wakes it, because a later one can make
// its condition false again.
func (b *BlockedTasks) PreventsSeries(n *record.Namespace) bool {
	return !n.Exists() || len(b.ByNamespace[n.Name]) > 0
}

// AttemptOn returns the record of an attempt that the worker has, or nil.
func (l TaskTable) AttemptOn(w *record.Worker, a record.AttemptRef) *record.Task {
	if t := l.ByID[a.Task].LiveAttempt(a.Number); t != nil && w.IsAssigned(t) {
		return t
	}
	return nil
}

// IsUntriedAdvance reports whether a worker would get a task in advance, although it has no result
// in the task's job. If the worker is broken, it would fail all such tasks before a cooldown could
// begin. Cells need nothing of their machine.
func (l *JobTable) IsUntriedAdvance(t *record.Task, w *record.Worker, level uint64) bool {
	if w.Place.Load() < int(w.Slots) || w.Ahead() == 0 || t.Home() != "" || !record.LeadsToMachineCode(t.Options) {
		return false
	}
	j := l.TalliedJob(t, level)
	return j != nil && j.Tallies.LacksResults(w.ID)
}
