package retention

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Named timers and replies are bound to the object that has sent them, which is a namespace with
// methods. Such a task can run only while a record, its binding, names it:
//
//	ot/<namespace> <name>      the ID of the timer with this name
//	ot/<namespace> /<task>     the ID of a reply
//	on/<namespace>             the number of these records
//
// The record outlasts a failure of its task. So a retry can tell whether the object has replaced
// the timer, or has been removed, in the meantime. State.markReplied has the further rules of
// replies. Bindings are in this package because a finished task must stay while its object wants
// it.

// maxBindings is the limit of named timers and replies of one namespace. The removal of the
// namespace deletes their records in one log entry, like its items, so the same limit applies.
const maxBindings = record.MaxItems

// Bindings reads and writes the records of the bound tasks.
type Bindings struct{ store *Store }

// Bindings returns the bindings of all namespaces.
func (r *Store) Bindings() Bindings { return Bindings{r} }

// Holds reports whether a task is bound, and its object still wants it.
func (b Bindings) Holds(task *record.Task) bool {
	return task.Source().Bound() && b.boundID(task.Namespace, task.BindingName()) == task.ID
}

// AwaitsReply reports whether a task is a request whose reply can still run, perhaps after a retry.
func (b Bindings) AwaitsReply(task *record.Task) bool {
	binding := task.Binding()
	return task.Source() == source.Request && b.boundID(binding.Sender, record.ReplyName(binding.Reply)) != ""
}

// Count returns the number of named timers and replies of a namespace.
func (b Bindings) Count(namespace string) int {
	count, err := record.ReadNumber(b.store.rec.Get(bindingCountKey(namespace)))
	if err != nil {
		panic("scheduler: number of named timers and replies: " + err.Error())
	}
	return int(count)
}

// boundID returns the ID of the task that a name is bound to, or "".
func (b Bindings) boundID(namespace, name string) string {
	value := b.store.rec.Get(record.BindingKey(namespace, name))
	if value == nil {
		return ""
	}
	return decodeID(value)
}

// Set binds a name to a task, or to none if the ID is empty. It returns the ID of the task that had
// the name, or "".
func (b Bindings) Set(namespace, name, id string) (earlierID string) {
	rec := b.store.rec
	earlierID = b.boundID(namespace, name)
	count := b.Count(namespace)
	if earlierID != "" {
		count--
	}
	if id == "" {
		rec.Delete(record.BindingKey(namespace, name))
	} else {
		rec.Put(record.BindingKey(namespace, name), encodeID(id))
		count++
	}
	if count == 0 {
		rec.Delete(bindingCountKey(namespace))
	} else {
		rec.Put(bindingCountKey(namespace), wire.AppendUint([]byte{record.RecordVersion}, uint64(count)))
	}
	return earlierID
}

// release removes the binding of a task that can never run again, if it has one.
func (b Bindings) release(task *record.Task) {
	if b.Holds(task) {
		b.Set(task.Namespace, task.BindingName(), "")
	}
}

// Clear removes the bindings of a namespace, and reports whether it had any.
func (b Bindings) Clear(namespace string) bool {
	if b.Count(namespace) == 0 {
		return false
	}
	keys := []string{bindingCountKey(namespace)}
	var boundIDs []string
	b.store.rec.Scan(record.BindingKey(namespace, ""), "", func(key string, value []byte) bool {
		keys = append(keys, key)
		boundIDs = append(boundIDs, decodeID(value))
		return true
	})
	for _, key := range keys {
		b.store.rec.Delete(key)
	}
	for _, id := range boundIDs {
		// An owed task is a cancelled one for which its object has waited until now.
		if task := b.store.task(id); task != nil && task.IsOwed() {
			b.store.announceChange(task)
		}
	}
	return true
}

// MarkEnded marks a finished task if its own object has cancelled it, for example by replacing a
// timer. A healthy service has many such tasks, and selections of tasks leave them out.
func (b Bindings) MarkEnded(task *record.Task) {
	if task.State == record.Cancelled && task.Source().Bound() && !b.Holds(task) {
		task.Options.Binding.Ended = true
	}
}

func bindingCountKey(namespace string) string { return "on/" + namespace }

// Only the report of a method makes a task a named timer, a request or a reply. No encoding of a
// Submit has these parts, so no client, schedule, cell or handler can forge a reply.

// SubmitsWithBindings checks the timers and replies in the report of a task, and returns the report's
// submissions with their bindings.
func (r *Store) SubmitsWithBindings(task *record.Task, report *record.Complete, level uint64) ([]*record.Submit, record.Result) {
	isTransaction := report.Access != nil
	switch {
	case !report.HasBindings():
		return report.Submits, record.Result{Code: record.OK}
	case level < since.BoundMessages || !task.CallsMethod() || isTransaction:
		return nil, record.Refuse(record.Invalid, "only methods have named timers and replies, from feature level %d on", since.BoundMessages)
	case max(len(report.Timers), len(report.Submits)) > record.SubmitLimit(level):
		return nil, record.Refuse(record.Limit, "the method has more than %d messages or changes of timers, which is the limit", record.SubmitLimit(level))
	}
	submits := slices.Clone(report.Submits)
	newBindings := len(report.Replies)
	for _, timer := range report.Timers {
		if !record.ValidID(timer.Name, level) {
			return nil, record.Refuse(record.Invalid, "%.200q is no valid name of a timer", timer.Name)
		}
		// A name without a task cancels the timer.
		if timer.Task == "" {
			continue
		}
		submit := bindSubmit(task, submits, timer.Task, &record.Binding{Timer: timer.Name})
		if submit == nil || submit.Namespace != task.Namespace {
			return nil, record.Refuse(record.Invalid, "the timer %s must call a method in its own namespace, without an ID or a unique key", timer.Name)
		}
		if r.Bindings().boundID(task.Namespace, timer.Name) == "" {
			newBindings++
		}
	}
	for _, id := range report.Replies {
		if !bindReply(task, submits, id) {
			return nil, record.Refuse(record.Invalid, "task %.200s is no reply to a request of the same method", id)
		}
	}
	if r.Bindings().Count(task.Namespace)+newBindings > maxBindings {
		return nil, record.Refuse(record.Limit, "namespace %s would have more than %d named timers and open requests, which is the limit", task.Namespace, maxBindings)
	}
	return submits, record.Result{Code: record.OK}
}

