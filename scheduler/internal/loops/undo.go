package loops

import (
	"cmp"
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
// MemberChanged and MemberReset tell what the step has done to each member.

// UpdateUndoLog updates the undo log of a namespace before a task changes it.
func (l *Store) UpdateUndoLog(d *namespaces.Store, n *record.Namespace, t *record.Task, c *record.Delta, counters *record.Counters) {
	x := l.StepOf(t)
	// A task with an UndoneStep carries out an undo, and FinishUndo handles it.
	if (x == nil && !n.HasUndoLog) || t.UndoneStep(counters.Level) != "" {
		return
	}
	log := d.UndoLogOf(n)
	// A cell that only adds imports merely looks at the namespace, and joins the newest entry.
	isLook := t.Kind == record.Run && len(log.Steps) > 0 && d.OnlyImports(n, c)
	switch {
	case !isLook && x == nil && l.countsAsRepair(log, t, counters.Level):
		log.AddRepair(n, t, counters.Order)
		d.SaveItems(log, n, c)
	case t.Kind != record.Run:
		// The task runs no code: it sets variables, or replaces the whole content.
		d.RemoveUndoLog(n)
	case isLook, x != nil && l.extendUndoLog(d, log, n, x, t, counters):
		d.SaveItems(log, n, c)
	case len(log.Steps) > 0:
		// After other work, no earlier step can be undone.
		d.CutUndoLog(log, 0, len(log.Steps))
		d.PutUndoLog(n, log)
	}
}

// extendUndoLog records that a step changes a namespace. It reports whether the step is the newest
// on the undo log, which it cannot become again after other work.
func (l *Store) extendUndoLog(d *namespaces.Store, log *record.UndoLog, n *record.Namespace, x *Step, t *record.Task, counters *record.Counters) bool {
	position, inGroup := x.Positions[n.Name]
	if !inGroup {
		return false
	}
	if x.Members[position]&MemberChanged != 0 {
		// If the undo log is missing, or newer than the step's change, a reset has removed it
		// since.
		if !n.HasUndoLog || log.Since > x.lastChange {
			x.Members[position] |= MemberReset
		}
		joinRepairs(d, log, n, x)
		return log.Newest().Serial == x.Serial
	}
	x.Members[position] |= MemberChanged
	x.lastChange = counters.Order
	if !n.HasUndoLog {
		log.Since = counters.Order
	}
	isRepair := !x.IsLoop() && l.countsAsRepair(log, t, counters.Level)
	log.Steps = append(log.Steps, record.UndoLogStep{Serial: x.Serial, Base: n.Version, Complete: true, IsRepair: isRepair})
	return true
}

// WasReset reports whether a namespace of the group was set, restored or removed after the step had
// changed it.
func WasReset(d *namespaces.Store, x *Step, position int) bool {
	flags, n := x.Members[position], d.GetOrEmpty(x.Group[position])
	if flags&MemberChanged == 0 {
		return flags&MemberRemoved != 0 && flags&MemberReset != 0
	}
	return flags&MemberReset != 0 || !n.HasUndoLog || d.UndoLogOf(n).Since > x.lastChange
}

// MarkResets stores the results of WasReset before a step continues. Its first change of another
// namespace would raise lastChange, and hide a set after which another step has begun a new undo
// log.
func MarkResets(d *namespaces.Store, x *Step) {
	for position := range x.Members {
		if WasReset(d, x, position) {
			x.Members[position] |= MemberReset
		}
	}
}

// CanUndo checks that an existing namespace can return to its content before a step.
func CanUndo(d *namespaces.Store, n *record.Namespace, x *Step, level uint64) record.Result {
	l := d.UndoLogOf(n)
	at := EntryToUndo(l, x)
	if at < 0 {
		return refuseLossOfWork(d, n, x, level)
	}
	switch step := l.Steps[at]; {
	// Base is the version before the step.
	case step.Base == 0:
		return record.Refuse(record.Conflict, "it has no version from before the step, which has created it")
	case !step.Complete:
		return record.Refuse(record.Conflict, "the step has overwritten more data than the history keeps")
	}
	return record.Result{Code: record.OK}
}

// EntryToUndo returns the index of the entry with which the undo of a step begins, or -1 if the
// undo log ends with later work.
func EntryToUndo(l *record.UndoLog, x *Step) int {
	at, newest := l.BeforeRepairs(), l.Newest().Serial
	hasContinued := newest < x.opened() || !x.NeedsRepair()
	switch {
	case newest == x.Serial:
		return len(l.Steps) - 1
	case at >= 0 && l.Steps[at].Serial == x.Serial && hasContinued:
		return at
	}
	return -1
}

// refuseLossOfWork names the newest task of a namespace, unless that is one of the loop's own.
func refuseLossOfWork(d *namespaces.Store, n *record.Namespace, x *Step, level uint64) record.Result {
	newest := d.UndoOf(n.Name, n.Version).Task
	if level >= since.UndoneRepairs && x.IsLoop() && strings.HasPrefix(newest, x.ID+"/") {
		return record.Refuse(record.Conflict, "other work has changed it between the tasks of the loop, and would be lost: "+
			"only the cells and sets that repair a failed loop are undone with it")
	}
	return record.Refuse(record.Conflict, "the later work of task %s would be lost: farm undoes at most the last %d steps, the newest first, and none before other work",
		newest, record.MaxUndoLogSteps)
}

// OtherEndAllowed refuses a removal while the portions of an undo go on, and the other way round.
// These portions would then follow the wrong rule. For example, they would remove the messages that
// the undo must keep.
func (x *Step) OtherEndAllowed(c *record.ChangeStep, level uint64) record.Result {
	switch {
	case level < since.SeparateEnds || !x.Ending:
	case x.Undone && c.Change == record.RemoveStep:
		return record.Refuse(record.Conflict, "loop %s is being undone: try again", x.ID)
	case !x.Undone && c.Change == record.UndoStep:
		return record.Refuse(record.Conflict, "loop %s is being removed: try again", x.ID)
	}
	return record.Result{Code: record.OK}
}

// MembersToRestore returns the positions of the existing namespaces that a step has changed.
func MembersToRestore(d *namespaces.Store, x *Step) []int {
	isRemoved := func(position int) bool { return !d.GetOrEmpty(x.Group[position]).Exists() }
	return slices.DeleteFunc(x.PositionsWith(MemberChanged), isRemoved)
}

func (x *Step) hasChangedMember() bool {
	return slices.ContainsFunc(x.Members, func(flags MemberFlags) bool { return flags&MemberChanged != 0 })
}

// IsEnding reports whether a later portion will remove a live task.
func (l *Store) IsEnding(t *record.Task) bool {
	x := l.StepOf(t)
	return (x != nil && x.Ending) || l.IsDropped(t)
}

// FinishUndo takes a step off the undo log if the task has just undone it.
func FinishUndo(d *namespaces.Store, n *record.Namespace, t *record.Task, steps *Store, at record.Moment) {
	id := t.UndoneStep(at.Level)
	if id == "" {
		return
	}
	l, x := d.UndoLogOf(n), steps.Find(id)
	d.CutUndoLog(l, EntryToUndo(l, x), len(l.Steps))
	d.PutUndoLog(n, l)
	steps.Reopen(x, at.Now)
	x.Sealed = false
	x.Members[x.Positions[n.Name]] &^= MemberChanged
}

// IsUndoneForGood reports whether a repeated step would skip parts whose work an undo has taken
// back.
func (x *Step) IsUndoneForGood() bool { return x.Undone && (x.TookBack || x.Ending) }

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
func (x *Step) UndoKeeps(t *record.Task, tasks active.Tasks, level uint64) bool {
	return level >= since.KeptMessages && x.Undone && x.SenderStays(t, tasks)
}

// SenderStays reports whether a task of a step is a message whose sender an undo does not restore.
// A message of an earlier level has no record of that. If its sender has expired too, it stays.
func (x *Step) SenderStays(t *record.Task, tasks active.Tasks) bool {
	switch {
	case t.IsPart():
		return false
	case t.Sending().KnowsSender():
		return t.Sending().Stays
	}
	if parent := tasks.Find(t.Parent); parent != nil {
		return !x.CanRestore(parent)
	}
	// The sender of a message in superstep 1 is a part, which an undo restores.
	return t.Link().Superstep > 1
}

// CanRestore reports whether an undo takes back all that a task of the step changes.
func (x *Step) CanRestore(t *record.Task) bool {
	writesOutside := slices.ContainsFunc(t.Options.Imports(), func(im record.Import) bool { return im.Written && !x.Has(im.Name) })
	return x.Has(t.Namespace) && !writesOutside
}

// OutlastsUndo reports whether a live task of an ending step continues.
func (x *Step) OutlastsUndo(t *record.Task, tasks active.Tasks, level uint64) bool {
	return x.UndoKeeps(t, tasks, level) && !slices.ContainsFunc(t.OrderedNamespaces(), x.Has)
}

// KeepFailed takes a failed or cancelled message out of an undone step. It then expires, and can be
// retried or removed, like any other task.
func (x *Step) KeepFailed(t *record.Task, rec record.Records) {
	rec.Delete(record.StepFailureKey(x.Serial, t.Link().Sent))
	t.Options.Step = nil
	rec.Put("t/"+t.ID, t.Append(nil))
	x.TookBack = true
	x.Kept++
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
func (l *Store) countsAsRepair(changes *record.UndoLog, t *record.Task, level uint64) bool {
	isCell := t.Kind == record.Run && !t.CallsMethod() && !t.IsTransaction()
	isSet := t.Kind == record.Patch || t.Kind == record.PatchChunks
	at := changes.BeforeRepairs()
	isUsersChange := t.Source() == source.Client && (isCell || isSet)
	if level < since.UndoneRepairs || at < 0 || !isUsersChange {
		return false
	}
	i, isOpenLoop := slices.BinarySearchFunc(l.loops, changes.Steps[at].Serial, func(x *Step, serial uint64) int {
		return cmp.Compare(x.Serial, serial)
	})
	if !isOpenLoop || !l.loops[i].NeedsRepair() {
		return false
	}
	loop := l.loops[i]
	loop.Repaired = true
	l.Changed(loop, loop.Active)
	return true
}

// joinRepairs merges the repairs of a loop into its entry, if only repairs follow that entry.
func joinRepairs(d *namespaces.Store, l *record.UndoLog, n *record.Namespace, x *Step) {
	at := l.BeforeRepairs()
	if at < 0 || at == len(l.Steps)-1 || l.Steps[at].Serial != x.Serial {
		return
	}
	own := d.SavedItems(l, at)
	var added record.Delta
	for key, it := range d.ContentBefore(l, at+1) { // sorted below
		if !record.HasItem(own, key) {
			added.Put = append(added.Put, it)
		}
	}
	added.Sort()
	repairs := record.UndoLog{Namespace: l.Namespace, Steps: slices.Clone(l.Steps[at+1:])}
	l.Steps = l.Steps[:at+1]
	if l.Newest().Complete {
		d.AddSaved(l, n, own, added.Put)
	}
	d.CutUndoLog(&repairs, 0, len(repairs.Steps)) // only now, because their chunks need a reference
	d.PutUndoLog(n, l)
}
