package connect

import (
	"context"

	"farm/cmd/farm/internal/front/console"
	"farm/internal/base/text"
	"farm/tasks"
)

// farm cannot know which files a command with --here will write. So any two jobs of one folder can overwrite each other's files.

// WarnOfRunning names the jobs that still run in a folder, before the job with the given ID starts there.
func (f *Connector) WarnOfRunning(ctx context.Context, client *tasks.Client, folder, id string) {
	jobs, _ := unfinishedHere(ctx, client) // the command itself reports a farm that does not answer
	named := 0
	for _, j := range jobs {
		if j.ID == id || j.Folder != folder || j.Attendance == tasks.Held || named == maxNamedJobs {
			continue
		}
		named++
		f.io.Message(`warning: job %s still runs in this folder, and can overwrite the files of this job; "farm job cancel %[1]s" ends it, `+
			`and its command with "--id %[1]s" continues it. It runs %s`, j.ID, console.Visible(text.Clip(j.Command, maxShownCommand)))
	}
}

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
