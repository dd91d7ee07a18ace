package scheduler

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A transaction is a task that imports namespaces. It has a place in the queue of its own namespace
// and of each one that it writes, and it starts when it is first in all of them. For
// the placement it is a private task: its worker gets a copy of each namespace and keeps none.
// Further transactions with the same namespaces can follow it there, as a series.
//
// A transaction has no place in a namespace that it only reads. Its report names the versions that
// it has read, and it runs again if one of them is no longer current. After
// MaxConflicts it takes a place in those namespaces too, so that the next attempt commits.
//
// The submission can omit imports, or wrongly claim that the task only reads one. The report of the
// first attempt then corrects it.

// importsAllowed checks the imports of a submission.
func (s *State) importsAllowed(c *record.Submit) record.Result {
	list := c.Options.Imports()
	switch {
	case len(list) > 0 && s.Level < since.Transactions:
		return noTransactions()
	case len(list) > record.MaxImports:
		return tooManyImports(len(list))
	case len(list) > 0 && c.Kind != record.Run && c.Kind != record.Commit, c.Kind == record.Commit && (len(list) == 0 || c.Namespace != ""):
		// A Commit needs imports, and has no namespace of its own.
		return record.Refuse(record.Invalid, "the imports do not suit this kind of task")
	}
	for i, im := range list {
		switch {
		case !record.ValidName(im.Name):
			return record.Refuse(record.Invalid, "the task imports %q, which is not a valid name of a namespace", im.Name)
		case im.Name == c.Namespace:
			return record.Refuse(record.Invalid, "the task runs in namespace %s, so it cannot import it: use its variables without a prefix", im.Name)
		case i > 0 && list[i-1].Name >= im.Name:
			return record.Refuse(record.Invalid, "the imports of the task are not sorted")
		case im.Written:
			if r := s.roomFor(im.Name); r.Code != record.OK {
				return r
			}
		}
	}
	return record.Result{Code: record.OK}
}

func noTransactions() record.Result {
	return record.Refuse(record.Invalid, "transactions need feature level %d", since.Transactions)
}

func tooManyImports(n int) record.Result {
	return record.Refuse(record.Limit, "the task uses %d namespaces, the limit is %d", n, record.MaxImports)
}

// commit carries out a task of the kind Commit.
func (s *State) commit(t *record.Task) record.Result {
	r := wire.NewReader(t.Body)
	a := record.ReadAccess(r)
	if r.Done() != nil {
		return malformedTransaction()
	}
	if r := s.accessAllowed(t, a); r.Code != record.OK {
		return r
	}
	if name := s.conflict(t, a); name != "" {
		return record.Refuse(record.Conflict, "namespace %s was changed meanwhile", name)
	}
	if r := s.namespaces.WritesFit(a, s.Level); r.Code != record.OK {
		return r
	}
	s.applyWrites(t, a)
	return record.Result{Code: record.OK}
}

// accessAllowed checks that a task may use the namespaces of an access, and that the writes are
// valid.
func (s *State) accessAllowed(t *record.Task, a *record.Access) record.Result {
	if a.Drops() && s.Level < since.RemovingCommits {
		return malformedTransaction() // the answer of earlier releases, which cannot read it
	}
	names := a.NewNames(t)
	if n := len(t.Options.Imports()) + len(names); n > record.MaxImports {
		return tooManyImports(n)
	}
	for _, name := range names {
		if !record.ValidName(name) {
			return record.Refuse(record.Invalid, "the task uses %q, which is not a valid name of a namespace", name)
		}
		if r := s.PermitsNamespace(t.By, name); r.Code != record.OK {
			return r
		}
	}
	size, total := 0, uint64(0)
	for i := range a.Writes {
		w := &a.Writes[i]
		if i > 0 && a.Writes[i-1].Namespace >= w.Namespace {
			return record.Refuse(record.Invalid, "the changed namespaces are not sorted")
		}
		if r := w.Delta.Check(record.MaxTransactionBytes, s.Level); r.Code != record.OK {
			return r
		}
		size, total = size+w.Delta.Size(), total+w.Delta.Total()
	}
	if size > record.MaxChangeBytes || total > record.MaxTransactionBytes {
		return record.Refuse(record.Limit, "the transaction changes %d bytes, of which %d are in small values; the limits are %d and %d", total, size, record.MaxTransactionBytes, record.MaxChangeBytes)
	}
	return s.removalsFit(a)
}

func malformedTransaction() record.Result {
	return record.Refuse(record.Invalid, "the transaction is malformed")
}

// applyWrites applies the writes of a task that is about to succeed.
func (s *State) applyWrites(t *record.Task, a *record.Access) {
	s.namespaces.SkipUndo(!s.historyFits(t, a)) // a very large transaction keeps no replaced values
	for i := range a.Writes {
		w := &a.Writes[i]
		if w.Drop {
			s.dropInCommit(t, w.Namespace)
			s.remarkOnRemoval(t, w.Namespace)
		}
		if !w.Delta.Empty() {
			s.change(s.namespaces.Open(w.Namespace, s.Clock), t, &w.Delta)
		}
	}
	s.namespaces.SkipUndo(false)
	t.AddImports(a)
}

// dropInCommit removes a namespace for a transaction. State.conflict has checked that no other task
// is first in its namespace queue, so none runs there. The tasks that wait in the namespace queue
// continue in an empty namespace, as after a task of the kind Drop.
func (s *State) dropInCommit(t *record.Task, name string) {
	s.endOwnWork(name, t)
	n := s.namespaces.Get(name)
	if n == nil || !n.Exists() {
		return
	}
	s.clearNamespace(n, t)
	n.Created = s.Clock // of the next namespace with this name, if the record stays
	s.removeIfUnused(n)
	s.access.AuditDrop(t, name, s.moment())
}

