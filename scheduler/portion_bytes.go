package scheduler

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

	// historyPart divides the limit of the account to give the replaced bytes that a transaction
	// keeps even in a full farm.
	historyPart = 4

	// nodeFactor multiplies the limit of the account to give about all the memory of a small node.
	nodeFactor = 4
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
	return removes || replaced > 2*own+s.portion()/lightPart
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
func (s *State) followsPostponed(t *TaskRecord) bool {
	n := t.behindIn()
	if t.Home() != "" {
		n = s.namespaces.get(t.Home())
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
// exhaust a node. So it keeps the replaced values only as far as the memory allows. In its other
// namespaces it cannot be undone, like a change beyond MaxUndoBytes.
//
// undoableWrites returns the number of the first writes that keep their replaced values.
func (s *State) undoableWrites(t *TaskRecord, a *Access) int {
	limit := s.memory.limit.Bytes
	if s.Level < weighedChanges || limit == 0 {
		return len(a.Writes)
	}
	free := max(bytesBelow(limit, s.memoryUsed()), limit/historyPart, MaxWholeBytes)
	if s.steps.of(t) != nil { // the step saves a second copy
		free /= 2
	}
	if uint64(len(a.Writes))*MaxUndoBytes <= free {
		return len(a.Writes)
	}
	for i := range a.Writes {
		w := &a.Writes[i]
		_, whole := s.namespaces.replaced(s.namespaces.getOrEmpty(w.Namespace), &w.Delta)
		switch {
		case w.Drop || whole > MaxUndoBytes: // it keeps nothing
		case whole > free:
			return i
		default:
			free -= whole
		}
	}
	return len(a.Writes)
}

// removalsFit refuses a transaction that removes so many items that a node cannot hold their keys.
func (s *State) removalsFit(a *Access) Result {
	limit := s.memory.limit
	if s.Level < weighedChanges || limit.Bytes == 0 {
		return Result{Code: OK}
	}
	var items uint64
	for i := range a.Writes {
		if w := &a.Writes[i]; w.Drop {
			items += s.namespaces.getOrEmpty(w.Namespace).Items
		}
	}
	if most := max(limit.Bytes, MaxWholeBytes) / recordBytes * nodeFactor; items > most {
		return refuse(Limit, "the transaction removes %d items, but node %s can remove only %d at once: divide the transaction", items, limit.Node, most)
	}
	return Result{Code: OK}
}
