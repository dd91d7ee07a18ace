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
// jobs of this kind, before any worker connects. A job that was started with --detach continues. A
// held job runs again when a command waits for it.

const (
	// jobsPerPage is the number of jobs in one answer of the farm.
	jobsPerPage = 100
	// maxNamedJobs is the number of held jobs that a command names one by one.
	maxNamedJobs = 5
	// maxShownCommand is the number of bytes of their command lines that it shows.
	maxShownCommand = 80
)

// unfinishedHere returns the unfinished jobs with --here, the newest of each state first.
func unfinishedHere(ctx context.Context, client *tasks.Client) (found []*tasks.Job, err error) {
	for _, state := range []string{"open", "running"} {
		for cursor, more := "", true; more; more = cursor != "" {
			var page []*tasks.Job
			page, cursor, err = client.JobPage(ctx, tasks.JobFilter{State: state, Limit: jobsPerPage}, cursor)
			if err != nil {
				return nil, err
			}
			// Only a job with --here has a Folder.
			found = append(found, slices.DeleteFunc(page, func(j *tasks.Job) bool { return j.Folder == "" })...)
		}
	}
	return found, nil
}

// holdEarlierJobs holds the unfinished jobs with --here, except detached ones. A temporary farm
// calls it before any worker connects.
func (f *Connector) holdEarlierJobs(ctx context.Context, client *tasks.Client) error {
	jobs, err := unfinishedHere(ctx, client)
	if err != nil {
		return err
	}
	var held []*tasks.Job
	for _, j := range jobs {
		// Attendance says whether a command waits for the job. It is empty for a job of an earlier
		// release, in which the only sign of --detach is that the job has no limit of failures.
		seemsDetached := j.Attendance == "" && j.State == "running" && j.StopAfter == 0
		switch {
		case j.Attendance == tasks.Detached: // it continues
		case seemsDetached:
			f.io.Message(`job %s of an earlier version of farm continues in %s, because it seems to have --detach; "farm job cancel %[1]s" ends it`,
				j.ID, present.Visible(j.Folder))
		default:
			if j, err = hold(ctx, client, j); err != nil {
				return err
			}
			held = append(held, j)
		}
	}
	f.tellOfHeld(held)
	return nil
}

// hold holds a job, unless it is cancelled. It returns the new state of the job.
func hold(ctx context.Context, client *tasks.Client, j *tasks.Job) (*tasks.Job, error) {
	if j.Attendance == tasks.Held {
		return j, nil
	}
	return client.AttendJob(ctx, j.ID, tasks.Held)
}

// findHeld names the held jobs of a local farm that another command has started.
func (f *Connector) findHeld(ctx context.Context, conn *Connection) {
	jobs, _ := unfinishedHere(ctx, conn.Client) // the command itself reports a farm that does not answer
	f.tellOfHeld(jobs)
}

// tellOfHeld lists the held jobs among the given ones, and says how to continue or remove them. It
// leaves out the jobs in f.Subjects.
func (f *Connector) tellOfHeld(jobs []*tasks.Job) {
	jobs = slices.DeleteFunc(jobs, func(j *tasks.Job) bool { return j.Attendance != tasks.Held || slices.Contains(f.Subjects, j.ID) })
	for _, j := range jobs[:min(len(jobs), maxNamedJobs)] {
		ways := `"farm job wait ` + j.ID + `" or its command`
		if j.Incomplete != "" { // only its own command can send the missing inputs
			ways = "its command"
		}
		f.io.Message(`job %s of an earlier command is unfinished, and waits: %s with "--id %[1]s" continues it, and "farm job remove --cancel %[1]s" removes it. It runs %[3]s`,
			j.ID, ways, present.Visible(text.Clip(j.Command, maxShownCommand)))
	}
	if n := len(jobs) - maxNamedJobs; n > 0 {
		f.io.Message(`the same holds for %d other %s; "farm job list" lists all`, n, present.Noun(n, "job"))
	}
}

// ContinueHeld lets a job run if it is held, and likewise the jobs of its pipeline that it waits
// for. A command calls it before it waits for the job.
func (f *Connector) ContinueHeld(ctx context.Context, client *tasks.Client, j *tasks.Job) error {
	if j.IsStage() && j.Finished.IsZero() {
		inspected, err := client.InspectJob(ctx, j.ID)
		if err != nil {
			return err
		}
		for _, stage := range StagesBefore(inspected) {
			if err := f.continueOne(ctx, client, stage); err != nil {
				return err
			}
		}
	}
	return f.continueOne(ctx, client, j)
}

func (f *Connector) continueOne(ctx context.Context, client *tasks.Client, j *tasks.Job) error {
	if j.Attendance != tasks.Held {
		return nil
	}
	f.WarnOfLater(ctx, client, j)
	if _, err := client.AttendJob(ctx, j.ID, tasks.Attended); err != nil {
		return err
	}
	f.io.Message("job %s of an earlier command continues in %s", j.ID, present.Visible(j.Folder))
	return nil
}

// ContinueJobOf is ContinueHeld for the job of a task. It does nothing unless the farm is one that
// holds jobs.
func (f *Connector) ContinueJobOf(ctx context.Context, conn *Connection, task string) error {
	if !conn.temporary {
		return nil
	}
	info, _ := conn.Get(ctx, task) // the wait reports a missing task
	if info == nil || info.Job == "" || info.State.Final() {
		return nil
	}
	j, err := conn.JobHandle(info.Job).Get(ctx)
	if err != nil {
		return err
	}
	return f.ContinueHeld(ctx, conn.Client, j)
}

// ContinueAllHeld lets the held jobs run, except those that could overwrite the files of a later
// job.
func (f *Connector) ContinueAllHeld(ctx context.Context, client *tasks.Client) error {
	jobs, err := unfinishedHere(ctx, client)
	for _, j := range jobs {
		switch later, listErr := laterJob(ctx, client, j); {
		case listErr != nil:
			return listErr
		case later == "":
			err = errors.Join(err, f.continueOne(ctx, client, j))
		case j.Attendance == tasks.Held:
			f.io.Message("job %s does not continue by itself, because it could overwrite the files of the later job %s", j.ID, later)
			f.tellOfHeld([]*tasks.Job{j})
		}
	}
	return err
}
