package scheduler

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/scheduler/internal/placement"
)

// Task returns a live or finished task, or nil. The caller must not change it.
func (s *State) Task(id string) *TaskRecord { return s.tasks.find(id) }

// TaskWithPrefix returns a task of a namespace whose ID begins with a prefix, or nil. Of the finished tasks with
// that prefix, it only looks at the one with the first ID.
func (s *State) TaskWithPrefix(namespace, prefix string) (found *TaskRecord) {
	hasPrefix := func(t *TaskRecord) bool { return strings.HasPrefix(t.ID, prefix) }
	for _, list := range [][]*TaskRecord{s.namespaces.getOrEmpty(namespace).tasks, s.latecomers.byLine[namespace]} {
		if i := slices.IndexFunc(list, hasPrefix); i >= 0 {
			return list[i]
		}
	}
	s.rec.Scan("t/"+prefix, "", func(_ string, rec []byte) bool {
		if t := mustTask(rec); t.Namespace == namespace {
			found = t
		}
		return false
	})
	if found != nil {
		found.in(s.rec) // it can read a record, so it waits for the end of the scan
	}
	return found
}

// mustTask decodes the record of a finished task. It panics on an error, because the cause is a
// bug or a damaged disk and the node must not continue.
func mustTask(rec []byte) *TaskRecord {
	t, err := decodeTask(rec)
	if err != nil {
		panic("scheduler: finished task: " + err.Error())
	}
	return t
}

// Job returns an open or finished job, or nil. The caller must not change it.
func (s *State) Job(id string) *Job { return s.jobs.find(id) }

// Workers returns the workers by ID.
func (s *State) Workers() []*Worker { return s.workers.list }

// Worker returns a worker, or nil.
func (s *State) Worker(id string) *Worker { return s.workers.get(id) }

// Counts contains the number of tasks by state. Final tasks count since the farm was founded.
type Counts struct{ Queued, Running, Succeeded, Failed, Cancelled uint64 }

// Counts returns the number of tasks by state.
func (s *State) Counts() Counts {
	run := uint64(s.workers.running - s.secondAttempts)
	return Counts{Queued: uint64(len(s.tasks.byID)) - run, Running: run, Succeeded: s.Succeeded, Failed: s.Failed, Cancelled: s.Cancelled}
}

// Now returns the log time in unix nanoseconds.
func (s *State) Now() int64 { return s.Clock }

// Live returns up to limit tasks that are not final, by submission. It filters them by
// namespace and job unless ns or job is empty.
func (s *State) Live(ns, job string, limit int) []*TaskRecord {
	out := s.live.where(func(t *TaskRecord) bool { return (ns == "" || t.Namespace == ns) && (job == "" || t.Job == job) })
	return out[:min(limit, len(out))]
}

// IsLive reports whether a task exists and is not final.
func (s *State) IsLive(id string) bool { return s.tasks.byID[id] != nil }

// Finished returns up to limit finished tasks, the newest first. It filters them like Live.
func (s *State) Finished(ns, job string, limit int) []*TaskRecord {
	var out []*TaskRecord
	_, _ = s.FinishedFrom("", math.MaxInt, func(t *TaskRecord) bool { // the empty position is always valid
		if len(out) < limit && (ns == "" || t.Namespace == ns) && (job == "" || t.Job == job) {
			out = append(out, t)
		}
		return len(out) < limit
	})
	return out
}

// Assigned returns the tasks of a worker in the order of their assignment. For a second attempt, the list
// has the result of TaskRecord.SecondAttempt.
func (s *State) Assigned(worker string) []*TaskRecord {
	w := s.workers.get(worker)
	if w == nil {
		return nil
	}
	return w.assigned()
}

// assigned returns the tasks of the worker in the order of their assignment.
func (w *Worker) assigned() []*TaskRecord {
	out := slices.Clone(w.tasks)
	slices.SortFunc(out, func(a, b *TaskRecord) int { return cmp.Compare(a.seq, b.seq) })
	return out
}

// UniqueHolder returns the ID of the task that holds a unique key, or "".
func (s *State) UniqueHolder(key string) string {
	h, there := s.uniqueKeys.owner(key)
	if !there || h.expired(s.Clock) {
		return ""
	}
	return h.task
}

// Part returns the bytes of a chunk, or nil if it does not exist.
func (s *State) Part(h chunk.Hash) []byte { return s.blobs.chunks.read(h) }

// Needed reports whether a client must send a chunk before it refers to it. This is the case if
// the chunk does not exist or may soon expire.
func (s *State) Needed(h chunk.Hash) bool { return s.blobs.chunks.needed(h, s.Clock) }

// Uploads returns the number and the bytes of the chunks without references.
func (s *State) Uploads() (parts int, bytes uint64) {
	return len(s.blobs.chunks.leases), s.blobs.chunks.leasedBytes
}

// Queues returns all queues that have live tasks, settings or parked tasks, by name. It returns
// at most MaxQueues queues that have only parked tasks.
func (s *State) Queues() []QueueInfo {
	out := make([]QueueInfo, 0, len(s.placement.Queues()))
	for _, q := range s.placement.Queues() {
		out = append(out, queueInfo(q, s.retention.parked.byQueue))
	}
	for i, name := range s.retention.parked.queues() {
		if s.placement.Queue(name) == nil && i < MaxQueues {
			out = append(out, s.Queue(name))
		}
	}
	slices.SortFunc(out, func(a, b QueueInfo) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Queue returns a queue with its busiest keys. An unknown queue has no tasks.
func (s *State) Queue(name string) QueueInfo {
	q := s.placement.Queue(name)
	if q == nil {
		return QueueInfo{Name: name, Parked: int(s.retention.parked.byQueue[name])}
	}
	info := queueInfo(q, s.retention.parked.byQueue)
	for _, k := range q.Busiest(MaxBusiest) {
		info.Busiest = append(info.Busiest, KeyInfo{k.Name, k.Running, k.Waiting})
	}
	return info
}

func queueInfo(queue *placement.Queue, parked map[string]uint64) QueueInfo {
	q := queue.State()
	return QueueInfo{Name: q.Name, Parked: int(parked[q.Name]), By: q.By, Paused: q.Paused, Limits: settingsOf(q.Limits), KeyLimits: settingsOf(q.KeyLimits),
		Waiting: q.Tasks - q.Running - q.Deferred, Running: q.Running, Delayed: q.Deferred, Limited: q.Limited, Keys: q.Keys}
}

// Cluster returns the ID of the cluster. It is empty until FoundCluster sets it.
func (s *State) Cluster() string { return s.cluster }
