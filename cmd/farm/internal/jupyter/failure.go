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
	e := describe(err)
	text := e.text
	if text == "" {
		text = e.Error()
	}
	return object{"ename": e.kind, "evalue": shorten(e.message), "traceback": strings.Split(shorten(strings.TrimRight(text, "\n")), "\n")}
}

// describe returns any error as a cellError.
func describe(err error) *cellError {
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

// explain returns the failure of a task with marks in the source of its cell, and in the
// declarations of the namespace. It returns other errors unchanged.
func (r *run) explain(err error, namespace, source string) error {
	e, ok := errors.AsType[*tasks.TaskError](err)
	switch {
	case !ok:
		return err
	case errors.Is(e, tasks.ErrCancelled) && r.work.Err() != nil:
		return errInterrupted
	}
	text := r.markStack(e, namespace, source)
	if text == "" {
		text = assist.New(r.conn, namespace).Failure(r.wait, e, source)
	}
	if e.Kind == "timeout" {
		text += "%timeout gives cells more time.\n"
	}
	return &cellError{kind: e.Kind, message: e.Message, text: text}
}

// markStack describes a failure with the line of source of each frame. It returns "" if the frames
// have no exact positions, as on the engine yaegi.
func (r *run) markStack(e *tasks.TaskError, namespace, cell string) string {
	if len(e.Stack) == 0 {
		return ""
	}
	// The failed cell can have declared functions itself, which the namespace has not kept.
	after, err := r.scopeAfter(namespace, cell)
	if err != nil {
		return ""
	}
	assistant := assist.New(r.conn, namespace)
	text := assistant.Failure(r.wait, &tasks.TaskError{Kind: e.Kind, Message: e.Message}, "")
	frames := slices.Compact(slices.Clone(e.Stack))
	for _, frame := range frames[:min(len(frames), maxMarkedFrames)] {
		// An exact frame has the form NAME:LINE:COLUMN.
		parts := strings.Split(frame, ":")
		if len(parts) != 3 {
			return ""
		}
		name, source := parts[0], after.declarations[parts[0]]
		line, _ := strconv.Atoi(parts[1])
		if name == "cell" {
			name, source = "the cell", cell
		} else if before, _, inCell := strings.Cut(cell, source); inCell && source != "" {
			// The function is declared in this cell, so count lines from the top of the cell.
			skipped := strings.Count(before, "\n")
			line, source = line+skipped, strings.Repeat("\n", skipped)+source
		}
		text += "in " + name + ":\n"
		if source != "" { // a compile error with a position but no text prints only the marked line
			text += assistant.Failure(r.wait, &tasks.TaskError{Kind: "compile", Message: fmt.Sprintf("%d:%s: ", line, parts[2])}, source)
		}
	}
	if len(frames) > maxMarkedFrames {
		text += "…\n"
	}
	return text
}
