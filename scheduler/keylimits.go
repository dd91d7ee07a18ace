package scheduler

// maxKeys returns the greatest number of keys of all queues.
func maxKeys(level uint64) int {
	if level < QueueLimits {
		return MaxKeys
	}
	return MaxKeysTotal
}

// maxUniques returns the greatest number of held unique keys. From the level QueueLimits on, the
// tasks of one full queue cannot hold them all.
func maxUniques(level uint64) int {
	if level < QueueLimits {
		return MaxUniques
	}
	return MaxLiveTotal
}

// hasRoomForKey checks that a queue can take a task with this key. q is nil for a new queue.
func (p *placement) hasRoomForKey(q *queue, key string, level uint64) Result {
	switch {
	case key == "" || q != nil && q.keys[key] != nil:
	case p.keys >= maxKeys(level):
		return refuse(Limit, "%d keys are in use, which is the limit", p.keys)
	case q != nil && len(q.keys) >= MaxKeys:
		return refuse(Limit, "%d keys are in use in queue %s, which is the limit", len(q.keys), q.name)
	}
	return Result{Code: OK}
}
