package scheduler

import (
	"farm/internal/work/source"
)

// messageList has the live calls of methods that other tasks have submitted, by their namespaces. Unlike a line, it includes
// the timers. The order within a namespace differs between replicas, so a rule must sort them.
type messageList map[string][]*TaskRecord

func (l messageList) add(t *TaskRecord) {
	if t.Parent == "" {
		return
	}
	t.Options.messageIndex = int32(len(l[t.Namespace]))
	l[t.Namespace] = append(l[t.Namespace], t)
}

func (l messageList) remove(t *TaskRecord) {
	if t.Parent == "" {
		return
	}
	list := l[t.Namespace]
	last := len(list) - 1
	if last == 0 {
		delete(l, t.Namespace)
		return
	}
	list[t.Options.messageIndex] = list[last]
	list[last].Options.messageIndex = t.Options.messageIndex
	list[last] = nil
	l[t.Namespace] = list[:last]
}

// markOwnMessage marks a new subtask if a task sends it to its own namespace. The record of the parent expires long before
// a yearly timer, so it cannot tell that later.
func (d *namespaceStore) markOwnMessage(t, parent *TaskRecord, level uint64) {
	if t.Namespace == "" || t.Namespace != parent.Namespace {
		return
	}
	betweenMethods := t.callsMethod() && parent.callsMethod()
	if (level >= Deployments && betweenMethods) || (level >= endedTimers && t.Job == "") {
		t.options().ownMessage = true
	}
	if level >= finalAnswers && betweenMethods && d.stamp(t.Namespace).Version > 0 {
		t.Options.caller |= callerHasItems
	}
}

// outlastsObject reports whether an object has sent a task to itself, and has been removed since. An object that has never
// had items looks like a removed one, so the task records that difference.
func (d *namespaceStore) outlastsObject(t *TaskRecord) bool {
	n := d.get(t.Namespace)
	isTheSame := n != nil && n.Exists() && n.Created <= t.Submitted
	return t.callerIs(callerHasItems) && !isTheSame
}

// ownRemovalAllowed checks a report that removes the namespace n of its task. n can be nil.
func (l taskTable) ownRemovalAllowed(c *Complete, n *NamespaceRecord, level uint64) Result {
	byMethod := n != nil && l.byID[c.Task].callsMethod()
	if level < Deployments || !byMethod || !c.Delta.Empty() {
		return refuse(Invalid, "only a method can remove its namespace, instead of changing it")
	}
	return Result{Code: OK}
}

// removeOwnNamespace removes the namespace of a method that has just succeeded, with the messages that the namespace has sent to
// itself. The other tasks continue in an empty namespace, as after a task of the kind Drop.
func (s *State) removeOwnNamespace(t *TaskRecord) {
	s.retention.ties().clear(t.Namespace) // their live tasks are among its own messages
	n := s.namespaces.get(t.Namespace)
	if n == nil { // it has never had an item, and no task waits there
		return
	}
	for n.running > 0 { // they build on the holder's copy
		s.revoke(n.tasks[n.running-1])
	}
	s.clearNamespace(n, t)
	n.Created = s.Clock // of the next namespace with this name, if the record stays
	removal := pendingEvent{name: n.Name, remover: t.ID}
	s.cancelCalls(removal, removal.tasksIn(s.messages, s.otherTimers))
	s.enqueueNamespace(n)
	s.removeIfUnused(n)
	s.access.auditDrop(t, n.Name, s.moment())
}

// StartsInOrder reports whether a client has submitted a task to run at once, so that no later task of its namespace
// has run before it. No rule depends on it.
func (t *TaskRecord) StartsInOrder() bool {
	return t.Source() == source.Client && len(t.timing().After) == 0 && t.timing().retryID == nil
}

// comparedMessages is the number of messages that OtherCode examines.
const comparedMessages = 16

// OtherCode returns the ID of a message with another program that waits in the namespace of a client's call, or "".
func (s *State) OtherCode(t *TaskRecord) string {
	if !t.callsMethod() || t.Parent != "" || t.Deployment() != nil {
		return ""
	}
	messages := s.messages[t.Namespace]
	for _, x := range messages[:min(len(messages), comparedMessages)] {
		if !isSameProgram(x.Options.Attached.Program, t.Options.Attached.Program) {
			return x.ID
		}
	}
	return ""
}
