package command

import (
	"context"
	"fmt"
	"os"
	"time"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/internal/command/named"
	"farm/internal/worker/internal/outcome"
)

// Before and after a command, the worker checks some files, such as the files that the command
// line names. These files can be on a file server. If that server hangs, the
// timeout of the task must still end the attempt. A check does not use up the time of the command.

// minFileCheckTime is the time that a check can take even if the timeout of its task is shorter.
const minFileCheckTime = 5 * time.Second

// fileCheckContext returns the context for one check.
func (ex *execution) fileCheckContext() (context.Context, context.CancelFunc) {
	timeout := ex.attempt.Timeout(0)
	if timeout == 0 { // the task has none
		return ex.ctx, func() {}
	}
	limit := max(timeout, minFileCheckTime)
	timedOut := outcome.TimedOut(limit)
	timedOut.Advice = "the command has not started, because the files that it names or the home folder were slow to answer"
	return context.WithTimeoutCause(ex.ctx, limit, fail(timedOut))
}

// inspectHome finds the Python and R packages of the worker's user. It also finds the data folders
// of that user's nodes, and makes the sandbox hide these folders.
func (ex *execution) inspectHome() error {
	task, home := ex.attempt.Assign, os.Getenv("HOME")
	return ex.awaitFileCheck(func() error {
		if task.Folder == "" { // no --here
			ex.pythons, ex.rLibraryEnv = userPythons(home), userRLibraries(home)
		}
		return ex.hideNodes(task)
	})
}

// hideNodes keeps the data of this user's nodes from the command.
func (ex *execution) hideNodes(task *api.Assign) error {
	if ex.cfg.Plain == nil { // commands run in the sandbox
		nodes := ex.NodePaths(task)
		ex.cfg.Commands.HideFound(nodes.Own, nodes.Others)
	}
	return ex.CheckGranted(task, ex.grants, ex.cfg.Plain)
}

// awaitFileCheck runs a check without which the command cannot start, and waits for it until the
// timeout. After an error, the function may still be running, so the attempt must not use what it
// sets.
func (ex *execution) awaitFileCheck(check func() error) error {
	ctx, cancel := ex.fileCheckContext()
	defer cancel()
	done := make(chan error, 1)
	go func() {
		memory.GrowStack()
		done <- check()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// watchNamedFiles looks at the files that the command names, before it starts. If that takes too
// long, the attempt fails. The command would wait in the kernel behind the hung check, where no
// signal can end it.
func (ex *execution) watchNamedFiles(hides func(path string) bool) (*named.Run, error) {
	ctx, cancel := ex.fileCheckContext()
	defer cancel()
	return ex.watcher.Begin(ctx, ex.attempt.Work, ex.here.GetFolder().GetPath(), hides)
}

// leftFiles returns the state in which the command has left the named files. If the check takes too
// long, the result counts, but that state rules out its reuse.
func (ex *execution) leftFiles(files *named.Run) (*api.LeftFiles, error) {
	ctx, cancel := ex.fileCheckContext()
	defer cancel()
	left, err := files.End(ctx)
	if err == nil {
		return left, nil
	}
	if err := context.Cause(ex.ctx); err != nil {
		return nil, err
	}
	ex.attempt.Notice = fmt.Sprintf("worker %s could not look at the files that the command names in time, so --reuse will run it again", ex.cfg.Worker)
	// Unsteady names a file whose state is unknown. Any name there rules out the reuse.
	return &api.LeftFiles{Unsteady: ex.attempt.Work.Named[0].Path}, nil
}
