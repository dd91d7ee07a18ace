package placement

import (
	"slices"
	"strings"
)

// A bar keeps a task from the workers of one owner. It is a need like any other: the task has it, and so
// has every worker except those of that owner.

const barPrefix = "not-of:"

// Bar returns the need that keeps a task from the workers of an owner.
func Bar(owner string) string { return barPrefix + owner }

func isBar(need string) bool { return strings.HasPrefix(need, barPrefix) }

// withoutBars returns the needs that users have stated.
func withoutBars(needs []string) []string { return slices.DeleteFunc(slices.Clone(needs), isBar) }

// SetNeeds replaces the needs of a task that has joined. It stays a candidate or booked if it was.
func (p *Placement) SetNeeds(t *Task, needs []string) {
	from := t.bucket
	if slices.Equal(from.subqueue.needs.needs, needs) {
		return
	}
	to, candidate := p.openBucket(from.subqueue.queue, p.openNeedsSet(needs), from.key), t.IsCandidate()
	p.Dequeue(t)
	t.bucket = to
	to.tasks++
	from.tasks--
	if candidate {
		p.Enqueue(t, t.priority, t.order)
	}
	p.removeEmptyBucket(from)
}
