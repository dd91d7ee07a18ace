package connect

import (
	"context"
	"errors"
	"slices"

	"farm/internal/base/text"
	"farm/internal/base/text/present"
	"farm/tasks"
)

// A job with --here writes into the user's folder, which must not happen as a side effect of an
// unrelated command. So a command that starts a temporary local farm holds (pauses) the unfinished
// jobs of this kind, before any worker connects. A job that was started with --detach continues,
// unless a later stage of its pipeline is held. A held job runs again when a command waits for it.

const (
	// jobsPerPage is the number of jobs in one answer of the farm.
	jobsPerPage = 100
	// maxNamedJobs is the number of held jobs that a command names one by one.
	maxNamedJobs = 5
	// maxShownCommand is the number of bytes of their command lines that it shows.
	maxShownCommand = 80
)

// unfinishedHereJobs returns the unfinished jobs with --here, the newest of each state first.
func unfinishedHereJobs(ctx context.Context, client *tasks.Client) (jobs []*tasks.Job, err error) {
	for _, state := range []string{"open", "running"} {
		for cursor := ""; ; {
			var page []*tasks.Job
			page, cursor, err = client.JobPage(ctx, tasks.JobFilter{State: state, Limit: jobsPerPage}, cursor)
			if err != nil {
				return nil, err
			}
			// Only a job with --here has a Folder.
			jobs = append(jobs, slices.DeleteFunc(page, func(job *tasks.Job) bool { return job.Folder == "" })...)
			if cursor == "" {
				break
			}
		}
	}
	return jobs, nil
}

// holdEarlierJobs holds the unfinished jobs with --here, except detached ones that no held job
// follows. A temporary farm
// calls it before any worker connects.
func (c *Connector) holdEarlierJobs(ctx context.Context, client *tasks.Client) error {
	jobs, err := unfinishedHereJobs(ctx, client)
	if err != nil {
		return err
	}
	var held []*tasks.Job
	for _, job := range jobs {
		if job.Attendance == tasks.Detached {
			continue
		}
		// Attendance says whether a command waits for the job. It is empty for a job of an earlier
		// release, in which the only sign of --detach is that the job has no limit of failures.
		seemsDetached := job.Attendance == "" && job.State == "running" && job.StopAfter == 0
		if seemsDetached {
			c.io.Message(`job %s of an earlier version of farm continues in %s, because it seems to have --detach; "farm job cancel %[1]s" ends it`,
				job.ID, present.Visible(job.Folder))
			continue
		}
		if job, err = holdJob(ctx, client, job); err != nil {
			return err
		}
		held = append(held, job)
		if err := holdStagesBefore(ctx, client, job); err != nil {
			return err
		}
	}
	c.reportHeld(held)
	return nil
}

// holdStagesBefore holds the unfinished jobs that a held job follows.
func holdStagesBefore(ctx context.Context, client *tasks.Client, job *tasks.Job) error {
	if !job.IsStage() {
		return nil
	}
	job, err := client.InspectJob(ctx, job.ID)
	if err != nil {
		return err
	}
	for _, stage := range StagesBefore(job) {
		if _, err := holdJob(ctx, client, stage); err != nil {
			return err
		}
	}
	return nil
}

// holdJob holds a job, and returns its new state. The farm does not hold a cancelled job.
func holdJob(ctx context.Context, client *tasks.Client, job *tasks.Job) (*tasks.Job, error) {
	if job.Attendance == tasks.Held {
		return job, nil
	}
	return client.AttendJob(ctx, job.ID, tasks.Held)
}

// reportAllHeld names the held jobs of a local farm that another command has started.
func (c *Connector) reportAllHeld(ctx context.Context, conn *Connection) {
	jobs, _ := unfinishedHereJobs(ctx, conn.Client) // the command itself reports a farm that does not answer
	c.reportHeld(jobs)
}

// reportHeld lists the held jobs among the given ones, and says how to continue or remove them. It
// leaves out the jobs in c.Subjects.
func (c *Connector) reportHeld(jobs []*tasks.Job) {
	jobs = slices.DeleteFunc(jobs, func(job *tasks.Job) bool { return job.Attendance != tasks.Held || slices.Contains(c.Subjects, job.ID) })
	for _, job := range jobs[:min(len(jobs), maxNamedJobs)] {
		ways := `"farm job wait ` + job.ID + `" or its command`
		if job.Incomplete != "" { // only its own command can send the missing inputs
			ways = "its command"
		}
		c.io.Message(`job %s of an earlier command is unfinished, and waits: %s with "--id %[1]s" continues it, and "farm job remove --cancel %[1]s" removes it. It runs %[3]s`,
			job.ID, ways, present.Visible(text.Clip(job.Command, maxShownCommand)))
	}
	if n := len(jobs) - maxNamedJobs; n > 0 {
		c.io.Message(`the same holds for %d other %s; "farm job list" lists all`, n, present.Noun(n, "job"))
	}
}

// ContinueHeld lets a job run if it is held, and likewise the jobs of its pipeline that it waits
// for. A command calls it before it waits for the job.
func (c *Connector) ContinueHeld(ctx context.Context, client *tasks.Client, job *tasks.Job) error {
	if job.IsStage() && job.Finished.IsZero() {
		inspected, err := client.InspectJob(ctx, job.ID)
		if err != nil {
			return err
		}
		for _, stage := range StagesBefore(inspected) {
			if err := c.continueIfHeld(ctx, client, stage); err != nil {
				return err
			}
		}
	}
	return c.continueIfHeld(ctx, client, job)
}

func (c *Connector) continueIfHeld(ctx context.Context, client *tasks.Client, job *tasks.Job) error {
	if job.Attendance != tasks.Held {
		return nil
	}
	c.WarnOfLater(ctx, client, job)
	if _, err := client.AttendJob(ctx, job.ID, tasks.Attended); err != nil {
		return err
	}
	c.io.Message("job %s of an earlier command continues in %s", job.ID, present.Visible(job.Folder))
	return nil
}

// ContinueJobOf is ContinueHeld for the job of a task. It does nothing unless the farm is one that
// holds jobs.
func (c *Connector) ContinueJobOf(ctx context.Context, conn *Connection, task string) error {
	if !conn.temporary {
		return nil
	}
	info, _ := conn.Get(ctx, task) // the wait reports a missing task
	if info == nil || info.Job == "" || info.State.Final() {
		return nil
	}
	job, err := conn.JobHandle(info.Job).Get(ctx)
	if err != nil {
		return err
	}
	return c.ContinueHeld(ctx, conn.Client, job)
}

// ContinueAllHeld lets the held jobs run, except those that could overwrite the files of a later
// job.
func (c *Connector) ContinueAllHeld(ctx context.Context, client *tasks.Client) error {
	jobs, err := unfinishedHereJobs(ctx, client)
	for _, job := range jobs {
		later, listErr := laterJob(ctx, client, job)
		switch {
		case listErr != nil:
			return listErr
		case later == "":
			err = errors.Join(err, c.continueIfHeld(ctx, client, job))
		case job.Attendance == tasks.Held:
			c.io.Message("job %s does not continue by itself, because it could overwrite the files of the later job %s", job.ID, later)
			c.reportHeld([]*tasks.Job{job})
		}
	}
	return err
}
