package placement

import (
	"slices"
	"strings"
)

// A bar keeps a task away from the workers of one owner, which is a token. It is a need like any
// other: the task has it, and so has every worker except those of that owner.

const barPrefix = "not-of:"

// Bar returns the need that keeps a task from the workers of an owner.
func Bar(owner string) string { return barPrefix + owner }

func isBar(need string) bool { return strings.HasPrefix(need, barPrefix) }

// withoutBars returns the needs that users have stated.
func withoutBars(needs []string) []string { return slices.DeleteFunc(slices.Clone(needs), isBar) }

// NeedsChange replaces the needs of tasks, each at most once. It is valid until anything else
// changes the Placement.
type NeedsChange struct {
	p        *Placement
	from, to *bucket // of the last task, because consecutive tasks mostly take the same way
}

// ChangeNeeds begins a NeedsChange.
func (p *Placement) ChangeNeeds() *NeedsChange { return &NeedsChange{p: p} }

// Set replaces the needs of a task, unless it has not joined. It stays a candidate or booked if it
// was.
func (c *NeedsChange) Set(t *Task, needs []string) {
	p, from := c.p, t.bucket
	if from == nil || slices.Equal(from.subqueue.needs.needs, needs) {
		return
	}
	if from != c.from || !slices.Equal(c.to.subqueue.needs.needs, needs) {
		sub := from.subqueue
		set := p.openNeedsSet(needs, newAvoidance(sub.needs.rules(), sub.requirement), sub.needs.pool)
		c.from, c.to = from, p.openBucket(subqueueKey{queue: sub.queue, needs: set, requirement: sub.requirement, job: sub.job, share: sub.share}, from.key)
	}
	p.move(t, c.to)
}

// SetRequirement replaces the requirement of a task that has joined and is not booked. The amounts
// must stay the same if it avoids workers.
func (p *Placement) SetRequirement(t *Task, r Requirement) {
	sub := t.bucket.subqueue
	p.move(t, p.openBucket(subqueueKey{queue: sub.queue, needs: sub.needs, requirement: p.openRequirement(&r), job: sub.job, share: sub.share}, t.bucket.key))
}

// move moves a task to a bucket with the same queue and key.
func (p *Placement) move(t *Task, to *bucket) {
	from, candidate := t.bucket, t.IsCandidate()
	p.Dequeue(t)
	t.bucket = to
	to.tasks++
	from.tasks--
	if candidate {
		p.Enqueue(t, t.priority, t.place)
	}
	p.removeEmptyBucket(from)
}
