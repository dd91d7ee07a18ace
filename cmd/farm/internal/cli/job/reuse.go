package job

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/base/text/present"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// With --reuse, an input gets the result of an earlier task with the same work, and does not run.
// This file reports such results, and warns if they can be out of date.

// reuseFlag returns the flag that asks for earlier results.
func reuseFlag(to *bool) cli.Flag {
	return &cli.BoolFlag{Name: "reuse", Usage: "run only the inputs whose command or program, arguments, environment or files have changed, " +
		"including the files that a command line names. The other inputs get the results and files of your kept tasks that have succeeded. " +
		"With --here, farm stops if another file in the folder has changed", Destination: to}
}

// reuseText says how many inputs of a job have got an earlier result.
func reuseText(j *tasks.Job) string {
	return fmt.Sprintf("%d %s, computed %d", j.Reused, present.Noun(int(j.Reused), "input"), j.Computed())
}

// tellOfReuse reports the reused and the computed inputs of a job with --reuse.
func (a *actions) tellOfReuse(ctx context.Context, conn *connect.Connection, id string) {
	j, err := conn.JobHandle(id).Get(ctx)
	if err != nil {
		a.io.Message("cannot tell how many inputs job %s has reused: %v", id, err)
		return
	}
	a.io.Message("reused %s", reuseText(j))
	if j.Reused > 0 {
		a.warnOfRefresh(ctx, conn, id)
	}
}

// warnOfChangedFile warns if a job has reused results, and a file that all its inputs name has
// changed while the others ran. It is for the commands that return to a job. The command that
// starts a job and waits for it looks at the files itself.
func (a *actions) warnOfChangedFile(ctx context.Context, conn *connect.Connection, id string) {
	j, err := conn.JobHandle(id).Get(ctx)
	if err != nil || j.Kind != string(kinds.Command) || j.Reused == 0 || j.Reused == j.Inputs {
		return
	}
	cursor := ""
	for {
		page, err := conn.Search(ctx, tasks.Filter{Job: id, Limit: tasksPerPage}, cursor)
		if err != nil {
			a.io.Message("cannot tell whether the reused results of job %s are up to date: %v", id, err)
			return
		}
		if i := slices.IndexFunc(page.Tasks, func(t *tasks.Info) bool { return t.ChangedFile != "" }); i >= 0 {
			a.io.Message("warning: all inputs name %.200q, which has changed during job %s, so a reused result can be out of date; "+
				"if inputs depend on each other, run the job without --reuse", page.Tasks[i].ChangedFile, id)
			return
		}
		if page.Next == "" {
			return
		}
		cursor = page.Next
	}
}

// tasksPerPage is the greatest page of tasks.Client.Search.
const tasksPerPage = 1000

// warnOfRefresh warns if reused results can be stale because of an unfinished refresh. A refresh is
// a job without --reuse that computes the same work anew. If it has stopped halfway, the inputs
// that it has not reached still have older results.
func (a *actions) warnOfRefresh(ctx context.Context, conn *connect.Connection, id string) {
	jobs, _ := conn.Jobs(ctx, tasks.JobFilter{}) // the map itself reports a farm that does not answer
	if refresh := unfinishedRefresh(jobs, id); refresh != nil {
		a.io.Message(`job %s, without --reuse, has not reached all its inputs, so reused results can be older than that job; `+
			`"--id %[1]s" without --reuse continues it, and "farm job remove %[1]s" ends this warning`, refresh.ID)
	}
}

// unfinishedRefresh returns the refresh for warnOfRefresh, or nil. jobs has the newest first. Among
// the older jobs with the same work and token as the job id, it takes the newest without --reuse.
// That job counts if it has not received all its inputs, and if an even older job with this work
// exists.
func unfinishedRefresh(jobs []*tasks.Job, id string) *tasks.Job {
	i := slices.IndexFunc(jobs, func(j *tasks.Job) bool { return j.ID == id })
	if i < 0 {
		return nil
	}
	current := jobs[i]
	earlier := slices.DeleteFunc(slices.Clone(jobs[i+1:]), func(j *tasks.Job) bool {
		sameWork := j.Kind == current.Kind && j.Call == current.Call && j.Command == current.Command && j.Folder == current.Folder
		return !sameWork || j.By != current.By || j.Total == 0
	})
	refreshAt := slices.IndexFunc(earlier, func(j *tasks.Job) bool { return !j.Reuse })
	isOldest := refreshAt == len(earlier)-1 // then no older result can be stale
	if refreshAt < 0 || isOldest || earlier[refreshAt].Incomplete == "" {
		return nil
	}
	return earlier[refreshAt]
}
