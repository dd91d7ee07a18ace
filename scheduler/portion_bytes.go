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

	// transactionPart divides the limit of the account to give the bytes that a transaction may
	// replace, if that is more than MaxWholeBytes.
	transactionPart = 4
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

// fitsOneEntry refuses a transaction whose undo records and removals would exhaust a node. It can
// change 1,024 namespaces, and no portion can divide it.
func (s *State) fitsOneEntry(a *Access) Result {
	if s.Level < weighedChanges || s.memory.limit.Bytes == 0 {
		return Result{Code: OK}
	}
	limit := max(s.memory.limit.Bytes/transactionPart, MaxWholeBytes)
	var bytes uint64
	for i := range a.Writes {
		w := &a.Writes[i]
		switch n := s.namespaces.getOrEmpty(w.Namespace); {
		case w.Drop:
			bytes += n.Items * recordBytes
		case uint64(len(a.Writes))*MaxUndoBytes > limit: // fewer writes need no look at their items
			_, whole := s.namespaces.replaced(n, &w.Delta)
			bytes += min(whole, MaxUndoBytes)
		}
	}
	if bytes > limit {
		return refuse(Limit, "the transaction replaces or removes %d MiB, but node %s can change only %d MiB at once: divide the transaction",
			bytes>>20, s.memory.limit.Node, limit>>20)
	}
	return Result{Code: OK}
}
