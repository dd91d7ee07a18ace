package task

import (
	"context"
	"errors"
	"fmt"

	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/work"
	"farm/internal/front/console"
	"farm/internal/front/view"
	"farm/tasks"
)

// The verbs of "farm task" also take the ID of a loop. A task can take the ID of a finished loop,
// and then comes first.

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

// missingBesideLoop returns tasks.ErrNotFound if a loop has the ID and no task has. The removal of a
// missing task succeeds, so without this check it would never reach loopInstead.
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

func (a *actions) showLoopWarnings(l *tasks.Loop) {
	for _, warning := range l.Warnings {
		a.io.Message("%s", warning)
	}
}

func (a *actions) showLoop(l *tasks.Loop, asJSON bool) error {
	a.showLoopWarnings(l)
	object := view.Loop(l)
	line := func(name, text string) {
		if text != "" {
			a.io.PrintField(10, name, console.Visible(text))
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
		line("stores", view.LoopStores(l))
		line("losses", view.LoopLosses(l))
		line("started", object.Started)
		line("changed", object.Changed)
		line("problem", l.Problem)
		for _, failure := range view.LoopFailures(l) {
			line("error", failure)
		}
		if l.State == tasks.Failed {
			line("advice", "correct the cause, and repeat the loop's command with --resume '{}' --id "+l.ID)
		}
	})
}

// waitForLoop waits until a loop has ended, failed or stopped. Ctrl-C ends only the waiting.
func (a *actions) waitForLoop(ctx context.Context, conn *connect.Connection, id string, asJSON bool) error {
	watch, endBar := a.showRounds()
	l, err := conn.WaitLoop(ctx, id, watch)
	endBar()
	if l == nil || l.State == tasks.Running {
		work.ReportWorkContinues(ctx, a.io, "loop "+id, "farm task wait "+id)
		return err
	}
	a.showLoopWarnings(l)
	if asJSON {
		return errors.Join(a.io.PrintJSON(view.Loop(l)), l.Err())
	}
	if l.Err() == nil {
		a.io.Message("%s", view.LoopSummary(l))
	}
	return l.Err()
}

// loopChange is the meaning of a bulkVerb for a loop. It returns the new state, or nil if there is none.
type loopChange func(context.Context, *connect.Connection, *tasks.Loop) (*tasks.Loop, error)

// changeLoop applies a verb to a loop, as a function for cmdline.ForEach.
func (a *actions) changeLoop(ctx context.Context, conn *connect.Connection, change loopChange, l *tasks.Loop, asJSON bool) (show func() error, err error) {
	l, err = change(ctx, conn, l)
	if err != nil || l == nil {
		return nil, err
	}
	return func() error {
		return a.io.PrintObject(asJSON, view.Loop(l), func() { a.io.Message("%s", view.LoopSummary(l)) })
	}, nil
}

func stopLoop(ctx context.Context, conn *connect.Connection, l *tasks.Loop) (*tasks.Loop, error) {
	return conn.StopLoop(ctx, l.ID)
}

func refuseRetryOfLoop(_ context.Context, _ *connect.Connection, l *tasks.Loop) (*tasks.Loop, error) {
	const text = "%w: %s is a loop: to continue it, repeat its command with --id %[2]s, and after a failure with --resume '{}'"
	return nil, fmt.Errorf(text, tasks.ErrInvalid, l.ID)
}

// removeLoop ends a loop for good. As for a task, the ID of a success stays protected without force.
func removeLoop(ctx context.Context, conn *connect.Connection, l *tasks.Loop, force bool) error {
	if l.State == tasks.Succeeded && !force {
		return fmt.Errorf("%w: loop %s has succeeded, and its command would run again after a removal: use --force", tasks.ErrConflict, l.ID)
	}
	return conn.DropLoop(ctx, l.ID)
}
