package farmtest

import (
	"cmp"
	"slices"
	"time"

	"farm"
	"farm/internal/program/host"
)

// maxAtOnce is the number of deliveries at one moment from which a Farm assumes an endless loop.
const maxAtOnce = 100_000

// delivery is a message in a Farm.
type delivery struct {
	Message
	encoded   [][]byte // its arguments
	sender    string
	attempts  uint32
	start     time.Time
	deadline  time.Time // zero if it has none
	timer     string
	reply     *host.Call       // nil unless it is a request whose sender exists
	repliesTo host.TestOutcome // zero unless it is a reply
	round     *roundState      // nil outside a loop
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
	for atOnce := 0; ; atOnce++ {
		d, at := f.next()
		if d == nil || at.After(end) {
			break
		}
		if at.After(f.now) {
			f.now, atOnce = at, 0
		}
		if atOnce == maxAtOnce {
			f.t.Fatalf("farmtest: %d messages have arrived at the same time, and %s in %s is still due", maxAtOnce, d.Call, d.Namespace)
		}
		f.waiting = slices.DeleteFunc(f.waiting, func(x *delivery) bool { return x == d })
		f.deliver(d)
	}
	f.now = end
}

// next returns the message that starts or expires first, with that time. It returns nil if there is
// none.
func (f *Farm) next() (first *delivery, at time.Time) {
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
	if f.paused[d.Namespace] || d.Namespace == "" || f.structOf(d.Call) == nil {
		return false
	}
	return len(d.After) == 0 || !slices.ContainsFunc(f.waiting, func(x *delivery) bool { return slices.Contains(d.After, x.ID) })
}

// isDuplicate reports whether another task has the ID or the unique key of a new message. The
// sender's own key does not count, because a task can pass its key on.
func (f *Farm) isDuplicate(d, sentBy *delivery) bool {
	key := d.Unique.Key
	if isUsed := f.usedIDs[d.ID] != nil; isUsed || key == "" {
		return isUsed
	}
	// A key with For is held for its period, and any other key while its task waits.
	isInPeriod := f.now.Before(f.periods[key]) && key != sentBy.Unique.Key
	return isInPeriod || slices.ContainsFunc(f.waiting, func(x *delivery) bool { return x.Unique.Key == key && x.Unique.For == 0 })
}

// add lets a new message wait.
func (f *Farm) add(d *delivery) {
	f.usedIDs[d.ID] = d
	if d.Unique.For > 0 {
		f.periods[d.Unique.Key] = f.now.Add(d.Unique.For)
	}
	d.start, d.deadline = f.now.Add(max(d.Delay, 0)), d.Deadline
	if d.At.After(d.start) {
		d.start = d.At
	}
	if d.Within > 0 {
		d.deadline = f.now.Add(d.Within)
	}
	f.waiting = append(f.waiting, d)
	slices.SortStableFunc(f.waiting, func(a, b *delivery) int { return a.start.Compare(b.start) })
}

// deliver ends a message, and sends its reply.
func (f *Farm) deliver(d *delivery) {
	f.t.Helper()
	end := f.outcomeOf(d)
	switch {
	case d.reply != nil: // the reply carries an error too
		task := farm.Task{ID: d.ID + "/reply", Namespace: d.sender, Call: d.reply.Method.(string)}
		f.add(&delivery{Message: Message{Task: task, Arguments: d.reply.Arguments}, sender: d.sender, repliesTo: end, round: d.round})
	case end.Error != "":
		f.t.Errorf("farmtest: a farm would park the message %s from %s to %s: %s", d.Call, d.sender, d.Namespace, end.Error)
	}
}

// outcomeOf runs a message with its retries, unless it has expired.
func (f *Farm) outcomeOf(d *delivery) (end host.TestOutcome) {
	f.t.Helper()
	end.Request = d.ID
	if !d.deadline.IsZero() && !d.deadline.After(f.now) {
		end.Error, end.Unanswered = "its deadline came while it waited", true
		return end
	}
	result, err := f.run(d)
	for retry := 0; err != nil && retry < d.Retries; retry++ {
		result, err = f.run(d)
	}
	if err != nil {
		end.Error = cmp.Or(err.Error(), "the function returned an error without a text")
	} else if err := end.SetResult(result); err != nil {
		f.t.Fatalf("farmtest: the result of %s: %v", d.Call, err)
	}
	return end
}
