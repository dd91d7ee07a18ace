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
func (s *State) importsAllowed(cmd *record.Submit) record.Result {
	imports := cmd.Options.Imports()
	switch {
	case len(imports) > 0 && s.Level < since.Transactions:
		return transactionsUnsupported()
	case len(imports) > record.MaxImports:
		return tooManyImports(len(imports))
	case cmd.Kind == record.Commit && (len(imports) == 0 || cmd.Namespace != ""),
		cmd.Kind != record.Commit && cmd.Kind != record.Run && len(imports) > 0:
		// A Commit needs imports, and has no namespace of its own. Of the other kinds, only Run can
		// have imports.
		return record.Refuse(record.Invalid, "the imports do not suit this kind of task")
	}
	for i, imported := range imports {
		switch {
		case !record.ValidName(imported.Name):
			return record.Refuse(record.Invalid, "the task imports %q, which is not a valid name of a namespace", imported.Name)
		case imported.Name == cmd.Namespace:
			return record.Refuse(record.Invalid, "the task runs in namespace %s, so it cannot import it: use its variables without a prefix", imported.Name)
		case i > 0 && imports[i-1].Name >= imported.Name:
			return record.Refuse(record.Invalid, "the imports of the task are not sorted")
		case imported.Written:
			if r := s.checkTaskLimits(imported.Name); r.Code != record.OK {
				return r
			}
		}
	}
	return record.Result{Code: record.OK}
}

func transactionsUnsupported() record.Result {
	return record.Refuse(record.Invalid, "transactions need feature level %d", since.Transactions)
}

func tooManyImports(count int) record.Result {
	return record.Refuse(record.Limit, "the task uses %d namespaces, the limit is %d", count, record.MaxImports)
}

// commit carries out a task of the kind Commit: a transaction that a client has computed itself.
// Its Body has the reads and the writes.
func (s *State) commit(task *record.Task) record.Result {
	body := wire.NewReader(task.Body)
	access := record.ReadAccess(body)
	if body.Done() != nil {
		return malformedTransaction()
	}
	if r := s.accessAllowed(task, access); r.Code != record.OK {
		return r
	}
	if name := s.findConflict(task, access); name != "" {
		return record.Refuse(record.Conflict, "namespace %s was changed meanwhile", name)
	}
	if r := s.namespaces.WritesFit(access, s.Level); r.Code != record.OK {
		return r
	}
	s.applyWrites(task, access)
	return record.Result{Code: record.OK}
}

// accessAllowed checks that a task may use the namespaces that it has read and written, and that
// the writes are valid.
func (s *State) accessAllowed(task *record.Task, access *record.Access) record.Result {
	if access.Drops() && s.Level < since.RemovingCommits {
		return malformedTransaction() // the answer of earlier releases, which cannot read it
	}
	newNames := access.NewNames(task) // the namespaces that are not among its imports yet
	if count := len(task.Options.Imports()) + len(newNames); count > record.MaxImports {
		return tooManyImports(count)
	}
	for _, name := range newNames {
		if !record.ValidName(name) {
			return record.Refuse(record.Invalid, "the task uses %q, which is not a valid name of a namespace", name)
		}
		if r := s.PermitsNamespace(task.By, name); r.Code != record.OK {
			return r
		}
	}
	var smallBytes int // without the values in chunks
	var totalBytes uint64
	for i := range access.Writes {
		write := &access.Writes[i]
		if i > 0 && access.Writes[i-1].Namespace >= write.Namespace {
			return record.Refuse(record.Invalid, "the changed namespaces are not sorted")
		}
		if r := write.Delta.Check(record.MaxTransactionBytes, s.Level); r.Code != record.OK {
			return r
		}
		smallBytes += write.Delta.Size()
		totalBytes += write.Delta.Total()
	}
	if smallBytes > record.MaxChangeBytes || totalBytes > record.MaxTransactionBytes {
		return record.Refuse(record.Limit, "the transaction changes %d bytes, of which %d are in small values; the limits are %d and %d", totalBytes, smallBytes, record.MaxTransactionBytes, record.MaxChangeBytes)
	}
	return s.removalsFit(access)
}

func malformedTransaction() record.Result {
	return record.Refuse(record.Invalid, "the transaction is malformed")
}

// applyWrites applies the writes of a task that is about to succeed.
func (s *State) applyWrites(task *record.Task, access *record.Access) {
	s.namespaces.SkipUndo(!s.historyFits(task, access)) // a very large transaction keeps no replaced values
	for i := range access.Writes {
		write := &access.Writes[i]
		if write.Drop {
			s.dropInCommit(task, write.Namespace)
			s.remarkOnRemoval(task, write.Namespace)
		}
		if !write.Delta.Empty() {
			s.applyDelta(s.namespaces.Open(write.Namespace, s.Clock), task, &write.Delta)
		}
	}
	s.namespaces.SkipUndo(false)
	task.AddImports(access)
}

