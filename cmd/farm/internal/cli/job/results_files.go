package job

import (
	"context"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/tasks"
)

// tellKeptFiles names the command that fetches the created files, if the job has created any and
// this command has no --out-dir. r.sideEvents has the facts about files that came with the results.
func (a *actions) tellKeptFiles(ctx context.Context, conn *connect.Connection, job string, r *resultFile) {
	if r.outDir != "" {
		return
	}
	hasFiles := r.sideEvents.hasFiles
	// r has not seen the files of successful joined tasks, which Spawned counts
	if !hasFiles && r.mayBeJoined {
		j, err := conn.JobHandle(job).Get(ctx)
		hasFiles = err == nil && j.Spawned > 0 && showsFiles(ctx, conn, job)
	}
	if hasFiles {
		a.tellKept(job, r.firstFailure != nil)
	}
}

// showsFiles reports whether one of the newest successful tasks of a job has created files.
func showsFiles(ctx context.Context, conn *connect.Connection, job string) bool {
	newest, err := conn.Search(ctx, tasks.Filter{Job: job, State: tasks.Succeeded}, "")
	return err == nil && slices.ContainsFunc(newest.Tasks, func(t *tasks.Info) bool { return t.CreatedBytes > 0 })
}

// tellKept names the command that writes the created files of a job.
func (a *actions) tellKept(job string, hasFailures bool) {
	a.io.Message(`the farm keeps the created files; "%s --out-dir FOLDER %s" writes them`, strings.Join(fetchCommand(hasFailures), " "), job)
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
func (r *resultFile) conflictAdvice(job string) string {
	var ways []string
	withUserFiles := r.sideEvents.existing
	withinJob := r.sideEvents.conflicts - withUserFiles
	if withinJob > 0 {
		ways = append(ways, "give the files of each input names of their own")
	}
	if withUserFiles > 0 {
		ways = append(ways, work.OverwriteAdvice(r.outDir, job, fetchCommand(r.firstFailure != nil)...))
	}
	return strings.Join(ways, "; ")
}
