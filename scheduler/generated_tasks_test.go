package scheduler_test

import (
	"slices"

	. "farm/scheduler/record"
)

// taskSubject has single tasks, and the changes of namespaces that need no worker.
var taskSubject = subject{
	name:     "tasks",
	features: []string{"submit", "cells", "private task", "transaction", "handler", "snooze", "wait for a change", "failure"},
	actions: []action{
		{"submit", 12, (*history).submit},
		{"set", 2, func(h *history) bool { return h.request(h.patch(h.freshID(), h.namespace())) }},
		{"remove a namespace", 1, (*history).dropNamespace},
		{"restore a namespace", 1, func(h *history) bool { return h.change(Restore, RestoreBody(uint64(1+h.roll("version", 4)))) }},
		{"fork", 1, func(h *history) bool { return h.change(Fork, ForkBody(oneOf(h, "original", allNamespaces...))) }},
		{"cancel", 3, onTask((*history).live, func(_ *history, t *Task) Command { return &Cancel{ID: t.ID} })},
		{"end a wait", 1, onTask((*history).setBack, retryOf)},
		{"retry", 4, onTask((*history).failed, retryOf)},
		{"hear", 1, onTask((*history).failed, func(_ *history, t *Task) Command { return &Hear{ID: t.ID, Order: t.Order} })},
		{"remove", 2, onTask((*history).failed, func(_ *history, t *Task) Command { return &RemoveTask{ID: t.ID} })},
		{"purge", 1, onTask((*history).finished, func(_ *history, t *Task) Command { return &PurgeTask{ID: t.ID} })},
		{"keep a receipt", 1, func(h *history) bool { return h.request(&KeepReceipt{Key: oneOf(h, "key", "a", "b"), Note: "done"}) }},
	},
}

// transactionSubject lets transactions compete for namespaces, and for the places in a queue.
var transactionSubject = subject{
	name:     "transactions",
	features: []string{"submit transactions", "set a queue", "cells", "short attempt", "guarded wait", "wait for a change", "further import"},
	frequent: []string{"transaction", "queue"},
	actions: []action{
		{"submit transactions", 4, (*history).submitTransactions},
		{"commit", 2, (*history).commit},
		{"set a queue", 2, (*history).setQueue},
	},
}

// onTask returns an action that requests a command for one task of a list.
func onTask(list func(*history) []*Task, command func(*history, *Task) Command) func(*history) bool {
	return func(h *history) bool {
		t := h.pickTask(list(h))
		return t != nil && h.request(command(h, t))
	}
}

// awaited returns the tasks for which a client may wait.
func (h *history) awaited() []*Task {
	return slices.DeleteFunc(h.live(), func(t *Task) bool { return t.Parent != "" || t.Job != "" || t.Deployment() == nil })
}

// setBack returns the tasks that wait for a further attempt.
func (h *history) setBack() []*Task {
	return slices.DeleteFunc(h.live(), func(t *Task) bool { return t.State != Queued || t.Attempt == 0 })
}

func retryOf(h *history, t *Task) Command {
	return &Retry{ID: t.ID, Request: h.freshID(), Selected: h.uses("retry by a filter", 3)}
}

func (h *history) submit() bool {
	c := h.with(h.code(h.taskID(), h.namespaceOrNone()), timeOptions, relationOptions)
	if h.uses("following task", 8) {
		c.Follows = oneOf(h, "earlier", "a", "b")
	}
	c.Awaited = h.uses("waiting client", 2)
	if !c.Awaited {
		h.s.SetDetached(c)
	}
	return h.request(c)
}

func (h *history) patch(id, namespace string) *Submit {
	d := h.delta()
	if h.uses("conditional change", 6) {
		d.Require = []Item{{Key: "v/a", Value: []byte{1}}}
	}
	c := &Submit{ID: id, Namespace: namespace, Kind: Patch, Body: d.Encode()}
	if d.HasChunks() {
		c.Kind = PatchChunks
	}
	return c
}

func (h *history) change(kind Kind, body []byte) bool {
	return h.request(&Submit{ID: h.freshID(), Namespace: h.namespace(), Kind: kind, Body: body})
}

func (h *history) dropNamespace() bool {
	if h.uses("removal with timers", 2) {
		return h.change(Drop, []byte{1})
	}
	return h.change(Drop, nil)
}

// submitTransactions submits a series: its transactions use the same namespaces.
func (h *history) submitTransactions() (accepted bool) {
	first := h.with(cell("", oneOf(h, "home", "", "n0")), taskOptions)
	first.Options.Sharing = &Sharing{Imports: []Import{{Name: oneOf(h, "import", "n1", "n2"), Written: true}}}
	h.repeat(1+h.roll("tasks", 3), func() {
		c := *first
		c.ID = h.freshID()
		accepted = h.request(&c)
	})
	return accepted
}

// commit is the transaction of a client.
func (h *history) commit() bool {
	id, name := h.freshID(), h.namespace()
	if h.uses("reservation", 2) {
		h.request(Reserve(id, []string{name}))
	}
	access := h.accessTo(name)
	h.meanwhile()
	return !h.happens("killed client", 4) && h.request(access.CommitTask(id))
}

// accessTo returns a transaction that reads and changes one namespace.
func (h *history) accessTo(name string) *Access {
	write := Write{Namespace: name, Delta: h.delta(), Drop: h.uses("removal in a transaction", 4)}
	return &Access{Reads: h.contentVersions([]string{name}), Writes: []Write{write}}
}

func (h *history) contentVersions(names []string) (list []ContentVersion) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		list = append(list, h.s.ContentVersion(name))
	}
	return list
}

var queueNames = []string{DefaultQueue, "q"}

func (h *history) setQueue() bool {
	c := &SetQueue{Name: oneOf(h, "name", queueNames...), Paused: new(h.uses("paused queue", 3)),
		Concurrency: new(uint32(h.roll("limit", 3))), KeyConcurrency: new(uint32(h.roll("limit of keys", 2)))}
	if h.uses("rate", 3) {
		c.Rate = &Rate{Count: 1, Period: 2 * second, Burst: 2}
	}
	if h.uses("rate of keys", 3) {
		c.KeyRate = &Rate{Count: 1, Period: 60 * second, Burst: 1}
	}
	return h.send(h.tokens["admin"], c)
}
