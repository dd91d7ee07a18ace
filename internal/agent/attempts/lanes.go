package attempts

import (
	"slices"
	"time"
)

// A worker gets more attempts than it has slots: short tasks in advance, all tasks of a store
// interval, and the calls of the fast path, which the leader does not even know. In one queue, the
// longest attempts would end up in all slots. So the attempts for the ordinary slots wait in lanes,
// and the next slot goes to the lane with the fewest running attempts. On a tie, the non-loop tasks
// win, and otherwise the lane that has waited longest. The lanes are:
//
//	nonLoopTasks   tasks outside loops, beside the slots that loops keep; at most Assign.guest_slots run
//	storeInterval  one lane for the tasks and calls of each store interval
//	ordinary       all other attempts
//
// A non-loop task holds its slot against store intervals until the leader has answered its report,
// because the next non-loop task arrives with that answer. Suppose that the calls of a fast path
// take a second each, and a map has inputs of 50 milliseconds. A call would otherwise take the slot
// after each input.

// laneWait is the extra time for which an attempt waits for a slot that a store interval has
// borrowed. If the worker returned the attempt, the interval could take the slot again before the
// attempt is back.
const laneWait = 5 * time.Second

// lane is a queue for the ordinary slots.
type lane struct {
	queue         slotQueue
	storeInterval uint64
	running       int // including the discarded attempts that have not ended
}

// lanes has the queues for the ordinary slots.
type lanes struct {
	ordinary, nonLoopTasks lane
	storeIntervals         []*lane

	arrivals uint64 // counts the candidates that have entered any queue, for candidate.arrival

	inStoreIntervals   int            // running attempts in the lanes of store intervals
	outsideSteps       int            // running attempts of the ordinary lane that belong to no step
	nonLoopSlots       int            // limit of running non-loop tasks, as the last one states it
	nonLoopByNamespace map[string]int // non-loop tasks in any phase, by their namespaces; "" has the private ones
}

// laneOf returns the lane of an attempt that is not Pooled, and creates it if necessary.
func (l *lanes) laneOf(a *Attempt) *lane {
	switch {
	case a.isNonLoopTask:
		return &l.nonLoopTasks
	case !a.InStoreInterval():
		return &l.ordinary
	}
	for _, interval := range l.storeIntervals {
		if interval.storeInterval == a.storeInterval {
			return interval
		}
	}
	interval := &lane{storeInterval: a.storeInterval}
	l.storeIntervals = append(l.storeIntervals, interval)
	return interval
}

// arrive counts a newly assigned attempt if it is a non-loop task. The leader marks such a task
// with GuestSlots, the number of non-loop tasks that may run at once.
func (l *lanes) arrive(a *Attempt) {
	a.isNonLoopTask = a.Assign.GuestSlots > 0 && !a.Pooled && !a.InStoreInterval()
	if !a.isNonLoopTask {
		return
	}
	if l.nonLoopByNamespace == nil {
		l.nonLoopByNamespace = map[string]int{}
	}
	l.nonLoopSlots = int(a.Assign.GuestSlots)
	a.nonLoopNamespace = a.Assign.Namespace
	l.nonLoopByNamespace[a.nonLoopNamespace]++
}

// leave is the opposite of arrive.
func (l *lanes) leave(a *Attempt) {
	if !a.isNonLoopTask {
		return
	}
	l.nonLoopByNamespace[a.nonLoopNamespace]--
	if l.nonLoopByNamespace[a.nonLoopNamespace] == 0 {
		delete(l.nonLoopByNamespace, a.nonLoopNamespace)
	}
}

// addRunning adds an attempt to the running ones of its lane, or removes it if by is -1.
func (l *lanes) addRunning(a *Attempt, by int) {
	a.lane.running += by
	switch {
	case a.InStoreInterval():
		l.inStoreIntervals += by
	case !a.isNonLoopTask && !a.inStep:
		l.outsideSteps += by
	}
}

// start gives an attempt that is not Pooled its slot.
func (l *lanes) start(a *Attempt) {
	a.lane = l.laneOf(a)
	l.addRunning(a, 1)
}

