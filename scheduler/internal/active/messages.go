package active

import (
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Messages has the live calls of methods that other tasks have submitted, by their namespaces.
// Unlike a namespace queue, it includes the timers. The order within a namespace differs between
// replicas, so a rule must sort them.
type Messages struct{ byNamespace map[string][]*record.Task }

// NewMessages returns an empty table.
func NewMessages() Messages { return Messages{map[string][]*record.Task{}} }

// Add enters a live call of a method, unless a client has submitted it.
func (l Messages) Add(t *record.Task) {
	if t.Parent == "" {
		return
	}
	t.Options.MessageIndex = int32(len(l.byNamespace[t.Namespace]))
	l.byNamespace[t.Namespace] = append(l.byNamespace[t.Namespace], t)
}

// EndCall removes a task that ends, and takes its deployment from it. It does nothing unless the
// task calls a method.
func (l Messages) EndCall(t *record.Task) {
	if t.CallsMethod() {
		t.Options.Deployment = nil
		l.remove(t)
	}
}

func (l Messages) remove(t *record.Task) {
	if t.Parent == "" {
		return
	}
	list := l.byNamespace[t.Namespace]
	last := len(list) - 1
	if last == 0 {
		delete(l.byNamespace, t.Namespace)
		return
	}
	// The last message takes the place of the removed one.
	list[t.Options.MessageIndex] = list[last]
	list[last].Options.MessageIndex = t.Options.MessageIndex
	list[last] = nil
	l.byNamespace[t.Namespace] = list[:last]
}

// In returns the messages to a namespace. The caller must not change the list.
func (l Messages) In(namespace string) []*record.Task { return l.byNamespace[namespace] }

// OtherTimers has the timers and own messages that Messages lacks, by their namespaces: cells,
// and the calls of clients. The order differs between replicas, and a task can stay after it has
// ceased to be a timer.
type OtherTimers struct{ byNamespace map[string][]*record.Task }

// NewOtherTimers returns an empty table.
func NewOtherTimers() OtherTimers { return OtherTimers{map[string][]*record.Task{}} }

// Add enters a task that becomes live, if it is such a timer or message.
func (l OtherTimers) Add(t *record.Task) {
	isMessage := t.Parent != "" && t.CallsMethod()
	if t.EndsWithTimers() && !isMessage {
		l.byNamespace[t.Namespace] = append(l.byNamespace[t.Namespace], t)
		t.TimerPlace = int32(len(l.byNamespace[t.Namespace]))
	}
}

// Remove takes a task out of the table, if it is there.
func (l OtherTimers) Remove(t *record.Task) {
	// TimerPlace is 1 + the index of the task in its list, or 0 if it is in none.
	if t.TimerPlace == 0 {
		return
	}
	list := l.byNamespace[t.Namespace]
	last := len(list) - 1
	list[t.TimerPlace-1] = list[last]
	list[last].TimerPlace = t.TimerPlace
	list[last], t.TimerPlace = nil, 0
	l.byNamespace[t.Namespace] = list[:last]
	if last == 0 {
		delete(l.byNamespace, t.Namespace)
	}
}

// In returns the timers of a namespace. The caller must not change the list.
func (l OtherTimers) In(namespace string) []*record.Task { return l.byNamespace[namespace] }

// OwnRemovalAllowed checks a report that removes the namespace n of its task. n can be nil.
func (l Tasks) OwnRemovalAllowed(c *record.Complete, n *record.Namespace, level uint64) record.Result {
	byMethod := n != nil && l.byID[c.Task].CallsMethod()
	if level < since.Deployments || !byMethod || !c.Delta.Empty() {
		return record.Refuse(record.Invalid, "only a method can remove its namespace, instead of changing it")
	}
	return record.Result{Code: record.OK}
}

// HasOutcomeFor reports whether the request of a reply can never run again.
func (l Tasks) HasOutcomeFor(reply *record.Task) bool {
	request := l.Find(reply.Binding().Request)
	return request == nil || request.State == record.Succeeded || request.Binding().Replied
}

// A task can succeed long before the messages that it has sent. A client that reads the namespaces
// in between would miss their changes, and would never learn of a message that fails. So each
// message stores its origin: the ID of the client's task that has caused it, directly or through
// other messages.
//
// Suppose that a client submits task a, which sends a/1, which sends a/1/1. Both messages have the
// origin a. The client calls MessagesFrom until no message with that origin is live, and gets the
// failed ones with the answer.
//
// A timer has no origin, and neither have its subtasks: the client would wait for ever for a timer
// that sets itself again. A job could not replace the origin, because it has one program and takes
// no methods.
//
// OrderedTasks counts the live messages of each origin. Two records list a failed or cancelled
// message for as long as the farm keeps it:
//
//	go/<origin> <inverted order>       its ID
//	gn/<namespace> <inverted order>    the same

// CountMessage adds by, which is 1 or -1, to the live messages with the origin of a task. Add and
// Remove call it. A rule needs it only if it changes the origin of a live task.
func (l *OrderedTasks) CountMessage(t *record.Task, by int) {
	origin := t.Origin()
	if origin == "" {
		return
	}
	if l.byOrigin == nil {
		l.byOrigin = map[string]int{}
	}
	l.byOrigin[origin] += by
	if l.byOrigin[origin] == 0 {
		delete(l.byOrigin, origin)
	}
}

// MessagesFrom returns the number of live messages with an origin.
func (l *OrderedTasks) MessagesFrom(origin string) int { return l.byOrigin[origin] }

// dismissMessage takes a message out of its step, just before its object, the namespace whose
// method it calls, cancels it by removing itself. As a failure, it would stop the step although the
// program has worked as written. A resumption would then create the object again, or wait for a
// reply that must never run.
func (l *OrderedTasks) dismissMessage(t *record.Task, level uint64) {
	if level < since.RecordedSteps {
		return
	}
	l.CountMessage(t, -1)
	t.Options.Origin = ""
	if k := t.Link(); k != nil {
		k.Dismissed = true
	}
}

// FailedMessages returns at most limit messages that are listed under a prefix, the newest first.
// The list can outlive the task or namespace that it is about. If a namespace is removed and
// created again, for example, the old failures do not concern the new one. So the result ends
// before the first message for which isOutdated is true.
func (l Tasks) FailedMessages(prefix string, limit int, isOutdated func(*record.Task) bool) (list []*record.Task) {
	if limit <= 0 {
		return nil
	}
	var ids []string
	l.rec.Scan(prefix, "", func(_ string, b []byte) bool {
		// The first byte is the format.
		ids = append(ids, string(b[1:]))
		return len(ids) < limit
	})
	for _, id := range ids {
		t := l.Find(id)
		if isOutdated(t) {
			break
		}
		list = append(list, t)
	}
	return list
}