// commitGrows reports whether the Body of a Commit can add data. It cannot if it only removes
// namespaces.
func commitGrows(body []byte, level uint64) bool {
	a := record.ReadAccess(wire.NewReader(body))
	if level < since.RemovingCommits || !a.Drops() {
		return true
	}
	return slices.ContainsFunc(a.Writes, func(w record.Write) bool { return !w.OnlyDrops() })
}

// foldOptions returns the options of the task that folds the results of t into a namespace. Both
// run the same program, so they have the same imports. A fold must have no backoff, during which
// later results would overtake it. It does no harm to repeat a fold, so it inherits the loss limit
// of t only if that is above the default.
func foldOptions(t *record.Task, namespace string) *record.TaskOptions {
	var o record.TaskOptions
	if t.IsTransaction() && !t.Uses(namespace) {
		o.Sharing = &record.Sharing{Imports: slices.Clone(t.Options.Imports())}
	}
	if t.ToleratesLosses() {
		o.FailAfterLosses = t.Options.FailAfterLosses
	}
	if o.None() {
		return nil
	}
	return new(o)
}

// A reservation is a task of the kind Commit that has no Body yet. With it, a client whose
// transaction keeps meeting conflicts waits for its turn like any other transaction. When the
// reservation is first in all its namespace queues it is granted, and nothing passes it. The client
// then reads, and submits its Commit with the same ID. Until then it repeats the submission of the
// reservation, which renews the deadline. So the places of a dead client are soon free.

// continueReservation renews a reservation, or gives it its Body.
func (s *State) continueReservation(t *record.Task, body []byte) record.Result {
	s.deadlines.Remove(t)
	t.SetDeadline(s.Clock)
	s.deadlines.Add(t)
	s.touch(t)
	t.Body = bytes.Clone(body)
	if len(t.Places) > 0 || t.Granted() { // otherwise it waits for its start time or for other tasks
		s.enqueueIfFirst(t)
	}
	return record.Result{Code: record.OK, Order: t.Order}
}

// grant lets a reservation hold the namespaces in whose queues it is first.
func (s *State) grant(t *record.Task) {
	if !t.Granted() {
		t.Options.Sharing.Granted = true
		s.touch(t)
	}
}

// A series consists of running transactions that use the same namespaces, have a place in each of
// them, and are next to each other at the front of these namespace queues. Like the tasks of one
// namespace, they share a slot. Their worker runs each one on the results of the one before it,
// without waiting for the commit.
//
// Nothing but the series can change its namespaces, and each change raises a version by one. So the
// sum of the versions is the same on the worker and here only if Step has applied every change that
// the worker assumes. The report of a transaction that was assigned in advance names this sum as
// its BaseVersion.
//
// A transaction that has to run again takes the later ones of its series with it, so a series never
// changes the order of a namespace queue.

// scheduleSeries makes followUp look for transactions that can follow the first task of a namespace
// queue. That must wait until the command has put all tasks into their namespace queues.
func (s *State) scheduleSeries(n *record.Namespace) {
	if s.Level >= since.TransactionSeries && len(n.Tasks) > 1 && len(n.Tasks[0].Series()) > 0 {
		s.extensible = append(s.extensible, n)
	}
}

// extendSeries assigns further transactions to the worker of the running transaction that is first
// in a namespace queue. It does for a series what assignMore does for ordinary tasks.
func (s *State) extendSeries(n *record.Namespace) {
	if len(n.Tasks) == 0 || !s.assignsTasks() {
		return
	}
	first := n.Tasks[0]
	if first.State != record.Running || !first.SuitsSeries() {
		return
	}
	w := s.workers.Get(first.Worker)
	if !w.RunsSeries() || slices.ContainsFunc(first.Places, s.blocked.PreventsSeries) {
		return
	}
	// Ahead is the number of attempts that the worker gets in advance.
	for i := len(first.Series()); i < len(n.Tasks) && i <= w.Ahead(); i++ {
		t, before := n.Tasks[i], n.Tasks[i-1]
		// t must have the same namespaces, and stand at the same index in each of their queues.
		isNext := len(t.Places) == len(first.Places) && !slices.ContainsFunc(first.Places, func(p *record.Namespace) bool { return i >= len(p.Tasks) || p.Tasks[i] != t })
		// A suspect may have killed workers, and runs alone.
		if !isNext || !t.SuitsSeries() || t.Order < before.Order || t.Attempt >= maxInAdvance || t.Suspect(s.Level) {
			return
		}
		if !w.Place.CanFollow(&t.Placing) || !s.mayGetInAdvance(w, t) {
			return
		}
		t.Options.Sharing.InAdvance = true
		s.assign(t, w, true)
	}
}

// revokeFollowers takes the later transactions of a task's series back, the last one first.
func (s *State) revokeFollowers(t *record.Task) {
	for series := t.Series(); len(series) > 1 && series[len(series)-1] != t; series = t.Series() {
		s.revokeTransaction(series[len(series)-1])
	}
}

// revokeTransaction takes a transaction back from its worker, and returns it to its namespace
// queues.
func (s *State) revokeTransaction(t *record.Task) {
	s.revoke(t)
	if s.endIfCancelling(t) {
		return
	}
	s.enqueue(t)
}
