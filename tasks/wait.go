package tasks

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"farm/internal/api"
)

// MaxSnooze is the longest time for which Snooze can postpone a task.
const MaxSnooze = 366 * 24 * time.Hour

// Snooze returns an error with which a handler postpones its task by d. It is not a failure and
// costs no retry. farm does not keep the output of the attempt.
//
// The task fails for good if the attempt has submitted a task or set a variable, because only a
// success commits these. To keep them, succeed and submit the next step with a Delay.
func Snooze(d time.Duration) error { return &snoozeError{delay: min(max(d, 0), MaxSnooze)} }

// WaitForChange returns an error with which a handler waits until a namespace changes that it has
// read with [Attempt.Tx], but at most until the given time. A zero time means no limit. The task
// holds no slot meanwhile, and uses no retry. Then the handler starts again from its beginning,
// also if the change concerns another variable.
//
//	if !account.Paid && attempt.Now().Before(invoice.Due) {
//		return tasks.WaitForChange(invoice.Due)
//	}
//
// Take the time from the input or the state, so that it is the same in each attempt. The task fails
// for good if the time had passed when the attempt began. It also fails if the attempt has
// submitted a task or set a variable, because only a success commits these.
func WaitForChange(until time.Time) error { return &snoozeError{forChange: true, until: until} }

// snoozeError is the error of Snooze or WaitForChange.
type snoozeError struct {
	delay     time.Duration
	forChange bool
	until     time.Time
}

func (e *snoozeError) Error() string {
	if e.forChange {
		return "waits for a change"
	}
	return fmt.Sprintf("put off for %v", e.delay)
}

// fill makes a report postpone its task.
func (e *snoozeError) fill(report *api.Complete) {
	report.Ending = api.Ending_SNOOZED
	report.Wait = int64(e.delay)
	report.Outcome = &api.Outcome{}
	if e.forChange {
		report.Ending = api.Ending_BLOCKED
	}
	if !e.until.IsZero() {
		report.Until = e.until.UnixNano()
	}
}

// checkSnooze checks the error of Snooze or WaitForChange that a handler has returned. It returns
// the error with which the attempt ends: the same one, an adjusted wait, or a final failure.
func (a *assignment) checkSnooze(snooze *snoozeError) error {
	changes, hasRead := a.public.live.uncommitted()
	if !snooze.forChange {
		if changes != "" {
			return DoNotRetry(fmt.Errorf("%w: Snooze would discard %s: snooze first, or succeed and submit the next step with a Delay", ErrInvalid, changes))
		}
		return snooze
	}
	now := a.public.Now()
	hasLimit := !snooze.until.IsZero()
	switch {
	case changes != "":
		return DoNotRetry(fmt.Errorf("%w: WaitForChange would discard %s: wait first, or succeed and submit a task that waits", ErrInvalid, changes))
	case hasLimit && !snooze.until.After(time.Unix(0, a.Assign.Now)):
		return DoNotRetry(errors.New("the handler waits for a change until " + snooze.until.UTC().Format(time.RFC3339) + ", but that time has passed"))
	// Without a read, only the time can end the wait.
	case !hasRead && hasLimit:
		return Snooze(snooze.until.Sub(now))
	case !hasRead:
		return DoNotRetry(fmt.Errorf("%w: WaitForChange would wait for ever, because the handler has read nothing with Attempt.Tx", ErrInvalid))
	case snooze.until.Sub(now) > MaxSnooze:
		return WaitForChange(now.Add(MaxSnooze))
	}
	return snooze
}

// uncommitted describes the subtasks and writes of the attempt, and reports whether it has read a
// namespace. The description is empty if there are neither subtasks nor writes.
func (l *liveAttempt) uncommitted() (changes string, hasRead bool) {
	l.mu.Lock()
	subtasks, tx := len(l.submits), l.tx
	l.mu.Unlock()
	var parts []string
	if subtasks > 0 {
		parts = append(parts, fmt.Sprintf("the attempt's subtasks (%d)", subtasks))
	}
	if tx != nil {
		tx.mu.Lock()
		defer tx.mu.Unlock()
		hasRead = len(tx.snapshot.contentVersions) > 0
		if len(tx.sets) > 0 {
			parts = append(parts, fmt.Sprintf("the attempt's writes (%d)", len(tx.sets)))
		}
	}
	return strings.Join(parts, " and "), hasRead
}
