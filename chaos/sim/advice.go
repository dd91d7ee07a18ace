package sim

import (
	"fmt"
	"strings"
	"time"

	"farm/internal/work/source"
	"farm/scheduler"
)

// This file has an operator who does what "farm status" and its refusals advise, and the checks that
// this is safe: no heard failure runs again, no timer fires early, and no object waits unseen.

// sourcesLevel is the feature level from which tasks record their sources.
const sourcesLevel = 9

// likeScheduled is a part of the IDs that schedules give to their tasks. Clients use it too.
const likeScheduled = ".run-"

// addAdvice lets clients read failures, and the operator follow the advice. The operator also cancels
// all calls by mistake, and takes that back.
func (d *planner) addAdvice() {
	for range 4 {
		d.add(Event{At: d.at(), Do: doOperate, Op: opHear, N: int64(d.below(100))})
		d.add(Event{At: d.at(), Do: doOperate, Op: opAdvice})
	}
	if at := d.at(); d.below(4) == 0 {
		d.add(Event{At: at, Do: doOperate, Op: opCancelAll})
		d.add(Event{At: at + 100*time.Millisecond, Do: doOperate, Op: opRetryAll})
	}
}

// advisedCommands returns what "farm task retry --all --state unheard" does to a call, and then the
// removal that a refusal of the retry advises.
func (c *checker) advisedCommands(k *expectedTask, e *Event) []scheduler.Command {
	if c.state.Task(k.id).Hearing() != source.Unheard {
		return nil
	}
	if k.isHeard() {
		c.w.fail("advice", "farm advises a retry of call %s, whose failure somebody has heard", k.id)
	}
	list := []scheduler.Command{&scheduler.Retry{ID: k.id, Request: fmt.Sprint(e.At), Selected: c.state.Level >= objectsLevel}}
	if k.call.unwanted {
		list = append(list, &scheduler.PurgeTask{ID: k.id})
	}
	return list
}

// hasCaller reports whether a client has made the call for now.
func (k *expectedTask) hasCaller() bool {
	isMistaken := !k.call.hasSource && strings.Contains(k.id, likeScheduled)
	return k.call.sender == "" && !k.call.isTimer && !isMistaken
}

// isHeard reports whether a client or a sender may know that a call has failed or is cancelled.
func (k *expectedTask) isHeard() bool {
	isDeclinedRequest := k.call.reply != nil && k.call.declined && k.final == scheduler.Failed
	return k.call.isFront || k.call.replied || k.call.awaited || k.hasCaller() || isDeclinedRequest
}

// followHearing follows a client that has waited for a call after its submission.
func (c *checker) followHearing(x *scheduler.Hear) {
	k := c.findCall(x.ID)
	if k == nil || k.call.sender != "" || !k.call.hasSource {
		return
	}
	if k.final == scheduler.Failed && c.state.Task(k.id).Order == x.Order {
		k.call.awaited = true
	}
}

// dueAfterRetry returns the time before which a retried task must not start.
func (c *checker) dueAfterRetry(k *expectedTask) int64 {
	isObjectsTimer := k.call != nil && k.call.sender != "" && k.call.isTimer
	if c.state.Level >= sourcesLevel && isObjectsTimer && k.highest == 0 {
		return k.due
	}
	return 0
}

// checkRequestsNamed checks the remark of a task that removes or restores an object, before its replies end.
func (c *checker) checkRequestsNamed(by *expectedTask, remark string) {
	if c.state.Level < sourcesLevel || strings.Contains(remark, "open request") {
		return
	}
	for _, k := range c.calls {
		if k.namespace == by.namespace && k.call.request != nil && k.canStillRun() {
			c.w.fail("unseen", "task %s does not name the open request %s, but says %q", by.id, k.call.request.id, remark)
		}
	}
}

// checkWeeksLater lets the retention period pass. Each failed timer or reply that an object wants must
// still be a problem. It changes the checker's state, so it is the last check of a history.
func (c *checker) checkWeeksLater() {
	if len(c.calls) == 0 || c.state.Level < sourcesLevel {
		return
	}
	for range 2 {
		c.state.Advance(c.state.Clock + 2*scheduler.Retention)
	}
	for _, k := range c.calls {
		if !k.call.isTied() || k.final != scheduler.Failed {
			continue
		}
		t := c.state.Task(k.id)
		if isProblem := t != nil && t.Hearing() == source.Unheard; isProblem != k.canStillRun() {
			c.w.fail("unseen", "weeks later the failed call %s has problem=%t and wanted=%t", k.id, isProblem, k.canStillRun())
		}
	}
}
