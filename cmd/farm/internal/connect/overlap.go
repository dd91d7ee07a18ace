package connect

import (
	"context"

	"farm/tasks"
)

// farm cannot know which files a command with --here will write. So any two jobs of one folder can overwrite each other's files.

// WarnOfLater warns before a job continues in a folder in which a later job has run.
func (f *Connector) WarnOfLater(ctx context.Context, client *tasks.Client, j *tasks.Job) {
	if later, _ := laterJob(ctx, client, j); later != "" { // the command itself reports a farm that does not answer
		f.io.Message(`warning: job %s can overwrite the files of job %s, which has run later in the same folder; "farm job cancel %[1]s" ends it`, j.ID, later)
	}
}

// laterJob returns the ID of the newest job that has run inputs in the folder of an earlier, unsuccessful job, or "".
func laterJob(ctx context.Context, client *tasks.Client, j *tasks.Job) (string, error) {
	if j.Folder == "" || j.State == "succeeded" {
		return "", nil
	}
	for cursor, more := "", true; more; more = cursor != "" {
		page, next, err := client.JobPage(ctx, tasks.JobFilter{Limit: jobsPerPage}, cursor)
		if err != nil {
			return "", err
		}
		for _, other := range page {
			if other.ID == j.ID {
				return "", nil
			}
			if other.Folder == j.Folder && other.Total > other.Reused {
				return other.ID, nil
			}
		}
		cursor = next
	}
	return "", nil
}
