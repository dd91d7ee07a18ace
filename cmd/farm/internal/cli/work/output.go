package work

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/tasks"
)

// Follow waits for the end of a task. With show it also prints the output as it arrives.
func Follow(ctx context.Context, streams *console.Streams, conn *connect.Connection, id string, show bool) (*tasks.Info, error) {
	if !show {
		info, err := conn.Wait(ctx, id)
		if info != nil {
			err = nil // info has the error of the task
		}
		return info, err
	}
	return console.NewOutput(streams).Follow(ctx, conn.Client, id)
}

// ShowOutcome shows a finished task: as a JSON object, or its value or failure as text. prefix
// begins each line of text. ShowOutcome returns the task's failure, marked with cmdline.ErrSilent
// if it has been shown.
func ShowOutcome(streams *console.Streams, src Source, info *tasks.Info, asJSON bool, prefix string) error {
	err := info.Err()
	if !asJSON {
		return ShowValueOrFailure(streams, src, info, err, prefix)
	}
	if printErr := streams.PrintJSON(view.Task(info)); printErr != nil {
		return printErr
	}
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
}

// ShowValueOrFailure shows the value of a task, or its failure if err is a *tasks.TaskError. It marks that
// error with cmdline.ErrSilent, and returns other errors unchanged. info may be nil.
func ShowValueOrFailure(streams *console.Streams, src Source, info *tasks.Info, err error, prefix string) error {
	var failure *tasks.TaskError
	if errors.As(err, &failure) {
		PrintFailure(streams, src, failure, prefix)
		return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
	}
	if err != nil {
		return err
	}
	switch {
	case info == nil:
		return nil
	case info.Kind == string(kinds.Command):
		out, err := tasks.CommandOutput(info.Value)
		if err == nil {
			_, err = streams.Out.Write(out)
		}
		return err
	}
	return streams.ShowTaskValue(info, prefix)
}

// PrintFailure prints the reason for a task's failure, with positions that editors and
// terminals can open.
func PrintFailure(streams *console.Streams, src Source, err *tasks.TaskError, prefix string) {
	msg := src.addName(err.Message)
	// An error that a method has returned is its answer, and appears unchanged.
	isAnswer := err.Kind == kinds.ReturnedError && src.Name == string(kinds.Program)
	isAboutSource := err.Kind == "compile" || err.Kind == "not-allowed"
	if isAnswer {
		msg = err.Message
	} else if !isAboutSource || msg == "" {
		msg = warning.SinglePanic(warning.FailureText(err.Kind, msg))
	}
	var b strings.Builder
	fmt.Fprintln(&b, msg)
	for _, frame := range err.Stack {
		fmt.Fprintf(&b, "\tat %s\n", src.nameFrame(frame))
	}
	if prefix == "" {
		fmt.Fprint(streams.Err, present.Visible(b.String()))
		return
	}
	console.Prefixed(streams.Err, prefix, present.Visible(b.String()))
}

// ReportWorkContinues tells the user after Ctrl-C that the work continues, and which
// command returns to it.
func ReportWorkContinues(ctx context.Context, streams *console.Streams, subject, command string) {
	if errors.Is(context.Cause(ctx), cmdline.ErrInterrupted) {
		streams.Message("%s continues; use \"%s\" to return to it", subject, command)
	}
}
