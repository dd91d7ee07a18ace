package scheduler

// A failed task waits before its next attempt. The wait doubles with each failure, up to a
// maximum. It is shortened by up to a quarter, so that tasks that failed together do not run
// again together. The reduction is a hash of the task ID and the attempt, so all replicas
// compute the same wait. A task whose worker was lost, or that a worker returned, does not
// wait.
//
// In a namespace, the tasks behind a waiting task also wait, because their order is guaranteed.
// A private task keeps its position in its queue. A transaction leaves its lines meanwhile.

// KeepFullBackoffs stops the shortening of waits, so that a test knows when a retry starts. The setting is not stored, so
// a state that has replicas must not get it.
func (s *State) KeepFullBackoffs() { s.fullBackoffs = true }

// fullBackoff returns the nanoseconds of the wait after the last failure, before it is shortened.
func (t *TaskRecord) fullBackoff() int64 {
	o := t.timing()
	d := o.Backoff
	for n := uint32(1); n < t.Failures && d < o.BackoffMax; n++ {
		d *= 2
	}
	return min(d, o.BackoffMax)
}

// backoff returns the nanoseconds to wait after the last failure.
func (t *TaskRecord) backoff() int64 {
	d := t.fullBackoff()
	if spread := uint64(d) / 4; spread > 0 {
		d -= int64(hashAttempt(t.ID, t.Attempt) % spread)
	}
	return d
}

// hashAttempt returns a hash of a task ID and an attempt.
func hashAttempt(id string, attempt uint32) uint64 {
	h := uint64(hashBasis)
	for i := range len(id) {
		h = (h ^ uint64(id[i])) * hashPrime
	}
	h = (h ^ uint64(attempt)) * hashPrime
	h = (h ^ h>>32) * 0x9e3779b97f4a7c15
	return h ^ h>>29
}

// retryAfterBackoff queues a failed task again, after its backoff.
func (s *State) retryAfterBackoff(t *TaskRecord) {
	wait := t.backoff()
	if s.fullBackoffs {
		wait = t.fullBackoff()
	}
	wait = max(wait, s.pauseForAnotherMachine(t))
	if wait > 0 {
		t.NotBefore = s.Clock + wait
	}
	t.ready = s.Clock
	s.requeueWithSuccessors(t)
}

// endBackoff lets a task in its backoff or delay continue as if its time had come.
func (s *State) endBackoff(t *TaskRecord) {
	delayed := t.isDelayed()
	s.delayed.remove(t)
	t.NotBefore = s.due()
	s.touch(t)
	if delayed {
		s.endDelay(t)
	}
}

// inBackoff reports whether the task waits for its next attempt after a failure or a snooze. In
// a namespace, such a task is the first one, and it is also in State.delayed.
func (t *TaskRecord) inBackoff(now int64) bool { return t.Attempt > 0 && t.NotBefore > now }

// delayNamespace delays a namespace if its first task waits for its next attempt. It returns
// false otherwise.
func (s *State) delayNamespace(n *NamespaceRecord) bool {
	t := n.tasks[0]
	if !t.inBackoff(s.due()) {
		return false
	}
	if !t.isDelayed() {
		s.delayed.add(t)
	}
	return true
}
