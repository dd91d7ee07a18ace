package job

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"

	"farm/cmd/farm/internal/console"
	"farm/internal/plainjson"
	"farm/tasks"
)

// display is the way in which a kind of work shows its outcomes. With the zero value, each result
// is a line of JSON, and each failure a line of standard error.
type display struct {
	// text writes a result as plain text. It is used unless a flag or the name of the output file
	// asks for records. A failed input then writes nothing.
	text func(io.Writer, tasks.InputResult) error
	// failure describes a failed input on standard error.
	failure func(*tasks.InputError)
}

// outcomesOf yields the outcomes for the results of a map.
func outcomesOf(results iter.Seq2[json.RawMessage, error]) iter.Seq2[tasks.InputResult, error] {
	return func(yield func(tasks.InputResult, error) bool) {
		position := uint64(0)
		for value, err := range results {
			r := tasks.InputResult{Position: position, Value: value}
			if failure, ok := errors.AsType[*tasks.InputError](err); ok {
				r.Task, r.Input, r.Error, err = failure.Task, failure.Input, failure.Err, nil
			}
			if position++; !yield(r, err) {
				return
			}
		}
	}
}

// addAll writes the outcomes of a job. It reports failed inputs, and ends with the error of one when
// more than most have failed. A negative most allows any number.
func (r *resultFile) addAll(outcomes iter.Seq2[tasks.InputResult, error], most int) (failed int, err error) {
	for o, err := range outcomes {
		switch {
		case err != nil:
			return failed, err
		case o.Error == nil:
		case most >= 0 && failed >= most:
			return failed, &tasks.InputError{Task: o.Task, Position: o.Position, Input: o.Input, Err: o.Error}
		default:
			if failed++; failed <= maxReportedInputs {
				r.report(&tasks.InputError{Task: o.Task, Position: o.Position, Input: o.Input, Err: o.Error})
			}
		}
		if err := r.add(o); err != nil {
			return failed, err
		}
	}
	return failed, nil
}

// report tells the user about a failed input that does not end the job.
func (r *resultFile) report(failure *tasks.InputError) {
	if r.display.failure != nil {
		r.display.failure(failure)
		return
	}
	r.io.Message("%v; its value is %s", failure, shortenText(string(failure.Input)))
}

// add writes one outcome.
func (r *resultFile) add(o tasks.InputResult) error {
	if r.plain {
		if o.Error != nil {
			return nil
		}
		return r.display.text(r.to, o)
	}
	record := json.RawMessage(plainjson.OrNull(o.Value))
	r.count(record)
	if r.io.Template != nil {
		return console.Execute(r.to, r.io.Template, record)
	}
	_, err := r.to.Write(append(record, '\n'))
	return refusedIfLimit(err)
}

// maxReportedInputs is the largest number of failed inputs that the command reports one by one.
const maxReportedInputs = 10

// failedInputsError returns the error of a job in which n inputs failed.
func failedInputsError(job string, n int) error {
	return fmt.Errorf("%d %s failed: \"farm job failures %s\" lists the reasons, and \"farm job retry %s\" runs failed inputs again", n, console.Plural(n, "input"), job, job)
}
