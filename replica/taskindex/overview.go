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

// MaxGroups is the number of causes, and of reasons for waiting, in an overview.
const MaxGroups = 20

// maxQueues is the number of queues in an overview. Queues with unfinished tasks or settings always
// fit, but any number of others can have parked tasks.
const maxQueues = 3 * record.MaxQueues

// overviewer creates one overview.
type overviewer struct {
	*reader
	out    *api.Overview
	queues map[string]*api.QueueActivity
	hidden *api.QueueActivity // receives the counts that belong to no listed queue
}

func (r *reader) overview() *api.Overview {
	first := r.now/intervalTime - intervals + 1 // number of the oldest interval in the series
	o := overviewer{reader: r, queues: map[string]*api.QueueActivity{}, hidden: newQueueActivity(""),
		out: &api.Overview{Time: r.now, Start: first * intervalTime, Interval: intervalTime, Tasks: map[string]uint64{}, Indexing: r.indexing}}
	var queues []*api.Queue
	r.step(func(s *scheduler.State) { queues = apiconv.Queues(s, "") })
	for _, q := range queues {
		if r.token == nil || (permanent(q) && r.token.CoversQueue(q.Name).Code == record.OK) {
			o.queue(q.Name).Paused = q.Paused
		}
	}
	live := r.census()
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

func (o *overviewer) queue(name string) *api.QueueActivity {
	if o.queues[name] == nil && name != "" && len(o.queues) < maxQueues {
		o.queues[name] = newQueueActivity(name)
	}
	return cmp.Or(o.queues[name], o.hidden)
}

func (o *overviewer) addLive(live *census) {
	groups := map[[2]string]*api.WaitingGroup{}
	for id, c := range live.classes.byID {
		if !o.sees(&c.scope) {
			continue
		}
		o.out.Tasks[c.state.String()] += c.tasks
		q, oldest := o.queue(c.scope.Queue), live.oldest[id]
		if c.state == record.Running {
			q.Running += c.tasks
			continue
		}
		q.Queued += c.tasks
		if q.OldestTask == "" || oldest.at < q.Oldest {
			q.Oldest, q.OldestTask = oldest.at, oldest.task
		}
		switch {
		case c.wait.Code == waiting.StartTime:
			q.Sleeping += c.tasks
		case q.OldestDueTask == "" || oldest.at < q.OldestDue:
			q.OldestDue, q.OldestDueTask = oldest.at, oldest.task
		}
		key := [2]string{c.wait.Text, c.scope.Queue}
		if groups[key] == nil {
			groups[key] = &api.WaitingGroup{Reason: c.wait.Text, Queue: c.scope.Queue, Stuck: c.wait.Stuck, Blocked: c.wait.Blocked, Oldest: math.MaxInt64,
				Held: c.wait.Code == waiting.Held}
		}
		g := groups[key]
		g.Count += c.tasks
		if oldest.at < g.Oldest {
			g.Oldest, g.Task, g.Cause = oldest.at, oldest.task, string(c.wait.Code)
		}
	}
	o.out.Waiting = slices.SortedFunc(maps.Values(groups), func(a, b *api.WaitingGroup) int {
		// Paused queues come last.
		return cmp.Or(trueFirst(a.Stuck, b.Stuck), trueFirst(o.isPaused(b.Queue), o.isPaused(a.Queue)),
			cmp.Compare(b.Count, a.Count), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Reason, b.Reason))
	})[:min(len(groups), MaxGroups)]
}

// isPaused reports whether a queue is paused. Such queues must not push other stuck tasks out of
// the overview.
func (o *overviewer) isPaused(name string) bool { return o.queues[name].GetPaused() }

func (o *overviewer) addRetrying(live *census) {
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
	o.out.Retrying = largest(groups)
	o.step(func(s *scheduler.State) {
		for _, g := range o.out.Retrying {
			g.Message = g.Cause // stays if the task has changed since the census
			if t := s.Task(g.Task); t != nil && generalize(lastCause(t)) == g.Cause && o.sees(new(t.Scope())) {
				g.Message, g.Method = lastCause(t), t.Method()
			}
		}
	})
}

func largest(groups map[string]*api.FailureGroup) []*api.FailureGroup {
	return slices.SortedFunc(maps.Values(groups), func(a, b *api.FailureGroup) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Cause, b.Cause))
	})[:min(len(groups), MaxGroups)]
}

// trueFirst compares two booleans.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func (o *overviewer) addFinished() {
	groups := map[string]*api.FailureGroup{}
	var calls, awaited uint64 // numbers of unconfirmed calls, and of other unconfirmed tasks
	var withCaveat [caveats]uint64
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
		switch {
		case c.hearing != source.Unconfirmed: // not counted separately
		case c.source.Answers():
			calls += tasks
		default:
			awaited += tasks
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
	for _, g := range largest(groups) {
		o.findNewest(g, failed)
		if g.Task != "" { // its tasks can have gone meanwhile
			o.out.Failures = append(o.out.Failures, g)
		}
	}
	o.addFailedJob(failed)
}

// addFailedJob counts the failed tasks of the job that has the most common cause.
func (o *overviewer) addFailedJob(failed *selection) {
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
	ofJob := &filter{token: o.token, names: appendName(nil, jobName, o.out.FailedJob), until: math.MaxInt64}
	sc := scan{filter: ofJob, selection: failed, below: place{finished: math.MaxInt64}}
	sc.run(o.reader)
	o.out.FailedInJob = sc.count
}

// findNewest sets the example of a group.
func (o *overviewer) findNewest(g *api.FailureGroup, failed *selection) {
	sc := scan{filter: &filter{token: o.token, names: appendName(nil, causeName, g.Cause), until: math.MaxInt64}, selection: failed, below: place{finished: math.MaxInt64}}
	sc.visit = func(s *scheduler.State, p place) (int, bool) {
		if t := s.Task(p.id); t != nil {
			g.Task, g.Newest, g.Message = p.id, p.finished, lastCause(t)
			g.Method = t.Method()
		}
		return 0, false
	}
	sc.run(o.reader)
}
