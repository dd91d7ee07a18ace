package retention

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Named timers and replies are bound to the object that has sent them, which is a namespace with
// methods. Such a task can run only while a record names it:
//
//	ot/<namespace> <name>      the ID of the timer with this name
//	ot/<namespace> /<task>     the ID of a reply
//	on/<namespace>             the number of these records
//
// The record outlasts a failure of its task. So a retry can tell whether the object has replaced
// the timer, or has been removed, in the meantime. State.markReplied has the further rules of
// replies.

// maxBindings is the number of named timers and replies of one namespace. Its removal deletes their
// records together, like its items.
const maxBindings = record.MaxItems

// Bindings reads and writes the records of the bound tasks.
type Bindings struct{ store *Store }

// Bindings returns the bindings of all namespaces.
func (r *Store) Bindings() Bindings { return Bindings{r} }

// Holds reports whether a task is bound, and its object still wants it.
func (l Bindings) Holds(t *record.Task) bool {
	return t.Source().Bound() && l.owner(t.Namespace, t.BindingName()) == t.ID
}

// AwaitsReply reports whether a task is a request whose reply can still run, perhaps after a retry.
func (l Bindings) AwaitsReply(t *record.Task) bool {
	x := t.Binding()
	return t.Source() == source.Request && l.owner(x.Sender, record.ReplyName(x.Reply)) != ""
}

// Count returns the number of named timers and replies of a namespace.
func (l Bindings) Count(namespace string) int {
	n, err := record.ReadNumber(l.store.rec.Get(bindingCountKey(namespace)))
	if err != nil {
		panic("scheduler: number of named timers and replies: " + err.Error())
	}
	return int(n)
}

// owner returns the ID of the task with a name, or "".
func (l Bindings) owner(namespace, name string) string {
	b := l.store.rec.Get(record.BindingKey(namespace, name))
	if b == nil {
		return ""
	}
	return string(b[1:]) // the first byte is the format
}

// Set gives a name to a task, or to none if the ID is empty. It returns the earlier owner, or "".
func (l Bindings) Set(namespace, name, id string) (earlier string) {
	earlier = l.owner(namespace, name)
	n := l.Count(namespace)
	if earlier != "" {
		n--
	}
	if id == "" {
		l.store.rec.Delete(record.BindingKey(namespace, name))
	} else {
		l.store.rec.Put(record.BindingKey(namespace, name), append([]byte{record.RecordVersion}, id...))
		n++
	}
	if n == 0 {
		l.store.rec.Delete(bindingCountKey(namespace))
	} else {
		l.store.rec.Put(bindingCountKey(namespace), wire.AppendUint([]byte{record.RecordVersion}, uint64(n)))
	}
	return earlier
}

// release removes the record of a task that can never run again, if it has one.
func (l Bindings) release(t *record.Task) {
	if l.Holds(t) {
		l.Set(t.Namespace, t.BindingName(), "")
	}
}

// Clear removes the records of a namespace, and reports whether it had any.
func (l Bindings) Clear(namespace string) bool {
	if l.Count(namespace) == 0 {
		return false
	}
	keys := []string{bindingCountKey(namespace)}
	var owners []string
	l.store.rec.Scan(record.BindingKey(namespace, ""), "", func(key string, b []byte) bool {
		keys, owners = append(keys, key), append(owners, string(b[1:]))
		return true
	})
	for _, key := range keys {
		l.store.rec.Delete(key)
	}
	for _, id := range owners {
		// An owed task is a cancelled one for which its object has still waited.
		if t := l.store.task(id); t != nil && t.IsOwed() {
			l.store.announceChange(t)
		}
	}
	return true
}

// MarkEnded marks a finished task if its object has cancelled it. A healthy service has many such
// tasks, and selections leave them out.
func (l Bindings) MarkEnded(t *record.Task) {
	if t.State == record.Cancelled && t.Source().Bound() && !l.Holds(t) {
		t.Options.Binding.Ended = true
	}
}

func bindingCountKey(namespace string) string { return "on/" + namespace }

// Only the report of a method makes a task a named timer, a request or a reply. No encoding of a
// Submit has these parts, so no client, schedule, cell or handler can forge a reply.

// BoundSubmits checks the timers and replies of a report, and returns its submissions with their
// bindings.
func (r *Store) BoundSubmits(t *record.Task, c *record.Complete, level uint64) ([]*record.Submit, record.Result) {
	switch {
	case !c.HasBindings():
		return c.Submits, record.Result{Code: record.OK}
	// Only a transaction has an Access.
	case level < since.BoundMessages || !t.CallsMethod() || c.Access != nil:
		return nil, record.Refuse(record.Invalid, "only methods have named timers and replies, from feature level %d on", since.BoundMessages)
	case max(len(c.Timers), len(c.Submits)) > record.SubmitLimit(level):
		return nil, record.Refuse(record.Limit, "the method has more than %d messages or changes of timers, which is the limit", record.SubmitLimit(level))
	}
	submits, added := slices.Clone(c.Submits), len(c.Replies)
	for _, x := range c.Timers {
		if !record.ValidID(x.Name, level) {
			return nil, record.Refuse(record.Invalid, "%.200q is no valid name of a timer", x.Name)
		}
		// A name without a task cancels the timer.
		if x.Task == "" {
			continue
		}
		if timer := bindSubmit(t, submits, x.Task, &record.Binding{Timer: x.Name}); timer == nil || timer.Namespace != t.Namespace {
			return nil, record.Refuse(record.Invalid, "the timer %s must call a method in its own namespace, without an ID or a unique key", x.Name)
		}
		if r.Bindings().owner(t.Namespace, x.Name) == "" {
			added++
		}
	}
	for _, id := range c.Replies {
		if !bindReply(t, submits, id) {
			return nil, record.Refuse(record.Invalid, "task %.200s is no reply to a request of the same method", id)
		}
	}
	if r.Bindings().Count(t.Namespace)+added > maxBindings {
		return nil, record.Refuse(record.Limit, "namespace %s would have more than %d named timers and open requests, which is the limit", t.Namespace, maxBindings)
	}
	return submits, record.Result{Code: record.OK}
}

