package scheduler

import (
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// Replace is a step in the retry of a job. It replaces a task that did not succeed by new
// tasks, one for each input without a result. The old task keeps its outcome, but the job
// does not count it. If results of the old task are not folded yet, Replace also creates the
// fold task. A task with many inputs needs several commands, and the last one has Last set.
//
// Round is the number of the retry. Its first Replace opens the job again, and determines the
// tasks that it can replace: those that had failed by then. A repeated client call therefore
// continues the same retry.
//
// The retry of a cancelled job has two further steps, see job_resume.go.
type Replace struct {
	Job   string
	Round uint64
	Task  string
	Items []Replacement
	Last  bool
	// CPUs and Memory, unless they are 0, replace the requirements of the task in its Items. They need the
	// level Resources.
	CPUs   uint32
	Memory int64
	// Timeout, unless it is 0, replaces the timeout of the task in its Items. Checkpoints is empty, or has for each item
	// the index of the task's input whose checkpoint it takes over. Both need the level ContinuedRetries. From the level
	// RaisedLimits on, Timeout also applies to a cancelled task that runs again as it is.
	Timeout     int64
	Checkpoints []uint32
}

// Replacement is a task that replaces another one. It has the same options.
type Replacement struct {
	ID   string // ID of the job, a '/' and more; clients cannot use such IDs
	Body []byte
}

// MaxReplacements is the number of tasks in one Replace.
const MaxReplacements = 1024

// AppendTo implements Command.
func (c *Replace) AppendTo(b []byte) []byte {
	b = c.appendContinued(b)
	if c.resizes() {
		b = wire.AppendInt(wire.AppendUint(append(b, cmdResized), uint64(c.CPUs)), c.Memory)
	}
	b = wire.AppendString(append(b, cmdReplace), c.Job)
	b = wire.AppendUint(b, c.Round)
	b = wire.AppendString(b, c.Task)
	b = wire.AppendBool(b, c.Last)
	b = wire.AppendUint(b, uint64(len(c.Items)))
	for _, it := range c.Items {
		b = wire.AppendBytes(wire.AppendString(b, it.ID), it.Body)
	}
	return b
}

func readReplace(r *wire.Reader) *Replace {
	c := &Replace{Job: r.String(), Round: r.Uint(), Task: r.String(), Last: r.Bool()}
	for range r.Count() {
		c.Items = append(c.Items, Replacement{r.String(), r.Bytes()})
	}
	return c
}

// appendCount appends a number of inputs before the command to which it belongs.
func appendCount(b []byte, n uint64) []byte {
	if n == 0 {
		return b
	}
	return wire.AppendUint(append(b, cmdCounted), n)
}

// decodeCounted decodes a number of inputs and the command to which it belongs.
func decodeCounted(r *wire.Reader) (Command, error) {
	n, t := r.Uint(), r.Byte()
	if n == 0 || t == cmdCounted || t == cmdParts || t == cmdConditioned || t == cmdFollowing {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeCommand(r, t)
	if err != nil {
		return nil, err
	}
	switch c := c.(type) {
	case *Submit:
		c.Inputs = n
	case *Complete:
		c.InputsDone = n
	case *SealJob:
		c.Inputs = n
	default:
		return nil, wire.ErrCorrupt
	}
	return c, nil
}

// ---- unfinished tasks of a job ----

// Unfinished is a task of a job that a retry must replace, or whose results are not folded yet.
type Unfinished struct {
	Order uint64 // TaskRecord.Order
	Task  string
	Owed  bool // its results are not folded yet
	Part  bool // it failed, but some of its inputs have results
}

func (u Unfinished) hasResults() bool { return u.Part || u.Owed }

// unfinishedTasks has a record e/<job>/<order> for each Unfinished.
type unfinishedTasks struct{ rec Records }

func unfinishedKey(job string, order uint64) string {
	return "e/" + job + "/" + string(binary.BigEndian.AppendUint64(nil, order))
}

// countInputs updates a job that counts its inputs after the end of a task. It records the task
// if a retry must handle it.
func (l unfinishedTasks) countInputs(j *Job, t *TaskRecord, owed bool) {
	if t.FoldOf == "" && t.Parent == "" { // tasks from other tasks have no inputs of the job
		j.Done += t.inputsDone
	}
	if t.State != Succeeded || owed {
		l.add(j, t, owed)
	}
}

// add records a task for a retry of its job. The record is removed when the task is
// replaced or the job expires.
func (l unfinishedTasks) add(j *Job, t *TaskRecord, owed bool) {
	b := wire.AppendBool([]byte{recordVersion}, owed)
	b = wire.AppendBool(b, t.State != Succeeded && t.inputsDone > 0)
	l.rec.Put(unfinishedKey(j.ID, t.Order), wire.AppendString(b, t.ID))
}

// has reports whether a retry of the job must handle a task.
func (l unfinishedTasks) has(job string, t *TaskRecord) bool {
	return l.rec.Get(unfinishedKey(job, t.Order)) != nil
}

// get returns the record of a task. there is false if no retry of the job must handle it.
func (l unfinishedTasks) get(job string, t *TaskRecord) (u Unfinished, there bool) {
	key := unfinishedKey(job, t.Order)
	b := l.rec.Get(key)
	if b == nil {
		return u, false
	}
	return mustUnfinished(key, b), true
}

func (l unfinishedTasks) remove(job string, order uint64) { l.rec.Delete(unfinishedKey(job, order)) }

// list returns up to limit tasks of a job whose Order is at least from.
func (l unfinishedTasks) list(job string, from uint64, limit int) []Unfinished {
	var out []Unfinished
	l.rec.Scan("e/"+job+"/", unfinishedKey(job, from), func(key string, value []byte) bool {
		if len(out) < limit {
			out = append(out, mustUnfinished(key, value))
		}
		return len(out) < limit
	})
	return out
}

// Unfinished returns up to limit tasks that a retry of the job must handle. Their Order is at
// least from. Only jobs that count their inputs have such tasks.
func (s *State) Unfinished(job string, from uint64, limit int) []Unfinished {
	return s.unfinished.list(job, from, limit)
}

// UnfinishedTask returns the task of u, or nil if it was removed. Another task can have the
// same ID by then.
func (s *State) UnfinishedTask(u Unfinished) *TaskRecord { return s.tasks.unfinishedTask(u) }

func (l taskTable) unfinishedTask(u Unfinished) *TaskRecord {
	if t := l.find(u.Task); t != nil && t.Order == u.Order {
		return t
	}
	return nil
}

func mustUnfinished(key string, value []byte) Unfinished {
	r := wire.NewReader(value)
	r.Byte()
	u := Unfinished{Owed: r.Bool(), Part: r.Bool(), Task: r.String()}
	if r.Done() != nil || len(key) < 8 {
		panic("scheduler: a failed task of a job: " + r.Done().Error())
	}
	u.Order = binary.BigEndian.Uint64([]byte(key[len(key)-8:]))
	return u
}

// retryAloneAllowed checks whether a failed task of a job can be retried on its own. This is
// impossible if other tasks have replaced it. It is also impossible if some of its inputs have
// results, because the job would fold them twice.
func (l unfinishedTasks) retryAloneAllowed(j *Job, t *TaskRecord) Result {
	if !j.counted() {
		return Result{Code: OK}
	}
	u, there := l.get(j.ID, t)
	if !there {
		return refuse(Conflict, "other tasks replaced task %s when its job %s was retried", t.ID, j.ID)
	}
	if u.hasResults() {
		return refuse(Conflict, `task %s has results for some of its inputs: use "farm job retry %s"`, t.ID, j.ID)
	}
	return Result{Code: OK}
}

// maxRemovedUnfinished is the number of unfinished tasks that one call of removeExpired
// removes, to limit the work for a log entry.
const maxRemovedUnfinished = 64

// removeExpired removes the records of unfinished tasks of an expired job. It returns false if
// more are left.
func (l unfinishedTasks) removeExpired(job string) bool {
	list := l.list(job, 0, maxRemovedUnfinished)
	for _, u := range list {
		l.remove(job, u.Order)
	}
	return len(list) < maxRemovedUnfinished
}

// ---- retrying ----

func (s *State) replace(c *Replace) Result {
	j, t := s.Job(c.Job), s.Task(c.Task)
	switch {
	case j != nil && c.Task == "" && s.Level >= WholeJobs:
		return s.resumeJob(c, j)
	case j == nil || t == nil:
		return refuse(NotFound, "there is no job %s with a task %s", c.Job, c.Task)
	case t.Job != j.ID || !s.unfinished.has(j.ID, t):
		return Result{Code: Duplicate, Detail: "the task was replaced"}
	}
	if r := s.jobs.roundAllowed(c, j, t, s.Level); r.Code != OK {
		return r
	}
	if j.Resuming && c.Round == j.Round && t.State == Cancelled && len(c.Items) == 0 {
		return s.resumeTask(c, j, t)
	}
	if r := firstRefusal(s.replaceAllowed(c, t), c.continuedAllowed(s.Level)); r.Code != OK {
		return r
	}
	requires, r := s.queues.resized(c, t, s.Level)
	if r.Code != OK {
		return r
	}
	if c.Round != j.Round {
		forgetFailures(s.rec, j)
		j.beginRound(c.Round, s.Order, s.Level)
	}
	s.reopenJob(j)
	sealed := j.Sealed
	j.Sealed = false // so that the job cannot finish before all new tasks are counted
	for i := range c.Items {
		s.createReplacement(j, t, c, i, requires)
	}
	switch {
	case t.WasSkipped() && len(c.Items) == 0:
		r = s.resumeTask(c, j, t) // it stays a batch
	case c.Last:
		s.uncountReplaced(j, t)
	}
	j.Sealed = sealed
	s.endRetryStep(j)
	return r
}

// roundAllowed checks whether a retry of a job can begin or continue with task t.
func (l *jobTable) roundAllowed(c *Replace, j *Job, t *TaskRecord, level uint64) Result {
	switch {
	case level >= WholeJobs && j.Cancelled && j.LacksEnd():
		return refuse(Conflict, "job %s is cancelled, and lacks the end of its input", j.ID)
	case level >= WholeJobs && j.Cancelled && c.Round == j.Round:
		return refuse(Conflict, "job %s was cancelled during its retry", j.ID)
	case j.lacksBegin():
		return refuse(Conflict, "the fold of job %s has not begun", j.ID)
	case j.Stop.Reached && !j.Resuming && j.Finished == 0:
		return stillStopping(j)
	case c.Round == j.Round && c.Round > 0 && t.Order <= j.Mark:
		return Result{Code: OK}
	case c.Round != j.Round+1:
		return refuse(Stale, "round %d of job %s is not for task %s", c.Round, j.ID, t.ID)
	}
	return l.nextRoundAllowed(j)
}

// nextRoundAllowed checks whether another retry of a job can begin.
func (l *jobTable) nextRoundAllowed(j *Job) Result {
	switch {
	case !j.Sealed && !j.Resuming:
		return refuse(Conflict, "job %s is still being submitted", j.ID)
	case j.Cancelled && j.Finished == 0:
		return refuse(Conflict, "job %s is being cancelled", j.ID)
	case j.Finished != 0 && len(l.open) >= MaxJobs:
		return crowded("%d jobs are open, which is the limit", len(l.open))
	}
	return Result{Code: OK}
}

func (s *State) replaceAllowed(c *Replace, t *TaskRecord) Result {
	if len(c.Items) > MaxReplacements {
		return refuse(Limit, "%d tasks replace one, the limit is %d", len(c.Items), MaxReplacements)
	}
	if t.State == Succeeded && len(c.Items) > 0 {
		return refuse(Invalid, "task %s succeeded: it cannot be replaced", t.ID)
	}
	if (s.OnlyUnfolded(t) || t.lacksAttachments()) && len(c.Items) > 0 {
		return refuse(Conflict, "other tasks have replaced task %s", t.ID)
	}
	if s.Level >= countedFolds && len(c.Items) > 0 && s.tasks.lacksResultsToFold(t, s.Level) { // they have expired since the leader looked
		return refuse(Conflict, "task %s, whose results task %s folds, is no longer kept: retry the job again for its other tasks", t.FoldOf, t.ID)
	}
	if t.State == Cancelled && len(c.Items) == 0 && s.Level >= WholeJobs {
		return refuse(Conflict, "task %s cannot run again, because job %s is not being resumed", t.ID, t.Job)
	}
	if t.Kind != Run && len(c.Items) > 0 {
		return refuse(Invalid, "task %s is a change of a namespace: it cannot be replaced", t.ID)
	}
	if len(s.tasks.byID)+len(c.Items)+1 > maxLive(s.Level) { // 1 for a fold task
		return crowded("%d tasks are waiting or running, the limit is %d", len(s.tasks.byID), maxLive(s.Level))
	}
	if t.Options != nil {
		if r := s.queues.hasRoomFor(t.Options, s.Level); r.Code != OK {
			return r
		}
	}
	if n := s.namespaces.get(t.Namespace); n != nil && len(n.tasks)+len(c.Items) > MaxNamespaceQueue {
		return crowded("%d tasks wait in namespace %s, the limit is %d", len(n.tasks), n.Name, MaxNamespaceQueue)
	}
	for _, it := range c.Items {
		if len(it.Body) > MaxBodyBytes {
			return refuse(Limit, "the task's body has %d bytes, the limit is %d", len(it.Body), MaxBodyBytes)
		}
		if !strings.Contains(it.ID, "/") || isFoldID(it.ID) {
			return refuse(Invalid, "%q is not a valid ID for a task that replaces another", it.ID)
		}
		if r := s.retention.replacementIDAvailable(it.ID, t, s.Level); r.Code != OK {
			return r
		}
	}
	return Result{Code: OK}
}

// replacementIDAvailable refuses an ID that remains from an earlier task with the ID of t. createReplacement would
// take that task for its own, and the job would succeed without the input.
func (r *retentionStore) replacementIDAvailable(id string, t *TaskRecord, level uint64) Result {
	if level < distinctReplacements {
		return Result{Code: OK}
	}
	x := r.task(id)
	if x == nil || x.replaces(t) || r.yieldsID(x, level) {
		return Result{Code: OK}
	}
	return refuse(Conflict, `the retry of task %s needs the ID %s, which an earlier task has: use "farm task remove --force %[2]s", or remove its job`, t.ID, id)
}

// replaces reports whether a task with the ID of a replacement comes from a retry of old, so that the
// command is a repetition.
func (t *TaskRecord) replaces(old *TaskRecord) bool { return t.Job == old.Job && t.Order > old.Order }

// reopenJob opens a finished job again.
func (s *State) reopenJob(j *Job) {
	if j.Finished == 0 {
		return
	}
	s.retention.removeEntry(listedJob, j.ID, j.Finished)
	s.rec.Delete("h/" + j.ID)
	j.Finished, j.stored = 0, false
	s.addOpenJob(j)
}

// createReplacement creates item i of a command that replaces t, unless it exists. If requires is nil, it has the
// requirements of t.
func (s *State) createReplacement(j *Job, t *TaskRecord, c *Replace, i int, requires *Requirements) {
	it := &c.Items[i]
	x := s.Task(it.ID)
	if x != nil && (x.replaces(t) || !s.retention.yieldsID(x, s.Level)) {
		return
	}
	s.retention.freeID(x, s.moment())
	switch {
	case t.FoldOf != "":
		j.Folds++
	case t.Parent != "":
		j.Spawned++
		fallthrough
	default:
		j.Total++
	}
	n := s.copyTask(t, it.ID, it.Body)
	s.adoptIfOrphaned(n)
	if requires != nil {
		n.options().setRequirements(requires)
	}
	j.applyLimits(c, n, s.Level)
	if len(c.Checkpoints) > 0 {
		s.checkpoints.handOver(t.ID, c.Checkpoints[i], n.ID)
	}
	n.inheritSetback(t, s.Level)
	s.access.recordStarter(n, s.Level)
	s.access.widenConfinement(n, s.Clock)
	j.recordRetried(n, s.Level)
	n.setInputs(1, s.placement) // each input is tried again in a task of its own
	s.addTask(n)
}

// copyTask returns a new task with the job and the options of t.
func (s *State) copyTask(t *TaskRecord, id string, body []byte) *TaskRecord {
	n := &TaskRecord{ID: id, By: t.By, Namespace: t.Namespace, Job: t.Job, FoldOf: t.FoldOf, Kind: t.Kind, Body: body,
		Timeout: t.Timeout, Retries: t.Retries, Priority: t.Priority, Parent: t.Parent, Depth: t.Depth, facts: factsInJob(t, s.Level)}
	if t.Options != nil {
		n.Options = t.Options.clone()
		n.Options.retryID, n.Options.Unique, n.Options.Span = nil, nil, Span{} // these belong only to the old task
		if !t.State.Final() && n.hasDateDeadline() && s.pending.redating.contains(t) {
			n.Options.Deadline = max(n.Options.Deadline+s.pending.redating.by, 1)
		}
		n.Options.remarks = t.Options.remarks.onlyStage()
		n.recordEndStates(s.tasks)
		n.renewDeadline(s.moment())
	}
	return n
}

// uncountReplaced removes a replaced task from the counts of its job.
func (s *State) uncountReplaced(j *Job, t *TaskRecord) {
	replaced, _ := s.unfinished.get(j.ID, t)
	onlyUnfolded := s.OnlyUnfolded(t)
	s.checkpoints.remove(t.ID)
	if s.blobs.releaseTask(t, s.Clock) {
		s.rec.Put("t/"+t.ID, s.encoder.record(t))
	}
	s.retention.markReplaced(t, s.Level)
	if !onlyUnfolded {
		j.uncountCancelled(t)
		j.addSkipped(t, -1)
	}
	s.unfinished.remove(j.ID, t.Order)
	switch {
	case onlyUnfolded:
	case t.FoldOf != "":
		j.FoldFailed--
		j.Folds--
	default:
		j.Failed--
		j.Total--
		if t.Parent != "" {
			j.Spawned--
		}
	}
	if replaced.Owed {
		s.foldResults(j, t)
	} else if j.Resuming && j.Ordered {
		s.foldInTurn(j, t, false) // cancelling has removed the record of its turn
	}
	if j.FirstError != t.ID {
		return
	}
	j.FirstError = ""
	for _, u := range s.Unfinished(j.ID, 0, 1) {
		j.FirstError = u.Task
	}
}

// Jobs returns up to limit finished jobs by ID, beginning with from. The caller must not change
// them.
func (s *State) Jobs(from string, limit int) []*Job {
	var out []*Job
	s.rec.Scan("h/", "h/"+from, func(_ string, rec []byte) bool {
		j, err := decodeJob(rec)
		if err != nil {
			panic("scheduler: finished job: " + err.Error())
		}
		out = append(out, j)
		return len(out) < limit
	})
	return out
}

// OpenJobs returns the jobs that are not finished, by ID.
func (s *State) OpenJobs() []*Job {
	out := make([]*Job, 0, len(s.jobs.open))
	for _, j := range s.jobs.open { // sorted below
		out = append(out, j)
	}
	slices.SortFunc(out, func(a, b *Job) int { return strings.Compare(a.ID, b.ID) })
	return out
}