// dropInCommit removes a namespace for a transaction. State.findConflict has checked that no other
// task is first in its namespace queue, so none runs there. The tasks that wait in the namespace
// queue continue in an empty namespace, as after a task of the kind Drop.
func (s *State) dropInCommit(task *record.Task, name string) {
	s.endOwnMessages(name, task)
	ns := s.namespaces.Get(name)
	if ns == nil || !ns.Exists() {
		return
	}
	s.clearNamespace(ns, task)
	ns.Created = s.Clock // if waiting tasks keep the record, it stands for a new namespace
	s.removeIfUnused(ns)
	s.access.AuditDrop(task, name, s.moment())
}

// commitGrows reports whether the Body of a Commit can add data. It cannot if it only removes
// namespaces.
func commitGrows(body []byte, level uint64) bool {
	access := record.ReadAccess(wire.NewReader(body))
	if level < since.RemovingCommits || !access.Drops() {
		return true
	}
	return slices.ContainsFunc(access.Writes, func(write record.Write) bool { return !write.OnlyDrops() })
}

// foldOptions returns the options of the fold task that takes a task's results into a namespace, or
// nil. Both tasks run the same program, so they have the same imports. A fold must have no backoff,
// during which later results would overtake it. It does no harm to repeat a fold, so it inherits
// the loss limit only if that is above the default.
func foldOptions(task *record.Task, namespace string) *record.TaskOptions {
	var options record.TaskOptions
	if task.IsTransaction() && !task.Uses(namespace) {
		options.Sharing = &record.Sharing{Imports: slices.Clone(task.Options.Imports())}
	}
	if task.ToleratesLosses() {
		options.FailAfterLosses = task.Options.FailAfterLosses
	}
	if options.None() {
		return nil
	}
	return new(options)
}

// A reservation is a task of the kind Commit that has no Body yet. With it, a client whose
// transaction keeps meeting conflicts waits for its turn like any other transaction. When the
// reservation is first in all its namespace queues it is granted, and nothing passes it. The client
// then reads, and submits its Commit with the same ID. Until then it repeats the submission of the
// reservation, which renews the deadline. So the places of a dead client are soon free.

// continueReservation renews a reservation, or gives it its Body.
func (s *State) continueReservation(task *record.Task, body []byte) record.Result {
	s.deadlines.Remove(task)
	task.SetDeadline(s.Clock)
	s.deadlines.Add(task)
	s.touch(task)
	task.Body = bytes.Clone(body)
	if len(task.Places) > 0 || task.Granted() { // otherwise it waits for its start time or for other tasks
		s.enqueueIfFirst(task)
	}
	return record.Result{Code: record.OK, Order: task.Order}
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
func (s *State) scheduleSeries(ns *record.Namespace) {
	if s.Level >= since.TransactionSeries && len(ns.Tasks) > 1 && len(ns.Tasks[0].Series()) > 0 {
		s.seriesToExtend = append(s.seriesToExtend, ns)
	}
}

// extendSeries assigns further transactions to the worker of the running transaction that is first
// in a namespace queue. It does for a series what assignMore does for ordinary tasks.
func (s *State) extendSeries(ns *record.Namespace) {
	if len(ns.Tasks) == 0 || !s.assignsTasks() {
		return
	}
	first := ns.Tasks[0]
	if first.State != record.Running || !first.SuitsSeries() {
		return
	}
	worker := s.workers.Get(first.Worker)
	if !worker.RunsSeries() || slices.ContainsFunc(first.Places, s.blocked.PreventsSeries) {
		return
	}
	// Ahead is the number of attempts that the worker gets in advance.
	for i := len(first.Series()); i < len(ns.Tasks) && i <= worker.Ahead(); i++ {
		task, previous := ns.Tasks[i], ns.Tasks[i-1]
		// The task must have the same namespaces, and stand at the same index in each of their
		// queues.
		lacksTask := func(place *record.Namespace) bool { return i >= len(place.Tasks) || place.Tasks[i] != task }
		isNext := len(task.Places) == len(first.Places) && !slices.ContainsFunc(first.Places, lacksTask)
		// A worker runs tasks by their Order, so an older task cannot follow. A task with many
		// attempts is not assigned in advance. A suspect may have killed workers, and runs alone.
		if !isNext || !task.SuitsSeries() || task.Order < previous.Order || task.Attempt >= maxInAdvance || task.Suspect(s.Level) {
			return
		}
		if !worker.Place.CanFollow(&task.Placing) || !s.mayGetInAdvance(worker, task) {
			return
		}
		task.Options.Sharing.InAdvance = true
		s.assign(task, worker, true /* shared */)
	}
}

// revokeFollowers takes the later transactions of a task's series back, the last one first.
func (s *State) revokeFollowers(task *record.Task) {
	for {
		series := task.Series()
		if len(series) <= 1 || series[len(series)-1] == task {
			return
		}
		s.revokeTransaction(series[len(series)-1])
	}
}

// revokeTransaction takes a transaction back from its worker, and returns it to its namespace
// queues.
func (s *State) revokeTransaction(task *record.Task) {
	s.revoke(task)
	if s.endIfCancelling(task) {
		return
	}
	s.enqueue(task)
}
