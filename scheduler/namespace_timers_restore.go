package scheduler

import (
	"fmt"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/source"
)

// A namespace from a backup gets its timers in the command that submits its items, so no crash leaves it with only one of the two.
//
// A timer keeps its ID where it can, and that ID prevents a second copy. What the farm has under the ID decides:
//
//	the farm has                     the timer from the backup
//	nothing                          is created
//	the timer, which still waits     is left out
//	the timer, which has started     is left out, unless the client asks to run it again
//	the timer, failed or cancelled   otherwise replaces that record, so that no retry doubles it
//
// A timer that has succeeded and runs again gets a new ID, because the subtasks of its first run have IDs that derive from the old one.

// RestoredTimer is a timer, or a waiting message of a namespace to itself, from a backup.
type RestoredTimer struct {
	Task    *Submit // it has no start time if it has become due since the backup, and must run nevertheless
	Name    string  // of a named timer
	Subtask bool    // a task has submitted it
	Own     bool    // that task has run in the same namespace
	By      string  // its token; counts only for an administrator
}

// ForRestore returns a task as a timer of a backup, or false if a restore of its namespace does not bring it back.
// A failed message of the namespace to itself counts as due, because only its retry continues its series.
// Requests and replies need their other half, and the messages of a step need that step. shift is State.Shift.
func (t *TaskRecord) ForRestore(shift int64) (RestoredTimer, bool) {
	needsOthers := t.Source() == source.Request || t.Source() == source.Reply || t.link() != nil
	isOpen := !t.State.Final() || (t.parked() && t.isOwnMessage())
	if !isOpen || !t.endsWithTimers() || t.Cancelling || needsOthers {
		return RestoredTimer{}, false
	}
	o := &TaskOptions{}
	if t.Options != nil {
		o = t.Options.clone()
	}
	o.At, o.Within = 0, 0 // Deadline has the end of Within
	if t.Attempt == 0 && t.NotBefore != 0 {
		o.At = t.NotBefore + shift
	}
	if o.Deadline != 0 {
		o.Deadline += shift
	}
	if !t.awaiting {
		o.After, o.AfterWhen = nil, 0
	}
	c := &Submit{ID: t.ID, Namespace: t.Namespace, Kind: Run, Body: t.ReadBody(), Timeout: t.Timeout, Retries: t.Retries, Priority: t.Priority, Options: o}
	return RestoredTimer{Task: c, Name: t.tie().timer, Subtask: t.Parent != "", Own: t.isOwnMessage(), By: t.By}, true
}

func appendRestoredTimers(b []byte, list []RestoredTimer) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, x := range list {
		b = wire.AppendString(wire.AppendBytes(b, x.Task.AppendTo(nil)), x.Name)
		b = wire.AppendString(wire.AppendBool(wire.AppendBool(b, x.Subtask), x.Own), x.By)
	}
	return b
}

// readRestoredTimers returns nil if the list is damaged.
func readRestoredTimers(r *wire.Reader) (list []RestoredTimer) {
	for range r.Count() {
		in := wire.NewReader(r.Bytes())
		kind := in.Byte()
		if kind != cmdSubmit && kind != cmdSubmitWith { // others would allow endless nesting
			return nil
		}
		c, err := decodeCommand(in, kind)
		if err != nil || in.Done() != nil {
			return nil
		}
		list = append(list, RestoredTimer{Task: c.(*Submit), Name: r.String(), Subtask: r.Bool(), Own: r.Bool(), By: r.String()})
	}
	return list
}

// importWithTimers creates the task of a submission with Timers, and these timers. replaced is as for freeID.
func (b *batch) importWithTimers(c *Submit, replaced *TaskRecord, by string) Result {
	s := b.s
	if r := b.importAllowed(c); r.Code != OK {
		return r
	}
	var timers []RestoredTimer
	for i, x := range c.Timers {
		r := b.admitTimer(&x, c, fmt.Sprintf("%s/%d", c.ID, i+1), by)
		switch r.Code {
		case OK:
			timers = append(timers, x)
		case Duplicate:
		default:
			return refuse(r.Code, "timer %.200s: %s", c.Timers[i].Task.ID, r.Detail)
		}
	}
	s.retention.freeID(replaced, s.moment())
	t := s.createTask(c, nil, by)
	for _, x := range timers {
		if old := s.Task(x.Task.ID); old != nil {
			s.discardFailed(old)
		}
		if x.Name != "" {
			s.retention.ties().set(c.Namespace, x.Name, x.Task.ID)
		}
		s.access.recordStarter(s.createTask(x.Task, x.parentIn(t), x.By), s.Level)
	}
	return Result{Code: OK, Order: t.Order}
}

