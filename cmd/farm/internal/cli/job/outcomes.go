package job

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"

	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/plainjson"
	"farm/internal/base/text/present"
	"farm/internal/tables/records"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning"
	"farm/tasks"
)

// This file writes the outcome of each input, which is its result or its failure, to a resultFile
// (see results.go), and tells the user about the failures.

// display has the hooks with which a kind of work shows its outcomes; each can be nil. With the
// zero value, each result is a line of JSON, and each failure a line of standard error.
type display struct {
	// text writes a result as plain text. It is used unless a flag or the name of the output file
	// asks for records. A failed input then writes nothing.
	text func(io.Writer, tasks.InputResult) error
	// cell converts a result to the cell of a table.
	cell func(json.RawMessage) json.RawMessage
	// cellSchema is the type of these cells.
	cellSchema *records.Schema
	// failure describes a failed input on standard error.
	failure func(*tasks.InputError)
	// afterSuccess is called after the result of a successful input has been written, in whatever
	// way.
	afterSuccess func(tasks.InputResult)
	// stderr is called for each input and joined task that has standard error, before anything
	// else.
	stderr func(tasks.InputResult)
}

// shortcuts returns the ways in which a map with a number of inputs, or 0, can hand over whole batches.
// With files, the reading runs ahead of the outcomes, so each result must take the usual way.
func (r *resultFile) shortcuts(inputs int64) mapjob.Shortcuts {
	s := mapjob.Shortcuts{Inputs: inputs, Discards: r.writer == io.Discard && r.outDir == ""}
	isPlain := r.outDir == "" && !r.withInputs && r.display.text == nil && r.display.afterSuccess == nil && r.io.Template == nil
	if isPlain {
		s.Write = r.addBatch
	}
	return s
}

// addBatch writes successful results as lines of JSON. The next add returns its error.
func (r *resultFile) addBatch(results [][]byte) {
	r.countEmpty(results[0])
	lines := r.line[:0]
	for i, result := range results {
		if r.zeros != nil {
			result = r.zeros.Fill(result, r.schema)
		}
		lines = append(append(lines, result...), '\n')
		takesSingleLines := r.table != nil || r.io.OutTerm
		if len(lines) >= lineBufferBytes || i == len(results)-1 || takesSingleLines {
			_, r.batchErr = r.writer.Write(lines)
			if r.batchErr != nil {
				return
			}
			lines = lines[:0]
		}
	}
	r.line = lines
}

// addAll writes the outcomes of a job, and reports its failed inputs. If more than maxFailures
// inputs fail, it stops and returns the error of the last one. A negative maxFailures allows any
// number.
func (r *resultFile) addAll(outcomes iter.Seq2[tasks.InputResult, error], maxFailures int) (failed int, err error) {
	defer func() { err = cmp.Or(err, asLimitError(r.batchErr), r.stdoutBuffer.flush()) }()
	for outcome, err := range outcomes {
		r.missedFile = r.missedFile || (outcome.Error != nil && warning.MissesFile(outcome.Error.Message))
		if outcome.Error != nil && r.firstFailure == nil {
			r.firstFailure = new(outcome)
		}
		if skip := r.reportSideEvents(outcome, err); skip {
			continue
		}
		if err != nil {
			return failed, err
		}
		if outcome.Error != nil {
			if maxFailures >= 0 && failed >= maxFailures {
				return failed, outcome.Err()
			}
			failed++
			if failed <= maxReportedInputs {
				r.tellFailedInput(outcome)
			}
			switch {
			case errors.Is(outcome.Err(), tasks.ErrCancelled):
				r.cancelled++
			case isSkip(outcome.Err()):
				r.skipped++
			}
		}
		if err := r.add(outcome); err != nil {
			return failed, asLimitError(err)
		}
		if outcome.Error == nil && r.display.afterSuccess != nil {
			r.display.afterSuccess(outcome)
		}
	}
	return failed, nil
}

