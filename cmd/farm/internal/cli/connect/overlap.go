package connect

import (
	"context"
	"slices"

	"farm/tasks"
)

// farm cannot know which files a command with --here will write. So any two jobs of one folder can
// overwrite each other's files, unless a pipeline puts them in order.

// WarnOfLater warns before a job continues in a folder in which a later job has run.
func (c *Connector) WarnOfLater(ctx context.Context, client *tasks.Client, job *tasks.Job) {
	if later, _ := laterJob(ctx, client, job); later != "" { // the command itself reports a farm that does not answer
		c.io.Message(`warning: job %s can overwrite the files of job %s, which has run later in the same folder; "farm job cancel %[1]s" ends it`, job.ID, later)
	}
}

// laterJob returns the ID of the newest job that has run inputs in the folder of the given job, and
// was created after it. It returns "" if there is none, or if the given job has succeeded or does
// not use --here.
func laterJob(ctx context.Context, client *tasks.Client, job *tasks.Job) (string, error) {
	if job.Folder == "" || job.State == "succeeded" {
		return "", nil
	}
	job, err := client.InspectJob(ctx, job.ID)
	if err != nil {
		return "", err
	}
	for cursor := ""; ; {
		page, next, err := client.JobPage(ctx, tasks.JobFilter{Limit: jobsPerPage}, cursor)
		if err != nil {
			return "", err
		}
		for _, other := range page {
			if other.ID == job.ID { // the list has the newest first, so the rest is older
				return "", nil
			}
			isInPipeline := slices.ContainsFunc(job.Stages(), func(stage *tasks.Job) bool { return stage.ID == other.ID })
			// A job that has only reused results has written no file.
			if other.Folder == job.Folder && other.Total > other.Reused && !isInPipeline {
				return other.ID, nil
			}
		}
		if next == "" {
			return "", nil
		}
		cursor = next
	}
}

// StagesBefore returns the jobs on which a job from InspectJob depends, also indirectly, in the
// order of the pipeline.
func StagesBefore(job *tasks.Job) (before []*tasks.Job) {
	needed := []string{job.ID}
	for _, stage := range slices.Backward(job.Stages()) {
		if !slices.Contains(needed, stage.ID) {
			continue
		}
		from, fromAll, after := stage.Earlier()
		needed = slices.Concat(needed, from, fromAll, after)
		if stage.ID != job.ID {
			before = slices.Insert(before, 0, stage)
		}
	}
	return before
}
