package placement

import "slices"

// These queries explain a wait to users: they find the work that stands between a candidate and a
// worker. Candidates that wait for the same workers and limits share a subqueue (see bucket.go), so
// the first candidate of each subqueue stands for the rest.

// Ahead returns the first candidate of each subqueue that comes before the given one, and competes
// with it for a worker. The list is in the order of priority and submission.
func (p *Placement) Ahead(task *Task) (ahead []*Task) {
	if !task.IsCandidate() {
		return nil
	}
	for _, set := range p.orderedSets {
		for _, sub := range set.subqueues {
			if !sub.waitsOnlyForWorker() {
				continue
			}
			if first := sub.best(); first.Before(candidate{task}) && first.Task.competesWith(task) {
				ahead = append(ahead, first.Task)
			}
		}
	}
	slices.SortFunc(ahead, compareCandidates)
	return ahead
}

// competesWith reports whether a candidate could take a slot that another one can use.
func (t *Task) competesWith(other *Task) bool {
	if !t.Served() || t.Pool() != other.Pool() {
		return false
	}
	// The two groups must have a worker in common.
	return t.group() == other.group() || slices.ContainsFunc(other.group().workers, t.group().has)
}

// MustFollow reports whether a task must wait for an earlier task of another owner, instead of
// taking turns with it. That is so if SharesLimit is true, unless both tasks belong to jobs or both
// are single tasks. Owners are tokens and loops; see owner.go.
func (t *Task) MustFollow(earlier *Task) bool {
	hasOwner := t.shares().ofOwner != nil
	return hasOwner && t.shares().mustFollow(earlier.shares()) && t.SharesLimit(earlier)
}

// SharesLimit reports whether two tasks have the same key, limited queue or counted resource.
func (t *Task) SharesLimit(other *Task) bool {
	queue := t.bucket.subqueue.queue
	hasSameKey := t.bucket.key != nil && t.bucket.key == other.bucket.key
	hasSameLimitedQueue := queue == other.bucket.subqueue.queue && !queue.settings.Limits.isUnlimited()
	return hasSameKey || hasSameLimitedQueue || t.requirement().sharesCounted(other.requirement())
}

// Servers returns the workers that could run a task if they had no other work, sorted by ID.
func (p *Placement) Servers(task *Task) []*Worker {
	isUnfit := func(w *Worker) bool { return !w.serves(task.requirement(), p.now) }
	return slices.DeleteFunc(slices.Clone(task.group().workers), isUnfit)
}