// tellFailedInput tells the user about a failed input that does not end the job.
func (r *resultFile) tellFailedInput(outcome tasks.InputResult) {
	_ = r.stdoutBuffer.flush() // the next write returns the error
	failure, _ := errors.AsType[*tasks.InputError](outcome.Err())
	switch {
	case r.display.failure != nil:
		r.display.failure(failure)
	case errors.Is(failure, tasks.ErrCancelled):
		r.io.Message("input %d was cancelled; its value is %s", failure.Position, shortenText(string(failure.Input)))
	case isSkip(failure):
		r.io.Message("%s was skipped: %s", describeFailed(failure), failure.Err.Message)
	// A function that gets the results of earlier jobs may have no input of its own to show.
	case r.getsProducts && string(failure.Input) == "null":
		r.io.Message("%v", failure)
	case r.getsProducts: // the function has got earlier results, and not this input
		r.io.Message("%v; the input is %s", failure, shortenText(string(failure.Input)))
	default:
		r.io.Message("%v; its value is %s", failure, shortenText(string(failure.Input)))
	}
}

// add writes one outcome: as plain text, as a row of the table of --with-inputs, through the
// template of -o, or as a line of JSON.
func (r *resultFile) add(outcome tasks.InputResult) (err error) {
	if r.batchErr != nil {
		return r.batchErr
	}
	r.countEmpty(plainjson.OrNull(outcome.Value))
	if r.zeros != nil { // a table needs the zeros that omitempty has taken from the JSON
		outcome.Value = r.zeros.Fill(outcome.Value, r.schema)
	}
	if r.display.cell != nil && (r.table != nil || r.withInputsTable != nil) {
		outcome.Value = r.display.cell(outcome.Value)
	}
	record := json.RawMessage(plainjson.OrNull(outcome.Value))
	switch {
	case r.plainText && outcome.Error == nil:
		return r.display.text(r.writer, outcome)
	case r.plainText: // a failed input has no text
		return nil
	case r.withInputs:
		if outcome.Input, err = r.rows.inputOf(outcome); err != nil {
			return err
		}
		outcome.Input = records.NameArguments(outcome.Input, r.parameters)
		if r.withInputsTable != nil {
			return r.withInputsTable.Add(outcome.Input, outcome.Value, failureText(outcome.Error))
		}
		if record, err = plainjson.Marshal(view.Outcome(outcome)); err != nil {
			return err
		}
	}
	if r.io.Template != nil {
		return console.Execute(r.writer, r.io.Template, record)
	}
	r.line = append(append(r.line[:0], record...), '\n')
	_, err = r.writer.Write(r.line)
	return err
}

// failureText returns the reason for a failure as the cell of a table, or "" for nil.
func failureText(e *tasks.TaskError) string {
	if e == nil {
		return ""
	}
	return warning.FailureText(e.Kind, e.Message)
}

// maxReportedInputs is the largest number of failed inputs that the command reports one by one.
const maxReportedInputs = 10

// failedInputsError returns the error of a job in which some inputs have no result; missing is
// their number. hasFiles reports whether the inputs can have files.
func (r *resultFile) failedInputsError(jobID string, missing int, hasFiles bool) error {
	inputsText := func(n int) string { return fmt.Sprintf("%d %s", n, present.Noun(n, "input")) }
	if r.cancelled == missing {
		return fmt.Errorf("%s cancelled: \"farm job retry %s\" continues the job", inputsText(missing), jobID)
	}
	var counts []string
	addCount := func(n int, fate string) {
		if n > 0 {
			counts = append(counts, inputsText(n)+" "+fate)
		}
	}
	failed := missing - r.cancelled - r.skipped
	addCount(failed, "failed")
	addCount(r.skipped, "skipped")
	addCount(r.cancelled, "cancelled")
	summary := strings.Join(counts, ", ")
	if failed == 0 { // the caller names the cause in the earlier job, and the remedy
		return fmt.Errorf("%s: \"farm job failures %s\" has the list", summary, jobID)
	}
	if r.firstFailure != nil && warning.LosesField(r.firstFailure.Error.Message) {
		return fmt.Errorf("%s: %s", summary, correctTypeAdvice)
	}
	filesNote := ""
	if hasFiles {
		filesNote = ", with the stored copies of any files; a repaired file needs a new job, which --reuse limits to the changed inputs"
	}
	return fmt.Errorf("%s: \"farm job failures %s\" lists the reasons, and \"farm job retry %[2]s\" runs failed inputs again%s", summary, jobID, filesNote)
}
