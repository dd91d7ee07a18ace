package task

import (
	"context"
	"errors"
	"fmt"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/internal/base/text/present"
	"farm/internal/work/resources"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// The verbs of "farm task" also take the ID of a loop. A task can reuse the ID of a finished loop,
// and the ID then means the task.

// fallBackToLoop returns the loop with an ID, if taskErr, the error of a request for a task, says
// that there is no such task. If taskErr is nil or another error, or if there is no such loop
// either, it returns taskErr.
func fallBackToLoop(ctx context.Context, conn *connect.Connection, id string, taskErr error) (*tasks.Loop, error) {
	if !errors.Is(taskErr, tasks.ErrNotFound) {
		return nil, taskErr
	}
	loop, err := conn.Loop(ctx, id)
	if isNoLoop(err) {
		return nil, taskErr
	}
	return loop, err
}

// notFoundIfOnlyLoop returns tasks.ErrNotFound if a loop has the ID and no task has. The removal of
// a missing task succeeds, so without this check it would never reach fallBackToLoop.
func notFoundIfOnlyLoop(ctx context.Context, conn *connect.Connection, id string) error {
	_, err := conn.Loop(ctx, id)
	if isNoLoop(err) {
		return nil
	}
	if err == nil {
		_, err = conn.Get(ctx, id)
	}
	return err
}

// isNoLoop reports whether an error of Client.Loop means that the token sees no such loop.
func isNoLoop(err error) bool {
	return errors.Is(err, tasks.ErrNotFound) || errors.Is(err, tasks.ErrDenied) || errors.Is(err, tasks.ErrInvalid)
}

// showLoopWarnings shows the warnings that the user has not read yet.
func (a *actions) showLoopWarnings(loop *tasks.Loop, news *view.LoopNews) {
	for _, warning := range news.Untold(loop.RoundWarnings) {
		a.io.Message("%s", warning)
	}
}

// loopObject returns the JSON of a loop. It has the series (the values of earlier rounds) only if
// the command prints JSON.
func loopObject(ctx context.Context, conn *connect.Connection, loop *tasks.Loop, asJSON bool) (view.LoopJSON, error) {
	if !asJSON || loop.ValueRound == 0 { // ValueRound is 0 if no round has had a value
		return view.Loop(loop), nil
	}
	series, err := conn.LoopValues(ctx, loop.ID)
	return view.LoopWithSeries(loop, series), err
}

func (a *actions) showLoop(ctx context.Context, conn *connect.Connection, loop *tasks.Loop, asJSON bool) error {
	a.showLoopWarnings(loop, &view.LoopNews{})
	if loop.FilesLostRound > 0 {
		a.io.Message("%s", view.MissingFiles(loop.ID, loop.FilesLostRound))
	}
	object, err := loopObject(ctx, conn, loop, asJSON)
	if err != nil {
		return err
	}
	line := func(name, text string) {
		if text != "" {
			a.io.PrintField(fieldNameWidth, name, present.Visible(text))
		}
	}
	return a.io.PrintObject(asJSON, object, func() {
		line("id", loop.ID)
		line("state", object.State)
		line("namespaces", object.Namespaces)
		line("work", loop.Work)
		line("progress", view.LoopSummary(loop))
		if loop.Cells+loop.Messages > 0 {
			line("unfinished", fmt.Sprintf("cells: %d, messages: %d", loop.Cells, loop.Messages))
		}
		line("value", view.LoopValue(loop))
		if loop.FileBytes > 0 {
			line("files", resources.FormatSize(loop.FileBytes))
		}
		line("stores", view.LoopStores(loop))
		line("losses", view.LoopLosses(loop))
		for _, change := range loop.Steering {
			line("steering", change)
		}
		line("started", object.Started)
		line("changed", object.Changed)
		line("problem", loop.Problem)
		for _, failure := range view.LoopFailures(loop) {
			line("error", failure)
		}
		if loop.State == tasks.Failed {
			line("advice", adviceForFailedLoop(loop))
		} else if loop.Stopping && !loop.Storing {
			line("advice", taskopts.CutAdvice(loop.ID))
		}
	})
}

// adviceForFailedLoop returns the commands that continue a failed loop. A repeated command always
// works. "farm task retry" needs the loop's own token, and keeps the code.
func adviceForFailedLoop(loop *tasks.Loop) string {
	repeat := "repeat the loop's command with --resume '{}' --id " + loop.ID
	return fmt.Sprintf(`correct the cause, and use "farm task retry %s"; with other code or another token, %s`, loop.ID, repeat)
}

// waitForLoop waits until a loop has ended, failed or stopped. Ctrl-C ends only the waiting.
func (a *actions) waitForLoop(ctx context.Context, conn *connect.Connection, loop *tasks.Loop, outDir string, asJSON bool) error {
	id := loop.ID
	var news view.LoopNews
	folder := &loopFolder{io: a.io, conn: conn, dir: outDir, flat: len(loop.Namespaces) == 1}
	watch, endBar := a.showRounds(ctx, &news, folder)
	loop, err := conn.WaitLoop(ctx, id, watch)
	endBar()
	if loop == nil || loop.State == tasks.Running {
		work.ReportWorkContinues(ctx, a.io, "loop "+id, "farm task wait "+id)
		return err
	}
	a.showLoopWarnings(loop, &news)
	filesErr := folder.finish(ctx, loop, nil)
	if asJSON {
		object, err := loopObject(ctx, conn, loop, asJSON)
		if err == nil {
			err = a.io.PrintJSON(object)
		}
		return errors.Join(err, loop.Err(), filesErr)
	}
	if loop.Err() == nil {
		a.io.Message("%s", view.LoopSummary(loop))
	}
	return errors.Join(loop.Err(), filesErr)
}

// loopChange is the meaning of a bulkVerb for a loop. It returns the new state, or nil if there is
// none.
type loopChange func(context.Context, *connect.Connection, *tasks.Loop) (*tasks.Loop, error)

// changeLoop applies a verb to a loop. show prints the new state of the loop, and can be nil.
func (a *actions) changeLoop(ctx context.Context, conn *connect.Connection, change loopChange, loop *tasks.Loop, asJSON bool) (show func() error, err error) {
	loop, err = change(ctx, conn, loop)
	if err != nil || loop == nil {
		return nil, err
	}
	return func() error {
		return a.io.PrintObject(asJSON, view.Loop(loop), func() {
			a.io.Message("%s", view.LoopSummary(loop))
			a.adviseOnStop(loop)
			if loop.State == tasks.Failed {
				a.io.Message("to continue it: farm task retry %s; to give it up: farm task remove %[1]s", loop.ID)
			}
		})
	}, nil
}

// adviseOnStop tells the user how to wait for a loop that is still stopping, and how to cut its
// round short.
func (a *actions) adviseOnStop(loop *tasks.Loop) {
	if !loop.Stopping {
		return
	}
	a.io.Message("it has not stopped yet; to wait for that: farm task wait %s", loop.ID)
	if !loop.Storing {
		a.io.Message("%s", taskopts.CutAdvice(loop.ID))
	}
}

// stopLoop stops a loop and waits for the stop, so that the next command finds the last round in
// the namespaces.
func stopLoop(ctx context.Context, conn *connect.Connection, loop *tasks.Loop) (*tasks.Loop, error) {
	return conn.StopLoop(taskopts.UntilStopped(ctx), loop.ID)
}

func (a *actions) retryLoop(ctx context.Context, conn *connect.Connection, loop *tasks.Loop) (*tasks.Loop, error) {
	return conn.RetryLoop(a.io.WithWarnings(ctx), loop.ID)
}

// removeLoop ends a loop for good. Like a succeeded task, a succeeded loop needs force.
func removeLoop(ctx context.Context, conn *connect.Connection, loop *tasks.Loop, force bool) error {
	if loop.State == tasks.Succeeded && !force {
		return fmt.Errorf("%w: loop %s has succeeded, and a removal discards its output and files: use --force", tasks.ErrConflict, loop.ID)
	}
	return conn.DropLoop(ctx, loop.ID)
}
