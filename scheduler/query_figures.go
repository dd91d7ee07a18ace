package scheduler

import "slices"

// This file has figures for monitoring. Step never reads them, so they may differ between replicas.

// Waiting reports whether a task could start if a worker had capacity, its turn had come and no limit
// held it back. QueueInfo.Waiting counts these tasks.
func (s *State) Waiting(t *TaskRecord) bool {
	return t.State == Queued && t.placing.Joined() && !t.awaiting && !t.Blocked() && t.NotBefore <= s.due()
}

// WaitingSince returns the log time at which a task began to wait for its next or current attempt.
// The records do not contain that time. So after Load it can be too early, for example by the time
// for which the task has waited for its dependencies.
func (t *TaskRecord) WaitingSince() int64 { return max(t.ready, t.Submitted, t.NotBefore) }

// LostAttempt is an attempt that had begun when its worker was lost.
type LostAttempt struct {
	Task           *TaskRecord
	Number         uint32
	Worker         string
	Started, Ended int64 // log time
}

// recordLost records attempts for TakeLost. It drops attempts of earlier entries, in case nobody takes them.
func (l *workerList) recordLost(begun []*TaskRecord, now int64) {
	if len(l.lost) > 0 && l.lost[0].Ended != now {
		l.lost = nil
	}
	for _, t := range begun {
		t.ready = now
		l.lost = append(l.lost, LostAttempt{t, t.Attempt, t.Worker, t.Started, now})
	}
}

// TakeLost returns the lost attempts since the last call. Call it after each entry, like Effects.
func (s *State) TakeLost() (lost []LostAttempt) {
	lost, s.workers.lost = s.workers.lost, nil
	return lost
}

// QueueCounts is like Queues, but only returns names, pauses and numbers of tasks, without Limited.
// Its time does not depend on the number of keys.
func (s *State) QueueCounts() (out []QueueInfo) {
	for _, q := range s.placement.Queues() {
		i := queueInfo(q, s.retention.parked.byQueue)
		out = append(out, QueueInfo{Name: i.Name, Paused: i.Paused, Waiting: i.Waiting, Running: i.Running, Delayed: i.Delayed, Parked: i.Parked})
	}
	for i, name := range s.retention.parked.queues() {
		if s.placement.Queue(name) == nil && i < MaxQueues {
			out = append(out, s.Queue(name))
		}
	}
	return out
}

// LimitUsage is the usage of a limit that fills up over time. For a limit of each queue or
// namespace, it is the usage of the fullest one.
type LimitUsage struct {
	Name      string
	Used, Max uint64
	Expires   bool   // at the limit, the farm removes old objects instead of refusing new ones
	Object    string // the fullest queue, or the fullest namespace if it uses more than half of the limit; or empty
}

// Usage returns the usage of a limit at which the farm refuses client calls.
func Usage[N int | int64 | uint64](name string, used, limit N) LimitUsage {
	return LimitUsage{Name: name, Used: uint64(used), Max: uint64(limit)}
}

// add makes an object the fullest one if it is.
func (l *LimitUsage) add(object string, used uint64) {
	if used > l.Used || used == l.Used && object < l.Object {
		l.Object, l.Used = object, used
	}
}

// LimitUsagesSeenBy returns the usages of the namespaces to which a token applies. It counts only those that use more
// than half of a limit. If the token is nil, it returns LimitUsages.
func (s *State) LimitUsagesSeenBy(t *Token) []LimitUsage {
	if t == nil {
		return s.LimitUsages()
	}
	return s.namespaceUsages(t)
}

// LimitUsages returns the usage of the limits of the state.
func (s *State) LimitUsages() []LimitUsage {
	p := s.placement
	queueTasks, queueKeys := Usage("queue_tasks", 0, MaxLive), Usage("queue_keys", 0, MaxKeys)
	for _, q := range p.Queues() {
		x := q.State()
		queueTasks.add(x.Name, uint64(x.Tasks))
		queueKeys.add(x.Name, uint64(x.Keys))
	}
	list := append(s.namespaceUsages(nil), s.retention.usages(s.moment(), s.steps.journals.outputBytes())...)
	if memory := s.Memory(); memory.Max > 0 {
		list = append(list, memory)
	}
	return append(list, queueTasks, queueKeys,
		Usage("tasks", len(s.tasks.byID), maxLive(s.Level)),
		Usage("queues", len(p.Queues()), MaxQueues),
		Usage("keys", p.Keys(), maxKeys(s.Level)),
		Usage("unique_keys", s.uniqueKeys.held, maxUniques(s.Level)),
		Usage("needs", p.NeedsSets(), MaxNeedsSets),
		Usage("requirements", p.Requirements(false), MaxRequirements),
		Usage("keyed_requirements", p.Requirements(true), MaxKeyedRequirements),
		Usage("namespaces", s.namespaces.count(), maxNamespaces(s.Level)),
		Usage("upload_bytes", s.blobs.chunks.leasedBytes, uploadLimitsAt(s.Level).bytes),
		Usage("file_bytes", s.blobs.files.wantedBytes(), MaxFileBytes),
		Usage("checkpoints", s.checkpoints.count, MaxCheckpoints),
		Usage("checkpoint_bytes", s.checkpoints.bytes, MaxTotalCheckpointBytes),
		Usage("jobs", len(s.jobs.open), MaxJobs),
		Usage("schedules", len(s.schedules.byName), MaxSchedules),
		Usage("workers", len(s.workers.list), maxWorkers(s.Level)),
		Usage("tokens", len(s.access.tokens.byID), MaxTokens),
		Usage("node_keys", len(s.access.trust.Members), MaxMembers),
		LimitUsage{Name: "audit_events", Used: min(slices.Max(s.access.auditLog.count[:]), MaxAuditEvents), Max: MaxAuditEvents, Expires: true},
	)
}

// ServesHandlers reports whether the worker runs handlers instead of cells.
func (w *Worker) ServesHandlers() bool { return w.place.HasHandlers() }
