package apiconv

import (
	"cmp"
	"slices"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The state lists the unfinished tasks of a job by their age, and the parts of a batch are younger
// than the later batches. If the batch j.0 has split off its unstarted inputs as j.10 before its
// job was cancelled, that list has j.100 before j.10. But a job with a concurrency of 1 must
// continue with j.10. So a retry first reads the whole list, and then takes the tasks in the order
// of their inputs.

// listedPerRead is the number of unfinished tasks that a retry examines before it unlocks the
// state.
const listedPerRead = 1_024

// Retry is the progress of a request to retry a job. The next leader can begin with a new Retry,
// because the state no longer lists the tasks that were handled.
type Retry struct {
	Request *api.RetryJob

	from   uint64 // Order at which the reading of the list continues
	read   []listedTask
	sorted []listedTask // the tasks that are left to handle, after the whole list was read
}

// listedTask is an unfinished task with its inputs. Folds and subtasks have none.
type listedTask struct {
	record.Unfinished
	inputs record.Span
}

// nextTasks returns the next tasks that the retry must handle, which are none while it reads a long
// list. The result over is true if no others remain. Expired tasks cannot be tried again.
func (r *Retry) nextTasks(s *scheduler.State, j *record.Job) (list []*record.Task, over bool) {
	if r.Request.Round < j.Round { // the request repeats an earlier round
		return nil, true
	}
	if len(r.sorted) == 0 { // more tasks can have failed since the last reading
		if !r.readMore(s, j) {
			return nil, false
		}
		sortByInputs(r.read)
		r.sorted, r.read, r.from = r.read, nil, 0
		over = len(r.sorted) < failedPerRead
	}
	n := min(len(r.sorted), failedPerRead)
	for _, x := range r.sorted[:n] {
		if t := s.TaskToRetry(x.Unfinished); t != nil && !r.isForNextRound(j, x.Unfinished) {
			list = append(list, t)
		}
	}
	r.sorted = r.sorted[n:]
	return list, over
}

// readMore reads a page of the list, and reports whether it was the last one.
func (r *Retry) readMore(s *scheduler.State, j *record.Job) (isLast bool) {
	page := s.Unfinished(j.ID, r.from, listedPerRead)
	for _, u := range page {
		if r.isForNextRound(j, u) {
			return true
		}
		r.from = u.Order + 1
		if t := s.TaskToRetry(u); t != nil {
			r.read = append(r.read, listedTask{u, t.InputSpan()})
		}
	}
	return len(page) < listedPerRead
}

// isForNextRound reports whether a task was created after this retry began.
func (r *Retry) isForNextRound(j *record.Job, u record.Unfinished) bool {
	return r.Request.Round == j.Round && u.Order > j.RetryUpTo
}

// sortByInputs sorts the tasks with inputs among themselves. The other tasks keep their indexes.
func sortByInputs(list []listedTask) {
	batches := slices.DeleteFunc(slices.Clone(list), func(x listedTask) bool { return x.inputs.Count == 0 })
	slices.SortStableFunc(batches, func(a, b listedTask) int { return cmp.Compare(a.inputs.First, b.inputs.First) })
	for i, x := range list {
		if x.inputs.Count > 0 {
			list[i], batches = batches[0], batches[1:]
		}
	}
}
