package scheduler

import (
	"farm/internal/work/source"
	"farm/scheduler/internal/ledger"
)

// namespaceStore changes data and knows nothing of its consequences. The methods here call it for a task,
// and then wake the blocked tasks and tell the workers.

// carryOut executes a task that needs no worker, in this entry or a later one. n is its namespace, or nil for a Commit.
func (s *State) carryOut(n *NamespaceRecord, t *TaskRecord) {
	if !s.takesTurn(t) {
		return
	}
	defer s.spendBytes(t.Kind.chore(), s.namespaces.changedBytes)
	t.Attempt, t.Started = 1, s.Clock
	var r Result
	switch t.Kind {
	case Drop:
		r = s.drop(n, t)
	case Commit:
		r = s.commit(t)
	default:
		var c Delta
		var receipts *ledger.Copy
		c, r = s.planChange(n, t)
		if r.Code == OK {
			receipts, r = s.ledgers.takeReceipts(&c, s.blobs.chunks)
		}
		if r.Code == OK {
			s.remarkOnRequests(t)
			s.ledgers.followReplacement(n, t, &c, s.Level)
			s.change(n, t, &c)
			s.ledgers.followImport(n, t, receipts, &s.access)
			s.namespaces.finishUndo(n, t, &s.steps, s.moment())
			s.remarkOnContent(t)
		}
	}
	if r.Code == OK {
		s.finish(t, Succeeded, nil)
		return
	}
	t.Failures++
	t.addFailure(failure{source.Refused, r.Code}, r.Code.String()+kindMark+r.Detail)
	s.finish(t, Failed, nil)
}

// change applies the delta of a task to a namespace. An empty delta makes no new version.
func (s *State) change(n *NamespaceRecord, t *TaskRecord, c *Delta) {
	if c.Empty() {
		return
	}
	s.followLoops(n, t, c) // first, because followChange marks the namespace as changed by the step
	s.ledgers.followChange(n, t, c)
	s.followChange(n, t, c)
	s.gate.followChange(n, t, c, s.moment())
	s.namespaces.apply(n, t.ID, c, s.Clock)
	s.blocked.markChanged(n.Name)
}

// clearNamespace removes the items and the history of a namespace. The namespace itself is
// removed when its last task ends.
func (s *State) clearNamespace(n *NamespaceRecord, by *TaskRecord) {
	if n.Exists() {
		s.followLoops(n, by, s.steps.removalOfMarked(n.Name))
		s.gate.followRemoval(n, by, s.moment())
		sequelList{s.rec}.noteRemoval(n.Name, s.moment())
		s.blocked.markChanged(n.Name)
	}
	removed := Effect{Kind: NamespaceRemoved, Namespace: n.Name}
	if s.Level >= RemovingCommits { // nodes compare a hash of their effects, and earlier releases name no holder
		removed.Worker, removed.Incarnation = n.Worker, n.Incarnation
	}
	s.emit(removed)
	s.ledgers.Clear(n.Name)
	s.namespaces.clear(n, s.Clock, s.Level)
}

// removeIfUnused removes a namespace that no task has changed and for which none waits.
func (s *State) removeIfUnused(n *NamespaceRecord) {
	isInUse := len(n.tasks) > 0 || n.delayed > 0 || n.Exists()
	if isInUse || n.gone || s.steps.members[n.Name] != nil {
		return
	}
	s.namespaces.remove(n)
	s.emit(Effect{Kind: NamespaceRemoved, Namespace: n.Name})
}
