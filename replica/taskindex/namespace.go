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

// This file answers GetActivity. The activity of a namespace consists of its deployment, its open
// requests and timers, and short lists of its unfinished, failed and latest tasks.

// Limits of the activity of a namespace.
const (
	activityRows       = 10      // tasks in a list
	activityErrorBytes = 4 << 10 // of the error of each
)

// appendConcerns appends the hashes of the namespaces that a task concerns, and whose activity must
// therefore list it: the sender of an unfinished message, and both the sender and the receiver of a
// failed one. An object is often stuck because its message to another one has not arrived.
func appendConcerns(hashes []propertyHash, t *record.Task) []propertyHash {
	if !t.State.Final() {
		return appendHash(hashes, concernProperty, t.SentFrom())
	}
	// An error that a waiting caller has got as its answer is common, and would push the real
	// failures out of the list.
	if t.State != record.Failed || t.Answered() {
		return hashes
	}
	if t.Parent != "" || t.Method() != "" { // a message from another task, or the call of a method
		hashes = appendHash(hashes, concernProperty, t.Namespace)
	}
	return appendHash(hashes, concernProperty, t.SentFrom())
}

func (r *reader) namespaceActivity(request *api.GetActivity) *api.Reply {
	thisNamespace, err := group.NewFilter(request.Namespace)
	if err != nil || !record.ValidName(request.Namespace) {
		return apiconv.ErrorReply(api.Code_INVALID, "%.200q is not the name of a namespace", request.Namespace)
	}
	out := &api.Activity{Indexing: r.indexing}
	r.step(func(s *scheduler.State) {
		if d := s.DeploymentOf(request.Namespace); d != nil {
			out.Deployment, out.DeploymentVersion = d.Pattern, d.Version
		}
		isVisible := func(t *record.Task) bool { return r.sees(new(t.Scope())) }
		out.OpenRequests = kinds.RequestList(s.OpenRequests(request.Namespace, isVisible))
		timers := slices.DeleteFunc(s.Timers(request.Namespace), func(t *record.Task) bool { return !isVisible(t) })
		out.TimerCount = uint64(len(timers))
		for _, t := range timers[:min(len(timers), activityRows)] {
			timer := apiconv.Task(t)
			timer.Waiting = s.WaitsFor(t)
			out.Timers = append(out.Timers, timer)
		}
	})
	if !request.OnlyTimers {
		concerned := []propertyHash{hashProperty(concernProperty, request.Namespace)}
		inNamespace := r.firstTasks(filter{namespaces: thisNamespace, skipsTimers: true}, (*searcher).searchLive)
		sent := r.firstTasks(filter{hashes: concerned}, (*searcher).searchLive)
		out.Unfinished = slices.Concat(inNamespace, sent)
		out.Failed = r.firstTasks(filter{hashes: concerned, state: record.Failed}, (*searcher).searchFinished)
		// Setting a named timer to another time cancels its task, and these tasks would crowd out
		// the calls.
		out.Latest = r.firstTasks(filter{namespaces: thisNamespace, otherThan: record.Cancelled}, (*searcher).searchFinished)
		slices.SortFunc(out.Latest, func(x, y *api.Task) int { // the table orders the calls of one commit by their IDs
			return cmp.Or(cmp.Compare(y.Finished, x.Finished), cmp.Compare(y.Order, x.Order))
		})
	}
	return &api.Reply{Result: &api.Reply_Activity{Activity: out}}
}

// firstTasks returns up to activityRows tasks that match a filter, in a brief form. search is
// searchLive or searchFinished.
func (r *reader) firstTasks(f filter, search func(*searcher)) []*api.Task {
	f.token, f.until = r.token, math.MaxInt64
	q := &searcher{reader: r, request: &api.SearchTasks{List: &api.ListTasks{Brief: true}}, filter: &f, limit: activityRows,
		cursor: cursor{finished: endOfTable}, list: &api.TaskList{}, listed: map[string]bool{}}
	search(q)
	for _, t := range q.list.Tasks { // keep the tasks small, because several lists share one answer
		t.Encoded, t.Failed = nil, nil
		if e := t.Error; e != nil {
			t.Error = &api.TaskError{Kind: e.Kind, Message: text.Clip(e.Message, activityErrorBytes)}
		}
	}
	return q.list.Tasks
}
