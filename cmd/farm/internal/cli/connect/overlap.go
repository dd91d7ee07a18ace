package connect

import (
	"context"
	"slices"

	"farm/tasks"
)

// farm cannot know which files a command with --here will write. So any two jobs of one folder can
// overwrite each other's files, unless a pipeline puts them in order.

// WarnOfLater warns before a job continues in a folder in which a later job has run.
func (f *Connector) WarnOfLater(ctx context.Context, client *tasks.Client, j *tasks.Job) {
	if later, _ := laterJob(ctx, client, j); later != "" { // the command itself reports a farm that does not answer
		f.io.Message(`warning: job %s can overwrite the files of job %s, which has run later in the same folder; "farm job cancel %[1]s" ends it`, j.ID, later)
	}
}

// laterJob returns the ID of the newest job that has run inputs in the same folder as j, and after
// j. It returns "" if there is none, if j has succeeded, or if j does not use --here.
func laterJob(ctx context.Context, client *tasks.Client, j *tasks.Job) (string, error) {
	if j.Folder == "" || j.State == "succeeded" {
		return "", nil
	}
	j, err := client.InspectJob(ctx, j.ID)
	if err != nil {
		return "", err
	}
	for cursor, more := "", true; more; more = cursor != "" {
		page, next, err := client.JobPage(ctx, tasks.JobFilter{Limit: jobsPerPage}, cursor)
		if err != nil {
			return "", err
		}
		for _, other := range page {
			if other.ID == j.ID { // the list has the newest first, so the rest is older
				return "", nil
			}
			isInPipeline := slices.ContainsFunc(j.Stages(), func(stage *tasks.Job) bool { return stage.ID == other.ID })
			// A job that has only reused results has written no file.
			if other.Folder == j.Folder && other.Total > other.Reused && !isInPipeline {
				return other.ID, nil
			}
		}
		cursor = next
	}
	return "", nil
}

// StagesBefore returns the jobs on which a job from InspectJob depends, also indirectly, in the
// order of the pipeline.
func StagesBefore(j *tasks.Job) (before []*tasks.Job) {
	needed := []string{j.ID}
	for _, stage := range slices.Backward(j.Stages()) {
		if !slices.Contains(needed, stage.ID) {
			continue
		}
		from, fromAll, after := stage.Earlier()
		needed = slices.Concat(needed, from, fromAll, after)
		if stage.ID != j.ID {
			before = slices.Insert(before, 0, stage)
		}
	}
	return before
}
