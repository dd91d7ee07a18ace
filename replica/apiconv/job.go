package apiconv

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/work/mapjob"
	"farm/internal/work/resources"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Jobs collects the newest jobs that have a given state. Use NewJobs.
type Jobs struct {
	state   string
	limit   int
	jobs    []*api.Job
	indexes map[string]int // index of each job in jobs, by ID
}

// NewJobs returns a Jobs that collects up to limit jobs. If state is empty, it collects jobs in
// all states.
func NewJobs(state string, limit int) *Jobs {
	return &Jobs{state: state, limit: limit, indexes: map[string]int{}}
}

// surplusJobs is the number of surplus jobs that a Jobs holds before it removes the oldest
// ones.
const surplusJobs = 1_000

// Add adds jobs. If a job was added before, Add replaces it, because it has finished meanwhile.
func (l *Jobs) Add(jobs []*record.Job) {
	for _, j := range jobs {
		v := Job(j)
		if i, there := l.indexes[v.Id]; there {
			l.jobs[i] = v
			continue
		}
		l.indexes[v.Id] = len(l.jobs)
		l.jobs = append(l.jobs, v)
	}
	if len(l.jobs) > 4*l.limit+surplusJobs {
		l.shrink()
	}
}

// shrink removes the jobs that are in another state or too old.
func (l *Jobs) shrink() {
	l.jobs = slices.DeleteFunc(l.jobs, func(j *api.Job) bool { return l.state != "" && l.state != j.State })
	slices.SortFunc(l.jobs, func(a, b *api.Job) int {
		return cmp.Or(cmp.Compare(b.Created, a.Created), cmp.Compare(a.Id, b.Id))
	})
	l.jobs = l.jobs[:min(l.limit, len(l.jobs))]
	clear(l.indexes)
	for i, j := range l.jobs {
		l.indexes[j.Id] = i
	}
}

// Newest returns the collected jobs, the newest first.
func (l *Jobs) Newest() []*api.Job {
	l.shrink()
	return l.jobs
}

// maxListedArgv is the number of bytes of a command line in a list of jobs.
const maxListedArgv = 256

// AddWork adds the further fields of InspectedJob to an element of a list, unless the farm no
// longer has that job.
func AddWork(s *scheduler.State, v *api.Job) {
	j := s.Job(v.Id)
	if j == nil || j.Created != v.Created || j.By != v.By {
		return
	}
	work := InspectedJob(j)
	v.Spec, v.StoredBytes = work.Spec, work.StoredBytes
	if h := v.Spec.GetHere(); h != nil {
		h.Env = nil // it can be large
	}
	remaining := maxListedArgv
	for i, arg := range v.Spec.GetArgv() {
		if len(arg) >= remaining {
			v.Spec.Argv = append(v.Spec.Argv[:i], strings.ToValidUTF8(arg[:remaining], "")+"...")
			break
		}
		remaining -= len(arg) + 1
	}
}

// incomplete returns the sentence about a job that lacks the end of its input, or "".
func incomplete(j *record.Job) string {
	switch {
	case !j.LacksEnd():
		return ""
	case j.Cancelled:
		// The flag tells whether it is certain that the end was missing at the cancellation.
		return warning.CancelledJob(j.ID, j.AtCancel == record.EndMissing)
	}
	return warning.OpenJob(j.ID)
}

// Work decodes the work of a task.
func Work(t *record.Task) (*api.Work, error) {
	work := &api.Work{}
	if err := bulk.Unmarshal(t.ReadBody(), work); err != nil {
		return nil, fmt.Errorf("cannot read the work of task %s: %w", t.ID, err)
	}
	return work, nil
}

// failures returns the inputs of a finished task that have no result. A failed task without
// inputs counts as one failure. A successful task whose result still has to be folded has no
// failures.
func failures(t *record.Task) []*api.Failure {
	if t.State == record.Succeeded {
		return nil
	}
	v := Task(t)
	work, err := Work(t)
	if err != nil || t.FoldOf != "" || len(work.Inputs) == 0 {
		return []*api.Failure{{Task: t.ID, Error: v.Error, Fold: t.FoldOf != "", Position: work.GetFirst(), Input: work.GetInput()}}
	}
	why := map[int]*api.TaskError{}
	for _, f := range v.Failed {
		why[int(f.Index)] = f.Error
	}
	var out []*api.Failure
	for _, i := range missing(v, len(work.Inputs)) {
		f := &api.Failure{Task: t.ID, Position: work.First + uint64(i), Input: mapjob.GivenInputs(work)[i], Error: v.Error}
		if e := why[i]; e != nil {
			f.Error = e
		}
		out = append(out, f)
	}
	return out
}

