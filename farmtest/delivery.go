package farmtest

import (
	"cmp"
	"slices"
	"time"

	"farm"
	"farm/internal/program/host"
)

// This file delivers the messages of a Farm. enqueue adds a message to Farm.waiting, and Advance
// moves the clock from one due message to the next and passes each to deliver.

// maxDeliveriesAtOnce is the number of deliveries at one time of the clock from which a Farm
// assumes an endless loop.
const maxDeliveriesAtOnce = 100_000

// delivery is a message or the call of a client, with the state that a Farm keeps for it.
type delivery struct {
	Message
	encodedArgs [][]byte
	sender      string // a namespace; empty for the call of a client
	attempts    uint32
	start       time.Time        // the earliest time at which it can run
	deadline    time.Time        // zero if it has none
	timerName   string           // empty unless it is a named timer
	reply       *host.Call       // the sender's method that gets the outcome; nil if no reply is wanted
	repliesTo   host.TestOutcome // in a reply, the outcome of the request; otherwise zero
	round       *roundState      // nil outside a loop
}

// Advance moves the farm's clock, and delivers the messages in the order of their times. That clock
// begins at the time of New.
//
// Advance does not move time.Now. If the methods read that, run the test in
// [testing/synctest.Test], and move both clocks to each time at which a timer is due:
//
//	time.Sleep(24 * time.Hour) // returns at once
//	f.Advance(24 * time.Hour)
func (f *Farm) Advance(by time.Duration) {
	f.t.Helper()
	end := f.now.Add(max(by, 0))
	for atOnce := 0; ; atOnce++ { // counts the deliveries since the clock has last moved
		d, at := f.nextDue()
		if d == nil || at.After(end) {
			break
		}
		if at.After(f.now) {
			f.now = at
			atOnce = 0
		}
		if atOnce == maxDeliveriesAtOnce {
			f.t.Fatalf("farmtest: %d messages have arrived at the same time, and %s in %s is still due", maxDeliveriesAtOnce, d.Call, d.Namespace)
		}
		f.waiting = slices.DeleteFunc(f.waiting, func(other *delivery) bool { return other == d })
		f.deliver(d)
	}
	f.now = end
}

// nextDue returns the message that starts or expires first, with that time. It returns nil if there
// is none.
func (f *Farm) nextDue() (first *delivery, at time.Time) {
	consider := func(d *delivery, event time.Time) {
		if first == nil || event.Before(at) {
			first, at = d, event
		}
	}
	for _, d := range f.waiting {
		if f.canStart(d) {
			consider(d, d.start)
		}
		if !d.deadline.IsZero() {
			consider(d, d.deadline)
		}
	}
	return first, at
}

// canStart reports whether a message waits only for its time.
func (f *Farm) canStart(d *delivery) bool {
	callsKnownObject := d.Namespace != "" && f.receiverOf(d.Call) != nil
	if f.paused[d.Namespace] || !callsKnownObject {
		return false
	}
	isDependency := func(other *delivery) bool { return slices.Contains(d.After, other.ID) }
	return len(d.After) == 0 || !slices.ContainsFunc(f.waiting, isDependency)
}

// isDuplicate reports whether another task has the ID or the unique key of a new message. The
// sender's own key does not count, because a task can pass its key on.
func (f *Farm) isDuplicate(d, sendingCall *delivery) bool {
	if f.usedIDs[d.ID] != nil {
		return true
	}
	key := d.Unique.Key
	if key == "" {
		return false
	}
	// A key with Unique.For is held for that period, and any other key while its task waits.
	isHeldForPeriod := f.now.Before(f.keyHeldUntil[key]) && key != sendingCall.Unique.Key
	holdsKey := func(other *delivery) bool { return other.Unique.Key == key && other.Unique.For == 0 }
	return isHeldForPeriod || slices.ContainsFunc(f.waiting, holdsKey)
}

// enqueue adds a new message to f.waiting, and derives its start and deadline from its options.
func (f *Farm) enqueue(d *delivery) {
	f.usedIDs[d.ID] = d
	if d.Unique.For > 0 {
		f.keyHeldUntil[d.Unique.Key] = f.now.Add(d.Unique.For)
	}
	d.start = f.now.Add(max(d.Delay, 0))
	if d.At.After(d.start) {
		d.start = d.At
	}
	d.deadline = d.Deadline
	if d.Within > 0 {
		d.deadline = f.now.Add(d.Within)
	}
	f.waiting = append(f.waiting, d)
	slices.SortStableFunc(f.waiting, func(a, b *delivery) int { return a.start.Compare(b.start) })
}

// deliver runs a message, and enqueues its reply. If the message fails and has no reply, nobody
// hears the error. A real farm would then set the message aside ("park" it), so the test fails.
func (f *Farm) deliver(d *delivery) {
	f.t.Helper()
	outcome := f.runWithRetries(d)
	switch {
	case d.reply != nil: // the reply carries an error too
		task := farm.Task{ID: d.ID + "/reply", Namespace: d.sender, Call: d.reply.Method.(string)}
		reply := Message{Task: task, Arguments: d.reply.Arguments}
		f.enqueue(&delivery{Message: reply, sender: d.sender, repliesTo: outcome, round: d.round})
	case outcome.Error != "":
		f.t.Errorf("farmtest: a farm would park the message %s from %s to %s: %s", d.Call, d.sender, d.Namespace, outcome.Error)
	}
}

// runWithRetries runs a message with its retries, unless it has expired.
func (f *Farm) runWithRetries(d *delivery) (outcome host.TestOutcome) {
	f.t.Helper()
	outcome.Request = d.ID
	if !d.deadline.IsZero() && !d.deadline.After(f.now) {
		outcome.Error = "its deadline came while it waited"
		outcome.Unanswered = true
		return outcome
	}
	result, err := f.runAttempt(d)
	for retry := 0; err != nil && retry < d.Retries; retry++ {
		result, err = f.runAttempt(d)
	}
	if err != nil {
		outcome.Error = cmp.Or(err.Error(), "the function returned an error without a text")
	} else if err := outcome.SetResult(result); err != nil {
		f.t.Fatalf("farmtest: the result of %s: %v", d.Call, err)
	}
	return outcome
}
