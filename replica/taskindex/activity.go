package taskindex

import (
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

// The overview shows, for each queue, how many tasks have succeeded, failed and been retried in
// each of the last minutes. This file keeps these three time series, in a ring of intervals.

// The series of a queue cover this many intervals of this length.
const (
	intervals    = 60
	intervalTime = int64(10 * time.Second)
)

// maxTallies is the number of scopes that one interval distinguishes. It counts further tasks only
// by their queue, and only a reader without a token sees these counts. A scope has the facts that
// decide who may see a task.
const maxTallies = 2000

// The series of a queue.
const (
	seriesSucceeded = iota
	seriesFailed
	seriesRetried
	seriesCount
)

// activity counts the recent ends of tasks. The counts stay when the tasks are removed.
type activity struct {
	ring [intervals]interval
	key  []byte // reused memory
}

// interval has the counts of one intervalTime.
type interval struct {
	number  int64 // log time divided by intervalTime
	byScope map[string]*tally
	byQueue map[string]*tally // all tasks, including those in byScope
}

// tally has the counts of one scope or queue, by series.
type tally struct {
	scope  record.Scope
	counts [seriesCount]uint32
}

// add counts an event in a series.
func (a *activity) add(at int64, scope *record.Scope, series int) {
	number := at / intervalTime
	bucket := &a.ring[number%intervals]
	switch {
	case scope.Queue == "": // the task needs no worker
		return
	case number < bucket.number: // a newer interval has taken this element of the ring
		return
	case number > bucket.number || bucket.byQueue == nil: // begin a new interval in this element of the ring
		*bucket = interval{number: number, byScope: map[string]*tally{}, byQueue: map[string]*tally{}}
	}
	queue := bucket.byQueue[scope.Queue]
	if queue == nil {
		if len(bucket.byQueue) == record.MaxQueues {
			return
		}
		queue = &tally{scope: record.Scope{Queue: scope.Queue}}
		bucket.byQueue[scope.Queue] = queue
	}
	queue.counts[series]++
	a.key = scope.AppendKey(a.key[:0])
	t := bucket.byScope[string(a.key)]
	if t == nil {
		if len(bucket.byScope) == maxTallies {
			return
		}
		t = &tally{scope: *scope}
		bucket.byScope[string(a.key)] = t
	}
	t.counts[series]++
}

// eachTally calls fn for the tallies that the reader sees, in the intervals from the number first
// on. The offset is the distance of an interval from the first one.
func (r *reader) eachTally(first int64, fn func(offset int, t *tally)) {
	for i := 0; i < intervals && r.err == nil; {
		// One step reads whole intervals, until it has seen stepTasks tallies.
		r.step(func(*scheduler.State) {
			for read := 0; i < intervals && read < stepTasks; i++ {
				bucket := &r.data.activity.ring[i]
				if bucket.number < first || bucket.number >= first+intervals {
					continue
				}
				tallies := bucket.byQueue
				// A reader with a token sees only some scopes. One without a token sees all tasks.
				if r.token != nil {
					tallies = bucket.byScope
				}
				for _, t := range tallies {
					read++
					if r.sees(&t.scope) {
						fn(int(bucket.number-first), t)
					}
				}
			}
		})
	}
}
