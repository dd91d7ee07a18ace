package active

import (
	"cmp"
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// BlockedTasks has the tasks that wait in farm.Wait until one of their namespaces changes. A task
// is in the list of each namespace that it uses.
//
// A rule that changes a namespace only calls MarkChanged. Before the command ends, the scheduler
// gets each such namespace from TakeChanged, and wakes its tasks with Take.
type BlockedTasks struct {
	byNamespace map[string][]*record.Task // each list by Task.Order
	changed     []string                  // changed namespaces whose tasks are still blocked
	handOvers   []HandOver                // blocked tasks that may go on, because another one has dropped its condition
	longest     record.Fullest            // the longest lists in byNamespace
}

// MaxBlocked is the number of tasks that can wait for changes of one namespace.
const MaxBlocked = 10_000

// NewBlockedTasks returns an empty table.
func NewBlockedTasks() BlockedTasks {
	return BlockedTasks{byNamespace: map[string][]*record.Task{}, longest: record.Fullest{Limit: MaxBlocked}}
}

// Allows checks that a task can be blocked. newNames has the namespaces that it is about to import.
func (b *BlockedTasks) Allows(t *record.Task, newNames ...string) record.Result {
	names := append(t.Namespaces(), newNames...)
	switch {
	case len(names) == 0:
		return record.Refuse(record.Invalid, "the task would wait forever, because it uses no namespace: run it in one, or import one")
	case t.FoldOf != "":
		return record.Refuse(record.Invalid, "a fold cannot wait, because later results would overtake it")
	}
	for _, name := range names {
		if len(b.byNamespace[name]) >= MaxBlocked {
			return record.Refuse(record.Limit, "%d tasks wait for a change of namespace %s, which is the limit", MaxBlocked, name)
		}
	}
	return record.Result{Code: record.OK}
}

// Add blocks a task.
func (b *BlockedTasks) Add(t *record.Task) {
	t.Sharing().Blocked = true
	if !t.IsDelayed() {
		// The task now counts among the waiting ones of its queue, as a delayed task does already.
		t.Placing.CountDeferred(1)
	}
	for _, name := range t.Namespaces() {
		i, _ := slices.BinarySearchFunc(b.byNamespace[name], t, record.CompareInNamespaceQueue)
		b.setList(name, slices.Insert(b.byNamespace[name], i, t))
	}
}

// Remove ends the blocking of a task. The caller queues or ends it.
func (b *BlockedTasks) Remove(t *record.Task) {
	t.Sharing().Blocked = false
	if !t.IsDelayed() {
		t.Placing.CountDeferred(-1)
	}
	for _, name := range t.Namespaces() {
		list := b.byNamespace[name]
		if i, found := slices.BinarySearchFunc(list, t, record.CompareInNamespaceQueue); found {
			b.setList(name, slices.Delete(list, i, i+1))
		}
	}
}

// setList replaces the tasks that wait for a namespace.
func (b *BlockedTasks) setList(name string, list []*record.Task) {
	b.longest.Move(name, uint64(len(b.byNamespace[name])), uint64(len(list)))
	if len(list) == 0 {
		delete(b.byNamespace, name)
		return
	}
	b.byNamespace[name] = list
}

// MarkChanged records that a namespace has changed.
func (b *BlockedTasks) MarkChanged(name string) {
	if len(b.byNamespace[name]) > 0 {
		b.changed = append(b.changed, name)
	}
}

// HasChanged reports whether a changed namespace has yet to wake its tasks.
func (b *BlockedTasks) HasChanged() bool { return len(b.changed) > 0 }

// TakeChanged removes and returns the first such namespace.
func (b *BlockedTasks) TakeChanged() string { return TakeFirst(&b.changed) }

// Take removes and returns those blocked tasks of a namespace for which selects returns true.
func (b *BlockedTasks) Take(name string, selects func(*record.Task) bool) (taken []*record.Task) {
	left := slices.DeleteFunc(b.byNamespace[name], func(t *record.Task) bool {
		selected := selects(t)
		if selected {
			taken = append(taken, t)
		}
		return selected
	})
	b.setList(name, left)
	for _, t := range taken {
		b.Remove(t)
	}
	return taken
}

// SetCondition stores the condition of a task that is in no namespace queue and is about to be
// blocked. The Guard of a condition is equal for tasks that wait under the same circumstances, and
// 0 if unknown. GuardIn is the only namespace on which it depends, or empty for all.
func (b *BlockedTasks) SetCondition(t *record.Task, c record.Condition, level uint64) {
	if level < since.Conditions {
		return
	}
	if i, imported := t.FindImport(c.GuardIn); imported && c.Guard != 0 {
		t.Options.Sharing.Imports[i].Written = true
	}
	hasQueue := t.Namespace != "" || slices.ContainsFunc(t.Options.Imports(), func(im record.Import) bool { return im.Written })
	if !hasQueue || c.Guard == 0 || (c.GuardIn != "" && !t.Uses(c.GuardIn)) {
		c.Guard, c.GuardIn = 0, ""
	}
	if old := t.Condition(); old.Guard != c.Guard || old.GuardIn != c.GuardIn || old.Room != c.Room {
		b.DropCondition(t)
	}
	t.Sharing().Condition = c
}

// DropCondition forgets the condition of a task, and lets the tasks go on that have relied on it.
func (b *BlockedTasks) DropCondition(t *record.Task) {
	c := t.Condition()
	if c == (record.Condition{}) {
		return
	}
	if c.Guard != 0 && !t.Blocked() {
		name := cmp.Or(c.GuardIn, t.Namespace, t.Namespaces()[0]) // one that all tasks with the guard use
		b.handOvers = append(b.handOvers, HandOver{name, c.Guard})
	}
	// Room means that the task has waited for space in a channel.
	if c.Room && t.IsMessage() {
		b.handOvers = append(b.handOvers, HandOver{Namespace: t.Namespace})
	}
	t.Options.Sharing.Condition = record.Condition{}
}

// HandOver names blocked tasks that may have waited only for the sake of another task.
type HandOver struct {
	Namespace string
	Guard     uint64 // 0: the tasks that close a channel
}

// HasHandOver reports whether DropCondition has left a HandOver.
func (b *BlockedTasks) HasHandOver() bool { return len(b.handOvers) > 0 }

// TakeHandOver removes and returns the first HandOver.
func (b *BlockedTasks) TakeHandOver() HandOver { return TakeFirst(&b.handOvers) }

// PreventsSeries reports whether no transaction may be assigned in advance in a namespace, behind
// one that still runs. A blocked task must get its turn right after the change that wakes it,
// because a later one can make its condition false again.
func (b *BlockedTasks) PreventsSeries(n *record.Namespace) bool {
	return !n.Exists() || len(b.byNamespace[n.Name]) > 0
}

// In returns the tasks that wait for a change of a namespace, in the order of its queue. The caller
// must not change the list.
func (b *BlockedTasks) In(namespace string) []*record.Task { return b.byNamespace[namespace] }

// IsEmpty reports whether no task is blocked.
func (b *BlockedTasks) IsEmpty() bool { return len(b.byNamespace) == 0 }

// Namespaces returns the sorted names of the namespaces for which tasks wait.
func (b *BlockedTasks) Namespaces() (names []string) {
	for name := range b.byNamespace { // sorted below
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// Usage returns the greatest number of blocked tasks in one namespace, as a usage of MaxBlocked.
func (b *BlockedTasks) Usage(t *record.Token) record.LimitUsage {
	return b.longest.Usage("namespace_blocked_tasks", t)
}
