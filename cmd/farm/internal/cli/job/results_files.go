package job

import (
	"context"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/tasks"
)

// This file tells the user how to get the files that the runs of a job have created.

// tellKeptFiles names the command that fetches the created files, if the job has created any and
// this command has no --out-dir. results.sideEvents has the facts about files that came with the
// results.
func (a *actions) tellKeptFiles(ctx context.Context, conn *connect.Connection, jobID string, results *resultFile) {
	if results.outDir != "" {
		return
	}
	hasFiles := results.sideEvents.hasFiles
	// The results do not show the files of successful joined tasks, which are the tasks that a task
	// of the job has submitted. Job.Spawned counts them.
	if !hasFiles && results.mayHaveJoinedTasks {
		j, err := conn.JobHandle(jobID).Get(ctx)
		hasFiles = err == nil && j.Spawned > 0 && hasCreatedFiles(ctx, conn, jobID)
	}
	if hasFiles {
		a.tellKept(jobID, results.firstFailure != nil)
	}
}

// hasCreatedFiles reports whether one of the newest successful tasks of a job has created files.
func hasCreatedFiles(ctx context.Context, conn *connect.Connection, jobID string) bool {
	newest, err := conn.Search(ctx, tasks.Filter{Job: jobID, State: tasks.Succeeded}, "")
	return err == nil && slices.ContainsFunc(newest.Tasks, func(t *tasks.Info) bool { return t.CreatedBytes > 0 })
}

// tellKept names the command that writes the created files of a job.
func (a *actions) tellKept(jobID string, hasFailures bool) {
	a.io.Message(`the farm keeps the created files; "%s --out-dir FOLDER %s" writes them`, strings.Join(fetchCommand(hasFailures), " "), jobID)
}

// fetchCommand returns the beginning of the command that reads all results of a job.
func fetchCommand(hasFailures bool) []string {
	if hasFailures {
		return []string{"farm", "job", "results", "--max-failures", "-1"}
	}
	return []string{"farm", "job", "results"}
}

// conflictAdvice returns the remedies for created files whose names were taken, either within the
// job or by files of the user.
func (r *resultFile) conflictAdvice(jobID string) string {
	var ways []string
	withUserFiles := r.sideEvents.userConflicts
	withinJob := r.sideEvents.conflicts - withUserFiles
	if withinJob > 0 {
		ways = append(ways, "give the files of each input names of their own")
	}
	if withUserFiles > 0 {
		ways = append(ways, work.OverwriteAdvice(r.outDir, jobID, fetchCommand(r.firstFailure != nil)...))
	}
	return strings.Join(ways, "; ")
}
