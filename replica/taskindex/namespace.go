package taskindex

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/group"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Limits of the activity of a namespace.
const (
	activityRows       = 10      // tasks in a list
	activityErrorBytes = 4 << 10 // of the error of each
)

// appendConcerns appends the hashed names of the namespaces whose activity must list a task: its
// sender and, after a failure, its receiver. An object is often stuck because its message to
// another one has not arrived.
func appendConcerns(names []name, t *record.Task) []name {
	if !t.State.Final() {
		return appendName(names, concernName, t.SentFrom())
	}
	if t.State != record.Failed || t.Answered() { // everyday answers would push the real failures out of the list
		return names
	}
	if t.Parent != "" || t.Method() != "" { // a message from another task, or the call of a method
		names = appendName(names, concernName, t.Namespace)
	}
	return appendName(names, concernName, t.SentFrom())
}

func (r *reader) namespaceActivity(q *api.GetActivity) *api.Reply {
	only, err := group.NewFilter(q.Namespace)
	if err != nil || !record.ValidName(q.Namespace) {
		return apiconv.Failure(api.Code_INVALID, "%.200q is not the name of a namespace", q.Namespace)
	}
	a := &api.Activity{Indexing: r.indexing}
	r.step(func(s *scheduler.State) {
		if d := s.DeploymentOf(q.Namespace); d != nil {
			a.Deployment, a.DeploymentVersion = d.Pattern, d.Version
		}
		a.OpenRequests = kinds.RequestList(s.OpenRequests(q.Namespace, func(t *record.Task) bool { return r.sees(new(t.Scope())) }))
		timers := slices.DeleteFunc(s.Timers(q.Namespace), func(t *record.Task) bool { return !r.sees(new(t.Scope())) })
		a.TimerCount = uint64(len(timers))
		for _, t := range timers[:min(len(timers), activityRows)] {
			v := apiconv.Task(t)
			v.Waiting = s.WaitsFor(t)
			a.Timers = append(a.Timers, v)
		}
	})
	if !q.OnlyTimers {
		concerned := []name{nameOf(concernName, q.Namespace)}
		own := r.firstTasks(filter{namespaces: only, skipsTimers: true}, (*searcher).searchLive)
		a.Unfinished = slices.Concat(own, r.firstTasks(filter{names: concerned}, (*searcher).searchLive))
		a.Failed = r.firstTasks(filter{names: concerned, state: record.Failed}, (*searcher).searchFinished)
		// Setting a named timer to another time cancels its task, and these tasks would crowd out
		// the calls.
		a.Latest = r.firstTasks(filter{namespaces: only, otherThan: record.Cancelled}, (*searcher).searchFinished)
		slices.SortFunc(a.Latest, func(x, y *api.Task) int { // the table orders the calls of one commit by their IDs
			return cmp.Or(cmp.Compare(y.Finished, x.Finished), cmp.Compare(y.Order, x.Order))
		})
	}
	return &api.Reply{Result: &api.Reply_Activity{Activity: a}}
}

// firstTasks returns the beginning of one part of a search.
func (r *reader) firstTasks(f filter, search func(*searcher)) []*api.Task {
	f.token, f.until = r.token, math.MaxInt64
	q := &searcher{reader: r, request: &api.SearchTasks{List: &api.ListTasks{Brief: true}}, filter: &f, limit: activityRows,
		cursor: cursor{finished: place{finished: math.MaxInt64}}, list: &api.TaskList{}, listed: map[string]bool{}}
	search(q)
	for _, t := range q.list.Tasks { // several lists share one answer
		t.Encoded, t.Failed = nil, nil
		if e := t.Error; e != nil {
			t.Error = &api.TaskError{Kind: e.Kind, Message: text.Clip(e.Message, activityErrorBytes)}
		}
	}
	return q.list.Tasks
}
