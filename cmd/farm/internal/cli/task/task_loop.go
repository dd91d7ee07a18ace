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

// loopInstead returns the loop with an ID, if the request for a task has failed because there is no
// such task. Otherwise it returns the error of that request.
func loopInstead(ctx context.Context, conn *connect.Connection, id string, ofTask error) (*tasks.Loop, error) {
	if !errors.Is(ofTask, tasks.ErrNotFound) {
		return nil, ofTask
	}
	l, err := conn.Loop(ctx, id)
	if isNoLoop(err) {
		return nil, ofTask
	}
	return l, err
}

// missingBesideLoop returns tasks.ErrNotFound if a loop has the ID and no task has. The removal of
// a missing task succeeds, so without this check it would never reach loopInstead.
func missingBesideLoop(ctx context.Context, conn *connect.Connection, id string) error {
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
func (a *actions) showLoopWarnings(l *tasks.Loop, news *view.LoopNews) {
	for _, warning := range news.Untold(l.RoundWarnings) {
		a.io.Message("%s", warning)
	}
}

// loopObject returns the JSON of a loop. It has the series (the values of earlier rounds) only if
// the command prints JSON.
func loopObject(ctx context.Context, conn *connect.Connection, l *tasks.Loop, asJSON bool) (view.LoopJSON, error) {
	if !asJSON || l.ValueRound == 0 { // ValueRound is 0 if no round has had a value
		return view.Loop(l), nil
	}
	series, err := conn.LoopValues(ctx, l.ID)
	return view.LoopWithSeries(l, series), err
}

func (a *actions) showLoop(ctx context.Context, conn *connect.Connection, l *tasks.Loop, asJSON bool) error {
	a.showLoopWarnings(l, &view.LoopNews{})
	if l.FilesLostRound > 0 {
		a.io.Message("%s", view.MissingFiles(l.ID, l.FilesLostRound))
	}
	object, err := loopObject(ctx, conn, l, asJSON)
	if err != nil {
		return err
	}
	line := func(name, text string) {
		if text != "" {
			a.io.PrintField(10, name, present.Visible(text))
		}
	}
	return a.io.PrintObject(asJSON, object, func() {
		line("id", l.ID)
		line("state", object.State)
		line("namespaces", object.Namespaces)
		line("work", l.Work)
		line("progress", view.LoopSummary(l))
		if l.Cells+l.Messages > 0 {
			line("unfinished", fmt.Sprintf("cells: %d, messages: %d", l.Cells, l.Messages))
		}
		line("value", view.LoopValue(l))
		if l.FileBytes > 0 {
			line("files", resources.FormatSize(l.FileBytes))
		}
		line("stores", view.LoopStores(l))
		line("losses", view.LoopLosses(l))
		for _, change := range l.Steering {
			line("steering", change)
		}
		line("started", object.Started)
		line("changed", object.Changed)
		line("problem", l.Problem)
		for _, failure := range view.LoopFailures(l) {
			line("error", failure)
		}
		if l.State == tasks.Failed {
			line("advice", adviceForFailedLoop(l))
		} else if l.Stopping && !l.Storing {
			line("advice", taskopts.CutAdvice(l.ID))
		}
	})
}

// adviceForFailedLoop returns the commands that continue a failed loop. A repeated command always
// works. "farm task retry" needs the loop's own token, and keeps the code.
func adviceForFailedLoop(l *tasks.Loop) string {
	repeat := "repeat the loop's command with --resume '{}' --id " + l.ID
	return fmt.Sprintf(`correct the cause, and use "farm task retry %s"; with other code or another token, %s`, l.ID, repeat)
}

// waitForLoop waits until a loop has ended, failed or stopped. Ctrl-C ends only the waiting.
func (a *actions) waitForLoop(ctx context.Context, conn *connect.Connection, l *tasks.Loop, outDir string, asJSON bool) error {
	id := l.ID
	var news view.LoopNews
	folder := &loopFolder{io: a.io, conn: conn, dir: outDir, flat: len(l.Namespaces) == 1}
	watch, endBar := a.showRounds(ctx, &news, folder)
	l, err := conn.WaitLoop(ctx, id, watch)
	endBar()
	if l == nil || l.State == tasks.Running {
		work.ReportWorkContinues(ctx, a.io, "loop "+id, "farm task wait "+id)
		return err
	}
	a.showLoopWarnings(l, &news)
	ofFiles := folder.finish(ctx, l, nil)
	if asJSON {
		object, err := loopObject(ctx, conn, l, asJSON)
		if err == nil {
			err = a.io.PrintJSON(object)
		}
		return errors.Join(err, l.Err(), ofFiles)
	}
	if l.Err() == nil {
		a.io.Message("%s", view.LoopSummary(l))
	}
	return errors.Join(l.Err(), ofFiles)
}

// loopChange is the meaning of a bulkVerb for a loop. It returns the new state, or nil if there is
// none.
type loopChange func(context.Context, *connect.Connection, *tasks.Loop) (*tasks.Loop, error)

// changeLoop applies a verb to a loop, as a function for cmdline.ForEach.
func (a *actions) changeLoop(ctx context.Context, conn *connect.Connection, change loopChange, l *tasks.Loop, asJSON bool) (show func() error, err error) {
	l, err = change(ctx, conn, l)
	if err != nil || l == nil {
		return nil, err
	}
	return func() error {
		return a.io.PrintObject(asJSON, view.Loop(l), func() {
			a.io.Message("%s", view.LoopSummary(l))
			a.adviseOnStop(l)
			if l.State == tasks.Failed {
				a.io.Message("to continue it: farm task retry %s; to give it up: farm task remove %[1]s", l.ID)
			}
		})
	}, nil
}

// adviseOnStop tells the user how to wait for a loop that is still stopping, and how to cut its
// round short.
func (a *actions) adviseOnStop(l *tasks.Loop) {
	if !l.Stopping {
		return
	}
	a.io.Message("it has not stopped yet; to wait for that: farm task wait %s", l.ID)
	if !l.Storing {
		a.io.Message("%s", taskopts.CutAdvice(l.ID))
	}
}

// stopLoop waits for the stop, so that the next command finds the last round in the namespaces.
func stopLoop(ctx context.Context, conn *connect.Connection, l *tasks.Loop) (*tasks.Loop, error) {
	return conn.StopLoop(taskopts.UntilStopped(ctx), l.ID)
}

func (a *actions) retryLoop(ctx context.Context, conn *connect.Connection, l *tasks.Loop) (*tasks.Loop, error) {
	return conn.RetryLoop(a.io.WithWarnings(ctx), l.ID)
}

// removeLoop ends a loop for good. As for a task, a success needs force.
func removeLoop(ctx context.Context, conn *connect.Connection, l *tasks.Loop, force bool) error {
	if l.State == tasks.Succeeded && !force {
		return fmt.Errorf("%w: loop %s has succeeded, and a removal discards its output and files: use --force", tasks.ErrConflict, l.ID)
	}
	return conn.DropLoop(ctx, l.ID)
}