// missing returns the positions of the inputs that have no result in a finished task. n is the
// number of inputs.
func missing(t *api.Task, n int) (out []int) {
	if t.LargeResult != nil { // it contains the results of all inputs that are not in t.Failed
		for _, f := range t.Failed {
			out = append(out, int(f.Index))
		}
		return out
	}
	for i := range n {
		if i >= len(t.Results) || len(t.Results[i]) == 0 {
			out = append(out, i)
		}
	}
	return out
}

// withoutRound returns the ID of a task without the suffix that names a round of retries, such as
// "/r2". Each "farm job retry" is one round.
func withoutRound(id string) string {
	if i := strings.LastIndex(id, "/r"); i > 0 && strings.Trim(id[i+2:], "0123456789") == "" {
		return id[:i]
	}
	return id
}

// retryTasks returns the tasks that try a failed task again, one for each input without a
// result. Their IDs contain the position of the input and the number of the round.
func retryTasks(t *record.Task, round uint64) ([]record.Replacement, error) {
	if t.State == record.Succeeded {
		return nil, nil // only the fold of its result is missing
	}
	base := withoutRound(t.ID)
	if t.FoldOf != "" {
		return []record.Replacement{{ID: fmt.Sprintf("%s/r%d", base, round), Body: t.ReadBody()}}, nil
	}
	work, err := Work(t)
	if err != nil {
		return nil, err
	}
	// DividedAfter is 0 unless the farm has divided the task.
	if len(work.Inputs) <= 1 && work.DividedAfter == 0 {
		return []record.Replacement{{ID: fmt.Sprintf("%s/r%d", base, round), Body: t.ReadBody()}}, nil
	}
	var out []record.Replacement
	inputs := work.Inputs
	keep := mapjob.CutInputs(work)
	work.DividedAfter = 0
	for _, i := range missing(Task(t), len(inputs)) {
		keep(i, i+1)
		body, err := proto.Marshal(work)
		if err != nil {
			return nil, err
		}
		id := fmt.Sprintf("%s/%d/r%d", base, i, round)
		if len(inputs) == 1 {
			id = fmt.Sprintf("%s/r%d", base, round)
		}
		out = append(out, record.Replacement{ID: id, Body: body})
	}
	return out, nil
}

const (
	// failedPerRead is the number of failed tasks that are read at a time.
	failedPerRead = 64
	// replaceBytes limits the size of the new tasks in one Replace command, in bytes. A single
	// task may be larger.
	replaceBytes = 256 << 10
)

// ReplaceCommands returns the commands that replace a failed task by tasks that try its inputs
// again.
func ReplaceCommands(q *api.RetryJob, t *record.Task) (out []*record.Replace, err error) {
	items, err := retryTasks(t, q.Round)
	if err != nil {
		return nil, err
	}
	for {
		cmd := &record.Replace{Job: q.Id, Round: q.Round, Task: t.ID, CPUs: q.Cpus, Memory: q.Memory, Timeout: q.Timeout}
		size := 0
		for len(items) > 0 && len(cmd.Items) < record.MaxReplacements && (size == 0 || size+len(items[0].Body) <= replaceBytes) {
			size += len(items[0].Body)
			cmd.Items, items = append(cmd.Items, items[0]), items[1:]
		}
		cmd.Last = len(items) == 0
		out = append(out, cmd)
		if cmd.Last {
			return out, nil
		}
	}
}

