package active

import (
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A message is a task that another task has submitted to a namespace, and a timer is a task in a
// namespace that waits for its start time. The removal of a namespace must find such tasks, even if
// they are not in its queue yet. Messages and OtherTimers list them. The rest of this file lets a
// client wait for the messages that its task has caused.

// Messages has the live calls of methods that other tasks have submitted, by their namespaces.
// Unlike a namespace queue, it includes the timers. The order within a namespace differs between
// replicas, so a rule must sort them.
type Messages struct{ byNamespace map[string][]*record.Task }

// NewMessages returns an empty table.
func NewMessages() Messages { return Messages{byNamespace: map[string][]*record.Task{}} }

// Add enters a live call of a method, unless a client has submitted it.
func (m Messages) Add(task *record.Task) {
	if task.Parent == "" {
		return
	}
	task.Options.MessageIndex = int32(len(m.byNamespace[task.Namespace]))
	m.byNamespace[task.Namespace] = append(m.byNamespace[task.Namespace], task)
}

// EndCall removes a task that ends, and clears the deployment in its options. It does nothing
// unless the task calls a method.
func (m Messages) EndCall(task *record.Task) {
	if task.CallsMethod() {
		task.Options.Deployment = nil
		m.remove(task)
	}
}

func (m Messages) remove(task *record.Task) {
	if task.Parent == "" { // Add has left out the call of a client
		return
	}
	list := m.byNamespace[task.Namespace]
	last := len(list) - 1
	if last == 0 {
		delete(m.byNamespace, task.Namespace)
		return
	}
	// The last message takes the place of the removed one.
	list[task.Options.MessageIndex] = list[last]
	list[last].Options.MessageIndex = task.Options.MessageIndex
	list[last] = nil
	m.byNamespace[task.Namespace] = list[:last]
}

// In returns the messages to a namespace. The caller must not change the list.
func (m Messages) In(namespace string) []*record.Task { return m.byNamespace[namespace] }

// OtherTimers has the timers that Messages lacks, by their namespaces: those that are cells, and
// the calls of clients. It also has the cells that a namespace has sent to itself, which could set
// the next timer. The order differs between replicas, and a task can stay after it has ceased to be
// a timer.
type OtherTimers struct{ byNamespace map[string][]*record.Task }

// NewOtherTimers returns an empty table.
func NewOtherTimers() OtherTimers { return OtherTimers{byNamespace: map[string][]*record.Task{}} }

// Add enters a task that becomes live, if it belongs in the table.
func (o OtherTimers) Add(task *record.Task) {
	isInMessages := task.Parent != "" && task.CallsMethod()
	if task.EndsWithTimers() && !isInMessages {
		o.byNamespace[task.Namespace] = append(o.byNamespace[task.Namespace], task)
		// TimerPlace is 1 + the index of the task in its list, or 0 if it is in none.
		task.TimerPlace = int32(len(o.byNamespace[task.Namespace]))
	}
}

// Remove takes a task out of the table, if it is there.
func (o OtherTimers) Remove(task *record.Task) {
	if task.TimerPlace == 0 {
		return
	}
	// The last task takes the place of the removed one.
	list := o.byNamespace[task.Namespace]
	last := len(list) - 1
	list[task.TimerPlace-1] = list[last]
	list[last].TimerPlace = task.TimerPlace
	list[last] = nil
	task.TimerPlace = 0
	o.byNamespace[task.Namespace] = list[:last]
	if last == 0 {
		delete(o.byNamespace, task.Namespace)
	}
}

// In returns the timers of a namespace. The caller must not change the list.
func (o OtherTimers) In(namespace string) []*record.Task { return o.byNamespace[namespace] }

// OwnRemovalAllowed checks a report that removes the namespace of its own task. ns is that
// namespace, or nil.
func (ts Tasks) OwnRemovalAllowed(report *record.Complete, ns *record.Namespace, level uint64) record.Result {
	byMethod := ns != nil && ts.byID[report.Task].CallsMethod()
	if level < since.Deployments || !byMethod || !report.Delta.Empty() {
		return record.Refuse(record.Invalid, "only a method can remove its namespace, instead of changing it")
	}
	return record.Result{Code: record.OK}
}

// HasOutcomeFor reports whether the outcome that a reply brings to its sender is final, because the
// request can never run again: it is removed, has succeeded, or has been replied to.
func (ts Tasks) HasOutcomeFor(reply *record.Task) bool {
	request := ts.Find(reply.Binding().Request)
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
// that sets itself again.
//
// OrderedTasks counts the live messages of each origin. Two records have the ID of a failed or
// cancelled message, for as long as the farm keeps that message. The inverted order lets a scan
// find the newest first:
//
//	go/<origin> <inverted order>
//	gn/<namespace> <inverted order>

// CountMessage adds delta, which is 1 or -1, to the number of live messages with the origin of a
// task. Add and Remove call it. A rule needs it only if it changes the origin of a live task.
func (o *OrderedTasks) CountMessage(task *record.Task, delta int) {
	origin := task.Origin()
	if origin == "" {
		return
	}
	if o.byOrigin == nil {
		o.byOrigin = map[string]int{}
	}
	record.AddToCount(o.byOrigin, origin, delta)
}

// MessagesFrom returns the number of live messages with an origin.
func (o *OrderedTasks) MessagesFrom(origin string) int { return o.byOrigin[origin] }

// dismissMessage takes a message away from its origin and its step, just before it is cancelled
// because a method has removed its own namespace. Otherwise the message would count as a failure
// and stop the step, although the program has worked as written. A resumption would then create the
// namespace again, or wait for a reply that must never run.
func (o *OrderedTasks) dismissMessage(task *record.Task, level uint64) {
	if level < since.RecordedSteps {
		return
	}
	o.CountMessage(task, -1)
	task.Options.Origin = ""
	if link := task.Link(); link != nil {
		link.Dismissed = true
	}
}

// FailedMessages returns at most limit failed or cancelled messages, the newest first. The prefix
// is a result of record.FailuresFrom or record.FailuresIn. The list can outlive the task or
// namespace that it is about. If a namespace is removed and created again, for example, the old
// failures do not concern the new one. So the result ends before the first message for which
// isOutdated is true.
func (ts Tasks) FailedMessages(prefix string, limit int, isOutdated func(*record.Task) bool) (list []*record.Task) {
	if limit <= 0 {
		return nil
	}
	var ids []string
	ts.rec.Scan(prefix, "", func(_ string, b []byte) bool {
		// The first byte is the format.
		ids = append(ids, string(b[1:]))
		return len(ids) < limit
	})
	for _, id := range ids {
		task := ts.Find(id)
		if isOutdated(task) {
			break
		}
		list = append(list, task)
	}
	return list
}