// importAllowed checks that the items of an import with timers cannot fail at their turn, and that no earlier
// namespace with this name has left a series of timers.
func (b *batch) importAllowed(c *Submit) Result {
	s := b.s
	isPatch := c.Kind == Patch || c.Kind == PatchChunks
	if s.Level < RestoredTimers || !isPatch {
		return refuse(Invalid, "only an import can bring timers, from feature level %d on", RestoredTimers)
	}
	n := s.namespaces.getOrEmpty(c.Namespace)
	if n.Exists() {
		return refuse(Conflict, "namespace %s exists", n.Name)
	}
	restored := map[string]bool{}
	for _, x := range c.Timers {
		restored[x.Task.ID] = true
	}
	isLeftOver := func(t *TaskRecord) bool { return t.isOwnMessage() && !restored[t.ID] }
	if s.hasTasksAhead(n.Name) || len(s.pendingIn(n.Name, isLeftOver)) > 0 {
		return refuse(Conflict, `namespace %s still has tasks of its own: see "farm task list --ns %[1]s"`, n.Name)
	}
	_, r := s.namespaces.planPatch(n, &TaskRecord{Kind: c.Kind, Body: c.Body}, s.Level)
	return r
}

// admitTimer checks a timer of the import c, and gives it the submission and the token with which it begins. The code
// is Duplicate if the farm has the timer already. newID serves if the timer cannot keep its ID.
func (b *batch) admitTimer(x *RestoredTimer, c *Submit, newID, by string) Result {
	s, t := b.s, *x.Task
	if !x.isValid(c.Namespace, s.Level) {
		return refuse(Invalid, "it is no timer of namespace %s", c.Namespace)
	}
	isDue := t.Options == nil || t.Options.At == 0
	old := s.Task(t.ID)
	isSame := old != nil && old.Namespace == t.Namespace && old.Job == "" && old.link() == nil
	isReplaceable := isSame && old.Source() != source.Request && old.Options.queue() == t.Options.queue()
	switch {
	case isSame && !old.State.Final() && (old.Cancelling || s.pending.cancellationOf(old) != nil):
		return crowded("its cancellation has not ended yet: try again")
	case isSame && !old.State.Final(), isSame && old.Attempt > 0 && !isDue:
		return Result{Code: Duplicate}
	case isReplaceable && old.State != Succeeded: // it replaces that record
	case isDue || old != nil || s.steps.hasOpenLoop(t.ID):
		t.ID = newID
	}
	if u := t.Options.unique(); u != nil && s.IsLive(s.UniqueHolder(u.Key)) {
		return Result{Code: Duplicate} // its series goes on
	}
	if b.has(t.ID) || t.ID == c.ID || (t.ID == newID && s.Task(newID) != nil) {
		return refuse(Conflict, "the ID %s is in use", t.ID)
	}
	t.Delay = 1 // so that it is a timer even if it is due
	if x.Name != "" {
		t.tie = &tie{timer: x.Name}
	}
	x.Task = s.withProgram(&t, nil)
	x.By = s.access.ownerOfRestored(x.By, by, s.moment())
	withValidID := *x.Task // a client could not choose the ID of a subtask
	withValidID.ID = c.ID
	r := firstRefusal(s.Permits(by, x.Task), s.submitAllowed(&withValidID, nil, b))
	if r.Code != OK {
		return r
	}
	return b.add(x.Task)
}

// isValid reports whether a task could have set the timer in a namespace.
func (x *RestoredTimer) isValid(namespace string, level uint64) bool {
	t := x.Task
	root, _, _ := strings.Cut(t.ID, "/")
	hasValidID := validID(root, level) && (t.ID == root || derivedFrom(&TaskRecord{ID: root}, t.ID))
	canHaveName := x.Own && x.Subtask && t.callsMethod() && validID(x.Name, level) && t.Options.Unique == nil
	isCode := t.Kind == Run && t.Job == "" && t.Namespace == namespace
	return hasValidID && isCode && (x.Name == "" || canHaveName)
}

// parentIn returns what createTask needs to know about the sender of a timer, or nil. The import takes the place of that task.
func (x *RestoredTimer) parentIn(imported *TaskRecord) *TaskRecord {
	if !x.Subtask {
		return nil
	}
	parent := &TaskRecord{ID: imported.ID, Kind: Run, Submitted: imported.Submitted}
	if x.Own {
		parent.Namespace, parent.Options = imported.Namespace, &TaskOptions{Work: x.Task.Options.workKind().Stated()}
	}
	return parent
}

// ownerOfRestored returns the token of a timer that the token by restores. The timer of a tenant must not get the
// rights of an administrator, so it keeps its token while the farm has that.
func (a *accessControl) ownerOfRestored(earlier, by string, at moment) string {
	client := a.token(by)
	isAdmin := client != nil && client.Unrestricted() && client.May(MayManage).Code == OK
	if _, r := a.tokenOfWork(earlier, at.now, at.level); isAdmin && r.Code == OK {
		return earlier
	}
	return by
}
