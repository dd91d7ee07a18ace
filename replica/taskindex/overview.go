package taskindex

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"farm/internal/api"
	"farm/internal/work/source"
	"farm/internal/work/warning/waiting"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file answers GetOverview. The overview has the numbers of tasks by state and by queue, the
// commonest reasons why tasks wait, and the commonest causes of failures. Its unfinished tasks come
// from a census, and its finished ones from the counts of their classes.

// MaxGroups is the number of causes, and of reasons for waiting, in an overview.
const MaxGroups = 20

// maxQueues is the number of queues in an overview. Queues with unfinished tasks or settings always
// fit, but any number of others can have parked tasks, which have failed for good.
const maxQueues = 3 * record.MaxQueues

// overviewBuilder creates one overview.
type overviewBuilder struct {
	*reader
	out      *api.Overview
	queues   map[string]*api.QueueActivity
	unlisted *api.QueueActivity // receives the counts that belong to no listed queue
}

func (r *reader) overview() *api.Overview {
	first := r.now/intervalTime - intervals + 1 // number of the oldest interval in the series
	o := overviewBuilder{reader: r, queues: map[string]*api.QueueActivity{}, unlisted: newQueueActivity(""),
		out: &api.Overview{Time: r.now, Start: first * intervalTime, Interval: intervalTime, Tasks: map[string]uint64{}, Indexing: r.indexing}}
	var queues []*api.Queue
	r.step(func(s *scheduler.State) { queues = apiconv.Queues(s, "") })
	for _, q := range queues {
		// A token with patterns sees other queues only if they have tasks that it sees.
		if r.token == nil || (isPermanent(q) && r.token.CoversQueue(q.Name).Code == record.OK) {
			o.queue(q.Name).Paused = q.Paused
		}
	}
	live := r.recentCensus()
	o.addLive(live)
	o.addRetrying(live)
	o.addStalling(live) // jobs that only wait for unusually slow attempts
	r.eachTally(first, func(i int, t *tally) {
		q := o.queue(t.scope.Queue)
		q.Succeeded[i] += t.counts[seriesSucceeded]
		q.Failed[i] += t.counts[seriesFailed]
		q.Retried[i] += t.counts[seriesRetried]
	})
	o.addFinished()
	o.out.Queues = slices.SortedFunc(maps.Values(o.queues), func(a, b *api.QueueActivity) int { return cmp.Compare(a.Name, b.Name) })
	return o.out
}

func newQueueActivity(name string) *api.QueueActivity {
	return &api.QueueActivity{Name: name, Succeeded: make([]uint32, intervals), Failed: make([]uint32, intervals), Retried: make([]uint32, intervals)}
}

// queue returns the entry of a queue, and adds it if the overview has space. Otherwise it returns
// o.unlisted.
func (o *overviewBuilder) queue(name string) *api.QueueActivity {
	if o.queues[name] == nil && name != "" && len(o.queues) < maxQueues {
		o.queues[name] = newQueueActivity(name)
	}
	return cmp.Or(o.queues[name], o.unlisted)
}

// addLive counts the unfinished tasks, and groups the queued ones by their reason for waiting and
// their queue.
func (o *overviewBuilder) addLive(live *census) {
	type groupKey struct{ reason, queue string }
	groups := map[groupKey]*api.WaitingGroup{}
	for id, c := range live.classes.byID {
		if !o.sees(&c.scope) {
			continue
		}
		o.out.Tasks[c.state.String()] += c.tasks
		queue := o.queue(c.scope.Queue)
		oldest := live.oldest[id]
		if c.state == record.Running {
			queue.Running += c.tasks
			continue
		}
		queue.Queued += c.tasks
		if queue.OldestTask == "" || oldest.at < queue.Oldest {
			queue.Oldest, queue.OldestTask = oldest.at, oldest.task
		}
		switch {
		case c.wait.Code == waiting.StartTime:
			queue.Sleeping += c.tasks
		case queue.OldestDueTask == "" || oldest.at < queue.OldestDue:
			queue.OldestDue, queue.OldestDueTask = oldest.at, oldest.task
		}
		key := groupKey{reason: c.wait.Text, queue: c.scope.Queue}
		if groups[key] == nil {
			groups[key] = &api.WaitingGroup{Reason: c.wait.Text, Queue: c.scope.Queue, Stuck: c.wait.Stuck, Blocked: c.wait.Blocked, Oldest: math.MaxInt64,
				Held: c.wait.Code == waiting.Held}
		}
		group := groups[key]
		group.Count += c.tasks
		if oldest.at < group.Oldest {
			group.Oldest, group.Task, group.Cause = oldest.at, oldest.task, string(c.wait.Code)
		}
	}
	sorted := slices.SortedFunc(maps.Values(groups), func(a, b *api.WaitingGroup) int {
		return cmp.Or(
			trueFirst(a.Stuck, b.Stuck),
			trueFirst(!o.isPaused(a.Queue), !o.isPaused(b.Queue)),
			cmp.Compare(b.Count, a.Count),
			cmp.Compare(a.Queue, b.Queue),
			cmp.Compare(a.Reason, b.Reason))
	})
	o.out.Waiting = sorted[:min(len(sorted), MaxGroups)]
}

