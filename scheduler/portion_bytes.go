package scheduler

import "math"

// A command of a few bytes can change megabytes. A fork copies a namespace, a removal deletes one,
// and a cell that empties a variable moves the old value into an undo record. One log entry can
// hold 256 forks of 5 MB, which would kill every node, and again at each restart.
//
// So from the level weighedChanges on, namespaceStore counts the bytes that it writes or deletes,
// and the entry charges them to a portion. Beyond the portion, a task without a worker stays first
// in its line until a later entry, and a worker must repeat a heavy report. A change is atomic, so
// an entry exceeds each portion by at most one change.

const (
	recordBytes = 256 // the cost of a changed record in a node, besides its value

	// lightPart divides the portion to give the bytes that any report may replace beyond twice its
	// own size. An entry has at most so many commands.
	lightPart = 2048

	storedCopies = 3         // of each record in a node, until the record is on disk
	baseMemory   = 256 << 20 // bytes that a busy node needs with an empty account
)

// chore returns the chore that pays for the bytes of a task without a worker. There are three, so
// that "farm set" does not wait behind hundreds of forks.
func (k Kind) chore() chore {
	switch k {
	case Fork, Restore:
		return copying
	case Drop:
		return dropping
	}
	return patching
}

// spendBytes charges a chore with the changes of namespaces since an earlier value of changedBytes.
func (s *State) spendBytes(c chore, before uint64) {
	if s.Level >= weighedChanges {
		s.entry.spent[c] += s.namespaces.changedBytes - before
	}
}

// exceedsEntry reports whether a report must come again in a later entry. n is its namespace, or
// nil. An ordinary report never must, because the size of the entry limits its work.
func (s *State) exceedsEntry(c *Complete, n *NamespaceRecord) bool {
	if s.mayDo(reporting) || c.Status != Success {
		return false
	}
	var own, replaced uint64
	add := func(n *NamespaceRecord, d *Delta) {
		_, whole := s.namespaces.replaced(n, d)
		whole += s.namespaces.resavedBytes(n, d)
		own, replaced = own+uint64(d.Size()), replaced+whole
	}
	removes := c.Removes
	if n != nil {
		add(n, &c.Delta)
	}
	if a := c.Access; a != nil {
		removes = removes || a.drops()
		for i := range a.Writes {
			add(s.namespaces.getOrEmpty(a.Writes[i].Namespace), &a.Writes[i].Delta)
		}
	}
	return removes || replaced > 2*own+s.memory.portion()/lightPart
}

// postponeReport asks the worker to repeat a report. The worker may have run the next tasks of the
// namespace already. Their reports would look stale, and all these tasks would run a second time. So
// the task gets a mark, which postpones the reports behind it too.
func (s *State) postponeReport(t *TaskRecord) Result {
	if t.Home() != "" || len(t.places) > 0 {
		t.options().postponed = true
		s.touch(t)
	}
	return Result{Code: Missing, Passing: true}
}

func (t *TaskRecord) isPostponed() bool { return t.Options != nil && t.Options.postponed }

// followsPostponed reports whether a running task is in a line whose first report must come again.
func (d *namespaceStore) followsPostponed(t *TaskRecord) bool {
	n := t.behindIn()
	if t.Home() != "" {
		n = d.get(t.Home())
	}
	if n == nil {
		return false
	}
	first := n.tasks[0]
	return first != t && first.State == Running && first.isPostponed()
}

// endPostponement removes the mark of postponeReport, if the task has it.
func (s *State) endPostponement(t *TaskRecord) {
	if !t.isPostponed() {
		return
	}
	t.Options.postponed = false
	if t.Options.None() {
		t.Options = nil // as after decoding
	}
	s.touch(t)
}

// A transaction can empty 1,024 namespaces, and no portion can divide it. Their undo records could
// exhaust a node. Such a transaction therefore keeps no replaced values, and cannot be undone, like
// a change beyond MaxUndoBytes. Keeping a part would not be safe, because reading the other values
// fills the heap with gaps.
//
// historyFits reports whether a transaction keeps its replaced values.
func (s *State) historyFits(t *TaskRecord, a *Access) bool {
	budget := s.historyBudget()
	if uint64(len(a.Writes))*2*MaxUndoBytes <= budget {
		return true
	}
	var needed uint64
	for i := 0; i < len(a.Writes) && needed <= budget; i++ {
		needed += s.historyBytes(t, &a.Writes[i])
	}
	return needed <= budget
}

// historyBudget returns the bytes of replaced values that a transaction can keep. The account counts
// twice, because of its garbage.
func (s *State) historyBudget() uint64 {
	free := bytesBelow(s.memory.nodeMemory(s.Level), baseMemory+2*s.memoryUsed())
	return max(free/storedCopies, MaxWholeBytes)
}

// nodeMemory returns all the memory of the smallest node. It inverts the rule by which the leader
// sets the limit: a fifth of that memory, or half of it beyond 448 MiB.
func (m *memoryAccount) nodeMemory(level uint64) uint64 {
	limit := m.limit.Bytes
	if level < weighedChanges || limit == 0 {
		return math.MaxUint64
	}
	return 2*limit + min(3*limit, 448<<20)
}

// historyBytes returns the bytes of replaced values that a write of a task would keep.
func (s *State) historyBytes(t *TaskRecord, w *Write) uint64 {
	_, whole := s.namespaces.replaced(s.namespaces.getOrEmpty(w.Namespace), &w.Delta)
	if w.Drop || whole > MaxUndoBytes {
		return 0
	}
	if x := s.steps.of(t); x != nil {
		if _, inGroup := x.positions[w.Namespace]; inGroup { // the step saves a second copy
			return 2 * whole
		}
	}
	return whole
}

// removalsFit refuses a transaction that removes so many items that a node cannot hold their keys.
func (s *State) removalsFit(a *Access) Result {
	var items uint64
	for i := range a.Writes {
		if w := &a.Writes[i]; w.Drop {
			items += s.namespaces.getOrEmpty(w.Namespace).Items
		}
	}
	if most := max(s.memory.nodeMemory(s.Level), baseMemory) / recordBytes; items > most {
		return refuse(Limit, "the transaction removes %d items, but node %s can remove only %d at once: divide the transaction", items, s.memory.limit.Node, most)
	}
	return Result{Code: OK}
}
