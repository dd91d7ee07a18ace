package receipts

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/group"
	"farm/internal/work/source"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Work that has run before the farm had receipts has none, so a script that starts again would
// repeat that work once its tasks have expired. The adoption gives it receipts afterwards, as far
// as the stored records still show what it has done. It runs once, in portions, and in four phases:
//
//	AdoptingTasks    adoptTask        finished tasks, parts of steps, and their messages
//	AdoptingLoops    adoptLoop        loops, with the changes that their markers have recorded
//	                 adoptUndoneStep  steps and loops that were undone
//	AdoptingChanges  adoptChanges     later changes by work without an ID, from the histories
//	RemovingMarks                     deletes the loop markers, which the receipts replace

// A marker (record.LoopMarker) is what a loop left in each member at the levels before receipts.

// adoptionKey is the key of the record of an adoption, which exists from the first AdoptWork on.
const adoptionKey = "Ia"

// adoptionBudget limits the work of one AdoptWork. Most records cost 1; see adoptRecord.
const adoptionBudget = 4096

// phasePrefixes has the prefix of the records that each phase scans.
var phasePrefixes = [...]string{
	record.AdoptingTasks:   finishedTaskPrefix,
	record.AdoptingLoops:   loops.StepGroupPrefix,
	record.AdoptingChanges: ledger.NamespacePrefix,
	record.RemovingMarks:   record.MarkersPrefix,
}

// AdoptWork carries out a [record.AdoptWork]. It does the next portion of the adoption, and stores
// its progress.
func (b *Book) AdoptWork(at record.Moment) record.Result {
	adoption := &b.steps.Adoption
	switch {
	case at.Level < since.NamespaceReceipts:
		return record.Refuse(record.Invalid, "namespaces keep receipts only from feature level %d on", since.NamespaceReceipts)
	case adoption.Phase == record.Adopted:
		return record.Result{Code: record.Duplicate}
	}
	adoption.Phase = max(adoption.Phase, record.AdoptingTasks)
	for budget := adoptionBudget; budget > 0 && adoption.Phase < record.Adopted; {
		prefix := phasePrefixes[adoption.Phase]
		b.Settle() // the scan must find the new ledgers
		// The keys are collected first, because their adoption changes records.
		var keys []string
		b.rec.Scan(prefix, adoption.Next, func(key string, _ []byte) bool {
			keys = append(keys, key)
			return len(keys) < budget
		})
		for _, key := range keys {
			if budget <= 0 {
				break
			}
			budget -= b.adoptRecord(adoption.Phase, key[len(prefix):])
			adoption.Next = key + "\x00" // the smallest key after this one
		}
		if budget > 0 { // so the phase has no further record
			adoption.Phase++
			adoption.Next = ""
		}
	}
	b.rec.Put(adoptionKey, wire.AppendString([]byte{record.RecordVersion, byte(adoption.Phase)}, adoption.Next))
	return record.Result{Code: record.OK}
}

// adoptRecord deals with one record of a phase, and returns its cost. id is its key without the
// prefix: the ID of a task or step, or the name of a namespace.
func (b *Book) adoptRecord(phase record.AdoptionPhase, id string) (cost int) {
	switch phase {
	case record.AdoptingTasks:
		if hasChosenRoot(id) {
			b.adoptTask(b.tasks.Find(id))
		}
	case record.AdoptingLoops:
		if !hasChosenRoot(id) {
			break
		}
		switch step := b.steps.Find(id); {
		case step.IsUndoneForGood():
			b.adoptUndoneStep(step)
			return len(step.Group)
		case step.IsLoop() && !step.Undone && !step.Ending:
			b.adoptLoop(step)
			return len(step.Group)
		}
	case record.AdoptingChanges:
		b.adoptChanges(b.namespaces.GetOrEmpty(id))
		return record.HistoryVersions
	case record.RemovingMarks:
		b.rec.Delete(record.MarkersPrefix + id)
	}
	return 1
}

// rootOf returns the ID of the client's task from which a subtask descends, or any other ID as it
// is.
func rootOf(id string) string {
	root, _, _ := strings.Cut(id, "/")
	return root
}

// hasChosenRoot reports whether work has a chosen ID, or descends from such work. Work with a
// generated ID gets no receipt.
func hasChosenRoot(id string) bool { return record.IsChosen(rootOf(id)) }

// adoptTask gives a finished task its receipt, if its namespace still has its effect.
func (b *Book) adoptTask(task *record.Task) {
	if task.State != record.Succeeded || task.Facts.HasReceipt || task.Job != "" {
		return
	}
	if task.Parent != "" {
		b.adoptSubtask(task)
		return
	}
	key, _, step := b.authorOfFinished(task)
	ns := b.namespaces.GetOrEmpty(task.Namespace)
	if key == "" || b.findOrDropExpired(ns.Name, key) != nil {
		return
	}
	if existsSince(ns, task.Finished) {
		b.addAdoptedReceipt(ns, task, key, step)
	} else if task.Source() == source.Call || task.CallsMethod() { // it may have removed the namespace itself
		return
	}
	// HasReceipt is also set if the namespace was removed. The task then counts as one that has lost
	// its receipt, and can run again.
	if task.Facts.Source == 0 { // the record is from a level that stored no facts
		task.Facts = task.InferredFacts()
	}
	task.Facts.HasReceipt = true
	if record.ActsOutside(task.Needs()) {
		setEscaped(task)
	}
	b.putFinished(task)
}

