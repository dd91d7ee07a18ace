package placement

import (
	"slices"
	"strings"
)

// This file changes the needs or the requirement of a live task. The needs change when the task
// gains or loses a bar.
//
// A bar keeps a task away from the workers that one token has started. It is an ordinary need: the
// task asks for it, and every worker offers it except the workers of that token.

const barPrefix = "not-of:"

// Bar returns the need that keeps a task from the workers of an owner, which is the ID of a token.
func Bar(owner string) string { return barPrefix + owner }

func isBar(need string) bool { return strings.HasPrefix(need, barPrefix) }

// withoutBars returns the needs that users have stated.
func withoutBars(needs []string) []string { return slices.DeleteFunc(slices.Clone(needs), isBar) }

// NeedsChange replaces the needs of many tasks, each at most once. It is valid until anything else
// changes the Placement.
type NeedsChange struct {
	placement *Placement
	// from and to are the old and the new bucket of the last task that has moved. The next task
	// mostly has the same two, which saves their lookup.
	from, to *bucket
}

// ChangeNeeds begins a NeedsChange.
func (p *Placement) ChangeNeeds() *NeedsChange { return &NeedsChange{placement: p} }

// Set replaces the needs of a task, and does nothing if the task has not joined. A candidate stays
// a candidate, and a booked task stays booked.
func (c *NeedsChange) Set(task *Task, needs []string) {
	p, from := c.placement, task.bucket
	if from == nil || slices.Equal(from.subqueue.needsSet.needs, needs) {
		return
	}
	if from != c.from || !slices.Equal(c.to.subqueue.needsSet.needs, needs) {
		subKey := from.subqueue.key()
		oldSet := subKey.needsSet
		subKey.needsSet = p.openNeedsSet(needs, newAvoidance(oldSet.rules(), subKey.requirement), oldSet.pool)
		c.from, c.to = from, p.openBucket(subKey, from.key)
	}
	p.move(task, c.to)
}

// SetRequirement replaces the requirement of a task that has joined and is not booked. If the task
// avoids workers, only the duration may change, because its needsSet depends on the amounts.
func (p *Placement) SetRequirement(task *Task, req Requirement) {
	subKey := task.bucket.subqueue.key()
	subKey.requirement = p.openRequirement(&req)
	p.move(task, p.openBucket(subKey, task.bucket.key))
}
