package scheduler_test

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/source"
	. "farm/scheduler/record"
)

// view has the values of facts. A missing fact has the value "".
type view map[fact]string

// fact is something that a user can see.
type fact struct {
	aspect aspect
	name   string // of a namespace, job, loop, token or filter, or the stable ID of a task
}

type aspect string

const (
	answers    aspect = "the answers to the commands"
	taskState  aspect = "the state of task"
	priority   aspect = "the priority of task"
	demand     aspect = "the resources and duration of task"
	timeout    aspect = "the timeout of task"
	retries    aspect = "the retries and backoff of task"
	taskBody   aspect = "the body of task"
	obstacle   aspect = "the obstacle of task"
	lineOrder  aspect = "the order of the tasks in namespace"
	content    aspect = "the content of namespace"
	jobState   aspect = "the progress of job"
	loopState  aspect = "the progress of loop"
	token      aspect = "the token"
	selection  aspect = "the tasks of the filter"
	statusLine aspect = "the problems in the status"
)

// view returns the facts that are cheap to find.
func (h *history) view() view {
	v := view{{answers, "of the action"}: fmt.Sprint(h.answers)}
	for _, t := range slices.Backward(h.finished()) {
		v[fact{taskState, stableID(t.ID)}] = t.State.String()
	}
	for _, t := range h.live() {
		id := stableID(t.ID)
		v[fact{taskState, id}] = t.State.String()
		if t.State == Running {
			v[fact{taskState, id}] = Running.String() + " on " + t.Worker
		}
		v[fact{priority, id}] = fmt.Sprint(t.Priority)
		v[fact{demand, id}] = fmt.Sprint(bookedFor(t), durationOf(t))
		v[fact{timeout, id}] = fmt.Sprint(t.Timeout)
		v[fact{retries, id}] = fmt.Sprint(t.Retries, backoffOf(t))
		v[fact{taskBody, id}] = string(t.ReadBody())
		switch {
		case t.State == Running || h.s.Waiting(t):
			for _, name := range t.Namespaces() {
				v[fact{lineOrder, name}] += id + " "
			}
		case strings.Contains(h.s.WaitsFor(t), "earlier message"):
			v[fact{obstacle, id}] = "withheld messages"
		}
	}
	for _, name := range allNamespaces {
		h.s.Items(name, 0, func(key string, value []byte, _ uint64) {
			v[fact{content, name}] += stableKey(key) + "=" + string(value) + " "
		})
	}
	for _, id := range jobIDs {
		if j := h.s.Job(id); j != nil {
			v[fact{jobState, id}] = fmt.Sprint(j.Finished != 0, j.Cancelled, j.Inputs, j.Done, j.Failed, j.Folded, j.FoldFailed)
		}
	}
	for _, x := range h.s.Loops(nil) {
		v[fact{loopState, x.ID}] = fmt.Sprint(x.State, x.Done, x.Failures)
	}
	for _, x := range h.s.Tokens() {
		v[fact{token, x.ID}] = "known"
	}
	return v
}

// durationOf returns the time for which the worker of a task must still live.
func durationOf(t *Task) int64 {
	if r := t.Requirements(); r != nil {
		return r.Duration
	}
	return 0
}

// backoffOf returns the longest wait before a retry of a task.
func backoffOf(t *Task) int64 {
	if t.Options == nil {
		return 0
	}
	return t.Options.BackoffMax
}

// searches returns the facts that come from the index. They are right at the beginning of an entry.
func (h *history) searches() view {
	v := view{}
	add := func(name string, q *api.SearchTasks) {
		ids := h.search(q)
		for i := range ids {
			ids[i] = stableID(ids[i])
		}
		slices.Sort(ids)
		v[fact{selection, name}] = strings.Join(ids, " ")
	}
	for _, state := range []string{"queued", "running", "retrying", "succeeded", "failed", "unheard", "unconfirmed", "cancelled"} {
		add("--state "+state, &api.SearchTasks{List: &api.ListTasks{State: state}})
	}
	for _, s := range source.All() {
		add("--source "+s.String(), &api.SearchTasks{List: &api.ListTasks{}, Source: s.String()})
	}
	for _, id := range jobIDs {
		add("--job "+id, &api.SearchTasks{List: &api.ListTasks{Job: id}})
	}
	for _, name := range queueNames {
		add("--queue "+name, &api.SearchTasks{List: &api.ListTasks{Queue: name}})
	}
	for name, id := range h.tokens {
		add("--by "+name, &api.SearchTasks{List: &api.ListTasks{By: id}})
	}
	add("--ns o*", &api.SearchTasks{List: &api.ListTasks{Namespace: "o*"}})
	add("--key k0", &api.SearchTasks{List: &api.ListTasks{Key: "k0"}})
	add("--method A.One", &api.SearchTasks{List: &api.ListTasks{}, Method: "A.One"})
	add("--cause expired", &api.SearchTasks{List: &api.ListTasks{}, Cause: "expired"})
	for _, p := range h.problems() {
		v[fact{statusLine, "of the kind " + p.Kind}] += p.Subject + "; "
	}
	return v
}
