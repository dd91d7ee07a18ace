package send

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"farm/api"
	"farm/internal/command/named"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// arrive looks through the current folder before the job runs, if that folder matters.
func (j *Job) arrive(ctx context.Context) {
	if j.plan.Supplied != nil { // a server must not look at its own files for a caller
		return
	}
	j.visit = named.Arrive(ctx, j.namedJob(), func(id string) *api.Job {
		job, _ := j.farm.Job(ctx, id) // the outputs of an unknown job count as changes by the user
		return job.Job
	})
	j.visit.Follow(slices.Collect(maps.Values(j.plan.Shared))...)
}

// recall finds out what earlier jobs have done to the outputs of a command that asks for their results.
func (j *Job) recall(ctx context.Context) (err error) {
	if !j.plan.Reuse || j.finder == nil {
		return nil
	}
	if j.plan.Here {
		j.replaced = j.visit.Replaced()
	}
	j.earlier, err = j.readEarlier(ctx, j.finder.Collectors())
	return err
}

// earlierTasks has the tasks of each input in the last job with that input. They lack their results.
type earlierTasks map[string][]*api.Task

// find returns the task of a repetition of an input, or nil.
func (e earlierTasks) find(input []byte, repeat uint64) *api.Task {
	if tasks := e[string(input)]; repeat < uint64(len(tasks)) {
		return tasks[repeat]
	}
	return nil
}

// readEarlier reads the tasks of some jobs, for at most maxCounted inputs.
func (j *Job) readEarlier(ctx context.Context, jobs []string) (earlierTasks, error) {
	found := earlierTasks{}
	for _, id := range jobs {
		for t, err := range j.keptTasks(ctx, id) {
			if err != nil {
				return nil, err
			}
			input := string(t.Inputs[0])
			t.Results, t.Value, t.Stdout, t.Stderr = nil, nil, nil, nil
			switch others := found[input]; {
			case len(found) == maxCounted:
			case len(others) == 0 || others[0].Job == t.Job:
				found[input] = append(others, t)
			case others[0].Order < t.Order:
				found[input] = []*api.Task{t}
			}
		}
	}
	return found, nil
}

// keptTasks yields the last task of each input of a job, as far as the farm still has them. An error is the last element.
func (j *Job) keptTasks(ctx context.Context, id string) iter.Seq2[*api.Task, error] {
	isMissing := func(err error) bool { return errors.Is(err, conn.ErrNotFound) || errors.Is(err, conn.ErrDenied) }
	return func(yield func(*api.Task, error) bool) {
		job, err := j.farm.Job(ctx, id)
		if err != nil && !isMissing(err) {
			yield(nil, err)
		}
		pages := j.farm.Pages(id)
		for position := range job.GetInputs() {
			task, err := j.lastTask(ctx, pages, position, job.Retries)
			if isMissing(err) || (err == nil && len(task.Inputs) != 1) {
				continue
			}
			if !yield(task, err) || err != nil {
				return
			}
		}
	}
}

// LeaveFolder records what the job has done in the current folder, after the map has stopped reading results or has handed
// the job over. It records doubts about the results that the map has not computed.
func (j *Job) LeaveFolder(ctx context.Context) {
	hasFolders := j.finder != nil && j.finder.HasFolders() && !j.plan.Detached
	if j.visit == nil && !hasFolders {
		return
	}
	if ctx.Err() != nil { // the inputs that an interrupted map has finished can be reused too
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
		defer cancel()
	}
	job, err := j.farm.Job(ctx, j.plan.ID)
	if err == nil && hasFolders && job.Done > 0 { // without the record, the inputs run again
		j.finder.Finish(ctx, ranAll(job))
	}
	var origins map[string]int64
	if err == nil && j.plan.Here {
		origins, err = j.originsOf(ctx, job)
	}
	switch {
	case err == nil && j.visit != nil:
		j.folderDoubts = j.visit.Leave(ctx, job.Job, origins)
		j.doubtAppending(job)
	case err != nil && j.plan.Reuse:
		j.folderDoubts = []string{"farm cannot tell which files have changed since the earlier runs: " + err.Error()}
	}
}

// doubtAppending records a doubt if a new job with Reuse adds rows to a file that can have them already.
func (j *Job) doubtAppending(job record.Job) {
	if j.finder == nil || j.opened.Total > 0 {
		return
	}
	runsAgain := job.Reused < j.knownInputs.Load()
	lacksHistory := len(j.earlier) == 0 && job.Reused < job.Inputs
	if !runsAgain && !lacksHistory {
		return
	}
	if path := j.finder.Extended(job.Job, lacksHistory); path != "" {
		j.folderDoubts = append(j.folderDoubts, fmt.Sprintf("warning: %.200q can have the output of an input twice, because this job adds to "+
			"its old content; to rebuild the file, remove it and repeat the command", path))
	}
}

// originsOf returns the jobs that have computed the results which the map has taken over, as named.Visit.Leave needs them.
func (j *Job) originsOf(ctx context.Context, job record.Job) (map[string]int64, error) {
	origins := map[string]int64{}
	if j.opened.Done > 0 {
		origins[job.Id] = j.opened.Finished
	}
	if job.Reused == 0 {
		return origins, nil
	}
	for t, err := range j.keptTasks(ctx, job.Id) {
		if err != nil {
			return nil, err
		}
		if t.ReusedFrom != "" {
			j.addOrigin(ctx, origins, t.ReusedFrom)
		}
	}
	return origins, nil
}

// addOrigin adds the job of a task, with the time of its end. Both can have expired.
func (j *Job) addOrigin(ctx context.Context, origins map[string]int64, task string) {
	id := task[:max(strings.LastIndex(task, "."), 0)] // see record.TaskID
	if _, known := origins[id]; known {
		return
	}
	if t, err := j.farm.TaskWithInputs(ctx, task); err == nil { // a retry has another form of ID
		id = t.Job
	}
	job, _ := j.farm.Job(ctx, id) // the ledger knows most jobs
	origins[id] = job.GetFinished()
}
