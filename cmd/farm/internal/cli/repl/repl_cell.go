package repl

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// handle runs a cell or a command.
func (r *repl) handle(ctx context.Context, text string) error {
	text = strings.TrimRight(text, " \t\n")
	if strings.TrimSpace(text) == "" {
		return nil
	}
	contexts := r.newInterruptContexts(ctx)
	defer contexts.end()
	if command := strings.TrimSpace(text); command[0] == ':' {
		return r.runCommand(contexts.work, command)
	}
	return r.runCell(ctx, contexts, text)
}

// interruptContexts has the contexts of a running cell or command. The first Ctrl-C cancels the
// context work, and with it the cell. The second cancels the context wait, so the prompt stops
// waiting for the outcome. The end of the farm command cancels both.
type interruptContexts struct {
	work, wait context.Context
	end        func()
}

func (r *repl) newInterruptContexts(ctx context.Context) *interruptContexts {
	wait, endWait := context.WithCancelCause(ctx)
	work, endWork := context.WithCancelCause(wait)
	release := func() {}
	if r.interactive { // in a script, Ctrl-C ends the whole command
		release = r.io.OnInterrupt(func() {
			if work.Err() != nil { // the second Ctrl-C
				endWait(cmdline.ErrInterrupted)
			}
			endWork(cmdline.ErrInterrupted)
		})
	}
	return &interruptContexts{work: work, wait: wait, end: func() {
		release()
		endWork(context.Canceled)
		endWait(context.Canceled)
	}}
}

// reportSlowCall reports a missing leader if there is no answer within slowCall. The caller
// calls answered after the first answer.
func (r *repl) reportSlowCall() (answered func()) {
	t := time.AfterFunc(slowCall, func() { r.io.Message("waiting for a leader…") })
	return func() { t.Stop() }
}

// runCell runs a cell and shows its outcome.
func (r *repl) runCell(ctx context.Context, contexts *interruptContexts, text string) error {
	src := work.Source{Name: "cell", Text: text, Engine: r.engine}
	id := tasks.NewID()
	info, err := r.submitCell(contexts, src, id)
	switch {
	case err == nil && info.Err() == nil:
		r.printValue(info)
		return nil
	case err == nil: // the task has failed
		err = info.Err()
		// Remove a task that has not compiled, so that no later retry runs it.
		assist.RemoveTypo(contexts.wait, r.io, r.conn.Client, id, err)
	case ctx.Err() != nil, contexts.work.Err() != nil:
		return r.handleInterrupt(ctx, contexts, id)
	}
	failure, ok := errors.AsType[*tasks.TaskError](err)
	if !ok {
		return err
	}
	if errors.Is(failure, tasks.ErrCancelled) && r.interactive {
		r.io.Message("cancelled; the namespace is unchanged")
	} else {
		fmt.Fprint(r.io.Err, present.Visible(r.failureText(ctx, text, failure)))
	}
	return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
}

// submitCell checks and submits a cell, and follows the task to its end.
func (r *repl) submitCell(contexts *interruptContexts, src work.Source, id string) (*tasks.Info, error) {
	answered := r.reportSlowCall()
	defer answered()
	if err := src.CheckIn(contexts.work, r.conn, r.ns.Name()); err != nil {
		return nil, err
	}
	if _, err := r.conn.Submit(taskopts.Awaited(contexts.work), tasks.Task{ID: id, Namespace: r.ns.Name(), Source: src.Text, Engine: src.Engine, Timeout: r.timeout}); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(contexts.work, func() { _, _ = r.conn.Cancel(contexts.wait, id) }) // Watch reports the outcome
	defer stop()
	out := console.NewOutput(r.io)
	for event, err := range r.conn.Watch(contexts.wait, id) {
		answered()
		switch {
		case err != nil:
			return nil, err
		case event.Output != nil:
			out.Add(event.Output)
		case event.Task != nil: // the task has ended
			out.Finish(event.Task)
			out.EndLines() // the prompt begins on a new line
			return event.Task, nil
		}
	}
	return nil, fmt.Errorf("%w: the connection ended before task %s; \"farm task wait\" waits for it", tasks.ErrUnavailable, id)
}

// handleInterrupt tells the user what has become of the task of an interrupted cell, and cancels
// the task if nothing else has done so. ctx is the context of the whole farm command.
func (r *repl) handleInterrupt(ctx context.Context, contexts *interruptContexts, id string) error {
	switch {
	case ctx.Err() != nil:
		if work.CancelInterrupted(ctx, r.conn, id) {
			r.io.Message("cancelled task %s", id)
		}
		return context.Cause(ctx)
	case contexts.wait.Err() != nil: // the second Ctrl-C
		r.io.Message("stopped waiting; \"farm task wait %s\" continues to wait", id)
	default: // the check or the submission has no answer yet
		work.CancelInterrupted(contexts.work, r.conn, id)
		r.io.Message("cancelled")
	}
	return cmdline.ErrSilent
}

// printValue shows the value of a cell, on a terminal with its type.
func (r *repl) printValue(info *tasks.Info) {
	text := []byte(r.io.ValueText(info.Value, info.Shown))
	switch {
	case info.Missing != "" || len(text) > console.MaxShown:
		_ = r.io.ShowTaskValue(info, "") // a missing value is not a failure of the cell
	case info.Value == nil: // the cell has no value
	case !r.interactive:
		fmt.Fprintf(r.io.Out, "%s\n", text)
	case r.io.Color: // the type is dim
		fmt.Fprintf(r.io.Out, "%s  \x1b[2m%s\x1b[0m\n", r.io.JSONText(text), info.Type)
	default:
		fmt.Fprintf(r.io.Out, "%s  %s\n", r.io.JSONText(text), info.Type)
	}
}

// failureText describes the failure of a cell, with a mark below its position in the source.
func (r *repl) failureText(ctx context.Context, text string, failure *tasks.TaskError) string {
	ctx, cancel := context.WithTimeout(ctx, namesTimeout)
	defer cancel()
	return r.assistant.Failure(ctx, failure, text)
}

// namesTimeout limits the time for reading names for a completion or message.
const namesTimeout = time.Second

// complete returns the proposals for head, the line before the cursor, and the position at
// which they begin.
func (r *repl) complete(ctx context.Context, head string) (start int, candidates []string) {
	before, code := r.cell.text, head
	if before == "" && strings.HasPrefix(head, ":") {
		// In a command of the prompt, complete its name, or its argument as code.
		var hasArgument bool
		_, code, hasArgument = strings.Cut(head, " ")
		if !hasArgument {
			return 0, commandsWithPrefix(head)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, namesTimeout)
	defer cancel()
	completion := r.assistant.Complete(ctx, before+code, len(before+code))
	for _, m := range completion.Matches {
		candidates = append(candidates, m.Text)
	}
	replacedLen := completion.End - completion.Start // the replaced text ends at the cursor
	return len(head) - replacedLen, candidates
}