// bindSubmit replaces the submission with an ID by a copy that has a binding, and returns that
// copy. It returns nil unless the submission is the call of a method that surely creates a task.
// With a chosen ID or a unique key, an existing task could answer it instead.
func bindSubmit(parent *record.Task, submits []*record.Submit, id string, binding *record.Binding) *record.Submit {
	i := slices.IndexFunc(submits, func(s *record.Submit) bool { return s.ID == id })
	if i < 0 || !record.DerivedFrom(parent, id) {
		return nil
	}
	bound := *submits[i]
	if !bound.CallsMethod() || bound.Binding != nil || bound.Options.Unique != nil {
		return nil
	}
	bound.Binding = binding
	submits[i] = &bound
	return &bound
}

// bindReply binds a reply and its request to each other, and reports whether both are valid. A
// reply is a message to the sender itself that waits for the end of exactly one task, the request.
func bindReply(parent *record.Task, submits []*record.Submit, replyID string) bool {
	reply := bindSubmit(parent, submits, replyID, &record.Binding{})
	if reply == nil || reply.Namespace != parent.Namespace {
		return false
	}
	if len(reply.Options.After) != 1 || reply.Options.AfterWhen != record.AllFinished {
		return false
	}
	requestID := reply.Options.After[0]
	reply.Binding.Request = requestID
	return bindSubmit(parent, submits, requestID, &record.Binding{Reply: replyID, Sender: parent.Namespace}) != nil
}

// WithoutMovedTimers returns the subtasks of a task except those that replace a waiting timer, and
// so need no further memory.
func (r *Store) WithoutMovedTimers(task *record.Task, children []*record.Submit) []*record.Submit {
	return slices.DeleteFunc(slices.Clone(children), func(submit *record.Submit) bool {
		if submit.Binding == nil || submit.Binding.Timer == "" {
			return false
		}
		earlier := r.live.Tasks.Live(r.Bindings().boundID(task.Namespace, submit.Binding.Timer))
		return earlier != nil && earlier != task // a timer that sets itself again replaces no waiting one
	})
}

// RecordBindings stores the timers and replies of a successful report, and returns the IDs of the
// timers that have lost their names. It must be called before the creation of the subtasks, because
// a request can expire at once.
func (r *Store) RecordBindings(task *record.Task, report *record.Complete) (replaced []string) {
	r.Bindings().release(task) // the task itself may have been a timer or a reply
	for _, id := range report.Replies {
		r.Bindings().Set(task.Namespace, record.ReplyName(id), id)
	}
	for _, timer := range report.Timers {
		if earlier := r.Bindings().Set(task.Namespace, timer.Name, timer.Task); earlier != "" {
			replaced = append(replaced, earlier)
		}
	}
	return replaced
}

// BindingAllowsRetry checks that a retry brings back no timer that its object has ended, and
// contradicts no reply.
func (r *Store) BindingAllowsRetry(task *record.Task) record.Result {
	switch binding := task.Binding(); {
	case binding.Replied:
		return record.Refuse(record.Conflict, "the reply %s has told the sender how task %s has ended: only the sender can ask again", binding.Reply, task.ID)
	case task.Source() == source.NamedTimer && !r.Bindings().Holds(task):
		return record.Refuse(record.Conflict, `the timer %s of namespace %s was replaced or ended, so task %s must not run: use "farm task remove %[3]s"`, binding.Timer, task.Namespace, task.ID)
	case task.Source() == source.Reply && !r.Bindings().Holds(task):
		return record.Refuse(record.Conflict, `namespace %s was removed, so the reply %s must not run: use "farm task remove %[2]s"`, task.Namespace, task.ID)
	case task.Source() == source.Reply && r.live.Tasks.Live(binding.Request) == nil && !r.live.Tasks.HasOutcomeFor(task):
		return record.Refuse(record.Conflict, `task %s is the reply to task %s: retry or remove that task first, see "farm task show %[2]s"`, task.ID, binding.Request)
	}
	return record.Result{Code: record.OK}
}

// IsReplyToRemoved reports whether a failed task is the reply to an object that has been removed.
// It must never run, so a step that waited for its retry could never continue.
func (r *Store) IsReplyToRemoved(task *record.Task) bool {
	return task.Source() == source.Reply && !r.Bindings().Holds(task)
}

// KeptForReply reports whether a finished task has an outcome that its reply has yet to read.
func (r *Store) KeptForReply(task *record.Task) bool {
	hasOutcome := task.State == record.Succeeded || task.Binding().Replied
	return hasOutcome && r.Bindings().AwaitsReply(task)
}
