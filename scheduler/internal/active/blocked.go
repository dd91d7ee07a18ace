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
// gets each such namespace from TakeChanged, and wakes its tasks with Take. A woken task runs
// again, and is blocked again if it still has to wait.
//
// Many tasks can wait for the same thing, such as a lock. Such tasks have the same guard in their
// [record.Condition]: if one of them has to wait, all have to. So a change wakes only the first
// ones. When a woken task no longer waits for that guard, a HandOver tells the scheduler to wake
// the next ones.
type BlockedTasks struct {
	byNamespace map[string][]*record.Task // each list by Task.Order
	changed     []string                  // changed namespaces whose tasks are still blocked
	handOvers   []HandOver                // those that the scheduler has yet to take
	longest     record.Fullest            // the longest lists in byNamespace, for Usage
}

// noGuard is the Guard of a condition that cannot be compared with others.
const noGuard = 0

// MaxBlocked is the number of tasks that can wait for changes of one namespace.
const MaxBlocked = 10_000

// NewBlockedTasks returns an empty table.
func NewBlockedTasks() BlockedTasks {
	return BlockedTasks{byNamespace: map[string][]*record.Task{}, longest: record.Fullest{Limit: MaxBlocked}}
}

// Allows checks that a task can be blocked. newNames has the namespaces that it is about to import.
func (b *BlockedTasks) Allows(task *record.Task, newNames ...string) record.Result {
	names := append(task.Namespaces(), newNames...)
	switch {
	case len(names) == 0:
		return record.Refuse(record.Invalid, "the task would wait forever, because it uses no namespace: run it in one, or import one")
	case task.FoldOf != "":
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
func (b *BlockedTasks) Add(task *record.Task) {
	task.Sharing().Blocked = true
	if !task.IsDelayed() {
		// The task now counts among the waiting ones of its queue, as a delayed task does already.
		task.Placing.CountDeferred(1)
	}
	for _, name := range task.Namespaces() {
		i, _ := slices.BinarySearchFunc(b.byNamespace[name], task, record.CompareInNamespaceQueue)
		b.setList(name, slices.Insert(b.byNamespace[name], i, task))
	}
}

// Remove ends the blocking of a task. The caller queues or ends it.
func (b *BlockedTasks) Remove(task *record.Task) {
	task.Sharing().Blocked = false
	if !task.IsDelayed() {
		task.Placing.CountDeferred(-1)
	}
	for _, name := range task.Namespaces() {
		list := b.byNamespace[name]
		if i, found := slices.BinarySearchFunc(list, task, record.CompareInNamespaceQueue); found {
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

// TakeChanged removes and returns the first namespace that has yet to wake its tasks.
func (b *BlockedTasks) TakeChanged() string { return TakeFirst(&b.changed) }

// Take unblocks and returns those blocked tasks of a namespace for which the function returns true.
func (b *BlockedTasks) Take(name string, selects func(*record.Task) bool) (taken []*record.Task) {
	left := slices.DeleteFunc(b.byNamespace[name], func(task *record.Task) bool {
		selected := selects(task)
		if selected {
			taken = append(taken, task)
		}
		return selected
	})
	b.setList(name, left)
	for _, task := range taken {
		b.Remove(task) // from the lists of its other namespaces
	}
	return taken
}

// SetCondition stores the condition of a task that is in no namespace queue and is about to be
// blocked.
func (b *BlockedTasks) SetCondition(task *record.Task, condition record.Condition, level uint64) {
	if level < since.Conditions {
		return
	}
	// GuardIn is the only namespace on which the guard depends, or empty if it depends on all. The
	// task will change that namespace after its wait, so the import counts as written.
	hasGuard := condition.Guard != noGuard
	if i, isImported := task.FindImport(condition.GuardIn); isImported && hasGuard {
		task.Options.Sharing.Imports[i].Written = true
	}
	// A guard counts only for a task that takes its turn in the queue of some namespace.
	isWritten := func(im record.Import) bool { return im.Written }
	hasQueue := task.Namespace != "" || slices.ContainsFunc(task.Options.Imports(), isWritten)
	keepsGuard := hasGuard && hasQueue && (condition.GuardIn == "" || task.Uses(condition.GuardIn))
	if !keepsGuard {
		condition.Guard, condition.GuardIn = noGuard, ""
	}
	old := task.Condition()
	if old.Guard != condition.Guard || old.GuardIn != condition.GuardIn || old.Room != condition.Room {
		b.DropCondition(task) // it now waits for something else
	}
	task.Sharing().Condition = condition
}

// DropCondition forgets the condition of a task. It leaves a HandOver for the tasks that have
// stayed blocked because they waited behind this one.
func (b *BlockedTasks) DropCondition(task *record.Task) {
	condition := task.Condition()
	if condition == (record.Condition{}) {
		return
	}
	if wasWoken := !task.Blocked(); wasWoken && condition.Guard != noGuard {
		// All tasks with the guard use this namespace.
		namespace := cmp.Or(condition.GuardIn, task.Namespace, task.Namespaces()[0])
		b.handOvers = append(b.handOvers, HandOver{Namespace: namespace, Guard: condition.Guard})
	}
	// Room means that the message has waited for space in a channel. Tasks that close the channel
	// may have waited for that send.
	if condition.Room && task.IsMessage() {
		b.handOvers = append(b.handOvers, HandOver{Namespace: task.Namespace, Guard: noGuard})
	}
	task.Options.Sharing.Condition = record.Condition{}
}

// HandOver names the blocked tasks of a namespace that get their turn, because a task before them
// has stopped waiting.
type HandOver struct {
	Namespace string
	Guard     uint64 // of these tasks; noGuard selects those that wait to close a channel
}

// HasHandOver reports whether DropCondition has left a HandOver.
func (b *BlockedTasks) HasHandOver() bool { return len(b.handOvers) > 0 }

// TakeHandOver removes and returns the first HandOver.
func (b *BlockedTasks) TakeHandOver() HandOver { return TakeFirst(&b.handOvers) }

// PreventsSeries reports whether the scheduler must not assign a series of transactions in a
// namespace, each in advance behind one that still runs. It must not if the namespace does not
// exist, or has blocked tasks. A blocked task must get its turn right after the change that wakes
// it, because a later change can make its condition false again.
func (b *BlockedTasks) PreventsSeries(ns *record.Namespace) bool {
	return !ns.Exists() || len(b.byNamespace[ns.Name]) > 0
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
// With a token, only the namespaces to which it applies count.
func (b *BlockedTasks) Usage(token *record.Token) record.LimitUsage {
	return b.longest.Usage("namespace_blocked_tasks", token)
}
