package apiconv

import (
	"cmp"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/resources"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The retry of a job runs its failed and cancelled inputs again. A job can have very many, so the
// leader calls Retry.NextSteps repeatedly, and proposes the commands between the calls. The retries
// of a job are numbered. Such a number is called a round, and has nothing to do with loops.
//
// The state lists the tasks that a retry must handle, which it calls "unfinished", in the order of
// their creation. That is not always the order of the inputs. If the batch j.0 has split off its
// unstarted inputs as j.10 before its job was cancelled, the list has j.100 before j.10. But a job
// with a concurrency of 1 must continue with j.10. So a retry first reads the whole list, and then
// takes the tasks in the order of their inputs.

// listedPerRead is the number of unfinished tasks that a retry examines before it unlocks the
// state.
const listedPerRead = 1_024

// Retry is the progress of a request to retry a job. The next leader can begin with a new Retry,
// because the state no longer lists the tasks that were handled.
type Retry struct {
	Request *api.RetryJob

	order   orderCheck
	refolds bool // the job must fold all its results again

	nextOrder uint64       // Task.Order at which the reading of the list continues
	collected []listedTask // the tasks that were read so far, while the list is being read
	pending   []listedTask // the sorted tasks that are left to handle, after the whole list was read
}

// listedTask is an unfinished task with its inputs. Folds and subtasks have none.
type listedTask struct {
	record.Unfinished
	inputs record.Span
}

// NextSteps returns the next commands of the retry of a job, or the reason why the job cannot be
// retried. done is true if no other commands follow.
func (r *Retry) NextSteps(s *scheduler.State) (steps []*record.Replace, done bool, refusal *api.Error) {
	req := r.Request
	job := s.Job(req.Id)
	if job == nil {
		return nil, true, ErrorReply(api.Code_NOT_FOUND, "there is no job %s", req.Id).Error
	}
	if err := (resources.Amounts{CPUs: req.Cpus, Memory: req.Memory}).Check(); err != nil {
		return nil, true, ErrorReply(api.Code_INVALID, "%v", err).Error
	}
	if req.Timeout < 0 {
		return nil, true, ErrorReply(api.Code_INVALID, "the timeout %v is negative", time.Duration(req.Timeout)).Error
	}
	isNewRound := req.Round > job.Round
	resumes := isNewRound && (job.Cancelled || job.Resuming) // Resuming: an earlier retry still brings back cancelled tasks
	switch {
	case isNewRound && job.LacksEnd() && !req.Resume: // only a client that sends the remaining inputs can continue
		return nil, true, ErrorReply(api.Code_CONFLICT, "%s", explainMissingEnd(job)).Error
	case isNewRound && req.Resume && !resumes: // the request only asks to continue a cancelled job
		return nil, true, nil
	}
	if isDecided, refusal := r.planFold(s, job); !isDecided || refusal != nil {
		return nil, isDecided, refusal
	}
	if resumes {
		return resumeCommands(s, req, job), false, nil
	}
	tasks, done := r.nextTasks(s, job)
	for _, task := range tasks {
		if req.OnlySkipped && !task.OnlySkipped() && !job.Resuming {
			continue
		}
		cmds, err := retryCommands(s, req, job, task)
		if err != nil {
			return nil, true, ErrorReply(api.Code_INVALID, "%v", err).Error
		}
		if r.refolds && task.FoldOf != "" && task.State == record.Failed { // a refold task takes its results
			cmds = []*record.Replace{replaceWithoutItems(req, task)}
		}
		steps = append(steps, cmds...)
	}
	for _, cmd := range steps {
		cmd.Refolds = r.refolds
	}
	return steps, done, nil
}

// resumeCommands returns the first commands of the retry of a cancelled job. A command without a
// task begins the round, and the others bring back the cancelled fold tasks.
func resumeCommands(s *scheduler.State, req *api.RetryJob, job *record.Job) []*record.Replace {
	cmds := []*record.Replace{{Job: req.Id, Round: req.Round}}
	for _, task := range s.CancelledFolds(job) {
		cmds = append(cmds, replaceWithoutItems(req, task))
	}
	return cmds
}

// nextTasks returns the next tasks that the retry must handle, which are none while it still reads
// a long list. done is true if no other tasks remain. It leaves out expired tasks, which cannot be
// tried again.
func (r *Retry) nextTasks(s *scheduler.State, job *record.Job) (list []*record.Task, done bool) {
	if r.Request.Round < job.Round { // the request repeats an earlier round
		return nil, true
	}
	if len(r.pending) == 0 {
		if isLast := r.readMore(s, job); !isLast {
			return nil, false
		}
		sortByInputs(r.collected)
		r.pending = r.collected
		r.collected, r.nextOrder = nil, 0
		// A long list takes several calls, during which more tasks can fail. So it is read again
		// afterwards, and only a short list ends the retry.
		done = len(r.pending) < failedPerRead
	}
	n := min(len(r.pending), failedPerRead)
	for _, listed := range r.pending[:n] {
		if task := s.TaskToRetry(listed.Unfinished); task != nil && !r.isForNextRound(job, listed.Unfinished) {
			list = append(list, task)
		}
	}
	r.pending = r.pending[n:]
	return list, done
}

// readMore adds one page of the list to r.collected, and reports whether it was the last page.
func (r *Retry) readMore(s *scheduler.State, job *record.Job) (isLast bool) {
	page := s.Unfinished(job.ID, r.nextOrder, listedPerRead)
	for _, unfinished := range page {
		if r.isForNextRound(job, unfinished) {
			return true
		}
		r.nextOrder = unfinished.Order + 1
		if task := s.TaskToRetry(unfinished); task != nil {
			r.collected = append(r.collected, listedTask{Unfinished: unfinished, inputs: task.InputSpan()})
		}
	}
	return len(page) < listedPerRead
}

// isForNextRound reports whether a task was created after this retry began.
func (r *Retry) isForNextRound(job *record.Job, unfinished record.Unfinished) bool {
	return r.Request.Round == job.Round && unfinished.Order > job.RetryUpTo
}

// sortByInputs sorts the tasks with inputs among themselves. The other tasks keep their indexes.
func sortByInputs(list []listedTask) {
	batches := slices.DeleteFunc(slices.Clone(list), func(listed listedTask) bool { return listed.inputs.Count == 0 })
	slices.SortStableFunc(batches, func(a, b listedTask) int { return cmp.Compare(a.inputs.First, b.inputs.First) })
	for i, listed := range list {
		if listed.inputs.Count > 0 {
			list[i] = batches[0]
			batches = batches[1:]
		}
	}
}
