package taskstest

import (
	"maps"
	"time"

	"farm/replica/memnode"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks/internal/timeskip"
)

// A worker is quiescent if it has all attempts that the farm has assigned to it, and each of its
// handlers has had enough real time to return. The clock moves only then, so that a quick handler
// does not seem to run throughout the skipped time.

const (
	// quiescencePoll is the time between two looks at workers that are not quiescent.
	quiescencePoll = time.Millisecond
	// maxBusyTime is the longest real time for which advance waits at one time of the clock. Tasks
	// that repeat without a pause never let the workers become quiescent.
	maxBusyTime = 30 * time.Second
)

// clock moves the time of a node and of the workers in its process.
type clock struct {
	node *memnode.Node

	advancing   chan struct{}                  // holds a token during advance, and guards the fields below
	staysBusy   bool                           // the workers have not become quiescent within maxBusyTime
	remoteSince map[timeskip.Attempt]time.Time // when isQuiescent first saw each attempt of a worker in another process
}

func newClock(node *memnode.Node) *clock {
	return &clock{node: node, advancing: make(chan struct{}, 1), remoteSince: map[timeskip.Attempt]time.Time{}}
}

// advance sets the clock forward by d. It stops at each time at which the farm or a worker has
// something to do, and lets the workers become quiescent there.
func (c *clock) advance(d time.Duration) {
	c.advancing <- struct{}{}
	defer func() { <-c.advancing }()
	c.staysBusy = false
	end := c.node.Now() + int64(d)
	for reachedEnd := false; !reachedEnd; {
		var step time.Duration
		c.whenQuiescent(func(state *scheduler.State) {
			reachedEnd = c.node.Now() >= end // the last pass skips nothing, and runs what is due at the end
			step = time.Duration(max(c.nextDue(state, end)-c.node.Now(), 0))
			c.node.Skip(step) // first, because a handler that times out reports at once, and must get the new time
			for _, w := range localWorkers(state) {
				w.Skip(step)
			}
		})
		if c.node.RunDue() != nil {
			return // the farm is closed
		}
	}
	c.whenQuiescent(func(*scheduler.State) {}) // waits for the handlers that the last pass has started
}

// nextDue returns the next time at which something is due, but at most end.
func (c *clock) nextDue(state *scheduler.State, end int64) int64 {
	next := end
	for _, at := range []int64{state.NextSchedule(), state.NextDeadline()} {
		if at != 0 { // 0 means that nothing is due
			next = min(next, at)
		}
	}
	for _, w := range localWorkers(state) {
		if wait, found := w.NextDue(); found {
			next = min(next, c.node.Now()+int64(wait))
		}
	}
	return next
}

// localWorkers returns the workers that run in this process.
func localWorkers(state *scheduler.State) (list []timeskip.Worker) {
	for _, w := range state.Workers() {
		if local := localWorker(w); local != nil {
			list = append(list, local)
		}
	}
	return list
}

func localWorker(w *record.Worker) timeskip.Worker {
	return timeskip.Find(timeskip.ID{Name: w.ID, Incarnation: w.Incarnation})
}

// whenQuiescent calls fn with a state in which all workers are quiescent, or with any state once
// staysBusy is set.
func (c *clock) whenQuiescent(fn func(*scheduler.State)) {
	began := time.Now()
	for {
		called := false
		c.node.View(func(state *scheduler.State) {
			called = c.staysBusy || c.isQuiescent(state)
			if called {
				fn(state)
			}
		})
		if called {
			return
		}
		select {
		case <-c.node.Changed():
		case <-time.After(quiescencePoll):
		}
		c.staysBusy = time.Since(began) > maxBusyTime
	}
}

// isQuiescent reports whether all workers are quiescent. A worker in another process is quiescent
// when it has had each of its attempts for timeskip.Wait.
func (c *clock) isQuiescent(state *scheduler.State) bool {
	quiescent := true
	remote := map[timeskip.Attempt]bool{}
	for _, w := range state.Workers() {
		view := timeskip.View{Slots: int(w.Slots), Attempts: map[timeskip.Attempt]bool{}}
		for _, t := range state.Assigned(w.ID) {
			view.Attempts[timeskip.Attempt{Task: t.ID, Number: t.Attempt}] = t.Cancelling
		}
		if local := localWorker(w); local != nil {
			quiescent = quiescent && local.IsQuiescent(view)
		} else {
			maps.Copy(remote, view.Attempts)
		}
	}
	// Forget the remote attempts that have ended, and start the wait for new ones.
	maps.DeleteFunc(c.remoteSince, func(a timeskip.Attempt, _ time.Time) bool {
		_, assigned := remote[a]
		return !assigned
	})
	for a := range remote {
		if c.remoteSince[a].IsZero() {
			c.remoteSince[a] = time.Now()
		}
		quiescent = quiescent && time.Since(c.remoteSince[a]) >= timeskip.Wait
	}
	return quiescent
}
