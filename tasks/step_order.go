package tasks

import (
	"fmt"
	"time"
)

// partTimes finds out whether a message can have overtaken a part, which is the task of a step in
// one namespace. The farm usually holds messages back until all parts have run, but it cannot for a
// step of which it has no record. A message then enters the queue of its receiver when its sender
// ends. So it is only safe if all parts were due before the first sender ended.
type partTimes struct {
	firstSent, lastDue    time.Time
	sender, lastNamespace string // the namespaces with these times
}

// add takes the outcome of a part, which can be nil.
func (t *partTimes) add(part *Info, delay time.Duration) {
	if part == nil || part.State != Succeeded {
		return
	}
	if due := part.Submitted.Add(delay); due.After(t.lastDue) {
		t.lastDue, t.lastNamespace = due, part.Namespace
	}
	isFirst := t.sender == "" || part.Finished.Before(t.firstSent)
	if part.sentUnordered && isFirst { // sentUnordered: the farm has not held its messages back
		t.firstSent, t.sender = part.Finished, part.Namespace
	}
}

// warnings returns a notice if a part has sent messages before the last part was due.
func (t *partTimes) warnings() []string {
	if t.sender == "" || t.sender == t.lastNamespace || t.firstSent.After(t.lastDue) {
		return nil
	}
	const text = "warning: %s has sent messages before the step reached %s, so a task may have seen messages of its own step; " +
		"the farm cannot prevent that in a job, with the role call, or in a step that a single task or an earlier release has begun"
	return []string{fmt.Sprintf(text, t.sender, t.lastNamespace)}
}