// addAdoptedReceipt adds the receipt of a client's finished task to its namespace. step is nil
// unless the task is a part of a step that the farm still has.
func (b *Book) addAdoptedReceipt(ns *record.Namespace, task *record.Task, key string, step *loops.Step) {
	receipt := &ledger.Receipt{
		Key:     key,
		Kind:    ledger.Single,
		Order:   task.Order,
		At:      task.Finished,
		HasRun:  true,
		Request: requestOf(task.ID, task.ReadBody(), task.Options),
		Result:  record.ResultOf(task),
	}
	work := workOfTask(task)
	if delta, err := record.DecodeDelta(task.Body); task.IsSet() && err == nil {
		work = ledger.Work{IsSet: true, Cell: ledger.Cell{Defines: loops.NamesIn(&delta)}}
	}
	// Only a short Keep makes the receipt expire. The manual of release 0.11 advises a long one for
	// setups, whose receipts must stay.
	if keep := task.Timing().Keep; keep != 0 && keep < record.Retention {
		receipt.Until = task.Finished + keep
	}
	isPart := task.Link() != nil
	work.Lasts = isPart // no limit may displace the receipt of a step
	if isPart && (step == nil || !step.IsSingle()) {
		receipt.Kind = ledger.Step
	}
	l := b.ledgerFor(ns)
	l.Adopt(receipt, &work)
	l.Trim(b.lacksMemory())
}

// authorOfFinished is like authorOf for a finished task of a client. It returns the key of the
// receipt, the first namespace of the group, and the step if the farm still has it. The key is
// empty if the task gets no receipt.
func (b *Book) authorOfFinished(task *record.Task) (key, home string, step *loops.Step) {
	link := task.Link()
	if link == nil {
		key, home = b.authorOf(task)
		return key, home, nil
	}
	step = b.steps.Find(link.ID)
	if link.InLoop || !record.IsChosen(link.ID) { // adoptLoop deals with loops
		return "", "", nil
	}
	if step != nil && step.Serial == link.Serial { // and not a later step with the same ID
		if step.Undone {
			return "", "", nil
		}
		return b.stepKey(step), step.Group[0], step
	}
	// The step has expired, so only its parts tell about it.
	if link.ID == task.ID { // the step has begun in one namespace
		return link.ID, task.Namespace, nil
	}
	if firstPart := b.tasks.Find(group.TaskID(link.ID, 0)); firstPart != nil {
		home = firstPart.Namespace
	}
	return link.ID + groupSuffix, cmp.Or(home, task.Namespace), nil
}

// existsSince reports whether a namespace has existed since a log time.
func existsSince(ns *record.Namespace, moment int64) bool { return ns.Exists() && ns.Created <= moment }

// adoptSubtask records where a finished subtask has had its effect: in the group of its command, in
// another namespace, or outside all namespaces.
func (b *Book) adoptSubtask(task *record.Task) {
	root := b.tasks.Find(rootOf(task.ID))
	// A root that is younger than the subtask only reuses the ID.
	if root == nil || root.Parent != "" || root.Order > task.Order || root.Namespace == task.Namespace {
		return
	}
	key, home, step := b.authorOfFinished(root)
	if key == "" {
		return
	}
	if step != nil && slices.Contains(step.Group, task.Namespace) {
		b.steps.Reopen(step, b.counters.Clock)
		step.Trace.HasSent = true
		return
	}
	if task.Namespace == "" || b.deployments.Of(task.Namespace) != nil { // no receipt can show the effect
		b.markEscape(key)
		return
	}
	author := ledger.Author(key, home)
	ns := b.namespaces.GetOrEmpty(task.Namespace)
	if !existsSince(ns, task.Finished) || b.findOrDropExpired(ns.Name, author) != nil {
		return // the effect is gone, or has its receipt already
	}
	if !b.ledgers.Extend(author, ns.Name) { // the command has changed too many namespaces
		b.markEscape(key)
		return
	}
	receipt := &ledger.Receipt{Key: author, Kind: ledger.Outside, Order: task.Order, At: task.Finished, HasRun: true}
	b.ledgerFor(ns).Adopt(receipt, &ledger.Work{Lasts: task.Link() != nil})
}

// adoptUndoneStep keeps the ID of an undone step or loop taken. No receipt shows whether its
// messages have left the group, and their effects there would happen twice.
func (b *Book) adoptUndoneStep(step *loops.Step) {
	if key := b.stepKey(step); key != "" {
		b.markEscape(key)
	}
}

// farmImportKey is the key of the item with which a namespace imports package farm.
const farmImportKey = "i/farm"

