package scheduler

import (
	"iter"
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/retention"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The queries read the state, and change no record. The caller must hold the lock of the state for
// as long as it uses their results.

// Cluster returns the ID of the cluster. It is empty until FoundCluster sets it.
func (s *State) Cluster() string { return s.cluster }

// Now returns the log time in unix nanoseconds.
func (s *State) Now() int64 { return s.Clock }

// Task returns a live or finished task, or nil. The caller must not change it.
func (s *State) Task(id string) *record.Task { return s.tasks.Find(id) }

// IsLive reports whether a task exists and is not final.
func (s *State) IsLive(id string) bool { return s.tasks.Live(id) != nil }

// TaskWithPrefix returns a task of a namespace whose ID begins with a prefix, or nil. Of the
// finished tasks with that prefix, it only looks at the one with the first ID.
func (s *State) TaskWithPrefix(namespace, prefix string) *record.Task {
	hasPrefix := func(t *record.Task) bool { return strings.HasPrefix(t.ID, prefix) }
	for _, list := range [][]*record.Task{s.namespaces.GetOrEmpty(namespace).Tasks, s.deferredTasks.In(namespace)} {
		if i := slices.IndexFunc(list, hasPrefix); i >= 0 {
			return list[i]
		}
	}
	var finished *record.Task
	s.rec.Scan(finishedTaskPrefix+prefix, "", func(_ string, b []byte) bool {
		if task := record.MustDecodeTask(b); task.Namespace == namespace {
			finished = task
		}
		return false
	})
	if finished != nil {
		finished.In(s.rec) // In can read a record, which must not happen during the scan
	}
	return finished
}

// UniqueHolder returns the ID of the task that holds a unique key, or "".
func (s *State) UniqueHolder(key string) string {
	holder, ok := s.uniqueKeys.Owner(key)
	if !ok || holder.Expired(s.Clock) {
		return ""
	}
	return holder.Task
}

// Job returns an open or finished job, or nil. The caller must not change it.
func (s *State) Job(id string) *record.Job { return s.jobs.Find(id) }

// PipelineQueries has the queries about jobs that take their inputs from earlier jobs. The methods
// of [active.Pipelines] describe them.
type PipelineQueries interface {
	IsOpenStage(job string) bool
	HoldsTask(id string) bool
	EarlierOf(task *record.Task) []record.EarlierJob
	Products(task *record.Task, index int, from uint64) iter.Seq[record.Product]
	FurtherOf(fold *record.Task) active.Further
	OwnProducts(job *record.Job, wanted record.Span) iter.Seq[record.Product]
	Of(job *record.Job, limit int, sees func(*record.Job) bool) []active.PipelineJob
	Stranded() []*record.Job
	ToRetry(job *record.Job, sees func(*record.Job) bool) []active.PipelineJob
}

// Workers returns the workers, sorted by ID.
func (s *State) Workers() []*record.Worker { return s.workers.All() }

// Worker returns a worker, or nil.
func (s *State) Worker(id string) *record.Worker { return s.workers.Get(id) }

// Assigned returns the tasks of a worker in the order of their assignment. For a second attempt,
// the list has the result of Task.SecondAttempt.
func (s *State) Assigned(workerID string) []*record.Task {
	worker := s.workers.Get(workerID)
	if worker == nil {
		return nil
	}
	return worker.AssignedTasks()
}

// Part returns the bytes of a chunk, or nil if it does not exist or is stored in a file.
func (s *State) Part(h chunk.Hash) []byte { return s.blobs.Chunks.Read(h) }

// Needed reports whether a client must send a chunk before it refers to it. This is the case if
// the chunk does not exist or may soon expire.
func (s *State) Needed(h chunk.Hash) bool { return s.blobs.Chunks.Needed(h, s.Clock) }

// Uploads returns the number and the bytes of the chunks without references.
func (s *State) Uploads() (chunks int, bytes uint64) {
	return s.blobs.Chunks.Uploads()
}

// Queues returns all queues that have live tasks, settings or parked tasks, sorted by name. Parked
// tasks have failed, and await a retry or a removal. Queues returns at most MaxQueues queues that
// have only such tasks.
func (s *State) Queues() []record.QueueInfo {
	out := make([]record.QueueInfo, 0, len(s.placement.Queues()))
	for _, q := range s.placement.Queues() {
		out = append(out, queueInfo(q, &s.retention))
	}
	for i, name := range s.retention.QueuesWithParked() {
		if s.placement.Queue(name) == nil && i < record.MaxQueues {
			out = append(out, s.Queue(name))
		}
	}
	slices.SortFunc(out, func(a, b record.QueueInfo) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Queue returns a queue with its busiest keys. An unknown queue has no tasks.
func (s *State) Queue(name string) record.QueueInfo {
	q := s.placement.Queue(name)
	if q == nil {
		return record.QueueInfo{Name: name, Parked: s.retention.ParkedIn(name)}
	}
	info := queueInfo(q, &s.retention)
	for _, k := range q.Busiest(record.MaxBusiest) {
		info.Busiest = append(info.Busiest, record.KeyInfo{Key: k.Name, Running: k.Running, Waiting: k.Waiting})
	}
	return info
}

func queueInfo(queue *placement.Queue, finished *retention.Store) record.QueueInfo {
	state := queue.State()
	return record.QueueInfo{
		Name:      state.Name,
		By:        state.By,
		Paused:    state.Paused,
		Limits:    settingsOf(state.Limits),
		KeyLimits: settingsOf(state.KeyLimits),
		Waiting:   state.Tasks - state.Running - state.Deferred,
		Running:   state.Running,
		Delayed:   state.Deferred,
		Limited:   state.Limited,
		Parked:    finished.ParkedIn(state.Name),
		Keys:      state.Keys,
	}
}

func settingsOf(l placement.Limits) record.LimiterSettings {
	return record.LimiterSettings{Concurrency: l.Concurrency, Rate: record.Rate(l.Rate)}
}

// Room returns how many more tasks fit into a queue and a namespace. An empty name means no
// namespace.
func (s *State) Room(queue, namespace string) int {
	if s.memoryIsFull() {
		return 0
	}
	return s.roomByNumber(queue, namespace)
}

// RoomFor is like Room, but also knows how many tasks like this one a full memory budget admits. It
// reads no body.
func (s *State) RoomFor(cmd *record.Submit) int {
	free := s.roomByNumber(cmd.Options.QueueName(), cmd.Namespace)
	switch {
	case !s.memoryIsFull():
		return free
	case s.addsToBacklog(cmd):
		return 0
	}
	return min(free, shortQueue) // only a few, which can start without joining a backlog
}

// roomByNumber returns how many more tasks the limits of the farm, a queue and a namespace allow.
func (s *State) roomByNumber(queue, namespace string) int {
	free := maxLive(s.Level) - s.tasks.Len()
	if q := s.placement.Queue(queue); q != nil {
		free = min(free, record.MaxLive-q.Tasks())
	}
	if ns := s.namespaces.Get(namespace); ns != nil {
		free = min(free, record.MaxNamespaceQueue-len(ns.Tasks))
	}
	return max(free, 0)
}

// The queries below serve monitoring. Step never reads their results, so these may differ between
// replicas.

// Counts contains the number of tasks by state. Final tasks count since the farm was founded.
type Counts struct{ Queued, Running, Succeeded, Failed, Cancelled uint64 }

// Counts returns the number of tasks by state.
func (s *State) Counts() Counts {
	running := uint64(s.workers.Running() - s.secondAttempts) // a task with two attempts counts once
	return Counts{
		Queued: uint64(s.tasks.Len()) - running, Running: running,
		Succeeded: s.ended.succeeded, Failed: s.ended.failed, Cancelled: s.ended.cancelled,
	}
}

// Waiting reports whether a task could start if a worker had capacity, its turn had come and no
// limit held it back. QueueInfo.Waiting counts these tasks.
func (s *State) Waiting(task *record.Task) bool {
	// Joined means that it needs a worker, and Awaiting that it waits for other tasks or its step.
	return task.State == record.Queued && task.Placing.Joined() && !task.Awaiting && !task.Blocked() && task.NotBefore <= s.delayClock()
}

// TakeLost returns the lost attempts since the last call. Call it after each entry, like Effects.
func (s *State) TakeLost() (lost []record.LostAttempt) {
	return s.workers.TakeLost()
}

// QueueCounts is like Queues, but only returns names, pauses and numbers of tasks, without Limited.
// Its time does not depend on the number of keys.
func (s *State) QueueCounts() (out []record.QueueInfo) {
	for _, q := range s.placement.Queues() {
		info := queueInfo(q, &s.retention)
		out = append(out, record.QueueInfo{Name: info.Name, Paused: info.Paused, Waiting: info.Waiting, Running: info.Running, Delayed: info.Delayed, Parked: info.Parked})
	}
	for i, name := range s.retention.QueuesWithParked() {
		if s.placement.Queue(name) == nil && i < record.MaxQueues {
			out = append(out, s.Queue(name))
		}
	}
	return out
}

// LimitUsages returns the usage of the limits of the state.
func (s *State) LimitUsages() []record.LimitUsage {
	p := s.placement
	queueTasks := record.Usage("queue_tasks", 0, record.MaxLive)
	queueKeys := record.Usage("queue_keys", 0, record.MaxKeys)
	for _, q := range p.Queues() {
		state := q.State()
		queueTasks.Add(state.Name, uint64(state.Tasks))
		queueKeys.Add(state.Name, uint64(state.Keys))
	}
	usages := append(s.namespaceUsages(nil /* token */), s.retention.Usages(s.moment(), s.steps.Histories.OutputBytes())...)
	if memory := s.Memory(); memory.Max > 0 {
		usages = append(usages, memory)
	}
	uploads, files := s.blobs.Usages(s.Level)
	checkpoints, checkpointBytes := s.checkpoints.Usages()
	usages = append(usages, queueTasks, queueKeys,
		record.Usage("tasks", s.tasks.Len(), maxLive(s.Level)),
		record.Usage("queues", len(p.Queues()), record.MaxQueues),
		record.Usage("keys", p.Keys(), active.MaxKeys(s.Level)),
		record.Usage("unique_keys", s.uniqueKeys.Len(), maxUniques(s.Level)),
		record.Usage("needs", p.NeedsSets(), active.MaxNeedsSets),
		record.Usage("requirements", p.Requirements(false /* keyed */), active.MaxRequirements),
		record.Usage("keyed_requirements", p.Requirements(true /* keyed */), active.MaxKeyedRequirements),
		record.Usage("namespaces", s.namespaces.Count(), record.NamespaceLimit(s.Level)),
		uploads, files, checkpoints, checkpointBytes,
		record.Usage("jobs", s.jobs.CountOpen(), record.MaxJobs),
		record.Usage("schedules", s.schedules.Len(), record.MaxSchedules),
		record.Usage("workers", len(s.workers.All()), workers.Limit(s.Level)),
	)
	return append(usages, s.access.Usages()...)
}

// LimitUsagesSeenBy returns the usages of the namespaces to which a token applies. It counts only
// those that use more than half of a limit. If the token is nil, it returns LimitUsages.
func (s *State) LimitUsagesSeenBy(token *record.Token) []record.LimitUsage {
	if token == nil {
		return s.LimitUsages()
	}
	return s.namespaceUsages(token)
}

// RealRetention returns how long the farm really keeps finished tasks at a log time, since a limit
// can displace them before they expire. It returns nil below the level RetentionByOutcome, where
// the state does not know that.
func (s *State) RealRetention(now int64) *record.RealRetention {
	if s.Level < since.RetentionByOutcome {
		return nil
	}
	return s.retention.RealRetention(max(now, s.Clock))
}

// ExpiredFailures counts the failed tasks that would still be there if they had not had a short
// retention period of their own. now is the log time.
func (s *State) ExpiredFailures(now int64) []record.ExpiredFailures {
	return s.retention.ExpiredFailures(max(now, s.Clock))
}
