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
	"farm/internal/work/warning"
	"farm/tasks"
)

// display is the way in which a kind of work shows its outcomes. With the zero value, each result
// is a line of JSON, and each failure a line of standard error.
type display struct {
	// text writes a result as plain text. It is used unless a flag or the name of the output file
	// asks for records. A failed input then writes nothing.
	text func(io.Writer, tasks.InputResult) error
	// cell returns a result as a table has it.
	cell func(json.RawMessage) json.RawMessage
	// cellSchema is the type of these cells.
	cellSchema *records.Schema
	// failure describes a failed input on standard error.
	failure func(*tasks.InputError)
	// each is called after the result of a successful input has been written, in whatever way.
	each func(tasks.InputResult)
	// stderr is called for each input and joined task that has standard error, before anything
	// else.
	stderr func(tasks.InputResult)
}

// addAll writes the outcomes of a job, and reports its failed inputs. If more than maxFailures
// inputs fail, it stops and returns the error of the last one. A negative maxFailures allows any
// number.
func (r *resultFile) addAll(outcomes iter.Seq2[tasks.InputResult, error], maxFailures int) (failed int, err error) {
	defer func() { err = cmp.Or(err, r.lines.flush()) }()
	for o, err := range outcomes {
		r.missedFile = r.missedFile || (o.Error != nil && warning.MissesFile(o.Error.Message))
		if o.Error != nil && r.firstFailure == nil {
			r.firstFailure = new(o)
		}
		if r.reportSideEvents(o, err) {
			continue
		}
		switch {
		case err != nil:
			return failed, err
		case o.Error == nil: // a success, which add writes below
		case maxFailures >= 0 && failed >= maxFailures:
			return failed, o.Err()
		default:
			failed++
			if failed <= maxReportedInputs {
				r.report(o)
			}
			switch {
			case errors.Is(o.Err(), tasks.ErrCancelled):
				r.cancelled++
			case isSkip(o.Err()):
				r.skipped++
			}
		}
		if err := r.add(o); err != nil {
			return failed, refusedIfLimit(err)
		}
		if o.Error == nil && r.display.each != nil {
			r.display.each(o)
		}
	}
	return failed, nil
}

// report tells the user about a failed input that does not end the job.
func (r *resultFile) report(o tasks.InputResult) {
	_ = r.lines.flush() // the next write returns the error
	failure, _ := errors.AsType[*tasks.InputError](o.Err())
	switch {
	case r.display.failure != nil:
		r.display.failure(failure)
	case errors.Is(failure, tasks.ErrCancelled):
		r.io.Message("input %d was cancelled; its value is %s", failure.Position, shortenText(string(failure.Input)))
	case isSkip(failure):
		r.io.Message("%s was skipped: %s", describeFailed(failure), failure.Err.Message)
	case r.getsProducts && string(failure.Input) == "null":
		r.io.Message("%v", failure)
	case r.getsProducts: // the function has got earlier results, and not this input
		r.io.Message("%v; the input is %s", failure, shortenText(string(failure.Input)))
	default:
		r.io.Message("%v; its value is %s", failure, shortenText(string(failure.Input)))
	}
}

// add writes one outcome.
func (r *resultFile) add(o tasks.InputResult) (err error) {
	r.count(plainjson.OrNull(o.Value))
	if r.zeros != nil { // a table needs the zeros that omitempty has taken from the JSON
		r.zeros.Watch(o.Value, r.schema)
		o.Value = r.zeros.Fill(o.Value, r.schema)
	}
	if r.display.cell != nil && (r.table != nil || r.beside != nil) {
		o.Value = r.display.cell(o.Value)
	}
	record := json.RawMessage(plainjson.OrNull(o.Value))
	switch {
	case r.plain && o.Error == nil:
		return r.display.text(r.to, o)
	case r.plain:
		return nil
	case r.withInputs:
		if o.Input, err = r.rows.inputOf(o); err != nil {
			return err
		}
		o.Input = records.NameArguments(o.Input, r.parameters)
		if r.beside != nil {
			return r.beside.Add(o.Input, o.Value, failureText(o.Error))
		}
		if record, err = plainjson.Marshal(view.Outcome(o)); err != nil {
			return err
		}
	}
	if r.io.Template != nil {
		return console.Execute(r.to, r.io.Template, record)
	}
	r.line = append(append(r.line[:0], record...), '\n')
	_, err = r.to.Write(r.line)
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

// failedInputsError returns the error of a job in which n inputs have no result. hasFiles means
// that they can have files.
func (r *resultFile) failedInputsError(job string, n int, hasFiles bool) error {
	count := func(n int) string { return fmt.Sprintf("%d %s", n, present.Noun(n, "input")) }
	if r.cancelled == n {
		return fmt.Errorf("%s cancelled: \"farm job retry %s\" continues the job", count(n), job)
	}
	var counts []string
	add := func(n int, end string) {
		if n > 0 {
			counts = append(counts, count(n)+" "+end)
		}
	}
	failed := n - r.cancelled - r.skipped
	add(failed, "failed")
	add(r.skipped, "skipped")
	add(r.cancelled, "cancelled")
	what, files := strings.Join(counts, ", "), ""
	if failed == 0 { // the caller names the cause in the earlier job, and the remedy
		return fmt.Errorf("%s: \"farm job failures %s\" has the list", what, job)
	}
	if hasFiles {
		files = ", with the stored copies of any files; a repaired file needs a new job, which --reuse limits to the changed inputs"
	}
	return fmt.Errorf("%s: \"farm job failures %s\" lists the reasons, and \"farm job retry %[2]s\" runs failed inputs again%s", what, job, files)
}
