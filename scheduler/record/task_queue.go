package record

import (
	"cmp"
	"slices"

	"farm/scheduler/internal/placement"
)

// The queue of a namespace is Namespace.Tasks. It has first the tasks that no other can pass, such
// as the running ones, and then the others by Task.Order. A plain task stands in the queue of its
// own namespace. A transaction has a place in several queues, which Task.Places lists, and can
// start when it is first in all of them. A reservation is a transaction with which a client holds
// namespaces until it sends its changes.

// CompareInNamespaceQueue orders the tasks of a namespace queue: first the tasks that hold their
// places, and then by Order.
func CompareInNamespaceQueue(a, b *Task) int {
	switch {
	case a.HoldsPlaces() == b.HoldsPlaces():
		return cmp.Compare(a.Order, b.Order)
	case a.HoldsPlaces():
		return -1
	}
	return 1
}

// HoldsPlaces reports whether no other task can pass the task in its namespace queues. That holds
// for a running task, for a reservation that holds its namespaces, and for a transaction with the
// standing Unpassable.
func (t *Task) HoldsPlaces() bool {
	return t.State == Running || t.Granted() || t.Standing() == Unpassable
}

// Insert adds a task to the namespace queue, and returns its index.
func (n *Namespace) Insert(task *Task) int {
	i := n.Position(task)
	n.Tasks = slices.Insert(n.Tasks, i, task)
	n.CountAwaited(task, 1)
	return i
}

// Remove removes a task from the namespace queue, if it is there.
func (n *Namespace) Remove(task *Task) {
	if i := slices.Index(n.Tasks, task); i >= 0 {
		// Most tasks leave near the front, so move the tasks before this one, and not those after
		// it.
		copy(n.Tasks[1:], n.Tasks[:i])
		n.Tasks[0] = nil
		n.Tasks = n.Tasks[1:]
		n.CountAwaited(task, -1)
	}
}

// Position returns the index that a task has or would get in the namespace queue.
func (n *Namespace) Position(task *Task) int {
	i := len(n.Tasks)
	// Most tasks go to the end, and need no search.
	if i > 0 && CompareInNamespaceQueue(task, n.Tasks[i-1]) <= 0 {
		i, _ = slices.BinarySearchFunc(n.Tasks, task, CompareInNamespaceQueue)
	}
	return i
}

// Has reports whether a task stands in the namespace queue.
func (n *Namespace) Has(task *Task) bool {
	i := n.Position(task)
	return i < len(n.Tasks) && n.Tasks[i] == task
}

// Dequeue withdraws the first task of the namespace queue from the candidates of the placement.
// Call it before another task becomes the first.
func (n *Namespace) Dequeue(p *placement.Placement) {
	if len(n.Tasks) > 0 && !n.Tasks[0].IsTransaction() {
		p.Dequeue(&n.Tasks[0].Placing)
	}
}

// PlaceNames returns the namespaces in whose queues a transaction belongs.
func (t *Task) PlaceNames() (names []string) {
	if t.Namespace != "" {
		names = append(names, t.Namespace)
	}
	for _, im := range t.Options.Imports() {
		// A transaction stands aside while a limit holds it back. It then keeps only the places in
		// which it must run in the order of submission.
		if t.wantsPlace(im) && (t.Standing() != Aside || t.isOrderedIn(im)) {
			names = append(names, im.Name)
		}
	}
	return names
}

// wantsPlace reports whether a transaction normally stands in the queue of an import. It does if it
// writes the import, or if its reads were outdated too often. The import must have had a namespace
// queue.
func (t *Task) wantsPlace(im Import) bool {
	return (im.Written || t.hasManyConflicts()) && !im.Absent
}

// QueuedIn returns the namespaces in whose queues a transaction stands now. It is empty for other
// tasks.
func (t *Task) QueuedIn() (names []string) {
	for _, ns := range t.Places {
		names = append(names, ns.Name)
	}
	return names
}

// BehindIn returns a namespace in whose queue a transaction is not first, or nil.
func (t *Task) BehindIn() *Namespace {
	for _, ns := range t.Places {
		if ns.Tasks[0] != t {
			return ns
		}
	}
	return nil
}