// bindSubmit replaces a submission by a copy with a binding, and returns that copy, or nil if the
// submission cannot have the binding. A submission with a chosen ID or a unique key might create no
// task.
func bindSubmit(parent *record.Task, submits []*record.Submit, id string, x *record.Binding) *record.Submit {
	i := slices.IndexFunc(submits, func(c *record.Submit) bool { return c.ID == id })
	if i < 0 || !record.DerivedFrom(parent, id) {
		return nil
	}
	c := *submits[i]
	if !c.CallsMethod() || c.Binding != nil || c.Options.Unique != nil {
		return nil
	}
	c.Binding, submits[i] = x, &c
	return &c
}

// bindReply binds a reply and its request to each other, and reports whether both are valid.
func bindReply(parent *record.Task, submits []*record.Submit, id string) bool {
	reply := bindSubmit(parent, submits, id, &record.Binding{})
	if reply == nil || reply.Namespace != parent.Namespace {
		return false
	}
	if len(reply.Options.After) != 1 || reply.Options.AfterWhen != record.AllFinished {
		return false
	}
	reply.Binding.Request = reply.Options.After[0]
	return bindSubmit(parent, submits, reply.Binding.Request, &record.Binding{Reply: id, Sender: parent.Namespace}) != nil
}

// WithoutMovedTimers returns the subtasks of a task except those that replace a waiting timer, and
// so need no further memory.
func (r *Store) WithoutMovedTimers(t *record.Task, children []*record.Submit) []*record.Submit {
	return slices.DeleteFunc(slices.Clone(children), func(c *record.Submit) bool {
		if c.Binding == nil || c.Binding.Timer == "" {
			return false
		}
		earlier := r.live.Tasks.Live(r.Bindings().owner(t.Namespace, c.Binding.Timer))
		return earlier != nil && earlier != t
	})
}

// RecordBindings stores the timers and replies of a successful report, and returns the IDs of the
// timers that have lost their names. It comes before the creation of the subtasks, because a
// request can expire at once.
func (r *Store) RecordBindings(t *record.Task, c *record.Complete) (replaced []string) {
	r.Bindings().release(t)
	for _, id := range c.Replies {
		r.Bindings().Set(t.Namespace, record.ReplyName(id), id)
	}
	for _, x := range c.Timers {
		if earlier := r.Bindings().Set(t.Namespace, x.Name, x.Task); earlier != "" {
			replaced = append(replaced, earlier)
		}
	}
	return replaced
}

// BindingAllowsRetry checks that a retry brings back no timer that its object has ended, and
// contradicts no reply.
func (r *Store) BindingAllowsRetry(t *record.Task) record.Result {
	switch x := t.Binding(); {
	case x.Replied:
		return record.Refuse(record.Conflict, "the reply %s has told the sender how task %s has ended: only the sender can ask again", x.Reply, t.ID)
	case t.Source() == source.NamedTimer && !r.Bindings().Holds(t):
		return record.Refuse(record.Conflict, `the timer %s of namespace %s was replaced or ended, so task %s must not run: use "farm task remove %[3]s"`, x.Timer, t.Namespace, t.ID)
	case t.Source() == source.Reply && !r.Bindings().Holds(t):
		return record.Refuse(record.Conflict, `namespace %s was removed, so the reply %s must not run: use "farm task remove %[2]s"`, t.Namespace, t.ID)
	case t.Source() == source.Reply && r.live.Tasks.Live(x.Request) == nil && !r.live.Tasks.HasOutcomeFor(t):
		return record.Refuse(record.Conflict, `task %s is the reply to task %s: retry or remove that task first, see "farm task show %[2]s"`, t.ID, x.Request)
	}
	return record.Result{Code: record.OK}
}

// IsReplyToRemoved reports whether a failed task is the reply to an object that has been removed.
// It must never run, so a step that waited for its retry could never continue.
func (r *Store) IsReplyToRemoved(t *record.Task) bool {
	return t.Source() == source.Reply && !r.Bindings().Holds(t)
}

// KeptForReply reports whether a finished task has an outcome that its reply has yet to read.
func (r *Store) KeptForReply(t *record.Task) bool {
	hasOutcome := t.State == record.Succeeded || t.Binding().Replied
	return hasOutcome && r.Bindings().AwaitsReply(t)
}
