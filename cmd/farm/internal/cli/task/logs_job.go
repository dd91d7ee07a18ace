package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// jobLogsPage is the number of tasks that one request of "farm logs JOB" lists.
const jobLogsPage = 1000

// fallBackToJobLogs prints the output of the job with an ID, after the search for a task with that
// ID has failed. taskErr is the error of that search. fallBackToJobLogs returns it if there is no
// such job either.
func (a *actions) fallBackToJobLogs(ctx context.Context, conn *connect.Connection, id string, taskErr error, follow, asJSON bool) error {
	if !errors.Is(taskErr, tasks.ErrNotFound) {
		return taskErr
	}
	job, err := conn.JobHandle(id).Get(ctx)
	if err != nil {
		return taskErr
	}
	if follow {
		if err := a.farm.ContinueHeld(ctx, conn.Client, job); err != nil {
			return err
		}
	}
	l := &jobLogs{io: a.io, conn: conn, jobID: id, asJSON: asJSON}
	if err = l.print(ctx, job, follow); err != nil {
		work.ReportWorkContinues(ctx, a.io, "job "+id, "farm logs -f "+id)
	}
	return err
}

// jobLogs prints the output of the finished tasks of a job. It holds only one output at a time.
type jobLogs struct {
	io     *console.Streams
	conn   *connect.Connection
	jobID  string
	asJSON bool

	since          time.Time       // the latest time at which a printed task has ended
	printedAtSince map[string]bool // IDs of the printed tasks that ended then; others can follow
	endedCount     uint64          // finished tasks found so far
	hasOutput      bool
}

// print prints the tasks that have ended. With follow, it continues until the job ends. The job
// is always read before its tasks, so that no task of a finished job is missed.
func (l *jobLogs) print(ctx context.Context, job *tasks.Job, follow bool) (err error) {
	for {
		if err := l.printEnded(ctx); err != nil {
			return err
		}
		if tasks.State(job.State).Final() {
			break
		}
		if !follow {
			l.io.Message("job %s has not finished; -f follows its output", l.jobID)
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(logsPollInterval):
		}
		if job, err = l.conn.JobHandle(l.jobID).Get(ctx); err != nil {
			return err
		}
	}
	if l.endedCount < job.Total {
		l.io.Message("the output lacks %d of the %d tasks of job %s, because farm has removed them, or your token cannot read them", job.Total-l.endedCount, job.Total, l.jobID)
	} else if !l.hasOutput {
		l.io.Message(`farm has no output of job %s; "farm job results %[1]s" prints its results`, l.jobID)
	}
	return nil
}

// printEnded prints the tasks that have ended since its last call.
func (l *jobLogs) printEnded(ctx context.Context) error {
	ended, err := l.findEnded(ctx)
	if err != nil {
		return err
	}
	l.endedCount += uint64(len(ended))
	slices.SortFunc(ended, func(a, b jobTask) int { return cmp.Compare(a.order, b.order) })
	for _, t := range ended {
		if t.end.After(l.since) {
			l.since, l.printedAtSince = t.end, map[string]bool{}
		}
		if t.end.Equal(l.since) {
			l.printedAtSince[t.id] = true
		}
		if err := l.printTask(ctx, t.id); err != nil {
			return err
		}
	}
	return nil
}

// jobTask is a finished task of a job.
type jobTask struct {
	id    string
	order uint64 // position in the order of submission
	end   time.Time
}

// findEnded returns the finished tasks that printEnded has not printed yet.
func (l *jobLogs) findEnded(ctx context.Context) (ended []jobTask, err error) {
	filter := tasks.Filter{Job: l.jobID, Since: l.since, Limit: jobLogsPage}
	for cursor := ""; ; {
		page, err := l.conn.Search(ctx, filter, cursor)
		if err != nil {
			return nil, err
		}
		if page.Indexing {
			return nil, fmt.Errorf("logs: %w: the leader has just started, and still reads its finished tasks; try again in a moment", tasks.ErrUnavailable)
		}
		for _, info := range page.Tasks {
			isPrinted := l.printedAtSince[info.ID] && info.Finished.Equal(l.since)
			if info.State.Final() && !isPrinted {
				ended = append(ended, jobTask{id: info.ID, order: info.Order, end: info.Finished})
			}
		}
		if page.Next == "" {
			return ended, nil
		}
		cursor = page.Next
	}
}

func (l *jobLogs) printTask(ctx context.Context, id string) error {
	info, err := l.conn.Get(ctx, id)
	switch {
	case errors.Is(err, tasks.ErrNotFound):
		l.io.Message("task %s was removed meanwhile", id)
		return nil
	case err != nil:
		return err
	case l.asJSON:
		l.hasOutput = true
		return l.io.PrintJSON(view.Task(info))
	case info.Stdout == "" && info.Stderr == "":
		return nil
	}
	l.hasOutput = true
	l.io.Message("task %s, %s", info.ID, outcomeText(info))
	printOutput(l.io, info)
	return nil
}
