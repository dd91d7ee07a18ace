package active

import (
	"bytes"
	"cmp"
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// HasWorkOf reports whether a task has the same code and input as a submission.
func (l *Deployments) HasWorkOf(t *record.Task, c *record.Submit) bool {
	return t.Kind == c.Kind && t.Namespace == c.Namespace && bytes.Equal(t.ReadBody(), c.Body) && l.SameKindAndFiles(c, t.Options)
}

// SameKindAndFiles compares a submission with the options of another task in its namespace. The
// deployment chooses the code of its calls, so only their arguments count.
func (l *Deployments) SameKindAndFiles(c *record.Submit, other *record.TaskOptions) bool {
	asked, had := c.Options.AttachedOrNil(), other.AttachedOrNil()
	if l.For(c) != nil {
		asked, had = asked.OnlyInput(), had.OnlyInput()
	}
	return c.Options.WorkKind().Stated() == other.WorkKind().Stated() && record.SameAttachments(asked, had)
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
// OrderedTasks counts the live messages of each origin. Two records list a failed or cancelled message
// for as long as the farm keeps it:
//
//	go/<origin> <inverted order>       its ID
//	gn/<namespace> <inverted order>    the same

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

// dismissMessage takes a message out of its step, just before its object cancels it by removing
// itself. As a failure, it would stop the step although the program has worked as written. A
// resumption would then create the object again, or wait for a reply that must never run.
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

// Messages has the live calls of methods that other tasks have submitted, by their namespaces.
// Unlike a namespace queue, it includes the timers. The order within a namespace differs between
// replicas, so a rule must sort them.
type Messages struct{ byNamespace map[string][]*record.Task }

func (l Messages) Add(t *record.Task) {
	if t.Parent == "" {
		return
	}
	t.Options.MessageIndex = int32(len(l.byNamespace[t.Namespace]))
	l.byNamespace[t.Namespace] = append(l.byNamespace[t.Namespace], t)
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
	list[t.Options.MessageIndex] = list[last]
	list[last].Options.MessageIndex = t.Options.MessageIndex
	list[last] = nil
	l.byNamespace[t.Namespace] = list[:last]
}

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

// WaitAgain undoes Dependencies.Take for a reply.
func (d *Dependencies) WaitAgain(reply *record.Task) {
	id := reply.Binding().Request
	i, _ := slices.BinarySearchFunc(d.waiting[id], reply, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	d.waiting[id] = slices.Insert(d.waiting[id], i, reply)
}