// slotsOfStoreIntervals returns the number of attempts that all store intervals together may run.
func (l *lanes) slotsOfStoreIntervals(slots int) int {
	// The tasks of one namespace run one at a time, so they need one slot. Each task with a private
	// namespace needs its own.
	wanted := len(l.nonLoopByNamespace) + max(l.nonLoopByNamespace[""]-1, 0)
	// Non-loop tasks keep the slots that they use, or that they want within their limit.
	kept := max(l.nonLoopTasks.running, min(wanted, l.nonLoopSlots-l.outsideSteps))
	return max(slots-kept-l.ordinary.running, 1)
}

// roomFor returns the number of attempts like the given one that may start outside store intervals,
// once the intervals have given back the slots that they have borrowed. StretchSlots is the number
// of slots that the leader reserves for store intervals.
func (l *lanes) roomFor(a *Attempt, slots int) int {
	room := slots - int(a.Assign.StretchSlots) - l.ordinary.running - l.nonLoopTasks.running
	if a.isNonLoopTask {
		return min(room, int(a.Assign.GuestSlots)-l.nonLoopTasks.running-l.outsideSteps)
	}
	return room
}

// mayStart reports whether an attempt outside store intervals can start without taking a slot that
// loops keep.
func (l *lanes) mayStart(a *Attempt, slots int) bool {
	hasLimit := a.isNonLoopTask || a.Assign.StretchSlots > 0
	return !hasLimit || l.roomFor(a, slots) > 0
}

// choose returns the lane whose turn it is, or nil. It leaves out the given lanes.
func (l *lanes) choose(slots int, blocked []*lane) (best *lane) {
	consider := func(ln *lane) {
		if ln.queue.len() == 0 || slices.Contains(blocked, ln) {
			return
		}
		if best == nil || ln.running < best.running {
			best = ln
		} else if ln.running == best.running && best != &l.nonLoopTasks && ln.queue.isAheadOf(&best.queue) {
			best = ln
		}
	}
	consider(&l.nonLoopTasks)
	consider(&l.ordinary)
	hasNonLoopTasks := len(l.nonLoopByNamespace) > 0
	if !hasNonLoopTasks || l.inStoreIntervals < l.slotsOfStoreIntervals(slots) {
		for _, interval := range l.storeIntervals {
			consider(interval)
		}
	}
	return best
}

// Next removes the next attempt from the queues for ordinary slots. It returns nil if no attempt
// can start. The caller must then call Start or Requeue.
func (t *Tracker) Next() *Attempt {
	blocked := make([]*lane, 0, 2)
	for {
		ln := t.lanes.choose(t.slots, blocked)
		if ln == nil {
			return nil
		}
		a := t.next(&ln.queue)
		if a == nil { // the lane had only outdated candidates, and is empty now
			continue
		}
		if a.InStoreInterval() || t.lanes.mayStart(a, t.slots) {
			return a
		}
		t.Requeue(a)
		blocked = append(blocked, ln)
	}
}

// returnLateInLanes is the part of ReturnWaiting for the lanes. It also drops the lanes of idle
// store intervals.
func (t *Tracker) returnLateInLanes(before time.Time) {
	l := &t.lanes
	for _, ln := range []*lane{&l.nonLoopTasks, &l.ordinary} {
		t.returnLate(&ln.queue, before, t.slotsOwedTo(ln))
	}
	for _, interval := range slices.Clone(l.storeIntervals) {
		t.returnLate(&interval.queue, before, 0)
	}
	l.storeIntervals = slices.DeleteFunc(l.storeIntervals, func(interval *lane) bool { return interval.running == 0 && interval.queue.len() == 0 })
}

// slotsOwedTo returns the number of a lane's candidates that only wait for the slots that store
// intervals have borrowed.
func (t *Tracker) slotsOwedTo(ln *lane) int {
	a := ln.queue.first()
	if a == nil || t.Draining || a.Assign.StretchSlots == 0 {
		return 0
	}
	return min(t.lanes.roomFor(a, t.slots), t.lanes.inStoreIntervals)
}
