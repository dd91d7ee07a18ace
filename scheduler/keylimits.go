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

// MaxNeedsSets is the number of different sets of needs that live tasks can have.
const MaxNeedsSets = 1_000

// roomForOptions checks that there is room for a task with these needs, queue and key.
func (s *State) roomForOptions(o *TaskOptions) Result {
	p, name := s.placement, o.queue()
	if r := s.queueAllowed(name); r.Code != OK {
		return r
	}
	switch q := p.Queue(name); {
	case o.Key == "" || q.HasKey(o.Key):
	case p.Keys() >= maxKeys(s.Level):
		return refuse(Limit, "%d keys are in use, which is the limit", p.Keys())
	case q != nil && q.State().Keys >= MaxKeys:
		return refuse(Limit, "%d keys are in use in queue %s, which is the limit", q.State().Keys, name)
	}
	if p.NeedsSets() >= MaxNeedsSets && !p.HasNeeds(o.Needs) {
		return refuse(Limit, "waiting and running tasks have %d different sets of needs, which is the limit", p.NeedsSets())
	}
	return Result{Code: OK}
}

// queueAllowed checks that a queue exists or can be created.
func (s *State) queueAllowed(name string) Result {
	if n := len(s.placement.Queues()); n >= MaxQueues && s.placement.Queue(name) == nil {
		return refuse(Limit, "there are %d queues, which is the limit", n)
	}
	return Result{Code: OK}
}

// roomInQueue refuses a task with these options if its queue is full. Below the level
// QueueLimits, MaxLive is the limit of all queues together.
func (s *State) roomInQueue(o *TaskOptions) Result {
	if n := s.placement.Queue(o.queue()).Tasks(); n >= MaxLive {
		return noRoom("%d tasks of queue %s are waiting or running, which is the limit of a queue", n, o.queue())
	}
	return Result{Code: OK}
}
