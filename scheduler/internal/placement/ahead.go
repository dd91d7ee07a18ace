package placement

import "slices"

// These queries find the work that stands between a candidate and a worker.

// Ahead returns the first candidate of each subqueue that comes before the given one, and competes
// with it for a worker. The list is in the order of priority and submission.
func (p *Placement) Ahead(t *Task) (list []*Task) {
	if !t.IsCandidate() {
		return nil
	}
	for _, set := range p.needsList {
		for _, sub := range set.subqueues {
			// A subqueue is in a heap while it has a candidate that neither its key nor its job
			// holds back.
			waitsForWorker := sub.heapIndex.InHeap() && !sub.queue.limiter.blocked
			if waitsForWorker && sub.best().Before(candidate{t}) && sub.best().Task.competesWith(t) {
				list = append(list, sub.best().Task)
			}
		}
	}
	slices.SortFunc(list, func(a, b *Task) int {
		if (candidate{a}).Before(candidate{b}) {
			return -1
		}
		return 1
	})
	return list
}

// competesWith reports whether a candidate could take a slot that another one can use.
func (t *Task) competesWith(other *Task) bool {
	if !t.Served() || t.Pool() != other.Pool() {
		return false
	}
	return t.group() == other.group() || slices.ContainsFunc(other.group().workers, t.group().has)
}

// MustFollow reports whether a task must wait for an earlier task of another owner, instead of
// taking turns with it. The reason is that both have the same key, limited queue or counted
// resource. See mayPass.
func (t *Task) MustFollow(other *Task) bool {
	own := t.shares()
	return own.ofOwner != nil && own.mustFollow(other.shares()) && t.SharesLimit(other)
}

// SharesLimit reports whether two tasks have the same key, limited queue or counted resource.
func (t *Task) SharesLimit(other *Task) bool {
	own, theirs := t.bucket.subqueue, other.bucket.subqueue
	hasSameKey := t.bucket.key != nil && t.bucket.key == other.bucket.key
	hasSameLimit := own.queue == theirs.queue && !own.queue.settings.Limits.none()
	return hasSameKey || hasSameLimit || t.requirement().sharesCounted(other.requirement())
}

// Servers returns the workers that take a task when they have capacity, by ID.
func (p *Placement) Servers(t *Task) []*Worker {
	isUnfit := func(w *Worker) bool { return !w.serves(t.requirement(), p.now) }
	return slices.DeleteFunc(slices.Clone(t.group().workers), isUnfit)
}
