package record

import (
	"fmt"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/source"
)

// A timer is a task in a namespace that was submitted with a delay or a start time. A timer can
// outlast the variables for which it was set, so the removal, restore or fork of a namespace must
// cancel them or tell the user about them. A backup of a namespace includes its timers, as values
// of [RestoredTimer].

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

// maxRemarkBytes is the size from which a remark grows no further.
const maxRemarkBytes = 2 << 10

// AddRemark adds a sentence to the result of TimerRemark.
func (t *Task) AddRemark(format string, args ...any) {
	before := t.TimerRemark()
	if len(before) >= maxRemarkBytes {
		return
	}
	text := fmt.Sprintf(format, args...)
	if before != "" {
		text = before + "; " + text
	}
	if len(text) >= maxRemarkBytes {
		text += "; further namespaces can have timers too"
	}
	options := t.EnsureOptions()
	options.Remarks = options.Remarks.withTimers(text)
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
// that step. shift is Counters.Shift, which converts log times to calendar times.
func (t *Task) ForRestore(shift int64) (timer RestoredTimer, ok bool) {
	needsOthers := t.Source() == source.Request || t.Source() == source.Reply || t.Link() != nil
	// A parked task has failed, and awaits a retry.
	isOpen := !t.State.Final() || (t.Parked() && t.IsOwnMessage())
	if !isOpen || !t.EndsWithTimers() || t.Cancelling || needsOthers {
		return RestoredTimer{}, false
	}
	options := &TaskOptions{}
	if t.Options != nil {
		options = t.Options.Clone()
	}
	options.At = 0
	options.Within = 0 // Deadline already has its end
	if !t.hasStarted() && t.NotBefore != 0 {
		options.At = t.NotBefore + shift
	}
	if options.Deadline != 0 {
		options.Deadline += shift
	}
	if !t.Awaiting { // it no longer waits for other tasks
		options.After, options.AfterWhen = nil, 0
	}
	c := &Submit{ID: t.ID, Namespace: t.Namespace, Kind: Run, Body: t.ReadBody(), Timeout: t.Timeout, Retries: t.Retries, Priority: t.Priority, Options: options}
	return RestoredTimer{Task: c, Name: t.Binding().Timer, Subtask: t.isSubtask(), Own: t.IsOwnMessage(), By: t.By}, true
}

func appendRestoredTimers(b []byte, list []RestoredTimer) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, timer := range list {
		b = wire.AppendString(wire.AppendBytes(b, timer.Task.AppendTo(nil)), timer.Name)
		b = wire.AppendBool(b, timer.Subtask)
		b = wire.AppendBool(b, timer.Own)
		b = wire.AppendString(b, timer.By)
	}
	return b
}

// readRestoredTimers returns nil if the list is damaged.
func readRestoredTimers(r *wire.Reader) (list []RestoredTimer) {
	for range r.Count() {
		nested := wire.NewReader(r.Bytes())
		cmdType := nested.Byte()
		if cmdType != cmdSubmit && cmdType != cmdSubmitOptions { // others would allow endless nesting
			return nil
		}
		c, err := DecodeCommandOfType(nested, cmdType)
		if err != nil || nested.Done() != nil {
			return nil
		}
		list = append(list, RestoredTimer{Task: c.(*Submit), Name: r.String(), Subtask: r.Bool(), Own: r.Bool(), By: r.String()})
	}
	return list
}

// IsValid reports whether a task or a client could have set the timer in a namespace. Only a call
// of a method that the namespace has sent to itself, without a unique key, can have a name.
func (rt *RestoredTimer) IsValid(namespace string, level uint64) bool {
	submit := rt.Task
	// The ID of a subtask begins with the ID of its first ancestor and a slash.
	root, _, _ := strings.Cut(submit.ID, "/")
	hasValidID := ValidID(root, level) && (submit.ID == root || DerivedFrom(&Task{ID: root}, submit.ID))
	canHaveName := rt.Own && rt.Subtask && submit.CallsMethod() && ValidID(rt.Name, level) && submit.Options.Unique == nil
	isCode := submit.Kind == Run && submit.Job == "" && submit.Namespace == namespace
	return hasValidID && isCode && (rt.Name == "" || canHaveName)
}

// ParentIn returns a stand-in for the task that has submitted a timer, with the fields that
// State.createTask reads. imported is the task that restores the namespace, and the stand-in gets
// its ID. The result is nil if a client has submitted the timer.
func (rt *RestoredTimer) ParentIn(imported *Task) *Task {
	if !rt.Subtask {
		return nil
	}
	parent := &Task{ID: imported.ID, Kind: Run, Submitted: imported.Submitted}
	if rt.Own {
		parent.Namespace, parent.Options = imported.Namespace, &TaskOptions{Work: rt.Task.Options.WorkKind().Stated()}
	}
	return parent
}