// isPaused reports whether a queue is paused. Such queues must not push other stuck tasks out of
// the overview.
func (o *overviewBuilder) isPaused(name string) bool { return o.queues[name].GetPaused() }

// addRetrying groups the retrying tasks by their cause. The oldest task of one class is the example
// of a group.
func (o *overviewBuilder) addRetrying(live *census) {
	groups := map[string]*api.FailureGroup{}
	for id, c := range live.classes.byID {
		if !c.retrying || c.answered || !o.sees(&c.scope) {
			continue
		}
		if groups[c.cause] == nil {
			groups[c.cause] = &api.FailureGroup{Cause: c.cause, Task: live.oldest[id].task}
		}
		groups[c.cause].Count += c.tasks
		o.out.RetryingTasks += c.tasks
	}
	delete(groups, "") // tasks without a cause form no group
	o.out.Retrying = largestGroups(groups)
	o.step(func(s *scheduler.State) {
		for _, g := range o.out.Retrying {
			g.Message = g.Cause // stays if the task has changed since the census
			if t := s.Task(g.Task); t != nil && generalize(lastCause(t)) == g.Cause && o.sees(new(t.Scope())) {
				g.Message, g.Method = lastCause(t), t.Method()
			}
		}
	})
}

func largestGroups(groups map[string]*api.FailureGroup) []*api.FailureGroup {
	return slices.SortedFunc(maps.Values(groups), func(a, b *api.FailureGroup) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Cause, b.Cause))
	})[:min(len(groups), MaxGroups)]
}

// trueFirst compares two booleans for a sort in which true comes before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// addFinished counts the finished tasks, and groups the failed ones by their cause.
func (o *overviewBuilder) addFinished() {
	groups := map[string]*api.FailureGroup{}
	var calls, awaited uint64 // numbers of unconfirmed failures; see addHearings
	var withCaveat [numCaveats]uint64
	o.eachVisible(func(c *class, tasks uint64) {
		if c.handling != record.Unhandled { // for example, a retry has replaced the task
			return
		}
		if c.skipped {
			o.out.Tasks["skipped"] += tasks
			return
		}
		withCaveat[c.caveat] += tasks
		if c.answered {
			o.out.Answers += tasks
			return
		}
		if c.hearing == source.Unconfirmed {
			if c.source.Answers() {
				calls += tasks
			} else {
				awaited += tasks
			}
		}
		o.out.Tasks[c.state.String()] += tasks
		if c.state == record.Failed {
			o.queue(c.scope.Queue).Parked += tasks
		}
		if c.cause != "" {
			if groups[c.cause] == nil {
				groups[c.cause] = &api.FailureGroup{Cause: c.cause}
			}
			groups[c.cause].Count += tasks
		}
	})
	o.addHearings(calls, awaited)
	o.addCaveats(withCaveat)
	if len(groups) == 0 {
		return
	}
	failed := o.selectClasses(&filter{token: o.token, state: record.Failed, onlyUnhandled: true})
	for _, g := range largestGroups(groups) {
		o.findNewest(g, failed)
		if g.Task != "" { // its tasks can have gone meanwhile
			o.out.Failures = append(o.out.Failures, g)
		}
	}
	o.addFailedJob(failed)
}

// addFailedJob finds the largest group of failures whose example belongs to a job, and counts the
// failed tasks of that job.
func (o *overviewBuilder) addFailedJob(failed *selection) {
	o.step(func(s *scheduler.State) {
		for _, g := range o.out.Failures {
			if t := s.Task(g.Task); t != nil && t.Job != "" {
				o.out.FailedJob = t.Job
				return
			}
		}
	})
	if o.out.FailedJob == "" {
		return
	}
	ofJob := &filter{token: o.token, hashes: appendHash(nil, jobProperty, o.out.FailedJob), until: math.MaxInt64}
	sc := scan{filter: ofJob, selection: failed, below: endOfTable}
	sc.run(o.reader)
	o.out.FailedInJob = sc.count
}

// findNewest makes the newest selected task with the group's cause the example of the group. A
// group without a cause takes the newest selected task.
func (o *overviewBuilder) findNewest(g *api.FailureGroup, failed *selection) {
	withCause := &filter{token: o.token, hashes: appendHash(nil, causeProperty, g.Cause), until: math.MaxInt64}
	sc := scan{filter: withCause, selection: failed, below: endOfTable}
	sc.visit = func(s *scheduler.State, p position) (work int, more bool) {
		if t := s.Task(p.id); t != nil {
			g.Task, g.Newest, g.Message = p.id, p.finished, lastCause(t)
			g.Method = t.Method()
		}
		return 0, false // the scan begins with the newest task, so its first match is enough
	}
	sc.run(o.reader)
}
