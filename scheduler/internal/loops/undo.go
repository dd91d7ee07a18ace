package loops

import (
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// An undo returns each member to its content before a step. The [record.UndoLog] of a namespace has
// that content for its last few steps, as long as no other work has changed it since. The flags
// MemberChanged and MemberReset tell what has happened to each member. A reset is a set, restore or
// removal after the step's change. A repair is the user's change to a failed loop, which is undone
// with that loop (see countsAsRepair).

// UpdateUndoLog updates the undo log of a namespace before a task changes it.
func (s *Store) UpdateUndoLog(nsStore *namespaces.Store, ns *record.Namespace, task *record.Task, delta *record.Delta, counters *record.Counters) {
	step := s.StepOf(task)
	// A task with an UndoneStep carries out an undo, and FinishUndo handles it.
	if (step == nil && !ns.HasUndoLog) || task.UndoneStep(counters.Level) != "" {
		return
	}
	log := nsStore.UndoLogOf(ns)
	// A cell that only adds imports counts as no work, and joins the newest entry.
	onlyImports := task.Kind == record.Run && len(log.Steps) > 0 && nsStore.OnlyImports(ns, delta)
	switch {
	case !onlyImports && step == nil && s.countsAsRepair(log, task, counters.Level):
		log.AddRepair(ns, task, counters.Order)
		nsStore.SaveItems(log, ns, delta)
	case task.Kind != record.Run:
		// The task runs no code: it sets variables, or replaces the whole content.
		nsStore.RemoveUndoLog(ns)
	case onlyImports:
		nsStore.SaveItems(log, ns, delta)
	case step != nil && s.extendUndoLog(nsStore, log, ns, step, task, counters):
		// The step has the newest entry now.
		nsStore.SaveItems(log, ns, delta)
	case len(log.Steps) > 0:
		// After other work, no earlier step can be undone.
		nsStore.CutUndoLog(log, 0, len(log.Steps))
		nsStore.PutUndoLog(ns, log)
	}
}

// extendUndoLog records that a step changes a namespace. It reports whether the step is the newest
// on the undo log, which it cannot become again after other work.
func (s *Store) extendUndoLog(nsStore *namespaces.Store, log *record.UndoLog, ns *record.Namespace, step *Step, task *record.Task,
	counters *record.Counters) bool {
	position, inGroup := step.Positions[ns.Name]
	if !inGroup {
		return false
	}
	if step.Members[position]&MemberChanged != 0 {
		// If the undo log is missing, or newer than the step's change, a reset has removed it
		// since.
		if !ns.HasUndoLog || log.Since > step.lastChangeOrder {
			step.Members[position] |= MemberReset
		}
		joinRepairs(nsStore, log, ns, step)
		return log.Newest().Serial == step.Serial
	}
	// This is the step's first change of the member, so it begins an entry.
	step.Members[position] |= MemberChanged
	step.lastChangeOrder = counters.Order
	if !ns.HasUndoLog {
		log.Since = counters.Order
	}
	isRepair := !step.IsLoop() && s.countsAsRepair(log, task, counters.Level)
	log.Steps = append(log.Steps, record.UndoLogStep{Serial: step.Serial, Base: ns.Version, Complete: true, IsRepair: isRepair})
	return true
}

// WasReset reports whether a namespace of the group was set, restored or removed after the step had
// changed it.
func WasReset(nsStore *namespaces.Store, step *Step, position int) bool {
	flags := step.Members[position]
	if flags&MemberChanged == 0 {
		// If the step has removed the member itself, the flags tell whether a reset came before
		// that.
		return flags&MemberRemoved != 0 && flags&MemberReset != 0
	}
	// A reset deletes the undo log. Afterwards the log is missing, or newer than the step's change.
	ns := nsStore.GetOrEmpty(step.Group[position])
	return flags&MemberReset != 0 || !ns.HasUndoLog || nsStore.UndoLogOf(ns).Since > step.lastChangeOrder
}

// MarkResets stores the results of WasReset in the flags, before a step continues. WasReset
// compares the age of an undo log with lastChangeOrder. The step's first change of another member
// raises that number, and would so hide an earlier reset.
func MarkResets(nsStore *namespaces.Store, step *Step) {
	for position := range step.Members {
		if WasReset(nsStore, step, position) {
			step.Members[position] |= MemberReset
		}
	}
}

// UndoAllowed checks that an existing namespace can return to its content before a step.
func UndoAllowed(nsStore *namespaces.Store, ns *record.Namespace, step *Step, level uint64) record.Result {
	log := nsStore.UndoLogOf(ns)
	i := EntryToUndo(log, step)
	if i < 0 {
		return refuseLossOfWork(nsStore, ns, step, level)
	}
	switch entry := log.Steps[i]; {
	case entry.Base == 0: // Base is the version before the step
		return record.Refuse(record.Conflict, "it has no version from before the step, which has created it")
	case !entry.Complete:
		return record.Refuse(record.Conflict, "the step has overwritten more data than the history keeps")
	}
	return record.Result{Code: record.OK}
}

// EntryToUndo returns the index of the entry with which the undo of a step begins, or -1 if the
// undo log ends with later work.
func EntryToUndo(log *record.UndoLog, step *Step) int {
	newestSerial := log.Newest().Serial
	if newestSerial == step.Serial {
		return len(log.Steps) - 1
	}
	// Later repairs are undone with the loop, but only if the loop has continued since: a command
	// has continued it after the newest repair, or it no longer waits for a repair.
	hasContinued := newestSerial < step.lastOpenOrder() || !step.NeedsRepair()
	if i := log.BeforeRepairs(); i >= 0 && log.Steps[i].Serial == step.Serial && hasContinued {
		return i
	}
	return -1
}

// refuseLossOfWork refuses an undo that would lose later work. The refusal names the newest task of
// the namespace, unless that task belongs to the loop itself.
func refuseLossOfWork(nsStore *namespaces.Store, ns *record.Namespace, step *Step, level uint64) record.Result {
	newest := nsStore.UndoOf(ns.Name, ns.Version).Task
	if level >= since.UndoneRepairs && step.IsLoop() && strings.HasPrefix(newest, step.ID+"/") {
		return record.Refuse(record.Conflict, "other work has changed it between the tasks of the loop, and would be lost: "+
			"only the cells and sets that repair a failed loop are undone with it")
	}
	return record.Refuse(record.Conflict,
		"the later work of task %s would be lost: farm undoes at most the last %d steps, the newest first, and none before other work",
		newest, record.MaxUndoLogSteps)
}

// OtherEndAllowed refuses the removal of a loop while its undo goes on, and the other way round.
// Both remove the tasks of the loop in portions, and the remaining portions would follow the wrong
// rule. For example, they would remove the messages that the undo must keep.
func (s *Step) OtherEndAllowed(cmd *record.ChangeStep, level uint64) record.Result {
	switch {
	case level < since.SeparateEnds || !s.Ending:
		return record.Result{Code: record.OK}
	case s.Undone && cmd.Change == record.RemoveStep:
		return record.Refuse(record.Conflict, "loop %s is being undone: try again", s.ID)
	case !s.Undone && cmd.Change == record.UndoStep:
		return record.Refuse(record.Conflict, "loop %s is being removed: try again", s.ID)
	}
	return record.Result{Code: record.OK}
}

// MembersToRestore returns the positions of the existing namespaces that a step has changed.
func MembersToRestore(nsStore *namespaces.Store, step *Step) []int {
	isRemoved := func(position int) bool { return !nsStore.GetOrEmpty(step.Group[position]).Exists() }
	return slices.DeleteFunc(step.PositionsWith(MemberChanged), isRemoved)
}

func (s *Step) hasChangedMember() bool {
	return slices.ContainsFunc(s.Members, func(flags MemberFlags) bool { return flags&MemberChanged != 0 })
}

// IsEnding reports whether a later log entry will remove a live task, because its step ends or its
// store interval was dropped.
func (s *Store) IsEnding(task *record.Task) bool {
	step := s.StepOf(task)
	return (step != nil && step.Ending) || s.IsDropped(task)
}

// FinishUndo takes a step off the undo log if the task has just undone it.
func FinishUndo(nsStore *namespaces.Store, ns *record.Namespace, task *record.Task, steps *Store, at record.Moment) {
	id := task.UndoneStep(at.Level)
	if id == "" {
		return
	}
	log := nsStore.UndoLogOf(ns)
	step := steps.Find(id)
	nsStore.CutUndoLog(log, EntryToUndo(log, step), len(log.Steps))
	nsStore.PutUndoLog(ns, log)
	steps.Reopen(step, at.Now)
	step.Sealed = false // the client may submit parts again
	step.Members[step.Positions[ns.Name]] &^= MemberChanged
}

// IsUndoneForGood reports whether a repeated step would skip parts whose work an undo has taken
// back.
func (s *Step) IsUndoneForGood() bool { return s.Undone && (s.TookBack || s.Ending) }

// A message belongs to the change of its sender. If an undo takes that change back, a waiting or
// failed message must not run any more. If the change stays, the message must stay too.
//
// Suppose that a shop in the group tells the bank to pay a supplier. The bank debits the money and
// sends the credit, which fails. The undo restores only the shop, so without that credit the money
// would be gone. From the level KeptMessages on, such a message leaves its step:
//
//	the message                         after the undo
//	has failed or was cancelled         stays so, and a retry delivers it
//	waits for a task outside the group  continues
//	waits for a member of the group     fails, and a retry delivers it
//
// The last row leaves the members as they were before the step, which the user has asked for.

// UndoKeeps reports whether the end of a step keeps one of its live or failed tasks.
func (s *Step) UndoKeeps(task *record.Task, tasks active.Tasks, level uint64) bool {
	return level >= since.KeptMessages && s.Undone && s.SenderStays(task, tasks)
}

// SenderStays reports whether a task of a step is a message whose sender an undo does not restore.
// A message from below the level OrderedMessages has no record of that, so the answer then comes
// from its parent. If the parent has expired, the message stays unless a part has sent it.
func (s *Step) SenderStays(task *record.Task, tasks active.Tasks) bool {
	switch {
	case task.IsPart():
		return false
	case task.Sending().KnowsSender():
		return task.Sending().Stays
	}
	if parent := tasks.Find(task.Parent); parent != nil {
		return !s.CanRestore(parent)
	}
	// The sender of a message in superstep 1 is a part, which an undo restores.
	return task.Link().Superstep > 1
}

// CanRestore reports whether an undo takes back all that a task of the step changes.
func (s *Step) CanRestore(task *record.Task) bool {
	writesOutside := slices.ContainsFunc(task.Options.Imports(), func(im record.Import) bool { return im.Written && !s.Has(im.Name) })
	return s.Has(task.Namespace) && !writesOutside
}

// OutlastsUndo reports whether a live task of an ending step continues.
func (s *Step) OutlastsUndo(task *record.Task, tasks active.Tasks, level uint64) bool {
	return s.UndoKeeps(task, tasks, level) && !slices.ContainsFunc(task.OrderedNamespaces(), s.Has)
}

// KeepFailed takes a failed or cancelled message out of an undone step. It then expires, and can be
// retried or removed, like any other task.
func (s *Step) KeepFailed(task *record.Task, records record.Records) {
	records.Delete(record.StepFailureKey(s.Serial, task.Link().Sent))
	task.Options.Step = nil
	records.Put("t/"+task.ID, task.Append(nil)) // the record of the task
	s.TookBack = true
	s.Kept++
}

// The user repairs a failed loop with a cell or a set, for example by declaring a corrected
// function. As other work, that would end the loop's entry on the undo log. From the level
// UndoneRepairs on, it counts as work of the loop instead, and an undo of the loop takes back both.
//
// A repair first gets an entry of its own behind the loop's entry, so that a plain step can still
// be undone alone. The two entries become one when the loop changes the namespace again. Until the
// loop has continued, the change may be no repair, and prevents the undo as any later work does.
//
// Methods, messages, timers and transactions are never repairs. They can be the work of customers,
// which goes on while the loop has failed.

// countsAsRepair reports whether a task repairs the loop that has last changed its namespace, and
// records that in the loop.
func (s *Store) countsAsRepair(log *record.UndoLog, task *record.Task, level uint64) bool {
	isCell := task.Kind == record.Run && !task.CallsMethod() && !task.IsTransaction()
	isSet := task.Kind == record.Patch || task.Kind == record.PatchChunks
	lastEntry := log.BeforeRepairs() // the newest entry that is no repair
	isUsersChange := task.Source() == source.Client && (isCell || isSet)
	if level < since.UndoneRepairs || lastEntry < 0 || !isUsersChange {
		return false
	}
	loop := s.loopWithSerial(log.Steps[lastEntry].Serial)
	if loop == nil || !loop.NeedsRepair() {
		return false
	}
	loop.Repaired = true
	s.Changed(loop, loop.Active)
	return true
}

// joinRepairs merges the repairs of a loop into its entry, if only repairs follow that entry.
func joinRepairs(nsStore *namespaces.Store, log *record.UndoLog, ns *record.Namespace, step *Step) {
	loopEntry := log.BeforeRepairs()
	if loopEntry < 0 || loopEntry == len(log.Steps)-1 || log.Steps[loopEntry].Serial != step.Serial {
		return
	}
	// The loop's entry gains the items that only the repairs have changed.
	saved := nsStore.SavedItems(log, loopEntry)
	var added record.Delta
	for key, item := range nsStore.ContentBefore(log, loopEntry+1) { // sorted below
		if !record.HasItem(saved, key) {
			added.Put = append(added.Put, item)
		}
	}
	added.Sort()
	repairs := record.UndoLog{Namespace: log.Namespace, Steps: slices.Clone(log.Steps[loopEntry+1:])}
	log.Steps = log.Steps[:loopEntry+1]
	if log.Newest().Complete {
		nsStore.AddSaved(log, ns, saved, added.Put)
	}
	// The repairs go last, because their chunks must stay pinned until the loop's entry has them.
	nsStore.CutUndoLog(&repairs, 0, len(repairs.Steps))
	nsStore.PutUndoLog(ns, log)
}
