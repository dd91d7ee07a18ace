package taskindex

import (
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

// The series of a queue cover this many intervals of this length.
const (
	intervals    = 60
	intervalTime = int64(10 * time.Second)
)

// maxTallies is the number of scopes that one interval distinguishes. It counts further tasks only
// by their queue, and tokens with patterns do not see these counts.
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

type interval struct {
	number  int64 // log time divided by intervalTime
	byScope map[string]*tally
	byQueue map[string]*tally // all tasks, including those in byScope
}

type tally struct {
	scope  record.Scope
	counts [seriesCount]uint32
}

// add counts an event in a series.
func (a *activity) add(at int64, scope *record.Scope, series int) {
	number := at / intervalTime
	in := &a.ring[number%intervals]
	switch {
	// The task needs no worker, or its interval has left the ring.
	case scope.Queue == "" || number < in.number:
		return
	case number > in.number || in.byQueue == nil: // begin a new interval in this element of the ring
		*in = interval{number, map[string]*tally{}, map[string]*tally{}}
	}
	queue := in.byQueue[scope.Queue]
	if queue == nil {
		if len(in.byQueue) == record.MaxQueues {
			return
		}
		queue = &tally{scope: record.Scope{Queue: scope.Queue}}
		in.byQueue[scope.Queue] = queue
	}
	queue.counts[series]++
	a.key = scope.AppendKey(a.key[:0])
	t := in.byScope[string(a.key)]
	if t == nil {
		if len(in.byScope) == maxTallies {
			return
		}
		t = &tally{scope: *scope}
		in.byScope[string(a.key)] = t
	}
	t.counts[series]++
}

// eachTally calls fn for the visible tallies of the intervals from the number first on. It passes
// the position of the interval in that series.
func (r *reader) eachTally(first int64, fn func(position int, t *tally)) {
	for i := 0; i < intervals && r.err == nil; {
		r.step(func(*scheduler.State) {
			for read := 0; i < intervals && read < stepTasks; i++ {
				in := &r.data.activity.ring[i]
				if in.number < first || in.number >= first+intervals {
					continue
				}
				tallies := in.byQueue
				if r.token != nil {
					tallies = in.byScope
				}
				for _, t := range tallies {
					read++
					if r.sees(&t.scope) {
						fn(int(in.number-first), t)
					}
				}
			}
		})
	}
}
