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

// jobLogsInstead prints the output of the job with an ID, after the search for a task with that ID
// has failed. ofTask is the error of that search. jobLogsInstead returns it if there is no such job
// either.
func (a *actions) jobLogsInstead(ctx context.Context, conn *connect.Connection, id string, ofTask error, follow, asJSON bool) error {
	if !errors.Is(ofTask, tasks.ErrNotFound) {
		return ofTask
	}
	j, err := conn.JobHandle(id).Get(ctx)
	if err != nil {
		return ofTask
	}
	if follow {
		if err := a.farm.ContinueHeld(ctx, conn.Client, j); err != nil {
			return err
		}
	}
	l := &jobLogs{io: a.io, conn: conn, job: id, asJSON: asJSON}
	if err = l.print(ctx, j, follow); err != nil {
		work.ReportWorkContinues(ctx, a.io, "job "+id, "farm logs -f "+id)
	}
	return err
}

// jobLogs prints the output of the finished tasks of a job. It holds only one output at a time.
type jobLogs struct {
	io     *console.Streams
	conn   *connect.Connection
	job    string
	asJSON bool

	since     time.Time       // the latest time at which a printed task has ended
	known     map[string]bool // the tasks with that end; further tasks can end at the same time
	found     uint64          // the number of tasks so far
	hasOutput bool
}

// print prints the tasks that have ended. With follow, it continues until the job ends. The state j
// must be read before the tasks, so that no task of a finished job is missed.
func (l *jobLogs) print(ctx context.Context, j *tasks.Job, follow bool) (err error) {
	for {
		if err := l.printEnded(ctx); err != nil {
			return err
		}
		if tasks.State(j.State).Final() {
			break
		}
		if !follow {
			l.io.Message("job %s has not finished; -f follows its output", l.job)
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(logsPoll):
		}
		if j, err = l.conn.JobHandle(l.job).Get(ctx); err != nil {
			return err
		}
	}
	if l.found < j.Total {
		l.io.Message("the output lacks %d of the %d tasks of job %s, because farm has removed them, or your token cannot read them", j.Total-l.found, j.Total, l.job)
	} else if !l.hasOutput {
		l.io.Message(`farm has no output of job %s; "farm job results %[1]s" prints its results`, l.job)
	}
	return nil
}

// printEnded prints the tasks that have ended since its last call.
func (l *jobLogs) printEnded(ctx context.Context) error {
	ended, err := l.findEnded(ctx)
	if err != nil {
		return err
	}
	l.found += uint64(len(ended))
	slices.SortFunc(ended, func(a, b jobTask) int { return cmp.Compare(a.order, b.order) })
	for _, t := range ended {
		if t.end.After(l.since) {
			l.since, l.known = t.end, map[string]bool{}
		}
		if t.end.Equal(l.since) {
			l.known[t.id] = true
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
	order uint64
	end   time.Time
}

func (l *jobLogs) findEnded(ctx context.Context) (ended []jobTask, err error) {
	filter := tasks.Filter{Job: l.job, Since: l.since, Limit: jobLogsPage}
	for cursor := ""; ; {
		page, err := l.conn.Search(ctx, filter, cursor)
		if err != nil {
			return nil, err
		}
		if page.Indexing {
			return nil, fmt.Errorf("logs: %w: the leader has just started, and still reads its finished tasks; try again in a moment", tasks.ErrUnavailable)
		}
		for _, i := range page.Tasks {
			isKnown := l.known[i.ID] && i.Finished.Equal(l.since)
			if i.State.Final() && !isKnown {
				ended = append(ended, jobTask{i.ID, i.Order, i.Finished})
			}
		}
		if page.Next == "" {
			return ended, nil
		}
		cursor = page.Next
	}
}

func (l *jobLogs) printTask(ctx context.Context, id string) error {
	i, err := l.conn.Get(ctx, id)
	switch {
	case errors.Is(err, tasks.ErrNotFound):
		l.io.Message("task %s was removed meanwhile", id)
		return nil
	case err != nil:
		return err
	case l.asJSON:
		l.hasOutput = true
		return l.io.PrintJSON(view.Task(i))
	case i.Stdout == "" && i.Stderr == "":
		return nil
	}
	l.hasOutput = true
	l.io.Message("task %s, %s", i.ID, outcomeText(i))
	printOutput(l.io, i)
	return nil
}
