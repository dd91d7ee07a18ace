package taskindex

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"farm/internal/api"
	"farm/scheduler/record"
)

// Recount replaces the counts and keys in a status by those of the tasks that a token sees, and
// removes the queues that exist only because of other tasks. If singleQueue is true, the status has
// only the queue that the client has named. That queue stays, and gets its busiest keys.
func (ix *Index) Recount(ctx context.Context, status *api.Status, token *record.Token, now int64, singleQueue bool) error {
	r := ix.newReader(ctx, token, now)
	var byState [record.Cancelled + 1]uint64
	queues := map[string]*queueCount{}
	for _, q := range status.Queues {
		q.Waiting, q.Running, q.Delayed, q.Limited = 0, 0, 0, 0
		q.Parked = new(uint64) // the tasks that have failed for good
		q.Busiest = nil
		queues[q.Name] = &queueCount{Queue: q, keys: map[string]*api.QueueKey{}}
	}
	add := func(c *class, tasks uint64) {
		byState[c.state] += tasks
		if q := queues[c.scope.Queue]; q != nil {
			q.addTasks(c, tasks)
		}
	}
	// Count the unfinished tasks by class, and then their keys, which only the rows have.
	live := r.recentCensus()
	queueOf := make([]*queueCount, len(live.classes.byID)) // by ID of the class; nil if the token does not see it
	for id, c := range live.classes.byID {
		if r.sees(&c.scope) {
			add(c, c.tasks)
			queueOf[id] = queues[c.scope.Queue]
		}
	}
	for _, row := range live.rows {
		if q := queueOf[row.class]; q != nil && row.key != "" {
			q.addKey(row.key, live.classes.byID[row.class])
		}
	}
	if r.err == nil {
		r.eachVisible(add) // the finished tasks
	}
	status.Queued, status.Running = byState[record.Queued], byState[record.Running]
	status.Succeeded, status.Failed, status.Cancelled = byState[record.Succeeded], byState[record.Failed], byState[record.Cancelled]
	for _, q := range queues {
		q.Keys = uint64(len(q.keys))
		if singleQueue {
			q.Busiest = q.busiest()
		}
	}
	status.Queues = slices.DeleteFunc(status.Queues, func(q *api.Queue) bool {
		return !singleQueue && !isPermanent(q) && q.Waiting+q.Running+q.Delayed+*q.Parked == 0
	})
	return r.err
}

// isPermanent reports whether a queue is listed even without tasks: the default queue, and each
// queue with settings.
func isPermanent(q *api.Queue) bool {
	return q.Name == record.DefaultQueue || q.Paused || max(q.Concurrency, q.KeyConcurrency, q.Rate.GetCount(), q.KeyRate.GetCount()) > 0
}

// queueCount counts tasks in the description of a queue.
type queueCount struct {
	*api.Queue
	keys map[string]*api.QueueKey
}

func (q *queueCount) addTasks(c *class, tasks uint64) {
	switch {
	// A failure is answered if a caller has waited for it as a result. That is no problem.
	case c.state == record.Failed && !c.answered:
		*q.Parked += tasks
	case c.state == record.Running:
		q.Running += tasks
	case c.wait.Delayed:
		q.Delayed += tasks
	case c.state == record.Queued:
		q.Waiting += tasks
		if c.wait.Limited {
			q.Limited += tasks
		}
	}
}

// addKey counts one unfinished task of a class.
func (q *queueCount) addKey(key string, c *class) {
	if q.keys[key] == nil {
		q.keys[key] = &api.QueueKey{Key: key}
	}
	if c.state == record.Running {
		q.keys[key].Running++
	} else if !c.wait.Delayed {
		q.keys[key].Waiting++
	}
}

// busiest returns the keys with the most running and waiting tasks.
func (q *queueCount) busiest() []*api.QueueKey {
	return slices.SortedFunc(maps.Values(q.keys), func(a, b *api.QueueKey) int {
		return cmp.Or(cmp.Compare(b.Running+b.Waiting, a.Running+a.Waiting), cmp.Compare(a.Key, b.Key))
	})[:min(len(q.keys), record.MaxBusiest)]
}
