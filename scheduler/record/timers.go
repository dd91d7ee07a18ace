package record

import (
	"fmt"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/source"
)

// IsTimerOfNamespace reports whether a live task is a timer of its namespace. The tasks of jobs are
// not, because they end with their job.
func (t *Task) IsTimerOfNamespace() bool {
	return t.Namespace != "" && t.Job == "" && t.Kind == Run && t.StartsLate()
}

// IsOwnMessage reports whether a namespace has sent the task to itself.
func (t *Task) IsOwnMessage() bool { return t.Options != nil && t.Options.OwnMessage }

// EndsWithTimers reports whether a Drop that cancels the timers of a task's namespace cancels the
// task. A message of an object to itself could set the next timer.
func (t *Task) EndsWithTimers() bool { return t.IsTimerOfNamespace() || t.IsOwnMessage() }

// TimerRemark returns the text for people that a removal, restore or fork of a namespace has left
// about timers and open requests, or "".
func (t *Task) TimerRemark() string {
	if t.Options == nil || t.Options.Remarks.Get().timers == nil {
		return ""
	}
	return *t.Options.Remarks.timers
}

// maxRemarkBytes is the size from which a remark names no further namespace.
const maxRemarkBytes = 2 << 10

// AddRemark adds a sentence to the result of TimerRemark.
func (t *Task) AddRemark(format string, args ...any) {
	before, text := t.TimerRemark(), fmt.Sprintf(format, args...)
	if len(before) >= maxRemarkBytes {
		return
	}
	if before != "" {
		text = before + "; " + text
	}
	if len(text) >= maxRemarkBytes {
		text += "; further namespaces can have timers too"
	}
	o := t.EnsureOptions()
	o.Remarks = o.Remarks.withTimers(text)
}

// RestoredTimer is a timer, or a waiting message of a namespace to itself, from a backup.
type RestoredTimer struct {
	// Task has no start time if the timer has become due since the backup, and must run
	// nevertheless.
	Task    *Submit
	Name    string // of a named timer
	Subtask bool   // a task has submitted it
	Own     bool   // that task has run in the same namespace
	By      string // its token; counts only for an administrator
}

// ForRestore returns a task as a timer of a backup, or false if a restore of its namespace does not
// bring it back. A failed message of the namespace to itself counts as due, because only its retry
// continues its series. Requests and replies need their other half, and the messages of a step need
// that step. shift is State.Shift, which converts log times to calendar times.
func (t *Task) ForRestore(shift int64) (RestoredTimer, bool) {
	needsOthers := t.Source() == source.Request || t.Source() == source.Reply || t.Link() != nil
	// A parked task has failed, and awaits a retry.
	isOpen := !t.State.Final() || (t.Parked() && t.IsOwnMessage())
	if !isOpen || !t.EndsWithTimers() || t.Cancelling || needsOthers {
		return RestoredTimer{}, false
	}
	o := &TaskOptions{}
	if t.Options != nil {
		o = t.Options.Clone()
	}
	o.At, o.Within = 0, 0 // Deadline has the end of Within
	if t.Attempt == 0 && t.NotBefore != 0 {
		o.At = t.NotBefore + shift
	}
	if o.Deadline != 0 {
		o.Deadline += shift
	}
	if !t.Awaiting { // it no longer waits for other tasks
		o.After, o.AfterWhen = nil, 0
	}
	c := &Submit{ID: t.ID, Namespace: t.Namespace, Kind: Run, Body: t.ReadBody(), Timeout: t.Timeout, Retries: t.Retries, Priority: t.Priority, Options: o}
	return RestoredTimer{Task: c, Name: t.Binding().Timer, Subtask: t.Parent != "", Own: t.IsOwnMessage(), By: t.By}, true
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
		c, err := DecodeCommandOfType(in, kind)
		if err != nil || in.Done() != nil {
			return nil
		}
		list = append(list, RestoredTimer{Task: c.(*Submit), Name: r.String(), Subtask: r.Bool(), Own: r.Bool(), By: r.String()})
	}
	return list
}

// IsValid reports whether a task could have set the timer in a namespace.
func (x *RestoredTimer) IsValid(namespace string, level uint64) bool {
	t := x.Task
	root, _, _ := strings.Cut(t.ID, "/")
	hasValidID := ValidID(root, level) && (t.ID == root || DerivedFrom(&Task{ID: root}, t.ID))
	canHaveName := x.Own && x.Subtask && t.CallsMethod() && ValidID(x.Name, level) && t.Options.Unique == nil
	isCode := t.Kind == Run && t.Job == "" && t.Namespace == namespace
	return hasValidID && isCode && (x.Name == "" || canHaveName)
}

// ParentIn returns a stand-in for the task that has submitted a timer, with the fields that
// State.createTask reads. The task of the import gives it its ID. The result is nil if a client has
// submitted the timer.
func (x *RestoredTimer) ParentIn(imported *Task) *Task {
	if !x.Subtask {
		return nil
	}
	parent := &Task{ID: imported.ID, Kind: Run, Submitted: imported.Submitted}
	if x.Own {
		parent.Namespace, parent.Options = imported.Namespace, &TaskOptions{Work: x.Task.Options.WorkKind().Stated()}
	}
	return parent
}
