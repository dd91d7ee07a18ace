package job

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"

	"farm/internal/command/argv"
	"farm/internal/tables/records"
	"farm/internal/tables/tablefile"
	"farm/internal/work/warning"
	"farm/tasks"
)

// commandDisplay returns the display that prints the standard output and standard error of each
// run. With tag (--tag), each line begins with the input.
func (a *actions) commandDisplay(tag bool) display {
	return display{
		text: func(w io.Writer, r tasks.InputResult) error {
			out, err := tasks.CommandOutput(r.Value)
			if err != nil || len(out) == 0 {
				return err
			}
			return writeOutput(w, r, out, tag)
		},
		cell:         outputAsCell,
		cellSchema:   &records.Schema{Kind: records.String, Printed: true},
		afterSuccess: func(r tasks.InputResult) { a.printStderr(r, tag) },
		failure: func(e *tasks.InputError) {
			if errors.Is(e, tasks.ErrSkipped) {
				a.io.Message("%s was skipped: %s", describeFailed(e), e.Err.Message)
				return
			}
			if len(e.Input) == 0 || string(e.Input) == "null" {
				a.io.Message("task %s failed: %s", e.Task, e.Err.Message)
				return
			}
			a.io.Message("%s, %s, failed in task %s: %s", warning.InputName(e.Position), shortenText(string(e.Input)), e.Task, e.Err.Message)
		},
	}
}

// printStderr passes on the standard error of an input.
func (a *actions) printStderr(result tasks.InputResult, tag bool) {
	// Of long output, farm keeps the beginning in Stderr and the end in StderrEnd.
	if result.StderrCut && !strings.HasSuffix(result.Stderr, "\n") {
		result.Stderr += "\n"
	}
	if result.Stderr != "" {
		_ = writeOutput(a.io.TextErr(), result, []byte(result.Stderr), tag) // there is no other place to report this
	}
	if result.StderrCut && result.StderrInputs > 1 {
		a.io.Message("the %d inputs in the batch of task %s together wrote more to standard error than farm keeps; "+
			"in a job with --chunk 1, each input has that limit for itself", result.StderrInputs, result.Task)
	} else if result.StderrCut {
		a.io.Message("%s wrote more to standard error than farm keeps; redirect it to a file, and get that with --out-dir", outcomeName(result))
	}
	if result.StderrEnd != "" {
		_ = writeOutput(a.io.TextErr(), result, []byte(strings.TrimSuffix(result.StderrEnd, "\n")+"\n"), tag)
	}
}

// writeOutput writes output of an input. With tag, each line begins with the input, except for a
// task that another task has submitted into the job (Joined), which has no input.
func writeOutput(w io.Writer, r tasks.InputResult, data []byte, tag bool) error {
	if tag && !r.Joined {
		return writeTagged(w, r.Input, data)
	}
	write := w.Write
	if file, ok := w.(*tablefile.Output); ok {
		write = file.WritePart
	}
	_, err := write(data)
	return err
}

// writeTagged writes each line of data after the values of its input and a tab.
func writeTagged(to io.Writer, input json.RawMessage, data []byte) error {
	tag, err := argv.Tag(input)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(to)
	for line := range bytes.Lines(data) { // Flush reports the first error
		_, _ = w.WriteString(tag + "\t")
		_, _ = w.Write(line)
	}
	return w.Flush()
}

// outputAsCell returns the result of a command without its final newline. Binary output stays as it
// is.
func outputAsCell(result json.RawMessage) json.RawMessage {
	var out string
	if !bytes.HasPrefix(result, []byte(`"`)) || json.Unmarshal(result, &out) != nil {
		return result
	}
	return argv.EncodeOutput([]byte(strings.TrimSuffix(out, "\n")))
}
