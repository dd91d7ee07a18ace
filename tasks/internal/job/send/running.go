package send

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"farm/internal/api"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

// A user whose terminal has closed starts the same command again, while its job still runs in the
// folder. A second job would write each file once more, so a map with Here and without an ID
// continues the first one.

// FindRunning returns the ID of an unfinished job with the same folder, command, settings and
// inputs as a map, or "". It reads inputs only if there is a job that they could belong to, and
// only up to the first difference.
func FindRunning(ctx context.Context, farm record.Farm, m *describe.Map) (string, error) {
	j := NewJob(farm, &check.Plan{Map: m})
	for _, state := range []string{"open", "running"} { // in the order in which a job passes them
		jobs, err := j.similarJobs(ctx, state)
		if err != nil {
			return "", err
		}
		for _, job := range jobs {
			isEnding := job.Cancelling || job.Stopped != ""
			if isEnding || !slices.Equal(job.Spec.GetArgv(), m.Spec.Argv) {
				continue
			}
			if !hasSameEarlierJobs(job, m.Spec) {
				if err := refuseSecondStage(ctx, farm, m, job); err != nil {
					return "", err
				}
				continue
			}
			if hasUnwantedResults := job.Reused > 0 && !m.Reuse; hasUnwantedResults {
				continue
			}
			switch same, err := repeatsJob(ctx, farm, *m, job); {
			case same:
				return job.Id, nil
			case err != nil && !errors.Is(err, conn.ErrConflict) && !errors.Is(err, conn.ErrNotFound):
				return "", err
			}
		}
	}
	return "", nil
}

func hasSameEarlierJobs(job record.Job, spec *api.JobSpec) bool {
	return slices.Equal(job.From, spec.From) && slices.Equal(job.FromAll, spec.FromAll) && slices.Equal(job.After, spec.After) &&
		slices.Equal(job.GroupBy, spec.GroupBy)
}

// refuseSecondStage returns ErrConflict if a map repeats a running stage with the same command, but
// for a new run of its earlier jobs. That happens if a user starts a pipeline again whose first
// stage has ended. The map cannot continue such a job.
func refuseSecondStage(ctx context.Context, farm record.Farm, m *describe.Map, job record.Job) error {
	hasSameShape := len(job.From) > 0 && len(job.From) == len(m.Spec.From)
	followsJob := slices.Contains(m.Spec.From, job.Id)
	// A held job has lost its client, and starts no inputs.
	if !hasSameShape || followsJob || job.Attendance == record.Held {
		return nil
	}
	// The earlier jobs of both must run the same commands.
	for i, id := range job.From {
		theirs, theirErr := farm.Job(ctx, id)
		ours, err := farm.Job(ctx, m.Spec.From[i])
		if theirErr != nil || err != nil || !slices.Equal(theirs.Spec.GetArgv(), ours.Spec.GetArgv()) {
			return nil //nolint:nilerr // the map itself reports an error
		}
	}
	plan, err := check.Description(ctx, farm, m)
	if err != nil {
		return err
	}
	// Compare the running job with a copy of the map that has the job's ID.
	copied := *plan.Map
	copied.ID = job.Id
	plan.Map = &copied
	j := &Job{farm: farm, plan: plan, opened: job}
	if err := j.loadReceived(ctx); err != nil {
		return err
	}
	if same, err := j.hasSameInputs(ctx); !same {
		return err
	}
	return fmt.Errorf(`%w: job %s of an earlier pipeline still runs this command for the same inputs in this folder, and both jobs would write the `+
		`same files; first use "farm job wait %[2]s" or "farm job cancel %[2]s"`, conn.ErrConflict, job.Id)
}

// repeatsJob reports whether a map is the repetition of a job. ErrConflict also means that it is
// not.
func repeatsJob(ctx context.Context, farm record.Farm, m describe.Map, job record.Job) (bool, error) {
	m.ID = job.Id
	m.InputFiles = nil // the check would read all inputs for their files
	plan, err := check.Description(ctx, farm, &m)
	if err != nil {
		return false, err
	}
	j := NewJob(farm, plan)
	if err := j.open(ctx); err != nil {
		return false, err
	}
	if same, err := j.hasSameInputs(ctx); !same {
		return false, err
	}
	if job.Attendance != record.Held {
		return true, nil
	}
	// A held job has lost its client, and writes nothing. So if the user has edited a file, the map
	// does not continue that job, and a new one can begin.
	if err := j.Arrive(ctx); err != nil {
		return false, err
	}
	j.prepareReuse()
	err = j.checkNamedFiles(ctx)
	return err == nil, err
}

// hasSameInputs reports whether the opened job has the settings and the inputs of the map, as far
// as it has received them.
func (j *Job) hasSameInputs(ctx context.Context) (same bool, err error) {
	next, stop := iter.Pull2(j.plan.Inputs)
	defer stop()
	var consumed uint64 // number of the map's inputs that next has returned
	for task, err := range j.lastTasks(ctx) {
		if err != nil {
			return false, err
		}
		if consumed == 0 { // the first task stands for the settings of the whole job
			if same, err := j.hasSameSettings(ctx, j.plan.ID, task.Id); !same {
				return false, err
			}
		}
		// The job can have gaps, so skip the map's inputs up to the position of this task.
		var input json.RawMessage
		for ; consumed <= task.position; consumed++ {
			var more bool
			if input, err, more = next(); !more || err != nil {
				return false, nil // the map itself reports a bad input
			}
		}
		if !j.plan.MatchTask(task.Task, task.position, []json.RawMessage{input}) {
			return false, nil
		}
	}
	if consumed == 0 { // the job has no task yet, so nothing shows that it does the same work
		return false, nil
	}
	if j.opened.State == "open" { // the job has not received all inputs, so the map can have more
		return true, nil
	}
	_, _, more := next()
	return !more, nil
}
