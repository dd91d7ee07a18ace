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

// Before and after a command, the worker examines some files, such as the files that the command
// line names. This is called a look. The files can be on a file server. If that server hangs, the
// timeout of the task must still end the attempt. A look does not use up the time of the command.

// minLookTime is the time that a look can take even if the timeout of its task is shorter.
const minLookTime = 5 * time.Second

// lookContext returns the context for one look.
func (x *execution) lookContext() (context.Context, context.CancelFunc) {
	timeout := x.attempt.Timeout(0)
	if timeout == 0 {
		return x.ctx, func() {}
	}
	limit := max(timeout, minLookTime)
	late := outcome.TimedOut(limit)
	late.Advice = "the command has not started, because the files that it names or the home folder were slow to answer"
	return context.WithTimeoutCause(x.ctx, limit, fail(late))
}

// lookAtHome finds the Python and R packages of the worker's user, and the data folders of that
// user's nodes, which the sandbox must hide.
func (x *execution) lookAtHome() error {
	task, home := x.attempt.Assign, os.Getenv("HOME")
	return x.awaitLook(func() error {
		if task.Folder == "" { // no --here
			x.pythons, x.libraries = userPythons(home), userLibraries(home)
		}
		return x.hideNodes(task)
	})
}

// awaitLook runs a look without which the command cannot start, and waits for it until the timeout.
// After an error, the function may still be running, so the attempt must not use what it sets.
func (x *execution) awaitLook(look func() error) error {
	ctx, cancel := x.lookContext()
	defer cancel()
	done := make(chan error, 1)
	go func() {
		memory.GrowStack()
		done <- look()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// watchNamed looks at the files that the command names, before it starts. If that takes too long,
// the attempt fails. The command would wait in the kernel behind the hung look, where no signal can
// end it.
func (x *execution) watchNamed(hides func(path string) bool) (*named.Run, error) {
	ctx, cancel := x.lookContext()
	defer cancel()
	return x.watcher.Begin(ctx, x.attempt.Work, x.here.GetFolder().GetPath(), hides)
}

// leftFiles returns the state in which the command has left the named files. If the look takes too
// long, the result counts, but that state rules out its reuse.
func (x *execution) leftFiles(files *named.Run) (*api.LeftFiles, error) {
	ctx, cancel := x.lookContext()
	defer cancel()
	left, err := files.End(ctx)
	if err == nil {
		return left, nil
	}
	if err := context.Cause(x.ctx); err != nil {
		return nil, err
	}
	x.attempt.Notice = fmt.Sprintf("worker %s could not look at the files that the command names in time, so --reuse will run it again", x.cfg.Worker)
	// Any named file as Unsteady rules out the reuse.
	return &api.LeftFiles{Unsteady: x.attempt.Work.Named[0].Path}, nil
}
