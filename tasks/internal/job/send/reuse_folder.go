package send

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/base/lookahead"
	"farm/internal/command/named"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// Before and after its job, a map looks at the client's current folder. It thereby tells the files
// that jobs have written from those that the user has changed, which can make a result stale.
// Job.visit holds what the map has seen. The donors are the jobs whose results the map can get.

// Arrive looks through the current folder before the job runs, if that folder matters. It returns
// ErrConflict if a result that the map would get can be stale.
func (j *Job) Arrive(ctx context.Context) (err error) {
	if j.plan.Supplied != nil { // a server must not look at its own files for a caller
		return nil
	}
	if j.donors, err = j.findDonors(ctx); err != nil {
		return err
	}
	described := j.namedJob()
	for _, job := range j.donors {
		described.Earlier = append(described.Earlier, job.Job)
	}
	j.visit = named.Arrive(ctx, described, j.jobFinder(ctx))
	j.visit.Follow(slices.Collect(maps.Values(j.plan.Shared))...)
	if ctx.Err() != nil { // the look is incomplete
		return conn.ContextError(ctx)
	}
	if err := j.refuseStaleResults(ctx); err != nil {
		return err
	}
	return j.refuseSecondAppend(ctx)
}

// refuseSecondAppend returns ErrConflict if an input of a new job with Reuse would append to a file that
// has its earlier output. Only the farm can tell which inputs of a stage run, so a stage gets a doubt.
func (j *Job) refuseSecondAppend(ctx context.Context) error {
	continues := len(j.donors) > 0 && j.donors[0].Id == j.plan.ID
	if !j.plan.Reuse || j.plan.Template == nil || j.visit == nil || continues || j.plan.Spec.IsStage() || !strings.Contains(j.namedJob().Line, ">>") {
		return nil
	}
	dryRun, err := j.newDryRun(ctx)
	if err != nil {
		return err
	}
	table := dryRun.finder.FilledTable()
	if table == "" {
		return nil
	}
	for run, err := range dryRun.plannedRuns(ctx, j.peekInputs(), &Progress{}) {
		if err != nil { // the map ends there too, and reports it
			break
		}
		// Without earlier tasks, nothing tells whose rows the file has.
		if last := dryRun.earlier.find(j.compared(run.input), run.repeat); len(dryRun.earlier) == 0 || last.GetState() == record.Succeeded {
			return fmt.Errorf("%w: %s would run, because %s, and so %.200q could get its output twice. To rebuild that file, remove it and repeat "+
				"the command. If the file may keep old output, add %s", conn.ErrConflict, warning.InputName(run.position), run.reason, table, ignoreFlags([]string{table}))
		}
	}
	return nil
}

// newDryRun returns a job that can build the submissions of the map, but is not opened.
func (j *Job) newDryRun(ctx context.Context) (*Job, error) {
	dryRun := &Job{farm: j.farm, plan: j.plan, visit: j.visit, donors: j.donors}
	dryRun.prepareReuse()
	return dryRun, dryRun.loadOutputHistory(ctx)
}

// jobFinder returns the function with which named.Arrive finds other jobs.
func (j *Job) jobFinder(ctx context.Context) func(id string) *api.Job {
	return func(id string) *api.Job {
		job, _ := j.farm.Job(ctx, id) // the outputs of an unknown job count as changes by the user
		return job.Job
	}
}

// peekInputs returns the inputs for a look before their submission.
func (j *Job) peekInputs() iter.Seq2[json.RawMessage, error] {
	if j.plan.Listed != nil {
		return j.plan.Listed.All
	}
	if j.peekedInputs == nil {
		j.peekedInputs = lookahead.Of(j.plan.Inputs)
	}
	return j.peekedInputs.Peek
}

