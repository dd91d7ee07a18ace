package jupyter

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/tasks"
)

const (
	// maxTraceback is the greatest size of the text of an error, in bytes.
	maxTraceback = 64 << 10
	// maxMarkedFrames is the greatest number of stack frames that an error shows.
	maxMarkedFrames = 10
)

// cellError is a failure as the notebook shows it.
type cellError struct {
	kind, message string
	text          string // the whole description, with lines of the source; empty: kind and message
}

func (e *cellError) Error() string { return e.kind + ": " + e.message }

// errorContent returns the content of the message that reports err.
func errorContent(err error) object {
	failure := asCellError(err)
	text := failure.text
	if text == "" {
		text = failure.Error()
	}
	return object{"ename": failure.kind, "evalue": shorten(failure.message), "traceback": strings.Split(shorten(strings.TrimRight(text, "\n")), "\n")}
}

// asCellError returns any error as a cellError.
func asCellError(err error) *cellError {
	if e, ok := errors.AsType[*cellError](err); ok {
		return e
	}
	if _, ok := errors.AsType[*usage.Error](err); ok {
		return &cellError{kind: "invalid", message: err.Error(), text: err.Error()}
	}
	return &cellError{kind: "error", message: err.Error(), text: err.Error()}
}

// shorten returns the beginning of a text, without control characters.
func shorten(text string) string {
	if len(text) > maxTraceback {
		text = strings.ToValidUTF8(text[:maxTraceback], "") + "…"
	}
	return present.Visible(text)
}

// explainTask returns the failure of a task with marks in the source of its cell, and in the
// declarations of the namespace. It returns other errors unchanged.
func (r *run) explainTask(err error, namespace, source string) error {
	taskErr, ok := errors.AsType[*tasks.TaskError](err)
	switch {
	case !ok:
		return err
	case errors.Is(taskErr, tasks.ErrCancelled) && r.workCtx.Err() != nil:
		return errInterrupted
	}
	text := r.annotateStack(taskErr, namespace, source)
	if text == "" {
		text = assist.New(r.conn, namespace).Failure(r.waitCtx, taskErr, source)
	}
	if taskErr.Kind == "timeout" {
		text += "%timeout gives cells more time.\n"
	}
	return &cellError{kind: taskErr.Kind, message: taskErr.Message, text: text}
}

// annotateStack describes a failure with the line of source of each frame. It returns "" if the
// failure has no stack, if the declarations of the namespace and the cell are not available, or if
// the frames have no exact positions, as on the engine yaegi.
func (r *run) annotateStack(taskErr *tasks.TaskError, namespace, cell string) string {
	if len(taskErr.Stack) == 0 {
		return ""
	}
	// The failed cell can have declared functions itself, which the namespace has not kept.
	after, err := r.scopeAfter(namespace, cell)
	if err != nil {
		return ""
	}
	assistant := assist.New(r.conn, namespace)
	text := assistant.Failure(r.waitCtx, &tasks.TaskError{Kind: taskErr.Kind, Message: taskErr.Message}, "")
	frames := slices.Compact(slices.Clone(taskErr.Stack)) // a recursion repeats its frame
	for _, frame := range frames[:min(len(frames), maxMarkedFrames)] {
		// An exact frame has the form NAME:LINE:COLUMN.
		parts := strings.Split(frame, ":")
		if len(parts) != 3 {
			return ""
		}
		name, column := parts[0], parts[2]
		source := after.declarations[name]
		line, _ := strconv.Atoi(parts[1])
		if name == "cell" {
			name, source = "the cell", cell
		} else if before, _, inCell := strings.Cut(cell, source); inCell && source != "" {
			// The function is declared in this cell, so count lines from the top of the cell.
			skipped := strings.Count(before, "\n")
			line += skipped
			source = strings.Repeat("\n", skipped) + source
		}
		text += "in " + name + ":\n"
		if source != "" { // a compile error with a position but no text prints only the marked line
			text += assistant.Failure(r.waitCtx, &tasks.TaskError{Kind: "compile", Message: fmt.Sprintf("%d:%s: ", line, column)}, source)
		}
	}
	if len(frames) > maxMarkedFrames {
		text += "…\n"
	}
	return text
}