// adoptLoop gives a loop its receipts.
func (b *Book) adoptLoop(loop *loops.Step) {
	key := b.stepKey(loop)
	isOpen := b.steps.IsOpen(loop)
	for position, name := range loop.Group {
		ns := b.namespaces.GetOrEmpty(name)
		hasChanged := loop.Members[position]&loops.MemberChanged != 0
		if hasLeftReceipt(loop, position) || (loop.Round == 0 && !hasChanged) {
			continue
		}
		if hasChanged { // if the member was removed since, it then counts as one that has lost its receipt
			loop.Members[position] |= loops.MemberReceipt
		}
		if !existsSince(ns, loop.Active) || b.findOrDropExpired(name, key) != nil {
			continue
		}
		loop.Members[position] |= loops.MemberReceipt
		// A loop keeps none of its messages, so any of them could have left its group. Code can send
		// messages only if it imports package farm, or is a method.
		_, _, importsFarm := b.namespaces.Item(name, farmImportKey)
		isMethod := record.CallsMethod(name, noJob, loop.Task.Options)
		loop.Trace.Escaped = loop.Trace.Escaped || importsFarm || isMethod

		receipt := &ledger.Receipt{Key: key, Kind: ledger.Loop, Order: loop.Serial, At: loop.Active, Request: requestOfLoop(loop)}
		// SaveRounds below would mark the result of an expired last part as too large. With these
		// fields, a succeeded loop keeps an empty result, as its command has printed since the
		// expiry.
		if !isOpen && b.tasks.Find(loop.PartID(loop.Done, position)) == nil {
			receipt.Rounds = loop.RoundsAt(position)
			receipt.HasRun = loop.HasSucceeded()
		}
		l := b.ledgerFor(ns)
		l.Adopt(receipt, &ledger.Work{Lasts: true})
		b.adoptLoopMarker(l, ns, loops.MarkerOf(b.steps.MarkersIn(name), loop))
	}
	if isOpen {
		b.steps.Touch(loop)
		return
	}
	b.SaveRounds(loop)
	b.rec.Put(loops.ClosedStepPrefix+loop.ID, loop.Record())
}

// adoptLoopMarker tells a ledger which variables work without an ID has changed since a loop. The
// loop's marker, which can be nil, has recorded that in the namespace.
func (b *Book) adoptLoopMarker(l *ledger.Ledger, ns *record.Namespace, marker *record.LoopMarker) {
	if marker == nil {
		return
	}
	recordOverwrite := func(itemKey, taskID string, leftByLoop record.ContentSum) {
		if taskID == "" || !group.HasGeneratedRoot(taskID) { // a task with a chosen ID has a receipt of its own
			return
		}
		// The ledger keeps only the sum from before the change. It needs the later sum only to
		// notice that a change was reverted.
		sums := func() (before, after uint64) { return uint64(leftByLoop), 0 }
		change := ledger.Change{Name: itemKey[len(record.VariablePrefix):], Existed: true, Sums: sums}
		l.ApplyOther(taskID, []ledger.Change{change}, ns.Version)
	}
	for _, variable := range marker.Variables {
		recordOverwrite(variable.Key, variable.Culprit(), variable.Left)
	}
	for _, variable := range marker.Others {
		if !variable.IsNew() {
			recordOverwrite(variable.Key, variable.Task, variable.Left)
		}
	}
}

// adoptChanges tells a ledger which names work without an ID has changed since its newest receipt,
// as far as the history of the namespace shows them. After a loop, adoptLoopMarker has done that.
func (b *Book) adoptChanges(ns *record.Namespace) {
	l := b.ledgers.Of(ns.Name)
	newest := l.Newest()
	if newest == nil || !newest.IsAdopted() || newest.Kind == ledger.Loop {
		return
	}
	// Go back through the versions since the receipt. Both maps have the keys of items.
	leftByReceipt := map[string]record.Item{} // the content before the oldest of these versions
	changedBy := map[string]string{}          // the newest task without an ID that has changed the item
	var changedKeys []string                  // the keys of changedBy, in a fixed order
	for _, version := range b.namespaces.History(ns.Name) {
		if version.Made <= newest.At {
			break
		}
		for _, item := range b.namespaces.UndoOf(ns.Name, version.Number).Previous {
			leftByReceipt[item.Key] = item
			if group.HasGeneratedRoot(version.Task) && changedBy[item.Key] == "" {
				changedKeys = append(changedKeys, item.Key)
				changedBy[item.Key] = version.Task
			}
		}
	}
	for _, key := range changedKeys {
		name, _ := record.NameIn(key)
		left := leftByReceipt[key]
		present, _, _ := b.namespaces.Item(ns.Name, key)
		hasExisted := left.Value != nil || left.Manifest != nil
		if name != "" && hasExisted && !left.Same(&present) {
			sums := func() (before, after uint64) { return uint64(record.SumOf(&left)), 0 }
			l.ApplyOther(changedBy[key], []ledger.Change{{Name: name, Existed: true, Sums: sums}}, ns.Version)
		}
	}
}