// loadOutputHistory finds out what earlier jobs have done to the output files of a command with
// Reuse. It sets j.noReuseReason and j.earlier.
func (j *Job) loadOutputHistory(ctx context.Context) (err error) {
	if !j.plan.Reuse || j.finder == nil {
		return nil
	}
	if j.plan.Here {
		j.noReuseReason = j.visit.Replaced()
	}
	j.earlier, err = j.readEarlier(ctx, j.finder.Collectors())
	return err
}

// earlierTasks has the tasks of each input in the last job with that input. The key is the input's
// JSON. The tasks lack their results.
type earlierTasks map[string][]*api.Task

// find returns the task of a repetition of an input, or nil.
func (e earlierTasks) find(input []byte, repeat uint64) *api.Task {
	if tasks := e[string(input)]; repeat < uint64(len(tasks)) {
		return tasks[repeat]
	}
	return nil
}

// add records a task with one input, unless a newer job has that input.
func (e earlierTasks) add(input string, task *api.Task) {
	switch others := e[input]; {
	case len(others) == 0 && len(e) == maxCountedInputs:
		return // the table has no room for a new input
	case len(others) == 0 || others[0].Job == task.Job: // a new input, or its repetition in the same job
		e[input] = append(others, task)
	case others[0].Order < task.Order: // the task belongs to a newer job
		e[input] = []*api.Task{task}
	}
}

// readEarlier reads the tasks of some jobs, for at most maxCountedInputs inputs.
func (j *Job) readEarlier(ctx context.Context, jobIDs []string) (earlierTasks, error) {
	byInput := earlierTasks{}
	for _, id := range jobIDs {
		for task, err := range j.keptTasks(ctx, id) {
			if err != nil {
				return nil, err
			}
			task.Results, task.Value, task.Stdout, task.Stderr = nil, nil, nil, nil
			byInput.add(string(j.compared(task.Inputs[0])), task)
		}
	}
	return byInput, nil
}

// keptTasks yields the last task of each input of a job, as far as the farm still has them. An
// error is the last element.
func (j *Job) keptTasks(ctx context.Context, id string) iter.Seq2[*api.Task, error] {
	isMissing := func(err error) bool { return errors.Is(err, conn.ErrNotFound) || errors.Is(err, conn.ErrDenied) }
	return func(yield func(*api.Task, error) bool) {
		job, err := j.farm.Job(ctx, id)
		if err != nil && !isMissing(err) { // for a missing job, the loop below has no inputs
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

// LeaveFolder records what the job has done in the current folder, after the map has stopped
// reading results or has handed the job over. It records doubts about the results that the map has
// not computed.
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
	if err == nil && hasFolders && job.Done > 0 { // without Finish, a later map runs the inputs again
		j.finder.Finish(ctx, allSucceeded(job))
	}
	if err != nil || j.visit == nil {
		return
	}
	tookResults := job.Reused > 0 || j.opened.Done > 0
	if note := j.visit.Leave(ctx, job.Job, tookResults); note != "" {
		j.folderDoubts = append(j.folderDoubts, note)
	}
	j.doubtAppending(job)
}

// doubtAppending records a doubt if a new job with Reuse adds rows to a file that can have them
// already. A doubt is a warning for the user about a result.
func (j *Job) doubtAppending(job record.Job) {
	if j.finder == nil || j.opened.Total > 0 { // Total > 0: the map continues a job
		return
	}
	// Some input runs although it has succeeded in an earlier job.
	runsAgain := job.Reused < j.knownInputs.Load()
	// Some input runs, and no earlier task tells whose rows the file has.
	lacksHistory := len(j.earlier) == 0 && job.Reused < job.Inputs
	if !runsAgain && !lacksHistory {
		return
	}
	if path := j.finder.GrowingCommonFile(job.Job, lacksHistory); path != "" {
		j.folderDoubts = append(j.folderDoubts, fmt.Sprintf("warning: %.200q can have the output of an input twice, because this job adds to "+
			"its old content; to rebuild the file, remove it and repeat the command", path))
	}
}
