package tasks

import (
	"fmt"
	"time"
)

// cellTimes finds out whether a message can have overtaken a cell in a step without a record. The
// farm withholds no message of such a step. But a message enters its line when its sender ends, so
// it is behind all cells that were due before. Only a farm at feature level 9 marks the senders.
type cellTimes struct {
	firstSent, lastDue time.Time
	sender, latecomer  string // the namespaces with these times
}

// add takes the outcome of a cell, which can be nil.
func (c *cellTimes) add(cell *Info, delay time.Duration) {
	if cell == nil || cell.State != Succeeded {
		return
	}
	if due := cell.Submitted.Add(delay); due.After(c.lastDue) {
		c.lastDue, c.latecomer = due, cell.Namespace
	}
	isFirst := c.sender == "" || cell.Finished.Before(c.firstSent)
	if cell.sentUnordered && isFirst {
		c.firstSent, c.sender = cell.Finished, cell.Namespace
	}
}

// warnings returns a notice if a cell has sent messages before the last cell was due.
func (c *cellTimes) warnings() []string {
	if c.sender == "" || c.sender == c.latecomer || c.firstSent.After(c.lastDue) {
		return nil
	}
	const text = "warning: %s has sent messages before the step reached %s, so a task may have seen messages of its own step; " +
		"the farm cannot prevent that in a job, with the role call, or in a step that a single task or an earlier release has begun"
	return []string{fmt.Sprintf(text, c.sender, c.latecomer)}
}
