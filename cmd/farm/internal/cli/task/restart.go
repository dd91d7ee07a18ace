package task

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/internal/command/argv"
	"farm/internal/work/group"
	"farm/internal/work/warning"
	"farm/tasks"
)

// A shell script whose commands have --id can start again from the top: the farm skips the IDs that
// have succeeded. This file has the messages and the special cases for such a repeated command.

// withResumeAdvice adds a remedy to a tasks.ReplayError, with which the farm refuses a repeated
// step or loop. The remedy is the command line with --resume, which goes on with the present
// values. Other errors stay unchanged.
func (o *stepOptions) withResumeAdvice(err error, id string, names []string, src work.Source) error {
	refusal, ok := errors.AsType[*tasks.ReplayError](err)
	if !ok {
		return err
	}
	words := o.commandWords(id, view.ResumeValue(refusal.Resume), group.Selection(names))
	// The last word can be the source. The remedy must fit into one line, so a cell with several
	// lines goes to standard input, through printf.
	last := len(words) - 1
	if o.verb == "exec" && strings.ContainsFunc(words[last], unicode.IsControl) {
		words[last] = "-"
	}
	if isPiped := src.Text != "" && words[last] == "-"; isPiped {
		refusal.GoOn = "printf %b " + argv.Quote([]string{escapeForPrintf(src.Text)}) + " | " + argv.Quote(words)
	} else {
		refusal.GoOn = quoteCommand(words)
	}
	return refusal
}

// quoteCommand returns a command line that may need the standard input of the present command.
func quoteCommand(words []string) string {
	if slices.Contains(words, "-") {
		return argv.Quote(words) + " # with the same standard input"
	}
	return argv.Quote(words)
}

// escapeForPrintf returns a line from which the format %b restores a text exactly.
func escapeForPrintf(text string) string {
	var line strings.Builder
	for _, r := range strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\t", `\t`).Replace(text) {
		if unicode.IsPrint(r) {
			line.WriteRune(r)
			continue
		}
		for _, b := range []byte(string(r)) {
			fmt.Fprintf(&line, `\0%03o`, b)
		}
	}
	return line.String()
}

// submitTask submits a task, and tells the user if its chosen ID has run before.
func (a *actions) submitTask(ctx context.Context, conn *connect.Connection, t tasks.Task) (*tasks.Submitted, error) {
	if t.ID == "" || group.IsGenerated(t.ID) {
		return a.sendTask(ctx, conn, t)
	}
	earlier, _ := conn.Get(ctx, t.ID) // the submission itself reports a farm that does not answer
	// A cell that Ctrl-C has cancelled would block its ID, so remove it.
	if isNamedCell(&t) && isInterrupted(earlier, t.Namespace) {
		if err := conn.Drop(ctx, t.ID); err != nil {
			return nil, err
		}
		earlier = nil
	}
	submitted, err := a.sendTask(ctx, conn, t)
	if err != nil || submitted.Existing == "" { // Existing is the state of an earlier task with this ID
		return submitted, err
	}
	existing, _ := conn.Get(ctx, t.ID)
	if existing == nil { // it cannot be read, so there is nothing to tell
		return submitted, nil
	}
	// If the client had to repeat its request, the existing task can be the one that this very
	// command has created. That task matches neither case below, so the user gets no message.
	switch {
	case !existing.RanAt.IsZero(): // the task has expired, but its namespace remembers the success
		a.io.Message("%s", warning.SkippedTask(t.ID, existing.RanAt))
	case earlier != nil && earlier.Order == existing.Order: // the same task as before the submission
		a.warnOfKeptOptions(earlier, &t)
		if submitted.Existing == tasks.Succeeded {
			a.io.Message("%s", warning.SkippedTask(t.ID, existing.Finished))
		}
	}
	return submitted, nil
}

// isNamedCell reports whether a task is a cell of a script: it runs in a namespace, and the user
// has chosen its ID. The IDs of other tasks only prevent duplicates.
func isNamedCell(t *tasks.Task) bool {
	return t.Namespace != "" && t.Source != "" && t.Job == "" && !group.IsGenerated(t.ID)
}

// isInterrupted reports whether the earlier task with an ID is a cancelled cell that the repeated
// command may replace. A cell with a checkpoint, or one that must not run twice, stays until the
// user retries it. earlier can be nil.
func isInterrupted(earlier *tasks.Info, namespace string) bool {
	if earlier == nil || earlier.State != tasks.Cancelled {
		return false
	}
	isOwnCell := earlier.Namespace == namespace && earlier.Parent == "" && earlier.Job == "" && earlier.Method == ""
	mustNotRepeat := earlier.Options.FailAfterLosses == 1 && earlier.Attempt > 0
	return isOwnCell && !mustNotRepeat && earlier.CheckpointBytes == 0
}

// cancelTimeout is the time for which an interrupted command waits until its named cell has
// stopped.
const cancelTimeout = 5 * time.Second

// awaitCancellation waits for the end of a cancelled cell, so that the next start of its script
// does not find it still running.
func awaitCancellation(ctx context.Context, conn *connect.Connection, id string) {
	waitCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	_, _ = conn.Wait(waitCtx, id) // the command reports the interruption in any case
}