// NextSteps returns the next commands of the retry of a job, or the reason why the job cannot be
// retried. The result over is true if no other commands follow.
func (r *Retry) NextSteps(s *scheduler.State) (steps []*record.Replace, over bool, refusal *api.Error) {
	q := r.Request
	j := s.Job(q.Id)
	switch {
	case j == nil:
		return nil, true, Failure(api.Code_NOT_FOUND, "there is no job %s", q.Id).Error
	case (resources.Amounts{CPUs: q.Cpus, Memory: q.Memory}).Check() != nil:
		return nil, true, Failure(api.Code_INVALID, "%v", resources.Amounts{CPUs: q.Cpus, Memory: q.Memory}.Check()).Error
	case q.Timeout < 0:
		return nil, true, Failure(api.Code_INVALID, "the timeout %v is negative", time.Duration(q.Timeout)).Error
	case q.Round <= j.Round: // the request repeats or continues a round, and goes on below
	case j.LacksEnd() && !q.Resume:
		return nil, true, Failure(api.Code_CONFLICT, "%s", incomplete(j)).Error
	// The job is cancelled, or an earlier retry is still bringing back its cancelled tasks. The
	// first command, without a task, begins the round.
	case j.Cancelled || j.Resuming:
		steps = append(steps, &record.Replace{Job: q.Id, Round: q.Round})
		for _, t := range s.CancelledFolds(j) {
			steps = append(steps, raiseTimeout(q, t, withoutItems(q, t)))
		}
		return steps, false, nil
	case q.Resume: // the request only asks to continue a cancelled job, and this one is not cancelled
		return nil, true, nil
	}
	list, over := r.nextTasks(s, j)
	for _, t := range list {
		// A task with dependencies is replaced, because it cannot always wait for them again.
		asItIs := j.Resuming && t.State == record.Cancelled && (t.Options == nil || len(t.Options.After) == 0) && !resizes(q, t)
		// A skipped batch never ran, because earlier jobs lack results. It is not divided, unless
		// its job has a fold. That fold has passed the batch, and knows only the positions of
		// replacements.
		staysBatch := t.WasSkipped() && j.Fold == "" && !resizes(q, t)
		// OnlyUnfolded means that t lacks nothing but the fold of its results.
		if asItIs || staysBatch || s.OnlyUnfolded(t) {
			steps = append(steps, raiseTimeout(q, t, withoutItems(q, t)))
			continue
		}
		commands, err := ReplaceCommands(q, t)
		if err != nil {
			return nil, true, Failure(api.Code_INVALID, "%v", err).Error
		}
		if s.HasCheckpoint(t.ID) {
			keepCheckpoints(commands, t)
		}
		for _, c := range commands {
			steps = append(steps, raiseTimeout(q, t, c))
		}
	}
	return steps, over, nil
}

// keepCheckpoints lets the items of ReplaceCommands take over the checkpoints of their inputs.
func keepCheckpoints(commands []*record.Replace, t *record.Task) {
	inputs := []int{0}
	if work, err := Work(t); err == nil && len(work.Inputs) > 1 {
		inputs = missing(Task(t), len(work.Inputs))
	}
	for _, c := range commands {
		for _, i := range inputs[:len(c.Items)] {
			c.Checkpoints = append(c.Checkpoints, uint32(i))
		}
		inputs = inputs[len(c.Items):]
	}
}

// resizes reports whether a retry asks for other CPUs, memory or time than a task has.
func resizes(q *api.RetryJob, t *record.Task) bool {
	var has resources.Amounts
	if t.Options != nil && t.Options.Requires != nil {
		has = t.Options.Requires.Amounts
	}
	otherCPUs := q.Cpus != 0 && q.Cpus != has.CPUs
	otherMemory := q.Memory != 0 && q.Memory != has.Memory
	otherTimeout := q.Timeout != 0 && q.Timeout != t.Timeout
	return t.FoldOf == "" && t.Kind == record.Run && (otherCPUs || otherMemory || otherTimeout)
}

// withoutItems returns the step of a retry that creates no task in place of t.
func withoutItems(q *api.RetryJob, t *record.Task) *record.Replace {
	return &record.Replace{Job: q.Id, Round: q.Round, Task: t.ID, Last: true}
}

// maxFailureBytes is the approximate size of the inputs and reasons in one list of failures.
const maxFailureBytes = 2 << 20

// jobFailures returns the failed inputs of a job, up to about maxFailureBytes. It returns nil if
// the job does not exist.
func jobFailures(s *scheduler.State, q *api.ListFailures) *api.FailureList {
	if s.Job(q.Job) == nil {
		return nil
	}
	list := &api.FailureList{}
	size := 0
	for i, u := range s.Unfinished(q.Job, q.From, failedPerRead+1) {
		if i == failedPerRead || size > maxFailureBytes {
			list.Next = u.Order
			return list
		}
		t := s.UnfinishedTask(u)
		if t == nil {
			list.Lost++
			continue
		}
		if s.OnlyUnfolded(t) {
			continue
		}
		for _, f := range failures(t) {
			f.Joined = t.Parent != "" // another task has submitted t into the job
			if f.Fold {
				nameFoldedInput(s, t, f)
			}
			size += len(f.Input) + len(f.Error.GetMessage()) + len(f.Task)
			list.Failures = append(list.Failures, f)
		}
	}
	return list
}
