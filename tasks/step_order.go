package tasks

import (
	"fmt"
	"time"
)

// partTimes finds out whether a message can have overtaken a part in a step without a record. The
// farm buffers no message of such a step. But a message enters its line when its sender ends, so it
// is behind all parts that were due before.
type partTimes struct {
	firstSent, lastDue   time.Time
	sender, deferredTask string // the namespaces with these times
}

// add takes the outcome of a part, which can be nil.
func (c *partTimes) add(part *Info, delay time.Duration) {
	if part == nil || part.State != Succeeded {
		return
	}
	if due := part.Submitted.Add(delay); due.After(c.lastDue) {
		c.lastDue, c.deferredTask = due, part.Namespace
	}
	isFirst := c.sender == "" || part.Finished.Before(c.firstSent)
	if part.sentUnordered && isFirst {
		c.firstSent, c.sender = part.Finished, part.Namespace
	}
}

// warnings returns a notice if a part has sent messages before the last part was due.
func (c *partTimes) warnings() []string {
	if c.sender == "" || c.sender == c.deferredTask || c.firstSent.After(c.lastDue) {
		return nil
	}
	const text = "warning: %s has sent messages before the step reached %s, so a task may have seen messages of its own step; " +
		"the farm cannot prevent that in a job, with the role call, or in a step that a single task or an earlier release has begun"
	return []string{fmt.Sprintf(text, c.sender, c.deferredTask)}
}
